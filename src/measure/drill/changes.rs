//! Measures how soon the simulated subscriber learns of new instances, and whether it is notified of lists in which
//! instances are missing.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde::Serialize;

use super::events::{Event, EventLog};
use crate::measure::loadgen::fleet::Fleet;
use crate::measure::loadgen::lists::{InstanceList, ListedInstances};

/// How long the simulated subscriber took to notice a newly registered instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub(super) struct Change {
    /// Milliseconds from the registration of the instance until a push (a message from the server) contained it. `None`
    /// means that no push did.
    pub(super) pushed_ms: Option<u64>,
    /// Milliseconds from the registration of the instance until the subscriber found it by polling the instance list.
    /// `None` means that the subscriber never found it there. A subscriber that uses gRPC doesn't poll.
    pub(super) polled_ms: Option<u64>,
}

/// A newly registered instance that the simulated subscriber should notice.
#[derive(Debug, Clone, Copy)]
struct ExpectedChange {
    /// The address of the new instance.
    address: IpAddr,
    /// When `nacre drill` began to register this instance.
    sent: Instant,
    arrival: Change,
}

/// The new instances that the simulated subscriber waits for.
pub(super) struct Changes {
    fleet: Arc<Fleet>,
    log: Arc<EventLog>,
    /// The new instance in each service. The index is the number of the service.
    expected: Mutex<Vec<Option<ExpectedChange>>>,
}

impl Changes {
    /// Prepares for changes of the services from number 0 to `services - 1`.
    pub(super) fn new(fleet: &Arc<Fleet>, log: &Arc<EventLog>, services: u32) -> Arc<Self> {
        let expected = Mutex::new(vec![None; services as usize]);
        Arc::new(Self { fleet: Arc::clone(fleet), log: Arc::clone(log), expected })
    }

    /// Tells the subscriber to wait until the list of `service` contains an instance with this address.
    pub(super) fn expect(&self, service: u32, address: IpAddr) {
        if let Some(expected) = self.expected.lock().get_mut(service as usize) {
            *expected = Some(ExpectedChange { address, sent: Instant::now(), arrival: Change::default() });
        }
    }

    /// Returns how long the simulated subscriber took to notice each newly registered instance.
    pub(super) fn arrived(&self) -> Vec<Change> {
        self.expected.lock().iter().flatten().map(|expected| expected.arrival).collect()
    }

    /// Takes note of a list that the server has pushed to the subscriber.
    pub(super) fn pushed(&self, service: u32, list: &InstanceList) {
        let listed = ListedInstances::new(&self.fleet, service, list).numbers.len();
        let missing = self.fleet.instances_of(service).len().saturating_sub(listed) as u32;
        self.log.add(Event::Pushed { missing });
        self.find(service, list, |arrival| &mut arrival.pushed_ms);
    }

    /// Takes note of a list that the subscriber has requested.
    pub(super) fn polled(&self, service: u32, list: &InstanceList) {
        self.find(service, list, |arrival| &mut arrival.polled_ms);
    }

    /// Checks whether `list` contains the new instance that the subscriber waits for. If so, stores the time since the
    /// registration of the instance.
    fn find(&self, service: u32, list: &InstanceList, time: fn(&mut Change) -> &mut Option<u64>) {
        let mut expected = self.expected.lock();
        let Some(Some(expected)) = expected.get_mut(service as usize) else { return };
        if list.hosts.iter().any(|host| host.ip.parse() == Ok(expected.address)) {
            let ms = expected.sent.elapsed().as_millis() as u64;
            time(&mut expected.arrival).get_or_insert(ms);
        }
    }
}
