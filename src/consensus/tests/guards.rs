//! Tests guards in the Raft log, and their fallback while a member only knows format level 6.

use super::*;
use crate::consensus::entry::EncodedCommand;
use crate::error::Refusal;
use crate::model::account::PasswordHash;
use crate::model::command::{NamedClusterSettings, NamedSettings, Switch, SwitchChange};
use crate::model::configuration::value::{Body, Value, ValueKey};
use crate::model::configuration::{
    Condition, ConfigurationChange, Content, Draft, Key, Kind, Signature, Text, reference,
};
use crate::model::fixtures::report_of_level;
use crate::model::format::{FLOOR, GUARDS, Level, VALUES};
use crate::model::guard::{Expect, checksum};
use crate::model::maintenance::{Endpoint, MaintenanceChange, MaintenanceKey, Target, Verb};
use crate::model::{ClusterKey, HealthChecker, ServiceSettings};

async fn cluster_of(level: Level) -> World {
    let mut world = World::with_real_limits();
    world.level = level;
    world.with_group().await
}

async fn level_of_log(world: &World) -> Level {
    world.group(1).inner.running.read().await.log.level()
}

fn name() -> Key {
    Key::new("", "g", "d").unwrap()
}

fn by(time_us: u64) -> Signature {
    Signature { time_us, user: None, address: [127, 0, 0, 1].into() }
}

fn draft(text: &str, variant: Option<&str>) -> Draft {
    let mark = reference::names(text).next().map(|_| VALUES);
    let details = reference::marked(variant.map(|name| ("grayName", name)).into_iter().collect(), mark);
    Draft { key: name(), content: Content { text: Text::of(text.as_bytes()), kind: Kind::Text, details } }
}

fn publish(text: &str, variant: Option<&str>) -> Command {
    let (drafts, condition) = (vec![draft(text, variant)], Condition::Overwrite);
    Command::Configuration(ConfigurationChange::Publish { pieces: Text::pack(text).1, drafts, condition, by: by(1) })
}

fn remove() -> Command {
    Command::Configuration(ConfigurationChange::Remove(vec![name()], by(2)))
}

fn put_value(version: Option<u64>) -> Command {
    let value =
        version.map(|version| Value { body: Body::Plain("v".into()), version, created: by(1), modified: by(1) });
    Command::Configuration(ConfigurationChange::PutValue(ValueKey::new("public", "v"), value.map(Arc::new)))
}

fn replace_value() -> Command {
    let value =
        |version| Some(Arc::new(Value { body: Body::Plain("v".into()), version, created: by(1), modified: by(1) }));
    let key = ValueKey::new("public", "v");
    Command::Configuration(ConfigurationChange::ReplaceValue { key, value: value(2), previous: value(1) })
}

fn begin_maintenance(port: i32, spare_port: i32) -> Command {
    let targets = vec![Target { service: service(), ports: Vec::new(), others: Vec::new() }];
    let verb = Verb::Begin { by: by(1), reason: String::new() };
    let change = MaintenanceChange { endpoint: Endpoint::new("h", Some(port)), verb, targets };
    when(Expect::Spare(service(), vec![Endpoint::new("h", Some(spare_port))]), Command::Maintenance(Box::new(change)))
}

fn amend(protect_threshold: Option<f32>, owner: Option<&str>) -> Command {
    let metadata = owner.map(|owner| [("owner", owner)].into_iter().collect());
    Command::AmendService(service(), NamedSettings { protect_threshold, metadata, selector: None })
}

fn when(expect: Expect, command: Command) -> Command {
    Command::If(vec![expect], Box::new(command))
}

/// Runs two commands at once through two members, and asserts that exactly one of them takes effect.
async fn assert_one_wins(world: &World, first: Command, second: Command) {
    let outcomes: [_; 2] = tokio::join!(world.run(1, first), world.run(2, second)).into();
    let has_lost = |outcome: &&Result<Outcome>| match outcome {
        Ok(outcome) => matches!(outcome, Outcome::Unmet(_)),
        Err(error) => matches!(Refusal::of(error), Some(Refusal::Overtaken | Refusal::OutdatedValues)),
    };
    assert!(outcomes.contains(&Ok(Outcome::Done)) && outcomes.iter().filter(has_lost).count() == 1, "{outcomes:?}");
    for node in ALL {
        assert!(world.group(node).catch_up(PATIENCE).await);
    }
}

#[tokio::test(start_paused = true)]
async fn configurations_values_and_maintenances_are_guarded_at_both_levels() {
    for level in [FLOOR, GUARDS] {
        let world = cluster_of(level).await;
        let table = world.registry(1).configurations();
        world.run(1, publish("one", None)).await.unwrap();
        let md5 = || Expect::Md5(name(), None, Text::of(b"one").md5.hex());
        assert_one_wins(&world, when(md5(), remove()), when(md5(), publish("two", None))).await;

        let seen = || Expect::Version(name(), table.version(&name()));
        assert_one_wins(&world, when(seen(), publish("a", None)), when(seen(), publish("b", Some("tag_b")))).await;

        world.run(1, put_value(Some(7))).await.unwrap();
        let value = ValueKey::new("public", "v");
        let removal = when(Expect::Uses(value.clone(), table.version_of_uses(&value)), put_value(None));
        assert_one_wins(&world, removal, when(Expect::Value(value, 7), publish("${nacre.value.v}", None))).await;

        assert_one_wins(&world, begin_maintenance(1, 2), begin_maintenance(2, 1)).await;
        assert_eq!(level_of_log(&world).await, level);
    }
}

#[tokio::test(start_paused = true)]
async fn updates_of_other_settings_both_stay() {
    // Level 6 only keeps them if they go through one member.
    for (level, second) in [(FLOOR, 1), (GUARDS, 2)] {
        let world = cluster_of(level).await;
        world.run(1, Command::CreateService(service(), ServiceSettings::default())).await.unwrap();
        let switch = |name: &str, json: &str| {
            Command::Switch(SwitchChange { switch: Switch::Named(name.into(), json.into()), debug: false })
        };
        let outcomes: [_; 4] = tokio::join!(
            world.run(1, amend(Some(0.5), None)),
            world.run(second, amend(None, Some("billing"))),
            world.run(1, switch("checkTimes", "9")),
            world.run(second, switch("pushCSharpVersion", "\"1.2.3\"")),
        )
        .into();
        assert!(outcomes.iter().all(|outcome| *outcome == Ok(Outcome::Done)), "{outcomes:?}");
        assert!(world.group(3).catch_up(PATIENCE).await);
        let (settings, switches) =
            (world.registry(3).service_settings(&service()), world.registry(3).settings().switches());
        assert_eq!((settings.protect_threshold, settings.metadata.get("owner")), (0.5, Some("billing")));
        assert_eq!((switches.check_times, &*switches.push_csharp_version), (9, "1.2.3"));
        assert!(level_of_log(&world).await <= level);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_and_a_promotion_have_the_same_effect_at_both_levels() {
    for level in [FLOOR, GUARDS] {
        let world = cluster_of(level).await;
        let table = world.registry(1).configurations();
        for command in [publish("main", None), publish("gray", Some("tag_a")), remove()] {
            world.run(1, command).await.unwrap();
        }
        let drafts = vec![draft("main", None), draft("gray", Some("tag_a"))];
        let restore = ConfigurationChange::Restore { drafts, by: by(3), terms: Box::default() };
        let restored = world.run(1, when(Expect::Version(name(), 0), Command::Configuration(restore))).await;
        assert_eq!(
            (restored, table.variants(&name()).len(), table.history(&name()).len()),
            (Ok(Outcome::Applied(1)), 1, 6)
        );

        let mut updated = draft("gray", Some("tag_a"));
        updated.content.kind = Kind::Yaml;
        let promotion = Command::Configuration(ConfigurationChange::PromoteAs(updated, by(4)));
        assert_eq!(
            world.run(1, when(Expect::Version(name(), table.version(&name())), promotion)).await,
            Ok(Outcome::Done)
        );
        let Content { text, kind, .. } = table.current(&name()).unwrap().content;
        assert_eq!((text, kind, table.variants(&name()).len()), (Text::of(b"gray"), Kind::Yaml, 0));
        assert!(level_of_log(&world).await <= level);
    }
}

#[tokio::test(start_paused = true)]
async fn the_leader_decides_on_the_level_until_the_log_has_it() {
    let world = cluster_of(GUARDS).await;
    let leader = world.led(&ALL, &ALL).await;
    let follower = without(&ALL, leader)[0];
    let tell_leader =
        |level| world.group(leader).inner.members.note_report(&address(follower), report_of_level(level), 0);
    world.run(follower, Command::CreateService(service(), ServiceSettings::default())).await.unwrap();
    for (reported, is_used) in [(FLOOR, false), (GUARDS, true), (FLOOR, true)] {
        tell_leader(reported);
        assert_eq!(world.run(follower, amend(Some(0.5), None)).await, Ok(Outcome::Done));
        assert_eq!(world.group(follower).inner.running.read().await.log.level() == GUARDS, is_used);
    }
    let unmet = Expect::Version(name(), 5);
    let guarded = EncodedCommand::of(&when(unmet.clone(), remove())).unwrap();
    let Response::Agreed(outcome, _) = world.group(leader).lead(Request::Propose(guarded)).await else { panic!() };
    assert_eq!(Result::<Outcome>::from(outcome), Ok(Outcome::Unmet(vec![unmet])));
}

#[tokio::test(start_paused = true)]
async fn an_empty_member_only_joins_if_it_knows_the_level_of_the_log() {
    let mut world = cluster_of(GUARDS).await;
    let leader = world.led(&ALL, &ALL).await;
    let follower = without(&ALL, leader)[0];
    assert_eq!(world.run(leader, when(Expect::Version(name(), 0), remove())).await, Ok(Outcome::Done));
    world.kill(follower);
    world.wipe(follower);
    world.start(follower, &ALL).await;
    for (reported, has_joined) in [(FLOOR, false), (GUARDS, true)] {
        world.group(leader).inner.members.note_report(&address(follower), report_of_level(reported), 0);
        tokio::time::sleep(std::time::Duration::from_secs(30)).await;
        let metrics = world.group(leader).inner.metrics().await;
        assert_eq!(metrics.membership_config.membership().get_node(&world.id(follower)).is_some(), has_joined);
    }
}

#[tokio::test(start_paused = true)]
async fn previous_texts_and_encodings_wait_for_level_7() {
    for level in [VALUES, GUARDS] {
        let world = cluster_of(level).await;
        assert!(world.group(1).run(replace_value()).await.is_ok());
        let registry = &world.group(1).inner.base.registry;
        let key = ValueKey::new("public", "v");
        assert_eq!(registry.configurations().version_of_value(&key), 2);
        assert_eq!(registry.configurations().previous(&key).is_some(), level == GUARDS);
        let Command::Configuration(mut change) = publish("${nacre.value.v|url}", None) else { unreachable!() };
        let ConfigurationChange::Publish { drafts, .. } = &mut change else { unreachable!() };
        drafts[0].content.details = reference::marked(drafts[0].content.details.clone(), Some(GUARDS));
        assert_eq!(world.group(1).run(Command::Configuration(change)).await.is_ok(), level == GUARDS);
        assert_eq!(level_of_log(&world).await, level);
    }
}

/// Stored logs have these bytes and numbers. After a release, a change needs a new variant and a new level.
#[test]
fn the_bytes_and_the_numbers_are_those_of_level_7() {
    let registry = Registry::default();
    for command in [put_value(Some(7)), publish("${nacre.value.v} ${nacre.value.w}", None)] {
        commit::direct::carry_out_agreed(&registry, command, 0).outcome.unwrap();
    }
    let table = registry.configurations();
    let cluster = ClusterKey { service: service(), name: "c".into() };
    let value = ValueKey::new("public", "w");
    let expects = vec![
        Expect::Version(name(), table.version(&name())),
        Expect::Current(name(), table.current(&name()).unwrap().version()),
        Expect::Traits(name(), table.traits(&name())),
        Expect::Md5(name(), Some("beta".into()), "0".into()),
        Expect::Value(value.clone(), 1),
        Expect::Uses(value.clone(), table.version_of_uses(&value)),
        Expect::Service(service()),
        Expect::NoPersistent(service()),
        Expect::Cluster(cluster.clone(), Box::default()),
        Expect::Hosts(cluster.clone(), checksum(["a", "b"])),
        Expect::Instance(key(1, false), true),
        Expect::Maintenance(MaintenanceKey { service: service(), endpoint: Endpoint::new("h", None) }),
        Expect::Spare(service(), vec![Endpoint::new("h", Some(1))]),
        Expect::Password("u".into(), Some(PasswordHash("h".into()))),
        Expect::Role("r".into()),
        Expect::Previous(value.clone(), 1),
    ];
    let check =
        NamedClusterSettings { checker: HealthChecker::Tcp, check_port: 9, use_instance_port: false, metadata: None };
    let drafts = vec![draft("main", None)];
    let commands = [
        Command::If(expects, Box::new(remove())),
        amend(Some(0.5), Some("billing")),
        Command::AmendCluster(cluster, check),
        Command::Switch(SwitchChange { switch: Switch::Named("checkTimes".into(), "9".into()), debug: false }),
        put_value(Some(7)),
        Command::Configuration(ConfigurationChange::PromoteAs(draft("gray", Some("tag_a")), by(1))),
        Command::Configuration(ConfigurationChange::Restore { drafts, by: by(1), terms: Box::default() }),
        replace_value(),
        Command::Configuration(ConfigurationChange::DropPrevious(vec![(value, 1)])),
    ];
    let mut hasher = crc32fast::Hasher::new();
    for command in commands {
        let encoded = EncodedCommand::of(&command).unwrap();
        assert_eq!((encoded.level(), format!("{:?}", encoded.command().unwrap())), (GUARDS, format!("{command:?}")));
        hasher.update(&encoded.0);
    }
    assert_eq!(hasher.finalize(), 2_951_629_458);
}
