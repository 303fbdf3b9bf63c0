//! Tests that no released name disappears, because scripts, configurations and dashboards depend on them.
//!
//! The file `released.txt` lists the flags, properties, routes and metrics of all releases.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use nacre::internals::http::ROUTES;

use crate::abilities::lacks_proc;
use crate::cluster::trio::{Trio, owned_by};
use crate::metrics::{OPENED, Page};
use crate::program::{Done, execute, nacre};
use crate::requests::{Requests, instance_target};
use crate::server::Server;
use crate::wait::wait_until;

/// Returns the released names of one kind for which `exists` is false.
fn missing(kind: &str, mut exists: impl FnMut(&'static str) -> bool) -> Vec<&'static str> {
    let lines = include_str!("released.txt").lines();
    let mut names: Vec<&str> = lines.filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' ')).collect();
    assert!(!names.is_empty(), "the list has no {kind}");
    names.retain(|name| !exists(name));
    names
}

/// Runs a command line that begins with `nacre` in `folder`.
fn run(folder: &Path, line: &str) -> Done {
    execute(nacre().env_clear().current_dir(folder).args(line.split(' ').skip(1)))
}

#[test]
fn released_flags_exist() {
    let mut helps = BTreeMap::new();
    let gone = missing("flag", |line| {
        let (command, flag) = line.rsplit_once(' ').expect("a command and a flag");
        let help = helps.entry(command).or_insert_with(|| run(Path::new("."), &format!("{command} --help")).out);
        // A flag is declared at the beginning of a line. The examples and descriptions only mention it.
        help.lines().any(|line| {
            let mut declared = line.split_whitespace().take_while(|word| word.starts_with('-'));
            declared.any(|word| word.trim_end_matches(',') == flag)
        })
    });
    assert!(gone.is_empty(), "{gone:#?}");
}

#[test]
fn released_properties_are_read_or_reported_as_having_no_effect() {
    let home = tempfile::tempdir().expect("a folder");
    fs::create_dir(home.path().join("conf")).expect("a folder for the configuration");
    let gone = missing("property", |name| {
        if nacre::internals::settings::keys().any(|key| key.name == name) {
            return true;
        }
        fs::write(home.path().join("conf/application.properties"), format!("{name}=1000")).expect("a file");
        let done = run(home.path(), "nacre --check-config");
        let is_warning = |line: &str| line.starts_with(&format!("# warning: {name} ")) && line.contains("no effect");
        done.code == 0 && done.out.lines().any(is_warning)
    });
    assert!(gone.is_empty(), "{gone:#?}");
}

#[test]
fn released_routes_exist() {
    let gone = missing("route", |name| ROUTES.iter().any(|route| format!("{} {}", route.method, route.path) == name));
    assert!(gone.is_empty(), "{gone:#?}");
}

/// Returns whether a series such as `a{b="1",c="2"}` has the name and all labels of an entry such as `a b= c="2"`.
fn is_series_of(series: &str, entry: &str) -> bool {
    let (mut parts, mut wanted) = (series.split(['{', ',']), entry.split(' '));
    parts.next() == wanted.next() && wanted.all(|label| parts.clone().any(|part| part.starts_with(label)))
}

#[test]
fn released_metrics_exist() {
    if lacks_proc() {
        return;
    }
    // Some metrics only exist in a cluster, with backups or DNS, after a restart, a change or a maintenance.
    let dns = "nacos.naming.dns.enabled=true\nnacos.naming.dns.port=0";
    let mut trio = Trio::start(&format!("{OPENED}\nnacre.backup.dir=backups\n{dns}"));
    let server = &mut trio.servers[0];
    assert!(server.term().success());
    server.restart();
    wait_until(Duration::from_secs(60), "all released metrics are shown", || {
        let service = owned_by(0, 3, "s");
        let target = instance_target(&service, "127.0.0.1", 1, "");
        server.exchange("POST", &target, &[], None).map_err(|error| error.to_string())?;
        let maintenance = "/v1/maintenances?ip=127.0.0.1";
        server.exchange("POST", maintenance, &[], None).map_err(|error| error.to_string())?;
        let page = Page::of(server);
        let shown = page.names();
        let gone = missing("metric", |entry| shown.iter().any(|series| is_series_of(series, entry)));
        if gone.is_empty() { Ok(()) } else { Err(format!("{gone:#?}")) }
    });
}

#[test]
fn store_commands_take_a_scratch_folder_and_refuse_an_unusable_one() {
    let mut server = Server::start(&[]);
    assert!(server.term().success());
    let home = server.home();
    fs::create_dir(home.join("copies")).expect("a folder");
    for command in ["inspect data", "verify data", "export data backup", "import new backup", "compact data"] {
        run(&home, &format!("nacre store {command} --scratch copies")).is(0, &[]);
    }
    assert_eq!(fs::read_dir(home.join("copies")).expect("a folder").count(), 0);
    for unusable in ["missing", "backup"] {
        let said = run(&home, &format!("nacre store verify data --scratch {unusable}")).is(1, &[]).err;
        assert!(said.starts_with(&format!("nacre: --scratch {unusable}: must be")), "{said}");
    }
}
