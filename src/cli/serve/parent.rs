//! Ties a node that runs with `--owned` to the program that has started it.
//!
//! The node tells this parent its ports, and ends when the parent is gone. It has two signs of that, because each misses
//! a case. A pipe on standard input ends even if the parent dies before the node has looked, or if a script stands
//! between them. The id of the parent process changes even if a fork of the parent keeps that pipe open. Linux's own
//! signal for the death of a parent is of no use, because it also comes when the starting *thread* ends.
//! Windows has only the pipe.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use super::signals;
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::release;
use crate::node::Addresses;
use crate::os::process::{has_piped_input, parent_id};

const LOG: &str = "nacre::node::parent";
const PARENT_POLL: Duration = Duration::from_millis(100);
const READY_POLL: Duration = Duration::from_millis(5);

/// From now on, the process ends with its parent. It then waits for no request and no disk, because nobody would be left
/// to kill a node that hangs.
pub(super) fn follow() -> Result<()> {
    if let Some(parent) = parent_id() {
        end_after("the parent process has ended", move || {
            while parent_id() == Some(parent) {
                std::thread::sleep(PARENT_POLL);
            }
        })?;
    } else if !has_piped_input() {
        tracing::warn!(target: LOG, "--owned: this node outlives its parent, because its standard input is no pipe");
    }
    if has_piped_input() {
        end_after("standard input has ended", || {
            while io::copy(&mut io::stdin(), &mut io::sink()).is_err_and(|e| e.kind() == io::ErrorKind::WouldBlock) {
                std::thread::sleep(PARENT_POLL);
            }
        })?;
    }
    Ok(())
}

fn end_after(reason: &'static str, wait: impl FnOnce() + Send + 'static) -> Result<()> {
    let thread = std::thread::Builder::new().name("parent".into()).spawn(move || {
        wait();
        signals::end_at_once(reason, 0);
    });
    thread.map(drop).map_err(|error| Error::Setup(format!("--owned: the parent can't be watched: {error}")))
}

/// Prints one line of JSON on standard output as soon as the node is ready.
pub(super) async fn report(app: Arc<App>, addresses: Addresses) {
    let line = json!({
        "address": addresses.http,
        "url": addresses.url,
        "port": addresses.http.port(),
        "grpcPort": addresses.grpc_port,
        "metricsPort": addresses.metrics_port,
        "pid": std::process::id(),
        "version": release::VERSION,
    });
    while app.unready().is_some() {
        tokio::time::sleep(READY_POLL).await;
    }
    if let Err(error) = writeln!(io::stdout(), "{line}") {
        tracing::warn!(target: LOG, %error, "--owned: the ports can't be printed");
    }
}
