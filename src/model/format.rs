//! Numbers the formats in which nacre stores and exchanges data.
//!
//! One *format level* covers rows, entries of the Raft log and messages between nodes. From level 2 on, stored types
//! only grow by new variants at the end, and each variant belongs to the level that introduced it. Data are marked
//! with the lowest level that can read them. A new meaning always gets a new variant, and never a corner of an old
//! field.
//!
//! These rules always hold:
//! - A node reads every level up to [`KNOWN`].
//! - Data of a later level are not damage. They stop a start and stay untouched.
//! - A nacre member that reports a level below [`FLOOR`] is refused, and one that has not reported counts as knowing it.
//! - A cluster uses a level above that only after all members have reported it.
//!
//! A new level raises [`KNOWN`], names itself in [`Row::level`](super::Row::level) or in
//! `consensus::entry`, and gets test data in `tests/upgrade`.

/// The number of a format.
pub(crate) type Level = u8;

/// The first level with today's layout of files. A member that reports no level has this one.
pub(crate) const BASE: Level = 2;
/// The level that keeps the registration of a connected client apart from its override.
pub(crate) const LAYERS: Level = 3;
/// The level from which members keep services whose names only Nacos 2.x allows.
pub(crate) const WIDE_NAMES: Level = LAYERS;
/// The level that has configurations.
pub(crate) const CONFIGURATIONS: Level = 4;
/// The level whose Raft log can name the entries of the history that give way.
pub(crate) const TRIM: Level = 5;
/// The level whose Raft log can add keys to the metadata of an instance together with other changes.
pub(crate) const AMEND: Level = TRIM;
/// The level whose Raft log names the author of a command.
pub(crate) const AUTHORS: Level = TRIM;
/// The level that has change sets.
pub(crate) const CHANGE_SETS: Level = TRIM;
/// The level that has variants by tag and by labels, and variants in the history.
pub(crate) const VARIANTS: Level = TRIM;
/// The level that has maintenances.
pub(crate) const MAINTENANCES: Level = 6;
/// The level that has values, and texts that are filled with them.
pub(crate) const VALUES: Level = MAINTENANCES;
/// The level whose Raft log has guards, and updates that carry only what they name.
pub(crate) const GUARDS: Level = 7;
/// The level that knows to which person of a directory a user's roles were granted.
pub(crate) const GRANTEES: Level = GUARDS;
/// The level whose references can name an encoding, and stand in JSON with comments.
pub(crate) const ENCODINGS: Level = GUARDS;
/// The level that keeps the previous text of each value.
pub(crate) const PREVIOUS_TEXTS: Level = GUARDS;
/// The lowest level that a nacre member must know, which is that of the previous release. Stored data may have any level.
pub(crate) const FLOOR: Level = 6;
/// The highest level that this program knows.
pub(crate) const KNOWN: Level = GUARDS;

/// Whether data of this level can be decoded with the types of this program. Level 1 has a reader of its own.
pub(crate) fn is_readable(level: Level) -> bool {
    (BASE..=KNOWN).contains(&level)
}
