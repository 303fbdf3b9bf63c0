//! Draws the tab with code examples on the page of a service, ready to copy. Each example shows how to find this
//! service with one of the most common client libraries. The versions of the libraries are the latest that
//! `tests/interop` runs.
//!
//! The name of a service comes from clients and may contain any character. So the examples contain names only in
//! quotes, escaped by the rules of the language. The example for Dubbo is an exception: it needs the name of a Java
//! interface outside of quotes. It is only offered if this name is valid in Java.

use std::sync::Arc;

use form_urlencoded::Serializer;
use maud::{Markup, html};

use crate::api::services::Service;
use crate::console::quoting::{for_spring, in_shell, in_url, quoted};
use crate::console::table::choice;
use crate::console::view::View;
use crate::console::widgets::copy_button;

/// A client library and a template for its code example.
struct Client {
    name: &'static str,
    /// The example code that the page shows to users. It finds a service with the help of this client library.
    /// Placeholders such as `«url»` are replaced by the results of [`Target::value`]. A line that begins with `?` is
    /// only included if clients have to log in.
    code: &'static str,
}

const SPRING: Client = Client {
    name: "Spring Cloud",
    code: r#"# application.yml, with com.alibaba.cloud:spring-cloud-starter-alibaba-nacos-discovery:2023.0.1.2
# and org.springframework.cloud:spring-cloud-starter-loadbalancer
spring:
  application:
    name: my-client
  cloud:
    nacos:
      discovery:
        server-addr: «servers»
        namespace: «spring namespace»
        group: «spring group»
?        username: "USER"
?        password: "PASSWORD"

// In a class with @Configuration
@Bean
@LoadBalanced
public RestTemplate restTemplate() {
    return new RestTemplate();
}

// Where the service is called
String answer = restTemplate.getForObject(«url», String.class);
"#,
};

const DUBBO: Client = Client {
    name: "Dubbo",
    code: r#"// org.apache.dubbo:dubbo:3.3.7 and com.alibaba.nacos:nacos-client:2.5.1
ReferenceConfig<«interface»> reference = new ReferenceConfig<>();
reference.setApplication(new ApplicationConfig("my-client"));
reference.setRegistry(new RegistryConfig(«registry»));
reference.setInterface(«interface».class);
reference.setVersion(«version»);
reference.setGroup(«dubbo group»);
«interface» service = reference.get();
"#,
};

const OTHERS: [Client; 5] = [
    Client {
        name: "Java",
        code: r#"// com.alibaba.nacos:nacos-client:3.0.3
Properties properties = new Properties();
properties.setProperty("serverAddr", «servers»);
properties.setProperty("namespace", «namespace»);
?properties.setProperty("username", "USER");
?properties.setProperty("password", "PASSWORD");
NamingService naming = NamingFactory.createNamingService(properties);
Instance instance = naming.selectOneHealthyInstance(«name», «group»);
System.out.println(instance.getIp() + ":" + instance.getPort());
"#,
    },
    Client {
        name: "Go",
        code: r#"// go get github.com/nacos-group/nacos-sdk-go/v2@v2.3.5
package main

import (
	"fmt"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

func main() {
	client, err := clients.NewNamingClient(vo.NacosClientParam{
		ClientConfig: &constant.ClientConfig{
			NamespaceId:         «namespace»,
			TimeoutMs:           3000,
			NotLoadCacheAtStart: true,
?			Username:            "USER",
?			Password:            "PASSWORD",
		},
		ServerConfigs: []constant.ServerConfig{«go servers»},
	})
	if err != nil {
		panic(err)
	}
	instance, err := client.SelectOneHealthyInstance(vo.SelectOneHealthInstanceParam{
		ServiceName: «name»,
		GroupName:   «group»,
	})
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s:%d\n", instance.Ip, instance.Port)
}
"#,
    },
    Client {
        name: "Python",
        code: r#"# pip install nacos-sdk-python==3.2.0
import asyncio

from v2.nacos import ClientConfigBuilder, ListInstanceParam, NacosNamingService


async def main():
    config = ClientConfigBuilder().server_address(«servers»).namespace_id(«namespace»)
?    config.username("USER").password("PASSWORD")
    client = await NacosNamingService.create_naming_service(config.build())
    wanted = ListInstanceParam(service_name=«name», group_name=«group», healthy_only=True)
    for host in await client.list_instances(wanted):
        print(f"{host.ip}:{host.port}")
    await client.shutdown()


asyncio.run(main())
"#,
    },
    Client {
        name: "Node.js",
        code: r#"// npm install nacos@2.6.3
const { NacosNamingClient } = require("nacos");

async function main() {
  const client = new NacosNamingClient({
    logger: console,
    serverList: «servers»,
    namespace: «namespace»,
?    username: "USER",
?    password: "PASSWORD",
  });
  await client.ready();
  const hosts = await client.selectInstances(«name», «group»);
  for (const { ip, port } of hosts) console.log(`${ip}:${port}`);
}

main();
"#,
    },
    Client {
        name: "curl",
        code: r#"curl --get «shell url» \
  --data «shell name» \
  --data «shell group» \
  --data «shell namespace» \
?  --data-urlencode 'accessToken=TOKEN' \
  --data healthyOnly=true
"#,
    },
];

/// The values that are inserted into the templates of the code examples.
struct Target<'a> {
    /// The address of each node of the cluster, as `host:port`.
    servers: Vec<String>,
    /// The prefix of all paths of the API, such as `/nacos`.
    context: &'a str,
    namespace: &'a str,
    group: &'a str,
    name: &'a str,
    has_login: bool,
}

/// The parts of the name under which Dubbo registers a service: `providers:INTERFACE:VERSION:GROUP`.
struct DubboName<'a> {
    interface: &'a str,
    version: &'a str,
    group: &'a str,
}

impl<'a> DubboName<'a> {
    fn parse(name: &'a str) -> Option<Self> {
        let mut parts = name.strip_prefix("providers:")?.splitn(3, ':');
        let interface = parts.next().filter(|interface| is_class(interface))?;
        Some(Self { interface, version: parts.next()?, group: parts.next()? })
    }
}

/// Returns true if `text` is a valid name of a Java class or interface. The console shows a code example for each
/// service of the Dubbo framework. The example contains this name outside of quotes, so any other text would break the
/// code.
fn is_class(text: &str) -> bool {
    let is_identifier = |part: &str| {
        !part.starts_with(|c: char| c.is_ascii_digit())
            && !part.is_empty()
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    text.split('.').all(is_identifier)
}

impl<'a> Target<'a> {
    fn of(view: &'a View, service: &'a Service) -> Self {
        let (app, key) = (&view.app, service.key());
        let servers = match app.is_member() {
            true => app.members.listed().iter().map(|member| member.address()).collect(),
            false => vec![view.host.clone()],
        };
        let (namespace, group, name) = (&*key.namespace, key.group(), key.plain_name());
        Self { servers, context: &app.context, namespace, group, name, has_login: app.auth.is_enabled() }
    }

    /// Returns the client libraries for which the page shows a code example. The first example is usually for Spring
    /// Cloud. Services that Dubbo has registered don't speak HTTP, so they get an example for Dubbo instead.
    fn clients(&self) -> Vec<&'static Client> {
        let first = if DubboName::parse(self.name).is_some() { &DUBBO } else { &SPRING };
        [first].into_iter().chain(&OTHERS).collect()
    }

    fn code(&self, client: &Client) -> String {
        let mut code = String::new();
        for line in client.code.lines() {
            let line = match line.strip_prefix('?') {
                Some(_) if !self.has_login => continue,
                Some(line) => line,
                None => line,
            };
            let mut parts = line.split(['«', '»']);
            code.push_str(parts.next().unwrap_or_default());
            while let (Some(name), Some(rest)) = (parts.next(), parts.next()) {
                code.push_str(&self.value(name));
                code.push_str(rest);
            }
            code.push('\n');
        }
        code
    }

    /// Returns the text that replaces the placeholder with this `name` in a template.
    fn value(&self, name: &str) -> String {
        let dubbo = || DubboName::parse(self.name);
        match name {
            "servers" => quoted(&self.servers.join(",")),
            "namespace" => quoted(self.namespace),
            "group" => quoted(self.group),
            "spring namespace" => quoted(&for_spring(self.namespace)),
            "spring group" => quoted(&for_spring(self.group)),
            "name" => quoted(self.name),
            "url" => quoted(&format!("http://{}/", in_url(self.name))),
            "interface" => dubbo().map(|name| name.interface.to_owned()).unwrap_or_default(),
            "version" => quoted(dubbo().map(|name| name.version).unwrap_or_default()),
            "dubbo group" => quoted(dubbo().map(|name| name.group).unwrap_or_default()),
            "registry" => quoted(&self.dubbo_registry()),
            "go servers" => self.go_servers(),
            "shell url" => in_shell(&format!("http://{}{}/v1/ns/instance/list", self.first_server(), self.context)),
            "shell name" => in_shell(&format!("serviceName={}", in_url(self.name))),
            "shell group" => in_shell(&format!("groupName={}", in_url(self.group))),
            "shell namespace" => in_shell(&format!("namespaceId={}", in_url(self.namespace))),
            _ => String::new(),
        }
    }

    fn first_server(&self) -> &str {
        self.servers.first().map(String::as_str).unwrap_or_default()
    }

    /// Returns the address of the registry in the form that Dubbo expects.
    fn dubbo_registry(&self) -> String {
        let mut query = Serializer::new(String::new());
        query.append_pair("namespace", self.namespace).append_pair("group", self.group);
        if let Some((_, others)) = self.servers.split_first().filter(|(_, others)| !others.is_empty()) {
            query.append_pair("backup", &others.join(","));
        }
        if self.has_login {
            query.append_pair("username", "USER").append_pair("password", "PASSWORD");
        }
        format!("nacos://{}?{}", self.first_server(), query.finish())
    }

    fn go_servers(&self) -> String {
        let server = |address: &String| {
            // An address without a port means the default port of HTTP.
            let (host, port) = address
                .rsplit_once(':')
                .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)))
                .unwrap_or((address, 80));
            format!("{{IpAddr: {}, Port: {port}, ContextPath: {}}}", quoted(host), quoted(self.context))
        };
        self.servers.iter().map(server).collect::<Vec<_>>().join(", ")
    }
}

pub(super) fn draw(view: &View, service: &Arc<Service>) -> Markup {
    let words = view.words;
    let target = Target::of(view, service);
    let clients = target.clients();
    let params = view.params();
    let asked = params.given("client").unwrap_or_default();
    let Some(chosen) = clients.iter().find(|client| client.name == asked).or(clients.first()) else { return html! {} };
    let code = target.code(chosen);
    let names = clients.iter().map(|client| (client.name, html! { (client.name) }));
    html! {
        section.card {
            header {
                (choice(view, words.client, "client", chosen.name, names))
                span.end { (copy_button(words, &code)) }
            }
            pre tabindex="0" { (code) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(name: &str) -> Target<'_> {
        let servers = vec!["10.0.0.1:8848".to_owned(), "10.0.0.2:8849".to_owned()];
        Target { servers, context: "/nacos", namespace: "dev", group: r#"a"b'c\"#, name, has_login: false }
    }

    #[test]
    fn names_stay_in_their_quotes() {
        let target = target("x");
        assert_eq!(target.value("group"), r#""a\"b'c\\""#);
        assert_eq!(target.value("shell group"), "'groupName=a%22b%27c%5C'");
    }

    #[test]
    fn every_place_is_filled() {
        for name in ["order-service", "providers:com.acme.Orders:1.0:"] {
            for has_login in [false, true] {
                let target = Target { has_login, ..target(name) };
                for client in target.clients() {
                    let code = target.code(client);
                    assert!(!code.contains(['«', '»']) && !code.contains("\n?"), "{code}");
                    let asks = code.contains("PASSWORD") || code.contains("TOKEN");
                    assert_eq!(asks, has_login, "{code}");
                    assert!(code.contains("10.0.0.1"), "{code}");
                }
            }
        }
    }

    #[test]
    fn dubbo_services_are_known_by_their_names() {
        let target = target("providers:com.acme.Orders:1.0:blue");
        let values = ["interface", "version", "dubbo group"].map(|name| target.value(name));
        assert_eq!(values, ["com.acme.Orders", "\"1.0\"", "\"blue\""]);
        assert!(target.value("registry").contains("&backup=10.0.0.2%3A8849"));
        for other in ["order-service", "providers:a b:1.0:", "providers:com..x::", "providers:1a::", "providers:a"] {
            assert!(DubboName::parse(other).is_none(), "{other}");
        }
    }
}
