//! Names every file and folder that nacre puts into a data folder, and says how each is treated.
//!
//! Only this module can make a [`Name`], and a [`DataDir`](super::DataDir) takes nothing else. So a new kind of file
//! begins with a row in [`TABLE`], and one in `src/guide/internals/design.md`, which says what each file holds.
//!
//! The folder of the Raft log is laid out by the same table. In a name, `*` stands for any text, and `NNNNNN` for the
//! number of a batch.

use std::borrow::Cow;
use std::fmt;
use std::path::Path;

use crate::model::account::KEY_FILE;

/// One kind of file or folder.
pub(in crate::store) struct Kind {
    pub(in crate::store) name: &'static Name,
    /// Whether the fence keeps the file open, and puts it back if the folder is emptied. The other files are written
    /// anew by their modules, or are not needed.
    pub(super) is_put_back: bool,
    /// Whether this name shows that a folder holds a store. The fence looks for it when the folder has been replaced.
    pub(super) marks_store: bool,
    pub(super) size: Size,
}

/// The sum in the disk budget to which a file or a whole folder is added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    /// The two logs.
    Data,
    Journal,
    /// Damaged or unusable logs, which a start has renamed and kept for examination.
    Kept,
    /// No sum. The snapshot has this value too, because it counts with the folder of the Raft log.
    Other,
}

/// Makes a constant for the name in each row, and the table of all rows.
macro_rules! table {
    ($($constant:ident = $name:expr, $module:literal, $is_put_back:literal, $marks_store:literal, $size:ident;)*) => {
        $(
            #[doc = concat!("This belongs to `", $module, "`.")]
            pub(crate) const $constant: &Name = &Name(Cow::Borrowed($name));
        )*
        pub(in crate::store) const TABLE: &[Kind] =
            &[$(Kind { name: $constant, is_put_back: $is_put_back, marks_store: $marks_store, size: Size::$size }),*];
    };
}

/// Adds an ending to the path of the Raft log, which is the path that Nacos uses.
macro_rules! raft {
    ($ending:literal) => {
        concat!("protocol/raft/naming_persistent_service", $ending)
    };
}

table! {
    //                    name                      module                        put back  marks  size
    GENERATION          = "store-NNNNNN",           "store::wal",                 false,    true,  Data;
    CURRENT             = "CURRENT",                "store::wal",                 false,    true,  Other;
    TAIL                = "tail",                   "store::wal",                 false,    true,  Other;
    LOCK                = "lock",                   "store::datadir",             false,    false, Other;
    COPY_MARK           = "compacting",             "store::wal",                 false,    false, Other;
    CONFIGURATIONS_MARK = "has-configurations",     "store::wal",                 true,     false, Other;
    DAMAGED_GENERATION  = "damaged-*",              "store::wal",                 false,    false, Kept;
    IMPORT              = "import.unfinished",      "store::wal",                 false,    false, Other;
    SIDECAR             = "sidecar",                "store::format1",             false,    false, Other;
    UPGRADE             = "upgrade",                "store::upgrade",             false,    false, Other;
    FORMAT_1            = "format-1*",              "store::upgrade",             false,    false, Other;
    TOKEN_KEY           = KEY_FILE,                 "node::accounts",             true,     true,  Other;
    TOKEN_LOANS         = "token.loans",            "node::token_keys",           true,     false, Other;
    AUTHENTICATION      = "authentication",         "api::accounts::lapse",       true,     false, Other;
    LOGOUTS             = "logouts.json",           "api::accounts::logouts",     true,     false, Other;
    WITHDRAWN           = "withdrawn.json",         "store::withdrawals",         true,     false, Other;
    ORIGIN              = "origin.json",            "store::datadir::origin",     true,     false, Other;
    NEW_PASSWORD        = "new-password*",          "node::new_password",         false,    false, Other;
    RAFT_LOG            = raft!(""),                "store::raft_log",            false,    true,  Data;
    SNAPSHOT            = "snapshot",               "store::raft_log",            true,     false, Other;
    DAMAGED_RAFT_LOG    = raft!(".damaged-*"),      "store::raft_log",            false,    false, Kept;
    ORPHANED_RAFT_LOG   = raft!(".without-rows-*"), "consensus",                  false,    false, Kept;
    REPLACED_ROWS       = raft!(".replaced-*"),     "consensus",                  false,    false, Other;
    MEMBER_LEVELS       = "member-levels.json",     "node::levels",               true,     false, Other;
    LAST_MEMBERS        = "members.last",           "node::address_server",       true,     false, Other;
    PRESUMED_DEAD       = "presumed-dead",          "commit::restore",            false,    false, Other;
    UNHEALTHY           = "unhealthy.json",         "commit::restore",            false,    false, Other;
    MACHINES            = "machines.json",          "commit::restore",            false,    false, Other;
    AUDIENCE            = "audience.json",          "api::former",                false,    false, Other;
    HISTORY_AGES        = "history.ages",           "api::configurations::prune", true,     false, Other;
    MIGRATED            = "migrated.json",          "cli::migrate",               true,     false, Other;
    BACKUP_SERIES       = "backup-series",          "backup",                     false,    false, Other;
    BACKUP_MARK         = "backup-series.mark",     "backup",                     false,    false, Other;
    BACKUP_DISK         = "backup-disk.json",       "backup",                     true,     false, Other;
    RESTORE_UNFINISHED  = "restore.unfinished",     "store::tools",               false,    false, Other;
    RESTORE_READY       = "restore.ready",          "store::tools",               false,    true,  Other;
    BEFORE_RESTORE      = "before-restore-*",       "store::tools",               false,    false, Other;
    RESTORED            = "restored.json",          "store::restoration",         true,     false, Other;
    JOURNAL             = "journal.db",             "journal",                    false,    true,  Journal;
    JOURNAL_ALIVE       = "journal.db-alive",       "journal",                    false,    true,  Journal;
    JOURNAL_DAMAGED     = "journal.db-damaged",     "journal",                    false,    true,  Journal;
    JOURNAL_WAL         = "journal.db-wal",         "journal",                    false,    true,  Journal;
    JOURNAL_SHM         = "journal.db-shm",         "journal",                    false,    true,  Journal;
    JOURNAL_ROLLBACK    = "journal.db-journal",     "journal",                    false,    true,  Journal;
    JOURNAL_BACKLOG     = "journal.db-backlog",     "journal",                    false,    true,  Journal;
    JOURNAL_PROBE       = "journal.db-probe",       "journal",                    false,    false, Other;
    DRAFT               = "*.new",                  "store::datadir",             false,    false, Other;
    SET_ASIDE_REPLACED  = "*.replaced",             "os::names",                  false,    false, Other;
    SET_ASIDE_REMOVED   = "*.removed",              "os::names",                  false,    false, Other;
}

/// The file in a generation in which sled keeps its data.
pub(in crate::store) const DB_FILE: &str = "db";
const NUMBER: &str = "NNNNNN";

/// The path of a file or folder within a data folder, or a pattern for such paths.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name(Cow<'static, str>);

impl Name {
    pub(crate) const fn as_str(&self) -> &str {
        match &self.0 {
            Cow::Borrowed(text) => text,
            Cow::Owned(text) => text.as_str(),
        }
    }

    /// Returns the name that has `part` in the place of the `*` in this pattern.
    pub(crate) fn with(&self, part: impl fmt::Display) -> Self {
        Self(self.0.replacen('*', &part.to_string(), 1).into())
    }

    pub(super) fn is_pattern(&self) -> bool {
        self == GENERATION || self.0.contains('*')
    }

    /// Returns `path` as a name, if it fits this pattern.
    pub(super) fn matching(&self, path: String) -> Option<Self> {
        let fits = match self.0.split_once('*') {
            Some((start, end)) => path.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
            None => self == GENERATION && first_batch(&path).is_some(),
        };
        fits.then(|| Self(path.into()))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl AsRef<Path> for Name {
    fn as_ref(&self) -> &Path {
        Path::new(self.as_str())
    }
}

/// Returns the name of the generation that begins with the batch `first`, such as `store-000058`.
pub(in crate::store) fn generation(first: u64) -> Name {
    Name(GENERATION.0.replace(NUMBER, &format!("{first:06}")).into())
}

/// Returns the number of the first batch, if `name` is that of a generation.
pub(super) fn first_batch(name: &str) -> Option<u64> {
    let digits = name.strip_prefix(GENERATION.0.strip_suffix(NUMBER)?)?;
    (digits.len() >= NUMBER.len() && digits.bytes().all(|b| b.is_ascii_digit())).then(|| digits.parse().ok())?
}
