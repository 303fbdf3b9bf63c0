//! Reads, copies and damages whole folders, and packs files into archives.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Cursor, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::program::succeed;

/// Returns the paths of all files below a folder. A missing folder has none.
pub(crate) fn files_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

/// Returns the content of all files below a folder, by their relative paths.
pub(crate) fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    assert!(folder.is_dir(), "{} is no folder", folder.display());
    let read = |file: PathBuf| (file.strip_prefix(folder).unwrap().to_owned(), fs::read(&file).unwrap());
    files_in(folder).into_iter().map(read).collect()
}

/// Copies all that is in the folder `from` into the folder `to`, which is created if it is missing.
pub(crate) fn copy_folder(from: &Path, to: &Path) {
    succeed(Command::new("cp").arg("-R").arg(from.join(".")).arg(to));
}

/// Overwrites the rows of a stopped node, and leaves its other files.
pub(crate) fn destroy_rows(home: &Path) {
    for file in files_in(&home.join("data")) {
        if file.to_string_lossy().contains("/data/store-") && !file.ends_with("conf") {
            fs::write(&file, vec![0x55; fs::read(&file).unwrap().len()]).unwrap();
        }
    }
}

/// Returns a ZIP archive with these paths and texts.
pub(crate) fn pack<'a, P: AsRef<str>>(
    method: CompressionMethod,
    files: impl IntoIterator<Item = (P, &'a str)>,
) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, text) in files {
        zip.start_file(path.as_ref(), SimpleFileOptions::default().compression_method(method)).unwrap();
        zip.write_all(text.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}
