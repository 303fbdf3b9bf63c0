use crate::commit::direct::carry_out;
use crate::http::world::{LOCALHOST, World};
use crate::model::command::Command;
use crate::model::{Instance, InstanceKey, ServiceKey};

fn run(world: &World, command: Command) {
    carry_out(&world.app.registry, command, world.app.commit.time().stamp(), 5).outcome.unwrap();
}

fn key(namespace: &str, name: &str, port: i32) -> InstanceKey {
    let service = ServiceKey::new(namespace, &format!("DEFAULT_GROUP@@{name}"));
    InstanceKey { service, cluster: "DEFAULT".into(), ip: "10.0.0.1".into(), port, ephemeral: true }
}

async fn page(world: &World, query: &str) -> String {
    let answer = world.serve(LOCALHOST).await.send(&format!("GET /nacos/{query}")).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.text()
}

#[tokio::test]
async fn an_empty_registry_shows_how_to_fill_it_at_this_address() {
    let world = World::of_one();
    let text = page(&world, "?namespaceId=a%27b").await;
    // The request contains the header `Host: x`, so the page uses `x` as the address of the node.
    assert!(text.contains("curl -X POST 'http://x/nacos/v1/ns/instance'"), "{text}");
    assert!(text.contains("namespaceId=a%27b&amp;serviceName=hello"), "{text}");
    assert!(text.contains("spring.cloud.nacos.discovery.server-addr=x\n"), "{text}");
    run(&world, Command::Register(key("public", "a", 1), Instance::default()));
    let text = page(&world, "").await;
    assert!(!text.contains("curl") && text.contains("All services are well."), "{text}");
}

#[tokio::test]
async fn services_in_trouble_are_explained_and_linked_in_their_namespace() {
    let world = World::of_one();
    run(&world, Command::Register(key("dev", "dead", 1), Instance { healthy: false, ..Instance::default() }));
    let text = page(&world, "").await;
    assert!(text.contains("href=\"service?namespaceId=dev&amp;serviceName=dead\""), "{text}");
    assert!(text.contains("no healthy instance: Nacos 1.x clients get the unhealthy ones"), "{text}");
}
