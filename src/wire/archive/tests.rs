//! Tests of archives as Nacos writes them, and as people pack them again.

use super::*;
use crate::model::configuration::{MAX_TEXT_BYTES, Text};

const TEXT: &str = "\u{feff}a: 1\r\n\n";

fn zip_of<N: AsRef<str>>(files: &[(N, &[u8])]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        zip.start_file(name.as_ref(), SimpleFileOptions::default()).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn export(is_newer: bool) -> Vec<u8> {
    let keys = [("G", "größe.yml"), ("123", "a.B:1:app")].map(|(group, id)| Key::new("", group, id).unwrap());
    let details = [(detail::APP, "shop"), (detail::DESCRIPTION, "a \"b\"\n: c")].into_iter().collect();
    let content = Content { text: Text::of(TEXT.as_bytes()), kind: Kind::Json, details };
    write(&keys.each_ref().map(|key| (key, &content)), is_newer, |_| Ok(TEXT.into())).unwrap()
}

/// Packs the files of `bytes` again under other names, together with what the systems add.
fn repack(bytes: &[u8], rename: fn(&str) -> String) -> Vec<u8> {
    let texts: Vec<_> = files::unpack(bytes, 9)
        .unwrap()
        .into_iter()
        .map(|file| (rename(&file.path), file.into_text().unwrap()))
        .collect();
    let litter =
        ["__MACOSX/x/G/._a", "x/.DS_Store", "x/G/Thumbs.db", "x/G/"].map(|name| (name.to_owned(), &b"\xff"[..]));
    zip_of(&texts.iter().map(|(name, text)| (name.clone(), text.as_bytes())).chain(litter).collect::<Vec<_>>())
}

fn sorted(bytes: &[u8]) -> Archive {
    let mut archive = read(bytes, 9).unwrap();
    archive.configurations.sort_by(|a, b| b.group.cmp(&a.group));
    archive
}

#[test]
fn both_forms_come_back_also_after_a_visit_to_windows_or_macos() {
    let on_macos: fn(&str) -> String = |path| format!("x/{}", path.replace('ö', "o\u{308}"));
    let on_windows: fn(&str) -> String = |path| format!("y\\x\\{}", path.replace('/', "\\").replace(':', "\u{f03a}"));
    for is_newer in [false, true] {
        let archive = sorted(&export(is_newer));
        let first = &archive.configurations[0];
        assert_eq!((&*first.data_id, &*first.text, archive.configurations.len()), ("größe.yml", TEXT, 2));
        assert_eq!(first.kind, if is_newer { Some(Kind::Json) } else { None });
        assert_eq!((&*first.details[0].1, first.details.len()), ("shop", 1 + usize::from(is_newer)));
        for rename in [on_macos, on_windows] {
            assert_eq!(sorted(&repack(&export(is_newer), rename)), archive);
        }
    }
    assert_eq!(sorted(&repack(&export(true), |path| path.replace(':', "_"))), sorted(&export(true)));
}

#[test]
fn tags_come_back_from_places_that_nacos_passes_over() {
    let key = Key::new("", "G", "a.yml").unwrap();
    let tags = "a=b|c, 订单\r\n%41 # nacre: type: json";
    let details = [(detail::TAGS, tags), (detail::SCHEMA, "{}"), (detail::ENCRYPTED_KEY, "k")].into_iter().collect();
    let content = Content { text: Text::of(TEXT.as_bytes()), kind: Kind::Yaml, details };
    for is_newer in [false, true] {
        let bytes = write(&[(&key, &content)], is_newer, |_| Ok(TEXT.into())).unwrap();
        let mut details = sorted(&bytes).configurations.remove(0).details;
        details.retain(|(_, value)| !value.is_empty());
        assert_eq!(details, [(detail::TAGS, tags.to_owned()), (detail::SCHEMA, "{}".to_owned())]);
        let source = layout::of_archive(&bytes, &crate::wire::source::Choice::default()).unwrap();
        assert_eq!(source.texts[0].details[detail::TAGS], tags);

        let manifest = files::unpack(&bytes, 9).unwrap().pop().unwrap().into_text().unwrap();
        if is_newer {
            let item = &yaml_rust2::YamlLoader::load_from_str(&manifest).unwrap()[0]["metadata"][0];
            let fields: Vec<_> = item.as_hash().unwrap().keys().map(|field| field.as_str().unwrap()).collect();
            assert_eq!(fields, ["appName", "dataId", "desc", "group", "type"]);
        } else {
            assert!(manifest.lines().all(|line| line.split(['=', '|']).count() == 2), "{manifest}");
        }
    }
}

#[test]
fn names_in_the_code_pages_of_windows_are_refused() {
    for raw in [b"\xc5\xe4\xd6\xc3", b"gr\x94\xe1"] {
        let mut bytes = zip_of(&[("G/a", b"a"), ("G/XXXX", b"a")]);
        while let Some(at) = bytes.windows(4).position(|four| four == b"XXXX") {
            bytes[at..at + 4].copy_from_slice(raw);
        }
        assert!(read(&bytes, 9).unwrap_err().message().contains("is not UTF-8; pack the files anew"));
    }
}

#[test]
fn what_is_no_configuration_is_named() {
    let manifest = b"metadata:\n- {dataId: a, group: G, desc: null}\n- {dataId: gone, group: G}\n";
    let archive = read(&zip_of(&[("G/a", b"1"), ("G/new", b"2"), (MANIFEST, manifest)]), 9).unwrap();
    assert_eq!(archive.unrecognized, ["Item not found in file: G/gone", "Item not found in metadata: G/new"]);
    assert_eq!(archive.configurations[0].details, [(detail::DESCRIPTION, String::new())]);
    assert_eq!(read(&zip_of(&[("G/a", b"1"), ("readme", b"2")]), 9).unwrap().unrecognized, ["readme"]);
}

#[test]
fn the_older_manifest_may_have_any_line_breaks() {
    let apps = b"G.a~yml.app=1\rG.b.app=2\r\nG.c.app=3\nG.d.app=4\r";
    let files = [("G/a.yml", &b"1"[..]), ("G/b", b"1"), ("G/c", b"1"), ("G/d", b"1"), (OLD_MANIFEST, apps)];
    let found = read(&zip_of(&files), 9).unwrap().configurations;
    assert_eq!(found.iter().map(|one| &*one.details[0].1).collect::<Vec<_>>(), ["1", "2", "3", "4"]);
}

#[test]
fn the_only_top_folder_is_a_group_or_lies_around_the_groups() {
    for (paths, expected) in [
        (["DEFAULT_GROUP/a", "DEFAULT_GROUP/bak/a"], "DEFAULT_GROUP/a"),
        (["shop/a.yml", "shop/bak/a.yml"], "shop/a.yml"),
        (["export/import.sh", "export/shop/a.yml"], "shop/a.yml"),
        (["export/compose.yml", "export/DEFAULT_GROUP/a"], "DEFAULT_GROUP/a"),
    ] {
        let found = read(&zip_of(&paths.map(|path| (path, &b"1"[..]))), 9).unwrap().configurations;
        assert_eq!(found.iter().map(|one| format!("{}/{}", one.group, one.data_id)).collect::<Vec<_>>(), [expected]);
    }
}

#[test]
fn large_damaged_and_odd_archives_are_refused() {
    let refusal = |bytes: &[u8]| read(bytes, 1).unwrap_err().message().to_owned();
    assert!(refusal(&zip_of(&[("G/a", &vec![b'a'; MAX_TEXT_BYTES + 1][..])])).contains("too large at G/a"));
    assert!(refusal(&zip_of(&["a", "b", "c", "d"].map(|name| (name, &b"1"[..])))).contains("may have 1 conf"));
    assert!(refusal(&zip_of(&[("G/a", b"\xff")])).contains("G/a in the archive is not UTF-8"));
    assert!(refusal(&export(true)[..100]).contains("can't be read"));
    assert!(refusal(&zip_of(&[(MANIFEST, "- ".repeat(100_000).as_bytes())])).contains("line 1 of"));
}

#[test]
fn a_link_is_never_taken_for_a_text() {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.add_symlink("G/link", "../H/a", SimpleFileOptions::default()).unwrap();
    let error = read(&zip.finish().unwrap().into_inner(), 9).unwrap_err();
    assert!(error.message().starts_with("G/link is a link"), "{error}");
}
