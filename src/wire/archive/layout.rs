//! Turns the files of a folder or an archive into a source.
//!
//! Each file `GROUP/DATAID` is a configuration. The manifest only adds types and details, so people can add and remove
//! files without editing it. A name that begins with a dot belongs to some tool, unless the manifest has it.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::files::File;
pub(crate) use super::files::path_of;
use super::loose::{self, Loose};
use super::manifest::{self, Item, Manifest, OldManifest, Strictness};
use super::protection::Protection;
use super::{MANIFEST, OLD_MANIFEST, files};
use crate::error::{Error, Result};
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE, encoding};
use crate::wire::source::ignored::{self, Git, GitFile, Ignored};
use crate::wire::source::{self, Choice, Source, Wanted, plain};

/// The name of the file with types and details.
pub(crate) const MANIFEST_FILE: &str = MANIFEST;
/// The plan of an apply names at most this many files that it leaves out.
const MAX_REMARKS: usize = 50;
/// Why a folder with an empty manifest can't prune. A failed command may have erased its namespace.
pub(crate) const EMPTY_MANIFEST: &str = ".metadata.yml is empty, so the namespace is only certain with --namespace";

/// Reads a ZIP file.
pub(crate) fn of_archive(bytes: &[u8], choice: &Choice) -> Result<Source> {
    let files = files::unpack(bytes, source::MAX_TEXTS)?;
    // An export must keep its bytes, and its older form may have no manifest. So any archive may be one, unless `pull` has
    // written its manifest.
    let is_export = !files.iter().any(|file| file.path == MANIFEST && manifest::is_of_folder(&file.bytes));
    let files = files.into_iter().map(|file| (file.path.clone(), file)).collect();
    arrange(files, (choice, Vec::new()), is_export, File::into_bytes)
}

/// Reads the files of a folder by their paths. `read` is only called for those that matter. `outer` are the files of git
/// outside of the folder, the nearest first.
pub(crate) fn of_files<F>(
    files: Vec<(String, F)>,
    (choice, outer): (&Choice, Vec<GitFile>),
    read: impl Fn(F) -> Result<Vec<u8>>,
) -> Result<Source> {
    arrange(files, (choice, outer), false, read)
}

fn arrange<F>(
    mut files: Vec<(String, F)>,
    (choice, outer): (&Choice, Vec<GitFile>),
    is_export: bool,
    read: impl Fn(F) -> Result<Vec<u8>>,
) -> Result<Source> {
    files.sort_by(|(a, _), (b, _)| a.cmp(b));
    let manifest_text = take_text(&mut files, MANIFEST, &read)?;
    let apps = take_text(&mut files, OLD_MANIFEST, &read)?.unwrap_or_default();
    let paths: Vec<&str> = files.iter().map(|(path, _)| &**path).collect();
    let Frame { mut source, items, protection, is_pulled } =
        Frame::of(manifest_text.as_deref(), &paths, choice, is_export)?;
    let (ignored, of_applications) = (Ignored::new(&protection.unwritten)?, Ignored::new(&protection.of_applications)?);
    let spellings: HashSet<_> = paths.iter().copied().map(files::folded).collect();
    let (mut items, apps) = (Items::new(items, &files), OldManifest::read(&apps)?);
    let (mut bytes, mut ignored_files, mut left_out, mut found) = (0, 0, Vec::new(), Vec::new());
    let grouped = items.grouped(&paths);
    let loose = Loose::of(choice, &paths, &grouped, is_pulled);
    let mut git_files_read = Ok(());
    for (path, file) in files {
        let loose_group = loose.group_of(&path);
        let item = match items.take(&path, loose_group).map_or_else(|| unlisted(&path, loose_group), Ok) {
            Ok(item) => item,
            Err(why) => {
                source.reach.spared.extend(possible_keys(&path, loose_group));
                let (group, name) = path.split_once('/').unwrap_or((loose_group.unwrap_or_default(), &path));
                if name == GitFile::NAME {
                    git_files_read = git_files_read.and(add_git_file(&mut source, &path, read(file)));
                } else if let Some(why) = why.filter(|_| !ignored.has(group, name)) {
                    left_out.push(format!("{path} is left out, because {why}"));
                }
                continue;
            }
        };
        found.push(path.clone());
        let Item { group, data_id, .. } = &item;
        if !choice.takes(group, data_id) {
            continue;
        }
        let (is_ignored, is_only_created) = (ignored.has(group, data_id), of_applications.has(group, data_id));
        ignored_files += usize::from(is_ignored || is_only_created);
        if is_ignored {
            continue;
        }
        let details = apps.details(group, data_id);
        let is_guess = loose.guesses(&path);
        let one = read(file).and_then(|bytes| wanted(&path, item, bytes, is_export));
        let mut one = match one.and_then(|one| if is_guess { loose::check(one, &grouped) } else { Ok(one) }) {
            Err(error) if is_guess => {
                left_out.push(format!("{path} is left out: {error}"));
                found.pop();
                continue;
            }
            one => one?,
        };
        bytes += one.text.len();
        source::check_size(source.texts.len() + 1, bytes)?;
        one.details.extend(details.into_iter().map(|(name, value)| (name.to_owned(), value)));
        // An application has written this text, so a mistake in its syntax must not stop an apply.
        source.texts.push(Wanted { is_unchecked: one.is_unchecked || is_only_created, is_only_created, ..one });
    }
    source.reach.git.extend(outer);
    mark_ignored(&mut source, &found, loose, git_files_read);
    if found.is_empty() {
        return Err(no_configurations(&left_out));
    }
    let is_listed = |item: &Item| [&ignored, &of_applications].iter().any(|list| list.has(&item.group, &item.data_id));
    for (path, _) in items.rest().filter(|(_, item)| !is_listed(item)) {
        left_out.push(format!("{MANIFEST} names {path}, but there is no such file"));
        // A system that ignores case has one file for two such keys.
        source.reach.spared.extend(spellings.contains(&files::folded(&path)).then_some(path));
    }
    source.reach.ignores_all = ignored_files > 0 && source.texts.iter().all(|one| one.is_only_created);
    add_remarks(&mut source, choice, loose, ignored_files, left_out);
    Ok(source)
}

/// Marks the texts whose files git ignores. `paths` are those of all configurations.
///
/// If git ignores the whole folder, a build has made it, and its patterns say little about the files that are clearly
/// configurations. The same holds if a `.gitignore` is unreadable or too large. Only stray files are marked then.
fn mark_ignored(source: &mut Source, paths: &[String], loose: Loose<'_>, git_files_read: Result<()>) {
    let is_generated = Git::new(&source.reach.git).is_ok_and(|git| git.ignores_folder(paths));
    ignored::discount_generated(&mut source.reach.git, paths);
    let git = git_files_read.and_then(|()| Git::new(&source.reach.git));
    for one in &mut source.texts {
        let is_stray = loose.is_stray(&one.place);
        one.ignored_by_git = match &git {
            Ok(git) if (is_stray || !is_generated) && git.ignores(&one.place) => Some("git ignores it".into()),
            Err(error) if is_stray => Some(format!("git may ignore it: {error}")),
            _ => None,
        };
    }
}

/// Takes the file with this name out of `files`, and returns its text.
fn take_text<F>(
    files: &mut Vec<(String, F)>,
    name: &str,
    read: impl Fn(F) -> Result<Vec<u8>>,
) -> Result<Option<String>> {
    let file = files.iter().position(|(path, _)| path == name).map(|at| files.remove(at).1);
    file.map(|file| text_of(name, &read(file)?, false)).transpose()
}

/// What the manifest of a source says, before any text is read.
struct Frame {
    /// It has no texts yet.
    source: Source,
    items: Vec<Item>,
    protection: Protection,
    is_pulled: bool,
}

impl Frame {
    /// `text` is that of the manifest, and `paths` are those of all other files.
    fn of(text: Option<&str>, paths: &[&str], choice: &Choice, is_export: bool) -> Result<Self> {
        let strictness = if is_export { Strictness::Archive } else { Strictness::Folder };
        let Manifest { namespace, ignore, items, is_empty } = manifest::read(text.unwrap_or_default(), strictness)?;
        let mut namespaces: Vec<&str> = choice.namespace.iter().chain(&namespace).map(String::as_str).collect();
        namespaces.extend(namespaces.is_empty().then_some(DEFAULT_NAMESPACE));
        let of_items: Vec<String> = items.iter().map(Item::path).collect();
        let known: Vec<&str> = paths.iter().copied().chain(of_items.iter().map(String::as_str)).collect();
        let mut protection = Protection::of(&ignore, &known, &namespaces)?;

        let is_pulled = text.is_some_and(|text| manifest::is_of_folder(text.as_bytes()));
        let mut source =
            Source { brings_namespace: is_pulled && namespace.is_some(), home: namespace, ..Source::default() };
        source.reach.ignore = std::mem::take(&mut protection.spared);
        source.remarks = std::mem::take(&mut protection.remarks);
        source.remarks.extend(choice.dialect.map(|_| "the dialect is not used, because this is no dump".to_owned()));
        if text.is_some() && is_empty && choice.namespace.is_none() {
            source.note_gap(EMPTY_MANIFEST);
        }
        let is_misnamed = |path: &&&str| match path.to_lowercase().trim_end_matches(".txt") {
            ".metadata.yml" | ".metadata.yaml" => true,
            name => choice.group.is_none() && ["metadata.yml", "metadata.yaml"].contains(&name),
        };
        if let Some(path) = paths.iter().find(is_misnamed).filter(|_| text.is_none()) {
            source.note_gap(&format!("{path} is not read, because its name must be {MANIFEST}"));
        }
        Ok(Self { source, items, protection, is_pulled })
    }
}

/// Returns the configuration `item` with the text in `bytes`, which are those of the file at `path`.
fn wanted(path: &str, item: Item, bytes: Vec<u8>, is_export: bool) -> Result<Wanted> {
    let Item { group, data_id, kind, details, is_verbatim, is_unchecked } = item;
    if path.contains(char::REPLACEMENT_CHARACTER) {
        return Err(Error::Input(format!("the name {path} is not UTF-8; rename the file")));
    }
    let text = text_of(path, &bytes, is_verbatim)?;
    let text = if is_verbatim || is_export { text } else { plain(&text).into_owned() };
    let details = details.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    let file = Wanted { place: path.to_owned(), is_file: true, is_unchecked, ..Wanted::default() };
    Ok(Wanted { group, data_id, text, kind, details, ..file })
}

fn add_remarks(source: &mut Source, choice: &Choice, loose: Loose<'_>, ignored_files: usize, left_out: Vec<String>) {
    for guess in source.texts.iter().filter(|one| loose.guesses(&one.place) && one.ignored_by_git.is_none()) {
        source.remarks.push(format!("{} goes to {DEFAULT_GROUP}; an apply needs --group", guess.place));
    }
    let most = if choice.is_preload { usize::MAX } else { MAX_REMARKS };
    let more = left_out.len().saturating_sub(most);
    let remarks = &mut source.remarks;
    remarks.extend((ignored_files > 0).then(|| format!("files that {MANIFEST} has under `ignore`: {ignored_files}")));
    remarks.extend(left_out.into_iter().take(most));
    remarks.extend((more > 0).then(|| format!("{more} more files are left out")));
}

/// Returns the keys that a file which is left out may be meant for. `*` stands for any group or data ID.
fn possible_keys(path: &str, loose_group: Option<&str>) -> Vec<String> {
    let parts: Vec<&str> = path.split('/').collect();
    let keys = match parts[..] {
        // A link to the folder of a group looks like a file if it is broken, or if git can't make links.
        [name] => vec![[loose_group.unwrap_or("*"), name], [name, "*"]],
        [group, name] => vec![[group, name]],
        [top, .., parent, name] => vec![[top, name], [top, parent], [parent, name], [loose_group.unwrap_or(top), name]],
        [] => Vec::new(),
    };
    keys.iter().map(|names| names.join("/")).collect()
}

fn add_git_file(source: &mut Source, path: &str, bytes: Result<Vec<u8>>) -> Result<()> {
    let bytes = bytes.inspect_err(|error| source.reach.gap = Some(error.message().to_owned()))?;
    let below = path.trim_end_matches(GitFile::NAME).to_owned();
    source.reach.git.push(GitFile { below, ..GitFile::of(&bytes) });
    Ok(())
}

/// Returns the error for a source without any configuration. `left_out` are the remarks on its files.
fn no_configurations(left_out: &[String]) -> Error {
    let example = left_out.first().map(|remark| format!(" ({remark})")).unwrap_or_default();
    Error::Input(format!(
        "there are no configurations. A folder or a ZIP file needs a file GROUP/DATAID for each, such as \
         DEFAULT_GROUP/shop.yaml, and loose files need --group{example}"
    ))
}

/// The items of a manifest that have not found their file yet, by the path of that file.
struct Items(HashMap<String, Item>);

impl Items {
    /// A system that ignores case or has no colons may have changed a path. An item then takes the file that looks alike.
    fn new<F>(items: Vec<Item>, files: &[(String, F)]) -> Self {
        let mut by_path: HashMap<_, _> = items.into_iter().map(|item| (item.path(), item)).collect();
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

    /// Returns those of the `paths` that are configurations in the folder of a group.
    fn grouped(&self, paths: &[&str]) -> HashSet<String> {
        let is_grouped = |path: &&str| self.0.contains_key(*path) || unlisted(path, None).is_ok();
        paths.iter().copied().filter(is_grouped).map(str::to_owned).collect()
    }

    fn take(&mut self, path: &str, group: Option<&str>) -> Option<Item> {
        self.0.remove(path).or_else(|| self.0.remove(&format!("{}/{path}", group?)))
    }

    fn rest(self) -> impl Iterator<Item = (String, Item)> {
        self.0.into_iter().collect::<BTreeMap<_, _>>().into_iter()
    }
}

/// Returns the item for a file that the manifest lacks, or why the file is left out. The files of tools need no reason.
pub(super) fn unlisted(path: &str, loose_group: Option<&str>) -> Result<Item, Option<&'static str>> {
    let (folder, name) = path.split_once('/').map_or((None, path), |(folder, name)| (Some(folder), name));
    let is_of_tool = folder.is_some_and(|folder| folder.starts_with('.')) || name.starts_with(".git");
    let group = match (folder, loose_group) {
        _ if is_of_tool || name.ends_with("Zone.Identifier") || name == "Icon\r" => return Err(None),
        _ if name.starts_with('.') || name.contains("/.") => return Err(Some("its name begins with a dot")),
        _ if name.contains('/') => return Err(Some("a group has no subfolders")),
        _ if is_leftover(name) => return Err(Some("it looks like the copy of an editor or of a merge")),
        (Some(folder), _) => folder,
        (None, _) if is_collection(name) => return Err(Some("it is a source of its own, which has to be named")),
        (None, _) if is_note(name) => return Err(Some("it is a note for people")),
        (None, Some(group)) => group,
        (None, None) => return Err(Some("it lies in no group's folder")),
    };
    Ok(Item { group: group.to_owned(), data_id: name.to_owned(), ..Item::default() })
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

/// Returns the text in a file, or an error with the line of the first byte that is no text.
pub(super) fn text_of(path: &str, saved: &[u8], is_verbatim: bool) -> Result<String> {
    let bytes = encoding::to_utf8(saved);
    let refusal = |at: usize, what: &str| {
        let line = 1 + bytes.iter().take(at).filter(|byte| **byte == b'\n').count();
        Error::Input(format!("{path}, line {line}: {what}; save the file as UTF-8"))
    };
    match (memchr::memchr(0, &bytes), str::from_utf8(&bytes)) {
        (Some(at), _) if !is_verbatim => {
            Err(refusal(at, "this is UTF-16 without a byte order mark, or no text at all"))
        }
        (_, Err(error)) => Err(refusal(error.valid_up_to(), "this is another encoding, such as GBK")),
        (_, Ok(text)) => Ok(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::configuration::detail;
    use crate::wire::archive::pulled::Earlier;

    fn read(files: &[(&str, &[u8])], group: Option<&str>) -> Result<Source> {
        let files = files.iter().map(|(path, bytes)| ((*path).to_owned(), bytes.to_vec())).collect();
        of_files(files, (&Choice { group: group.map(str::to_owned), ..Choice::default() }, Vec::new()), Ok)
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
        let of_item = [
            "  type: yamll",
            "  tags: a",
            "  dataId: b",
            "  check: flase",
            "  verbatim: ture",
            "- {dataId: a, group: G}",
        ];
        let at_top = [
            "other: 1",
            "namespace: ''",
            "namespace: a b",
            "namespace: [a]",
            "ignore: [G/]",
            "ignore: {a: b}",
            "ignore: -a",
            "ignore: ../a",
        ];
        for wrong in of_item.into_iter().chain(at_top) {
            let error = of(&format!("{item}{wrong}")).err().unwrap();
            assert!(error.message().starts_with("line 4 of .metadata.yml"), "{wrong}: {error}");
        }
        assert!(of("- {dataId: a, group: G}").is_err());
    }

    #[test]
    fn a_truth_value_may_have_any_case() {
        let manifest = b"metadata:\n- {dataId: a, group: G, check: False, verbatim: TRUE}";
        let source = read(&[("G/a", b"1\r\n"), (MANIFEST, manifest)], None).unwrap();
        assert_eq!((source.texts[0].is_unchecked, &*source.texts[0].text), (true, "1\r\n"));
    }

    #[test]
    fn a_manifest_that_is_empty_or_misnamed_stops_pruning() {
        let may_prune = |name: &str, text: &str| {
            read(&[("G/a", b"1"), (name, text.as_bytes())], None).unwrap().reach.check_pruning().is_ok()
        };
        for text in ["", " \n", "\u{feff}", "# ours\n", "---\n", "{}"] {
            assert!(!may_prune(MANIFEST, text), "{text:?}");
        }
        for name in [".metadata.yaml", "metadata.yml", ".Metadata.yml", ".metadata.yml.txt"] {
            assert!(!may_prune(name, "namespace: prod"), "{name}");
        }
        assert!(["metadata:", "metadata: []", "namespace: public"].iter().all(|text| may_prune(MANIFEST, text)));
    }

    #[test]
    fn only_what_a_pull_has_put_under_ignore_is_created() {
        let of_0_3 = "# The types and details of the configurations in this folder, for nacre configs.\n";
        let of_today = manifest::write_whole(&Manifest::default()).replace("metadata:\n", "");
        for (head, list, is_created) in [
            (of_0_3, r#"- "G/a""#, true),
            (of_0_3, "- G/a", false),
            (of_0_3, r#"- "a""#, false),
            (of_0_3, r#"- "G/a" # ours"#, false),
            (of_0_3, "- \"G/a\"\n- \"G/*\"", false),
            (&of_today, r#"- "G/a" # application"#, true),
            (&of_today, r#"- "G/a""#, false),
            ("", r#"- "G/a""#, false),
        ] {
            for end in ["\n", "\r\n", "\r"] {
                let manifest =
                    format!("{head}ignore:\n{list}\nmetadata:\n- {{dataId: a, group: G}}\n").replace('\n', end);
                let source = read(&[("G/a", b"1"), (MANIFEST, manifest.as_bytes())], None).unwrap();
                let found: Vec<_> = source.texts.iter().map(|one| one.is_only_created).collect();
                assert_eq!(found, Vec::from_iter(is_created.then_some(true)), "{manifest}");
            }
        }
    }

    #[test]
    fn another_encoding_is_refused_with_its_line() {
        for (bytes, said) in
            [(&b"a: 1\nb: \xc5\xe4\n"[..], "G/a, line 2: this is another"), (b"a\0:\0", "G/a, line 1: this is UTF-16")]
        {
            let error = read(&[("G/a", bytes)], None).err().unwrap();
            assert!(error.message().starts_with(said), "{error}");
        }
        let name = path_of(b"G/\xc5\xe4.yml").unwrap();
        assert!(read(&[(&name, b"a: 1")], None).err().unwrap().message().ends_with("is not UTF-8; rename the file"));
    }

    #[test]
    fn files_may_be_utf16() {
        let saved =
            |text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>();
        let source = read(&[("G/a", &saved("a: 订单\r\n")), (MANIFEST, &saved("namespace: dev\r\n"))], None).unwrap();
        assert_eq!((source.home.as_deref(), &*source.texts[0].text), (Some("dev"), "a: 订单\n"));
    }

    #[test]
    fn the_manifest_of_a_folder_brings_back_names_details_and_every_byte() {
        let details = [(detail::DESCRIPTION, "\"a\"\n\u{85}\u{2028}: #"), (detail::TAGS, ""), (detail::SCHEMA, "null")];
        let details = details.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let (group, data_id, text) = ("G".to_owned(), ".a:B".to_owned(), "\u{feff}a\r\n\0".to_owned());
        let wanted = Wanted { group, data_id, text, details, ..Wanted::default() };
        let earlier = "metadata:\n- {dataId: gone, group: G}\n";
        let source = Source { texts: vec![wanted.clone()], ..Source::default() };
        let manifest =
            Earlier::read(earlier.into()).unwrap().renew(&source, &Choice::default(), &[].into()).unwrap().text;
        for path in ["G/.a:B", "G/.a_b"] {
            let source = read(&[(path, wanted.text.as_bytes()), (MANIFEST, manifest.as_bytes())], None).unwrap();
            let [found] = &source.texts[..] else { panic!("{:?}", source.remarks) };
            assert_eq!((&found.data_id, &found.text, &found.details), (&wanted.data_id, &wanted.text, &wanted.details));
        }
    }
}
