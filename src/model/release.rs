//! Names the release that this program is: its version, its commit and the highest format level that it knows.
//!
//! These names are for people. Clients read the version of Nacos in `http::console::NACOS_VERSION` instead.

use std::sync::LazyLock;

use super::format;

/// The version of nacre.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The commit from which the program was built, or `unknown`. The script `src/build.rs` finds it.
pub(crate) const COMMIT: &str = env!("BUILT_FROM_COMMIT");

/// Returns a text such as `0.8.0 (commit 1a2b3c4, format level 5)`.
pub(crate) fn description() -> &'static str {
    static TEXT: LazyLock<String> =
        LazyLock::new(|| format!("{VERSION} (commit {COMMIT}, format level {})", format::KNOWN));
    &TEXT
}
