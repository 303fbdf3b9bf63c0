//! Finds out which properties have changed when a running node reads its configuration again.

use std::collections::BTreeSet;

use super::auth::LOGIN_SWITCHES;
use super::tls::CERTIFICATE_KEY;
use super::{Config, Key, MEMBERS_KEY, Member, NamedBy, secrets};

/// The names of the properties whose values differ between two configurations: the one in use and the one that was read
/// now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Diff {
    /// Properties whose new value can take effect at once.
    pub live: Vec<&'static str>,
    /// Properties whose new value takes effect at the next start.
    pub at_start: Vec<&'static str>,
}

impl Diff {
    /// Returns whether no property has changed.
    pub(crate) fn is_empty(&self) -> bool {
        self.live.is_empty() && self.at_start.is_empty()
    }
}

/// Finds the properties whose values differ. The values are compared as text, so `8MB` and `8192KB` differ.
///
/// The property `nacos.member.list` is an exception. Here the members themselves are compared, because they can also
/// come from the flag `--member` or the file `conf/cluster.conf`. Members that come from an address server (an HTTP
/// server with the list) are not compared, because they are not part of the configuration.
pub(crate) fn diff(before: &Config, after: &Config) -> Diff {
    let mut diff = Diff::default();
    let members = |config: &Config| config.members.iter().map(Member::to_string).collect::<BTreeSet<_>>();
    // Both lists contain all properties in the same order, so the properties can be compared in pairs.
    for (old, new) in before.settings.iter().zip(&after.settings) {
        let is_same = match new.key.name {
            MEMBERS_KEY => uses_address_server(before, after) || members(before) == members(after),
            // Certificates are renewed regularly. So the file may have new contents although its name is the same.
            CERTIFICATE_KEY => old.text == new.text && before.tls.chain() == after.tls.chain(),
            secrets::KEY_FILE => old.text == new.text && before.secret_keys == after.secret_keys,
            // An explicit `false` is a decision, and the default is none.
            name if LOGIN_SWITCHES.contains(&name) => old.text == new.text && before.is_set(name) == after.is_set(name),
            _ => old.text == new.text,
        };
        if !is_same {
            let names = if is_live(new.key, before, after) { &mut diff.live } else { &mut diff.at_start };
            names.push(new.key.name);
        }
    }
    diff
}

/// Returns whether the new value of a property can take effect without a restart.
///
/// A new list of cluster members needs a restart in three cases:
///
/// - The node was started alone, so its code for clusters is not running.
/// - The new list is empty, which would end the cluster.
/// - The members come from an address server (an HTTP server with the list), and not from the configuration.
pub(super) fn is_live(key: &Key, before: &Config, after: &Config) -> bool {
    let can_replace_members = !(before.standalone || after.members.is_empty() || uses_address_server(before, after));
    key.is_live && (key.name != MEMBERS_KEY || can_replace_members)
}

fn uses_address_server(before: &Config, after: &Config) -> bool {
    [before, after].iter().any(|config| config.named_by == NamedBy::AddressServer)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::super::Flags;
    use super::*;

    fn load(home: &Path, properties: &str) -> Config {
        fs::create_dir_all(home.join("conf")).unwrap();
        fs::write(home.join("conf/application.properties"), properties).unwrap();
        let flags = Flags { home: Some(home.to_owned()), port: Some("9".into()), ..Flags::default() };
        Config::load(&flags, []).unwrap()
    }

    #[test]
    fn says_what_differs_and_when_it_counts() {
        let home = tempfile::tempdir().unwrap();
        let before = load(home.path(), "nacre.log.level=info\nnacre.cors.allow-origins=*\nserver.port=1\n");
        assert_eq!(diff(&before, &before), Diff::default());
        let moved = load(home.path(), "server.port=2\n\n\nnacre.cors.allow-origins=*");
        assert!(diff(&before, &moved).is_empty(), "a flag wins over the port, and info is the default");
        let after = load(
            home.path(),
            "nacre.log.level=debug\nnacre.store.durability=off\nnacre.restore.max-downtime-ms=5\nnacre.shutdown.drain-ms=1",
        );
        let found = diff(&before, &after);
        let live = ["nacre.log.level", "nacre.shutdown.drain-ms", "nacre.cors.allow-origins"];
        assert_eq!(found.live, live);
        assert_eq!(found.at_start, ["nacre.store.durability", "nacre.restore.max-downtime-ms"]);
    }

    #[test]
    fn what_was_taken_over_no_longer_differs_and_the_rest_still_does() {
        let home = tempfile::tempdir().unwrap();
        let mut config = load(home.path(), "");
        let later = load(home.path(), "nacre.shutdown.drain-ms=1\nnacre.log.level=off\nnacre.log.format=json");
        config.take_live(later.clone());
        assert_eq!(diff(&config, &later), Diff { live: Vec::new(), at_start: vec!["nacre.log.format"] });
    }

    #[test]
    fn a_secret_that_changes_shows_by_its_name_alone() {
        let home = tempfile::tempdir().unwrap();
        let [a, b] =
            ["first-word", "second-word"].map(|word| load(home.path(), &format!("nacre.auth.admin.password={word}\n")));
        assert_eq!(diff(&a, &b).live, ["nacre.auth.admin.password"]);
        assert!(!format!("{a:?}").contains("first-word"), "{a:?}");
    }

    #[test]
    fn members_of_the_file_count() {
        let home = tempfile::tempdir().unwrap();
        let before = load(home.path(), "");
        fs::write(home.path().join("conf/cluster.conf"), "127.0.0.1:9\n").unwrap();
        assert_eq!(diff(&before, &load(home.path(), "")).at_start, [MEMBERS_KEY]);
        fs::write(home.path().join("conf/cluster.conf"), "127.0.0.1:9\n10.0.0.2\n").unwrap();
        let mut two = load(home.path(), "");
        assert_eq!(diff(&before, &two).at_start, [MEMBERS_KEY], "one server alone stays alone");
        fs::write(home.path().join("conf/cluster.conf"), "127.0.0.1:9\n").unwrap();
        let one = load(home.path(), "");
        assert_eq!(diff(&two, &one).live, [MEMBERS_KEY]);
        fs::write(home.path().join("conf/cluster.conf"), "# nobody\n").unwrap();
        let nobody = load(home.path(), "");
        assert_eq!(diff(&two, &nobody).at_start, [MEMBERS_KEY]);
        two.take_live(nobody);
        assert_eq!(two.members.len(), 2);
        two.take_live(one.clone());
        assert_eq!((&two.members, two.standalone), (&one.members, false));
        assert!(diff(&two, &one).is_empty());
    }

    #[test]
    fn the_shipped_file_marks_what_is_live() {
        let file = include_str!("../../conf/application.properties");
        for part in file.split("\n\n") {
            let (comment, keys): (Vec<_>, Vec<_>) = part.lines().partition(|line| line.starts_with("# "));
            for key in
                super::super::keys().filter(|key| keys.iter().any(|line| line.starts_with(&format!("#{}=", key.name))))
            {
                let marked = comment.first().is_some_and(|line| line.starts_with("# Live. "));
                assert_eq!(marked, key.is_live, "{}", key.name);
            }
        }
    }
}
