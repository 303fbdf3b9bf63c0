//! Reads the source that `--preload` names, if the node is empty.

use std::path::Path;
use std::sync::Arc;

use crate::api::App;
use crate::api::configurations::preload::{self, Preload};
use crate::error::{Error, Result};
use crate::import;
use crate::model::command::LabelText;
use crate::os::task::erased;
use crate::settings::flags::PreloadFlags;
use crate::wire::source::{Choice, Source};

/// Fills an empty node. One that has data starts even if the source is gone.
///
/// A member can only do that once it serves the others. The returned future ends if that has failed, and otherwise never.
pub(super) async fn run(flags: &PreloadFlags, app: &Arc<App>) -> Result<impl Future<Output = Error> + use<>> {
    let failed = |error: Error| Error::Setup(format!("--preload: {error}"));
    let mut filling = None;
    // A template for containers may set the variable to nothing.
    match flags.preload.as_ref().filter(|path| !path.as_os_str().is_empty()) {
        None => {}
        Some(_) if preload::has_data(app) => tracing::info!("--preload is not used, because this node has data"),
        Some(path) => {
            let preload = read(flags, path).map(|source| Preload { path: path.display().to_string(), source });
            if app.consensus.is_some() {
                filling = Some(tokio::spawn(erased(preload::of_cluster(Arc::clone(app), preload))));
            } else {
                preload::fill(app, preload.map_err(failed)?).await.map_err(failed)?;
            }
        }
    }
    Ok(async move {
        if let Some(filling) = filling
            && let Ok(Err(error)) = filling.await
        {
            return failed(error);
        }
        std::future::pending().await
    })
}

fn read(flags: &PreloadFlags, path: &Path) -> Result<Source> {
    let [namespace, group] =
        [&flags.preload_namespace, &flags.preload_group].map(|one| one.clone().filter(|one| !one.is_empty()));
    let choice =
        Choice { namespace, group, dialect: flags.preload_dialect, is_preload: true, ..Choice::default() }.checked()?;
    let with_own_flag = |error: Error| Error::Input(error.message().replace("--dialect", "--preload-dialect"));
    let mut source = import::of_path(path, &choice).map_err(with_own_flag)?;
    if !flags.preload_ignored && !source.texts.is_empty() {
        source.leave_out_ignored();
        if source.texts.is_empty() {
            return Err(Error::Input(format!(
                "git ignores all files of {}; --preload-ignored takes them",
                path.display()
            )));
        }
    }
    if let Some(id) = choice.namespace.or(source.home.clone()) {
        source.labels.entry(id.clone()).or_insert(LabelText { name: id, description: None });
    }
    Ok(source)
}
