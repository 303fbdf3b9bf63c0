//! Tests of starts that must fail, and of clean stops. A failed start prints one clear line, returns an exit code, and
//! doesn't change any data. A stop is quick and loses nothing.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::abilities::skip;
use crate::files::contents;
use crate::population::{Population, list_target, listed, place, register_slot, shape};
use crate::program::{Done, nacre};
use crate::server::{Server, free_port};

const PEOPLE: Population = Population { services: 5, size: 10 };
const IDLE_CONNECTIONS: usize = 50;
/// The stop must be faster than this. If the node waited for idle connections, it would take the 5 s that requests in
/// progress get.
const STOPPED_WITHIN: Duration = Duration::from_secs(4);
const WRITERS: u64 = 8;
/// Every writer must get its first answer within this time.
const FIRST_ANSWERS: Duration = Duration::from_secs(20);
/// A start that should have failed is ended after this time.
const TIME_TO_FAIL: Duration = Duration::from_secs(20);

/// Runs a node that must end by itself. It prints too little to fill a pipe, so its output is only read at the end.
fn run_to_its_end(command: &mut Command) -> Done {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    let deadline = Instant::now() + TIME_TO_FAIL;
    while child.try_wait().expect("a child to ask").is_none() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(5));
    }
    // The process has usually ended already.
    let _ = child.kill();
    let output = child.wait_with_output().expect("the child ends");
    assert!(output.status.code().is_some(), "the node has not ended by itself: {output:?}");
    Done::from(output)
}

/// Starts a node that must not start. Returns the one line that gives the reason.
pub(crate) fn failed_start(code: i32, arguments: &[&str], home: &Path) -> String {
    let port = free_port().to_string();
    let port: &[&str] = if arguments.contains(&"--port") { &[] } else { &["--port", &port] };
    let mut command = nacre();
    command.args(["--bind", "127.0.0.1"]);
    command.arg("--home").arg(home).args(port).args(arguments).env_clear().env("NACRE_GRPC_PORT", "off");
    let Done { out, err: text, .. } = run_to_its_end(&mut command).is(code, &[]);
    assert!(out.is_empty());
    let (plain, logged): (Vec<&str>, Vec<&str>) = text.lines().partition(|line| line.starts_with("nacre: "));
    assert_eq!(plain.len(), 1, "{text}");
    // The node may log its normal work before it fails, but no further errors.
    assert!(!logged.iter().any(|line| line.contains("ERROR") || line.contains("panicked")), "{text}");
    plain[0].to_owned()
}

#[test]
fn a_second_process_on_the_same_data_is_refused() {
    let mut server = Server::start(&[]);
    PEOPLE.register(&server);
    let line = failed_start(1, &[], &server.home());
    assert!(line.contains("is in use by another process") && line.contains(&server.pid().to_string()), "{line}");
    let other = tempfile::tempdir().expect("a temporary folder");
    let line = failed_start(1, &["--port", &server.address().port().to_string()], other.path());
    assert_eq!(line, format!("nacre: {} is in use by another process", server.address()));
    assert!(!other.path().join("data").exists(), "the start must fail before it creates the data folder");
    PEOPLE.assert_listed(&server);
    server.crash();
    server.assert_undamaged();
    PEOPLE.assert_listed(&server);
}

#[test]
fn an_unusable_data_folder_is_reported_in_one_line() {
    let home = tempfile::tempdir().expect("a temporary folder");
    let file = home.path().join("file");
    fs::write(&file, "not a folder").expect("a file");
    let link = home.path().join("loop");
    std::os::unix::fs::symlink(&link, &link).expect("a link to itself");
    for (folder, said) in [
        (file.clone(), "must be a folder, but this is a file"),
        (file.join("below"), "must be a folder that can be read"),
        (link, "must be a folder that can be read"),
    ] {
        let name = folder.to_str().expect("a plain path");
        let line = failed_start(2, &["--data-dir", name], home.path());
        assert!(line.contains(name) && line.contains(said), "{line}");
    }
    assert_eq!(fs::read(&file).expect("still a file"), b"not a folder");
    // Some problems only become visible when the node opens the folder. Permissions don't stop root, so this test puts
    // a folder in the place of a file.
    let data = home.path().join("data");
    fs::create_dir_all(data.join("lock")).expect("a folder");
    let line = failed_start(1, &[], home.path());
    assert!(line.contains("can't be used"), "{line}");
    assert_eq!(fs::read_dir(&data).expect("a folder").count(), 1, "nothing was added");
}

/// Another reason is a read-only file system. Only root can create one.
#[test]
fn a_read_only_data_folder_is_reported_in_one_line() {
    let mut server = Server::start(&[]);
    PEOPLE.register(&server);
    assert!(server.term().success());
    let data = server.home().join("data");
    let name = data.to_str().expect("a plain path");
    let mount = |arguments: &[&str]| Command::new("mount").args(arguments).output().is_ok_and(|o| o.status.success());
    if !mount(&["--bind", name, name]) {
        return skip("the test of the read-only folder", "no bind mounts");
    }
    let read_only = mount(&["-o", "remount,ro,bind", name]);
    let before = contents(&data);
    let output = read_only.then(|| std::panic::catch_unwind(|| failed_start(1, &[], &server.home())));
    let after = contents(&data);
    let unmounted = Command::new("umount").arg(name).status().expect("umount").success();
    assert!(unmounted && read_only, "unmounted: {unmounted}, read-only: {read_only}");
    let line = output.expect("it was read-only").expect("one line");
    assert!(line.contains("Read-only file system") && line.contains(name), "{line}");
    assert!(before == after, "the data changed");
    server.restart();
    PEOPLE.assert_listed(&server);
}

#[test]
fn an_invalid_property_is_reported_in_one_line_and_keeps_the_data() {
    let mut server = Server::start(&[]);
    PEOPLE.register(&server);
    assert!(server.term().success());
    let (home, data) = (server.home(), server.home().join("data"));
    let before = contents(&data);
    for (properties, said) in [
        ("nacre.store.durability=sometimes\n", "nacre.store.durability=sometimes"),
        ("nacre.http.head-timeout-ms=soon\n", "nacre.http.head-timeout-ms=soon"),
        ("nacre.no-such-thing=1\n", "nacre.no-such-thing"),
        ("nacre.commit.batch-rows=0\n", "nacre.commit.batch-rows=0"),
    ] {
        server.configure(properties);
        let line = failed_start(2, &[], &home);
        assert!(line.contains(said) && line.contains("line 1"), "{line}");
    }
    assert!(before == contents(&data), "the data changed");
    fs::remove_file(home.join("conf/application.properties")).expect("the file is removed");
    server.restart();
    PEOPLE.assert_listed(&server);
}

const LATER_LEVEL: u8 = 200;

/// A record from a future version. All versions must be able to recognize this form.
fn later_record() -> Vec<u8> {
    let mut record = vec![0xFF, 0xFE, 0xF9, LATER_LEVEL];
    record.extend(1_000_000_u64.to_be_bytes());
    record.extend([0_u16, 1, 5].iter().flat_map(|number| number.to_be_bytes()));
    record.extend(b"later");
    let crc = crc32fast::hash(&record);
    record.extend(crc.to_be_bytes());
    record
}

#[test]
fn a_store_of_a_later_version_is_refused_and_kept() {
    let mut server = Server::start(&[]);
    PEOPLE.register(&server);
    assert!(server.term().success());
    let (home, data) = (server.home(), server.home().join("data"));
    let current = fs::read_to_string(data.join("CURRENT")).expect("the name of the generation in use");
    let file = data.join(current.trim()).join("db");
    let before = fs::read(&file).expect("a file");
    fs::write(&file, [before.clone(), later_record()].concat()).expect("a longer file");
    for _ in 0..2 {
        let line = failed_start(1, &[], &home);
        assert!(
            line.contains(&format!("batches have version {LATER_LEVEL}")) && line.contains("use a later nacre"),
            "{line}"
        );
    }
    let aside = fs::read_dir(&data).expect("a folder").filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    assert!(!aside.into_iter().any(|name| name.starts_with("damaged")), "data of a later version are not damaged");
    fs::write(&file, before).expect("the file of before");
    server.restart();
    server.assert_undamaged();
    PEOPLE.assert_listed(&server);
}

/// A node that started without data would give its clients empty lists.
#[test]
fn an_unreadable_store_of_format_1_is_refused_and_kept() {
    let home = tempfile::tempdir().expect("a folder");
    let data = home.path().join("data");
    fs::create_dir_all(data.join("store-000001")).expect("a folder");
    let files = [("CURRENT", "store-000001\n"), ("sidecar", "NACRESC1"), ("store-000001/db", "rows")];
    for (name, text) in files {
        fs::write(data.join(name), text).expect("a file");
    }
    let line = failed_start(1, &[], home.path());
    assert!(line.contains("format 1") && line.contains("untouched"), "{line}");
    for (name, text) in files {
        assert_eq!(fs::read_to_string(data.join(name)).expect("a file"), text);
    }
    assert_eq!(fs::read_dir(&data).expect("a folder").count(), 4);
}

#[test]
fn a_stop_is_quick_and_clean_with_idle_connections_open() {
    let mut server = Server::start(&[]);
    PEOPLE.register(&server);
    let mut idle: Vec<_> = (0..IDLE_CONNECTIONS).map(|_| server.client()).collect();
    for client in &mut idle {
        assert_eq!(client.get(&list_target(0)).expect("an answer").status, 200);
    }
    let _unused = TcpStream::connect(server.address()).expect("a connection");
    let started = Instant::now();
    let status = server.term();
    let took = started.elapsed();
    assert_eq!(status.code(), Some(0), "{}", server.log());
    assert!(took < STOPPED_WITHIN, "stopped only after {took:?}");
    server.restart();
    assert_eq!(server.assert_undamaged()["skipped_rows"], 0);
    PEOPLE.assert_listed(&server);
}

#[test]
fn a_stop_under_load_loses_no_acknowledged_write() {
    let mut server = Server::start(&[]);
    let acknowledged: Vec<AtomicU64> = (0..WRITERS).map(|_| AtomicU64::new(0)).collect();
    thread::scope(|scope| {
        for (writer, acknowledged) in (0..).zip(&acknowledged) {
            let mut client = server.client();
            scope.spawn(move || {
                let mut slot = 0;
                // The node may refuse the last writes before it ends.
                while let Ok(answer) = register_slot(&mut client, writer, slot, 0) {
                    if answer.status != 200 {
                        assert_eq!(answer.status, 503, "{}", answer.text());
                        break;
                    }
                    slot += 1;
                    acknowledged.store(slot, Ordering::Relaxed);
                }
            });
        }
        thread::sleep(Duration::from_millis(700));
        let deadline = Instant::now() + FIRST_ANSWERS;
        while acknowledged.iter().any(|count| count.load(Ordering::Relaxed) == 0) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(10));
        }
        let status = server.term();
        assert_eq!(status.code(), Some(0), "{}", server.log());
    });
    assert!(TcpListener::bind(server.address()).is_ok() || TcpStream::connect(server.address()).is_err());
    server.restart();
    server.assert_undamaged();
    let mut client = server.client();
    for (writer, count) in (0..).zip(acknowledged.into_iter().map(AtomicU64::into_inner)) {
        assert!(count > 0, "writer {writer} wrote nothing");
        let listed = listed(&client.get(&list_target(writer)).expect("an answer"));
        for slot in 0..count {
            let found = listed.get(&place(writer, slot));
            assert_eq!(found, Some(&shape(writer, slot, 0)), "instance {slot} of {count} of writer {writer}");
        }
        // The last write got no answer. It may have taken effect or not.
        assert!((count..=count + 1).contains(&(listed.len() as u64)), "{} of {count}", listed.len());
    }
}

#[test]
fn a_start_waits_for_what_an_ending_process_still_holds() {
    let mut server = Server::start(&[]);
    server.term();
    let (grpc, metrics) = (free_port(), free_port());
    server.set_variable("NACRE_GRPC_PORT", &grpc.to_string());
    server.set_variable("NACRE_METRICS_BIND", &format!("127.0.0.1:{metrics}"));
    let ports = [server.address().port(), grpc, metrics].map(|port| (port, TcpListener::bind(("127.0.0.1", port))));
    let lock = fs::File::open(server.home().join("data/lock")).unwrap();
    lock.lock().unwrap();
    server.spawn();
    for (port, held) in ports {
        server.wait_for_output(&format!("to release 127.0.0.1:{port}"));
        drop(held.unwrap());
    }
    server.wait_for_output("to release the data folder");
    lock.unlock().unwrap();
    server.wait_ready().unwrap();
}
