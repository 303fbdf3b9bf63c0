//! Every key of a request is checked against the rights, however the request names it.

use super::*;
use crate::auth::PROPERTIES;

#[tokio::test]
async fn a_user_only_gets_the_keys_of_their_permissions() {
    let (site, port) = crate::grpc::rights::start("");
    for name in ["open", "secret"] {
        site.manage("POST", &format!("/v1/cs/configs?dataId={name}&group=G&content=x"));
    }
    let details = site.by(&site.admin, "GET", "/v1/cs/configs?show=all&dataId=secret&group=G").json();
    assert_eq!(details["createUser"], "nacos");
    let id = details["id"].as_str().unwrap();
    let token =
        site.user("some", "pw", &[("public:G:config/open", "r"), (":G:config/copy", "rw"), (":*:naming/*", "rw")]);
    for (method, target) in [
        ("GET", "/v1/cs/configs?"),
        ("GET", "/v1/cs/configs?show=all&"),
        ("GET", "/v1/cs/configs?beta=true&"),
        ("GET", "/v1/cs/configs/listener?"),
        ("GET", "/v1/cs/variants/reach?tag=a&"),
        ("GET", "/v1/cs/history?search=accurate&"),
        ("GET", "/v1/cs/history?nid=1&"),
        ("GET", "/v1/cs/history/previous?id=1&"),
        ("GET", "/v1/cs/history/versions?"),
        ("GET", "/v2/cs/config?"),
        ("GET", "/v2/cs/history/list?"),
        ("GET", "/v3/client/cs/config?groupName=G&"),
    ] {
        let status = |name: &str| site.by(&token, method, &format!("{target}group=G&dataId={name}")).status;
        assert_eq!([status("open"), status("secret")], [200, 403], "{target}");
    }
    for (method, target) in [
        ("POST", "/v1/cs/configs?content=y&group=G&dataId=open"),
        ("POST", "/v2/cs/config?content=y&group=G&dataId=open"),
        ("POST", "/v1/cs/history/rollback?nid=1&group=G&dataId=open"),
        ("DELETE", "/v1/cs/configs?group=G&dataId=open"),
        ("DELETE", "/v1/cs/configs?beta=true&group=G&dataId=open"),
        ("DELETE", &format!("/v1/cs/configs?delType=ids&ids={id}")),
        ("DELETE", "/v1/cs/configs?tag=a&group=G&dataId=open"),
        ("POST", "/v1/cs/configs?tag=a&content=y&group=G&dataId=open"),
        ("POST", "/v1/cs/variants?tag=a&content=y&group=G&dataId=open"),
        ("DELETE", "/v1/cs/variants?grayName=a&group=G&dataId=open"),
        ("POST", "/v1/cs/variants/promote?grayName=a&group=G&dataId=open"),
        ("GET", "/v1/cs/variants/promote?grayName=a&group=G&dataId=secret"),
        ("GET", "/v1/cs/history/rollback?version=1&group=G&dataId=secret"),
        ("DELETE", "/v1/cs/doubt"),
        ("GET", &format!("/v1/cs/configs?export=true&ids={id}")),
        ("GET", "/v1/cs/configs?search=blur&dataId=&group=&tenant=dev&pageNo=1&pageSize=9"),
        ("POST", "/v1/cs/configs/listener?Listening-Configs=open%02G%02%01secret%02G%02%01"),
    ] {
        let refusal = site.by(&token, method, target);
        assert!(refusal.status == 403 && refusal.header("Nacre-Needed-Right").is_some(), "{target}");
    }
    let copy = json!([{"cfgId": id, "dataId": "copy"}]).to_string();
    let target = format!("{CONFIGS}?clone=true&tenant=&accessToken={token}");
    assert_eq!(site.exchange("POST", &target, &[], Some(copy.as_bytes())).unwrap().status, 403);
    let found = site.by(&token, "GET", "/v1/cs/configs?search=blur&dataId=&group=&tenant=*&pageNo=1&pageSize=9").json();
    assert_eq!([&found["totalCount"], &found["pageItems"][0]["dataId"]], [&json!(1), &json!("open")]);

    let mut client = Client::connect_lively(port).await;
    client.log_in(&token);
    assert_eq!(client.fail("ConfigQueryRequest", key("secret")).await, 403);
    assert_eq!(client.fail("ConfigRemoveRequest", key("open")).await, 403);
    assert_eq!(client.fail("ConfigPublishRequest", json!({"dataId": "open", "group": "G", "content": "y"})).await, 403);
    let both = json!({"listen": true, "configListenContexts": [key("open"), key("secret")]});
    assert_eq!(client.fail("ConfigBatchListenRequest", both).await, 403);
    for name in ["open", "copy"] {
        client.succeed("ConfigBatchListenRequest", listening("", name, "")).await;
    }
    site.by(&site.admin, "DELETE", "/v1/auth/permissions?role=some&resource=public:G:config/open&action=r");
    for name in ["open", "copy"] {
        site.by(&site.admin, "POST", &format!("/v1/cs/configs?dataId={name}&group=G&content=z"));
    }
    assert_eq!(notified(&mut client).await, ["", "copy"], "a revoked right ends the notifications");
}

#[test]
fn operations_of_operators_count_as_administration() {
    let node = Node::start_with(&PROPERTIES.replace("auth.enabled", "auth.admin.enabled"));
    let address = node.server.address();
    patient(address).publish("a", "1");
    assert_eq!(address.configuration("a").text(), "1");
    for (method, target) in [
        ("GET", "/v1/cs/configs?export=true&ids="),
        ("POST", "/v1/cs/configs?import=true"),
        ("DELETE", "/v1/cs/configs?delType=ids&ids=1"),
        ("GET", "/v1/cs/history?search=accurate&dataId=a&group=G"),
    ] {
        assert_eq!(address.ask(method, target).status, 403, "{target}");
    }
}
