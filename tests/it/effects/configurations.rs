//! Stories about changes of configurations, and about the namespace of any change.

use std::io::{Cursor, Write as _};

use hyper::Method;
use serde_json::{Value, json};

use super::Nodes;
use crate::grpc::client::Client;
use crate::requests::Requests;
use crate::server::Server;

/// The MD5 of `1`, and that of the empty text.
const MD5_OF_1: &str = "c4ca4238a0b923820dcc509a6f75849b";
const MD5_OF_NOTHING: &str = "d41d8cd98f00b204e9800998ecf8427e";

fn shown(server: &Server, namespace: &str, name: &str) -> Value {
    server.fetch(&format!("/v3/admin/cs/config?namespaceId={namespace}&groupName=G&dataId={name}")).json()["data"]
        .clone()
}

pub(super) fn a_checksum_needs_its_text(nodes: &Nodes<'_>) {
    for (number, path) in ["/v1/cs/configs", "/v2/cs/config", "/v3/admin/cs/config"].into_iter().enumerate() {
        let key = format!("group=G&groupName=G&dataId=cas{number}");
        let publish = |more: &str| nodes.next().ask("POST", &format!("{path}?{key}&{more}")).status == 200;
        let remove = || nodes.next().change("DELETE", &format!("{path}?{key}"));
        for placeholder in ["0", &"0".repeat(32), MD5_OF_NOTHING] {
            assert!(publish(&format!("content=1&casMd5={placeholder}")), "{path} {placeholder}");
            assert!(!publish(&format!("content=2&casMd5={placeholder}")), "{path} {placeholder}");
            remove();
        }
        assert!(!publish(&format!("content=2&casMd5={MD5_OF_1}")), "{path}");
        let by_header = nodes.next().ask_with("POST", &format!("{path}?{key}&content=2"), &[("casMd5", MD5_OF_1)]);
        by_header.expect_refusal(500, "Cas publish fail");
        assert_eq!(nodes.next().configuration(&format!("cas{number}")).status, 404);
        assert!(publish("content=1") && publish(&format!("content=3&tag=new&casMd5={MD5_OF_1}")), "{path}");
        assert!(publish(&format!("content=2&casMd5={MD5_OF_1}")) && !publish(&format!("content=4&casMd5={MD5_OF_1}")));
    }
}

pub(super) fn a_deletion_obeys_its_checksum(nodes: &Nodes<'_>) {
    let gray = ["/v1/cs/variants?grayName=tag_a&", "/v3/admin/cs/config/gray?grayName=tag_a&", "/v1/cs/configs?tag=a&"];
    let whole = ["/v1/cs/configs?", "/v2/cs/config?", "/v3/admin/cs/config?"];
    for (path, variant) in whole.map(|path| (path, "")).into_iter().chain(gray.map(|path| (path, "&tag=a"))) {
        let key = "group=G&groupName=G&dataId=removed";
        let remove = |md5: &str| nodes.next().ask("DELETE", &format!("{path}{key}&casMd5={md5}"));
        nodes.next().change("POST", &format!("/v1/cs/configs?{key}&content=1{variant}"));
        for wrong in ["0", MD5_OF_NOTHING, &"a".repeat(32)] {
            remove(wrong).expect_refusal(500, "Cas publish fail");
        }
        assert_eq!(nodes.next().configuration(&format!("removed{variant}")).text(), "1", "{path}");
        remove(MD5_OF_1).expect_ok(path);
        assert_eq!(nodes.next().configuration(&format!("removed{variant}")).status, 404, "{path}");
        remove(MD5_OF_1).expect_refusal(500, "Cas publish fail");
    }
}

#[tokio::test]
async fn a_checksum_needs_its_text_over_grpc() {
    let (_server, port) = Server::with_grpc(&[], "");
    let mut client = Client::connect(port).await;
    let publication = |md5| json!({"dataId": "a", "group": "G", "content": "1", "casMd5": md5});
    assert_eq!(client.request("ConfigPublishRequest", publication(MD5_OF_1)).await.1["resultCode"], 500);
    client.succeed("ConfigPublishRequest", publication("0")).await;
}

fn archive(files: &[(&str, &str)]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in files {
        zip.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(text.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

pub(super) fn a_change_of_the_text_keeps_the_details(nodes: &Nodes<'_>) {
    const KEY: &str = "group=G&dataId=rules.xml";
    let post = |path: &str, more: &str| nodes.next().change("POST", &format!("/v1/cs/{path}?{KEY}&{more}"));
    let now = || {
        let found = shown(nodes.next(), "", "rules.xml");
        ["content", "type", "desc", "configTags"].map(|name| found[name].as_str().unwrap_or("-").to_owned()).join(" ")
    };
    let roll_back = || {
        let history = nodes.next().fetch_json(&format!("/v1/cs/history?search=accurate&{KEY}"));
        post("history/rollback", &format!("nid={}", history["pageItems"][0]["id"].as_str().unwrap()));
    };
    let import =
        |bytes: &[u8]| nodes.next().upload("/v1/cs/configs?import=true&policy=OVERWRITE", bytes).expect_ok("import");
    post("configs", "content=1&type=yaml&desc=first");
    post("configs", "content=2&type=json&desc=limits&config_tags=a");
    roll_back();
    assert_eq!(now(), "1 json limits a");
    post("configs", "content=3");
    assert_eq!(now(), "3 text - a");
    roll_back();
    assert_eq!(now(), "1 json limits a");

    import(&archive(&[("G/rules.xml", "4")]));
    assert_eq!(now(), "4 json limits a");
    import(b"INSERT INTO config_info (data_id, group_id, content) VALUES ('rules.xml', 'G', '5');");
    assert_eq!(now(), "5 json limits a");
    let manifest = "metadata:\n- dataId: rules.xml\n  group: G\n  type: yaml\n  desc: ''\n";
    import(&archive(&[("G/rules.xml", "6"), (".metadata.yml", manifest)]));
    assert_eq!(now(), "6 yaml - a");

    post("variants", "content=7&betaIps=10.0.0.1&desc=gray");
    post("variants/promote", "grayName=beta");
    assert_eq!(now(), "7 yaml gray a");
    post("variants", "content=8&betaIps=10.0.0.1&desc=gray&config_tags=a");
    post("configs", "content=9&type=json&desc=later&config_tags=b");
    let outdated = nodes.next().ask("POST", &format!("/v1/cs/variants/promote?{KEY}&grayName=beta&casMd5={MD5_OF_1}"));
    outdated.expect_refusal(500, "Cas publish fail");
    post("variants/promote", "grayName=beta");
    assert_eq!(now(), "8 json later b");
}

#[test]
fn every_change_refuses_a_second_namespace() {
    let server = Server::start(&[]);
    let is_about_one = |path: &str| {
        ["/ns/instance", "/ns/service", "/ns/cluster", "/ns/health", "/cs/", "/namespace", "/journal"]
            .iter()
            .any(|part| path.contains(part))
    };
    // Heartbeats change nothing, members send no parameters, and the others have their namespace in the body or none.
    let others = [
        "/beat",
        "/checksum",
        "/status",
        "/listener",
        "/plan",
        "/change-sets",
        "/source",
        "/audience",
        "/syntax",
        "/doubt",
    ];
    let mut count = 0;
    for route in nacre::internals::http::ROUTES.iter().filter(|route| route.method != Method::GET) {
        if is_about_one(&route.path)
            && !others.iter().any(|end| route.path.ends_with(end))
            && !route.path.contains("/ops/")
        {
            let answer = server.ask(route.method.as_str(), &format!("{}?ids=1&tenant=dev&namespace=qa", route.path));
            assert!(
                answer.status == 400 && answer.text().contains("namespace"),
                "{} {}: {}",
                route.method,
                route.path,
                answer.text()
            );
            count += 1;
        }
    }
    assert!(count > 60, "{count}");
}

#[test]
fn a_change_stays_in_the_namespace_that_it_names() {
    let server = Server::start(&[]);
    server.publish("a", "live");
    for (path, own, other) in [
        ("/v1/cs/configs", "tenant", "namespaceId"),
        ("/v2/cs/config", "namespaceId", "tenant"),
        ("/v3/console/cs/config", "namespaceId", "namespace"),
        ("/v1/ns/instance", "namespaceId", "tenant"),
    ] {
        let target = format!("{path}?group=G&groupName=G&dataId=a&content=test&serviceName=s&ip=127.0.0.2&port=1");
        for method in ["POST", "DELETE"] {
            server.ask(method, &format!("{target}&{other}=dev")).expect_refusal(400, &format!("from {own}"));
            server.change(method, &format!("{target}&{own}=dev&{other}=dev"));
            server.change(method, &format!("{target}&{own}=dev&{other}="));
        }
    }
    assert_eq!((&*server.configuration("a").text(), server.listed("G@@s")), ("live", Ok(Vec::new())));
    server.change("POST", "/v1/cs/configs?group=G&dataId=b&content=1&namespaceId=public");
    let of_node_js = "/v1/ns/instance?serviceName=s&ip=127.0.0.2&port=1&tenant=default";
    server.ask_with("PUT", of_node_js, &[("User-Agent", "Nacos-Java-Client")]).expect_ok("a library's registration");

    server.change("POST", "/v3/console/core/namespace?namespaceId=qa&namespaceName=Tests");
    server.change("GET", "/v3/admin/core/namespace?namespaceId=qa");
    server
        .ask("POST", "/v3/admin/core/namespace?customNamespaceId=x&namespaceName=X")
        .expect_refusal(400, "from namespaceId");
}

#[test]
fn a_request_by_ids_only_reaches_the_namespace_that_it_names() {
    let server = Server::start(&[]);
    server.change("POST", "/v1/console/namespaces?customNamespaceId=dev&namespaceName=dev");
    for route in ["/v1/cs/configs?delType=ids&", "/v3/admin/cs/config/batch?", "/v3/console/cs/config/batchDelete?"] {
        for (named, left) in
            [("tenant=dev", [true, false]), ("namespaceId=public", [false, true]), ("tenant=", [false; 2])]
        {
            let ids = ["public", "dev"].map(|namespace| {
                server.change(
                    "POST",
                    &format!("/v1/cs/configs?tenant={namespace}&group=G&dataId=in-{namespace}&content=1"),
                );
                shown(&server, namespace, &format!("in-{namespace}"))["id"].to_string().replace('"', "")
            });
            let export = server.change("GET", &format!("/v1/cs/configs?export=true&ids={}&{named}", ids.join(",")));
            let export = zip::ZipArchive::new(Cursor::new(export.body)).unwrap();
            assert_eq!(["G/in-public", "G/in-dev"].map(|name| export.index_for_name(name).is_none()), left, "{named}");
            server.change("DELETE", &format!("{route}ids={}&{named}", ids.join(",")));
            let exists = |namespace| shown(&server, namespace, &format!("in-{namespace}")).is_object();
            assert_eq!(["public", "dev"].map(exists), left, "{route}{named}");
        }
    }
}

#[test]
fn a_dump_gives_the_public_text_that_clients_have_read() {
    let server = Server::start(&[]);
    for (key_column, key, date_of_empty, read) in [
        ("", "", "2020-01-01 00:00:00", "empty"),
        (", encrypted_data_key", ", ''", "2026-01-01 00:00:00", "empty"),
        (", encrypted_data_key", ", ''", "2020-01-01 00:00:00", "named"),
    ] {
        let dump = format!(
            "INSERT INTO config_info (data_id, group_id, content, tenant_id, gmt_modified{key_column}) VALUES\n\
             ('a', 'G', 'empty', '', '{date_of_empty}'{key}),\n('a', 'G', 'named', 'public', '2023-01-01 00:00:00'{key});\n"
        );
        let report = server.upload("/v1/cs/configs?import=true&policy=OVERWRITE", dump.as_bytes()).text();
        assert!(report.contains("is left out, because clients of Nacos read the other text"), "{report}");
        assert_eq!(server.configuration("a").text(), read, "{dump}");
    }
}
