//! Sends each use case through every transport that has it, with each kind of user. The decision must be the same.

use serde_json::json;

use super::{EXPIRED, FORGED, PROPERTIES, Site};
use crate::client::encode;
use crate::grpc::client::Client;
use crate::requests::Requests;
use crate::server::Server;
use Way::{Grpc, Http};

/// One way to ask for a use case.
#[derive(Debug)]
enum Way {
    /// The method and the target.
    Http(&'static str, &'static str),
    /// The type of the request, its field `type`, and the type of the answer.
    Grpc(&'static str, &'static str, &'static str),
}

/// Each use case with the right that it needs: `r` and `w` read and write a service, `g` reads a group, and `q` and
/// `p` read and write a configuration. A capital letter stands for the same right in the API for administration.
#[rustfmt::skip]
const USE_CASES: &[(&str, char, &[Way])] = &[
    ("register", 'w', &[
        Http("POST", "/v1/ns/instance?"), Http("POST", "/v2/ns/instance?"), Http("POST", "/v3/client/ns/instance?"),
        Grpc("InstanceRequest", "registerInstance", "InstanceResponse"),
        Grpc("BatchInstanceRequest", "batchRegisterInstance", "BatchInstanceResponse"),
        Grpc("PersistentInstanceRequest", "registerInstance", "InstanceResponse"),
    ]),
    ("beat", 'w', &[
        Http("PUT", "/v1/ns/instance/beat?"), Http("PUT", "/v2/ns/instance/beat?"),
        Http("POST", "/v3/client/ns/instance?heartBeat=true&"),
    ]),
    ("update", 'w', &[Http("PUT", "/v1/ns/instance?"), Http("PATCH", "/v1/ns/instance?"), Http("PUT", "/v2/ns/instance?")]),
    ("read an instance", 'r', &[Http("GET", "/v1/ns/instance?"), Http("GET", "/v2/ns/instance?")]),
    ("list instances", 'r', &[
        Http("GET", "/v1/ns/instance/list?"), Http("GET", "/v2/ns/instance/list?"),
        Http("GET", "/v3/client/ns/instance/list?"), Grpc("ServiceQueryRequest", "", "QueryServiceResponse"),
    ]),
    ("subscribe", 'r', &[
        Http("GET", "/v1/ns/instance/list?udpPort=9&"), Grpc("SubscribeServiceRequest", "", "SubscribeServiceResponse"),
    ]),
    ("list services", 'g', &[
        Http("GET", "/v1/ns/service/list?"), Http("GET", "/v2/ns/service/list?"),
        Grpc("ServiceListRequest", "", "ServiceListResponse"),
    ]),
    ("set the health", 'W', &[Http("PUT", "/v1/ns/health/instance?"), Http("PUT", "/v2/ns/health/instance?")]),
    ("deregister", 'w', &[
        Http("DELETE", "/v1/ns/instance?"), Http("DELETE", "/v2/ns/instance?"), Http("DELETE", "/v3/client/ns/instance?"),
        Grpc("InstanceRequest", "deregisterInstance", "InstanceResponse"),
        Grpc("PersistentInstanceRequest", "deregisterInstance", "InstanceResponse"),
    ]),
    ("create a service", 'W', &[Http("POST", "/v1/ns/service?"), Http("POST", "/v2/ns/service?")]),
    ("update a service", 'W', &[Http("PUT", "/v1/ns/service?"), Http("PUT", "/v2/ns/service?")]),
    ("read a service", 'R', &[Http("GET", "/v1/ns/service?"), Http("GET", "/v2/ns/service?")]),
    ("delete a service", 'W', &[Http("DELETE", "/v1/ns/service?"), Http("DELETE", "/v2/ns/service?")]),
    ("publish a configuration", 'p', &[
        Http("POST", "/v1/cs/configs?"), Http("POST", "/v2/cs/config?"), Grpc("ConfigPublishRequest", "", "ConfigPublishResponse"),
    ]),
    ("read a configuration", 'q', &[
        Http("GET", "/v1/cs/configs?"), Http("GET", "/v2/cs/config?"), Grpc("ConfigQueryRequest", "", "ConfigQueryResponse"),
    ]),
    ("remove a configuration", 'p', &[
        Http("DELETE", "/v1/cs/configs?"), Http("DELETE", "/v2/cs/config?"), Grpc("ConfigRemoveRequest", "", "ConfigRemoveResponse"),
    ]),
];

/// Spellings of the namespace, the group and the name of one and the same service.
const SPELLINGS: [[&str; 3]; 3] = [["", "", "s"], ["public", "DEFAULT_GROUP", "s"], [" public ", " ", " s "]];

/// Returns each kind of user with a token and the rights that it must have.
fn users(site: &Site) -> Vec<(&'static str, String, &'static str)> {
    let with = |name, resource, action, rights| (name, site.user(name, "pw", &[(resource, action)]), rights);
    let users = vec![
        ("anonymous", String::new(), ""),
        ("expired", EXPIRED.into(), ""),
        ("forged", FORGED.into(), ""),
        ("admin", site.admin.clone(), "rgwqp"),
        with("reader", ":DEFAULT_GROUP:*", "r", "rgq"),
        with("writer", "public:*:*", "w", "wp"),
        with("one-service", "public:*:naming/s", "rw", "rw"),
        with("other-namespace", "public2:*:*", "rw", ""),
        with("revoked", "*", "rw", ""),
        with("deleted", "*", "rw", ""),
        with("new-password", "*", "rw", ""),
        with("namesake", "*", "rw", ""),
    ];
    site.admin("DELETE", "/v1/auth/roles?role=revoked");
    site.admin("DELETE", "/v1/auth/users?username=deleted");
    site.admin("PUT", "/v1/auth/users?username=new-password&newPassword=other");
    site.admin("DELETE", "/v1/auth/users?username=namesake");
    site.user("namesake", "pw", &[("*", "rw")]);
    users
}

async fn is_admitted(site: &Site, client: &mut Client, token: &str, way: &Way, names: [&str; 3]) -> bool {
    match way {
        Http(method, target) => {
            let [namespace, group, name] = names.map(encode);
            let rest = format!(
                "ip=127.0.0.1&port=1&pageNo=1&pageSize=9&tenant={namespace}&group=DEFAULT_GROUP&dataId=s&content=1"
            );
            let target = format!("{target}namespaceId={namespace}&groupName={group}&serviceName={name}&{rest}");
            let target = if target.starts_with("/v1/ns/") { format!("{target}&accessToken={token}") } else { target };
            site.ask_with(method, &target, &[("accessToken", token)]).status != 403
        }
        Grpc(kind, action, answer_kind) => {
            let ([namespace, group, name], instance) = (names, json!({"ip": "127.0.0.1", "port": 1}));
            let request = json!({"namespace": namespace, "groupName": group, "serviceName": name, "type": action,
                "instance": instance, "instances": [instance], "subscribe": true, "pageNo": 1, "pageSize": 9,
                "tenant": namespace, "group": "DEFAULT_GROUP", "dataId": "s", "content": "1"});
            let (answered, answer) = client.request(kind, request).await;
            assert_eq!(answered, *answer_kind, "{answer}");
            answer["errorCode"] != 403
        }
    }
}

#[tokio::test]
async fn every_transport_decides_the_same() {
    let for_people = PROPERTIES.replace("auth.enabled", "auth.admin.enabled");
    for (properties, clients_need_logins) in [(PROPERTIES, true), (&for_people, false)] {
        let (server, port) = Server::with_grpc(&["--durability", "off"], properties);
        let site = Site::of(server);
        for (user, token, rights) in users(&site) {
            let mut client = Client::logged_in(port, &token).await;
            for (use_case, right, ways) in USE_CASES {
                let expected =
                    rights.contains(right.to_ascii_lowercase()) || !clients_need_logins && right.is_lowercase();
                for (way, names) in ways.iter().flat_map(|way| SPELLINGS.map(|names| (way, names))) {
                    let decision = is_admitted(&site, &mut client, &token, way, names).await;
                    assert_eq!(decision, expected, "{user}: {use_case} {names:?} by {way:?}");
                }
            }
        }
    }
}
