//! Reads the list of members from an address server (`spec/members.md` 1).
//!
//! An address server is any HTTP server that answers a GET request with the text of a cluster.conf. It is asked at the
//! start and then every 5 seconds. When it doesn't return a valid list, the members stay as they are.
//!
//! The last list is also stored in the data folder. A node that has run before can therefore start without the address
//! server. Only a node without a stored list gives up when there is no answer.

use std::io::Write;
use std::time::Duration;

use tokio::sync::mpsc;

use super::lookup::MemberList;
use crate::cluster::peer::{Bounds, Outgoing, ask_outsider};
use crate::error::{Error, Result};
use crate::os::task::erased;
use crate::settings::{self, Config, Member};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::LAST_MEMBERS;

/// The running node requests the member list from the address server at this interval.
const POLL: Duration = Duration::from_secs(5);
/// The node gets its first member list from the address server, which is an HTTP server. If an attempt fails, the node
/// waits for this time before the next one.
const PAUSE: Duration = Duration::from_secs(1);
/// Limits for one HTTP request to the address server, which returns the member list. A list has at most 1,000 members,
/// so it always fits into 1 MiB.
const BOUNDS: Bounds =
    Bounds { connect: Duration::from_secs(2), total: Duration::from_secs(3), max_answer_bytes: 1 << 20 };
/// HTTP status of a successful answer.
const OK: u16 = 200;

/// The HTTP server from which this node gets the list of cluster members, and the folder in which the last
/// received list is stored, in the format of cluster.conf.
#[derive(Clone)]
pub(super) struct AddressServer {
    settings: settings::AddressServer,
    dir: DataDir,
}

impl AddressServer {
    pub(super) fn of(config: &Config) -> Self {
        Self { settings: config.address_server.clone(), dir: DataDir::at(&config.data_dir) }
    }

    /// Returns the members with which the node starts. If the address server returns no members, the list from an
    /// earlier run is used.
    ///
    /// # Errors
    /// [`Error::Setup`] when no list from an earlier run is stored either.
    pub(super) async fn ask_at_start(&self) -> Result<Vec<Member>> {
        let last =
            settings::read_members(&self.dir.path().join(LAST_MEMBERS)).ok().flatten().filter(|list| !list.is_empty());
        let Some(last) = last else { return self.ask_patiently().await };
        let fault = match self.ask().await {
            Ok(list) if !list.is_empty() => return Ok(list),
            Ok(_) => self.no_members_text(),
            Err(fault) => fault,
        };
        tracing::warn!(target: "nacre::cluster", "this node starts with the last known list of members: {fault}");
        Ok(last)
    }

    /// Asks the address server until it returns at least one member, or until the configured number of attempts is
    /// reached.
    ///
    /// # Errors
    /// [`Error::Setup`] with the reason why the last attempt failed.
    pub(super) async fn ask_patiently(&self) -> Result<Vec<Member>> {
        let mut attempt = 1;
        loop {
            let fault = match self.ask().await {
                Ok(list) if !list.is_empty() => return Ok(list),
                Ok(_) => self.no_members_text(),
                Err(fault) => fault,
            };
            if attempt >= self.settings.attempts {
                let text = format!("no members from the address server after {attempt} attempts: {fault}");
                return Err(Error::Setup(text));
            }
            tracing::warn!(target: "nacre::cluster", attempt, "no members from the address server: {fault}");
            attempt += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Requests the member list from the address server every 5 seconds. When the list has changed, it is sent to the
    /// returned receiver. `known` is the list that the node already has. The requests end when the receiver is dropped.
    /// Must be called within the Tokio runtime.
    pub(super) fn follow(self, known: Vec<Member>) -> mpsc::Receiver<MemberList> {
        let (sender, lists) = mpsc::channel(1);
        self.remember(&known);
        tokio::spawn(erased(async move {
            let mut last: MemberList = Ok(known);
            loop {
                tokio::select! {
                    () = sender.closed() => return,
                    () = tokio::time::sleep(POLL) => {}
                }
                let found = self.ask().await;
                if found != last {
                    if let Ok(list) = &found {
                        self.remember(list);
                    }
                    last.clone_from(&found);
                    // Sending fails when the receiver was dropped. The loop notices that at its next turn and ends.
                    let _ = sender.send(found).await;
                }
            }
        }));
        lists
    }

    async fn ask(&self) -> MemberList {
        let answer = ask_outsider(&self.settings.address(), Outgoing::get(self.settings.target.clone(), BOUNDS)).await;
        let answer = answer.map_err(|failure| format!("{}: {failure}", self.url()))?;
        if answer.status != OK {
            return Err(format!("{} answers with status {}", self.url(), answer.status));
        }
        let list = settings::parse_members(&answer.body).map_err(|fault| format!("{} {fault}", self.url()));
        list.map(|mut list| {
            // The address server may return the same members in another order. Sort them, so that two lists with the
            // same members are equal.
            list.sort_by_cached_key(Member::to_string);
            list
        })
    }

    /// Stores `list` in the data folder, so that the next start works without the address server. An empty list isn't
    /// stored.
    fn remember(&self, list: &[Member]) {
        if list.is_empty() {
            return;
        }
        let text: String = list.iter().map(|member| format!("{member}\n")).collect();
        let written = self.dir.replace(LAST_MEMBERS, |file| file.write_all(text.as_bytes()));
        if let Err(error) = written {
            tracing::warn!(target: "nacre::cluster", %error, "the list of members can't be stored for the next start");
        }
    }

    fn no_members_text(&self) -> String {
        format!("{} names no members", self.url())
    }

    fn url(&self) -> String {
        format!("http://{}{}", self.settings.address(), self.settings.target)
    }
}
