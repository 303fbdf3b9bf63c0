//! Parameters in other charsets than UTF-8. A text is stored as it was written, or its request is refused.

use std::net::SocketAddr;

use crate::client::{Answer, encode};
use crate::cluster::trio::{Trio, owned_by};
use crate::requests::Requests;
use crate::server::Server;

const PUBLISH: &str = "POST /v1/cs/configs?dataId=a&group=G";
const DECLARED: &str = "declares another charset";
const INVALID: &str = "has bytes that are not UTF-8";

/// Sends a request, such as `POST /v1/...`, with a form in the charset `label`.
fn send(to: SocketAddr, agent: &str, request: &str, label: &str, form: &str) -> Answer {
    let (method, target) = request.split_once(' ').unwrap();
    let content_type = format!("application/x-www-form-urlencoded; charset={label}");
    let headers = [("Content-Type", &*content_type), ("User-Agent", agent)];
    to.exchange(method, target, &headers, Some(form.as_bytes())).unwrap()
}

#[test]
fn only_a_library_may_declare_another_charset() {
    let server = Server::configured(&[], "");
    let at = server.address();
    // The first is 谢谢 in GBK, and also Cyrillic letters in UTF-8. The second is only GBK, and the third is Zürich in UTF-8.
    for text in ["%D0%BB%D0%BB", "%D6%D0", "Z%C3%BCrich"] {
        for label in ["GBK", "cp936", "ISO-8859-1"] {
            send(at, "curl/8", PUBLISH, label, &format!("content={text}")).expect_refusal(400, DECLARED);
        }
        for method in ["GET", "DELETE"] {
            let target = format!("/v1/cs/configs?group=G&dataId={text}&encoding=GBK");
            at.ask(method, &target).expect_refusal(400, DECLARED);
        }
    }
    assert_eq!(at.configuration("a").status, 404);
    for agent in ["node-urllib/2.44.1 Node.js/20", "Nacos-go-Client:v1.0.0"] {
        for text in ["订单", "Oʻzbekiston", "dŵr"] {
            send(at, agent, PUBLISH, "GBK", &format!("content={}", encode(text))).expect_ok(agent);
            assert_eq!(at.configuration("a").text(), text);
        }
        send(at, agent, PUBLISH, "GBK", "content=%D6%D0").expect_refusal(400, INVALID);
    }
}

#[test]
fn no_member_stores_an_instance_with_other_bytes() {
    let trio = Trio::start("");
    let (name, go) = (owned_by(1, 3, "s"), "Nacos-Go-Client:v1.1.4");
    let instance = format!("serviceName={name}&ip=127.0.0.8&port=1");
    let beat = format!("serviceName={name}&beat={{\"ip\":\"127.0.0.8\",\"port\":1,\"metadata\":{{\"a\":\"5%ab\"}}}}");
    for at in trio.addresses() {
        for request in
            ["POST /v1/ns/instance", "PUT /v1/ns/instance", "POST /v2/ns/instance", "POST /v3/client/ns/instance"]
        {
            let form = format!("{instance}&metadata=a%3D%D6%D0");
            send(at, "curl/8", request, "GBK", &form).expect_refusal(400, DECLARED);
            send(at, go, request, "GBK", &form).expect_refusal(400, INVALID);
            send(at, "curl/8", request, "UTF-8", &format!("{form}&ephemeral=false")).expect_refusal(400, INVALID);
        }
        send(at, "curl/8", "PUT /v1/ns/instance/beat", "UTF-8", &beat).expect_refusal(400, INVALID);
        assert_eq!(at.listed(&name), Ok(Vec::new()));
    }
    // A library's heartbeat keeps its instance, and a caller gets its list, whatever else they send.
    let at = trio.addresses()[0];
    send(at, go, "POST /v1/ns/instance", "GBK", &format!("{instance}&metadata=a%3D%E4%B8%AD")).expect_ok("UTF-8");
    assert_eq!(send(at, go, "PUT /v1/ns/instance/beat", "GBK", &beat).json()["code"], 10200);
    assert_eq!(
        at.fetch(&format!("/v1/ns/instance/list?serviceName={name}&app=%D6%D0")).hosts()[0]["metadata"]["a"],
        "中"
    );
}
