use super::*;
use crate::http::world::{BROWSER, World};

fn asked(origins: &[&str], origin: &'static str) -> Option<(u16, HeaderMap)> {
    asked_for("accessToken", origins, origin)
}

fn asked_for(wanted: &'static str, origins: &[&str], origin: &'static str) -> Option<(u16, HeaderMap)> {
    let origins: Vec<String> = origins.iter().map(|origin| (*origin).to_owned()).collect();
    let mut headers = HeaderMap::new();
    headers.insert(ORIGIN, HeaderValue::from_static(origin));
    headers.insert(ACCESS_CONTROL_REQUEST_METHOD, HeaderValue::from_static("PUT"));
    headers.insert(ACCESS_CONTROL_REQUEST_HEADERS, HeaderValue::from_static(wanted));
    assert!(preflight(&origins, &Method::GET, &headers).is_none());
    let reply = preflight(&origins, &Method::OPTIONS, &headers)?;
    let mut response = reply.into_response(&Method::OPTIONS, &headers);
    permit(&origins, &Method::OPTIONS, &headers, &mut response);
    Some((response.status().as_u16(), response.headers().clone()))
}

#[test]
fn only_named_origins_are_let_in() {
    assert!(asked(&[], "https://a.example").is_none(), "off unless configured");
    let (status, headers) = asked(&["https://a.example"], "https://a.example").unwrap();
    assert_eq!((status, &headers[ACCESS_CONTROL_ALLOW_ORIGIN]), (200, &"https://a.example".parse().unwrap()));
    assert_eq!(headers[ACCESS_CONTROL_ALLOW_CREDENTIALS], "true");
    assert_eq!(
        (&headers[ACCESS_CONTROL_ALLOW_HEADERS], &headers[VARY]),
        (&"accessToken".parse().unwrap(), &"Origin".parse().unwrap())
    );
    assert_eq!((&headers[ACCESS_CONTROL_ALLOW_METHODS], &headers[ACCESS_CONTROL_MAX_AGE]), (&METHODS, &MAX_AGE));
    let (status, headers) = asked(&["https://a.example"], "https://b.example").unwrap();
    assert_eq!((status, headers.get(ACCESS_CONTROL_ALLOW_ORIGIN)), (403, None));
}

#[test]
fn any_origin_gets_no_credentials() {
    let (status, headers) = asked(&["*"], "https://b.example").unwrap();
    assert_eq!((status, &headers[ACCESS_CONTROL_ALLOW_ORIGIN]), (200, &"*".parse().unwrap()));
    assert_eq!(headers.get(ACCESS_CONTROL_ALLOW_CREDENTIALS), None);
}

#[test]
fn no_preflight_allows_the_header_of_the_console() {
    for (wanted, allowed) in [
        ("accessToken,content-type", true),
        ("nacre-console", false),
        ("content-type, Nacre-Console", false),
        ("nacre-console2", true),
    ] {
        for origins in ["*", "https://b.example"] {
            let (_, headers) = asked_for(wanted, &[origins], "https://b.example").unwrap();
            assert_eq!(headers.contains_key(ACCESS_CONTROL_ALLOW_HEADERS), allowed, "{wanted} for {origins}");
        }
    }
}

/// Parses header lines of the form `name: value`.
fn headers(lines: &[&str]) -> HeaderMap {
    let pairs = lines.iter().map(|line| line.split_once(": ").unwrap());
    pairs.map(|(name, value)| (name.parse::<HeaderName>().unwrap(), value.parse().unwrap())).collect()
}

#[test]
fn pages_of_other_origins_are_told_apart_from_everybody_else() {
    let allowing = |origin: &str| LiveSettings::new(vec![origin.to_owned()], 0, 0);
    let (nobody, friend, all) = (LiveSettings::new(vec![], 0, 0), allowing("https://friend.example"), allowing("*"));
    let browser = "user-agent: Mozilla/5.0 (X11; Linux x86_64)";
    for (is_expected, lines) in [
        (false, &["host: n:8848", "user-agent: Nacos-Java-Client:v1.4.8"][..]),
        (false, &["host: n:8848", "origin: http://n:8848"]),
        (false, &["host: N:8848", "origin: https://n:8848"]),
        (false, &["host: upstream", "x-forwarded-host: n.example", "origin: https://n.example"]),
        (false, &["host: upstream", "x-forwarded-host: n.example, inner", "origin: https://n.example"]),
        (false, &["host: n:8848", "origin: https://friend.example"]),
        (true, &["host: n:8848", "origin: https://evil.example"]),
        (true, &["host: n:8848", "origin: http://n:3000"]),
        (true, &["host: n:8848", "origin: http://n"]),
        (true, &["host: null", "origin: null"]),
        (true, &["origin: http://n:8848"]),
        (false, &["host: n:8848", "origin: null", "nacre-console: 1"]),
        (false, &["host: n:8848", "origin: http://n:3000", "accesstoken: "]),
        (false, &["host: n:8848", "origin: http://n:3000", "authorization: Bearer a.b.c"]),
        (false, &["host: n:8848", "origin: http://n:3000", "authorization: {\"accessToken\":\"a\"}"]),
        (true, &["host: n:8848", "origin: http://n:3000", "authorization: Basic bmFjb3M6bmFjb3M="]),
    ] {
        let headers = headers(lines);
        assert_eq!(is_foreign(&friend, &Method::PUT, &headers), is_expected, "{lines:?}");
        assert!(!is_foreign(&all, &Method::PUT, &headers), "{lines:?}");
    }
    assert!(is_foreign(&nobody, &Method::GET, &headers(&[browser])), "an image of a page");
    assert!(!is_foreign(&nobody, &Method::GET, &headers(&["user-agent: curl/8"])));
    assert!(!is_foreign(&nobody, &Method::GET, &headers(&[browser, "nacre-console: 1"])));
    assert!(!is_foreign(&nobody, &Method::PUT, &headers(&[browser])), "browsers name the origin of a PUT");
}

#[tokio::test]
async fn an_image_registers_nothing_and_resets_nothing() {
    let browser = World::of_one().serve(BROWSER).await;
    let beat = "GET /nacos/v1/ns/api/clientBeat?dom=s&ip=10.0.0.1&port=80";
    let reset = "GET /nacos/v1/ns/operator/push/state?reset=true";
    for (target, agent, status) in [
        (beat, "Mozilla/5.0", 403),
        (beat, "vip-client4cpp", 200),
        (reset, "Mozilla/5.0", 403),
        (reset, "curl/8.0", 200),
        ("GET /nacos/v1/ns/operator/push/state", "Mozilla/5.0", 200),
    ] {
        let heard = browser.send(&format!("{target}\nUser-Agent: {agent}")).await;
        assert_eq!(heard.status, status, "{target} by {agent}: {}", heard.text());
    }
}
