//! Lets members accept each other's tokens although their keys differ, so that a node that grows to a cluster keeps its
//! clients logged in. [`keyring`](crate::auth::keyring) says which keys are lent.
//!
//! A member exchanges offers with each peer as soon as it listens, whenever its own offer changes, and now and then. One
//! request carries both directions, so of two members the later one to start informs both. The loans are also kept in a
//! file, because the lender may be down after a restart. Nothing is exchanged without a server identity.

use std::collections::{BTreeMap, HashMap};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::task::JoinSet;

use super::accounts::stored_key;
use crate::api::App;
use crate::api::accounts::{logouts, offers};
use crate::auth::keyring::{Loan, OWN};
use crate::auth::{Auth, Policy, now_s};
use crate::os::task::spawn_blocking;
use crate::settings::Config;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::TOKEN_LOANS;
use crate::wire::json;

/// The end of a loan moves in steps of this many seconds, so that the file is seldom written.
const STEP_S: u64 = 3_600;
/// The time after which an exchange is repeated.
const REPEAT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);
/// The pause during the first [`REPEAT`], in which peers may just be learning of this member.
const SHORT_PAUSE: Duration = Duration::from_millis(100);

/// The content of the file.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Stored {
    /// The digest of the signing key that the loans belong to.
    signer: Vec<u8>,
    /// Whether the node ran alone.
    is_alone: bool,
    loans: BTreeMap<String, Loan>,
    /// Whether the node would have signed with a configured key under any name. 0.8.0 preferred a key of its own to those
    /// under the later names of Nacos.
    #[serde(default)]
    obeys_all_names: bool,
}

impl Stored {
    fn of(policy: &Policy, is_alone: bool) -> Self {
        Self { signer: digest(&policy.keyring.signing), is_alone, loans: policy.keyring.loans(), obeys_all_names: true }
    }

    /// Whether the node ran alone, and is a member with `config`.
    fn has_grown(&self, config: &Config) -> bool {
        self.is_alone && !config.standalone
    }

    /// Whether the key in `config` may have been there all along, although it has not signed.
    fn has_ignored_key(&self, config: &Config) -> bool {
        !self.obeys_all_names && config.has_token_key_of_later_name()
    }

    fn read(data_dir: &Path) -> Option<Self> {
        let read = DataDir::at(data_dir).read(TOKEN_LOANS).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        if let Some(error) = read.as_ref().err().filter(|error| error.kind() != ErrorKind::NotFound) {
            tracing::warn!(
                kind = %error.kind(),
                "{TOKEN_LOANS} can't be read; the members have to lend their keys again"
            );
        }
        read.ok()
    }

    fn write(&self, data_dir: &Path) {
        let dir = DataDir::at(data_dir);
        if let Err(error) = dir.replace(TOKEN_LOANS, |file| file.write_all(&json::to_vec(self))) {
            tracing::warn!(
                %error,
                "{TOKEN_LOANS} can't be written; after a restart, the members have to lend their keys again"
            );
            // The old file might vouch for a key that has been replaced.
            let _ = dir.remove(TOKEN_LOANS);
        }
    }
}

fn digest(key: &[u8]) -> Vec<u8> {
    Sha256::digest(key).to_vec()
}

/// Fills the keyring of a starting node.
pub(super) fn restore(config: &Config, auth: &Auth) {
    let (policy, dir) = (auth.policy(), &config.data_dir);
    match Stored::read(dir).filter(|_| config.has_logins()) {
        Some(stored) if stored.signer == digest(&policy.keyring.signing) => {
            stored.loans.into_iter().for_each(|(lender, loan)| policy.borrow_key(&lender, Some(loan)));
        }
        // At any other time, whoever replaces a key wants its tokens to end. A replaced key stays in the folder and in
        // backups, so only this file proves that it has signed until now.
        Some(stored) if stored.has_grown(config) || stored.has_ignored_key(config) => {
            if let Some(key) = stored_key(dir).filter(|key| digest(key) == stored.signer) {
                stored.loans.into_iter().for_each(|(lender, loan)| policy.borrow_key(&lender, Some(loan)));
                let until_s = now_s().saturating_add(config.auth.token_ttl_s);
                policy.borrow_key(OWN, Some(Loan { key, until_s }));
                if config.standalone || config.auth.identity.is_some() {
                    tracing::info!("this node has a new token key; its earlier tokens count until they expire");
                } else {
                    tracing::warn!(
                        "other members only accept this node's earlier tokens if the server identity is set"
                    );
                }
            }
        }
        Some(_) | None => {}
    }
    follow_settings(config, auth);
}

/// Records which key signs.
pub(super) fn follow_settings(config: &Config, auth: &Auth) {
    if !config.has_logins() {
        return;
    }
    let (policy, dir) = (auth.policy(), &config.data_dir);
    let (now, before) = (Stored::of(&policy, config.standalone), Stored::read(dir));
    if before.map_or_else(|| stored_key(dir).is_some(), |before| before != now) {
        now.write(dir);
    }
}

/// Exchanges offers with the peers and stores the loans and the ended sessions. This function never returns.
pub(super) async fn share(app: Arc<App>, data_dir: PathBuf) {
    let (began, mut exchanged) = (Instant::now(), HashMap::<String, Instant>::new());
    let (mut signer, mut is_generated, mut offered, mut written) = (Vec::new(), false, None, Stored::read(&data_dir));
    loop {
        let policy = app.auth.policy();
        if !app.auth.has_logins() || policy.identity.is_none() {
            tokio::time::sleep(PAUSE).await;
            continue;
        }
        if signer != policy.keyring.signing {
            signer.clone_from(&policy.keyring.signing);
            is_generated = stored_key(&data_dir).is_some_and(|key| key == signer);
            exchanged.clear();
        }
        if is_generated {
            let until_s = (now_s() + policy.tokens.ttl_s() + STEP_S).next_multiple_of(STEP_S);
            policy.borrow_key(OWN, Some(Loan { key: signer.clone(), until_s }));
        }
        let loan = policy.keyring.loans().remove(OWN);
        exchanged.retain(|_, at| at.elapsed() < REPEAT && loan == offered);
        offered = loan;
        let due = app.members.others().into_iter().filter(|member| !exchanged.contains_key(&member.address()));
        let calls: JoinSet<_> = due.map(|member| offers::exchange(app.clone(), member)).collect();
        exchanged.extend(calls.join_all().await.into_iter().flatten().map(|address| (address, Instant::now())));

        let (stored, dir) = (Stored::of(&policy, false), data_dir.clone());
        if written.as_ref().map_or(!stored.loans.is_empty(), |written| *written != stored) {
            written = Some(stored.clone());
            drop(spawn_blocking(move || stored.write(&dir)).await);
        }
        logouts::save(&app).await;
        tokio::time::sleep(if began.elapsed() < REPEAT { SHORT_PAUSE } else { PAUSE }).await;
    }
}
