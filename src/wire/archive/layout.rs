//! Turns the files of a folder or an archive into a source, and a source into the files of a folder.
//!
//! Each file `GROUP/DATAID` is a configuration. The manifest only adds types and details, so people can add and remove
//! files without editing it. A name that begins with a dot belongs to some tool, unless the manifest has it.

use std::collections::{BTreeSet, HashMap};

use super::files::File;
use super::manifest::{self, Item};
use super::{MANIFEST, OLD_MANIFEST, files};
use crate::error::{Error, Result};
use crate::model::configuration::detail;
use crate::wire::source::{self, Choice, Source, Wanted, plain};

/// The name of the file with types and details.
pub(crate) const MANIFEST_FILE: &str = MANIFEST;
/// A source names at most this many files that it leaves out.
const MAX_REMARKS: usize = 50;

/// Returns a path as its author has meant it, or `None` for the files that Windows and macOS add.
pub(crate) fn path_of(raw: &[u8]) -> Option<String> {
    files::path_of(raw, &String::from_utf8_lossy(raw))
}

/// Reads a ZIP file.
pub(crate) fn of_archive(bytes: &[u8], choice: &Choice) -> Result<Source> {
    let files = files::unpack(bytes, source::MAX_TEXTS)?;
    // An export must keep its bytes, and its older form may have no manifest. So any archive may be one, unless `pull` has
    // written its manifest.
    let is_export = !files.iter().any(|file| file.path == MANIFEST && manifest::is_of_folder(&file.bytes));
    let read = |File { path, bytes, is_link }| match is_link {
        true => Err(Error::Input(format!("{path} is a link; pack the file that it leads to"))),
        false => Ok(bytes),
    };
    arrange(files.into_iter().map(|file| (file.path.clone(), file)).collect(), choice, is_export, read)
}

/// Reads the files of a folder by their paths. `read` is only called for those that matter.
pub(crate) fn of_files<F>(
    files: Vec<(String, F)>,
    choice: &Choice,
    read: impl Fn(F) -> Result<Vec<u8>>,
) -> Result<Source> {
    arrange(files, choice, false, read)
}

fn arrange<F>(
    mut files: Vec<(String, F)>,
    choice: &Choice,
    is_export: bool,
    read: impl Fn(F) -> Result<Vec<u8>>,
) -> Result<Source> {
    files.sort_by(|(a, _), (b, _)| a.cmp(b));
    let mut take = |name: &str| {
        let file = files.iter().position(|(path, _)| path == name).map(|at| files.remove(at).1);
        file.map_or(Ok(String::new()), |file| text_of(name, read(file)?, false))
    };
    let (items, apps) = (manifest::read(&take(MANIFEST)?, !is_export)?, take(OLD_MANIFEST)?);
    let (mut items, apps) = (Items::new(items, &files), manifest::read_old(&apps)?);
    let (mut source, mut bytes, mut left_out, mut has_any) = (Source::default(), 0, Vec::new(), false);
    for (path, file) in files {
        let item = match items.take(&path, choice.group.as_deref()).map_or_else(|| unlisted(&path, choice), Ok) {
            Ok(item) => item,
            Err(why) => {
                let group = choice.group.as_deref().filter(|_| !path.contains('/'));
                source
                    .reach
                    .spared
                    .extend(why.map(|_| group.map_or_else(|| path.clone(), |group| format!("{group}/{path}"))));
                left_out.extend(why.map(|why| format!("{path} is left out, because {why}")));
                continue;
            }
        };
        has_any = true;
        let Item { group, data_id, kind, mut details, is_verbatim } = item;
        if !choice.takes(&group, &data_id) {
            continue;
        }
        let text = text_of(&path, read(file)?, is_verbatim)?;
        let text = if is_verbatim || is_export { text } else { plain(&text).into_owned() };
        bytes += text.len();
        source::check_size(source.texts.len() + 1, bytes)?;
        details.extend(apps.get(&*manifest::old_name(&group, &data_id)).map(|app| (detail::APP, (*app).to_owned())));
        let details = details.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        source.texts.push(Wanted { place: path, namespace: None, group, data_id, text, kind, details, is_file: true });
    }
    if !has_any {
        let example = left_out.first().map(|remark| format!(" ({remark})")).unwrap_or_default();
        return Err(Error::Input(format!("{NO_CONFIGURATIONS}{example}")));
    }
    left_out.extend(items.rest().map(|path| format!("{MANIFEST} names {path}, but there is no such file")));
    let more = left_out.len().saturating_sub(MAX_REMARKS);
    source.remarks.extend(left_out.into_iter().take(MAX_REMARKS));
    source.remarks.extend((more > 0).then(|| format!("{more} more files are left out")));
    Ok(source)
}

/// The beginning of the error for a source without any configuration.
pub(crate) const NO_CONFIGURATIONS: &str = "there are no configurations. A folder or a ZIP file needs a file \
    GROUP/DATAID for each, such as DEFAULT_GROUP/shop.yaml, and loose files need --group";

/// The items of a manifest that have not found their file yet, by the path of that file.
struct Items(HashMap<String, Item>);

impl Items {
    /// A system that ignores case or has no colons may have changed a path. An item then takes the file that looks alike.
    fn new<F>(items: Vec<Item>, files: &[(String, F)]) -> Self {
        let mut by_path: HashMap<_, _> =
            items.into_iter().map(|item| (format!("{}/{}", item.group, item.data_id), item)).collect();
        let has_file = |path: &String| files.binary_search_by(|(other, _)| other.cmp(path)).is_ok();
        let mut lost: HashMap<_, _> =
            by_path.keys().filter(|path| !has_file(path)).map(|path| (files::folded(path), path.clone())).collect();
        for (path, _) in files {
            if !by_path.contains_key(path)
                && let Some(item) = lost.remove(&files::folded(path)).and_then(|own| by_path.remove(&own))
            {
                by_path.insert(path.clone(), item);
            }
        }
        Self(by_path)
    }

    fn take(&mut self, path: &str, group: Option<&str>) -> Option<Item> {
        self.0.remove(path).or_else(|| self.0.remove(&format!("{}/{path}", group?)))
    }

    fn rest(self) -> impl Iterator<Item = String> {
        let mut paths: Vec<String> = self.0.into_keys().collect();
        paths.sort();
        paths.into_iter()
    }
}

/// Returns the item for a file that the manifest lacks, or why the file is left out. The files of tools need no reason.
fn unlisted(path: &str, choice: &Choice) -> Result<Item, Option<&'static str>> {
    let (folder, name) = path.split_once('/').map_or((None, path), |(folder, name)| (Some(folder), name));
    let is_of_tool = folder.is_some_and(|folder| folder.starts_with('.')) || name.starts_with(".git");
    let group = match (folder, &choice.group) {
        _ if is_of_tool || name.ends_with("Zone.Identifier") || name == "Icon\r" => return Err(None),
        _ if name.contains('/') => return Err(Some("a group has no subfolders")),
        _ if name.starts_with('.') => return Err(Some("its name begins with a dot")),
        _ if is_leftover(name) => return Err(Some("it looks like the copy of an editor or of a merge")),
        (Some(folder), _) => folder,
        (None, _) if is_collection(name) => return Err(Some("it is a source of its own, which has to be named")),
        (None, _) if is_note(name) => return Err(Some("it is a note for people")),
        (None, Some(group)) => group,
        (None, None) => return Err(Some("it lies in no group's folder")),
    };
    Ok(Item { group: group.to_owned(), data_id: name.to_owned(), kind: None, details: Vec::new(), is_verbatim: false })
}

/// Whether a file is a note for people, such as a README.
pub(crate) fn is_note(name: &str) -> bool {
    let name = name.to_lowercase();
    name.ends_with(".md") || ["readme", "license"].contains(&name.trim_end_matches(".txt"))
}

/// Whether the name of a file is that of a dump, an archive or a backup.
pub(crate) fn is_collection(name: &str) -> bool {
    [".sql", ".zip", ".jsonl", ".gz"].iter().any(|ending| name.to_lowercase().ends_with(ending))
}

/// Whether an editor or a merge has left a file behind.
fn is_leftover(name: &str) -> bool {
    let is_numbered =
        |mark: &&str| name.split_once(mark).is_some_and(|(_, rest)| rest.starts_with(|c: char| c.is_ascii_digit()));
    ["~", "#", ".orig", ".rej", ".bak"].iter().any(|ending| name.ends_with(ending))
        || ["_BACKUP_", "_BASE_", "_LOCAL_", "_REMOTE_"].iter().any(is_numbered)
}

/// Returns the text in a file, or an error with the line of the first byte that is not UTF-8.
fn text_of(path: &str, bytes: Vec<u8>, is_verbatim: bool) -> Result<String> {
    let line = |bytes: &[u8], at: usize| 1 + bytes.iter().take(at).filter(|byte| **byte == b'\n').count();
    let refusal =
        |line: usize, what: &str| Error::Input(format!("{path}, line {line}: {what}; save the file as UTF-8"));
    // UTF-16 has zero bytes, and without a mark it can pass for UTF-8.
    if let Some(at) = memchr::memchr(0, &bytes).filter(|_| !is_verbatim) {
        return Err(refusal(line(&bytes, at), "this is UTF-16, or no text at all"));
    }
    String::from_utf8(bytes).map_err(|error| {
        refusal(line(error.as_bytes(), error.utf8_error().valid_up_to()), "this is another encoding, such as GBK")
    })
}

/// Returns those `paths` of a folder that are chosen configurations: its `manifest` names them, or they lie in one of
/// the `groups`. Other folders may be about anything.
pub(crate) fn chosen(
    paths: &BTreeSet<String>,
    manifest: &str,
    groups: &BTreeSet<&str>,
    choice: &Choice,
) -> Result<Vec<String>> {
    let mut items = Items::new::<()>(manifest::read(manifest, true)?, &[]);
    let is_chosen = |path: &&String| {
        let item =
            items.take(path, None).or_else(|| unlisted(path, choice).ok().filter(|item| groups.contains(&*item.group)));
        item.is_some_and(|item| choice.takes(&item.group, &item.data_id))
    };
    Ok(paths.iter().filter(is_chosen).cloned().collect())
}

/// Returns the manifest of a folder that has `texts`. It keeps those items of the `earlier` one whose files `stay`.
pub(crate) fn manifest_for(texts: &[Wanted], earlier: &str, stays: impl Fn(&str) -> bool) -> Result<String> {
    let mut items = manifest::read(earlier, true)?;
    items.retain(|item| stays(&format!("{}/{}", item.group, item.data_id)));
    for Wanted { group, data_id, text, kind, details, .. } in texts {
        let details =
            detail::PUBLISHED.into_iter().filter_map(|name| Some((name, details.get(name)?.clone()))).collect();
        let is_verbatim = plain(text) != *text || text.contains('\0');
        items.push(Item { group: group.clone(), data_id: data_id.clone(), kind: *kind, details, is_verbatim });
    }
    items.sort_by(|a, b| (&a.group, &a.data_id).cmp(&(&b.group, &b.data_id)));
    Ok(manifest::write_whole(&items))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(files: &[(&str, &[u8])], group: Option<&str>) -> Result<Source> {
        let files = files.iter().map(|(path, bytes)| ((*path).to_owned(), bytes.to_vec())).collect();
        of_files(files, &Choice { group: group.map(str::to_owned), ..Choice::default() }, Ok)
    }

    fn names(source: &Source) -> Vec<String> {
        source.texts.iter().map(|one| format!("{}/{}", one.group, one.data_id)).collect()
    }

    #[test]
    fn each_file_is_taken_or_named_unless_a_tool_has_added_it() {
        let paths = ["G/a.yml", "G/.a.yml.swp", "G/.gitkeep", "G/old/a.yml", ".idea/x.xml", "README.md", "loose.yml"];
        let files =
            paths.map(|path| (path, if path.ends_with(".yml") { &b"\xef\xbb\xbfa: 1\r\n"[..] } else { b"\xff" }));
        let source = read(&files, None).unwrap();
        assert_eq!((names(&source), &*source.texts[0].text), (vec!["G/a.yml".to_owned()], "a: 1\n"));
        let named: Vec<_> = source.remarks.iter().map(|remark| remark.split(' ').next().unwrap()).collect();
        assert_eq!(named, ["G/.a.yml.swp", "G/old/a.yml", "README.md", "loose.yml"]);
        assert_eq!(names(&read(&files, Some("L")).unwrap()), ["G/a.yml", "L/loose.yml"]);
        assert!(read(&files[4..], None).err().unwrap().message().contains("GROUP/DATAID"));
    }

    #[test]
    fn only_what_is_clearly_no_configuration_is_left_out_and_then_spared() {
        let paths = [
            "license-service.yml",
            "LICENSE",
            "dump.sql",
            "a.yml~",
            "a.yml.orig",
            "a_BASE_12.yml",
            "a_BASE_x.yml",
            "Icon\r",
        ];
        let source = read(&paths.map(|path| (path, &b"1"[..])), Some("G")).unwrap();
        assert_eq!(
            (names(&source).join(" "), source.remarks.len()),
            ("G/a_BASE_x.yml G/license-service.yml".into(), 5)
        );
        assert!(source.reach.spared.contains("G/dump.sql"));
    }

    #[test]
    fn a_mistake_in_the_manifest_is_named_with_its_line() {
        let of = |manifest: &str| read(&[("G/a", b"1"), (MANIFEST, manifest.as_bytes())], None);
        let item = "metadata:\n- dataId: a\n  group: G\n";
        assert_eq!(of(&format!("{item}  type: yml")).unwrap().texts[0].kind.unwrap().name(), "yaml");
        for wrong in ["  type: yamll", "  tags: a", "  dataId: b", "- {dataId: a, group: G}", "other: 1"] {
            let error = of(&format!("{item}{wrong}")).err().unwrap();
            assert!(error.message().starts_with("line 4 of .metadata.yml"), "{wrong}: {error}");
        }
        assert!(of("- {dataId: a, group: G}").is_err());
    }

    #[test]
    fn another_encoding_is_refused_with_its_line() {
        for (bytes, said) in
            [(&b"a: 1\nb: \xc5\xe4\n"[..], "G/a, line 2: this is another"), (b"a\0:\0", "G/a, line 1: this is UTF-16")]
        {
            let error = read(&[("G/a", bytes)], None).err().unwrap();
            assert!(error.message().starts_with(said), "{error}");
        }
    }

    #[test]
    fn the_manifest_of_a_folder_brings_back_names_details_and_every_byte() {
        let details = [(detail::DESCRIPTION, "\"a\"\n\u{85}\u{2028}: #"), (detail::TAGS, ""), (detail::SCHEMA, "null")];
        let details = details.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let (group, data_id, text) = ("G".to_owned(), ".a:B".to_owned(), "\u{feff}a\r\n\0".to_owned());
        let wanted = Wanted { group, data_id, text, details, ..Wanted::default() };
        let earlier = "metadata:\n- {dataId: gone, group: G}\n";
        let manifest = manifest_for(std::slice::from_ref(&wanted), earlier, |_| false).unwrap();
        for path in ["G/.a:B", "G/.a_b"] {
            let source = read(&[(path, wanted.text.as_bytes()), (MANIFEST, manifest.as_bytes())], None).unwrap();
            let [found] = &source.texts[..] else { panic!("{:?}", source.remarks) };
            assert_eq!((&found.data_id, &found.text, &found.details), (&wanted.data_id, &wanted.text, &wanted.details));
        }
    }
}
