//! Unpacks the files of an archive within limits, and gives them the paths that they had in Nacos' export.

use std::io::{Cursor, Read};

use icu_normalizer::ComposingNormalizerBorrowed;
use zip::ZipArchive;

use crate::error::{Error, Result};
use crate::model::configuration::{Kind, MAX_TEXT_BYTES};
use crate::model::encoding;

/// The most bytes that all files of an archive may have together when they are unpacked.
pub(crate) const MAX_UNPACKED_BYTES: usize = 64 << 20;
/// The length of the longest path in bytes. The names of a configuration are shorter.
const MAX_PATH_BYTES: usize = 4096;
/// The files and folders that Windows, macOS and git add, in lower case. macOS also adds files that begin with `._`.
const LITTER: [&str; 5] = [".git", "__macosx", ".ds_store", "thumbs.db", "desktop.ini"];
/// Some programs on Windows write this private character for a colon, which file names can't have there.
const ESCAPED_COLON: char = '\u{f03a}';

/// A file of an archive.
pub(super) struct File {
    pub(super) path: String,
    pub(super) bytes: Vec<u8>,
    /// The bytes of a link are the path that it leads to.
    pub(super) is_link: bool,
}

impl File {
    pub(super) fn into_bytes(self) -> Result<Vec<u8>> {
        if self.is_link {
            return Err(Error::Input(format!("{} is a link; pack the file that it leads to", self.path)));
        }
        Ok(self.bytes)
    }

    pub(super) fn into_text(self) -> Result<String> {
        let path = self.path.clone();
        String::from_utf8(encoding::to_utf8(&self.into_bytes()?).into_owned())
            .map_err(|_| Error::Input(format!("{path} in the archive is not UTF-8; save it as UTF-8")))
    }
}

/// Returns the files of an archive. It may have two manifests beyond `max_files`.
pub(super) fn unpack(bytes: &[u8], max_files: usize) -> Result<Vec<File>> {
    let damaged = |error: &dyn std::fmt::Display| Error::Input(format!("the archive can't be read: {error}"));
    let mut zip = match ZipArchive::new(Cursor::new(bytes)) {
        Ok(zip) if zip.has_duplicate_names() => return Err(damaged(&"it has two files of the same name")),
        Ok(zip) => zip,
        Err(error) if bytes.starts_with(b"PK") => return Err(damaged(&error)),
        Err(_) => return Ok(Vec::new()),
    };
    let (mut files, mut room) = (Vec::new(), MAX_UNPACKED_BYTES);
    for index in 0..zip.len() {
        let entry = zip.by_index(index).map_err(|error| damaged(&error))?;
        if entry.name_raw().len() > MAX_PATH_BYTES {
            return Err(damaged(&format_args!("a path has more than {MAX_PATH_BYTES} bytes")));
        }
        // The Explorer of Windows writes names in the code page of the user, and doesn't say which that is.
        if str::from_utf8(entry.name_raw()).is_err() {
            return Err(Error::Input(format!(
                "the name {} in the archive is not UTF-8; pack the files anew, with jar -cMf or with the parameter cu=on of \
                 7-Zip",
                String::from_utf8_lossy(entry.name_raw())
            )));
        }
        let Some(path) = path_of(entry.name_raw()) else { continue };
        if files.len() == max_files + 2 {
            return Err(Error::Input(format!("an archive may have {max_files} configurations")));
        }
        // The sizes that an archive states may be wrong, so only the bytes that come out count.
        let (limit, is_link, mut bytes) = (room.min(MAX_TEXT_BYTES), entry.is_symlink(), Vec::new());
        entry.take(limit as u64 + 1).read_to_end(&mut bytes).map_err(|error| damaged(&error))?;
        if bytes.len() > limit {
            return Err(Error::Input(format!(
                "the archive is too large at {path}: a text may have {MAX_TEXT_BYTES} bytes, and all together \
                 {MAX_UNPACKED_BYTES}"
            )));
        }
        room -= bytes.len();
        files.push(File { path, bytes, is_link });
    }
    remove_outer_folders(&mut files);
    Ok(files)
}

/// Returns a path as its author has meant it, with slashes, or `None` for a folder and for litter.
pub(crate) fn path_of(raw: &[u8]) -> Option<String> {
    let name = String::from_utf8_lossy(raw);
    // macOS splits a letter from its accent.
    let name = ComposingNormalizerBorrowed::new_nfc().normalize(&name).replace('\\', "/").replace(ESCAPED_COLON, ":");
    let parts: Vec<&str> = name.split('/').filter(|part| !part.is_empty()).skip_while(|part| *part == ".").collect();
    let is_litter = parts.iter().any(|part| part.starts_with("._") || LITTER.contains(&&*part.to_lowercase()));
    (!name.ends_with('/') && !is_litter && !parts.is_empty()).then(|| parts.join("/"))
}

/// Whether a folder that contains everything is a group with subfolders, and not a folder around the groups. `paths`
/// are those of the files in it. The names of the folders decide if they can, because most groups end with `GROUP`.
fn is_group(folder: &str, paths: &[&str]) -> bool {
    let is_group_name = |name: &str| name.to_ascii_uppercase().ends_with("GROUP");
    let has_group = paths.iter().any(|path| path.split_once('/').is_some_and(|(inner, _)| is_group_name(inner)));
    let has_text = paths.iter().any(|path| !path.contains('/') && Kind::of_file(path) != Kind::Text);
    !has_group && (is_group_name(folder) || has_text)
}

/// Removes the folders that contain everything, until the manifest or the groups are at the top.
fn remove_outer_folders(files: &mut [File]) {
    while let Some((folder, _)) = files.first().and_then(|file| file.path.split_once('/')) {
        let outer = [folder, "/"].concat();
        let inner: Vec<&str> = files.iter().map_while(|file| file.path.strip_prefix(&outer)).collect();
        let has_manifest = inner.iter().any(|path| [super::MANIFEST, super::OLD_MANIFEST].contains(path));
        let is_outer = has_manifest || inner.iter().any(|path| path.contains('/')) && !is_group(folder, &inner);
        if inner.len() < files.len() || !is_outer {
            return;
        }
        files.iter_mut().for_each(|file| drop(file.path.drain(..outer.len())));
    }
}

/// Returns what is left of a path on a system that ignores case and replaces colons.
pub(super) fn folded(path: &str) -> String {
    ComposingNormalizerBorrowed::new_nfc().normalize(path).to_lowercase().replace(':', "_")
}
