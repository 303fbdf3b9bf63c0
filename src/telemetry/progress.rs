//! Shows a progress bar while a store is read or written. The bar appears on standard error, and only if that is a
//! terminal. Other output prints its sizes and counts in the same way as the bar.

use std::time::Duration;

pub(crate) use indicatif::{HumanBytes, HumanCount};
use indicatif::{ProgressBar, ProgressStyle};

/// The progress bar. It disappears when it is dropped.
pub(crate) struct Bar(ProgressBar);

impl Bar {
    /// Shows an empty progress bar on the terminal.
    pub(crate) fn on_terminal() -> Self {
        let bar = ProgressBar::new_spinner();
        if !bar.is_hidden() {
            bar.enable_steady_tick(Duration::from_millis(100));
        }
        Self(bar)
    }

    /// Shows the name of the current step and how much of it is done. `total` is `None` when nobody knows how long the
    /// step takes.
    pub(crate) fn show(&self, step: &str, done: u64, total: Option<u64>) {
        if self.0.length() != total {
            let measured = ProgressStyle::with_template("{msg} {wide_bar} {human_pos}/{human_len}, {eta} left");
            let style = measured.ok().filter(|_| total.is_some()).unwrap_or_else(ProgressStyle::default_spinner);
            self.0.set_style(style);
            total.map_or_else(|| self.0.unset_length(), |total| self.0.set_length(total));
        }
        self.0.set_message(step.to_owned());
        self.0.set_position(done);
    }

    /// Removes the progress bar from the terminal.
    pub(crate) fn clear(&self) {
        self.0.finish_and_clear();
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.clear();
    }
}
