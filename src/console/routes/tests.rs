//! Tests that hold for all routes, those of the API and the pages.

use std::collections::HashSet;

use hyper::Method;

use super::ROUTES;
use crate::http::routes::Route;
use crate::http::world::{BROWSER, World};

#[test]
fn every_method_and_path_has_one_route() {
    let mut seen = HashSet::new();
    for Route { method, path, .. } in ROUTES.iter() {
        assert!(seen.insert((method, path)), "{method} {path} stands twice");
        assert!(path.starts_with('/') && (!path.ends_with('/') || *path == "/"), "{path}");
    }
}

#[tokio::test]
async fn a_foreign_page_changes_nothing_with_logins_or_without() {
    for world in [World::of_one(), World::alone()] {
        let browser = world.serve(BROWSER).await;
        let mut changing = 0;
        for Route { method, path, .. } in ROUTES.iter() {
            // The test has its own rule for which routes change something. Logging in or out counts as harmless. A page
            // of another website can't read the token in the answer, and console sessions need the header
            // `Nacre-Console`. The route for the first admin never creates one.
            let is_harmless = path.ends_with("/login") || *path == "/logout" || path.ends_with("/admin");
            let moves_clients = path.contains("/loader/") && path.to_lowercase().contains("reload");
            let changes = (*method != Method::GET && !is_harmless) || path.ends_with("/clientBeat") || moves_clients;
            let head = format!("{method} /nacos{path}\nOrigin: https://evil.example\nContent-Type: text/plain");
            let heard = browser.send_body(&head, b"x").await;
            let refused = heard.status == 403 && heard.text().contains("pages of other origins");
            assert_eq!(refused, changes, "{method} {path}: {} {}", heard.status, heard.text());
            changing += usize::from(changes);
            let own = browser.send_body(&head.replace("https://evil.example", "http://x"), b"x").await;
            assert!(!own.text().contains("pages of other origins"), "{method} {path}: {}", own.text());
        }
        assert!(changing > 40);
    }
}
