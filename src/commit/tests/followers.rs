//! Tests of the moment at which the followers get the restored registry.

use super::*;

const PATIENCE: Duration = Duration::from_secs(30);

#[tokio::test]
async fn followers_read_the_restored_registry_after_the_start_and_before_the_first_change() {
    let dir = tempfile::tempdir().unwrap();
    // Each run adds one instance. Its followers must not need a message, nor be overtaken by one.
    for (restored, beginning) in ["change", "serve", "nothing", "change"].into_iter().enumerate() {
        let (go, allowed) = sync_channel(1);
        let (tell, seen) = sync_channel(1);
        let read_restored = Box::new(move |registry: &Registry| {
            allowed.recv_timeout(PATIENCE).unwrap();
            tell.send(registry.instance_count()).unwrap();
        });
        let followers = Followers { listeners: Vec::new(), feed: None, read_restored };
        let registry = Arc::new(Registry::default());
        let options = Options::new(StoreOptions::new(dir.path()));
        let clock = AwakeClock::starting_at(1);
        let Started { commit, thread, .. } =
            start_with_followers(registry.clone(), clock, options, Ephemeral::Restore, followers, &|_| {}).unwrap();
        assert_eq!(registry.instance_count(), restored, "queries don't wait for the followers");

        let change = || register(key_at(&restored.to_string()));
        match beginning {
            "change" => commit.post(change()).unwrap(),
            "serve" => commit.end_downtime(),
            _ => {}
        }
        go.send(()).unwrap();
        assert_eq!(seen.recv_timeout(PATIENCE), Ok(restored));
        commit.run(change()).await.unwrap();
        commit.stop();
        thread.join().unwrap().unwrap();
    }
}
