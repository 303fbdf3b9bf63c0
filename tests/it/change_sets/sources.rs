//! Tests of the sources of `nacre configs`, of bad input, and of `pull`.

use std::io::Cursor;
use std::os::unix::fs::symlink;
use std::time::Duration;

use super::*;
use crate::files::pack;
use crate::requests::send_raw;
use crate::store_tools::transfer;

pub(super) const DUMP: &str = r"INSERT INTO `config_info` (`id`, `data_id`, `group_id`, `content`, `md5`, `tenant_id`, `type`) VALUES
(1, 'shop.yml', 'G', '# 商店\r\nname: \'corner\'', 'stale', '', 'yaml'),
(2, 'shop.yml', 'G', 'name: test', NULL, 'dev', 'yaml');
INSERT INTO `tenant_info` (`tenant_id`, `tenant_name`) VALUES ('dev', 'Development');
INSERT INTO `users` (`username`, `password`) VALUES ('operator', 'hash');
";
pub(super) const DUMPED: &str = "# 商店\r\nname: 'corner'";

#[test]
fn a_dump_brings_its_namespaces_or_goes_to_the_one_that_is_named() {
    let (server, folder) = (Server::start(&[]), Folder::of(&[("dump.sql", DUMP)]));
    let dump = folder.file("dump.sql");
    let other = Server::start(&["--preload", folder.path()]);
    create_namespace(&server, "prod");
    configs(&server, &["apply", &dump, "--yes", "--namespace", "prod"])
        .is(2, &["dev (Development), public", "--from-namespace"]);
    configs(&server, &["apply", &dump, "--yes", "--namespace", "prod", "--from-namespace", "dev"]).is(0, &["1 new"]);
    assert_eq!(["prod/G/shop.yml", "dev/G/shop.yml"].map(|key| text(&server, key)), [Some("name: test".into()), None]);
    configs(&server, &["apply", &dump, "--yes"]).is(0, &["+ namespace dev", "not taken over: operator"]);
    assert_eq!(text(&server, "/G/shop.yml").unwrap(), DUMPED);
    assert!(server.fetch("/v1/console/namespaces").text().contains("Development"));
    configs(&server, &["diff", folder.path()]).is(0, &["2 unchanged"]);
    ["/G/stray", "dev/G/stray", "prod/G/stray"].iter().for_each(|key| publish_key(&server, key, &[("content", "1")]));
    for source in [&dump, &format!("http://{}", other.address())] {
        let pruning = ["diff", source, "--from-namespace", "dev", "--only", "stray", "--prune"];
        configs(&server, &pruning).is(1, &["- dev/G/stray", "1 removed"]);
    }
    configs(&server, &["diff", &dump, "--namespace", "", "--prune"]).is(2, &["it is blank"]);
}

#[test]
fn what_pull_writes_gives_another_server_the_same_texts_and_details() {
    let (server, other, folder) =
        (Server::start(&[]), Server::start(&[]), Folder::of(&[("G/gone", "x"), ("README.md", "x")]));
    let details = [
        ("type", "toml"),
        ("desc", "a \"b\": c"),
        ("config_tags", "x,y"),
        ("appName", "shop"),
        ("encryptedDataKey", "k"),
    ];
    publish_key(&server, "/G/.odd:名", &[&details[..], &[("content", "\u{feff}a = 1\r\n")]].concat());
    publish_key(&server, "/G/plain.yml", &[("content", "a: 1\n")]);
    configs(&server, &["pull", folder.path()]).is(0, &["2 new", "the server has no G/gone"]);
    configs(&server, &["pull", folder.path(), "--only", "plain*"]).is(0, &["1 unchanged"]);
    folder.write("G/plain.yml", "my edit");
    configs(&server, &["pull", folder.path()]).is(2, &["--yes"]);
    folder.write("src/Main.java", "x");
    configs(&server, &["pull", folder.path(), "--prune", "--yes"]).is(0, &["1 changed, 1 removed"]);
    fs::remove_file(folder.file("src/Main.java")).unwrap();
    assert!(Path::new(&folder.file("README.md")).exists());
    configs(&server, &["diff", folder.path(), "--prune"]).is(0, &["2 unchanged"]);
    configs(&other, &["apply", folder.path(), "--yes"]).is(0, &["2 new"]);
    configs(&other, &["diff", &format!("http://{}", server.address()), "--prune"]).is(0, &["2 unchanged"]);
    assert_eq!(text(&other, "/G/.odd:名").unwrap(), "\u{feff}a = 1\r\n");

    let manifest = fs::read_to_string(folder.file(".metadata.yml")).unwrap();
    folder.write(".metadata.yml", manifest.replace("x,y", ""));
    configs(&other, &["apply", folder.path(), "--yes", "--texts"]).is(0, &[r#"config_tags: "x,y" -> """#]);
    configs(&other, &["diff", folder.path()]).is(0, &[]);
}

#[test]
fn chosen_keys_come_back_from_a_backup_and_a_merge_brings_no_change_sets() {
    let (mut server, folder) = (Server::start(&[]), Folder::of(&[("G/a", "1"), ("G/b", "1")]));
    configs(&server, &["apply", folder.path(), "--yes", "--message", "saved"]).is(0, &[]);
    let backup = Folder::of(&[]);
    transfer(&server, &["export"], backup.file("saved"));
    ["/G/a", "/G/b"].iter().for_each(|key| publish_key(&server, key, &[("content", "2")]));
    configs(&server, &["apply", &backup.file("saved"), "--only", "G/a", "--yes"]).is(0, &["1 changed"]);
    assert_eq!(["/G/a", "/G/b"].map(|key| text(&server, key).unwrap()), ["1", "2"]);

    server = Server::start(&[]);
    configs(&server, &["apply", Folder::of(&[("G/c", "1")]).path(), "--yes", "--message", "own"]).is(0, &[]);
    server.term();
    transfer(&server, &["import", "--merge"], backup.file("saved"));
    server.restart();
    assert!(!configs(&server, &["log"]).is(0, &["own"]).out.contains("saved"));
}

#[test]
fn a_packed_group_keeps_its_name_beside_a_subfolder_and_an_outer_folder_is_dropped() {
    let (server, folder) = (Server::start(&[]), Folder::of(&[]));
    for paths in [["G/a.yml", "G/bak/a.yml"], ["outer/G/a.yml", "outer/README.md"]] {
        folder.write("texts.zip", pack(zip::CompressionMethod::Deflated, paths.map(|path| (path, "a: 1"))));
        configs(&server, &["diff", &folder.file("texts.zip")])
            .is(1, &["+ public/G/a.yml", "Plan: 1 new", "is left out"]);
    }
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    zip.add_symlink("G/link", "../secret", zip::write::SimpleFileOptions::default()).unwrap();
    folder.write("texts.zip", zip.finish().unwrap().into_inner());
    configs(&server, &["diff", &folder.file("texts.zip")]).is(2, &["G/link is a link"]);
}

#[test]
fn bad_input_names_its_place_and_changes_nothing() {
    let (server, outside) = (Server::start(&[]), Folder::of(&[("secret", "x")]));
    let cases: [(&str, &[u8], i32, &str); 6] = [
        ("G/bad.yml", b"a: 1\nb: !abc\n", 1, "G/bad.yml: line 2"),
        ("G/gbk.yml", b"a: 1\nb: \xc5\xe4\n", 2, "G/gbk.yml, line 2"),
        ("G/empty", b"", 1, "G/empty: the text is blank"),
        ("G/a b", b"1", 1, "G/a b: invalid dataId"),
        ("G/large", &vec![b'a'; (8 << 20) + 1], 2, "G/large is too large"),
        ("G/link", b"", 2, "G/link is a link that leaves the folder"),
    ];
    for (name, bytes, code, said) in cases {
        let folder = Folder::of(&[("G/good", "1")]);
        if name == "G/link" {
            symlink(outside.file("secret"), folder.file(name)).unwrap()
        } else {
            folder.write(name, bytes)
        }
        configs(&server, &["check", folder.path()]).is(code, &[said]);
        configs(&server, &["apply", folder.path(), "--yes"]).is(2, &[said]);
    }
    let folder = Folder::of(&[("loose.yml", "a: [\n"), ("cut.sql", &DUMP[..DUMP.find("name: test").unwrap()])]);
    configs(&server, &["apply", &folder.file("cut.sql"), "--yes"]).is(2, &["cut.sql, line "]);
    configs(&server, &["apply", folder.path(), "--yes", "--prune"]).is(2, &["GROUP/DATAID", "--group"]);
    let loose = ["apply", &folder.file("loose.yml"), "--yes", "--group", "G", "--no-check"];
    configs(&server, &[&loose[..], &["--namespace", "prdo"]].concat()).is(2, &["no namespace prdo"]);
    configs(&server, &[&loose[..], &["--only", "nothing"]].concat()).is(2, &["--only"]);
    let repository = Folder::of(&[(".gitmodules", "[submodule \"x\"]\n\tpath = prod/SHARED\n"), ("prod/G/a", "1")]);
    fs::create_dir(repository.file("prod/SHARED")).unwrap();
    configs(&server, &["apply", &repository.file("prod"), "--yes", "--prune"])
        .is(2, &["submodule prod/SHARED is empty"]);
    configs(&server, &["log"]).is(0, &["no change sets"]);
    configs(&server, &loose).is(0, &["warning: line"]);

    symlink(outside.path(), folder.file("G")).unwrap();
    configs(&server, &["pull", folder.path(), "--yes"]).is(2, &["G is a link that leaves the folder"]);
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
}

#[test]
fn a_large_source_waits_in_its_socket_for_the_one_before_it() {
    let (server, size) = (Server::start(&[]), 3 << 20);
    let head = "POST /nacos/v1/cs/plan HTTP/1.1\r\nHost: nacre\r\nExpect: 100-continue\r\nContent-Length:";
    let begin = || send_raw(server.address(), Some(Duration::from_secs(60)), &format!("{head} {size}\r\n\r\n"));
    let first = begin();
    assert_eq!(first.peek(&mut [0]).unwrap(), 1, "the node asks for the body");
    let second = begin();
    configs(&server, &["diff", Folder::of(&[("G/small", "1")]).path()]).is(1, &["1 new"]);
    second.set_nonblocking(true).unwrap();
    assert_eq!(second.peek(&mut [0]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    second.set_nonblocking(false).unwrap();
    drop(first);
    assert_eq!(BufReader::new(second).lines().next().unwrap().unwrap(), "HTTP/1.1 100 Continue");
}
