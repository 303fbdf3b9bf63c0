//! Decides which *loose* files of a source are configurations. A loose file lies in no group's folder.
//!
//! An apply only takes loose files if it is given a group. A node is preloaded only once and nobody confirms its plan, so
//! `--preload` also takes those that are likely meant, and puts them into `DEFAULT_GROUP`.

use std::collections::HashSet;

use super::layout::is_collection;
use crate::error::{Error, Result};
use crate::model::DEFAULT_GROUP;
use crate::model::configuration::Kind;
use crate::model::pattern::matches;
use crate::wire::source::{Choice, Wanted};

/// Patterns for the names of scripts, in lower case.
const SCRIPTS: &str = "*.sh *.bat *.cmd *.ps1 *.py makefile dockerfile jenkinsfile justfile";
/// Patterns for the files of build and deployment tools that have a configuration's ending, in lower case.
const OF_PROJECTS: &str = "pom.xml build.xml settings.xml checkstyle.xml gradle.properties sonar-project.properties \
    package.json package-lock.json pnpm-*.yaml tsconfig*.json composer.json renovate.json cargo.toml pyproject.toml \
    compose.* docker-compose* chart.yaml values.yaml kustomization.* skaffold.yaml taskfile.* mkdocs.yml codecov.yml \
    azure-pipelines.* bitbucket-pipelines.yml buildspec.yml cloudbuild.* index.html";

/// The loose files that a source takes.
#[derive(Clone, Copy)]
pub(super) enum Loose<'a> {
    None,
    /// All go to this group.
    All(&'a str),
    /// All go to `DEFAULT_GROUP`, because the folder has nothing but loose files.
    Flat,
    /// All but scripts go to `DEFAULT_GROUP`. People have arranged the folder, and may keep configurations beside its groups.
    AllButScripts,
    /// Those with a configuration's ending go to `DEFAULT_GROUP`, except a project's own. The folder comes from a pull,
    /// which writes no loose files.
    ByEnding,
}

impl<'a> Loose<'a> {
    /// `paths` are those of all files, and `grouped` those of the configurations in the folders of groups.
    pub(super) fn of(choice: &'a Choice, paths: &[&str], grouped: &HashSet<String>, is_pulled: bool) -> Self {
        // A dump with its import script is no flat folder, or the script alone would fill the node.
        let has_collection = || paths.iter().any(|path| !path.contains('/') && is_collection(path));
        match &choice.group {
            Some(group) => Self::All(group),
            None if !choice.is_preload => Self::None,
            None if grouped.is_empty() && !has_collection() => Self::Flat,
            None if !is_pulled => Self::AllButScripts,
            None if grouped.iter().any(|path| path.split('/').next() == Some(DEFAULT_GROUP)) => Self::None,
            None => Self::ByEnding,
        }
    }

    /// Returns the group that the file at `path` gets if it is a loose one.
    pub(super) fn group_of(self, path: &str) -> Option<&'a str> {
        match self {
            Self::All(group) => Some(group),
            Self::Flat => Some(DEFAULT_GROUP),
            Self::None | Self::AllButScripts | Self::ByEnding => self.guesses(path).then_some(DEFAULT_GROUP),
        }
    }

    /// Whether the file at `path` is taken although it may be no configuration. If such a file is unusable, it is left
    /// out instead of making the source fail.
    pub(super) fn guesses(self, path: &str) -> bool {
        let is_among = |patterns: &str| patterns.split(' ').any(|pattern| matches(pattern, &path.to_lowercase()));
        match self {
            _ if path.contains('/') => false,
            Self::None | Self::All(_) => false,
            Self::Flat => Kind::of_file(path) == Kind::Text,
            Self::AllButScripts => !is_among(SCRIPTS),
            Self::ByEnding => Kind::of_file(path) != Kind::Text && !is_among(OF_PROJECTS),
        }
    }

    /// Whether the file at `path` is taken although it lies beside the folders of groups, where all kinds of files do.
    pub(super) fn is_stray(self, path: &str) -> bool {
        matches!(self, Self::AllButScripts | Self::ByEnding) && self.guesses(path)
    }
}

/// Fails if a server would refuse the text of a loose file. `grouped` are the paths of the files in groups.
pub(super) fn check(one: Wanted, grouped: &HashSet<String>) -> Result<Wanted> {
    if one.key()?.has_blanks() {
        return Err(Error::Input("its name has a blank".into()));
    }
    if grouped.contains(&one.path()) {
        return Err(Error::Input(format!("{} takes its place", one.path())));
    }
    Ok(one)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::archive::{MANIFEST, layout, manifest};
    use crate::wire::source::Source;

    /// Reads a folder with these files, whose names are separated by commas. The manifest is that of a pull.
    fn preloaded(paths: &str) -> Result<Source> {
        preloaded_with_git(paths, Ok(""))
    }

    /// `patterns` is the result of reading the folder's `.gitignore`.
    fn preloaded_with_git(paths: &str, patterns: Result<&str>) -> Result<Source> {
        let content = |path| match path {
            MANIFEST => (manifest::write_whole(&manifest::Manifest::default()) + "ignore: [own.yml]").into_bytes(),
            "logo.png" | "gbk.yml" => vec![0xc5, 0xe4],
            "blank.yml" => Vec::new(),
            _ => b"1".to_vec(),
        };
        let mut files: Vec<_> = paths.split(',').map(|path| (path.to_owned(), Ok(content(path)))).collect();
        files.push((".gitignore".into(), patterns.map(Vec::from)));
        let choice = Choice { is_preload: true, ..Choice::default() };
        let mut source = layout::of_files(files, (&choice, Vec::new()), |bytes| bytes)?;
        source.leave_out_ignored();
        Ok(source)
    }

    #[test]
    fn a_preload_takes_the_likely_files_and_names_all_others() {
        // Each folder has files that decide its kind, loose files that are taken, and files that are left out.
        for (frame, taken, left_out) in [
            (".git/HEAD", "a.yml,push.sh", "README.md,logo.png,docs/img/plan.png"),
            (".git/HEAD", "a.yml", "dump.sql,push.sh"),
            ("G/a", "a.yml,pom.xml,profile", "Makefile,push.sh,README.md,dump.sql,G/old/a"),
            ("G/a", "", "logo.png,gbk.yml,blank.yml,my notes.txt, a.yml"),
            ("DEFAULT_GROUP/a.yml", "b.yml", "a.yml"),
            (
                ".metadata.yml,G/a,own.yml",
                "a.YAML,b.properties",
                "prod.env,profile,pom.xml,Chart.yaml,compose.yml,gbk.yml",
            ),
            (".metadata.yml,DEFAULT_GROUP/a", "", "b.yml,prod.env,logo.png"),
        ] {
            let paths = [frame, taken, left_out].join(",").replace(",,", ",");
            let source = preloaded(&paths).unwrap();
            let loose = source.texts.iter().filter(|one| !one.place.contains('/') && one.group == DEFAULT_GROUP);
            assert_eq!(loose.map(|one| &*one.data_id).collect::<Vec<_>>().join(","), taken, "{paths}");
            assert_eq!(source.refusals().count(), 0, "{paths}");
            for path in left_out.split(',') {
                let is_named = source.remarks.iter().any(|one| one.starts_with(&format!("{path} is left out")));
                assert!(is_named, "{path}: {:?}", source.remarks);
            }
        }
    }

    #[test]
    fn a_preload_takes_no_file_that_git_ignores_unless_it_ignores_the_whole_folder() {
        let too_many = "other\n".repeat(20_000);
        for (patterns, taken) in [
            (Ok("/secret.yml"), "G/a,b.yml"),
            (Ok("*.yml\n!b.yml"), "G/a,b.yml"),
            (Ok("/*\n!/G"), "G/a"),
            (Ok("G/"), "b.yml,secret.yml"),
            (Ok("*"), "G/a,b.yml,secret.yml"),
            (Ok("*\nsecret.*"), "G/a,b.yml"),
            (Ok(&too_many), "G/a"),
            (Err(Error::Input("unreadable".into())), "G/a"),
        ] {
            for paths in ["G/a,b.yml,secret.yml", ".metadata.yml,G/a,b.yml,secret.yml"] {
                let source = preloaded_with_git(paths, patterns.clone()).unwrap();
                let places: Vec<_> = source.texts.iter().map(|one| &*one.place).collect();
                assert_eq!(places.join(","), taken, "{patterns:?}");
                let fate = if taken.contains("secret") { "goes to" } else { "is left out, because git" };
                let remarks: Vec<_> = source.remarks.iter().filter_map(|one| one.strip_prefix("secret.yml ")).collect();
                assert!(matches!(remarks[..], [remark] if remark.starts_with(fate)), "{remarks:?}");
            }
        }
        assert_eq!(preloaded_with_git("a.yml,local.yml,local", Ok("local*")).unwrap().texts.len(), 1);
    }

    #[test]
    fn a_preload_names_any_number_of_files() {
        let pictures: Vec<_> = (0..200).map(|number| format!("docs/img/{number}.png")).collect();
        assert_eq!(preloaded(&format!("G/a,{}", pictures.join(","))).unwrap().remarks.len(), pictures.len());
    }

    #[test]
    fn a_script_beside_a_dump_does_not_fill_the_node() {
        assert!(preloaded("dump.sql,import.sh").err().unwrap().message().contains("dump.sql is left out"));
    }
}
