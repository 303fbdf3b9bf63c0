//! How each version of Nacos shows its data.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::data::{Configuration, Data, Service};
use super::stand_in::{Answer, Params, Version, wrapped};
use crate::grpc::configurations::md5;

fn plain(value: &Value) -> Answer {
    (200, value.to_string())
}

/// The configuration `large` has texts for three tags, and the one for `green` is older than the history. The beta text of
/// `tried` hides its text for `blue`.
fn tagged(params: &Params) -> Answer {
    match (params.get("dataId"), params.get("tag"), params.get("tenant")) {
        ("large", tag @ ("blue" | "green" | "early"), "uncreated") => (200, format!("for {tag}")),
        ("tried", "blue", "dev") => (200, "new".to_owned()),
        _ => (404, "config data not exist".to_owned()),
    }
}

/// Answers with one entry of the history, or with a page whose entries lack the `hidden` fields.
fn history(params: &Params, hidden: &[&str]) -> Value {
    let all = match params.get("dataId") {
        "large" => {
            let newest = [("tag_blue", "U"), ("tag_ended", "D"), ("tag_ended", "I"), ("tag_blue", "I")];
            [&newest[..], &[("", "U"); 500], &[("tag_early", "I")]].concat()
        }
        "tried" => vec![("beta", "I"), ("tag_blue", "I")],
        _ => Vec::new(),
    };
    let entry = |(at, (name, operation)): (usize, (&str, &str))| {
        json!({"id": (9_000 - at).to_string(), "opType": format!("{operation:10}"), "grayName": name,
            "publishType": if name.is_empty() { "formal" } else { "gray" }, "content": "first", "md5": md5("first")})
    };
    let mut all: Vec<Value> = all.into_iter().enumerate().map(entry).collect();
    if let Some(one) = all.iter().find(|one| one["id"] == params.get("nid")) {
        return one.clone();
    }
    all.iter_mut().for_each(|one| one.as_object_mut().unwrap().retain(|name, _| !hidden.contains(&&**name)));
    assert!(!params.exceeds(500), "Nacos gives no larger page");
    json!({"totalCount": all.len(), "pageItems": params.cut(&all)})
}

impl Data {
    /// Answers like Nacos 1.4.8 or 2.5.1. Returns `None` for an unknown route.
    pub(super) fn before_3(&self, route: &str, params: &Params) -> Option<Answer> {
        let is_2 = self.version == Version::V2;
        let service = self.service(params, params.get("serviceName").trim_start_matches("G@@"));
        let configuration = self.configuration(params.get("tenant"), params);
        let unknown = (500, "caused: service is not found!;".to_owned());
        Some(match route {
            "/v1/console/namespaces" if params.get("namespaceId") == "dev" => plain(&namespaces("")[1]),
            "/v1/console/namespaces" => {
                let mut all = namespaces("");
                if !is_2 {
                    all[1]["namespaceDesc"].take();
                }
                plain(&json!({"code": 200, "data": all}))
            }
            "/v1/cs/configs" if params.get("search") == "blur" => plain(&self.search(params.get("tenant"), params)),
            "/v1/cs/configs" if params.get("show") == "all" => {
                (200, configuration.map_or(String::new(), |one| details(one).to_string()))
            }
            "/v1/cs/configs" if params.get("beta") == "true" => {
                let beta = configuration.and_then(|one| one.beta);
                let beta =
                    beta.map(|text| json!({"content": text, "md5": is_2.then(|| md5(text)), "betaIps": "127.0.0.1"}));
                plain(&json!({"code": 200, "data": beta}))
            }
            "/v1/cs/configs" if !params.get("tag").is_empty() => tagged(params),
            "/v1/cs/history" if is_2 => plain(&history(params, &["content"])),
            "/v1/cs/configs" => (200, configuration?.beta.unwrap_or(&configuration?.text).to_owned()),
            "/v1/ns/service/names" => {
                let names: BTreeMap<_, _> = self.services.iter().map(|one| (one.namespace, [one.name])).collect();
                plain(&json!({(if is_2 { "META-INF/services" } else { "services" }): names}))
            }
            "/v1/ns/catalog/services" => {
                let all = self.summaries(params);
                let page = if params.exceeds(all.len()) { all.clone() } else { params.cut(&all) };
                plain(&json!({"count": all.len(), "serviceList": page}))
            }
            "/v1/ns/catalog/service" => service.map_or(unknown, |service| {
                let clusters: Vec<_> = self.clusters(service).into_values().collect();
                plain(&json!({"service": settings(service), "clusters": clusters}))
            }),
            "/v1/ns/catalog/instances" => service.map_or(unknown, |service| {
                let all = hosts(service, params.get("clusterName"));
                plain(&json!({"count": all.len(), "list": params.cut(&all)}))
            }),
            "/v1/ns/operator/switches" => plain(&switches("pushGoVersion")),
            _ if is_2 && route.starts_with("/v1/auth/") && params.get("search") != "accurate" => (500, String::new()),
            _ if is_2 && route.starts_with("/v2/ns/client") => {
                self.client(route.strip_prefix("/v2/ns/client")?, params)?
            }
            _ => plain(&params.page(self.accounts(route.strip_prefix("/v1/auth/")?.strip_suffix('s')?)?)),
        })
    }

    /// Answers like Nacos 3.0.3. Returns `None` for an unknown route.
    pub(super) fn since_3(&self, route: &str, params: &Params) -> Option<Answer> {
        let service = self.service(params, params.get("serviceName")).filter(|_| params.get("groupName") == "G");
        let tenant = Some(params.get("namespaceId")).filter(|id| !id.is_empty()).unwrap_or("public");
        let configuration = self.configuration(tenant, params);
        let or_missing =
            |data: Option<Value>| data.map_or((404, json!({"code": 20004}).to_string()), |it| wrapped(&it));
        Some(match route {
            "/v3/admin/core/namespace/list" => wrapped(&namespaces("public")),
            "/v3/admin/cs/config/list" => wrapped(&self.search(tenant, params)),
            "/v3/admin/cs/config" => or_missing(configuration.map(details)),
            "/v3/admin/cs/config/beta" => or_missing(configuration.and_then(|one| one.beta).map(|text| {
                let rule = json!({"type": "beta", "version": "1.0.0", "expr": "127.0.0.1"});
                json!({"content": text, "md5": md5(text), "grayName": "beta", "grayRule": rule.to_string()})
            })),
            "/v1/cs/configs" => tagged(params),
            "/v3/admin/cs/history/list" | "/v3/admin/cs/history" => wrapped(&history(params, &["content", "grayName"])),
            "/v3/client/cs/config" => or_missing(configuration.map(|one| {
                let text = one.beta.unwrap_or(&one.text);
                json!({"content": text, "md5": md5(text), "encryptedDataKey": one.encrypted_key})
            })),
            "/v3/admin/ns/service/list" => wrapped(&params.page(self.summaries(params))),
            "/v3/admin/ns/service" => service.map_or((400, json!({"code": 21008}).to_string()), |service| {
                let mut shown = settings(service);
                shown["clusterMap"] = json!(self.clusters(service));
                (200, wrapped(&shown).1.replace(r#""type":"none""#, r#""type":"NoneSelector","type":"none""#))
            }),
            "/v3/admin/ns/instance/list" => {
                let cluster = Some(params.get("clusterName")).filter(|name| !name.is_empty()).unwrap_or("DEFAULT");
                or_missing(service.map(|one| hosts(one, cluster)).filter(|all| !all.is_empty()).map(Value::from))
            }
            "/v3/admin/ns/ops/switches" => wrapped(&switches("pushVersionOfGo")),
            _ if route.starts_with("/v3/admin/") => self.client(route.strip_prefix("/v3/admin/ns/client")?, params)?,
            _ => wrapped(&params.page(self.accounts(route.strip_prefix("/v3/auth/")?.strip_suffix("/list")?)?)),
        })
    }

    fn configuration(&self, tenant: &str, params: &Params) -> Option<&Configuration> {
        let group = params.get(if self.version == Version::V3 { "groupName" } else { "group" });
        let is_meant = |one: &&Configuration| (one.tenant, "G", &*one.data_id) == (tenant, group, params.get("dataId"));
        self.configurations.iter().find(is_meant)
    }

    fn search(&self, tenant: &str, params: &Params) -> Value {
        let item = |one: &Configuration| match self.version {
            Version::V3 => {
                json!({"namespaceId": one.tenant, "groupName": "G", "dataId": one.data_id, "md5": md5(&one.text)})
            }
            _ => json!({"tenant": one.tenant, "group": "G", "dataId": one.data_id, "content": one.text, "md5": null}),
        };
        params.page(self.configurations.iter().filter(|one| ["*", one.tenant].contains(&tenant)).map(item).collect())
    }

    fn service(&self, params: &Params, name: &str) -> Option<&Service> {
        self.services.iter().find(|one| (one.namespace, one.name) == (params.get("namespaceId"), name))
    }

    fn summaries(&self, params: &Params) -> Vec<Value> {
        let wanted = self.services.iter().filter(|one| one.namespace == params.get("namespaceId"));
        wanted.map(|one| json!({"name": one.name, "groupName": "G", "ipCount": one.hosts.len()})).collect()
    }

    fn clusters<'s>(&self, service: &'s Service) -> BTreeMap<&'s str, Value> {
        let cluster = |name| {
            let (port, uses_own, checker) = if name == "east" { (3306, false, "NONE") } else { (80, true, "TCP") };
            let mut shown = match self.version {
                Version::V1 => {
                    json!({"name": name, "defCkport": port, "defaultCheckPort": 80, "useIPPort4Check": uses_own})
                }
                Version::V2 => json!({"name": name, "defaultCheckPort": port, "useIPPort4Check": uses_own}),
                Version::V3 => {
                    json!({"clusterName": name, "healthyCheckPort": port, "useInstancePortForCheck": uses_own})
                }
            };
            (shown["healthChecker"], shown["metadata"]) = (json!({"type": checker}), json!({}));
            (name, shown)
        };
        service.hosts.iter().filter_map(|(_, host)| host["clusterName"].as_str()).map(cluster).collect()
    }

    /// Answers below the route of clients. The client at 127.0.0.4 is connected to another member.
    fn client(&self, route: &str, params: &Params) -> Option<Answer> {
        let all = || self.services.iter().flat_map(|one| one.hosts.iter().map(move |(id, host)| (id, one, host)));
        let published = |(_, one, host): (_, &Service, &Value)| {
            let (ip, cluster) = (&host["ip"], &host["clusterName"]);
            if self.version == Version::V3 {
                json!({"namespaceId": one.namespace, "groupName": "G", "serviceName": one.name,
                    "publisherInfo": {"ip": ip, "port": 80, "clusterName": cluster}})
            } else {
                json!({"namespace": one.namespace, "group": "G", "serviceName": one.name,
                    "registeredInstance": {"ip": ip, "port": 80, "cluster": cluster}})
            }
        };
        let id = params.get("clientId");
        Some(match route {
            "/list" => wrapped(&json!(all().map(|(id, ..)| id).collect::<BTreeSet<_>>())),
            "/publish/list" => wrapped(&all().filter(|(own, ..)| *own == id).map(published).collect()),
            "" if id.contains("127.0.0.4") => (500, "caused: null".into()),
            "" => wrapped(&json!({"appName": "shop", "version": "Nacos-Java-Client:v2.5.1"})),
            _ => return None,
        })
    }

    fn accounts(&self, kind: &str) -> Option<Vec<Value>> {
        let permission = |resource| json!({"role": "readers", "resource": resource, "action": "r"});
        Some(match kind {
            "user" => ["root", "joe"].map(|name| json!({"username": name, "password": self.hash})).into(),
            "role" => {
                vec![json!({"role": "ROLE_ADMIN", "username": "root"}), json!({"role": "readers", "username": "joe"})]
            }
            "permission" => self.resources.iter().map(permission).collect(),
            _ => return None,
        })
    }
}

fn namespaces(public: &str) -> Value {
    json!([{"namespace": public, "namespaceShowName": "public"},
        {"namespace": "dev", "namespaceShowName": "Development", "namespaceDesc": "for trials"}])
}

fn details(one: &Configuration) -> Value {
    json!({"content": one.decrypted.unwrap_or(&one.text), "md5": md5(&one.text), "type": "yaml", "appName": "shop",
        "encryptedDataKey": one.encrypted_key, "desc": "about it", "configTags": "a,b",
        "createTime": 1_600_000_000_000_u64, "modifyTime": 1_700_000_000_000_u64, "createUser": "joe",
        "createIp": "127.0.0.9"})
}

fn settings(service: &Service) -> Value {
    json!({"protectThreshold": service.threshold, "selector": {"type": "none", "contextType": "NONE"}, "metadata": {}})
}

fn hosts(service: &Service, cluster: &str) -> Vec<Value> {
    service.hosts.iter().map(|(_, host)| host.clone()).filter(|host| host["clusterName"] == cluster).collect()
}

fn switches(go_version: &str) -> Value {
    json!({go_version: "9.0.0",
        "clientBeatInterval": 4000, "masters": null, "overriddenServerStatus": "DOWN", "doubleWriteEnabled": false})
}
