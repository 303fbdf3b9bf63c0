//! Collects the rows of a copy, counts them, and says in the end what was copied and what was not.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use super::changes::Fingerprints;
use crate::client::reader::Reader;
use crate::error::one_line;
use crate::model::configuration::RecordKey;
use crate::model::kind::RowKind;
use crate::model::table::Table;
use crate::model::{Row, RowKey};
use crate::store::tools::check_row;

/// The lines of the table, in their order.
const KINDS: [RowKind; 12] = [
    RowKind::Namespaces,
    RowKind::Configurations,
    RowKind::BetaTexts,
    RowKind::Variants,
    RowKind::Services,
    RowKind::Clusters,
    RowKind::PersistentInstances,
    RowKind::EphemeralInstances,
    RowKind::Users,
    RowKind::Roles,
    RowKind::Permissions,
    RowKind::Switches,
];

/// What every result says. Except for the history, Nacos has no route that lists these things.
const NEVER_COPIED: &str = "\
Never copied: the history of configurations, variants of configurations that have no other text, and from Nacos 2.x and
3.x the settings of clusters without instances. Nacos 3 also hides the details use, effect and schema, and a namespace
that nobody has created if it only has services without instances.
Nacos lists no texts for a tag or for labels. Only those are copied that its history names (since Nacos 2.5, by default
for 30 days), and those for a tag that --tag names. Readers of any other get the text for all, or none.
";

/// The rows that have been read so far, and what the user has to know about them.
#[derive(Default)]
pub(super) struct Harvest {
    rows: BTreeMap<RowKey, Row>,
    /// The name of each thing that can't be copied, with the reason.
    left_out: BTreeMap<RowKind, Vec<String>>,
    /// For each remark, the things that it is about.
    remarks: BTreeMap<String, BTreeSet<String>>,
}

impl Harvest {
    /// Adds a row, unless the store would refuse it. Returns whether it was added. `name` names it for people.
    pub(super) fn add(&mut self, name: &dyn fmt::Display, row: Row) -> bool {
        if let Err(why) = check_row(&row) {
            self.leave_out(RowKind::of(&row), name, &why);
            return false;
        }
        self.rows.insert(row.key(), row);
        true
    }

    pub(super) fn leave_out(&mut self, kind: RowKind, name: &dyn fmt::Display, why: &dyn fmt::Display) {
        self.left_out.entry(kind).or_default().push(format!("{name}: {why}"));
    }

    /// Notes that `remark` applies to the thing with this name.
    pub(super) fn remark(&mut self, remark: &str, name: &dyn fmt::Display) {
        self.remarks.entry(remark.to_owned()).or_default().insert(name.to_string());
    }

    /// Returns the fingerprints of all that was found, whether it can be copied or not.
    pub(super) fn fingerprints(&self) -> Fingerprints {
        let mut all = Fingerprints::of(self.rows.values());
        for (kind, names) in &self.left_out {
            names.iter().for_each(|name| all.add_left_out(*kind, name));
        }
        all
    }

    /// Returns the ids of the namespaces that have configurations or services.
    pub(super) fn namespaces_in_use(&self) -> BTreeSet<String> {
        let ids = self.rows.keys().filter_map(|key| match key {
            RowKey::Instance(instance) => Some(&*instance.service.namespace),
            RowKey::Service(service) => Some(&*service.namespace),
            RowKey::Configuration(RecordKey::Current(key)) => Some(key.namespace()),
            RowKey::Cluster(_)
            | RowKey::Setting(_)
            | RowKey::Subscription(_)
            | RowKey::Configuration(_)
            | RowKey::Maintenance(_) => None,
        });
        ids.map(str::to_owned).collect()
    }

    /// Returns the rows and the report. `created` are the namespaces that Nacos lists, and `dir` is `None` in a dry run.
    pub(super) fn finish(
        mut self,
        source: &Reader<'_>,
        created: &BTreeSet<String>,
        dir: Option<PathBuf>,
        advice: Option<&'static str>,
    ) -> (Vec<Row>, Report) {
        for id in self.namespaces_in_use().difference(created) {
            self.remark("Nobody has created these namespaces, but they have data, which are copied", id);
        }
        let Self { rows, left_out, remarks } = self;
        let mut copied = BTreeMap::new();
        rows.values().for_each(|row| *copied.entry(RowKind::of(row)).or_default() += 1);
        let server = format!("Nacos {} at {}", source.version, source.client.place());
        let has_login = source.client.user().is_some();
        (rows.into_values().collect(), Report { server, has_login, advice, dir, copied, left_out, remarks })
    }
}

/// The result of a copy. It prints as a table, followed by all that the user has to look at.
#[derive(Debug)]
pub(crate) struct Report {
    server: String,
    has_login: bool,
    /// A property that the new node should get.
    advice: Option<&'static str>,
    dir: Option<PathBuf>,
    copied: BTreeMap<RowKind, usize>,
    left_out: BTreeMap<RowKind, Vec<String>>,
    remarks: BTreeMap<String, BTreeSet<String>>,
}

impl Report {
    /// Notes that `remark` applies to the thing with this name.
    pub(super) fn remark(&mut self, remark: &str, name: &dyn fmt::Display) {
        self.remarks.entry(remark.to_owned()).or_default().insert(name.to_string());
    }

    /// Whether everything that was found could be copied.
    pub(crate) fn is_complete(&self) -> bool {
        self.left_out.is_empty()
    }

    fn table(&self) -> Table {
        let mut table = Table::new(&["", "found", if self.dir.is_some() { "copied" } else { "to copy" }, "left out"]);
        for kind in KINDS {
            let copied = self.copied.get(&kind).copied().unwrap_or_default();
            let left_out = self.left_out.get(&kind).map_or(0, Vec::len);
            let numbers = [copied + left_out, copied, left_out].map(|number| number.to_string());
            table.row([kind.name().to_owned()].into_iter().chain(numbers).collect());
        }
        table
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left_out = self.left_out.iter().map(|(kind, names)| (format!("Left out of the {}", kind.name()), names));
        let left_out = left_out.map(|(heading, names)| (heading, Vec::from_iter(names)));
        let remarks = self.remarks.iter().map(|(remark, names)| (remark.clone(), Vec::from_iter(names)));
        for (heading, names) in remarks.chain(left_out) {
            writeln!(f, "{heading}:")?;
            names.into_iter().try_for_each(|name| writeln!(f, "  {}", one_line(name)))?;
            writeln!(f)?;
        }
        writeln!(f, "{NEVER_COPIED}\n{}", self.table().text())?;
        self.advice.iter().try_for_each(|advice| writeln!(f, "{advice}"))?;
        let server = one_line(&self.server);
        let Some(dir) = &self.dir else {
            return writeln!(f, "Read {server}. This was a dry run, so nothing was written.");
        };
        writeln!(f, "Copied {server} to {}.", dir.display())?;
        writeln!(
            f,
            "Later changes in Nacos are not in the copy (--verify names them), so stop Nacos and start nacre now."
        )?;
        if self.has_login {
            writeln!(f, "Give nacre the application.properties of Nacos, so that the tokens of clients stay valid.")?;
        }
        Ok(())
    }
}
