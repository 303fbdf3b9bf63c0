//! Tests of what the tools of Nacos 3.x use: `/v3/admin/cs`, `/v3/admin/core`, `/v3/console` and `/v3/auth`.

mod console_api;
mod node;
mod transfer;

use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::auth::{PROPERTIES, Site};
use crate::client::{Client, form};
use crate::cluster::trio::Trio;
use crate::newer_naming::column;
use crate::requests::{FORM, Requests};
use crate::server::Server;
use crate::wait::{wait_for_condition, wait_for_value, wait_until};

const PATIENCE: Duration = Duration::from_secs(60);
const CONFIG: &str = "/v3/admin/cs/config";
const NAMESPACE: &str = "/v3/admin/core/namespace";
/// The MD5 of the text `one`.
const MD5_OF_ONE: &str = "f97c5d29941bfb1b2fdab0874906ab82";

/// Sends requests as the maintainer client does, with the token in a header and a form for `POST` and `PUT`.
#[derive(Clone)]
struct Tool {
    server: SocketAddr,
    context: &'static str,
    headers: Vec<(String, String)>,
}

impl Tool {
    fn at(server: SocketAddr) -> Self {
        Self { server, context: "/nacos", headers: Vec::new() }.with("Content-Type", FORM)
    }

    fn with(&self, name: &str, value: &str) -> Self {
        Self { headers: [&self.headers[..], &[(name.into(), value.into())]].concat(), ..*self }
    }

    /// Returns the status and the body of the answer.
    fn reply(&self, method: &str, path: &str, params: &str) -> (u16, Value) {
        let body = matches!(method, "POST" | "PUT").then_some(params.as_bytes());
        let target = format!("{}{path}?{}", self.context, if body.is_some() { "" } else { params });
        let answer = Client::new(self.server).send(method, &target, &self.headers, body).unwrap();
        (answer.status, serde_json::from_slice(&answer.body).unwrap_or_else(|_| answer.text().into()))
    }

    /// Returns the data of an answer, which must be a success.
    fn data(&self, method: &str, path: &str, params: &str) -> Value {
        let (status, body) = self.reply(method, path, params);
        assert_eq!((status, &body["code"]), (200, &json!(0)), "{method} {path} {params}: {body}");
        body["data"].clone()
    }

    /// Returns the status and the code of an answer.
    fn codes(&self, method: &str, path: &str, params: &str) -> (u16, u64) {
        let (status, body) = self.reply(method, path, params);
        (status, body["code"].as_u64().unwrap_or_default())
    }

    /// Returns one field of each item on a page.
    fn column(&self, path: &str, params: &str, field: &str) -> Value {
        column(&self.data("GET", path, params)["pageItems"], field)
    }
}

fn assert_has(found: &Value, wanted: &Value) {
    for (name, value) in wanted.as_object().unwrap() {
        assert_eq!(found.get(name), Some(value), "{name} in {found}");
    }
}

#[test]
fn a_configuration_is_published_found_and_removed() {
    let server = Server::start(&[]);
    let (tool, key) = (Tool::at(server.address()), "namespaceId=public&groupName=G&dataId=a.yaml");
    assert_eq!(tool.codes("GET", CONFIG, key), (404, 20_004));
    let details = "type=yaml&desc=first&configTags=x,y&appName=shop&srcUser=script";
    assert_eq!(tool.data("POST", CONFIG, &format!("{key}&content=one&{details}")), true);
    tool.data("POST", CONFIG, "groupName=H&dataId=b&content=two");
    tool.data("POST", CONFIG, "namespaceId=dev&groupName=G&dataId=c&content=three");
    assert_eq!(tool.reply("GET", "/v1/cs/configs", "group=G&dataId=a.yaml"), (200, json!("one")));
    let shown = tool.data("GET", CONFIG, key);
    assert_has(
        &shown,
        &json!({"namespaceId": "public", "groupName": "G", "dataId": "a.yaml", "md5": MD5_OF_ONE, "type": "yaml",
            "appName": "shop", "content": "one", "desc": "first", "configTags": "x,y", "encryptedDataKey": "",
            "createUser": "script", "createIp": "127.0.0.1", "modifyTime": shown["createTime"].as_u64().unwrap()}),
    );

    for (params, found) in [
        ("", json!(["a.yaml", "b"])),
        ("namespaceId=*", json!(["c", "a.yaml", "b"])),
        ("dataId=*.yaml", json!(["a.yaml"])),
        ("dataId=*.yaml&search=accurate", json!([])),
        ("groupName=H&dataId=&type=&search=accurate", json!(["b"])),
        ("configDetail=*w*", json!(["b"])),
        ("type=yaml", json!(["a.yaml"])),
        ("configTags=y", json!(["a.yaml"])),
        ("appName=shop", json!(["a.yaml"])),
        ("pageNo=2&pageSize=1", json!(["b"])),
    ] {
        assert_eq!(tool.column("/v3/admin/cs/config/list", params, "dataId"), found, "{params}");
    }
    assert_eq!(column(&tool.data("GET", "/v3/admin/cs/history/configs", "namespaceId=dev"), "groupName"), json!(["G"]));
    for (method, path, params, codes) in [
        ("GET", "", "group=G&dataId=a.yaml", (400, 10_000)),
        ("POST", "", key, (400, 10_000)),
        ("GET", "/list", "pageSize=0", (400, 20_002)),
        ("GET", "/list", "search=fuzzy", (400, 20_002)),
        ("DELETE", "/batch", "", (400, 10_000)),
        ("DELETE", "/batch", "ids=1,x", (400, 20_002)),
    ] {
        assert_eq!(tool.codes(method, &format!("{CONFIG}{path}"), params), codes, "{method} {path} {params}");
    }

    let (next, beta) = (format!("{key}&content=next"), "/v3/admin/cs/config/beta");
    tool.with("betaIps", "10.0.0.7").data("POST", CONFIG, &next);
    let gray = tool.data("GET", beta, key);
    assert_has(&gray, &json!({"content": "next", "grayName": "beta"}));
    assert_eq!(serde_json::from_str::<Value>(gray["grayRule"].as_str().unwrap()).unwrap()["expr"], "10.0.0.7");
    assert_eq!(tool.data("DELETE", beta, key), true);
    assert_eq!(tool.codes("GET", beta, key), (404, 20_004));
    assert_eq!(tool.with("casMd5", "0").codes("POST", CONFIG, &next), (500, 20_005));
    tool.with("casMd5", MD5_OF_ONE).data("POST", CONFIG, &next);

    let (id, numbers) = (shown["id"].as_str().unwrap(), tool.column("/v3/admin/cs/history/list", key, "id"));
    assert_eq!(
        tool.column("/v3/admin/cs/history/list", key, "publishType"),
        json!(["formal", "gray", "gray", "formal"])
    );
    let entry = tool.data("GET", "/v3/admin/cs/history", &format!("{key}&nid={}", numbers[0].as_str().unwrap()));
    assert_has(&entry, &json!({"content": "one", "opType": "U         ", "publishType": "formal", "groupName": "G"}));
    assert_eq!(tool.data("GET", "/v3/admin/cs/history/previous", &format!("{key}&id={id}")), entry);
    assert_eq!(tool.codes("GET", "/v3/admin/cs/history", &format!("{key}&nid=1")), (404, 20_004));

    assert_eq!(tool.data("DELETE", "/v3/admin/cs/config/batch", &format!("ids={id},1")), true);
    assert_eq!(tool.data("DELETE", CONFIG, "groupName=H&dataId=b"), true);
    assert_eq!(tool.column("/v3/admin/cs/config/list", "namespaceId=*", "dataId"), json!(["c"]));
}

#[test]
fn every_member_shows_what_was_changed_at_another() {
    let trio = Trio::start("");
    let [first, second, third] = trio.addresses().map(Tool::at);
    let key = "groupName=G&dataId=a";
    wait_for_value(PATIENCE, "the first publication", 200, || {
        first.reply("POST", CONFIG, &format!("{key}&content=one")).0
    });
    let dev = "namespaceId=dev&namespaceName=Dev&namespaceDesc=new";
    assert_eq!(first.data("POST", NAMESPACE, dev), true);
    assert_eq!(second.codes("POST", NAMESPACE, dev), (400, 22_002));
    assert_eq!(second.codes("POST", NAMESPACE, "namespaceId=a.b&namespaceName=Dev"), (400, 22_000));
    assert_eq!(second.data("PUT", NAMESPACE, "namespaceId=dev&namespaceName=Test"), true);
    // A busy member may fail to catch up in time, and then shows what it has.
    let shows = |tool: &Tool, path: &str, params: &str, part: &str, wanted: Value| {
        wait_until(PATIENCE, path, || {
            let (_, body) = tool.reply("GET", path, params);
            if body["data"].pointer(part) == Some(&wanted) { Ok(()) } else { Err(body.to_string()) }
        });
    };
    let list = json!([
        {"namespace": "public", "namespaceShowName": "public", "namespaceDesc": "Default Namespace", "quota": 200,
            "configCount": 1, "type": 0},
        {"namespace": "dev", "namespaceShowName": "Test", "namespaceDesc": null, "quota": 200, "configCount": 0,
            "type": 1},
    ]);
    shows(&third, "/v3/admin/core/namespace/list", "", "", list.clone());
    assert_eq!(third.data("GET", NAMESPACE, "namespaceId=public"), list[0]);
    assert_eq!(third.data("GET", "/v3/admin/core/namespace/check", "namespaceId=dev"), 1);
    assert_eq!(third.data("DELETE", NAMESPACE, "namespaceId=dev"), true);
    shows(&first, "/v3/admin/core/namespace/check", "namespaceId=dev", "", json!(0));
    shows(&third, CONFIG, key, "/content", json!("one"));
    assert_eq!(third.data("POST", NAMESPACE, "namespaceName=Random"), true);
    assert_eq!(third.data("GET", "/v3/admin/core/namespace/list", "")[1]["namespace"].as_str().unwrap().len(), 36);

    let nodes = "/v3/admin/core/cluster/node/list";
    assert_eq!(first.data("GET", "/v3/admin/core/state", "")["startup_mode"], "cluster");
    assert_eq!(first.data("GET", nodes, "").as_array().unwrap().len(), 3);
    assert_eq!(first.data("GET", nodes, "state=isolation"), json!([]));
    let own = second.data("GET", nodes, &format!("state=up&address={}", second.server));
    assert_eq!(column(&own, "port"), json!([second.server.port()]));

    shows(&second, CONFIG, key, "/content", json!("one"));
    let listener = second.with("Long-Pulling-Timeout", "60000");
    let listened = form(&[("Listening-Configs", format!("a\u{2}G\u{2}{MD5_OF_ONE}\u{1}"))]);
    let poll = thread::spawn(move || {
        let mut client = Client::with_timeout(listener.server, PATIENCE);
        client.send("POST", "/nacos/v1/cs/configs/listener", &listener.headers, Some(listened.as_bytes())).unwrap()
    });
    let (of_key, alone) = ("/v3/admin/cs/config/listener", format!("{key}&aggregation=false"));
    let listeners = json!({"queryType": "config", "listenersStatus": {"127.0.0.1": MD5_OF_ONE}});
    shows(&first, of_key, key, "", listeners.clone());
    assert_eq!(second.data("GET", of_key, &alone), listeners);
    assert_eq!(first.data("GET", of_key, &alone)["listenersStatus"], json!({}));
    let keys = json!({"queryType": "ip", "listenersStatus": {"a+G+public": MD5_OF_ONE}});
    shows(&third, "/v3/admin/cs/listener", "ip=127.0.0.1", "", keys.clone());
    shows(&third, "/v3/admin/cs/listener", "ip=127.0.0.1&namespaceId=dev&all=true", "", keys);
    shows(&third, "/v3/admin/cs/listener", "ip=127.0.0.1&namespaceId=dev", "/listenersStatus", json!({}));
    third.data("DELETE", CONFIG, key);
    assert_eq!(poll.join().unwrap().text(), "a%02G%01\n");
}

#[test]
fn the_setting_of_nacos_3_closes_the_routes_for_tools_and_leaves_clients_alone() {
    let site = Site::start_with(&PROPERTIES.replace("auth.enabled", "auth.admin.enabled"), &[]);
    let anybody = Tool::at(site.server.address());
    let admin = anybody.with("accessToken", &site.admin);
    assert_eq!(admin.data("POST", "/v3/auth/user", "username=shop&password=old"), "create user ok!");
    admin.data("POST", "/v3/auth/role", "role=team&username=shop");
    let permission = "role=team&resource=dev:G:*&action=r";
    admin.data("POST", "/v3/auth/permission", permission);
    assert_eq!(admin.data("GET", "/v3/auth/permission", permission), true);
    assert_eq!(admin.column("/v3/auth/user/list", "username=s*&search=blur", "username"), json!(["shop"]));
    assert_eq!(admin.column("/v3/auth/user/list", "username=s*", "username"), json!([]));
    assert_eq!(admin.column("/v3/auth/role/list", "role=team", "username"), json!(["shop"]));
    assert_eq!(admin.column("/v3/auth/permission/list", "role=team", "resource"), json!(["dev:G:*"]));
    assert_eq!(admin.data("GET", "/v3/auth/user/search", "username=ho"), json!(["shop"]));
    assert_eq!(admin.data("GET", "/v3/auth/role/search", "role=ea"), json!(["team"]));

    let (own, other) = ("namespaceId=dev&groupName=G&dataId=a", "namespaceId=dev&groupName=H&dataId=a");
    for key in [own, other] {
        admin.data("POST", CONFIG, &format!("{key}&content=one"));
    }
    let shop = anybody.with("accessToken", &site.log_in("shop", "old"));
    let id = shop.data("GET", CONFIG, own)["id"].as_str().unwrap().to_owned();
    assert_eq!(shop.column("/v3/admin/cs/config/list", "namespaceId=*", "groupName"), json!(["G"]));
    for (method, path, params) in [
        ("GET", CONFIG, other),
        ("GET", "/v3/admin/cs/config/beta", other),
        ("GET", "/v3/admin/cs/config/listener", other),
        ("GET", "/v3/admin/cs/history/list", other),
        ("GET", "/v3/admin/cs/history/configs", "namespaceId=public"),
        ("POST", CONFIG, &format!("{own}&content=two")),
        ("DELETE", CONFIG, own),
        ("DELETE", "/v3/admin/cs/config/beta", own),
        ("DELETE", "/v3/admin/cs/config/batch", &format!("ids={id}")),
        ("POST", NAMESPACE, "namespaceId=x&namespaceName=X"),
        ("PUT", "/v3/auth/user", "username=nacos&newPassword=mine"),
    ] {
        assert_eq!([&shop, &anybody].map(|tool| tool.reply(method, path, params).0), [403; 2], "{method} {path}");
    }
    for path in
        [CONFIG, "/v3/admin/cs/config/list", "/v3/admin/core/namespace/list", "/v3/admin/core/cluster/node/list"]
    {
        assert_eq!([&shop, &anybody].map(|tool| tool.reply("GET", path, own).0), [200, 403], "{path}");
    }
    assert_eq!(anybody.data("GET", "/v3/client/cs/config", other)["content"], "one");
    assert_has(&anybody.data("GET", "/v3/admin/core/state", ""), &json!({"auth_enabled": "true"}));

    shop.data("PUT", "/v3/auth/user", "username=shop&newPassword=new");
    site.log_in("shop", "new");
    admin.data("DELETE", "/v3/auth/permission", permission);
    assert_eq!(admin.data("GET", "/v3/auth/permission", permission), false);
    admin.data("DELETE", "/v3/auth/role", "role=team");
    assert_eq!(admin.column("/v3/auth/role/list", "", "role"), json!(["ROLE_ADMIN"]));
    admin.data("DELETE", "/v3/auth/user", "username=shop");
    assert_eq!(admin.column("/v3/auth/user/list", "", "username"), json!(["nacos"]));
}

#[test]
fn the_root_leads_to_the_console() {
    for context in ["/nacos", "/tools/registry"] {
        let mut server = Server::prepared(&[], &format!("server.servlet.contextPath={context}\n"));
        server.spawn();
        let (mut client, console) = (server.client(), format!("{context}/"));
        wait_for_condition(PATIENCE, "the console", || client.get(&console).is_ok_and(|page| page.status == 200));
        let answer = client.get("/").unwrap();
        assert_eq!((answer.status, answer.header("Location")), (302, Some(&*format!(".{console}"))));
        assert_eq!(client.send("POST", "/", &[], None).unwrap().status, 404);
        assert_eq!(client.get("/other").unwrap().status, 404);
    }
}
