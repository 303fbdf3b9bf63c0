//! Starts the timer for backups, if the node has a folder for them.

use crate::api::App;
use crate::backup::{Options, Running, Timer};
use crate::error::Result;
use crate::settings::Config;

pub(super) fn start(config: &Config, app: &App) -> Result<Option<Running>> {
    let settings = &config.backup;
    let Some(dir) = settings.folder(&config.home)? else { return Ok(None) };
    let data_dir = super::restore::data_dir(config);
    let options = Options { dir, data_dir, every_ms: settings.every_ms, keep: settings.keep };
    let timer = app.backups.timer.get_or_init(|| Timer::new(options, app.commit.clone(), app.clock.clone())).clone();
    let registry = app.registry.clone();
    timer.start(app.has_group(), app.console.restart.report.created, move || registry.agreed_rows()).map(Some)
}
