use crate::http::world::{BROWSER, Client, World};

async fn page(browser: &Client, query: &str) -> String {
    browser.send(&format!("GET /nacos/access{query}")).await.text()
}

#[tokio::test]
async fn an_admin_sees_who_may_do_what_and_can_delete_everybody_but_admins() {
    let world = World::with_admin();
    world.user("\"><img src=x>", &["readers"]);
    world.permit("readers", "dev:*:*", "r");
    let admin = world.serve(BROWSER).await.logged_in("nacos").await;
    let users = page(&admin, "").await;
    assert!(!users.contains("<img src=x"), "{users}");
    assert_eq!(users.matches("data-opens=\"password\"").count(), 2, "{users}");
    assert_eq!(users.matches("data-opens=\"delete\"").count(), 1, "{users}");
    assert!(users.contains("An admin can't be deleted"), "{users}");
    let roles = page(&admin, "?part=roles").await;
    assert_eq!(roles.matches("data-opens=\"unbind\"").count(), 1, "{roles}");
    let permissions = page(&admin, "?part=permissions").await;
    assert!(permissions.contains("<code>dev:*:*</code>") && permissions.contains("DELETE v1/auth/permissions"));
    assert!(permissions.contains("<option value=\":*:*\">public: services and"), "{permissions}");
}

#[tokio::test]
async fn a_stored_permission_that_matches_nothing_is_marked() {
    let world = World::of_one();
    ["dev:*:*", "dev", "dev:*:configs/*"].into_iter().for_each(|resource| world.permit("readers", resource, "r"));
    let text = page(&world.serve(BROWSER).await, "?part=permissions").await;
    assert_eq!(text.matches(">Matches nothing<").count(), 2, "{text}");
}

#[tokio::test]
async fn rows_have_different_ids() {
    let world = World::of_one();
    world.user("ops-anna", &["dev"]);
    world.user("anna", &["dev-ops"]);
    let text = page(&world.serve(BROWSER).await, "?part=roles").await;
    assert!(text.contains("id=\"role/dev/ops-anna\"") && text.contains("id=\"role/dev-ops/anna\""), "{text}");
}

#[tokio::test]
async fn another_number_of_rows_keeps_the_tab() {
    let world = World::of_one();
    for number in 0..=50 {
        world.user(&format!("user-{number}"), &["dev"]);
    }
    let text = page(&world.serve(BROWSER).await, "?part=roles&page=2").await;
    assert!(text.contains("href=\"access?part=roles&amp;size=100\""), "{text}");
}

#[tokio::test]
async fn with_authentication_off_the_page_says_why_it_changes_nothing() {
    let world = World::of_one();
    world.user("u", &["r"]);
    let browser = world.serve(BROWSER).await;
    for part in ["", "?part=roles", "?part=permissions"] {
        let text = page(&browser, part).await;
        assert!(
            text.contains("while authentication is off") && text.contains("nacos.core.auth.enabled=true"),
            "{text}"
        );
        assert!(!text.contains("v1/auth/"), "{part} offers a change: {text}");
    }
}
