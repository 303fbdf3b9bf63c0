//! Keeps the rows that a dump gives to the tables of Nacos, and turns them into a [`Dump`].
//!
//! A row has only the columns that nacre takes, so an expression such as `NOW()` in another column does no harm. A file
//! may set up several databases, and the others may have a table `users` or `tenant_info` of their own. So a statement
//! that can't be followed only marks its table. The mark is an error once the table turns out to be needed.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::{Dump, Dumped, DumpedNamespace, fault};
use crate::error::{Error, Result};
use crate::model::configuration::detail;

/// One of the tables of Nacos.
pub(super) struct Schema {
    pub(super) name: &'static str,
    /// The columns in Nacos' own order.
    columns: &'static str,
    /// How many of the last columns the older versions of Nacos lack.
    pub(super) added_columns: usize,
    /// The columns that a [`Row`] has.
    kept: &'static [&'static str],
    /// The sets of columns in which no two rows agree.
    keys: &'static [&'static [&'static str]],
}

static TEXTS: Schema = Schema {
    name: "config_info",
    columns: "id data_id group_id content md5 gmt_create gmt_modified src_user src_ip app_name tenant_id c_desc c_use \
              effect type c_schema encrypted_data_key",
    added_columns: 1,
    kept: &[
        "id",
        "data_id",
        "group_id",
        "tenant_id",
        "content",
        "gmt_modified",
        "type",
        "app_name",
        "c_desc",
        "c_use",
        "effect",
        "c_schema",
        "encrypted_data_key",
    ],
    keys: &[&["id"], &["data_id", "group_id", "tenant_id"]],
};
static TAGS: Schema = Schema {
    name: "config_tags_relation",
    columns: "id tag_name tag_type data_id group_id tenant_id nid",
    added_columns: 0,
    kept: &["id", "tag_name", "data_id", "group_id", "tenant_id"],
    keys: &[],
};
static NAMESPACES: Schema = Schema {
    name: "tenant_info",
    columns: "id kp tenant_id tenant_name tenant_desc create_source gmt_create gmt_modified",
    added_columns: 0,
    kept: &["id", "kp", "tenant_id", "tenant_name", "tenant_desc"],
    keys: &[&["id"], &["kp", "tenant_id"]],
};
static USERS: Schema = Schema {
    name: "users",
    columns: "username password enabled",
    added_columns: 0,
    kept: &["username"],
    keys: &[&["username"]],
};

/// The tables that are only mentioned if they have rows, and what is in them.
static NOT_TAKEN: [(Schema, &str); 9] = [
    (Schema::unread("config_info_beta"), "beta texts"),
    (Schema::unread("config_info_tag"), "tagged texts"),
    (Schema::unread("config_info_gray"), "gray texts"),
    (Schema::unread("config_info_aggr"), "parts of aggregated texts"),
    (Schema::unread("his_config_info"), "earlier versions"),
    (Schema::unread("roles"), "roles"),
    (Schema::unread("permissions"), "permissions"),
    (Schema::unread("group_capacity"), "quotas of groups"),
    (Schema::unread("tenant_capacity"), "quotas of namespaces"),
];

const DETAILS: [(&str, &str); 6] = [
    ("app_name", detail::APP),
    ("c_desc", detail::DESCRIPTION),
    ("c_use", detail::USE),
    ("effect", detail::EFFECT),
    ("c_schema", detail::SCHEMA),
    ("encrypted_data_key", detail::ENCRYPTED_KEY),
];

impl Schema {
    /// Describes a table of which it only matters whether it has rows or a mark.
    const fn unread(name: &'static str) -> Self {
        Self { name, columns: "", added_columns: 0, kept: &[], keys: &[] }
    }

    pub(super) fn named(name: &str) -> Option<&'static Self> {
        let unread = NOT_TAKEN.iter().map(|(schema, _)| schema);
        [&TEXTS, &TAGS, &NAMESPACES, &USERS].into_iter().chain(unread).find(|schema| schema.name == name)
    }

    /// Returns where a row has a column, if it is kept.
    pub(super) fn place(&self, column: &str) -> Option<usize> {
        self.kept.iter().position(|kept| *kept == column)
    }

    /// Returns the places of the columns in Nacos' own order.
    pub(super) fn usual_layout(&self) -> Layout {
        self.columns.split(' ').map(|column| self.place(column)).collect()
    }

    /// Returns the text in a column. NULL counts as empty.
    fn text(&self, row: &Row, column: &str) -> Result<String> {
        let refuse = |what: &str| fault(row.line, &format!("the column {column} of {} {what}", self.name));
        match self.place(column).and_then(|place| row.values.get(place)) {
            Some(Value::Bytes(bytes)) => String::from_utf8(bytes.clone())
                .map_err(|_| refuse("is not in UTF-8 (it may be in GBK); convert the dump to UTF-8")),
            Some(Value::Unknown) => Err(refuse("is computed, and nacre runs no SQL; dump the loaded database instead")),
            _ if matches!(column, "data_id" | "content") => Err(refuse("has no value")),
            _ => Ok(String::new()),
        }
    }

    fn configuration_key(&self, row: &Row) -> Result<[String; 3]> {
        Ok([self.text(row, "tenant_id")?, self.text(row, "group_id")?, self.text(row, "data_id")?])
    }
}

/// For each value of a row in the dump, its place in a [`Row`].
pub(super) type Layout = Vec<Option<usize>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    Null,
    /// A string, or the digits of a number.
    Bytes(Vec<u8>),
    /// Only a database could tell the value.
    Unknown,
}

#[derive(Clone)]
pub(super) struct Row {
    pub(super) line: usize,
    /// A value for each of the kept columns.
    pub(super) values: Vec<Value>,
}

impl Row {
    pub(super) fn set(&mut self, place: Option<usize>, value: Value) {
        if let Some(slot) = place.and_then(|place| self.values.get_mut(place)) {
            *slot = value;
        }
    }

    /// Returns about how many bytes the row takes in memory.
    pub(super) fn size(&self) -> usize {
        let length = |value: &Value| if let Value::Bytes(bytes) = value { bytes.len() } else { 0 };
        size_of::<Self>() + self.values.iter().map(|value| size_of::<Value>() + length(value)).sum::<usize>()
    }
}

/// What happens to a new row that has the key of an old one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Conflict {
    Refuse,
    KeepOld,
    KeepNew,
}

pub(super) struct Table {
    pub(super) schema: &'static Schema,
    /// The columns as `CREATE TABLE` has listed them.
    pub(super) layout: Option<Layout>,
    /// Whether `ALTER TABLE` has made the order of the columns uncertain.
    pub(super) is_reordered: bool,
    /// The values of the columns that a statement leaves out.
    pub(super) defaults: Row,
    /// The first statement that could not be followed.
    pub(super) mark: Option<Error>,
    /// The rows by the order of their arrival.
    rows: BTreeMap<usize, Row>,
    /// For each key of each row, the number of that row.
    index: HashMap<Vec<Vec<u8>>, usize>,
}

impl Table {
    pub(super) fn new(schema: &'static Schema) -> Self {
        let mut defaults = Row { line: 0, values: vec![Value::Null; schema.kept.len()] };
        defaults.set(schema.place("id"), Value::Unknown);
        defaults.set(schema.place("tenant_id"), Value::Bytes(Vec::new()));
        Self {
            schema,
            layout: None,
            is_reordered: false,
            defaults,
            mark: None,
            rows: BTreeMap::new(),
            index: HashMap::new(),
        }
    }

    /// Whether the table has rows, or may have some.
    pub(super) fn has_rows(&self) -> bool {
        !self.rows.is_empty() || self.mark.is_some()
    }

    /// Whether `CREATE TABLE` has listed a kept column, or a row has a value in it.
    fn has_column(&self, column: &str) -> bool {
        let Some(place) = self.schema.place(column) else { return false };
        let has_value = |row: &Row| row.values.get(place).is_some_and(|value| *value != Value::Null);
        self.layout.iter().flatten().any(|listed| *listed == Some(place)) || self.rows.values().any(has_value)
    }

    pub(super) fn clear(&mut self) {
        (self.rows, self.index, self.mark) = Default::default();
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (usize, &Row)> {
        self.rows.iter().map(|(number, row)| (*number, row))
    }

    pub(super) fn insert(&mut self, row: Row, conflict: Conflict) -> Result<()> {
        self.put(self.rows.last_key_value().map_or(0, |(last, _)| last + 1), row, conflict)
    }

    /// Adds a row under a number that no row has.
    pub(super) fn put(&mut self, number: usize, row: Row, conflict: Conflict) -> Result<()> {
        let keys = self.keys(&row);
        for key in &keys {
            let Some(&old) = self.index.get(key) else { continue };
            match conflict {
                Conflict::KeepOld => return Ok(()),
                Conflict::KeepNew => drop(self.remove(old)),
                Conflict::Refuse => {
                    let (name, line) = (self.schema.name, self.rows.get(&old).map_or(0, |old| old.line));
                    return Err(fault(row.line, &format!("this row of {name} has the key of the one in line {line}")));
                }
            }
        }
        self.index.extend(keys.into_iter().map(|key| (key, number)));
        self.rows.insert(number, row);
        Ok(())
    }

    pub(super) fn remove(&mut self, number: usize) -> Option<Row> {
        let row = self.rows.remove(&number)?;
        for key in self.keys(&row) {
            self.index.remove(&key);
        }
        Some(row)
    }

    /// Returns the keys of a row. The keys of a table differ in length, so they can share one index.
    fn keys(&self, row: &Row) -> Vec<Vec<Vec<u8>>> {
        let part = |column: &&str| match row.values.get(self.schema.place(column)?)? {
            Value::Bytes(bytes) => Some(bytes.clone()),
            Value::Null | Value::Unknown => None,
        };
        self.schema.keys.iter().filter_map(|key| key.iter().map(part).collect()).collect()
    }
}

/// The tables of one database, by their names.
pub(super) type Database = BTreeMap<&'static str, Table>;

/// All that the statements of a dump have left behind.
#[derive(Default)]
pub(super) struct Tables {
    pub(super) databases: BTreeMap<String, Database>,
    /// For each kind of statement that was passed over and might have had an effect, the line of the first one.
    pub(super) passed_over: BTreeMap<&'static str, usize>,
}

impl Tables {
    pub(super) fn into_dump(self) -> Result<Dump> {
        let mut databases: Vec<Database> = self.databases.into_values().collect();
        // A database with configurations comes first, and then one with the empty table.
        databases.sort_by_key(|database| std::cmp::Reverse(database.get(TEXTS.name).map(Table::has_rows)));
        let mut databases = databases.into_iter();
        let mut database = databases.next().unwrap_or_default();
        if let Some(mut second) = databases.next()
            && let Some(row) = take_rows(&mut second, &TEXTS)?.next()
        {
            return Err(fault(row.line, "two databases of the dump have configurations; dump only one of them"));
        }

        let has_encrypted_keys = database.get(TEXTS.name).is_some_and(|table| table.has_column("encrypted_data_key"));
        let mut dump = Dump { texts: texts(&mut database)?, has_encrypted_keys, ..Dump::default() };
        for row in take_rows(&mut database, &NAMESPACES)? {
            let [id, name, description] = ["tenant_id", "tenant_name", "tenant_desc"].map(|c| NAMESPACES.text(&row, c));
            dump.namespaces.push(DumpedNamespace { id: id?, name: name?, description: description? });
        }
        // Users are only named, so a fault in their table is no reason to refuse the dump.
        let users = take_rows(&mut database, &USERS);
        match users.and_then(|rows| rows.map(|row| USERS.text(&row, "username")).collect()) {
            Ok(users) => dump.users = users,
            Err(error) => dump.left_out.push(format!("The users can't be named ({error}).")),
        }
        for (schema, what) in &NOT_TAKEN {
            if database.get(schema.name).is_some_and(Table::has_rows) {
                dump.left_out.push(format!("The {what} in the table {} are not taken.", schema.name));
            }
        }
        dump.left_out
            .extend(self.passed_over.iter().map(|(what, line)| format!("{what} The first is in line {line}.")));
        Ok(dump)
    }
}

fn take_rows(database: &mut Database, schema: &'static Schema) -> Result<impl Iterator<Item = Row> + use<>> {
    let table = database.remove(schema.name).unwrap_or_else(|| Table::new(schema));
    table.mark.map_or(Ok(table.rows.into_values()), Err)
}

fn texts(database: &mut Database) -> Result<Vec<Dumped>> {
    let rows = take_rows(database, &TEXTS)?;
    let mut tags: HashMap<[String; 3], Vec<String>> = HashMap::new();
    let mut seen = HashSet::new();
    for row in take_rows(database, &TAGS)? {
        let (key, tag) = (TAGS.configuration_key(&row)?, TAGS.text(&row, "tag_name")?);
        if !tag.is_empty() && seen.insert((key.clone(), tag.clone())) {
            tags.entry(key).or_default().push(tag);
        }
    }
    let mut texts = Vec::new();
    for row in rows {
        let key = TEXTS.configuration_key(&row)?;
        let text = TEXTS.text(&row, "content")?;
        let kind = Some(TEXTS.text(&row, "type")?).filter(|kind| !kind.is_empty());
        let mut details = vec![(detail::TAGS, tags.remove(&key).unwrap_or_default().join(","))];
        for (column, name) in DETAILS {
            details.push((name, TEXTS.text(&row, column)?));
        }
        details.retain(|(_, value)| !value.is_empty());
        let [namespace, group, data_id] = key;
        let modified = TEXTS.text(&row, "gmt_modified").ok().filter(|date| !date.is_empty());
        texts.push(Dumped { line: row.line, namespace, group, data_id, text, kind, modified, details });
    }
    Ok(texts)
}
