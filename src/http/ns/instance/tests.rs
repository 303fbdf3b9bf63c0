use std::sync::Arc;

use super::*;
use crate::http::world::World;
use crate::model::Row;

const LIGHT: &str = "serviceName=g@@s&ip=10.0.0.9&port=80";
const FULL: &str =
    "serviceName=g@@s&beat=%7B%22ip%22%3A%2210.0.0.9%22%2C%22port%22%3A80%2C%22cluster%22%3A%22DEFAULT%22%7D";

fn answer(step: Step) -> String {
    match step {
        Step::Answer(reply) => format!("{reply:?}"),
        _ => panic!("nothing should be written"),
    }
}

#[tokio::test]
async fn a_beat_of_an_instance_that_is_being_removed_is_answered_as_if_it_were_unknown() {
    for healthy in [true, false] {
        let world = World::of_one();
        let service = ServiceKey::new(DEFAULT_NAMESPACE, "g@@s");
        let key =
            InstanceKey { service, cluster: DEFAULT_CLUSTER.into(), ip: "10.0.0.9".into(), port: 80, ephemeral: true };
        let instance = Instance { healthy, ..Instance::default() };
        world.app.registry.apply(Row::Instance(key.clone(), Some(Arc::new(instance))), 1, true);
        let beat = |query| world.with_call(query, |call| super::beat(call).unwrap());
        if healthy {
            assert!(answer(beat(LIGHT)).contains("10200"));
        }
        assert!(world.app.registry.find(&key).unwrap().decide_removal(1));
        assert!(answer(beat(LIGHT)).contains("20404"));
        let Step::Wait(registration) = beat(FULL) else { panic!("a full beat should register its instance") };
        // The committer finishes the removal before it takes the next command.
        world.app.registry.apply(Row::Instance(key, None), 1, true);
        assert!(answer(registration.await.unwrap()).contains("10200"));
        assert!(answer(beat(LIGHT)).contains("10200"));
    }
}
