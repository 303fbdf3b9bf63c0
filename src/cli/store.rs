//! Defines the flags of `nacre store`, which inspects, checks, backs up and moves the data of a node.

use std::path::PathBuf;

/// Text below the help of `nacre store`.
const EXAMPLES: &str = "\
inspect, verify and export change nothing. They also work while a node is running on the data, so export can make \
backups. The other commands write, and refuse to work while a node is running.

Examples:
  nacre store inspect data                     show what is in the store
  nacre store verify --home /srv/nacre         check everything that a start checks
  nacre store export data - | gzip > all.gz    make a backup; it includes password hashes
  zcat all.gz | nacre store verify -           check the backup
  zcat all.gz | nacre store import new-data -  read the backup into an empty folder
  nacre store import new-data /srv/nacos/data/naming    take over the data of Nacos 1.x
  nacre store compact data                     remove what is no longer needed from the files
  nacre store compact data --scratch /var/tmp  the same on a full disk, with the help of another one
  nacre store go-on-alone --home /srv/nacre    continue without the rest of the cluster

Exit codes:
  0  done; for verify: the store or the backup has no damage
  1  the store is damaged or in use, or the command failed; one line says why
  2  wrong flags";

/// Inspect, check, back up and move the data of a node
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct StoreFlags {
    /// The subcommand, such as `inspect`.
    #[command(subcommand)]
    pub command: StoreCommand,
}

/// A subcommand of `nacre store`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Subcommand)]
pub enum StoreCommand {
    /// Show what is in a store: counts, sizes, the last write, and when the node was last alive
    Inspect {
        /// The store to show.
        #[command(flatten)]
        data: DataFlags,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Check a store in the same way as a starting node does. In place of the data folder, name a file from
    /// `nacre store export`, or - for standard input, to check a backup. Exit code 1 means damage. Changes nothing
    Verify {
        /// The store to check.
        #[command(flatten)]
        data: DataFlags,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Write all data of a store to a file, as lines of JSON. Only the current user can read the file, because it
    /// contains password hashes
    Export {
        /// The store to export.
        #[command(flatten)]
        data: DataFlags,
        /// File to write, or - for standard output [default: -]
        file: Option<PathBuf>,
        /// Export the undamaged part of a damaged store
        #[arg(long)]
        despite_damage: bool,
    },
    /// Read an export, or the data/naming folder of a Nacos node, into an empty data folder. Reads everything or
    /// nothing
    Import {
        /// The store to import into.
        #[command(flatten)]
        data: DataFlags,
        /// File from `nacre store export`, or - for standard input, or the folder data/naming of a Nacos server
        file: Option<PathBuf>,
        /// Import into a store that already has data. An imported entry replaces the stored entry with the same name.
        /// A replaced text stays in the history
        #[arg(long)]
        merge: bool,
    },
    /// Rewrite the files of the store without outdated data, so that they need less disk space. If the disk is full,
    /// add --scratch
    Compact {
        /// The store to rewrite.
        #[command(flatten)]
        data: DataFlags,
    },
    /// Let a member continue alone after a majority of the cluster was lost for good. Then persistent data can be
    /// changed again. Run this once, on one stopped member only. The other members join it when they come back
    GoOnAlone {
        /// The store of the member.
        #[command(flatten)]
        data: DataFlags,
    },
}

/// Says where a node stores its data. The user names either the data folder itself or the home folder of the node.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub struct DataFlags {
    /// Data folder of the node
    pub dir: Option<PathBuf>,
    /// Home folder of the node. Its configuration says where the data folder is
    #[arg(long, value_name = "HOME")]
    pub home: Option<PathBuf>,
}

impl StoreCommand {
    /// Returns where the data of the node are, and the file to export to or to import from. The file is `None` for
    /// standard output or standard input. The error says which argument is missing or superfluous.
    pub fn paths(&self) -> Result<(DataFlags, Option<PathBuf>), String> {
        let (DataFlags { dir, home }, file) = match self.clone() {
            Self::Inspect { data, .. }
            | Self::Verify { data, .. }
            | Self::Compact { data }
            | Self::GoOnAlone { data } => (data, None),
            Self::Export { data, file, .. } | Self::Import { data, file, .. } => (data, Some(file)),
        };
        let (dir, file) = match (&home, dir, file) {
            (None, None, _) => return Err("name the data folder, or the home folder with --home".to_owned()),
            (None, dir, file) => (dir, file.flatten()),
            // With `--home`, the command line doesn't name the data folder. So the first path on it is not a data
            // folder but the file to read or write.
            (Some(_), file, Some(None)) => (None, file),
            (Some(_), None, _) => (None, None),
            (Some(_), Some(_), _) => return Err("with --home, name no data folder".to_owned()),
        };
        if file.is_none() && matches!(self, Self::Import { .. }) {
            return Err("name what to import: a file, - for standard input, or a folder of Nacos".to_owned());
        }
        Ok((DataFlags { dir, home }, file.filter(|path| path.as_os_str() != "-")))
    }
}
