//! Functions that the tests of the formats share.

use proptest::prelude::*;

use super::instance::Host;
use crate::model::Instance;

pub(super) fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap()
}

/// Like [`text`], but also checks that the bytes are JSON.
pub(super) fn json_text(bytes: Vec<u8>) -> String {
    serde_json::from_slice::<serde_json::Value>(&bytes).unwrap();
    text(bytes)
}

/// Returns the text that `write` puts into an empty buffer.
pub(super) fn written(write: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::new();
    write(&mut out);
    text(out)
}

/// Returns an ephemeral instance at this address.
pub(super) fn host<'a>(ip: &'a str, port: i32, cluster: &'a str, instance: &'a Instance) -> Host<'a> {
    Host { cluster, ip, port, ephemeral: true, instance }
}

/// One damaged byte of a message: its position, its new value, and whether it is removed instead.
pub(super) type Damage = (prop::sample::Index, u8, bool);

pub(super) fn any_damage() -> impl Strategy<Value = Vec<Damage>> {
    prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), any::<bool>()), 1..6)
}

pub(super) fn damaged(message: &str, damage: &[Damage]) -> Vec<u8> {
    let mut bytes = message.as_bytes().to_vec();
    for (at, byte, cut) in damage {
        let at = at.index(bytes.len());
        if *cut {
            bytes.remove(at);
        } else {
            bytes[at] = *byte;
        }
    }
    bytes
}
