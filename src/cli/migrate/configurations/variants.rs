//! Finds the variants of a configuration that are for a tag or for labels.
//!
//! Nacos has no list of them. Since 2.5 its history names them, and the operator can name further tags. The route `gray` shows
//! a variant with its rule. Versions without it only serve the text for a tag, as they would to a client.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{ENCRYPTED, Name, Packed, pack};
use crate::client::endpoint::encoded;
use crate::client::reader::{Found, Generation, Reader, member, text};
use crate::error::Result;
use crate::model::configuration::Text;
use crate::model::configuration::variant::{BETA, Rule, name_for_tag, tag_in};
use crate::wire::configuration::rule;

/// The largest page of the history that Nacos gives.
const PAGE: usize = 500;

/// Reads the variants of the configuration that `query` names. An error in the list says why one can't be copied.
pub(super) fn read(
    source: &Reader<'_>,
    (name, query): (&Name, &str),
    details: &Value,
    beta: Option<Text>,
    tags: &[String],
) -> Result<Vec<Result<Packed, String>>> {
    let mut found = Vec::new();
    let known = in_history(source, query, |why| found.push(Err(format!("its history, which names them: {why}"))))?;
    let names: BTreeSet<String> = known.keys().cloned().chain(tags.iter().map(|tag| name_for_tag(tag))).collect();
    for variant in names {
        let route = format!("/v3/admin/cs/config/gray?{query}&grayName={}", encoded(&variant));
        let shown = if source.generation == Generation::Three { source.find(&route)? } else { Found::Gone };
        let packed = match (shown, tag_in(&variant)) {
            (Found::Here(shown), _) => with_rule(name, details, &variant, &shown),
            (_, Some(tag)) => match served(source, name, tag)? {
                Found::Gone if !known.contains_key(&variant) => continue,
                served => served.shown().and_then(|content| {
                    for_tag(name, details, tag, &content, beta).or_else(|why| {
                        let first =
                            known.get(&variant).and_then(|entry| first_text(source, query, entry)).ok_or(why)?;
                        pack(name, details, Some((&first, Rule::Tag(tag))))
                    })
                }),
            },
            (Found::Gone, None) => Err("the history names it, but Nacos doesn't show it".into()),
            (Found::Refused(why), None) => Err(why),
        };
        found.push(packed.map_err(|why| format!("{variant}: {why}")));
    }
    Ok(found)
}

/// Returns the newest entry in the history for each variant, unless that is a removal. `gap` hears why one may be missing.
fn in_history(source: &Reader<'_>, query: &str, mut gap: impl FnMut(String)) -> Result<BTreeMap<String, Value>> {
    let is_early = ["2.0.", "2.1.", "2.2.", "2.3.", "2.4."].iter().any(|start| source.version.starts_with(start));
    if source.generation == Generation::One || is_early {
        return Ok(BTreeMap::new());
    }
    let route = source.either("/v1/cs/history?search=accurate&", "/v3/admin/cs/history/list?");
    let entries = source.find_list(&format!("{route}{query}"), PAGE, |entry| entry)?.shown().map_err(&mut gap);
    let mut newest = BTreeMap::new();
    for (entry, _) in entries.unwrap_or_default() {
        // The list of Nacos 3 only says that an entry is about some variant.
        let name = match (name_in(&entry), text(&entry, "publishType")) {
            (Some(name), _) => Ok(name),
            (None, "gray") => {
                whole(source, query, &entry).and_then(|one| name_in(&one).ok_or("an entry has no name".into()))
            }
            (None, _) => continue,
        };
        match name {
            Ok(name) => drop(newest.entry(name).or_insert(entry)),
            Err(why) => gap(why),
        }
    }
    newest.retain(|name, entry| name != BETA && text(entry, "opType").trim() != "D");
    Ok(newest)
}

fn name_in(entry: &Value) -> Option<String> {
    let more: Value = serde_json::from_str(text(entry, "extInfo")).unwrap_or_default();
    [text(entry, "grayName"), text(&more, "gray_name")].into_iter().find(|name| !name.is_empty()).map(str::to_owned)
}

/// Reads all of an entry that the list of the history has. Nacos 3 fails with status 500 if it has just expired.
fn whole(source: &Reader<'_>, query: &str, entry: &Value) -> Result<Value, String> {
    let (route, id) = (source.either("/v1/cs/history", "/v3/admin/cs/history"), member(entry, &["id"]).to_string());
    let found = source.find(&format!("{route}?{query}&nid={}", encoded(id.trim_matches('"'))));
    found.map_err(|_| format!("Nacos fails to show the entry {id}"))?.shown()
}

/// Returns the text of a variant that was never changed. The entries for changes only have the text before them.
fn first_text(source: &Reader<'_>, query: &str, newest: &Value) -> Option<Value> {
    (text(newest, "opType").trim() == "I").then(|| whole(source, query, newest).ok()).flatten()
}

fn served(source: &Reader<'_>, name: &Name, tag: &str) -> Result<Found<Value>> {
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
        "grayPriority" => Some(priority.trim_matches('"')),
        _ => None,
    });
    let rule = rule.map_err(|error| error.message().to_owned())?.ok_or("Nacos names no rule for it")?;
    pack(name, details, Some((shown, rule)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variant_by_labels_keeps_its_rule() {
        let name = Name { tenant: String::new(), group: "G".into(), data_id: "a".into() };
        for priority in [json!(3), json!("3")] {
            let rule = json!({"type": "tagv2", "version": "1.0.0", "expr": "stage=canary", "priority": priority});
            let shown = json!({"content": "1", "grayRule": rule.to_string()});
            let content = with_rule(&name, &Value::Null, "canary", &shown).unwrap().configuration.content;
            let details = ["grayName", "grayRuleExp", "grayPriority"].map(|name| content.detail(name).unwrap());
            assert_eq!(details, ["canary", "stage=canary", "3"]);
        }
    }
}
