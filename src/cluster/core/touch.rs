//! Finds out whether this member is cut off, from the calls that its peers leave unanswered.
//!
//! A member asks its peers before any timeout of a client ends. So it notices a cut in time, however short that timeout is.

use super::Core;
use crate::cluster::message::{Answer, Failure};
use crate::registry::Cut;

/// A peer that owes an answer for this many ms is silent.
const ANSWER_MS: u64 = 1_000;
/// The longest time after a cut in which a member learns of the heartbeats that it has missed, in ms.
const REUNION_MS: u64 = 12_000;

/// How a peer has reacted to the latest calls.
#[derive(Clone, Copy, Default)]
pub(super) struct Touch {
    /// When the first call since its last answer was sent.
    owes_since_ms: Option<u64>,
    /// Whether its port refuses. No process runs there, so no client is heard there either.
    is_absent: bool,
}

impl Touch {
    pub(super) fn note_call(&mut self, now_ms: u64) {
        self.owes_since_ms.get_or_insert(now_ms);
    }

    pub(super) fn note_result(&mut self, result: &Result<Answer, Failure>) {
        if matches!(result, Ok(_) | Err(Failure::Refused)) {
            *self = Self { owes_since_ms: None, is_absent: result.is_err() };
        }
    }

    fn silent_since_ms(self, now_ms: u64) -> Option<u64> {
        self.owes_since_ms.filter(|since_ms| now_ms >= since_ms + ANSWER_MS)
    }
}

/// A member is cut off if a peer is silent, and those that answer are no majority with it.
fn cut(peers: &[Touch], now_ms: u64) -> Option<Cut> {
    let since_ms = peers.iter().filter_map(|peer| peer.silent_since_ms(now_ms)).max()?;
    let answering = peers.iter().filter(|peer| !peer.is_absent && peer.silent_since_ms(now_ms).is_none()).count();
    let until_ms = now_ms + ((now_ms - since_ms) * 2).min(REUNION_MS);
    ((answering + 1) * 2 <= peers.len() + 1).then_some(Cut { since_ms, until_ms })
}

impl Core {
    pub(super) fn check_touch(&self) {
        let peers: Vec<_> = self
            .members
            .counted()
            .iter()
            .filter_map(|member| Some(self.peers.get(&*member.address())?.touch))
            .collect();
        if let Some(cut) = cut(&peers, self.ticked_ms) {
            self.registry.hearing().note_cut(cut);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_silent_peers_cut_a_member_off() {
        let up = Touch::default();
        let absent = Touch { owes_since_ms: None, is_absent: true };
        let [silent, asked] = [1_000, 4_900].map(|ms| Touch { owes_since_ms: Some(ms), is_absent: false });
        let is_cut = |peers: &[Touch]| cut(peers, 5_000).is_some();
        assert!(is_cut(&[silent]) && is_cut(&[silent, absent]) && is_cut(&[silent, silent, silent, up]));
        assert!(!is_cut(&[absent, absent]) && !is_cut(&[silent, asked]) && !is_cut(&[silent, silent, up, up]));
    }
}
