//! Tests of the routes below `/v3` for health, log levels, the cluster and the first admin, and of those that are
//! left out.

use std::net::TcpListener;

use super::*;

const FIRST_ADMIN: [&str; 2] = ["/v1/auth/users/admin", "/v3/auth/user/admin"];

#[test]
fn an_operator_sets_the_health_of_an_instance_without_checks() {
    let server = Server::start(&[]);
    let (tool, socket) = (Tool::at(server.address()), TcpListener::bind("127.0.0.1:0").unwrap());
    let instance = format!("serviceName=db&ip=127.0.0.1&port={}&ephemeral=false", socket.local_addr().unwrap().port());
    let health = "/v3/admin/ns/health/instance";
    tool.data("POST", "/v3/admin/ns/instance", &instance);
    assert_eq!(tool.codes("PUT", health, &format!("{instance}&healthy=false")), (400, 30_000));
    assert_eq!(tool.codes("PUT", health, &instance), (400, 10_000));

    let checkers = tool.data("GET", "/v3/admin/ns/health/checkers", "");
    for (cluster, name) in [("a", "HTTP"), ("b", "MYSQL"), ("c", "TCP"), ("DEFAULT", "NONE")] {
        let checker = form(&[("healthChecker", json!({"type": name}).to_string())]);
        let settings =
            format!("serviceName=db&clusterName={cluster}&checkPort=80&useInstancePort4Check=true&{checker}");
        tool.data("PUT", "/v3/admin/ns/cluster", &settings);
        let service = tool.data("GET", "/v3/admin/ns/service", "serviceName=db");
        assert_eq!(service["clusterMap"][cluster]["healthChecker"], checkers[name]);
    }
    for healthy in [false, true] {
        assert_eq!(tool.data("PUT", health, &format!("{instance}&healthy={healthy}")), "ok");
        assert_eq!(tool.data("GET", "/v3/admin/ns/instance", &instance)["healthy"], healthy);
    }
    assert_eq!(tool.data("GET", "/v3/admin/ns/service/selector/types", ""), json!(["label", "none"]));
}

#[test]
fn a_log_level_is_set_or_refused() {
    let server = Server::start(&[]);
    let tool = Tool::at(server.address());
    for (part, logger) in [("ns", "naming-push"), ("cs", "config-server"), ("core", "core-auth")] {
        let path = format!("/v3/admin/{part}/ops/log");
        assert_eq!(tool.codes("PUT", &path, "logName=other&logLevel=INFO"), (400, 20_002));
        assert_eq!(tool.codes("PUT", &path, &format!("logName={logger}&logLevel=LOUD")), (400, 20_002));
        assert_eq!(tool.codes("PUT", &path, &format!("logName={logger}")), (400, 10_000));
        tool.data("PUT", &path, &format!("logName={logger}&logLevel=warn"));
    }
    let script =
        Tool { headers: vec![("Content-Type".into(), "application/json".into())], ..Tool::at(server.address()) };
    script.data("PUT", "/v3/admin/core/ops/log", r#"{"logName": "core-raft", "logLevel": "ERROR"}"#);
    assert_eq!(script.codes("PUT", "/v3/admin/core/ops/log", "{logName"), (400, 20_002));
    wait_until(PATIENCE, "the changes in the log", || {
        let log = crate::logs::log_files(&server).into_values().collect::<String>() + &server.whole_log();
        let has = |name| log.lines().any(|line| line.contains("the log level was changed") && line.contains(name));
        if ["naming-push", "config-server", "core-auth", "core-raft"].into_iter().all(has) { Ok(()) } else { Err(log) }
    });
}

#[test]
fn members_carry_out_what_only_a_cluster_can() {
    let trio = Trio::start("");
    let [first, second, third] = trio.addresses().map(Tool::at);
    let succeeds = |tool: &Tool, method, path: &str, params: &str| {
        wait_until(PATIENCE, path, || match tool.reply(method, path, params) {
            (200, body) if body["code"] == 0 => Ok(()),
            (_, body) => Err(body.to_string()),
        });
    };
    let key = "groupName=G&dataId=a";
    succeeds(&first, "POST", CONFIG, &format!("{key}&content=one"));
    succeeds(&second, "PUT", "/v3/admin/cs/config/metadata", &format!("{key}&desc=agreed"));
    succeeds(&third, "POST", "/v3/admin/cs/ops/localCache", "");
    assert_has(&third.data("GET", CONFIG, key), &json!({"content": "one", "desc": "agreed"}));

    let (raft, lookup) = ("/v3/admin/core/ops/raft", "/v3/admin/core/cluster/lookup");
    succeeds(&first, "POST", raft, "command=doSnapshot");
    assert_eq!(first.codes("POST", raft, "command=transferLeader"), (400, 20_002));
    assert_eq!(first.codes("POST", raft, "command=doSnapshot&groupId=other"), (400, 20_002));
    // This test has the address of a member.
    assert_eq!(first.data("PUT", lookup, "type=file"), true);
    assert_eq!(first.codes("PUT", lookup, "type=other"), (400, 20_002));
}

#[test]
fn nobody_becomes_an_admin_by_asking_first() {
    let open = Server::start(&[]);
    let tool = Tool::at(open.address());
    assert_eq!(FIRST_ADMIN.map(|path| tool.codes("POST", path, "password=mine")), [(403, 10_001); 2]);
    assert_eq!(tool.column("/v3/auth/user/list", "", "username"), json!([]));

    let site = Site::start();
    let tool = Tool::at(site.server.address());
    assert_eq!(FIRST_ADMIN.map(|path| tool.codes("POST", path, "password=mine")), [(200, 409); 2]);
    assert_eq!(tool.reply("POST", "/v3/auth/user/login", "username=nacos&password=mine").0, 403);
    site.log_in("nacos", "nacos");
}

#[test]
fn a_part_that_is_left_out_says_so() {
    let server = Server::start(&[]);
    let tool = Tool::at(server.address());
    for (method, path, words) in [
        ("GET", "/v3/admin/ai/mcp/list", "AI tools"),
        ("POST", "/v3/admin/ai/mcp", "AI tools"),
        ("GET", "/v3/client/ai/prompt", "AI tools"),
        ("PUT", "/v3/admin/core/plugin/status", "plugins"),
        ("GET", "/v3/console/ai/mcp/list", "AI tools"),
        ("GET", "/v3/console/plugin/list", "plugins"),
        ("GET", "/v3/admin/cs/capacity", "quotas"),
    ] {
        let (status, body) = tool.reply(method, path, "");
        assert_eq!((status, &body["code"]), (404, &json!(40_001)), "{path}");
        assert!(body["data"].as_str().unwrap().contains(words), "{body}");
    }
    assert_eq!(tool.codes("GET", "/v3/admin/air", ""), (404, 20_004));
}
