//! Tests of export, import, clone and the details of a text below `/v3/admin/cs/config`.

use super::*;
use crate::files::destroy_rows;
use crate::requests::{MULTIPART, multipart};

const EXPORT: &str = "/v3/admin/cs/config/export";
const METADATA: &str = "/v3/admin/cs/config/metadata";

impl Tool {
    fn export(&self, params: &str) -> Vec<u8> {
        let answer =
            Client::new(self.server).send("GET", &format!("/nacos{EXPORT}?{params}"), &self.headers, None).unwrap();
        assert!(answer.status == 200 && answer.body.starts_with(b"PK"), "{}", answer.text());
        answer.body
    }

    fn upload(&self, target: &str, content_type: &str, body: &[u8]) -> (u16, Value) {
        let mut headers = self.headers.clone();
        headers[0].1 = content_type.into();
        let answer = Client::new(self.server).send("POST", &format!("/nacos{CONFIG}/{target}"), &headers, Some(body));
        answer.map(|answer| (answer.status, answer.json())).unwrap()
    }

    fn import(&self, params: &str, archive: &[u8]) -> (u16, Value) {
        self.upload(&format!("import?{params}"), MULTIPART, &multipart(archive))
    }

    fn copy(&self, params: &str, originals: &Value) -> (u16, Value) {
        self.upload(&format!("clone?{params}"), "application/json", originals.to_string().as_bytes())
    }

    fn id(&self, key: &str) -> u64 {
        self.data("GET", CONFIG, key)["id"].as_str().unwrap().parse().unwrap()
    }
}

fn success(data: &Value) -> (u16, Value) {
    (200, json!({"code": 0, "message": "success", "data": data}))
}

fn codes((status, body): (u16, Value)) -> (u16, u64) {
    (status, body["code"].as_u64().unwrap())
}

#[test]
fn an_export_is_imported_by_each_policy() {
    let server = Server::start(&[]);
    let tool = Tool::at(server.address());
    tool.data("POST", NAMESPACE, "namespaceId=dev&namespaceName=Dev");
    tool.data("POST", CONFIG, "groupName=G&dataId=a.yaml&content=one&type=yaml&desc=first&appName=shop");
    tool.data("POST", CONFIG, "groupName=H&dataId=b&content=two");
    let first = "namespaceId=dev&groupName=G&dataId=a.yaml";
    let by_id = format!("ids={}", tool.id("groupName=G&dataId=a.yaml"));
    for params in ["groupName=G", "dataId=*.yaml&ids=", "appName=shop", &by_id] {
        let imported = tool.import("namespaceId=dev", &tool.export(params));
        assert_eq!(imported, success(&json!({"succCount": 1, "skipCount": 0})), "{params}");
        assert_has(&tool.data("GET", CONFIG, first), &json!({"content": "one", "type": "yaml", "desc": "first"}));
        tool.data("DELETE", CONFIG, first);
    }

    tool.data("POST", CONFIG, &format!("{first}&content=own"));
    let (all, taken) = (tool.export("namespaceId=public"), json!([{"dataId": "a.yaml", "group": "G"}]));
    let free = json!([{"dataId": "b", "group": "H"}]);
    for (policy, data, text) in [
        ("ABORT", json!({"succCount": 0, "skipCount": 1, "skipData": free, "failData": taken}), "own"),
        ("SKIP", json!({"succCount": 1, "skipCount": 1, "skipData": taken}), "own"),
        ("OVERWRITE", json!({"succCount": 2, "skipCount": 0}), "one"),
    ] {
        assert_eq!(tool.import(&format!("namespaceId=dev&policy={policy}&src_user=ci"), &all), success(&data));
        assert_eq!(tool.data("GET", CONFIG, first)["content"], text, "{policy}");
    }
    assert_eq!(tool.data("GET", CONFIG, first)["createUser"], "ci");
    assert_eq!(codes(tool.import("namespaceId=nowhere", &all)), (200, 22_001));
    assert_eq!(codes(tool.import("policy=MERGE", &all)), (400, 20_002));
    assert_eq!(codes(tool.import("", b"no archive")), (200, 100_005));
    assert_eq!(tool.codes("POST", "/v3/admin/cs/config/import", ""), (200, 100_005));
    assert_eq!(tool.codes("GET", EXPORT, "ids=x"), (400, 20_002));
}

#[test]
fn a_clone_gets_the_names_that_the_body_gives() {
    let server = Server::start(&[]);
    let tool = Tool::at(server.address());
    tool.data("POST", CONFIG, "namespaceId=dev&groupName=G&dataId=a&content=one");
    let id = tool.id("namespaceId=dev&groupName=G&dataId=a");
    let originals =
        json!([{"configId": id, "targetDataId": null}, {"configId": id, "targetGroupName": "H", "targetDataId": "b"}]);
    assert_eq!(tool.copy("namespaceId=", &originals), success(&json!({"succCount": 2, "skipCount": 0})));
    for key in ["groupName=G&dataId=a", "groupName=H&dataId=b"] {
        assert_eq!(tool.data("GET", CONFIG, key)["content"], "one");
    }
    for (params, body, wanted) in [
        ("", &originals, (400, 10_000)),
        ("namespaceId=nowhere", &originals, (200, 22_001)),
        ("namespaceId=public", &json!([]), (200, 100_006)),
        ("namespaceId=public", &json!([{"configId": 1}]), (200, 100_005)),
        ("namespaceId=public", &json!([{"targetDataId": "c"}]), (400, 20_002)),
    ] {
        assert_eq!(codes(tool.copy(params, body)), wanted, "{params} {body}");
    }
}

#[test]
fn a_change_of_details_keeps_what_it_does_not_name() {
    let server = Server::start(&[]);
    let (tool, key) = (Tool::at(server.address()), "groupName=G&dataId=a");
    assert_eq!(tool.codes("PUT", METADATA, &format!("{key}&desc=x")), (404, 20_004));
    tool.data(
        "POST",
        CONFIG,
        &format!("{key}&content=one&type=yaml&desc=first&configTags=x&appName=shop&encryptedDataKey=k"),
    );
    tool.with("betaIps", "10.0.0.7").data("POST", CONFIG, &format!("{key}&content=beta"));
    let kept = json!({"content": "one", "type": "yaml", "appName": "shop", "encryptedDataKey": "k"});
    for (params, details) in [
        ("desc=second", json!({"desc": "second", "configTags": "x"})),
        ("desc=second", json!({"desc": "second", "configTags": "x"})),
        ("configTags=y,z", json!({"desc": "second", "configTags": "y,z"})),
        ("desc=&configTags=", json!({"desc": null, "configTags": null})),
    ] {
        assert_eq!(tool.data("PUT", METADATA, &format!("{key}&{params}")), true);
        assert_has(&tool.data("GET", CONFIG, key), &kept);
        assert_has(&tool.data("GET", "/v3/admin/cs/config/list", "")["pageItems"][0], &details);
    }
    // The entry without a description is that of the beta text.
    assert_eq!(
        tool.column("/v3/admin/cs/history/list", key, "desc"),
        json!(["second", "second", "first", null, "first"])
    );
    assert_eq!(tool.data("GET", "/v3/admin/cs/config/beta", key)["content"], "beta");
    assert_eq!(tool.codes("PUT", METADATA, &format!("{key}&configTags=1,2,3,4,5,6")), (400, 20_002));
    assert_eq!(tool.codes("PUT", METADATA, "dataId=a&desc=x"), (400, 10_000));
}

#[test]
fn a_change_of_details_never_brings_back_an_older_text() {
    let server = Server::start(&[]);
    let (tool, key) = (Tool::at(server.address()), "groupName=G&dataId=a");
    tool.data("POST", CONFIG, &format!("{key}&content=0"));
    thread::scope(|scope| {
        let publisher = scope.spawn(|| {
            for text in 1..=50 {
                tool.data("POST", CONFIG, &format!("{key}&content={text}"));
                assert_eq!(tool.data("GET", CONFIG, key)["content"], text.to_string());
            }
        });
        for number in (0..).take_while(|_| !publisher.is_finished()) {
            // A change gives up if it loses too many races.
            let (status, body) = tool.reply("PUT", METADATA, &format!("{key}&desc={number}"));
            assert!([200, 503].contains(&status), "{body}");
        }
    });
    assert_eq!(tool.data("GET", CONFIG, key)["content"], "50");
}

#[test]
fn a_change_of_details_does_not_end_the_doubt_after_damage() {
    let mut server = Server::start(&[]);
    let (tool, key) = (Tool::at(server.address()), "groupName=G&dataId=a&desc=x");
    tool.data("POST", CONFIG, &format!("{key}&content=one"));
    server.kill9();
    destroy_rows(&server.home());
    server.restart();
    assert_eq!(tool.codes("PUT", METADATA, key), (503, 30_000));
    tool.data("POST", CONFIG, &format!("{key}&content=two"));
    assert_eq!(tool.data("PUT", METADATA, key), true);
}

#[test]
fn every_key_of_a_transfer_needs_its_right() {
    let site = Site::start_with(&PROPERTIES.replace("auth.enabled", "auth.admin.enabled"), &[]);
    let anybody = Tool::at(site.server.address());
    let admin = anybody.with("accessToken", &site.admin);
    let shop = anybody.with("accessToken", &site.user("shop", "pw", &[("dev:R:*", "r"), ("dev:W:*", "w")]));
    admin.data("POST", NAMESPACE, "namespaceId=dev&namespaceName=Dev");
    let key = |group: &str| format!("namespaceId=dev&groupName={group}&dataId=a");
    let [readable, writable] = ["R", "W"].map(|group| {
        admin.data("POST", CONFIG, &format!("{}&content={group}", key(group)));
        admin.id(&key(group))
    });
    let (into_dev, ids) = ("namespaceId=dev&policy=OVERWRITE", format!("ids={writable}"));
    let copy = |id: u64, group: &str| json!([{"configId": id, "targetGroupName": group, "targetDataId": "copy"}]);
    for tool in [&shop, &anybody] {
        assert_eq!(tool.reply("GET", EXPORT, &ids).0, 403);
        assert_eq!(tool.reply("GET", EXPORT, "namespaceId=public").0, 403);
        assert_eq!(tool.import(into_dev, &admin.export("namespaceId=dev")).0, 403);
        assert_eq!(tool.copy(into_dev, &copy(writable, "W")).0, 403);
        assert_eq!(tool.copy(into_dev, &copy(readable, "R")).0, 403);
        assert_eq!(tool.reply("PUT", METADATA, &format!("{}&desc=mine", key("R"))).0, 403);
    }
    let one = success(&json!({"succCount": 1, "skipCount": 0}));
    assert_eq!(admin.import("", &shop.export("namespaceId=dev")), one);
    assert_eq!(admin.column("/v3/admin/cs/config/list", "", "groupName"), json!(["R"]));
    assert_eq!(shop.import(into_dev, &admin.export(&ids)), one);
    assert_eq!(shop.copy(into_dev, &copy(readable, "W")), one);
    assert_eq!(shop.data("PUT", METADATA, &format!("{}&desc=mine", key("W"))), true);
}
