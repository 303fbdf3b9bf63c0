//! Finds the variants of a configuration that are for a tag or for labels.
//!
//! Nacos has no list of them. Since 2.5 its history names them, and the operator can name further tags. The route `gray` shows
//! a variant with its rule. Versions without it only serve the text for a tag, as they would to a client.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{ENCRYPTED, Name, Packed, pack};
use crate::error::Result;
use crate::model::configuration::Text;
use crate::model::configuration::variant::{BETA, Rule, name_for_tag, tag_in};
use crate::tools::client::encoded;
use crate::tools::source::{Found, Generation, Source, member, text};
use crate::wire::configuration::rule;

/// This many of the newest entries of the history are read. It is the largest page that Nacos gives.
const ENTRIES: usize = 500;

/// Reads the variants of the configuration that `query` names. An error in the list says why one can't be copied.
pub(super) fn read(
    source: &Source<'_>,
    (name, query): (&Name, &str),
    details: &Value,
    beta: Option<Text>,
    tags: &[String],
) -> Result<Vec<Result<Packed, String>>> {
    let known = in_history(source, query)?;
    let names: BTreeSet<String> = known.iter().cloned().chain(tags.iter().map(|tag| name_for_tag(tag))).collect();
    let mut found = Vec::new();
    for variant in names {
        let route = format!("/v3/admin/cs/config/gray?{query}&grayName={}", encoded(&variant));
        let shown = if source.generation == Generation::Three { source.find(&route)? } else { Found::Gone };
        let packed = match (shown, tag_in(&variant)) {
            (Found::Here(shown), _) => with_rule(name, details, &variant, &shown),
            (_, Some(tag)) => match served(source, name, tag)? {
                Found::Gone if !known.contains(&variant) => continue,
                served => served.shown().and_then(|content| for_tag(name, details, tag, &content, beta)),
            },
            (Found::Gone, None) => Err("the history names it, but Nacos doesn't show it".into()),
            (Found::Refused(why), None) => Err(why),
        };
        found.push(packed.map_err(|why| format!("{variant}: {why}")));
    }
    Ok(found)
}

/// Returns the names of the variants whose newest entry in the history is no removal.
fn in_history(source: &Source<'_>, query: &str) -> Result<BTreeSet<String>> {
    if source.generation != Generation::Three && !source.version.starts_with("2.5") {
        return Ok(BTreeSet::new());
    }
    let route = source.either("/v1/cs/history?search=accurate&", "/v3/admin/cs/history/list?");
    let page = source.find(&format!("{route}{query}&pageNo=1&pageSize={ENTRIES}"))?.shown().unwrap_or_default();
    let mut seen = BTreeSet::from(["", BETA]);
    let entries = member(&page, &["pageItems"]).as_array().into_iter().flatten();
    let newest = entries.filter(|entry| seen.insert(text(entry, "grayName")));
    Ok(newest.filter(|entry| text(entry, "opType").trim() != "D").map(|entry| text(entry, "grayName").into()).collect())
}

fn served(source: &Source<'_>, name: &Name, tag: &str) -> Result<Found<Value>> {
    let [tenant, group, data_id, tag] = [&name.tenant, &name.group, &name.data_id, tag].map(encoded);
    source.find_text(&format!("/v1/cs/configs?dataId={data_id}&group={group}&tenant={tenant}&tag={tag}"))
}

fn for_tag(name: &Name, details: &Value, tag: &str, content: &Value, beta: Option<Text>) -> Result<Packed, String> {
    if name.data_id.starts_with(ENCRYPTED) {
        return Err("the text may be encrypted, and its key is not read; publish it again".into());
    }
    let packed = pack(name, details, Some((&json!({ "content": content }), Rule::Tag(tag))))?;
    if Some(packed.configuration.content.text) == beta {
        return Err("it equals the beta text, which Nacos serves for any tag to an address in betaIps".into());
    }
    Ok(packed)
}

fn with_rule(name: &Name, details: &Value, variant: &str, shown: &Value) -> Result<Packed, String> {
    let stored: Value = serde_json::from_str(text(shown, "grayRule")).unwrap_or_default();
    let priority = member(&stored, &["priority"]).to_string();
    let rule = rule::read(|parameter| match parameter {
        "grayName" => Some(variant),
        "grayType" => Some(text(&stored, "type")),
        "grayRuleExp" => Some(text(&stored, "expr")),
        "grayPriority" => Some(&priority),
        _ => None,
    });
    let rule = rule.map_err(|error| error.message().to_owned())?.ok_or("Nacos names no rule for it")?;
    pack(name, details, Some((shown, rule)))
}
