//! The parameters `username` and `password` can log the sender in, and can name the account that a request is about.

use super::Site;
use crate::client::Answer;
use crate::requests::Requests;

const LOGIN: &str = "username=nacos&password=nacos";
const VERSIONS: [[&str; 3]; 2] = [
    ["/v1/auth/users", "/v1/auth/roles", "/v1/auth/permissions"],
    ["/v3/auth/user", "/v3/auth/role", "/v3/auth/permission"],
];

fn send(site: &Site, method: &str, path: &str, query: &str, form: &str) -> Answer {
    let headers = [("Content-Type", "application/x-www-form-urlencoded")];
    site.exchange(method, &format!("{path}?{query}"), &headers, Some(form.as_bytes())).expect("an answer")
}

#[test]
fn a_request_that_may_mean_two_accounts_changes_neither() {
    let site = Site::start();
    site.user("shop", "first", &[("*", "r")]);
    let accounts = || ["users", "roles"].map(|list| site.admin("GET", &format!("/v1/auth/{list}?pageNo=1&pageSize=9")));
    let before = accounts();
    let token = format!("accessToken={}", site.admin);
    for [users, roles, _] in VERSIONS {
        for (method, path, form) in [
            ("POST", users, "username=new&password=second"),
            ("PUT", users, "username=shop&newPassword=second"),
            ("DELETE", users, "username=shop"),
            ("POST", roles, "username=shop&role=new"),
            ("DELETE", roles, "username=shop&role=shop"),
            ("DELETE", roles, "username=&role=shop"),
        ] {
            for query in [LOGIN, &format!("{LOGIN}&{token}")] {
                send(&site, method, path, query, form).expect_refusal(400, "username has two values");
                send(&site, method, path, &format!("{query}&{form}"), "")
                    .expect_refusal(400, "username has two values");
            }
        }
        let answer = send(&site, "POST", users, &format!("{token}&password=nacos"), "username=new&password=second");
        answer.expect_refusal(400, "password has two values");
    }
    for path in ["/v1/auth/roles", "/v1/auth/users/search", "/v3/auth/user/list", "/v3/auth/role/list"] {
        let answer = site.fetch(&format!("{path}?{LOGIN}&username=shop&pageNo=1&pageSize=9"));
        answer.expect_refusal(400, "username has two values");
    }
    assert_eq!(accounts(), before);
    site.log_in("nacos", "nacos");
    site.log_in("shop", "first");
}

#[test]
fn a_request_that_means_one_account_is_carried_out() {
    for [users, roles, permissions] in VERSIONS {
        let site = Site::start();
        let by_token = format!("accessToken={}&username=shop", site.admin);
        for (method, path, query, form) in [
            ("POST", users, &*format!("{by_token}&password=first"), "username=shop&password=first"),
            ("PUT", users, "username=shop&password=first", "username=shop&newPassword=second"),
            ("PUT", users, "username=shop&password=second", "newPassword=third"),
            ("POST", roles, &by_token, "username=shop&role=team"),
            // No user is the subject of this request.
            ("POST", permissions, LOGIN, "username=shop&role=team&resource=*&action=r"),
        ] {
            send(&site, method, path, query, form).expect_ok(form);
        }
        site.change("GET", "/v1/ns/instance/list?serviceName=s&username=shop&password=third");
    }
}
