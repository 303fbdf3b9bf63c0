//! Finds the subjects that may pass a filter, without reading the table of all subjects each time.
//!
//! The first such search copies the kinds and names into memory, and later ones only add the subjects that are new.

use std::collections::HashMap;
use std::ops::Range;

use rusqlite::Result;

use super::database::Database;
use super::entries::{Filter, text};
use crate::model::journal::Kind;

/// What filters ask of each subject, in the order of their ids.
#[derive(Default)]
pub(super) struct Names {
    rows: Vec<Row>,
    /// The name and the user of each row in lower case, one after the other.
    texts: String,
    /// The namespaces, each with the number that stands for it.
    namespaces: HashMap<String, u32>,
}

struct Row {
    id: i64,
    name_bytes: u32,
    user_bytes: u32,
    namespace: u32,
    kind: Option<Kind>,
}

impl Names {
    fn catch_up(&mut self, database: &Database) -> Result<()> {
        let sql = "SELECT id, kind, namespace, name, user FROM subjects WHERE id > ? ORDER BY id";
        let mut statement = database.connection()?.prepare_cached(sql)?;
        let mut rows = statement.query([self.rows.last().map_or(i64::MIN, |last| last.id)])?;
        while let Some(row) = rows.next()? {
            let [name, user] = [text(row, 3)?, text(row, 4)?].map(str::to_lowercase);
            let count = self.namespaces.len() as u32;
            self.rows.push(Row {
                id: row.get(0)?,
                name_bytes: name.len() as u32,
                user_bytes: user.len() as u32,
                namespace: *self.namespaces.entry(row.get(2)?).or_insert(count),
                kind: Kind::named(text(row, 1)?),
            });
            self.texts.extend([name, user]);
        }
        Ok(())
    }

    fn candidates(&self, filter: &Filter) -> Vec<i64> {
        let [part, exact_name, exact_user] =
            [&filter.name, &filter.exact_name, &filter.user].map(|text| text.as_deref().map(str::to_lowercase));
        let namespace = filter.namespace.as_ref().map(|name| self.namespaces.get(name));
        let mut end = 0;
        let placed = self.rows.iter().map(|row| {
            let start = end;
            end += row.name_bytes as usize + row.user_bytes as usize;
            (row, start..end)
        });
        let is_there = |(row, _): &(&Row, _)| {
            (filter.kinds.is_empty() || row.kind.is_some_and(|kind| filter.kinds.contains(&kind)))
                && namespace.is_none_or(|number| number == Some(&row.namespace))
        };
        let has_names = |(row, place): &(&Row, Range<usize>)| {
            let texts = self.texts.get(place.clone()).and_then(|both| both.split_at_checked(row.name_bytes as usize));
            let (name, user) = texts.unwrap_or_default();
            exact_name.as_ref().is_none_or(|wanted| wanted == name)
                && exact_user.as_ref().is_none_or(|wanted| wanted == user)
                && part.as_ref().is_none_or(|part| name.contains(part))
                && filter.name_part.is_in_lower(name)
                && filter.user_part.is_in_lower(user)
        };
        let needs_names = filter.asks_for_names();
        placed.filter(|one| is_there(one) && (!needs_names || has_names(one))).map(|(row, _)| row.id).collect()
    }
}

impl Database {
    /// Returns the ids of all subjects that pass `filter`, and maybe of some others, in ascending order.
    pub(super) fn candidates(&self, filter: &Filter) -> Result<Vec<i64>> {
        if let (Some(namespace), Some(name)) = (&filter.namespace, &filter.exact_name) {
            let sql = "SELECT id FROM subjects WHERE namespace = ? AND name = ? ORDER BY id";
            return self.all(sql, [namespace, name], |row| row.get(0));
        }
        let mut names = self.copies()?.names.borrow_mut();
        names.catch_up(self)?;
        Ok(names.candidates(filter))
    }
}
