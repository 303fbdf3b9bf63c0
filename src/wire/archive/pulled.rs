//! Works out what a pull makes of the manifest of a folder.

use std::collections::{BTreeSet, HashMap};

use super::layout;
use super::manifest::{self, Item, Manifest, Pattern, Strictness};
use super::protection::Protection;
use crate::error::Result;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::configuration::{detail, origin};
use crate::wire::source::ignored::Ignored;
use crate::wire::source::{Choice, Source, Wanted, fingerprint, plain};

/// The manifest that a folder has before a pull.
pub(crate) struct Earlier {
    text: String,
    manifest: Manifest,
}

/// The manifest after a pull.
pub(crate) struct Renewed {
    pub(crate) text: String,
    /// Whether it lacks something that the earlier one has, be it only a comment. What the history of the server has is
    /// not lost.
    pub(crate) loses: bool,
    /// The keys of applications that it adds to `ignore`.
    pub(crate) newly_ignored: Vec<String>,
}

impl Earlier {
    pub(crate) fn read(bytes: Vec<u8>) -> Result<Self> {
        let text = layout::text_of(layout::MANIFEST_FILE, &bytes, false)?;
        Ok(Self { manifest: manifest::read(&text, Strictness::Folder)?, text })
    }

    pub(crate) fn namespace(&self) -> Option<&str> {
        self.manifest.namespace.as_deref()
    }

    /// Whether it limits what the folder may remove.
    pub(crate) fn has_bounds(&self) -> bool {
        self.manifest.namespace.is_some() || !self.manifest.ignore.is_empty()
    }

    pub(crate) fn has_items(&self) -> bool {
        !self.manifest.items.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.manifest.is_empty
    }

    /// Returns the patterns of all keys under `ignore`. The folder has the files `paths`.
    fn ignored(&self, paths: &BTreeSet<String>, choice: &Choice) -> Vec<String> {
        let namespaces: Vec<&str> = choice.namespace.as_deref().into_iter().chain(self.namespace()).collect();
        let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
        let mut all = Vec::new();
        // A pull removes nothing from a server, so it leaves a mistaken pattern to `check` and `apply`.
        for one in &self.manifest.ignore {
            let Protection { unwritten, of_applications, .. } =
                Protection::of(std::slice::from_ref(one), &paths, &namespaces).unwrap_or_default();
            all.extend(unwritten.into_iter().chain(of_applications));
        }
        all
    }

    fn items(&self) -> HashMap<String, &Item> {
        self.manifest.items.iter().map(|item| (item.path(), item)).collect()
    }

    /// Returns those `paths` that are chosen configurations: the manifest names them, or they lie in one of the `groups`.
    /// Other folders may be about anything, and so may an ignored file that no pull has written.
    pub(crate) fn chosen(
        &self,
        paths: &BTreeSet<String>,
        groups: &BTreeSet<&str>,
        choice: &Choice,
    ) -> Result<Vec<String>> {
        let patterns = self.ignored(paths, choice);
        let (items, ignored) = (self.items(), Ignored::new(&patterns)?);
        let is_chosen = |path: &&String| {
            let Some((group, data_id)) = path.split_once('/') else { return false };
            let is_unlisted = || {
                groups.contains(group)
                    && layout::unlisted(path, choice.group.as_deref()).is_ok()
                    && !ignored.has(group, data_id)
            };
            choice.takes(group, data_id) && (items.contains_key(*path) || is_unlisted())
        };
        Ok(paths.iter().filter(is_chosen).cloned().collect())
    }

    /// Returns the manifest after `choice` has brought `source`. The folder has the files `staying`.
    pub(crate) fn renew(&self, source: &Source, choice: &Choice, staying: &BTreeSet<String>) -> Result<Renewed> {
        let patterns = self.ignored(staying, choice);
        let (mut rest, ignored) = (self.items(), Ignored::new(&patterns)?);
        let (mut items, mut newly_ignored, mut loses) = (Vec::new(), Vec::new(), false);
        for one in &source.texts {
            let (path, earlier) = (one.path(), rest.remove(&one.path()));
            let item = item_of(one, earlier);
            loses |= earlier.is_some_and(|earlier| is_lost(earlier, Some(&item), source));
            items.push(item);
            // Somebody who has taken a key off the list wants the folder to write it.
            let is_new = earlier.is_none() && !staying.contains(&path) && !ignored.has(&one.group, &one.data_id);
            if is_new && (source.of_applications.contains(&path) || origin::is_of_dubbo(&one.group, &one.data_id)) {
                newly_ignored.push(path);
            }
        }
        for (path, item) in rest {
            let stays = staying.contains(&path) || !choice.takes(&item.group, &item.data_id);
            items.extend(stays.then(|| item.clone()));
            loses |= !stays && is_lost(item, None, source);
        }
        items.sort_by(|a, b| (&a.group, &a.data_id).cmp(&(&b.group, &b.data_id)));
        let namespace = match &self.manifest.namespace {
            Some(own) if !choice.only.is_empty() => Some(own.clone()),
            Some(_) => choice.namespace.clone(),
            // Release 0.2 refuses a manifest with a namespace, so the default is not written.
            None => choice.namespace.clone().filter(|id| id != DEFAULT_NAMESPACE),
        };
        let added = newly_ignored.iter().map(|path| Pattern { text: path.clone(), line: 0, is_of_application: true });
        let ignore = self.manifest.ignore.iter().cloned().chain(added).collect();
        let text = manifest::write_whole(&Manifest { namespace, ignore, items, is_empty: false });
        let without_comments = manifest::write_whole(&self.manifest);
        if text == without_comments && !self.is_empty() {
            return Ok(Renewed { text: self.text.clone(), loses: false, newly_ignored });
        }
        let lines: BTreeSet<&str> = text.lines().chain(without_comments.lines()).collect();
        loses |= plain(&self.text).lines().any(|line| line.contains('#') && !lines.contains(line));
        loses |= self.namespace().is_some_and(|own| choice.only.is_empty() && Some(own) != choice.namespace.as_deref());
        Ok(Renewed { text, loses, newly_ignored })
    }
}

/// Whether an item has a value that neither its successor nor the history of the server has. A person has written that.
fn is_lost(earlier: &Item, later: Option<&Item>, source: &Source) -> bool {
    let stays = |value: &(&str, &str)| later.is_some_and(|later| later.values().any(|other| other == *value));
    earlier.values().any(|value| !stays(&value) && !source.past.contains(&fingerprint(&earlier.path(), value)))
        || earlier.is_verbatim && later.is_some_and(|later| !later.is_verbatim)
}

fn item_of(Wanted { group, data_id, text, kind, details, .. }: &Wanted, earlier: Option<&Item>) -> Item {
    Item {
        group: group.clone(),
        data_id: data_id.clone(),
        kind: *kind,
        details: detail::PUBLISHED.into_iter().filter_map(|name| Some((name, details.get(name)?.clone()))).collect(),
        is_verbatim: plain(text) != *text || text.contains('\0'),
        is_unchecked: earlier.is_some_and(|item| item.is_unchecked),
    }
}
