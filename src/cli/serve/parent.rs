//! Ties a node that runs with `--owned` to the program that has started it.
//!
//! The node tells this parent its ports, answers the lines that it writes, and ends when it is gone.
//!
//! It has two signs of that end, because each misses a case. A pipe on standard input ends even if the parent dies before
//! the node has looked, or if a script stands between them. The id of the parent process changes even if a fork of the
//! parent keeps that pipe open. Linux's own signal for the death of a parent is of no use, because it also comes when the
//! starting *thread* ends. Windows has only the pipe.

use std::io::{self, BufRead, Read as _, Write as _};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::signals;
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::release;
use crate::node::{Addresses, Controls, VERBS, Verb};
use crate::os::process::{has_piped_input, parent_id};
use crate::os::task::spawn_blocking;

const PARENT_POLL: Duration = Duration::from_millis(100);
const READY_POLL: Duration = Duration::from_millis(5);
/// The longest line, which leaves room for the largest configuration with all its characters escaped.
const MAX_LINE_BYTES: u64 = 64 << 20;
/// While this many verbs wait for their turn, no further input is read.
const MAX_WAITING: usize = 1024;
const MAX_LOGGED_BYTES: usize = 20;

/// The verbs that the parent has written, each with its argument, or why its line is wrong.
pub(super) type Lines = mpsc::Receiver<Result<(Verb, String)>>;

/// From now on, the process ends with its parent. It then waits for no request and no disk, because nobody would be left
/// to kill a node that hangs.
pub(super) fn follow() -> Result<Lines> {
    let (sender, lines) = mpsc::channel(MAX_WAITING);
    if let Some(parent) = parent_id() {
        end_after("the parent process has ended", move || {
            while parent_id() == Some(parent) {
                std::thread::sleep(PARENT_POLL);
            }
        })?;
    } else if !has_piped_input() {
        tracing::warn!("--owned: this node outlives its parent, because its standard input is no pipe");
    }
    if has_piped_input() {
        end_after("standard input has ended", move || {
            let mut input = io::stdin().lock();
            while let Some(line) = read_line(&mut input) {
                let Some(verb) = Verb::of_line(&line) else {
                    log_ignored(&line);
                    continue;
                };
                let too_long = || Error::Input(format!("a line may have {} MiB", MAX_LINE_BYTES >> 20));
                // Nobody listens any more once the node is stopping.
                let _ = sender.blocking_send(if line.ends_with(b"\n") { verb } else { Err(too_long()) });
            }
        })?;
    } else {
        tracing::warn!("--owned: this node takes no commands, because its standard input is no pipe");
    }
    Ok(lines)
}

/// Logs only the beginning of the first word, because the rest may be a secret.
fn log_ignored(line: &[u8]) {
    if let Some(word) = line.split(u8::is_ascii_whitespace).find(|word| !word.is_empty()) {
        let word = String::from_utf8_lossy(word.get(..MAX_LOGGED_BYTES).unwrap_or(word));
        let commands = VERBS.map(|(name, ..)| name).join(", ");
        tracing::warn!(?word, commands, "--owned: a line is ignored, because it begins with no command");
    }
}

/// Returns the next line with its line break, or only the beginning of a line that is too long. At the end of the input,
/// the result is `None`.
fn read_line(input: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut line = Vec::new();
    patiently(|| input.by_ref().take(MAX_LINE_BYTES - line.len() as u64).read_until(b'\n', &mut line))?;
    let has_ended = !line.ends_with(b"\n") && patiently(|| input.skip_until(b'\n'))? == 0;
    (!has_ended).then_some(line)
}

/// Repeats `read` until it has a result, because the parent may have made the pipe non-blocking.
fn patiently(mut read: impl FnMut() -> io::Result<usize>) -> Option<usize> {
    loop {
        match read() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => std::thread::sleep(READY_POLL),
            result => return result.ok(),
        }
    }
}

fn end_after(reason: &'static str, wait: impl FnOnce() + Send + 'static) -> Result<()> {
    let thread = std::thread::Builder::new().name("parent".into()).spawn(move || {
        wait();
        signals::end_at_once(reason, 0);
    });
    thread.map(drop).map_err(|error| Error::Setup(format!("--owned: the parent can't be watched: {error}")))
}

/// Prints one line of JSON as soon as the node is ready, and then one for each verb. Returns at the verb `stop`, whose
/// answer is left to the caller.
pub(super) async fn obey(app: Arc<App>, addresses: Addresses, controls: Controls, mut lines: Lines) {
    while app.unready().is_some() {
        tokio::time::sleep(READY_POLL).await;
    }
    let mut output = json!({
        "address": addresses.http,
        "url": addresses.url,
        "port": addresses.http.port(),
        "grpcPort": addresses.grpc_port,
        "metricsPort": addresses.metrics_port,
        "pid": std::process::id(),
        "version": release::VERSION,
        "verbs": VERBS.map(|(name, ..)| name),
    });
    loop {
        // A parent that doesn't read must not hold up a thread that serves clients.
        let _ = spawn_blocking(move || print(&output)).await;
        output = match lines.recv().await {
            None => std::future::pending().await,
            Some(Ok((Verb::Stop, _))) => return,
            Some(Ok((verb, argument))) => answer(controls.obey(verb, &argument).await),
            Some(Err(error)) => answer(Err(error)),
        };
    }
}

/// Answers the verb `stop`.
pub(super) fn confirm_stop(stopped: Result<()>) {
    print(&answer(stopped.map(|()| json!({}))));
}

fn answer(result: Result<Value>) -> Value {
    let is_ok = result.is_ok();
    let mut fields = result.unwrap_or_else(|error| json!({"error": error.message()}));
    fields.as_object_mut().map(|fields| fields.insert("ok".into(), is_ok.into()));
    fields
}

fn print(line: &Value) {
    if let Err(error) = writeln!(io::stdout(), "{line}") {
        tracing::warn!(%error, "--owned: a line for the parent can't be printed");
    }
}
