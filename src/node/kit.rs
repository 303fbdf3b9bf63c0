//! Carries out what a kit asks of its `--owned` node (`guide/owned.md`).
//!
//! A line is a *verb*, and for some verbs a space and an argument. Each such line gets one line of JSON as its answer, when
//! the verb has taken effect. Any other line is only logged, because a parent may write anything to keep its pipe alive.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api::kit::delivery;
use crate::api::kit::recovery::{self, NOTHING_AWAITED, Roll};
use crate::api::{App, age, kit, settled};
use crate::error::{Error, Result};
use crate::model::fault::Fault;
use crate::net::server::Server;

/// The longest delay of `slow`, in ms.
const MAX_DELAY_MS: u64 = 3_600_000;
/// After a hang, the roll call waits at least this long, so that queued requests don't count as signs of life.
const LEAST_BACKLOG: Duration = Duration::from_millis(100);

/// What a kit can ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Stop,
    Hang,
    Slow,
    Cut,
    Fail,
    Hold,
    Heal,
    Publish,
    Register,
    Deregister,
    Instances,
    Expect,
    Settled,
    Flush,
    Ties,
    RollCall,
    Recovered,
    Connected,
    Listeners,
    Delivered,
}

/// The verbs with their names, and whether they have an argument.
pub(crate) const VERBS: [(&str, Verb, bool); 20] = [
    ("stop", Verb::Stop, false),
    ("hang", Verb::Hang, false),
    ("slow", Verb::Slow, true),
    ("cut", Verb::Cut, false),
    ("hold", Verb::Hold, false),
    ("heal", Verb::Heal, false),
    ("publish", Verb::Publish, true),
    ("register", Verb::Register, true),
    ("deregister", Verb::Deregister, true),
    ("instances", Verb::Instances, true),
    ("expect", Verb::Expect, true),
    ("settled", Verb::Settled, false),
    ("flush", Verb::Flush, false),
    ("fail", Verb::Fail, false),
    ("ties", Verb::Ties, false),
    ("roll-call", Verb::RollCall, false),
    ("recovered", Verb::Recovered, true),
    ("connected", Verb::Connected, true),
    ("listeners", Verb::Listeners, true),
    ("delivered", Verb::Delivered, true),
];

impl Verb {
    /// Reads the verb of a line and its argument. Returns `None` if the line begins with no verb.
    pub(crate) fn of_line(line: &[u8]) -> Option<Result<(Self, String)>> {
        let mut parts = line.trim_ascii().splitn(2, u8::is_ascii_whitespace);
        let (word, argument) = (parts.next()?, parts.next().unwrap_or_default().trim_ascii());
        let &(name, verb, has_argument) = VERBS.iter().find(|(name, ..)| name.as_bytes() == word)?;
        Some(match str::from_utf8(argument) {
            Err(_) => Err(Error::Input(format!("the argument of {name} is not in UTF-8"))),
            Ok("") if has_argument => Err(Error::Input(format!("{name} needs an argument"))),
            Ok(argument) if !has_argument && !argument.is_empty() => {
                Err(Error::Input(format!("{name} has no argument")))
            }
            Ok(argument) => Ok((verb, argument.to_owned())),
        })
    }
}

/// The controls that a kit has over its node. No route leads here.
#[derive(Clone)]
pub(crate) struct Controls {
    app: Arc<App>,
    servers: [Server; 2],
}

impl Controls {
    /// Exposes the clients of the servers for HTTP and gRPC to faults. Call this before they accept any.
    pub(super) fn new(app: &Arc<App>, http: &Server, grpc: &Server) -> Self {
        app.roll.get_or_init(Roll::default);
        http.expose_to(app.faults.clone(), app.cluster.is_some());
        grpc.expose_to(app.faults.clone(), false);
        Self { app: Arc::clone(app), servers: [http.clone(), grpc.clone()] }
    }

    /// Refuses registrations from now on, or accepts them again.
    pub(crate) fn set_refusing(&self, refuses: bool) {
        self.app.faults.set_refusing(refuses);
    }

    /// Carries out `verb`, and returns the fields of its answer. The caller stops the node after [`Verb::Stop`].
    pub(crate) async fn obey(&self, verb: Verb, argument: &str) -> Result<Value> {
        let app = &self.app;
        match verb {
            Verb::Stop => {}
            Verb::Hang => self.set(Fault::Hang).await,
            Verb::Slow => self.set(Fault::Slow(delay(argument)?)).await,
            Verb::Cut => self.set(Fault::Cut).await,
            Verb::Fail => self.set(Fault::Fail).await,
            Verb::Hold => self.set_refusing(true),
            Verb::Heal => {
                self.set_refusing(false);
                self.set(Fault::None).await;
            }
            Verb::Publish => kit::publish(app, read(argument)?).await?,
            Verb::Register => kit::register(app, read(argument)?).await?,
            Verb::Deregister => kit::deregister(app, read(argument)?).await?,
            Verb::Instances => return Ok(json!({"instances": kit::instances(app, &read(argument)?)?})),
            Verb::Expect => return Ok(json!({"instances": kit::expect(app, &read(argument)?).await?})),
            Verb::Settled => settled::unsettled(app).map_or(Ok(()), |reason| Err(Error::Unavailable(reason)))?,
            Verb::Flush => kit::flush_journal(app).await?,
            Verb::Ties => return Ok(json!({"ties": recovery::ties(app)})),
            Verb::RollCall => {
                recovery::call_roll(app);
                return Ok(json!({"ties": recovery::ties(app)}));
            }
            Verb::Connected => return Ok(json!({"connected": recovery::is_connected(app, &read(argument)?)?})),
            Verb::Recovered => {
                let back = recovery::check(app, read(argument)?)?;
                if back.is_empty() {
                    return Ok(json!({"back": back, "warning": NOTHING_AWAITED}));
                }
                return Ok(json!({"back": back}));
            }
            Verb::Listeners => kit::expect_listeners(app, &read(argument)?).await?,
            Verb::Delivered => return Ok(json!(delivery::check(app, &read(argument)?).await?)),
        }
        Ok(json!({}))
    }

    /// Ends the connections of a hanging node, because a stop would wait for them in vain.
    pub(crate) fn prepare_stop(&self) {
        if self.app.faults.now() == Fault::Hang {
            self.replace(Fault::Cut);
        }
    }

    async fn set(&self, fault: Fault) {
        let is_resuming = self.app.faults.now() == Fault::Hang && fault != Fault::Hang;
        let backlog = if is_resuming { age::resume(&self.app).max(LEAST_BACKLOG) } else { Duration::ZERO };
        self.replace(fault);
        tokio::time::sleep(backlog).await;
        recovery::call_roll(&self.app);
    }

    fn replace(&self, fault: Fault) {
        if self.app.faults.set(fault) != fault {
            tracing::info!(?fault, "the owner of this node has changed what clients see");
            self.app.registry.note_hang(fault == Fault::Hang);
            self.servers.iter().for_each(Server::note_fault);
        }
    }
}

fn delay(argument: &str) -> Result<Duration> {
    let ms = argument.parse().ok().filter(|ms| *ms <= MAX_DELAY_MS);
    ms.map(Duration::from_millis).ok_or_else(|| Error::Input(format!("slow needs a delay of 0 to {MAX_DELAY_MS} ms")))
}

fn read<T: DeserializeOwned>(argument: &str) -> Result<T> {
    serde_json::from_str(argument).map_err(|error| Error::Input(format!("the argument is wrong: {error}")))
}
