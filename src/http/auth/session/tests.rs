use std::sync::LazyLock;

use hyper::Method;

use super::*;
use crate::api::accounts::stored_hash;
use crate::auth::access::LOGGED_IN;
use crate::auth::digest;
use crate::http::call::Step;
use crate::http::routes::{Route, get};
use crate::http::world::ROUTES;
use crate::http::world::{BROWSER, Client, World, options};

const CONSOLE: &str = "Nacre-Console: 1";
/// A request that only a user with permission may send.
const LIST: &str = "GET /nacos/v1/ns/service/list?pageNo=1&pageSize=9";

async fn status(browser: &Client, request: &str, headers: &[&str]) -> u16 {
    browser.with(&headers.join("\n")).send(request).await.status
}

#[tokio::test]
async fn a_login_sets_a_cookie_that_the_api_takes_beside_the_header_alone() {
    let browser = World::with_admin().serve(BROWSER).await;
    let heard = browser.log_in("nacos", "secret").await;
    assert_eq!((heard.status, &*heard.text()), (200, "ok"));
    let cookie = heard.header("Set-Cookie").unwrap();
    assert!(
        cookie.starts_with("nacre-8848=ey") && cookie.ends_with("; Max-Age=60; HttpOnly; SameSite=Lax"),
        "{cookie}"
    );
    let cookie = heard.cookie();
    assert_eq!(status(&browser, LIST, &[&cookie, CONSOLE]).await, 200);
    assert_eq!(status(&browser, LIST, &[&cookie]).await, 403);
    assert_eq!(status(&browser, LIST, &[CONSOLE]).await, 403);
    // In this request, `username` names the user to delete and not the user who logs in.
    let delete = "DELETE /nacos/v1/auth/users?username=bob";
    assert_eq!(status(&browser, delete, &[&cookie, CONSOLE]).await, 200);
    assert_eq!(status(&browser, delete, &[&cookie]).await, 403);
    let other_port = cookie.replace("nacre-8848", "nacre-8849");
    assert_eq!(status(&browser, LIST, &[&other_port, CONSOLE]).await, 403);
}

#[tokio::test]
async fn behind_tls_the_cookie_is_secure_and_a_logout_drops_it() {
    let browser = World::with_admin().serve(BROWSER).await;
    let heard = browser.with("X-Forwarded-Proto: https, http").log_in("nacos", "secret").await;
    assert!(heard.header("Set-Cookie").unwrap().ends_with("; SameSite=Lax; Secure"));
    let heard = browser.send(&format!("POST /nacos/logout\n{CONSOLE}")).await;
    assert_eq!(heard.header("Set-Cookie"), Some("nacre-8848=; Max-Age=0; HttpOnly; SameSite=Lax"));
}

#[tokio::test]
async fn a_logout_ends_the_older_and_the_renewed_token_of_a_session() {
    let world = World::with_admin();
    let (browser, tokens) = (world.serve(BROWSER).await, &world.app.auth.policy().tokens);
    let password = digest(&stored_hash(&world.app, "nacos").unwrap());
    let [older, renewed, other] = [("1", 10), ("1", 60), ("2", 60)].map(|(id, ttl_s)| {
        let token = tokens.issue_session("nacos", password.clone(), id.into(), now_s() + ttl_s).unwrap();
        format!("Cookie: nacre-8848={token}")
    });
    let of_0_7 = format!("Cookie: nacre-8848={}", tokens.issue("nacos", Some(password), now_s()).unwrap());
    for cookie in [&older, &of_0_7] {
        assert_eq!(status(&browser, LIST, &[cookie, CONSOLE]).await, 200);
        assert_eq!(status(&browser, "POST /nacos/logout", &[cookie, CONSOLE]).await, 200);
    }
    for (cookie, expected) in [(older, 403), (renewed, 403), (of_0_7, 403), (other, 200)] {
        assert_eq!(status(&browser, LIST, &[&cookie, CONSOLE]).await, expected);
    }
}

#[tokio::test]
async fn other_pages_can_neither_log_in_nor_out() {
    let browser = World::with_admin().serve(BROWSER).await;
    for head in ["POST /nacos/login?username=nacos&password=secret", "POST /nacos/logout"] {
        let heard = browser.send(head).await;
        assert_eq!((heard.status, heard.header("Set-Cookie")), (400, None), "{head}");
    }
}

#[tokio::test]
async fn wrong_passwords_are_refused_and_locked_out_as_in_the_api() {
    let browser = World::with_admin().serve(BROWSER).await;
    for guess in 0..10 {
        let heard = browser.log_in("nacos", &format!("wrong-{guess}")).await;
        assert_eq!((heard.status, &*heard.text(), heard.header("Set-Cookie")), (403, "unknown user!", None));
    }
    let heard = browser.log_in("nacos", "secret").await;
    assert!(heard.status == 429 && heard.head.contains("\r\nRetry-After: "), "{}", heard.head);
}

#[tokio::test]
async fn a_foreign_page_locks_out_nobody_but_itself() {
    let browser = World::with_admin().serve(BROWSER).await;
    let login = "POST /nacos/v1/auth/login?username=nacos&password=";
    let foreign = "Origin: https://evil.example";
    let image = format!("{LIST}&username=nacos&password=image");
    for guess in 0..5 {
        assert_eq!(status(&browser, &format!("{login}script-{guess}"), &[foreign]).await, 403);
        assert_eq!(status(&browser, &format!("{image}-{guess}"), &["User-Agent: Mozilla/5.0"]).await, 403);
    }
    assert_eq!(status(&browser, &format!("{login}secret"), &[foreign]).await, 429);
    assert_eq!(status(&browser, &format!("{login}secret"), &[]).await, 200);
    assert_eq!(browser.log_in("nacos", "secret").await.status, 200);
}

#[tokio::test]
async fn a_new_password_ends_the_sessions_of_the_old_one() {
    let world = World::with_admin();
    let browser = world.serve(BROWSER).await;
    let cookie = browser.log_in("nacos", "secret").await.cookie();
    assert_eq!(status(&browser, LIST, &[&cookie, CONSOLE]).await, 200);
    world.user_with_password("nacos", "new", &[]);
    browser.with(&cookie).with(CONSOLE).send(LIST).await.assert_has(403, "token expired!");
}

/// Calls `look` with a request from the logged-in user `nacos` that matches the route `GET path`. A path that the
/// API lacks stands for a page of the console.
fn with_get<T>(world: &World, path: &str, headers: &[(HeaderName, &str)], look: impl FnOnce(&Call<'_>) -> T) -> T {
    let headers = headers.iter().map(|(name, value)| (name.clone(), value.parse().unwrap())).collect();
    static PAGE: LazyLock<Route> =
        LazyLock::new(|| get("/", |_| Step::json("{}"), LOGGED_IN).page(|_, refusal| Ok(Step::Answer(refusal))));
    let route = ROUTES.iter().find(|route| route.method == Method::GET && route.path == path).unwrap_or(&PAGE);
    world.with_call("", |call| {
        look(&Call { route, path, headers: &headers, caller: call.caller.clone(), params: Default::default(), ..*call })
    })
}

#[test]
fn pages_take_the_cookie_from_links_but_not_from_scripts_of_other_origins() {
    let world = World::alone();
    let cookie = (COOKIE, "nacre-8848=t");
    let found = |path: &str, headers: &[_]| with_get(&world, path, headers, |call| token(call).is_some());
    for page in ["/", "/services"] {
        assert!(found(page, std::slice::from_ref(&cookie)), "{page}");
        assert!(!found(page, &[cookie.clone(), (ORIGIN, "http://x:3000")]), "{page}");
    }
    for path in ["/v1/auth", "/v1/ns/instance/list", "/prometheus"] {
        assert!(!found(path, std::slice::from_ref(&cookie)), "{path}");
    }
}

#[test]
fn the_cookie_is_named_after_the_port_that_the_browser_knows() {
    let world = World::alone();
    for (host, name) in
        [("x:9001", "nacre-9001"), ("[::1]:9002", "nacre-9002"), ("x", "nacre-8848"), ("", "nacre-8848")]
    {
        let cookie = format!("{name}=t");
        with_get(&world, "/", &[(HOST, host), (COOKIE, &cookie)], |call| {
            assert_eq!(token(call), Some("t"), "{host}");
            let set = Cookie::of_session(call).set("t", 1).unwrap();
            assert!(set.to_str().unwrap().starts_with(&cookie), "{host}: {set:?}");
        });
    }
}

/// Requests a page with a session token that was issued `age_s` seconds ago. Returns the cookie with the new token, if
/// the session is renewed.
fn renewed_token(world: &World, password: Option<String>, age_s: u64) -> Option<HeaderValue> {
    let token = world.app.auth.policy().tokens.issue("nacos", password, now_s() - age_s).unwrap();
    with_get(world, "/", &[(COOKIE, &format!("nacre-8848={token}"))], renewed)
}

#[test]
fn half_way_through_its_life_a_session_is_renewed() {
    let ttl_s = options(true).token_ttl_s;
    let world = World::alone();
    world.user("nacos", &[]);
    let renewed_after =
        |age_s: u64| renewed_token(&world, stored_hash(&world.app, "nacos").as_deref().map(digest), age_s);
    assert_eq!(renewed_after(ttl_s / 2 - 10), None);
    assert!(renewed_after(ttl_s / 2 + 10).unwrap().to_str().unwrap().contains("Max-Age=60"));
    assert_eq!(renewed_after(ttl_s), None);
    assert_eq!(renewed_token(&world, None, ttl_s / 2 + 10), None, "a token of the API");
}
