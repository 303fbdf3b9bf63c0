//! Tests of the command line: what nacre prints to standard output and standard error, and its exit codes.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

#[allow(dead_code, clippy::expect_used, reason = "it is the code of tests/it, of which these tests use a part")]
#[path = "it/abilities.rs"]
mod abilities;
#[path = "cli/bench.rs"]
mod bench;
#[path = "cli/settings.rs"]
mod settings;
#[path = "cli/start.rs"]
mod start;
#[path = "cli/usage.rs"]
mod usage;

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use tempfile::TempDir;

/// Returns a command that runs nacre in `directory`, with an empty environment.
fn command(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nacre"));
    command.env_clear().current_dir(directory).args(arguments);
    command
}

/// Runs nacre with only this environment, and waits until it ends. The arguments must not start a node.
fn nacre(directory: &Path, arguments: &[&str], environment: &[(&str, &str)]) -> Output {
    command(directory, arguments).envs(environment.iter().copied()).output().unwrap()
}

fn stdout(output: &Output) -> &str {
    std::str::from_utf8(&output.stdout).unwrap()
}

/// Checks that a run has succeeded and has printed nothing on standard error. Returns its standard output.
#[track_caller]
fn quiet_success(output: Output) -> String {
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    stdout(&output).to_owned()
}

/// Checks that a run has ended with this code and has printed a single line, on standard error. Returns this line.
fn refusal(output: &Output, code: i32) -> &str {
    let text = std::str::from_utf8(&output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    assert_eq!(stdout(output), "");
    assert!(text.starts_with("nacre: ") && text.ends_with('\n') && text.lines().count() == 1, "{text:?}");
    text.trim_end()
}

fn home_with(properties: &str) -> TempDir {
    let home = tempfile::tempdir().unwrap();
    fs::create_dir(home.path().join("conf")).unwrap();
    fs::write(home.path().join("conf/application.properties"), properties).unwrap();
    home
}

#[test]
fn check_config_shows_what_is_in_effect() {
    let home = home_with("server.tomcat.max-connections=7\nserver.ssl.key-store=x\nnacre.tls.required=false\n");
    let environment = [("SERVER_SERVLET_CONTEXT_PATH", "/x")];
    for arguments in [&["--check-config", "--port", "9"][..], &["serve", "--port=9", "--check-config"]] {
        let text = quiet_success(nacre(home.path(), arguments, &environment));
        assert!(text.contains("server.port=9    (from flag --port)\n"), "{text}");
        assert!(text.contains("=/x    (from environment variable SERVER_SERVLET_CONTEXT_PATH)\n"), "{text}");
        assert!(text.contains("max-connections=7    (from ") && text.contains("application.properties line 1)\n"));
        assert!(text.contains("\nnacre.store.durability=synced\n"), "{text}");
        assert!(text.contains("# warning: server.ssl.key-store"), "{text}");
    }
    assert!(!home.path().join("data").exists(), "--check-config must not create anything");
}

#[test]
fn an_invalid_configuration_prints_one_line_and_exits_with_2() {
    let home = home_with("nacre.store.durabilty=off\n");
    let path = home.path();
    for check in [&["--check-config"][..], &[]] {
        let run = |arguments: &[&str]| nacre(path, &[arguments, check].concat(), &[]);
        let port = "nacre: server.port=99999 (from flag --port): must be a whole number from 0 to 65535";
        assert_eq!(refusal(&run(&["--home", "conf", "--port", "99999"]), 2), port);
        let unknown = run(&[]);
        assert!(refusal(&unknown, 2).ends_with("did you mean nacre.store.durability?"));
        let file = run(&["--home", "conf/application.properties"]);
        assert!(refusal(&file, 2).ends_with("(from flag --home): must be a folder, but this is a file"));
        let below = run(&["--home", "conf/application.properties/x"]);
        assert!(refusal(&below, 2).contains("(from flag --home): must be a folder that can be read"));
    }
    let log = nacre(path, &["--home", "conf"], &[("RUST_LOG", "nacre=loud")]);
    assert!(refusal(&log, 2).starts_with("nacre: RUST_LOG=nacre=loud: must be"));
}

#[cfg(unix)]
#[test]
fn an_unreadable_configuration_file_is_an_error() {
    use std::os::unix::fs::PermissionsExt as _;
    let home = home_with("");
    let path = home.path().join("conf/application.properties");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o000)).unwrap();
    if fs::read(&path).is_ok() {
        // Root may read every file, so a folder takes the place of the file.
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
    }
    let output = nacre(home.path(), &["--check-config"], &[]);
    assert!(refusal(&output, 2).contains("application.properties can't be read: "));
}

#[test]
fn the_start_fails_when_the_address_server_does_not_answer() {
    let properties = "nacos.core.member.lookup.type=address-server\naddress.server.domain=127.0.0.1\n\
                      address.server.port=1\nnacos.core.address-server.retry=2\n";
    let output = nacre(home_with(properties).path(), &["--port", "0"], &[]);
    let text = String::from_utf8_lossy(&output.stderr);
    let fault =
        "no members from the address server after 2 attempts: http://127.0.0.1:1/nacos/serverlist: connection refused";
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.lines().last().is_some_and(|line| line == format!("nacre: {fault}")), "{text}");
}

/// Creates a data folder of Nacos with one persistent instance.
fn nacos_data(home: &Path) -> std::path::PathBuf {
    let folder = home.join("nacos/data/naming");
    fs::create_dir_all(folder.join("data/public")).unwrap();
    let key = "com.alibaba.nacos.naming.iplist.public##DEFAULT_GROUP@@orders";
    let record =
        format!(r#"{{"key":"{key}","value":{{"instanceList":[{{"ip":"10.0.0.1","port":80}}]}},"timestamp":0}}"#);
    fs::write(folder.join("data/public").join(key), record).unwrap();
    folder
}

#[test]
fn store_tools_import_inspect_verify_compact_and_export() {
    let home = home_with("");
    let run = |arguments: &[&str]| nacre(home.path(), &[&["store"], arguments].concat(), &[]);
    let done = |arguments: &[&str]| {
        let output = run(arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}: {output:?}");
        stdout(&output).to_owned()
    };
    let nacos = nacos_data(home.path());
    assert!(done(&["import", "data", nacos.to_str().unwrap()]).contains("1 persistent instance"));
    assert!(refusal(&run(&["import", "data", nacos.to_str().unwrap()]), 1).contains("--merge"));
    assert!(done(&["inspect", "--home", "."]).contains("1 service in 1 namespace"));
    let shown: serde_json::Value = serde_json::from_str(&done(&["inspect", "data", "--json"])).unwrap();
    assert_eq!((&shown["rows"], &shown["kinds"]["persistentInstances"]), (&2.into(), &1.into()));
    assert!(done(&["verify", "data"]).contains("sound, 2 rows"));
    assert!(done(&["compact", "data"]).starts_with("2 rows: "));
    let lines = done(&["export", "data"]);
    assert_eq!((lines.lines().count(), done(&["export", "--home", ".", "-"]).lines().count()), (4, 4));
    assert_eq!(done(&["export", "--home", ".", "all.jsonl"]), "");
    assert!(done(&["import", "new", "all.jsonl"]).starts_with("imported 2 rows from all.jsonl"));
    assert_eq!(done(&["export", "new"]).lines().nth(2), lines.lines().nth(2));
    // Flip one bit in every copy of the instance's address.
    let current = fs::read_to_string(home.path().join("new/CURRENT")).unwrap();
    let db = home.path().join("new").join(current.trim()).join("db");
    let mut bytes = fs::read(&db).unwrap();
    let places: Vec<usize> =
        bytes.windows(8).enumerate().filter(|(_, at)| at == b"10.0.0.1").map(|(at, _)| at).collect();
    places.iter().for_each(|at| bytes[*at] ^= 1);
    fs::write(&db, bytes).unwrap();
    let verdict = run(&["verify", "new"]);
    assert_eq!(verdict.status.code(), Some(1), "{verdict:?}");
    assert!(
        stdout(&verdict).contains("damaged") && stdout(&verdict).contains("checksum does not match"),
        "{verdict:?}"
    );
    let shown = run(&["verify", "new", "--json"]);
    assert_eq!(shown.status.code(), Some(1));
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&shown.stdout).unwrap()["sound"], false);
    assert!(refusal(&run(&["compact", "new"]), 1).contains("the store is damaged"));
    assert!(refusal(&run(&["export", "new"]), 1).contains("the store is damaged"));
}

#[test]
fn errors_of_store_tools_are_one_line() {
    let home = home_with("");
    let run = |arguments: &[&str]| nacre(home.path(), &[&["store"], arguments].concat(), &[]);
    fs::create_dir(home.path().join("data")).unwrap();
    for (arguments, code, said) in [
        (&["verify"][..], 1, "there is no store in "),
        (&["verify", "--home", ".", "data"], 2, "name no other data directory"),
        (&["import", "--home", ".", "data", "x"], 2, "name no other data directory"),
        (&["import", "data"], 2, "name what to import"),
        (&["import"], 2, "name what to import"),
        (&["export", "dta"], 1, "dta is not a folder"),
        (&["vrify", "data"], 2, "'verify'"),
        (&["verify", "data"], 1, "there is no store in data"),
        (&["verify", "nowhere"], 1, "nowhere is not a folder"),
        (&["import", "data", "nowhere"], 1, "nowhere can't be read"),
    ] {
        let output = run(arguments);
        assert!(refusal(&output, code).contains(said), "{arguments:?}: {output:?}");
    }
    let nacos = nacos_data(home.path());
    assert!(run(&["import", "data", nacos.to_str().unwrap()]).status.success());
    let lock = fs::File::open(home.path().join("data/lock")).unwrap();
    fs::write(home.path().join("data/lock"), "4711\n").unwrap();
    lock.lock().unwrap();
    for arguments in [&["compact", "data"][..], &["import", "data", "nowhere"]] {
        let line = "nacre: the data folder data is in use by another process (process 4711)";
        assert_eq!(refusal(&run(arguments), 1), line, "{arguments:?}");
    }
    assert!(
        stdout(&run(&["verify", "data"])).contains("sound, 2 rows"),
        "reading must work while a node uses the data"
    );
}

#[test]
fn store_tools_find_the_data_directory_as_a_start_does() {
    let (home, elsewhere) = (home_with("nacre.data-dir=kept\n"), home_with(""));
    let store = |directory: &TempDir, line: &str, environment: &[(&str, &str)]| {
        nacre(directory.path(), &["store"].into_iter().chain(line.split(' ')).collect::<Vec<_>>(), environment)
    };
    assert!(refusal(&store(&home, "verify", &[]), 2).contains("kept doesn't exist; name the data directory with"));
    let nacos = nacos_data(home.path());
    quiet_success(store(&home, &format!("import kept {}", nacos.display()), &[]));
    let [path, kept] = [home.path(), &home.path().join("kept")].map(|path| path.to_str().unwrap().to_owned());
    for output in [
        store(&home, "verify", &[]),
        store(&elsewhere, "verify", &[("NACOS_HOME", &path)]),
        store(&elsewhere, &format!("verify --data-dir {kept}"), &[]),
    ] {
        assert!(quiet_success(output).contains("sound, 2 rows"));
    }
    for line in ["export", "export -", "export kept"] {
        assert!(stdout(&store(&home, line, &[])).contains("10.0.0.1"), "{line}");
    }
    assert!(store(&elsewhere, "export backup.jsonl", &[("NACOS_HOME", &path)]).status.success());
    quiet_success(store(&elsewhere, "import backup.jsonl", &[]));
    assert!(quiet_success(store(&elsewhere, "verify data", &[])).contains("sound, 2 rows"));
}

#[test]
fn a_killed_import_leaves_no_store() {
    let home = home_with("");
    let mut import = command(home.path(), &["store", "import", "data", "-"]);
    let mut child = import.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    writeln!(input, "{{\"nacre\":\"export\",\"format\":1,\"lastAliveMs\":1,\"rows\":1000000}}").unwrap();
    for n in 0..20_000 {
        writeln!(input, "{{\"kind\":\"role\",\"role\":\"r\",\"user\":\"u{n}\",\"created\":1}}").unwrap();
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let verdict = nacre(home.path(), &["store", "verify", "data"], &[]);
    assert!(refusal(&verdict, 1).contains("there is no store in data"), "{verdict:?}");
    let again = nacre(home.path(), &["store", "import", "data", nacos_data(home.path()).to_str().unwrap()], &[]);
    assert!(stdout(&again).starts_with("imported 2 rows"), "{again:?}");
}
