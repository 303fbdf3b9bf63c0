//! Sends the loads of a benchmark with the engine of `nacre load`. Any failed request ends the benchmark.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use nacre::internals::measure::{self, Calls, Connection, Engine, Failure, Pace, Request, Session, Until, Work};

use crate::server::Server;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) type Stats = nacre::internals::measure::LoadStatsOf<()>;

/// Registers the instances whose numbers are in `numbers`, over connections that are spread over the nodes.
pub(crate) fn register(
    (servers, connections): (&[Server], usize),
    (numbers, until): (std::ops::Range<u64>, Until),
    query: impl Fn(u64) -> String + Copy + Send + 'static,
) -> Result<Stats, String> {
    let request =
        move |number| ((), Request { method: "POST", ..Request::get(format!("/v1/ns/instance?{}", query(number))) });
    let works = (0..connections).zip(servers.iter().cycle()).map(|(first, server)| {
        let session =
            Session::anonymous(measure::Server::parse(&server.address().to_string(), false).expect("loopback"));
        Calls::new(Connection::new(&session, TIMEOUT), numbers.clone().skip(first).step_by(connections).map(request))
    });
    let done = Engine::new(1, TIMEOUT, &Arc::default()).run(works.collect(), until.into(), |_| {});
    done.and_then(|(_, stats)| stats.faultless("registering")).map_err(|error| error.to_string())
}

/// A state, the step that changes it, and the number of the next step or the reason why there is none.
struct Steps<S, F>(S, F, Result<usize, String>);

impl<S: Send + 'static, F: FnMut(&mut S, usize) -> Result<(), String> + Send + 'static> Work for Steps<S, F> {
    type Kind = ();
    type Request = usize;

    fn next(&mut self) -> Option<((), usize)> {
        self.2.as_ref().ok().map(|number| ((), *number))
    }

    async fn send(&mut self, number: usize) -> Result<usize, Failure> {
        self.2 = (self.1)(&mut self.0, number).map(|()| number + 1);
        self.2.clone().map(|_| 0).map_err(|why| Failure::Refused(why, String::new()))
    }
}

/// Takes numbered steps on a thread of their own, where they may block, until `stop` is set. Returns the last state.
pub(crate) fn repeat<S: Send + 'static>(
    (state, rate, stop): (S, Option<f64>, &Arc<AtomicBool>),
    step: impl FnMut(&mut S, usize) -> Result<(), String> + Send + 'static,
) -> Result<(S, Stats), String> {
    let done =
        Engine::new(1, TIMEOUT, stop).run(vec![Steps(state, step, Ok(0))], Pace { rate, ..Until::Done.into() }, |_| {});
    let (mut works, stats) = done.map_err(|error| error.to_string())?;
    let Steps(state, _, outcome) = works.remove(0);
    outcome.map(|_| (state, stats))
}
