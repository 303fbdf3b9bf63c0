//! Limits how often the subscribers of a service are notified of its changes.
//!
//! The first change of a service is sent to the subscribers at once. Then they get no further notification during a
//! pause of up to a second. If the service changes during this pause, all these changes are sent together at its end.
//! Then the next pause begins.

use std::collections::HashMap;

use crate::model::ServiceKey;

/// Minimum time between two datagrams about the same service, in ms (`spec/push.md`).
pub(crate) const PAUSE_MS: u64 = 1_000;

/// The pause between two notifications about the same service.
struct Pause {
    until_ms: u64,
    /// True if the service has changed since its subscribers were last notified. They get the next notification at
    /// `until_ms`.
    changed: bool,
}

/// Remembers the services whose subscribers were notified a short time ago.
pub(crate) struct Throttle {
    /// Minimum time between two notifications about the same service, in ms.
    pause_ms: u64,
    pauses: HashMap<ServiceKey, Pause>,
}

impl Default for Throttle {
    /// Creates the limit for notifications by UDP.
    fn default() -> Self {
        Self::new(PAUSE_MS)
    }
}

impl Throttle {
    /// Creates a limit that leaves at least `pause_ms` between two notifications about the same service.
    pub(crate) fn new(pause_ms: u64) -> Self {
        Self { pause_ms, pauses: HashMap::new() }
    }

    /// Notes a change of a service. Returns `true` if its subscribers have to be notified now. Otherwise they were
    /// notified a short time ago, and [`due`](Self::due) returns the service later. Call this method before
    /// reading the instances of the service, so that no later change is missed.
    pub(crate) fn changed(&mut self, service: ServiceKey, now_ms: u64) -> bool {
        if let Some(pause) = self.pauses.get_mut(&service) {
            pause.changed = true;
            return false;
        }
        self.pauses.insert(service, Pause { until_ms: now_ms + self.pause_ms, changed: false });
        true
    }

    /// Whether a change of `service` waits for the end of a pause.
    pub(super) fn defers(&self, service: &ServiceKey) -> bool {
        self.pauses.get(service).is_some_and(|pause| pause.changed)
    }

    /// Returns the services whose changes wait for the end of a pause.
    pub(super) fn deferred(&self) -> impl Iterator<Item = ServiceKey> {
        self.pauses.iter().filter(|(_, pause)| pause.changed).map(|(service, _)| service.clone())
    }

    /// Whether no service is in a pause.
    pub(super) fn is_empty(&self) -> bool {
        self.pauses.is_empty()
    }

    /// Returns the services whose changes had to wait and can be sent now. A change has to wait if the subscribers of
    /// the service were notified a short time before.
    pub(crate) fn due(&mut self, now_ms: u64) -> Vec<ServiceKey> {
        let mut due = Vec::new();
        self.pauses.retain(|service, pause| {
            if pause.until_ms > now_ms {
                return true;
            }
            let again = std::mem::take(&mut pause.changed);
            if again {
                pause.until_ms = now_ms + self.pause_ms;
                due.push(service.clone());
            }
            again
        });
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_change_at_once_later_ones_together() {
        let (mut throttle, a) = (Throttle::default(), ServiceKey::new("n", "g@@a"));
        assert!(throttle.changed(a.clone(), 0));
        assert!(!throttle.changed(a.clone(), 1) && !throttle.changed(a.clone(), 900));
        assert!(throttle.changed(ServiceKey::new("n", "g@@b"), 1));
        assert!(throttle.due(999).is_empty());
        assert_eq!(throttle.due(1000), std::slice::from_ref(&a));
        assert!(!throttle.changed(a.clone(), 1500));
        assert!(throttle.due(1999).is_empty());
        assert_eq!(throttle.due(2000), std::slice::from_ref(&a));
        assert!(throttle.due(3000).is_empty());
        assert!(throttle.pauses.is_empty());
        assert!(throttle.changed(a, 3000));
    }
}
