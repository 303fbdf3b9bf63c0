//! Tests of who may look into a data folder.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use crate::server::Server;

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
        let mut command = Command::new(env!("CARGO_BIN_EXE_nacre"));
        let output = command.args(["store", tool]).arg(&backup).arg("--home").arg(home).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert_eq!(mode(&new_home.join("data")) & 0o007, 0);
}
