//! The data of a simulated Nacos server.

use serde_json::{Value, json};

use super::stand_in::Version;

/// The password of all users.
pub(super) const PASSWORD: &str = "p&ss wörd";
/// A text that changes if anybody trims it or converts its characters or the ends of its lines.
pub(super) const ODD_TEXT: &str = "\u{feff} größe: 配置 😀\r\n\n";
/// So many further configurations need more than one page.
pub(super) const MANY: usize = 230;

#[derive(Clone)]
pub(super) struct Configuration {
    pub(super) tenant: &'static str,
    pub(super) data_id: String,
    pub(super) text: String,
    /// What an encryption plugin makes of the text.
    pub(super) decrypted: Option<&'static str>,
    pub(super) encrypted_key: &'static str,
    /// The text for the address 127.0.0.1.
    pub(super) beta: Option<&'static str>,
}

impl Configuration {
    /// Creates a configuration in the group `G`.
    pub(super) fn new(tenant: &'static str, data_id: &str, text: &str) -> Self {
        Self { tenant, data_id: data_id.into(), text: text.into(), decrypted: None, encrypted_key: "", beta: None }
    }
}

/// A service in the group `G`. Its cluster `east` has a health check of its own.
pub(super) struct Service {
    pub(super) namespace: &'static str,
    pub(super) name: &'static str,
    pub(super) threshold: f64,
    /// The instances, each with the name of its client.
    pub(super) hosts: Vec<(String, Value)>,
}

impl Service {
    fn new(namespace: &'static str, name: &'static str, threshold: f64) -> Self {
        Self { namespace, name, threshold, hosts: Vec::new() }
    }

    /// Adds an instance with `more` members. Without a `connection`, it was registered over HTTP.
    pub(super) fn add(&mut self, ip: &str, connection: Option<&str>, more: Value) -> &mut Self {
        let mut host = json!({"ip": ip, "port": 80, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true,
            "clusterName": "DEFAULT", "serviceName": format!("G@@{}", self.name), "metadata": {}});
        host.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        host["instanceId"] = format!("{ip}#80#{}#G@@{}", host["clusterName"].as_str().unwrap(), self.name).into();
        self.hosts.push((connection.map_or(format!("{ip}:80#{}", host["ephemeral"]), str::to_owned), host));
        self
    }
}

pub(super) struct Data {
    pub(super) version: Version,
    pub(super) configurations: Vec<Configuration>,
    pub(super) services: Vec<Service>,
    /// The resources that the role `readers` may read.
    pub(super) resources: Vec<&'static str>,
    pub(super) hash: String,
}

impl Data {
    /// Returns a few data that nacre can take as they are.
    pub(super) fn plain(version: Version) -> Self {
        let public = if version == Version::V3 { "public" } else { "" };
        let configurations = vec![
            Configuration::new(public, "odd", ODD_TEXT),
            Configuration { beta: Some("new"), ..Configuration::new("dev", "tried", "old") },
            Configuration { encrypted_key: "a-key", ..Configuration::new("dev", "cipher-by-client", "AAEC") },
        ];
        let connection = |name| if version == Version::V1 { None } else { Some(name) };
        let mut orders = Service::new("public", "orders", 0.0);
        orders.add("127.0.0.2", None, json!({"metadata": {"zone": "a"}}));
        orders.add("127.0.0.3", connection("1700_127.0.0.3_4001"), json!({"weight": 2.5, "metadata": {"zone": "b"}}));
        orders.add("127.0.0.4", connection("1700_127.0.0.4_4001"), json!({"clusterName": "west"}));
        let hash = bcrypt::hash_with_result(PASSWORD, 4).unwrap().format_for_version(bcrypt::Version::TwoA);
        Self { version, configurations, services: vec![orders], resources: vec!["dev:*:*"], hash }
    }

    /// Returns data with everything that is easy to get wrong.
    pub(super) fn tricky(version: Version) -> Self {
        let mut data = Self::plain(version);
        let (other_tenant, other_text) = if version == Version::V3 { ("", ODD_TEXT) } else { ("public", "unread") };
        data.configurations.insert(0, Configuration::new(other_tenant, "odd", other_text));
        data.configurations.push(Configuration::new("uncreated", "large", &"0123456789".repeat(12_000)));
        data.configurations.push(Configuration::new("dev", "bad\u{1b}name", "x"));
        if version != Version::V1 {
            let stored = Configuration::new("dev", "cipher-by-server", "BBEC");
            data.configurations.push(Configuration { decrypted: Some("clear"), encrypted_key: "b-key", ..stored });
        }
        data.configurations.extend((0..MANY).map(|number| Configuration::new("many", &format!("c{number}"), "x")));
        data.resources.push("public:*:*");

        data.services[0].add("127.0.0.5", None, json!({"enabled": false}));
        let mut database = Service::new("only-persistent", "database", 0.75);
        database.add("127.0.0.6", None, json!({"ephemeral": false, "clusterName": "east", "healthy": false}));
        let mut lonely = Service::new("only-ephemeral", "lonely", 0.0);
        lonely.add("127.0.0.7", None, json!({}));
        let mut dead = Service::new("public", "dead", 0.0);
        let timeouts = json!({"preserved.heart.beat.timeout": "100", "preserved.ip.delete.timeout": "200"});
        dead.add("127.0.0.8", None, json!({"metadata": timeouts}));
        data.services.extend([database, lonely, dead]);
        data
    }
}
