//! Finds the mistakes in a source that need no server to be found.

use serde_json::json;

use super::screen::Screen;
use crate::error::{Error, Result};
use crate::model::configuration::Kind;
use crate::model::verdict::Verdict;
use crate::wire::references;
use crate::wire::source::Source;

pub(super) fn run(mut source: Source, screen: &mut Screen) -> Result<Verdict> {
    source.texts.retain(|one| !one.is_only_created);
    if source.texts.is_empty() && !source.reach.ignores_all {
        return Err(Error::Input("no configuration of the source is chosen; check the patterns of --only".into()));
    }
    let mistakes = source.texts.iter().filter_map(|one| {
        let flaw = || references::check(one.kind.unwrap_or_default(), &one.data_id, &one.text);
        Some((one.shown_place(), one.mistake(Kind::Text).or_else(|| Some(flaw()?.to_string()))?))
    });
    let findings: Vec<(String, String)> = source.refusals().chain(mistakes).collect();
    source.remarks.iter().for_each(|remark| screen.remark(remark));
    findings.iter().for_each(|(place, why)| screen.line(&format!("{place}: {why}")));
    screen.line(&format!("Checked: {}. Mistakes: {}.", source.texts.len(), findings.len()));
    let listed: Vec<_> = findings.iter().map(|(place, why)| json!({ "place": place, "message": why })).collect();
    screen.json(&json!({ "checked": source.texts.len(), "findings": listed, "remarks": source.remarks }));
    Ok(Verdict::of(findings.is_empty()))
}
