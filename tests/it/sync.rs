//! Counts with strace how often the node syncs the disk. In the durability mode `synced`, one sync covers a whole
//! batch. In the mode `written` there is about one per second, and subscriptions never cause one. strace also stands
//! in for a file system that refuses syncs.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::abilities::skip;
use crate::client::form;
use crate::population::{register_slot, say};
use crate::program::{execute, nacre, succeed};
use crate::requests::Requests;
use crate::server::{Server, tested_program};

const WRITERS: u64 = 64;
/// The number of requests is fixed, so that only the duration differs on a slow machine.
const REQUESTS: u64 = WRITERS * 64;

/// Number of system calls by name.
#[derive(Debug, Default)]
struct Calls {
    fdatasync: u64,
    fsync: u64,
    sync_file_range: u64,
}

/// A running strace that is attached to a node.
struct Trace {
    child: Child,
    folder: TempDir,
}

impl Trace {
    /// Attaches strace to the node. The error says why this is not possible.
    fn of(server: &Server) -> Result<Self, String> {
        // A node may be ready before it has synced the end of its downtime. A backup waits behind that sync.
        server.fetch("/v1/backup").expect_ok("a backup");
        let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
        let messages = folder.path().join("messages");
        let errors = File::create(&messages).map_err(|error| error.to_string())?;
        let mut command = Command::new("strace");
        command
            .args(["-f", "-c", "-e", "trace=fdatasync,fsync,sync_file_range", "-o"])
            .arg(folder.path().join("counts"));
        command.args(["-p", &server.pid().to_string()]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(errors);
        let child = command.spawn().map_err(|error| format!("strace: {error}"))?;
        let mut trace = Self { child, folder };
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            let output = fs::read_to_string(&messages).unwrap_or_default();
            if output.contains(" attached") {
                return Ok(trace);
            }
            let ended = trace.child.try_wait().is_ok_and(|status| status.is_some());
            if ended || Instant::now() > deadline {
                return Err(format!("strace does not attach: {}", output.trim()));
            }
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Detaches strace and reads its table.
    fn counts(mut self) -> Calls {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args(["-INT", &pid]).status().is_ok_and(|status| status.success()), "kill");
        self.child.wait().expect("strace ends");
        let file = File::open(self.folder.path().join("counts")).expect("the table of strace");
        let mut calls = Calls::default();
        for line in BufReader::new(file).lines() {
            let line = line.expect("a line");
            let words: Vec<&str> = line.split_whitespace().collect();
            let (Some(count), Some(name)) = (words.get(3).and_then(|word| word.parse().ok()), words.last()) else {
                continue;
            };
            match *name {
                "fdatasync" => calls.fdatasync = count,
                "fsync" => calls.fsync = count,
                "sync_file_range" => calls.sync_file_range = count,
                _ => {}
            }
        }
        calls
    }
}

impl Drop for Trace {
    fn drop(&mut self) {
        // The process has ended already, unless the test has failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The result of a load: its duration, and the numbers of batches and of system calls.
struct Load {
    took: Duration,
    batches: u64,
    calls: Calls,
}

fn load(durability: &str) -> Result<Load, String> {
    let mut server = Server::start(&["--durability", durability]);
    let began = Instant::now();
    let trace = Trace::of(&server)?;
    thread::scope(|scope| {
        for writer in 0..WRITERS {
            let server = &server;
            scope.spawn(move || {
                let mut client = server.client();
                for slot in 0..REQUESTS / WRITERS {
                    let answer = register_slot(&mut client, writer, slot, slot).expect("an answer");
                    assert_eq!(answer.text(), "ok");
                }
            });
        }
    });
    let calls = trace.counts();
    let took = began.elapsed();
    server.crash();
    let report = server.assert_undamaged();
    // Batches are numbered from 1.
    let batches = report["sequence"].as_u64().expect("a number");
    say(&format!("sync test: {durability}: {REQUESTS} requests of {WRITERS} writers in {batches} batches: {calls:?}"));
    Ok(Load { took, batches, calls })
}

#[test]
fn synced_batches_need_one_sync_and_written_ones_hardly_any() {
    let synced = match load("synced") {
        Ok(load) => load,
        Err(why) => return skip("the count of syncs", &why),
    };
    let Load { took, batches, calls } = synced;
    assert!(calls.fdatasync > 0 && calls.fdatasync < REQUESTS / 2, "{} syncs of {REQUESTS} requests", calls.fdatasync);
    // The end of the log is also synced once per second.
    let more = took.as_secs() + 5;
    assert!((batches..=batches + more).contains(&calls.fdatasync), "{} syncs of {batches} batches", calls.fdatasync);
    let Load { took, batches, calls } = load("written").expect("strace attached before");
    assert!(batches < REQUESTS, "{REQUESTS} requests in {batches} batches");
    // The store syncs once per second, and after every 512 KiB.
    let most = took.as_secs() + 1 + REQUESTS / 1_000;
    assert!(calls.fdatasync <= most, "{} syncs of {REQUESTS} requests in {took:?}", calls.fdatasync);
}

const SUBSCRIPTIONS: u16 = 1_000;

/// Requests lists in the same way as 1,000 subscribers of 10 services.
fn subscribe(server: &Server) {
    let mut client = server.client();
    let headers = [("User-Agent", "Nacos-Java-Client:v1.4.2")];
    for at in 0..SUBSCRIPTIONS {
        let (service, port) = (format!("s{}", at % 10), (20_000 + at).to_string());
        let query = form(&[("serviceName", &*service), ("udpPort", &port), ("clientIP", "127.0.0.1")]);
        let answer = client.ask_with("GET", &format!("/v1/ns/instance/list?{query}"), &headers);
        assert!(answer.text().contains("10000"), "subscribed");
    }
    // The node stores subscriptions in the background.
    thread::sleep(Duration::from_secs(2));
}

#[test]
fn subscriptions_cause_no_sync_and_renewals_no_write() {
    let mut server = Server::start(&[]);
    let trace = Trace::of(&server);
    subscribe(&server);
    subscribe(&server);
    match trace.map(Trace::counts) {
        Ok(calls) => {
            say(&format!("sync test: {SUBSCRIPTIONS} subscriptions and as many renewals: {calls:?}"));
            assert_eq!(calls.fdatasync, 1, "only the tail is synced, when it lists the generation");
            // These are the syncs in the background. On a slow machine, the same subscriptions need more of them.
            assert!(calls.fsync < u64::from(SUBSCRIPTIONS) / 10, "{calls:?}");
        }
        Err(why) => skip("the count of syncs", &why),
    }
    let restart = |server: &mut Server| {
        server.crash();
        let report = server.assert_undamaged();
        assert_eq!(report["rows"], SUBSCRIPTIONS, "{report}");
        assert_eq!(report["rows"], report["subscriptions"], "{report}");
        report["sequence"].as_u64().expect("a number")
    };
    let batches = restart(&mut server);
    assert!(batches < u64::from(SUBSCRIPTIONS) / 4, "{batches} batches");
    subscribe(&server);
    assert_eq!(restart(&mut server), batches, "a renewed subscription must not be stored again");
}

/// On a Mac, an SMB share refuses the usual sync and takes a plain one. Here strace makes calls of `fsync` fail:
/// `when=2` is the second call, `2+` is all from the second on, and `1+2` is the first, the third and so on.
#[test]
fn an_export_works_where_a_kind_of_sync_is_missing_but_not_where_one_fails() {
    if !Command::new("strace").arg("true").output().is_ok_and(|done| done.status.success()) {
        return skip("refused syncs", "strace doesn't work");
    }
    let mut server = Server::start(&[]);
    server.publish("orders", "one");
    assert!(server.term().success());
    // The file is synced first, and then its folder. Each case has the exit code and the number of successful syncs.
    let cases = [
        ("EOPNOTSUPP:when=1+2", 0, 2),
        ("ENOTTY:when=1+2", 0, 2),
        ("EINVAL:when=2+", 0, 1),
        ("EIO:when=1", 1, 0),
        ("EIO:when=2", 1, 1),
    ];
    for (refusal, code, syncs) in cases {
        let share = tempfile::tempdir().unwrap();
        let backup = share.path().join("backup.jsonl");
        let mut command = Command::new("strace");
        command.args(["-f", "-qq", "-z", "-e", "trace=fsync", "-e", &format!("inject=fsync:error={refusal}")]);
        command.arg(tested_program()).args(["store", "export"]).arg(server.home().join("data")).arg(&backup);
        let done = execute(&mut command);
        assert_eq!((done.code, done.err.matches("fsync(").count()), (code, syncs), "{refusal}: {}", done.err);
        if code == 0 {
            succeed(nacre().args(["store", "verify"]).arg(&backup));
        }
    }
}
