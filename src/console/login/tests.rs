use crate::http::world::{BROWSER, Client, Heard, World};
use crate::model::settings::{Namespace, Setting, SettingKey};

const PAGES: [&str; 4] = ["/nacos/", "/nacos/services", "/nacos/service?serviceName=s", "/nacos/access"];

fn is_login_form(heard: &Heard) -> bool {
    heard.status == 200 && heard.text().contains("data-api=\"POST login\"")
}

/// Registers an instance of a service, as a form of the console does. `more` is appended to the parameters.
async fn register(admin: &Client, namespace: &str, name: &str, more: &str) {
    let url = format!("/nacos/v1/ns/instance?namespaceId={namespace}&serviceName={name}&ip=10.0.0.1&port=80{more}");
    assert_eq!(admin.with("Nacre-Console: 1").send(&format!("POST {url}")).await.text(), "ok");
}

#[tokio::test]
async fn without_a_login_each_page_is_the_login_form_and_reveals_nothing() {
    let browser = World::with_admin().serve(BROWSER).await;
    let first = browser.send("GET /nacos/").await;
    for page in PAGES {
        for cookie in ["X: 1", "Cookie: nacre-8848=forged", "Cookie: nacre-8848="] {
            let heard = browser.with(cookie).send(&format!("GET {page}")).await;
            assert!(is_login_form(&heard), "{page} {cookie}: {}", heard.text());
            assert_eq!(heard.text(), first.text(), "the form differs between pages");
            for header in ["X-Frame-Options: DENY", "X-Content-Type-Options: nosniff", "Cache-Control: no-store"] {
                assert!(heard.head.contains(header), "{page}: {}", heard.head);
            }
            assert!(heard.head.contains("frame-ancestors 'none'"), "{}", heard.head);
        }
    }
    for secret in [env!("CARGO_PKG_VERSION"), crate::model::release::COMMIT, "data-started", "1.4.8", "nav"] {
        assert!(!first.text().contains(secret), "{secret}");
    }
    let chinese = browser.send("GET /nacos/\nAccept-Language: zh-CN").await;
    assert!(is_login_form(&chinese) && chinese.text().contains("登录"), "{}", chinese.text());
}

#[tokio::test]
async fn with_a_login_the_page_asked_for_loads_and_knows_the_user() {
    let browser = World::with_admin().serve(BROWSER).await.logged_in("nacos").await;
    for page in PAGES {
        let heard = browser.send(&format!("GET {page}")).await;
        let text = heard.text();
        assert!(!is_login_form(&heard) && text.contains("data-started") && text.contains(">nacos<"), "{page}: {text}");
    }
}

#[tokio::test]
async fn a_user_without_permission_gets_an_explanation() {
    let world = World::alone();
    world.add_reader("dev:*:*");
    let browser = world.serve(BROWSER).await.logged_in("reader").await;
    for (page, status) in [
        ("/nacos/services?namespaceId=dev", 200),
        ("/nacos/services?namespaceId=public", 403),
        ("/nacos/services", 302),
        ("/nacos/access", 403),
        ("/nacos/", 302),
        ("/nacos/?namespaceId=dev", 200),
    ] {
        let heard = browser.send(&format!("GET {page}")).await;
        assert_eq!(heard.status, status, "{page}: {}", heard.text());
        assert_eq!(heard.text().contains("You may not see this page"), status == 403, "{page}");
        assert!(!heard.text().contains("href=\"access"), "{page} links to what the user may not see");
    }
}

#[tokio::test]
async fn the_overview_names_only_services_that_the_user_may_read() {
    let world = World::with_admin();
    world.add_reader("dev:*:*");
    let browser = world.serve(BROWSER).await;
    let admin = browser.logged_in("nacos").await;
    register(&admin, "public", "payroll", "&healthy=false").await;
    register(&admin, "dev", "sandbox", "&healthy=false").await;
    let reader = browser.logged_in("reader").await;
    for (browser, sees_all) in [(admin, true), (reader, false)] {
        for page in ["/nacos/?namespaceId=public", "/nacos/?namespaceId=public&events=all"] {
            let text = browser.send(&format!("GET {page}")).await.text();
            assert!(!text.contains("payroll") || sees_all, "{page}: {text}");
            assert!(text.contains("sandbox") || page.contains("events"), "{page}: {text}");
            assert!(text.contains("payroll") || !sees_all || page.contains("events"), "{page}: {text}");
        }
    }
}

#[tokio::test]
async fn namespaces_and_subscribers_need_the_same_permissions_as_in_the_api() {
    let world = World::with_admin();
    world.add_reader("dev:DEFAULT_GROUP:naming/sandbox");
    let label = Namespace { name: "Human resources".into(), description: None, created: 1 };
    world.put(SettingKey::Namespace("hr".into()), Setting::Namespace(label));
    let browser = world.serve(BROWSER).await;
    let admin = browser.logged_in("nacos").await;
    for (namespace, name) in [("payroll", "wages"), ("hr", "people"), ("dev", "sandbox")] {
        register(&admin, namespace, name, "").await;
    }
    let reader = browser.logged_in("reader").await;
    for (browser, sees_all) in [(admin, true), (reader, false)] {
        let text = browser.send("GET /nacos/namespaces").await.text();
        assert!(text.contains("<code>dev</code>"), "{text}");
        assert_eq!(["payroll", "Human resources"].map(|other| text.contains(other)), [sees_all; 2], "{text}");
        let service = "GET /nacos/service?namespaceId=dev&serviceName=sandbox&part=subscribers";
        let text = browser.send(service).await.text();
        assert_eq!(text.contains("part=subscribers"), sees_all, "{text}");
        assert_eq!(text.contains("10.0.0.1"), !sees_all, "the instances are shown in their place: {text}");
    }
}

#[tokio::test]
async fn a_slash_too_many_or_too_few_leads_to_the_page_before_a_login_is_asked_for() {
    let browser = World::alone().serve(BROWSER).await;
    for (path, place) in [
        ("/nacos", "./nacos/"),
        ("/nacos/services/", "../services"),
        ("/nacos/login", "./"),
        ("/nacos/logout", "./"),
        ("/nacos/login/", "../login"),
    ] {
        let heard = browser.send(&format!("GET {path}")).await;
        assert_eq!((heard.status, heard.header("Location")), (302, Some(place)), "{path}: {}", heard.head);
    }
}
