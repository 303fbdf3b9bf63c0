//! Tests of who may use a data folder, and of files in it that are not the node's own.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::abilities::skip;
use crate::cluster::trio::Trio;
use crate::files::contents;
use crate::program::{nacre, succeed};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_condition;

fn mode(folder: &Path) -> u32 {
    fs::metadata(folder).unwrap().mode() & 0o7777
}

#[test]
fn a_start_closes_the_data_folder_to_other_users_but_not_to_its_group() {
    let mut server = Server::start(&[]);
    let data = server.home().join("data");
    assert_eq!(mode(&data) & 0o007, 0);
    // The mode of a shared folder is left alone.
    for (before, after, warnings) in [(0o755, 0o750, 0), (0o2777, 0o2770, 0), (0o700, 0o700, 0), (0o1777, 0o1777, 1)] {
        server.kill9();
        fs::set_permissions(&data, Permissions::from_mode(before)).unwrap();
        server.restart();
        assert!(server.term().success(), "{}", server.log());
        assert_eq!((mode(&data), server.whole_log().matches("stays open to other users").count()), (after, warnings));
        let newest =
            fs::read_dir(&data).unwrap().flatten().map(|entry| entry.path()).filter(|path| path.is_dir()).max();
        assert_eq!(mode(&newest.unwrap()) & 0o007, 0);
    }
}

#[test]
fn an_import_creates_a_closed_folder() {
    let mut server = Server::start(&[]);
    assert!(server.term().success(), "{}", server.log());
    let (backup, new_home) = (server.home().join("backup"), server.home().join("new"));
    for (tool, home) in [("export", &server.home()), ("import", &new_home)] {
        succeed(nacre().args(["store", tool]).arg(&backup).arg("--home").arg(home));
    }
    assert_eq!(mode(&new_home.join("data")) & 0o007, 0);
}

/// Returns what SQLite has written before it commits the first transaction of a database.
fn rollback_log() -> Vec<u8> {
    // The magic number; no records, nonce or pages; the sizes of a sector and a page.
    let mut log = [0xd9d5_05f9, 0x20a1_63d7, 0, 0, 0, 512, 4096].map(u32::to_be_bytes).concat();
    log.resize(1024, 0);
    log
}

#[test]
fn a_store_that_arrives_under_a_running_node_stays_whole() {
    const TEXT: &str = "/v1/cs/configs?dataId=a&group=G&content=quince";
    const INSTANCE: &str = "/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1";
    for (arrival, on_failure) in
        [("mv data covered && cp -a disk data", "refuse"), ("rm -r data && cp -a disk data", "memory")]
    {
        let mut server = Server::configured(&[], &format!("nacre.store.on-failure={on_failure}\n"));
        let (data, disk) = (server.home().join("data"), server.home().join("disk"));
        server.change("POST", TEXT);
        server.kill9();
        fs::rename(&data, &disk).unwrap();
        // A kill during a transaction leaves a rollback log, which SQLite clears even when it only reads.
        fs::write(disk.join("journal.db-journal"), rollback_log()).unwrap();
        server.restart();
        // The journal has opened its file when it answers.
        assert_eq!(server.fetch("/v1/journal").status, 200);
        // A mount takes no time, so the node must not see the moment without a folder.
        server.signal("STOP");
        succeed(Command::new("sh").args(["-c", arrival]).current_dir(server.home()));
        let before = contents(&data);
        server.signal("CONT");
        let readiness = "/v1/console/health/readiness";
        for answer in [server.ask("POST", INSTANCE), server.ask("POST", TEXT), server.fetch(readiness)] {
            assert!(answer.status >= 500 && answer.text().contains("another store"), "{arrival}: {}", answer.text());
        }
        server.wait_for_output("could not be replaced yet");
        let journal = server.fetch("/v1/journal");
        server.term();
        let after = contents(&data);
        let changed = before.keys().chain(after.keys()).find(|path| before.get(*path) != after.get(*path));
        assert_eq!(changed, None, "{arrival}");
        assert!(journal.text().contains("started"), "{arrival}: {}", journal.text());
        server.restart();
        assert_eq!(server.fetch(TEXT).text(), "quince", "{arrival}");
    }
}

#[test]
fn a_folder_of_another_user_names_the_command_that_helps() {
    for preparation in
        ["rm -r data", "rm -r data && mkdir -m 555 data", "true", "chown -R 8848 data && chown 0:0 data/store-*"]
    {
        let mut server = Server::start(&[]);
        let home = server.home();
        if fs::metadata(&home).unwrap().uid() != 0 {
            return skip("the test of another user's folder", "not root");
        }
        assert!(server.term().success());
        let shell = |line: &str| succeed(Command::new("sh").args(["-c", line]).current_dir(&home));
        shell(&format!("chmod 755 . .. && {preparation}"));
        server.move_to([127, 0, 0, 1].into(), &["setpriv", "--reuid=8848", "--regid=8848", "--clear-groups"]);
        server.spawn();
        assert_eq!(server.wait_end(Duration::from_secs(30)).code(), Some(1), "{preparation}");
        let log = server.whole_log();
        shell(log.lines().last().unwrap().split_once("as root, run: ").expect(preparation).1);
        server.restart();
        server.wait_for_output(&format!("chown -R 8848:8848 {}", home.join("logs").display()));
    }
}

#[test]
fn a_start_beside_the_database_of_nacos_says_that_it_is_not_read() {
    let server = Server::start_with(&[], |home| fs::create_dir_all(home.join("data/derby-data")).unwrap());
    server.wait_for_output("derby-data has data of Nacos, which nacre doesn't read");
    assert_eq!(server.unlisted_files(), ["derby-data"]);
    fs::remove_dir(server.home().join("data/derby-data")).unwrap();
}

#[test]
fn a_folder_that_is_written_anew_gets_all_that_it_had() {
    let properties = "nacos.core.auth.admin.enabled=true\nnacre.auth.admin.password=river-lamp-seven\n\
                      nacos.core.auth.server.identity.key=k\nnacos.core.auth.server.identity.value=a-secret-of-members\n\
                      nacre.backup.dir=backups\n";
    let trio = Trio::start(properties);
    let (server, text) = (&trio.servers[0], "/v1/cs/configs?dataId=a&group=G&content=quince");
    server.change("POST", text);
    let data = server.home().join("data");
    let wait_for_all = || {
        for name in [
            "token.key",
            "token.loans",
            "authentication",
            "member-levels.json",
            "backup-series",
            "has-configurations",
            "CURRENT",
            "protocol/raft/naming_persistent_service/CURRENT",
        ] {
            wait_for_condition(Duration::from_secs(30), name, || data.join(name).exists());
        }
        fs::read(data.join("token.key")).unwrap()
    };
    let key = wait_for_all();
    server.signal("STOP");
    fs::remove_dir_all(&data).unwrap();
    server.signal("CONT");
    assert_eq!((wait_for_all(), mode(&data.join("token.key"))), (key, 0o600));
}
