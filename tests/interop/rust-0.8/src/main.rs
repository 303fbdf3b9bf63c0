//! Real Nacos clients that carry out commands from standard input. See tests/interop/witness/program.py.

use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;

use nacos_sdk::api::naming::{
    NamingChangeEvent, NamingEventListener, NamingService, NamingServiceBuilder, ServiceInstance,
};
use nacos_sdk::api::props::ClientProps;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

struct Clients {
    port: String,
    namespace: String,
    group: String,
    service: String,
    by_name: HashMap<String, NamingService>,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let mut next = || arguments.next().ok_or("the arguments are PORT NAMESPACE GROUP SERVICE");
    let mut clients =
        Clients { port: next()?, namespace: next()?, group: next()?, service: next()?, by_name: HashMap::new() };
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        match clients.obey(&line).await {
            Ok(hosts) => println!("{}", json!({"hosts": hosts})),
            Err(error) => println!("{}", json!({"error": error.to_string()})),
        }
    }
    Ok(())
}

impl Clients {
    async fn obey(&mut self, line: &str) -> Result<Vec<ServiceInstance>, Box<dyn Error>> {
        let mut words = line.splitn(3, ' ');
        let client = self.client(words.next().unwrap_or_default()).await?;
        let command = words.next().unwrap_or_default();
        let mut instance = || serde_json::from_str(words.next().unwrap_or_default());
        let (service, group) = (self.service.clone(), Some(self.group.clone()));
        match command {
            "register" => client.register_instance(service, group, instance()?).await?,
            "deregister" => client.deregister_instance(service, group, instance()?).await?,
            "subscribe" => client.subscribe(service, group, vec![], Arc::new(Subscriber)).await?,
            _ => return Ok(client.get_all_instances(service, group, vec![], false).await?),
        }
        Ok(vec![])
    }

    /// Returns the client with this name. Creates it at the first call.
    async fn client(&mut self, name: &str) -> Result<NamingService, Box<dyn Error>> {
        if let Some(client) = self.by_name.get(name) {
            return Ok(client.clone());
        }
        let properties = ClientProps::new()
            .server_addr(format!("127.0.0.1:{}", self.port))
            .namespace(self.namespace.clone())
            // By default, the client ignores empty lists.
            .naming_push_empty_protection(name != "accepts-empty");
        let client = NamingServiceBuilder::new(properties).build().await?;
        self.by_name.insert(name.to_owned(), client.clone());
        Ok(client)
    }
}

struct Subscriber;

impl NamingEventListener for Subscriber {
    fn event(&self, event: Arc<NamingChangeEvent>) {
        println!("{}", json!({"notified": event.instances.clone().unwrap_or_default()}));
    }
}
