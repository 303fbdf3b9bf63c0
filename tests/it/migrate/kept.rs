//! Tests of unusual sources, and of what a move must keep or name.

use super::stand_in::wrapped;
use super::*;

fn answer(body: &Value) -> Option<Mishap> {
    Some(Mishap::Answer((200, body.to_string())))
}

#[test]
fn a_source_that_runs_one_part_is_copied() {
    for version in [Version::V2, Version::V3] {
        for (mode, missing, expected) in
            [("config", "/ns/", [3, 0]), ("naming", "/cs/", [0, 3]), ("config", "@", [3, 3])]
        {
            let (source, home) = (StandIn::start(Data::plain(version)), tempfile::tempdir().unwrap());
            source.state().hook = Box::new(move |target, _| match target {
                _ if target.ends_with("/state") => answer(&json!({"version": version.name(), "function_mode": mode})),
                _ => target.contains(missing).then(|| Mishap::Answer((404, String::new()))),
            });
            let printed = migrate(&source.url, home.path(), &ROOT).is(0, &[]).printed();
            assert_eq!(printed.contains("only one of its two parts"), missing != "@", "{printed}");
            assert_eq!(["configurations", "ephemeral instances"].map(|kind| counts(&printed, kind)[1]), expected);
        }
    }
}

#[test]
fn a_batch_is_copied_although_nacos_does_not_show_whose_it_is() {
    // Nacos 2.1 has no list of clients, and Nacos 2.2 shows a batch without its addresses.
    for has_clients in [false, true] {
        let mut data = Data::plain(Version::V2);
        data.services[0].add("127.0.0.3", Some("1700_127.0.0.3_4001"), json!({"metadata": {"zone": "c"}}));
        data.services[0].add("127.0.0.6", Some("1700_127.0.0.3_4001"), json!({}));
        let source = StandIn::start(data);
        source.state().hook = Box::new(move |target, _| match target {
            _ if !has_clients => target.contains("/ns/client").then(|| Mishap::Answer((404, String::new()))),
            _ => target.ends_with("publish/list?clientId=1700_127.0.0.3_4001").then(|| {
                Mishap::Answer(wrapped(&json!([{"namespace": "public", "group": "G", "serviceName": "orders",
                    "registeredInstance": {"ip": null, "port": 0, "cluster": null}}])))
            }),
        });
        let (server, printed) = moved(&source, &[], 0);
        let listed = Visitor::anonymous(&server).addresses("public", "orders");
        assert_eq!(listed, ["127.0.0.2", "127.0.0.3", "127.0.0.3", "127.0.0.4", "127.0.0.6"]);
        let connected = stored_instances(&server).iter().map(|line| line.contains("4294967295")).collect::<Vec<_>>();
        assert_eq!(connected.iter().filter(|is| **is).count(), if has_clients { 3 } else { 1 });
        assert_eq!(printed.contains("127.0.0.2:80 in public/G@@orders: metadata zone"), !has_clients, "{printed}");
    }
}

#[tokio::test]
async fn what_operators_had_set_stays_and_what_the_client_had_set_follows_it() {
    let mut data = Data::plain(Version::V2);
    data.services[0].hosts.clear();
    let set = json!({"weight": 0.0, "enabled": false, "metadata": {"lane": "gray", "zone": "b", "v": "1"}});
    data.services[0].add("127.0.0.3", Some("1700_127.0.0.3_4001"), set);
    data.services[0].add("127.0.0.4", Some("1700_127.0.0.4_4001"), json!({"weight": 3.0}));
    data.services[0].add("127.0.0.5", Some("1700_127.0.0.5_4001"), json!({"weight": 0.5}));
    let source = StandIn::start(data);
    let mut server = Server::stopped(&[], |home| drop(migrate(&source.url, home, &ROOT).is(0, &[])));
    let port = server.enable_grpc();
    for (version, weight) in [("1", 3.0), ("2", 5.0)] {
        server.restart();
        let (mut drained, mut other) = (Client::connect_lively(port).await, Client::connect_lively(port).await);
        let metadata = json!({"zone": "a", "v": version});
        drained.register_with("orders", json!({"ip": "127.0.0.3", "port": 80, "metadata": metadata})).await;
        other.register_with("orders", json!({"ip": "127.0.0.4", "port": 80, "weight": weight})).await;
        // This client raises its weight by itself, and has begun to during the move.
        let mut warming = Client::connect_lively(port).await;
        warming.register_with("orders", json!({"ip": "127.0.0.5", "port": 80, "weight": weight})).await;
        let target = "/v1/ns/catalog/instances?serviceName=G@@orders&clusterName=DEFAULT&pageNo=1&pageSize=9";
        let hosts = Visitor::anonymous(&server).fetch_json(target);
        let host = |ip| hosts["list"].as_array().unwrap().iter().find(|host| host["ip"] == ip).unwrap();
        let shown = |ip| json!(["weight", "enabled", "metadata"].map(|name| &host(ip)[name]));
        assert_eq!(shown("127.0.0.3"), json!([0.0, false, {"lane": "gray", "zone": "b", "v": version}]));
        assert_eq!(shown("127.0.0.4"), json!([weight, true, {}]));
        assert_eq!(shown("127.0.0.5")[0], if version == "1" { 0.5 } else { weight });
        server.wait_for_output("ip=\"127.0.0.5\" port=80 fields=[Weight]");
        server.kill9();
    }
}

#[test]
fn a_user_of_ldap_is_named_and_has_no_password() {
    let source = StandIn::start(Data::plain(Version::V2));
    let names = ["LDAP_ann", "joe"];
    let users = names.map(|name| json!({"username": name, "password": bcrypt::hash("nacos", 4).unwrap()}));
    let users = json!({"totalCount": 2, "pageItems": users});
    source.state().hook = Box::new(move |target, _| answer(&users).filter(|_| target.contains("/users?")));
    let (server, printed) = moved(&source, &["--auth"], 0);
    assert!(printed.contains("(nacre user passwd):\n  LDAP_ann\n"), "{printed}");
    assert_eq!(names.map(|name| server.ask_for_token(name, "nacos").status), [403, 200]);
}

#[test]
fn the_default_password_is_named_and_gives_way_to_the_given_one() {
    let source = StandIn::start(Data::plain(Version::V2));
    let user = json!({"username": "nacos", "password": bcrypt::hash("nacos", 4).unwrap()});
    let users = json!({"totalCount": 1, "pageItems": [user]});
    source.state().hook = Box::new(move |target, _| answer(&users).filter(|_| target.contains("/users?")));
    let status = |server: &Server, password: &str| {
        server.ask("POST", &format!("/v1/auth/login?username=nacos&password={password}")).status
    };
    let mut alone = Server::stopped(&["--auth"], |_| {});
    migrate(&source.url, &alone.home(), &ROOT).is(0, &["NACRE_AUTH_ADMIN_PASSWORD", "allow-public-secrets"]);
    alone.spawn();
    assert!(alone.wait_ready().unwrap_err().contains("the password of Nacos' manual"));
    alone.kill9();
    alone.configure("nacre.auth.allow-public-secrets=true\n");
    alone.restart();
    assert_eq!(status(&alone, "nacos"), 200, "applications may depend on this password");
    alone.kill9();
    alone.configure("");
    for given in ["first-horse", "second-horse"] {
        alone.set_variable("NACRE_AUTH_ADMIN_PASSWORD", given);
        alone.restart();
        assert_eq!(["nacos", "first-horse"].map(|password| status(&alone, password)), [403, 200]);
        alone.kill9();
    }

    let properties = "nacos.core.auth.enabled=true\nnacre.auth.admin.password=first-horse\n\
        nacos.core.auth.server.identity.key=x-member\nnacos.core.auth.server.identity.value=maple-river-stone-42\n";
    let mut trio = Trio::stopped(properties);
    migrate(&source.url, &trio.servers[2].home(), &ROOT).is(0, &[]);
    trio.start_again(&[0, 1, 2]);
    assert!(trio.servers.iter().all(|server| status(server, "nacos") != 200));
    wait_until(PATIENCE, "a member replaces the password", || {
        let has_replaced = trio.servers.iter().find(|server| server.whole_log().contains("had the password nacos"));
        has_replaced.map(|server| assert_eq!(status(server, "first-horse"), 200)).ok_or_else(String::new)
    });
}

#[test]
fn verify_names_the_changes_of_each_server_since_the_copy() {
    for version in [Version::V1, Version::V2, Version::V3] {
        let source = StandIn::start(Data::tricky(version));
        let (server, _) = moved(&source, &[], 1);
        let verify = |home: &Path| migrate(&source.url, home, &["--username", "root", "--tag", "green", "--verify"]);
        source.state().data.services[0].hosts[0].1["healthy"] = false.into();
        assert_eq!(verify(&server.home()).is(0, &[]).printed(), "Nothing has changed in Nacos since the copy.\n");

        server.change("POST", "/v1/cs/configs?dataId=own&group=G&content=x");
        verify(&server.home()).is(0, &["configurations in nacre:\n  new: public/G/own\n"]);

        let mut state = source.state();
        state.data.configurations[2].text = "newer".into();
        state.data.configurations[3] = Configuration::new("dev", "added", "late");
        state.data.services[0].hosts[0].1["weight"] = 0.into();
        state.data.resources.remove(0);
        drop(state);
        let expected = [
            "configurations in Nacos:\n  new: dev/G/added\n  removed: dev/G/cipher-by-client\n  changed: dev/G/tried\n\n",
            "instances in Nacos:\n  changed: 127.0.0.2:80 of DEFAULT in public/G@@orders\n\n",
            "permissions in Nacos:\n  removed: r on dev:*:* for readers\n\n",
            "since the copy: 5.",
        ];
        verify(&server.home()).is(1, &expected);
        verify(tempfile::tempdir().unwrap().path()).is(3, &["there is no copy to verify"]);
    }
}
