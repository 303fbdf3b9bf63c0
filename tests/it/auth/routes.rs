//! Calls every route with every method as different users, and also with paths that are spelled slightly differently.

use std::collections::BTreeSet;

use fastrand::Rng;
use nacre::internals::auth::{Access, Action};
use nacre::internals::http::{ROUTES, Route};

use super::{EXPIRED, FORGED, PROPERTIES, Site, UNSIGNED, refusal};
use crate::client::Answer;

const METHODS: &[&str] = &["GET", "POST", "PUT", "DELETE", "PATCH", "HEAD", "OPTIONS", "TRACE", "PROPFIND", "get"];
/// Parameters with which every operation finds its resource. They don't name a user.
const QUERY: &str =
    "namespaceId=dev&serviceName=svc&dom=svc&ip=10.0.0.1&port=80&clusterName=DEFAULT&groupName=DEFAULT_GROUP";
const SEARCHES: [&str; 5] = [
    "/v3/admin/cs/config/list",
    "/v3/admin/cs/config/export",
    "/v3/console/cs/config/list",
    "/v3/console/cs/config/searchDetail",
    "/v3/console/cs/config/export2",
];

/// A type of user, and what the user may do.
struct Caller {
    name: &'static str,
    headers: Vec<(&'static str, String)>,
    extra: &'static str,
    /// The expected message of a refusal for a route that requires this access, or `None` if the request must be
    /// authorized.
    expected_refusal: fn(Access) -> Option<&'static str>,
}

/// A user without a valid login. Open routes work, and all others give this message.
macro_rules! outsider {
    ($message:literal) => {
        |access| if is_open(access) { None } else { Some($message) }
    };
}

/// Whether a request with [`QUERY`] needs no login.
fn is_open(access: Access) -> bool {
    matches!(access, Access::Open | Access::OpenWithout(_))
}

fn refused_unless(allowed: bool) -> Option<&'static str> {
    if allowed { None } else { Some("authorization failed!") }
}

fn is_for_all_users(access: Access) -> bool {
    is_open(access) || matches!(access, Access::LoggedIn | Access::Own)
}

fn is_for_readers(access: Access) -> bool {
    is_for_all_users(access) || matches!(access, Access::Naming(Action::Read, _) | Access::EachService)
}

fn callers(site: &Site) -> Vec<Caller> {
    let bearer = |token: &str| vec![("Authorization", format!("Bearer {token}"))];
    let caller = |name, headers, expected_refusal| Caller { name, headers, extra: "", expected_refusal };
    let gone = site.user("gone", "pw", &[("*", "rw")]);
    site.admin("DELETE", "/v1/auth/users?username=gone");
    let unknown: fn(Access) -> _ = outsider!("unknown user!");
    let invalid: fn(Access) -> _ = outsider!("token invalid!");
    vec![
        caller("nobody", vec![], unknown),
        caller("an agent", vec![("User-Agent", "Nacos-Server:v1.4.8".to_owned())], unknown),
        caller("a wrong identity", vec![("conformance-identity", "conformance-valuf".to_owned())], unknown),
        caller("the default identity", vec![("serverIdentity", "security".to_owned())], unknown),
        caller("a token in the wrong header", vec![("token", site.admin.clone())], unknown),
        caller("garbage", bearer("bad"), invalid),
        caller("another key", bearer(FORGED), invalid),
        caller("alg none", bearer(UNSIGNED), invalid),
        Caller {
            name: "garbage in the query",
            headers: vec![],
            extra: "&accessToken=a.b.c",
            expected_refusal: invalid,
        },
        caller("an old token", bearer(EXPIRED), outsider!("token expired!")),
        caller("a deleted user", bearer(&gone), outsider!("authorization failed!")),
        caller("a user without role", bearer(&site.user("plain", "pw", &[])), |access| {
            refused_unless(is_for_all_users(access))
        }),
        caller("a reader", bearer(&site.user("reader", "pw", &[("dev:*:*", "r")])), |access| {
            refused_unless(is_for_readers(access))
        }),
        caller("a reader of elsewhere", bearer(&site.user("other", "pw", &[("dev-2:*:*", "rw")])), |access| {
            refused_unless(is_for_all_users(access))
        }),
        caller("a writer", bearer(&site.user("writer", "pw", &[("dev:*:*", "rw")])), |access| {
            refused_unless(is_for_readers(access) || matches!(access, Access::Naming(..)))
        }),
        caller("one with all permissions", bearer(&site.user("all", "pw", &[("*", "rw")])), |access| {
            refused_unless(is_for_readers(access) || matches!(access, Access::Naming(..) | Access::Fixed(..)))
        }),
        caller("the admin", bearer(&site.admin), |access| refused_unless(access != Access::Peer)),
        caller("a server", vec![("conformance-identity", "conformance-value".to_owned())], |_| None),
    ]
}

/// The access that the table of routes requires for a request, or `None` if there is no such route.
fn need(method: &str, path: &str) -> Option<Access> {
    let wanted = if ["HEAD", "OPTIONS"].contains(&method) && !path.starts_with("/v1/ns") { "GET" } else { method };
    let route = ROUTES.iter().find(|route| route.method.as_str() == wanted && route.path == path);
    route.map(|route| route.access).filter(|access| method != "OPTIONS" || *access == Access::Open)
}

#[test]
fn every_route_and_method_requires_the_access_of_the_table() {
    let site = Site::start_with(PROPERTIES, &["--durability", "off"]);
    let paths: BTreeSet<&str> = ROUTES.iter().map(|route| &*route.path).collect();
    let mut client = site.server.client();
    let mut faults = Vec::new();
    let mut asked = 0;
    for caller in callers(&site) {
        let headers: Vec<(String, String)> =
            caller.headers.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        for path in &paths {
            for method in METHODS {
                let context = if *path == "/v3/console/server/state" { "" } else { "/nacos" };
                let target = format!("{context}{path}?{QUERY}{}", caller.extra);
                let answer = client.send(method, &target, &headers, None).expect("an answer");
                asked += 1;
                let came = refusal(&answer);
                let fault = match need(method, path) {
                    // Pages refuse a user with a page of their own and not with this message.
                    Some(_) if is_page(path) && *method == "HEAD" => false,
                    // These pages check the rights for configurations themselves, so they may also refuse a user.
                    Some(access) if ["/configurations", "/editor"].contains(path) => {
                        (caller.expected_refusal)(access).is_some() && !is_closed_page(&answer)
                    }
                    // These routes check them too, and refuse a user who may read nothing in the namespace.
                    Some(access) if path.ends_with("/cs/history/configs") || SEARCHES.contains(path) => {
                        (caller.expected_refusal)(access).is_some() && answer.status != 403
                    }
                    Some(access) if is_page(path) => {
                        is_closed_page(&answer) != (caller.expected_refusal)(access).is_some()
                    }
                    // The answer to a HEAD request has no body, so only the status can be checked.
                    Some(access) if *method == "HEAD" => {
                        (answer.status == 403) != (caller.expected_refusal)(access).is_some()
                    }
                    Some(access) => came.as_deref() != (caller.expected_refusal)(access),
                    None if *method == "OPTIONS" && !path.starts_with("/v1/ns") => {
                        answer.header("Allow").is_none() || !answer.body.is_empty()
                    }
                    None => ![405, 500, 501].contains(&answer.status),
                };
                if fault {
                    let text = answer.text();
                    faults.push(format!("{} {method} {path}: {} {text}", caller.name, answer.status));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{} of {asked}:\n{}", faults.len(), faults.join("\n"));
    assert!(asked > 3_000, "{asked}");
}

fn is_page(path: &str) -> bool {
    !["/v1/", "/v2/", "/v3/", "/actuator"].iter().any(|api| path.starts_with(api))
}

/// Whether the answer is the login form, or the page that refuses a user.
fn is_closed_page(answer: &Answer) -> bool {
    answer.status == 403 || answer.text().contains("data-api=\"POST login\"")
}

/// Spells a path differently. The result may also be the same path.
fn respelled(path: &str, rng: &mut Rng) -> String {
    let mut bytes: Vec<u8> = path.bytes().collect();
    for _ in 0..=rng.u64(..2) {
        let at = rng.usize(..bytes.len() - 1);
        match rng.u64(..9) {
            0 => bytes.splice(at..at, *b"/").for_each(drop),
            1 => bytes.push(b'/'),
            2 => bytes.splice(at..=at, format!("%{:02x}", bytes[at]).into_bytes()).for_each(drop),
            3 => bytes.splice(at..at, *b";a=b").for_each(drop),
            4 => bytes.splice(at..at, *b"/./").for_each(drop),
            5 => bytes.splice(at..at, *b"/x/..").for_each(drop),
            6 => bytes[at] = bytes[at].to_ascii_uppercase(),
            7 => bytes.splice(at..at, *b"%2f").for_each(drop),
            8 => bytes.splice(at..at, *b"%00").for_each(drop),
            _ => bytes.splice(at..at, *b"\\").for_each(drop),
        }
    }
    String::from_utf8(bytes).expect("ASCII")
}

#[test]
fn no_spelling_of_a_path_avoids_the_check() {
    let site = Site::start_with(PROPERTIES, &["--durability", "off"]);
    let mut client = site.server.client();
    let mut rng = Rng::new();
    let closed: Vec<&Route> = ROUTES.iter().filter(|route| !is_open(route.access)).collect();
    for _ in 0..4_000 {
        let pick = rng.usize(..closed.len() - 1);
        let Route { method, path, .. } = closed[pick];
        let context = if path.starts_with("/v3/") && rng.bool() { "" } else { "/nacos" };
        let target = format!("{}?{QUERY}", respelled(&format!("{context}{path}"), &mut rng));
        let answer = client.send(method.as_str(), &target, &[], None).expect("an answer");
        // A page with a wrong path first redirects to the right one.
        let is_closed = answer.status >= 400 || is_closed_page(&answer) || (is_page(path) && answer.status == 302);
        assert!(is_closed, "{method} {target}: {} {}", answer.status, answer.text());
    }
}
