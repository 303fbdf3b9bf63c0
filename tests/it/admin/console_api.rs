//! Tests of `/v3/console`, the API that Nacos 3 has for its console. Like its scripts, they leave out the context path.

use nacre::internals::http::ROUTES;

use super::*;
use crate::cluster::trio::owned_by;
use crate::requests::{MULTIPART, multipart};
use crate::server::settled;
use crate::wait::wait_for_ok;

const TEXT: &str = "/v3/console/cs/config";
const SPACE: &str = "/v3/console/core/namespace";
const SERVICE: &str = "/v3/console/ns/service";
const INSTANCE: &str = "/v3/console/ns/instance";
const STATE: &str = "/v3/console/server/state";
const LOGIN: &str = "/v3/auth/user/login";
const KEY: &str = "namespaceId=dev&groupName=G&dataId=a";

fn script(server: SocketAddr) -> Tool {
    Tool { context: "", ..Tool::at(server) }
}

#[test]
fn namespaces_have_a_custom_id() {
    let server = Server::start(&[]);
    let (tool, exist) = (script(server.address()), format!("{SPACE}/exist"));
    assert_eq!(tool.data("GET", &exist, "customNamespaceId=dev"), false);
    assert_eq!(tool.data("POST", SPACE, "customNamespaceId=dev&namespaceName=Dev"), true);
    assert_eq!(tool.codes("POST", SPACE, "customNamespaceId=dev&namespaceName=Other"), (400, 22_002));
    assert_eq!(tool.codes("POST", SPACE, "customNamespaceId=a%20b&namespaceName=Other"), (400, 22_000));
    for (id, is_taken) in [("dev", true), ("public", true), ("", false), ("prod", false)] {
        assert_eq!(tool.data("GET", &exist, &format!("customNamespaceId={id}")), is_taken, "{id}");
    }
    assert_eq!(tool.codes("GET", &exist, "namespaceId=dev"), (400, 10_000));
    tool.data("PUT", SPACE, "namespaceId=dev&namespaceName=Development&namespaceDesc=new");
    let shown = tool.data("GET", SPACE, "namespaceId=dev");
    assert_has(&shown, &json!({"namespace": "dev", "namespaceShowName": "Development", "namespaceDesc": "new"}));

    tool.data("DELETE", SPACE, "namespaceId=dev");
    tool.data("POST", SPACE, "customNamespaceId=&namespaceName=Random");
    let ids = column(&tool.data("GET", &format!("{SPACE}/list"), ""), "namespace");
    assert_eq!((&ids[0], ids[1].as_str().map(str::len), &ids[2]), (&json!("public"), Some(36), &Value::Null));
}

#[test]
fn configurations_and_their_history_survive_a_kill() {
    let mut server = Server::start(&[]);
    let (tool, beta) = (script(server.address()), format!("{TEXT}/beta"));
    assert_eq!(tool.data("GET", TEXT, KEY), Value::Null);
    tool.data("POST", TEXT, &format!("{KEY}&content=one&type=yaml"));
    assert_eq!(tool.data("GET", &beta, KEY), Value::Null);
    tool.data("POST", TEXT, &format!("{KEY}&content=two&type=yaml&desc=second"));
    tool.with("betaIps", "10.0.0.1").data("POST", TEXT, &format!("{KEY}&content=three"));
    server.crash();

    let shown = tool.data("GET", TEXT, KEY);
    assert_has(&shown, &json!({"content": "two", "type": "yaml", "desc": "second", "groupName": "G"}));
    assert_eq!(tool.data("GET", &beta, KEY)["content"], "three");
    assert_eq!(tool.data("DELETE", &beta, KEY), true);
    assert_eq!(tool.data("GET", &beta, KEY), Value::Null);
    for (path, params, found) in [
        ("list", "dataId=&groupName=", json!(["a"])),
        ("list", "dataId=b*", json!([])),
        ("searchDetail", "configDetail=*w*", json!(["a"])),
        ("searchDetail", "configDetail=one", json!([])),
    ] {
        assert_eq!(tool.column(&format!("{TEXT}/{path}"), &format!("namespaceId=dev&{params}"), "dataId"), found);
    }
    let first = tool.column("/v3/console/cs/history/list", KEY, "id");
    let numbers = tool.with("User-Agent", "python-httpx2/2.0").column("/v3/console/cs/history/list", KEY, "id");
    assert_eq!(numbers[0].to_string(), first[0].as_str().unwrap());
    let id = shown["id"].as_str().unwrap();
    let with_context = Tool::at(server.address());
    for (path, twin, params) in [
        ("history/list", "history/list", KEY.to_owned()),
        ("history", "history", format!("{KEY}&nid={}", first[0].as_str().unwrap())),
        ("history/previous", "history/previous", format!("{KEY}&id={id}")),
        ("history/configs", "history/configs", "namespaceId=dev".into()),
        ("config/listener", "config/listener", KEY.into()),
        ("config/listener/ip", "listener", "ip=10.0.0.1".into()),
    ] {
        let expected = with_context.data("GET", &format!("/v3/admin/cs/{twin}"), &params);
        assert!(!expected.is_null(), "{twin}");
        assert_eq!(tool.data("GET", &format!("/v3/console/cs/{path}"), &params), expected, "{path}");
    }
    assert_eq!(tool.data("DELETE", &format!("{TEXT}/batchDelete"), &format!("ids={id}")), true);
    assert_eq!(tool.data("GET", TEXT, KEY), Value::Null);
}

#[test]
fn configurations_are_exported_imported_and_cloned() {
    let server = Server::start(&[]);
    let (tool, mut client) = (script(server.address()), server.client());
    tool.data("POST", SPACE, "customNamespaceId=dev&namespaceName=Dev");
    tool.data("POST", TEXT, "groupName=G&dataId=a&content=one");
    let archive = client.get(&format!("{TEXT}/export2?namespaceId=public&ids=")).unwrap().expect_ok("export").body;
    let mut post = |target: &str, content_type: &str, body: &[u8]| {
        let headers = [("Content-Type".to_owned(), content_type.to_owned())];
        client.send("POST", &format!("{TEXT}/{target}"), &headers, Some(body)).unwrap().json()
    };
    assert_eq!(post("import?namespaceId=dev", MULTIPART, &multipart(&archive))["data"]["succCount"], 1);

    let originals = json!([{"cfgId": tool.data("GET", TEXT, KEY)["id"], "dataId": "copy", "group": "H"}]).to_string();
    let mut clone = |query: &str| post(&format!("clone?{query}"), "application/json", originals.as_bytes());
    assert_eq!(clone("namespaceId=dev")["code"], 10_000);
    assert_eq!(clone("namespaceId=dev&targetNamespaceId=other")["code"], 22_001);
    assert_eq!(clone("namespaceId=dev&targetNamespaceId=")["data"]["succCount"], 1);
    assert_eq!(tool.data("GET", TEXT, "groupName=H&dataId=copy")["content"], "one");
    assert_eq!(tool.data("DELETE", TEXT, "groupName=H&dataId=copy"), true);
    assert_eq!(tool.column(&format!("{TEXT}/list"), "", "dataId"), json!(["a"]));
}

#[test]
fn services_and_instances_are_managed() {
    let server = Server::start(&[]);
    let (tool, list) = (script(server.address()), format!("{INSTANCE}/list"));
    assert_eq!(tool.codes("GET", &list, "serviceName=s"), (404, 20_004));
    assert_eq!(tool.data("POST", SERVICE, "serviceName=s&protectThreshold=0.5"), "ok");
    tool.data("PUT", SERVICE, "serviceName=s&protectThreshold=0.25");
    for (port, more) in [(1, "ephemeral=false"), (2, ""), (3, "")] {
        server.register("s", "127.0.0.1", port, more);
    }
    let checks = r#"clusterName=DEFAULT&checkPort=81&useInstancePort4Check=false&healthChecker={"type":"NONE"}"#;
    tool.data("PUT", &format!("{SERVICE}/cluster"), &format!("serviceName=s&{checks}"));
    let shown = tool.data("GET", SERVICE, "serviceName=s");
    assert_eq!(shown["protectThreshold"], 0.25);
    assert_eq!(shown["clusterMap"]["DEFAULT"]["healthyCheckPort"], 81);
    assert_eq!(tool.column(&format!("{SERVICE}/list"), "", "ipCount"), json!([3]));
    assert_eq!(tool.data("GET", &format!("{SERVICE}/subscribers"), "serviceName=s")["totalCount"], 0);
    assert_eq!(tool.data("GET", &format!("{SERVICE}/selector/types"), ""), json!(["label", "none"]));

    assert_eq!(tool.data("PUT", INSTANCE, "serviceName=s&ip=127.0.0.1&port=3&enabled=false"), "ok");
    let page = tool.data("GET", &list, "serviceName=s&pageNo=2&pageSize=2");
    assert_has(&page, &json!({"totalCount": 3, "pageNumber": 2, "pagesAvailable": 2}));
    assert_has(&page["pageItems"][0], &json!({"port": 3, "enabled": false}));
    assert_eq!(tool.codes("GET", &list, "serviceName=s&pageNo=0"), (400, 20_002));

    assert_eq!(tool.codes("DELETE", INSTANCE, "serviceName=s&ip=127.0.0.1&port=2&ephemeral=true"), (400, 20_002));
    for port in [1, 2] {
        assert_eq!(tool.data("DELETE", INSTANCE, &format!("serviceName=s&ip=127.0.0.1&port={port}")), "ok");
    }
    assert_eq!(tool.column(&list, "serviceName=s", "port"), json!([2, 3]), "only the persistent one has gone");
    assert_eq!(tool.codes("DELETE", SERVICE, "serviceName=s").0, 400);

    server.change("PUT", "/v1/ns/operator/switches?entry=overriddenServerStatus&value=READ_ONLY");
    assert_eq!(tool.codes("PUT", INSTANCE, "serviceName=s&ip=127.0.0.1&port=3&enabled=true"), (503, 30_000));
}

#[test]
fn only_two_apis_need_no_context_path_and_only_with_the_default_one() {
    let status = |server: &Server, target: &str| server.client().get(target).unwrap().status;
    let mut server = Server::start(&[]);
    for (target, expected) in [
        (STATE, 200),
        ("/nacos/v3/console/server/state", 404),
        ("/nacos/v3/console/server/state/", 404),
        ("/nacos/v3/console/core/namespace/list", 200),
        ("/v3/console/health/readiness/", 200),
        ("/v3/console/server/announcement?language=en-US", 200),
        ("/v3/console/server/announcement?language=xx", 400),
        ("/v3/console/server/guide", 200),
        ("/v3/auth/user/list", 200),
        ("/v3/admin/core/state", 404),
        ("/v3/consoles", 404),
        ("/v1/console/server/state", 404),
        ("/v3/console/../admin/core/state", 400),
        ("/v3/auth/%2e%2e/admin/core/state", 400),
    ] {
        assert_eq!(status(&server, target), expected, "{target}");
    }
    assert_eq!(script(server.address()).codes("GET", "/v3/console/nothing", ""), (404, 20_004));

    // A tool takes an answer to `STATE` for a sign of Nacos 3, so it gets none where it finds `/v1`.
    for (context, at_root) in [("/registry", [404; 2]), ("", [404, 200])] {
        server.kill9();
        server.configure(&format!("server.servlet.context-path={context}/\n"));
        server.spawn();
        wait_for_ok(PATIENCE, "the start", || {
            let answer = server.client().get(&format!("{context}/v3/console/health/readiness"));
            answer.map_err(|error| error.to_string())?.require_ok()
        });
        assert_eq!(status(&server, &format!("{context}{STATE}")), 404);
        assert_eq!([STATE, "/v3/auth/user/list"].map(|target| status(&server, target)), at_root);
    }
}

#[test]
fn each_guard_alone_protects_every_route_that_is_not_open() {
    for guard in ["enabled", "admin.enabled", "console.enabled"] {
        let site = Site::start_with(&format!("nacos.core.auth.{guard}=true\nnacre.auth.admin.password=nacos\n"), &[]);
        let nobody = script(site.server.address());
        let routes: Vec<_> = ROUTES.iter().filter(|route| route.path.starts_with("/v3/console/")).collect();
        assert!(routes.len() > 30);
        for route in routes {
            let is_open =
                ["/v3/console/server/", "/v3/console/health/"].iter().any(|open| route.path.starts_with(open));
            let usual = if is_open { 200 } else { 403 };
            let below_context = if route.path == STATE { 404 } else { usual };
            for (tool, expected) in [(&nobody, usual), (&Tool::at(site.server.address()), below_context)] {
                let status = tool.reply(route.method.as_str(), &route.path, "").0;
                assert_eq!(status, expected, "{guard}: {} {}", route.method, route.path);
            }
        }
        let state = nobody.reply("GET", STATE, "").1;
        assert_has(
            &state,
            &json!({"auth_enabled": "true", "login_page_enabled": "true", "auth_admin_request": "false"}),
        );

        // The use cases check the rights for each configuration.
        let admin = nobody.with("accessToken", &site.admin);
        let reader = nobody.with("accessToken", &site.user("reader", "pw", &[("dev:*:*", "r")]));
        admin.data("POST", TEXT, &format!("{KEY}&content=one"));
        admin.data("POST", TEXT, "groupName=G&dataId=a&content=secret");
        let id = admin.data("GET", TEXT, KEY)["id"].as_str().unwrap().to_owned();
        assert_eq!(reader.data("GET", TEXT, KEY)["content"], "one");
        assert_eq!(reader.column(&format!("{TEXT}/searchDetail"), "namespaceId=*", "namespaceId"), json!(["dev"]));
        for (method, path, params) in [
            ("GET", "cs/config", "groupName=G&dataId=a"),
            ("GET", "cs/config/list", ""),
            ("GET", "cs/config/searchDetail", "configDetail=secret"),
            ("GET", "cs/config/export2", ""),
            ("GET", "cs/history/configs", "namespaceId=public"),
            ("POST", "cs/config", &format!("{KEY}&content=two")),
            ("DELETE", "cs/config/batchDelete", &format!("ids={id}")),
            ("POST", "core/namespace", "customNamespaceId=new&namespaceName=New"),
            ("POST", "ns/service", "namespaceId=dev&serviceName=s"),
        ] {
            assert_eq!(reader.codes(method, &format!("/v3/console/{path}"), params), (403, 10_001), "{guard}: {path}");
        }
    }
}

/// Runs the usual start-up script for Nacos 3 against a node with the admin password `chosen`.
fn set_up(server: SocketAddr) -> Tool {
    wait_for_ok(PATIENCE, "a ready node", || {
        Client::new(server).get("/v3/console/health/readiness").map_err(|error| error.to_string())?.require_ok()
    });
    assert!(server.fetch("/").text().contains("Nacos"));
    let tool = script(server);
    assert_eq!(tool.codes("POST", "/v3/auth/user/admin", "password=other"), (200, 409));
    let (status, login) = tool.reply("POST", LOGIN, "username=nacos&password=chosen");
    assert_eq!(status, 200, "{login}");
    assert_eq!(tool.reply("POST", LOGIN, "username=nacos&password=other").0, 403);
    tool.with("accessToken", login["accessToken"].as_str().unwrap())
}

#[test]
fn a_start_up_script_ends() {
    let mut server = Server::prepared(&[], "");
    server.set_variable("NACOS_AUTH_ENABLE", "true");
    server.set_variable("NACRE_AUTH_ADMIN_PASSWORD", "chosen");
    server.spawn();
    assert_eq!(set_up(server.address()).data("POST", SPACE, "customNamespaceId=dev&namespaceName=Dev"), true);

    let open = Server::start(&[]);
    assert!(open.fetch("/").text().contains("Nacos"));
    assert_eq!(script(open.address()).reply("GET", STATE, "").1["login_page_enabled"], "false");
}

#[test]
fn a_script_sets_up_a_new_cluster_through_any_member() {
    let mut trio = Trio::stopped(&PROPERTIES.replace("password=nacos", "password=chosen"));
    trio.servers.iter_mut().for_each(Server::spawn);
    let [first, second, third] = trio.addresses().map(|address| thread::spawn(move || set_up(address)));
    let [first, second, third] = [first, second, third].map(|script| script.join().unwrap());
    settled(&trio.addresses());
    first.data("POST", SPACE, "customNamespaceId=dev&namespaceName=Dev");
    assert_eq!(second.data("GET", &format!("{SPACE}/exist"), "customNamespaceId=dev"), true);
    second.data("POST", TEXT, &format!("{KEY}&content=one"));
    assert_eq!(third.data("GET", TEXT, KEY)["content"], "one");

    let nodes = |params: &str| column(&first.data("GET", "/v3/console/core/cluster/nodes", params), "address");
    assert_eq!(nodes(""), json!(trio.addresses()));
    assert_eq!(nodes(&format!("keyword={}", third.server)), json!([third.server]));

    // The first member forwards these changes to the third.
    let service = format!("serviceName={}", owned_by(2, 3, "s"));
    let instance = format!("{service}&ip=127.0.0.1&port=1");
    Tool { context: "/nacos", ..third.clone() }.data(
        "POST",
        "/v3/admin/ns/instance",
        &format!("{instance}&ephemeral=false"),
    );
    first.data("PUT", INSTANCE, &format!("{instance}&weight=3"));
    assert_eq!(first.column(&format!("{INSTANCE}/list"), &service, "weight"), json!([3.0]));
    first.data("DELETE", INSTANCE, &instance);
    assert_eq!(first.column(&format!("{INSTANCE}/list"), &service, "weight"), json!([]));
}
