//! Encodes and decodes one line of the backlog: the CRC-32 of its JSON in hex, a space, and that JSON.

use serde::Deserialize;

use super::{STEP_BYTES, Step};
use crate::journal::database::Marks;
use crate::journal::json::Json;
use crate::journal::lists::InstanceChange;
use crate::journal::look::{LookJson, Place};
use crate::model::journal::{Entry, Hints, Subject, Why};

/// The steps that lead from the state `after` to the state of `marks`.
#[derive(Deserialize)]
pub(super) struct Line {
    pub(super) after: String,
    pub(super) marks: Marks,
    pub(super) steps: Vec<Step>,
}

/// Returns `None` for a line that is damaged.
pub(super) fn decode(line: &[u8]) -> Option<Line> {
    let (sum, json) = str::from_utf8(line).ok()?.split_once(' ')?;
    (u32::from_str_radix(sum, 16) == Ok(crc32fast::hash(json.as_bytes()))).then(|| serde_json::from_str(json).ok())?
}

/// Returns a [`Line`] with its line break.
pub(super) fn encode(after: &str, marks: &Marks, steps: &[Step]) -> Vec<u8> {
    let mut json = Json::with_capacity(2 * STEP_BYTES as usize * (steps.len() + 1));
    json.raw(r#"{"after":"#).text(after).raw(r#","marks":"#).value(marks);
    json.raw(r#","steps":["#).separated(steps.iter(), write_step).raw("]}");
    let json = json.into_bytes();
    [format!("{:08x} ", crc32fast::hash(&json)).as_bytes(), &json, b"\n"].concat()
}

fn write_step(step: &Step, json: &mut Json) {
    match step {
        Step::Entry(entry, is_routine) => {
            write_entry(entry, json.raw(r#"{"entry":["#));
            json.raw(",").value(is_routine).raw("]}");
        }
        Step::Instance(InstanceChange { namespace, service, at_ms, place, look }) => {
            let Place { cluster, ip, port, ephemeral } = place;
            json.raw(r#"{"instance":{"namespace":"#).text(namespace).raw(r#","service":"#).text(service);
            json.raw(r#","at_ms":"#).value(at_ms).raw(r#","place":{"clusterName":"#).text(cluster);
            json.raw(r#","ip":"#).text(ip).raw(r#","port":"#).value(port).raw(r#","ephemeral":"#).value(ephemeral);
            json.raw(r#"},"look":"#).raw(look.as_ref().map_or("null", LookJson::as_str)).raw("}}");
        }
        Step::Memo { topic, key, value } => {
            json.raw(r#"{"memo":{"topic":"#).text(topic).raw(r#","key":"#).text(key);
            json.raw(r#","value":"#).optional(value.as_deref()).raw("}}");
        }
    }
}

fn write_entry(entry: &Entry, json: &mut Json) {
    let Entry { id, time_ms, subject, action, instance, detail, cause, user, address, reference, hints } = entry;
    let Subject { kind, namespace, group, name } = subject;
    let Hints { suspects, near } = hints;
    json.raw(r#"{"id":"#).value(id).raw(r#","timeMs":"#).value(time_ms).raw(r#","kind":""#).raw(kind.word());
    json.raw(r#"","namespaceId":"#).text(namespace).raw(r#","groupName":"#).text(group).raw(r#","name":"#).text(name);
    json.raw(r#","action":""#).raw(action.word()).raw(r#"","instance":"#).optional(instance.as_deref());
    json.raw(r#","detail":"#).text(detail).raw(r#","cause":"#).optional(cause.map(Why::word));
    json.raw(r#","user":"#).optional(user.as_deref()).raw(r#","address":"#).optional(address.as_deref());
    json.raw(r#","reference":"#).value(reference);
    if !suspects.is_empty() {
        json.raw(r#","suspects":"#).value(suspects);
    }
    if near.is_some() {
        json.raw(r#","near":"#).value(near);
    }
    json.raw("}");
}
