//! Notes each withdrawal of access beside the log, so that damage to the log can't undo it.
//!
//! A withdrawal is the removal of a user, a role or a permission, or the replacement of a password. The file has the
//! present row for each key that had one, as JSON. A role or permission leaves the file when it is granted again. A user
//! stays, because an earlier password is still in the log.

use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use super::datadir::DataDir;
use super::datadir::layout::WITHDRAWN;
use crate::model::Row;
use crate::model::settings::{Setting, SettingKey};

/// Beyond this number, the oldest withdrawals are forgotten.
const MAX_NOTED: usize = 10_000;

/// What is stored under a key, if anything.
type State = Option<Arc<Setting>>;

#[derive(Default)]
pub(crate) struct Withdrawals {
    /// The oldest comes first.
    noted: Vec<(SettingKey, State)>,
    is_unsaved: bool,
}

impl Withdrawals {
    /// Reads the file in the data folder `dir`. One that can't be read has none.
    pub(crate) fn read(dir: &Path) -> Self {
        let noted = DataDir::at(dir).read(WITHDRAWN).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Self { noted: noted.unwrap_or_default(), is_unsaved: false }
    }

    /// Notes that the setting under `key` changes from `old` to `new`.
    pub(crate) fn note(&mut self, key: &SettingKey, old: &State, new: &State) {
        let is_user = match key {
            SettingKey::User(_) => true,
            SettingKey::Role { .. } | SettingKey::Permission { .. } => false,
            SettingKey::Switches | SettingKey::Namespace(_) | SettingKey::RaftPosition | SettingKey::Grantee(_) => {
                return;
            }
        };
        if old == new {
            return;
        }
        let was_noted = self.noted.extract_if(.., |(noted, _)| noted == key).count() > 0;
        let stays = (old.is_some() || was_noted) && (is_user || new.is_none());
        if stays {
            self.noted.drain(..self.noted.len().saturating_sub(MAX_NOTED - 1));
            self.noted.push((key.clone(), new.clone()));
        }
        self.is_unsaved |= was_noted || stays;
    }

    /// Takes over what a sound store has, which a tool may have changed. A user that it lacks may be lost by damage.
    pub(crate) fn follow(&mut self, stored: impl Fn(&SettingKey) -> State) {
        for (key, noted) in self.noted.clone() {
            self.note(&key, &noted, &stored(&key).or(noted.clone()));
        }
    }

    /// Returns the rows that withdraw again what is `stored` against the notes. They add no user.
    pub(crate) fn repairs(&self, stored: impl Fn(&SettingKey) -> State) -> Vec<Row> {
        let undone = self.noted.iter().filter(|(key, noted)| stored(key).is_some_and(|stored| Some(stored) != *noted));
        undone.map(|(key, noted)| Row::Setting(key.clone(), noted.clone())).collect()
    }

    /// Writes the file durably if it is outdated.
    pub(crate) fn save(&mut self, dir: &Path) -> io::Result<()> {
        if self.is_unsaved {
            DataDir::at(dir).replace(WITHDRAWN, |file| file.write_all(&serde_json::to_vec(&self.noted)?))?;
            self.is_unsaved = false;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::settings::User;

    #[test]
    fn what_is_withdrawn_is_repaired_until_it_is_granted_again() {
        let password = |hash: &str| Some(Arc::new(Setting::User(User { password_hash: hash.into(), created: 1 })));
        let user = SettingKey::User("ann".into());
        let role = SettingKey::Role { role: "ops".into(), user: "ann".into() };
        let granted = Some(Arc::new(Setting::Role(1)));
        // Damage brings the second state of each story back. The last value is the repair.
        for (key, story, repair) in [
            (&user, vec![None, password("a")], None),
            (&user, vec![None, password("a"), None], Some(None)),
            (&user, vec![None, password("a"), password("b"), password("c")], Some(password("c"))),
            (&user, vec![None, password("a"), None, password("b")], Some(password("b"))),
            (&role, vec![None, granted.clone(), None], Some(None)),
            (&role, vec![None, granted.clone(), None, granted.clone()], None),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let mut notes = Withdrawals::default();
            story.array_windows().for_each(|[old, new]| notes.note(key, old, new));
            notes.save(dir.path()).unwrap();
            let notes = Withdrawals::read(dir.path());
            let expected = Vec::from_iter(repair.map(|state| Row::Setting(key.clone(), state)));
            assert_eq!(notes.repairs(|_| story[1].clone()), expected, "{story:?}");
            assert_eq!(notes.repairs(|_| None), []);
        }
    }
}
