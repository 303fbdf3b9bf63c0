//! Finds the settings of Nacos that keep callers out by TLS, and that nacre can't follow as they stand.
//!
//! A node must not start more open than its settings say. Nor can it simply refuse plain text, because Java 2.x logs in
//! over plain HTTP even if its gRPC has TLS. So the start waits until the operator has decided.

use super::Config;
use super::auth::ENABLED_KEY;
use super::names::canonical;
use super::sources::{Source, Sources};
use super::tls::{MEMBERS_REQUIRED_KEY, REQUIRED_KEY};
use super::value::{boolean, shown};
use crate::error::{Error, Result};

/// What a setting asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wish {
    NoPlainText,
    NoPlainTextOfMembers,
    Certificates,
}

/// A name of Nacos, the switch that voids it if it is `false`, and the values with which it asks for something.
type Row = (&'static str, &'static str, fn(&str) -> bool, Wish);

const OF_HTTP: &str = "server.ssl.enabled";
const OF_GRPC: &str = "nacos.remote.server.rpc.tls.enable";
const OF_PEERS: &str = "nacos.remote.peer.rpc.tls.enable";
const ROWS: [Row; 8] = [
    ("server.ssl.client-auth", OF_HTTP, |text| text.eq_ignore_ascii_case("need"), Wish::Certificates),
    ("nacos.remote.server.rpc.tls.mutualAuthEnable", OF_GRPC, is_true, Wish::Certificates),
    (OF_HTTP, OF_HTTP, is_true, Wish::NoPlainText),
    ("server.ssl.key-store", OF_HTTP, |text| !text.is_empty(), Wish::NoPlainText),
    ("server.ssl.bundle", OF_HTTP, |text| !text.is_empty(), Wish::NoPlainText),
    ("nacos.remote.server.rpc.tls.compatibility", OF_GRPC, is_false, Wish::NoPlainText),
    ("nacos.remote.peer.rpc.tls.compatibility", OF_PEERS, is_false, Wish::NoPlainTextOfMembers),
    ("nacos.remote.peer.rpc.tls.mutualAuthEnable", OF_PEERS, is_true, Wish::NoPlainTextOfMembers),
];

fn is_true(text: &str) -> bool {
    boolean(text) == Ok(true)
}

fn is_false(text: &str) -> bool {
    boolean(text) == Ok(false)
}

/// A setting that asks for a protection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Demand {
    wish: Wish,
    /// The name, the value and the place of the setting.
    line: String,
}

pub(super) fn read(sources: &Sources) -> Vec<Demand> {
    let written: Vec<(String, String, &Source)> =
        sources.written().map(|(name, text, source)| (canonical(name), text, source)).collect();
    let find = |name: &str| written.iter().find(|(written, ..)| *written == canonical(name));
    let mut demands = Vec::new();
    for (name, switch, asks, wish) in ROWS {
        if let Some((_, text, source)) = find(name)
            && asks(text)
            && !find(switch).is_some_and(|(_, text, _)| is_false(text))
        {
            demands.push(Demand { wish, line: format!("{name}={} (from {source})", shown(text)) });
        }
    }
    demands
}

impl Config {
    /// Fails if a node with these settings would let in callers whom one of them keeps out of Nacos.
    pub(crate) fn check_demands(&self) -> Result<()> {
        let undecided = |key: &str| format!("this forbids plain text in Nacos, but nacre needs {key}=true for that");
        for Demand { wish, line } in &self.demands {
            let fault = match wish {
                Wish::Certificates if !self.auth.enabled => {
                    format!(
                        "nacre asks no client for a certificate; set {ENABLED_KEY}=true instead, or remove this setting"
                    )
                }
                Wish::NoPlainText if !self.is_set(REQUIRED_KEY) => {
                    format!(
                        "{}; set it to false if clients log in over plain HTTP, as Java 2.x does",
                        undecided(REQUIRED_KEY)
                    )
                }
                Wish::NoPlainTextOfMembers if !self.standalone && !self.is_set(MEMBERS_REQUIRED_KEY) => {
                    format!("{}; set it to false to allow plain text", undecided(MEMBERS_REQUIRED_KEY))
                }
                _ => continue,
            };
            return Err(Error::Setup(format!("{line}: {fault}")));
        }
        Ok(())
    }
}
