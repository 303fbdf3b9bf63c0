//! Keeps subscribers connected during a scenario of `nacre load --grpc`, and checks that they end with the right lists.
//!
//! The subscribers are spread evenly over the services. Each remembers the last list that the server has pushed to it.
//! After the load, this list must have every acknowledged registration and no deregistered instance.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use fastrand::Rng;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::JoinSet;

use super::Tool;
use crate::error::Result;
use crate::measure::loadgen::crowd::gather;
use crate::measure::loadgen::generator::Generator;
use crate::measure::loadgen::lists::{ListedInstances, Verification};
use crate::measure::loadgen::naming_client::{Duty, NamingClient, Notice};
use crate::measure::loadgen::report::grouped;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// What one subscriber knows.
#[derive(Default)]
struct View {
    service: u32,
    has_subscribed: bool,
    /// The last reason why it could not subscribe.
    fault: Option<String>,
    pushes: u64,
    list: ListedInstances,
}

/// The subscribers. They end when this value is dropped.
pub(super) struct Audience {
    views: Vec<Arc<Mutex<View>>>,
    _running: JoinSet<()>,
}

/// How the subscribers have ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct Outcome {
    count: usize,
    /// Number of lists that all subscribers together have received.
    pushes: u64,
    /// Number of subscribers whose last list differs from the acknowledged changes.
    pub(super) wrong: u64,
    /// The differences in the first of these lists.
    examples: Vec<String>,
}

impl Audience {
    /// Connects the subscribers and waits until all have subscribed.
    pub(super) fn gather(tool: &Tool<'_>, stop: &AtomicBool) -> Result<Self> {
        let (count, fleet) = (tool.flags.subscribers, &tool.generator.fleet);
        let (mut running, mut rng) = (JoinSet::new(), Rng::with_seed(tool.flags.seed));
        let views = (0..count).map(|number| View { service: number % fleet.services, ..View::default() });
        let views: Vec<_> = views.map(Mutex::new).map(Arc::new).collect();
        let start = |number: u32| {
            let Some(view) = views.get(number as usize).cloned() else { return };
            let (service, known) = (number % fleet.services, Arc::clone(fleet));
            let observe = move |notice: Notice<'_>| match (notice, &mut *view.lock()) {
                (Notice::Done { .. }, view) => view.has_subscribed = true,
                (Notice::Failed(fault), view) => view.fault = Some(fault.to_string()),
                (Notice::Notified(about, list), view) if about == service => {
                    view.pushes += 1;
                    view.list = ListedInstances::new(&known, service, list);
                }
                _ => {}
            };
            let duty = Duty::Subscribe(service..service + 1);
            running.spawn(NamingClient::new(tool.session.clone(), fleet.clone(), duty, &mut rng, observe).run());
        };
        let subscribed = || views.iter().filter(|view| view.lock().has_subscribed).count() as u32;
        let look = || (subscribed(), views.iter().find_map(|view| view.lock().fault.clone()));
        tool.runtime.block_on(gather((count, "subscribe"), (tool.flags.timeout, stop, &tool.progress), start, look))?;
        Ok(Self { views, _running: running })
    }

    /// Waits up to `patience` until all subscribers have the lists that follow from the changes of `generator`. Returns
    /// `None` if there are no subscribers.
    pub(super) fn verify(self, generator: &Generator, patience: Duration) -> Option<Outcome> {
        let began = Instant::now();
        loop {
            let mut outcome = Outcome { count: self.views.len(), ..Outcome::default() };
            for view in &self.views {
                let (view, mut found) = (view.lock(), Verification::default());
                found.compare(&generator.fleet, view.service, &Ok(view.list.clone()), &generator.expected);
                outcome.pushes += view.pushes;
                outcome.wrong += u64::from(!found.is_good());
                if outcome.examples.is_empty() {
                    outcome.examples = found.examples;
                }
            }
            if outcome.wrong == 0 || began.elapsed() >= patience {
                return (outcome.count > 0).then_some(outcome);
            }
            std::thread::sleep(CHECK_INTERVAL);
        }
    }
}

impl Outcome {
    pub(super) fn sentences(&self) -> Vec<String> {
        let Self { count, pushes, wrong, examples } = self;
        let pushes = grouped(*pushes as f64);
        let counts =
            format!("{count} subscribers have received {pushes} lists; {wrong} of them end with a wrong list.");
        [counts].into_iter().chain(examples.iter().map(|example| format!("for a subscriber, {example}"))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::loadgen::client::{Server, Session};
    use crate::measure::loadgen::fleet::Fleet;
    use crate::measure::loadgen::generator::Settings;
    use crate::measure::loadgen::workload::Expected;

    #[test]
    fn a_subscriber_with_an_outdated_list_is_wrong() {
        let session = Session::anonymous(Server::parse("127.0.0.1:1", false).unwrap());
        let settings = Settings { connections: 1, threads: 1, timeout: Duration::ZERO, seed: 1 };
        let fleet = Fleet::new(1, 2, "p", ("public", "G"), None);
        let mut generator = Generator::new(&session, fleet, settings, &Arc::default());
        generator.expected = vec![Expected::Registered, Expected::Deregistered];
        let view = |numbers| View { pushes: 2, list: ListedInstances { numbers, unhealthy: 0 }, ..View::default() };
        let views = [vec![0], vec![], vec![0, 1]].map(|numbers| Arc::new(Mutex::new(view(numbers))));
        let outcome = Audience { views: views.to_vec(), _running: JoinSet::new() }.verify(&generator, Duration::ZERO);
        let examples = vec!["missing: instance 0 of p-00000".to_owned()];
        assert_eq!(outcome, Some(Outcome { count: 3, pushes: 6, wrong: 2, examples }));
    }
}
