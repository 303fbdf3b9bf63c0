//! Reads and writes the ZIP files in which Nacos exports configurations (`spec/config-service.md` 7).
//!
//! An archive has one file `GROUP/DATAID` for each configuration. The older form may have a file `.meta.yml` that names
//! their applications. The newer form has a file `.metadata.yml`, which also has their types and descriptions.
//! Both files also have the tags, in places that Nacos passes over.
//!
//! People unpack such an archive, edit it and pack it again. Their systems then add a folder around it and files of
//! their own, and they spell some names differently. The module `files` undoes that. The texts stay byte for byte.

mod files;
pub(crate) mod layout;
mod loose;
mod manifest;
mod protection;
pub(crate) mod pulled;

use std::collections::HashMap;
use std::io::{Cursor, Write};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::error::{Error, Refusal, Result};
use crate::model::configuration::{Content, Key, Kind, detail};
use files::File;
pub(crate) use files::MAX_UNPACKED_BYTES;
use manifest::{Item, OldManifest, Strictness};

const OLD_MANIFEST: &str = ".meta.yml";
const MANIFEST: &str = ".metadata.yml";

/// A configuration in an archive.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Packed {
    pub(crate) group: String,
    pub(crate) data_id: String,
    /// The type, if the archive names it.
    pub(crate) kind: Option<Kind>,
    pub(crate) details: Vec<(&'static str, String)>,
    pub(crate) text: String,
}

/// What an archive contains.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Archive {
    pub(crate) configurations: Vec<Packed>,
    /// The names of the files that are no configurations, and of the configurations that have no file.
    pub(crate) unrecognized: Vec<String>,
}

/// Reads an archive of at most `max_files` files. Bytes that are no ZIP file give an empty archive, as in Nacos.
///
/// # Errors
/// [`Error::Input`] if the archive is damaged or too large, or if a text is not UTF-8. A mistake in its manifest is a
/// [`Refusal::Manifest`].
pub(crate) fn read(bytes: &[u8], max_files: usize) -> Result<Archive> {
    let mut files = files::unpack(bytes, max_files)?;
    let mut take = |name: &str| files.iter().position(|file| file.path == name).map(|at| files.remove(at).into_text());
    let refused = |error: Error| Refusal::Manifest.about(error.message());
    let items = take(MANIFEST).transpose().map_err(refused)?;
    let apps = take(OLD_MANIFEST).transpose().map_err(refused)?;
    match items {
        Some(items) => with_manifest(files, manifest::read(&items, Strictness::Import).map_err(refused)?.items),
        None => by_names(files, &OldManifest::read(&apps.unwrap_or_default()).map_err(refused)?),
    }
}

fn by_names(files: Vec<File>, manifest: &OldManifest<'_>) -> Result<Archive> {
    let mut archive = Archive::default();
    for file in files {
        let path = file.path.clone();
        match path.split_once('/').filter(|(_, data_id)| !data_id.contains('/')) {
            Some((group, data_id)) => {
                archive.configurations.push(Packed {
                    group: group.to_owned(),
                    data_id: data_id.to_owned(),
                    kind: None,
                    details: manifest.details(group, data_id),
                    text: file.into_text()?,
                });
            }
            None => archive.unrecognized.push(path),
        }
    }
    Ok(archive)
}

fn with_manifest(files: Vec<File>, items: Vec<Item>) -> Result<Archive> {
    let mut archive = Archive::default();
    let (mut files, mut items) = (files, items);
    // Exact names go first, so that a name that only looks alike takes no other item's file.
    for spell in [str::to_owned, files::folded] {
        let mut by_name: HashMap<String, Vec<File>> = HashMap::new();
        files.into_iter().for_each(|file| by_name.entry(spell(&file.path)).or_default().push(file));
        let mut without_file = Vec::new();
        for item in items {
            match by_name.get_mut(&spell(&item.path())).filter(|found| found.len() == 1).and_then(Vec::pop) {
                Some(file) => {
                    let Item { group, data_id, kind, mut details, .. } = item;
                    details.retain(|(name, value)| *name == detail::DESCRIPTION || !value.is_empty());
                    archive.configurations.push(Packed { group, data_id, kind, details, text: file.into_text()? });
                }
                None => without_file.push(item),
            }
        }
        (files, items) = (by_name.into_values().flatten().collect(), without_file);
    }
    archive.unrecognized.extend(files.iter().map(|file| format!("Item not found in metadata: {}", file.path)));
    archive.unrecognized.extend(items.iter().map(|item| format!("Item not found in file: {}", item.path())));
    archive.unrecognized.sort();
    Ok(archive)
}

/// Writes an archive in the newer or the older form. `text` returns the text of a configuration when its turn comes.
pub(crate) fn write(
    configurations: &[(&Key, &Content)],
    is_newer: bool,
    text: impl Fn(&Content) -> Result<Vec<u8>>,
) -> Result<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    let failed = |error: &dyn std::fmt::Display| Error::Input(format!("the archive can't be written: {error}"));
    let mut add = |name: &str, bytes: &[u8]| {
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
        zip.start_file(name, options).map_err(|error| failed(&error))?;
        zip.write_all(bytes).map_err(|error| failed(&error))
    };
    for (key, content) in configurations {
        add(&[key.group(), key.data_id()].join("/"), &text(content)?)?;
    }
    if is_newer {
        add(MANIFEST, manifest::write(configurations).as_bytes())?;
    } else if let Some(apps) = Some(OldManifest::write(configurations)).filter(|apps| !apps.is_empty()) {
        add(OLD_MANIFEST, apps.as_bytes())?;
    }
    zip.finish().map(Cursor::into_inner).map_err(|error| failed(&error))
}

#[cfg(test)]
mod tests;
