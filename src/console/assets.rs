//! Serves the style sheet, the scripts and the icon of the web console.

use std::sync::LazyLock;

use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::reply::{File, Reply};

/// A static file. Its link contains a checksum of its text, so a browser may cache the file for a year and still
/// fetches a new version at once.
pub(super) struct Asset {
    name: &'static str,
    file: File,
    text: &'static str,
    checksum: u32,
}

impl Asset {
    fn new(name: &'static str, file: File, text: &'static str) -> Self {
        Self { name, file, text, checksum: crc32fast::hash(text.as_bytes()) }
    }

    pub(super) fn link(&self) -> String {
        format!("{}?{:08x}", self.name, self.checksum)
    }

    pub(super) fn answer(&self) -> Result<Step> {
        Ok(Step::Answer(Reply::asset(self.file, self.text)))
    }
}

pub(super) static STYLE: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("console.css", File::Style, include_str!("console.css")));
pub(super) static SCRIPT: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("console.js", File::Script, include_str!("console.js")));
pub(super) static ICON: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("icon.svg", File::Icon, include_str!("icon.svg")));
pub(super) static TEXTS: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("texts.js", File::Script, include_str!("configurations/texts.js")));
pub(super) static DRAFT: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("draft.js", File::Script, include_str!("configurations/draft.js")));
pub(super) static PLAN: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("plan.js", File::Script, include_str!("configurations/plan.js")));
pub(super) static VALUES: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("values.js", File::Script, include_str!("configurations/values.js")));
pub(super) static EDITOR: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("editor.js", File::Script, include_str!("configurations/editor.js")));
pub(super) static WORKER: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("worker.js", File::Script, include_str!("configurations/worker.js")));
pub(super) static CODEMIRROR: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("codemirror.min.js", File::Script, include_str!("libraries/codemirror.min.js")));
pub(super) static PARSERS: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("parsers.min.js", File::Script, include_str!("libraries/parsers.min.js")));

/// Answers `GET console.css`.
pub(crate) fn style(_: &Call<'_>) -> Result<Step> {
    STYLE.answer()
}

/// Answers `GET console.js`.
pub(crate) fn script(_: &Call<'_>) -> Result<Step> {
    SCRIPT.answer()
}

/// Answers `GET icon.svg`.
pub(crate) fn icon(_: &Call<'_>) -> Result<Step> {
    ICON.answer()
}
