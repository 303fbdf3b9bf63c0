//! Runs a node beside the libraries of an application.

use std::error::Error;
use std::time::Duration;

use nacos_sdk::api::naming::{NamingServiceBuilder, ServiceInstance};
use nacos_sdk::api::props::ClientProps;
use nacre::{Node, Options};

async fn get(node: &Node, route: &str) -> reqwest::Result<String> {
    let http = reqwest::Client::builder().no_proxy().build()?;
    http.get(format!("{}{route}", node.url())).send().await?.text().await
}

#[tokio::test]
async fn a_node_restarts_under_nacos_sdk() -> Result<(), Box<dyn Error>> {
    const LIST: &str = "/v1/ns/instance/list?serviceName=orders";
    let home = tempfile::tempdir()?;
    let node = Node::start(Options::new(home.path())).await?;
    let client = NamingServiceBuilder::new(ClientProps::new().server_addr(node.address().to_string())).build().await?;
    let instance = ServiceInstance { ip: "127.0.0.2".into(), port: 8080, ..ServiceInstance::default() };
    client.register_instance("orders".into(), None, instance).await?;

    let node = node.restart().await?;
    assert!(get(&node, LIST).await?.contains("127.0.0.2"));
    assert!(get(&node, "/v1/journal?serviceName=orders").await?.contains("127.0.0.2"));

    let forgetful = Options::new(home.path()).port(node.address().port()).forget_instances(true);
    node.stop().await?;
    let node = Node::start(forgetful).await?;
    for _ in 0..600 {
        if get(&node, LIST).await?.contains("127.0.0.2") {
            return Ok(node.stop().await?);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Err("the client has not registered again".into())
}

#[tokio::test]
async fn the_application_chooses_its_own_provider_for_tokens() -> Result<(), Box<dyn Error>> {
    let home = tempfile::tempdir()?;
    let node = Node::start(Options::new(home.path()).property("nacos.core.auth.enabled", "true")).await?;
    assert!(jsonwebtoken::crypto::aws_lc::DEFAULT_PROVIDER.install_default().is_ok());
    Ok(node.stop().await?)
}
