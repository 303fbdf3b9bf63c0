//! Adds the time that a message has spent on its way to the ages of the heartbeats in it.
//!
//! When a link works again, TCP delivers what was sent seconds ago. The receiver would take those heartbeats for later
//! ones, and undo the expiry of their instances. The cluster time in the message says when it was sent.

use std::ops::RangeInclusive;

use serde::de::DeserializeOwned;

use super::encoding;
use super::message::{Answer, Sync};
use crate::commit::ClusterTime;
use crate::error::Result;
use crate::model::command::Facts;

/// A shorter delay is of no account. A longer one shows a sender whose clock lags, because no request waits that long.
const DELAYS_MS: RangeInclusive<u64> = 500..=12_000;
/// An equal checksum stands for recent heartbeats, but has no age. After this many ms, it stands for none.
const LATE_MS: u64 = 2_000;

/// A message that says how long ago clients were heard.
pub(crate) trait Aging {
    fn add_delay(&mut self, delay_ms: u64);
}

/// Like [`encoding::decode`], but the ages are those of the present moment.
pub(crate) fn decode<T: DeserializeOwned + Aging>(time: &ClusterTime, bytes: &[u8]) -> Result<T> {
    let (sent_us, mut content) = encoding::decode_with_time::<T>(time, bytes)?;
    let delay_ms = time.now_us().saturating_sub(sent_us) / 1_000;
    if DELAYS_MS.contains(&delay_ms) {
        content.add_delay(delay_ms);
    }
    Ok(content)
}

fn add(age_ms: &mut Option<u64>, delay_ms: u64) {
    *age_ms = age_ms.and_then(|age_ms| age_ms.checked_add(delay_ms));
}

impl Aging for Facts {
    fn add_delay(&mut self, delay_ms: u64) {
        self.instances.iter_mut().for_each(|fact| fact.age_ms = fact.age().delayed(delay_ms).encode());
    }
}

impl Aging for Sync {
    fn add_delay(&mut self, delay_ms: u64) {
        match self {
            Self::Change(facts) => facts.add_delay(delay_ms),
            Self::Compare { late, .. } | Self::Open { late, .. } if delay_ms >= LATE_MS => *late = None,
            Self::Compare { late, .. } | Self::Open { late, .. } => {
                late.iter_mut().flatten().for_each(|one| add(&mut one.age_ms, delay_ms));
            }
            Self::Repair(services) => {
                services.iter_mut().flat_map(|(_, digests)| digests).for_each(|one| add(&mut one.age_ms, delay_ms));
            }
            Self::Holds { .. } | Self::Copy(_) => {}
        }
    }
}

impl Aging for Answer {
    fn add_delay(&mut self, delay_ms: u64) {
        if let Self::Facts(facts) | Self::Repaired { facts, .. } = self {
            facts.add_delay(delay_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::{Age, Fact};
    use crate::model::{InstanceKey, ServiceKey};

    fn fact(ephemeral: bool) -> Fact {
        let service = ServiceKey::new("public", "G@@s");
        let key = InstanceKey { service, cluster: "DEFAULT".into(), ip: "10.0.0.9".into(), port: 80, ephemeral };
        Fact { key, instance: Default::default(), age_ms: Some(7) }
    }

    #[test]
    fn a_late_message_still_says_that_a_client_is_presumed_dead() {
        let presumed = Fact { age_ms: Some(u64::MAX - 1), ..fact(true) };
        assert_eq!(Age::Presumed { delay_ms: 0 }.encode(), presumed.age_ms);
        let facts = Facts { services: Vec::new(), instances: vec![presumed] };
        let bytes = encoding::encode(&ClusterTime::new(1, 100_000_000), &facts).unwrap();
        let arrived = decode::<Facts>(&ClusterTime::new(2, 106_000_000), &bytes).unwrap().instances;
        assert!(matches!(arrived[0].age(), Age::Presumed { delay_ms: 3_000..12_000 }), "{arrived:?}");
    }

    #[test]
    fn a_delay_counts_and_a_lagging_clock_does_not() {
        let facts = Facts { services: Vec::new(), instances: vec![fact(true), fact(false)] };
        let bytes = encoding::encode(&ClusterTime::new(1, 100_000_000), &facts).unwrap();
        for (arrival_ms, ages_ms) in [(50_000, 7..3_000), (106_000, 3_000..12_000), (700_000, 7..8)] {
            let arrived = decode::<Facts>(&ClusterTime::new(2, arrival_ms * 1_000), &bytes).unwrap().instances;
            assert!(ages_ms.contains(&arrived[0].age_ms.unwrap()), "{arrival_ms}: {arrived:?}");
            assert_eq!(arrived[1].age_ms, Some(7));
        }
    }
}
