//! Reads the sources of change sets: a folder, a ZIP file, an SQL dump, a backup of nacre, or loose files.
//!
//! A file's content says what it is. The result is aimed (`wire::source`), so every text has the namespace that it goes
//! to. Every error names the file, and the line if there is one.

mod backup;
pub(crate) mod folder;

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::error::{Error, Result};
use crate::model::configuration::Kind;
use crate::model::encoding;
use crate::wire::archive::layout;
use crate::wire::dump;
use crate::wire::source::{Choice, Source};

/// The size of the largest file in bytes. Most of a dump may be history and other tables. A backup has no limit.
const MAX_FILE_BYTES: u64 = 256 << 20;
/// This many bytes at its beginning show whether a file is a backup, also if it is compressed.
const HEAD_BYTES: u64 = 4_096;

/// Reads the folder or the file at `path`.
pub(crate) fn of_path(path: &Path, choice: &Choice) -> Result<Source> {
    let mut source = read(path, choice)?;
    if folder::is_part_of_another(path) {
        source.note_gap(
            "the source is a part of a folder whose .metadata.yml is not read; name that folder, with --only",
        );
    }
    Ok(source)
}

fn read(path: &Path, choice: &Choice) -> Result<Source> {
    let shown = path.display().to_string();
    if path.is_dir() {
        if let Some(file) = folder::lone_collection(path) {
            return read(&file, choice);
        }
        return folder::read(path, choice)
            .and_then(|source| source.aim(choice))
            .map_err(|error| within(&shown, &error));
    }
    let unreadable = |error| Error::Input(format!("{shown} can't be read: {error}"));
    let (mut file, mut bytes) = (File::open(path).map_err(unreadable)?, Vec::new());
    file.by_ref().take(HEAD_BYTES).read_to_end(&mut bytes).map_err(unreadable)?;
    // An upload is not unpacked like this, because its limit would then say nothing about the memory that it takes.
    if backup::is_backup(&bytes) || backup::is_compressed_backup(&bytes) {
        let source = backup::read(bytes.chain(file), choice).and_then(|source| source.aim(choice));
        return source.map_err(|error| within(&shown, &error));
    }
    let is_small = file.metadata().map_err(unreadable)?.len() <= MAX_FILE_BYTES;
    if !is_small || file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).map_err(unreadable)? as u64 > MAX_FILE_BYTES {
        return Err(Error::Input(format!("{shown} is too large: a file may have {} MiB", MAX_FILE_BYTES >> 20)));
    }
    let name = path.file_name().and_then(|name| layout::path_of(name.as_encoded_bytes())).unwrap_or(shown);
    of_files(vec![(name, bytes)], choice)
}

/// Reads one archive, dump or backup, or any number of loose files. Each comes with its name.
pub(crate) fn of_files(files: Vec<(String, Vec<u8>)>, choice: &Choice) -> Result<Source> {
    let collection = files.iter().find_map(|(name, bytes)| Some((name, bytes, Collection::of(name, bytes)?)));
    let Some((name, bytes, collection)) = collection else {
        return layout::of_files(files, (choice, Vec::new()), Ok)?.aim(choice);
    };
    if files.len() > 1 {
        return Err(Error::Input(format!("{name} has configurations of its own, so it can't come with other files")));
    }
    let source = match collection {
        Collection::Archive => layout::of_archive(bytes, choice),
        Collection::Backup => backup::read(bytes.as_slice(), choice),
        Collection::Dump => of_dump(name, bytes, choice),
        Collection::Compressed(program) => Err(Error::Input(encoding::compressed(program).to_string())),
    };
    source.and_then(|source| source.aim(choice)).map_err(|error| within(name, &error))
}

/// A kind of file that holds many configurations.
enum Collection {
    Archive,
    Backup,
    Dump,
    /// It has the name of the program.
    Compressed(&'static str),
}

impl Collection {
    fn of(name: &str, bytes: &[u8]) -> Option<Self> {
        let name = name.to_lowercase();
        if bytes.starts_with(b"PK\x03\x04") || name.ends_with(".zip") {
            Some(Self::Archive)
        } else if let Some(program) = encoding::compression(bytes) {
            Some(Self::Compressed(program))
        } else if backup::is_backup(bytes) {
            Some(Self::Backup)
        } else {
            (name.ends_with(".sql") || Kind::of_file(&name) == Kind::Text && dump::is_dump(bytes)).then_some(Self::Dump)
        }
    }
}

fn of_dump(name: &str, bytes: &[u8], choice: &Choice) -> Result<Source> {
    let dump = dump::read(bytes, choice.dialect)?;
    if dump.texts.is_empty() {
        return Err(Error::Input("there are no configurations. A dump needs rows of the table config_info".into()));
    }
    Ok(Source::of_dump(name, dump))
}

fn within(name: &str, error: &Error) -> Error {
    let separator = if error.message().starts_with("line ") { "," } else { ":" };
    Error::Input(format!("{name}{separator} {error}"))
}
