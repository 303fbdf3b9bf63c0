//! Tests for the format of the Raft log. Later versions must be able to read it.

use super::*;
use crate::consensus::entry::{EncodedCommand, MAX_BYTES};
use crate::model::account::{AccountChange, PasswordHash};
use crate::model::command::{Address, LabelChange, LabelText, MetadataChange, Patch, Scope, Switch, SwitchChange};
use crate::model::settings::Switches;
use crate::model::status::ServerStatus;
use crate::model::{ClusterKey, ClusterSettings, HealthChecker, Metadata, Selector, ServiceSettings};

fn switch(switch: Switch) -> Command {
    Command::Switch(SwitchChange { switch, debug: false })
}

/// Returns one command for each variant of the log format.
fn every_form() -> Vec<Command> {
    let metadata: Metadata = [("k", "v")].into_iter().collect();
    // The weight is not a number, which the format must support too.
    let instance = Instance { weight: f64::NAN, metadata: Some(metadata.clone()), ..Instance::default() };
    let address = Address { service: service(), cluster: "c".into(), ip: "h".into(), port: -1 };
    let patch = Patch { metadata: Some(None), weight: Some(f64::INFINITY), ..Patch::default() };
    let selector = Selector::Label { expression: "e".into(), labels: vec!["l".into()] };
    let settings = ServiceSettings { protect_threshold: 0.5, metadata: metadata.clone(), selector };
    let checker = HealthChecker::Mysql { user: Some("u".into()), pwd: None, cmd: Some("c".into()) };
    let cluster = ClusterKey { service: service(), name: "c".into() };
    let hash = PasswordHash("h".into());
    vec![
        Command::Register(key(1, false), instance.clone()),
        Command::Deregister(key(1, false)),
        Command::Replace(key(1, false), instance, "text".into()),
        Command::Patch(address, patch),
        Command::ChangeMetadata(service(), Scope::All(false), MetadataChange::Remove(metadata.clone())),
        Command::ChangeMetadata(service(), Scope::Instances(vec![key(1, false)]), MetadataChange::Merge(metadata)),
        Command::CreateService(service(), settings.clone()),
        Command::UpdateService(service(), settings),
        Command::DeleteService(service()),
        Command::CleanService(service()),
        Command::UpdateCluster(cluster, ClusterSettings { checker, ..ClusterSettings::default() }),
        switch(Switch::OverriddenServerStatus(Some(ServerStatus::ReadOnly))),
        switch(Switch::All(Box::new(Switches { check_times: 7, ..Switches::default() }))),
        Command::Label(LabelChange::Create("i".into(), LabelText { name: "n".into(), description: None })),
        Command::Account(AccountChange::SetPassword { user: "u".into(), hash }),
    ]
}

#[test]
fn every_command_survives_encoding() {
    for command in every_form() {
        let encoded = EncodedCommand::of(&command).unwrap();
        let json = serde_json::to_string(&encoded).unwrap();
        let back: EncodedCommand = serde_json::from_str(&json).unwrap();
        assert_eq!(format!("{:?}", back.command().unwrap()), format!("{command:?}"));
    }
}

#[test]
fn an_amendment_has_a_level_of_its_own() {
    let address = Address { service: service(), cluster: "c".into(), ip: "h".into(), port: -1 };
    let patch = Patch { metadata: Some(Some([("k", "v")].into_iter().collect())), ..Patch::default() };
    let amendment = Command::Amend(address.clone(), patch.clone());
    let [old, new] = [&Command::Patch(address, patch), &amendment].map(|command| EncodedCommand::of(command).unwrap());
    assert_eq!(new.0, [&[5, 16], &old.0[2..]].concat());
    assert_eq!(format!("{:?}", new.command().unwrap()), format!("{amendment:?}"));
}

/// If this test fails, older nodes can't read the log any more. Undo the change and add a new variant or a new version
/// of the format.
#[test]
fn the_bytes_are_those_of_version_2() {
    let mut hasher = crc32fast::Hasher::new();
    for command in every_form() {
        // The switches are stored as JSON, and new ones may be added. So their bytes are not compared.
        if !matches!(&command, Command::Switch(SwitchChange { switch: Switch::All(_), .. })) {
            hasher.update(&EncodedCommand::of(&command).unwrap().0);
        }
    }
    assert_eq!(hasher.finalize(), 196_127_318, "of all bytes");
    let one = EncodedCommand::of(&Command::Deregister(key(258, false))).unwrap();
    let text: String = one.0.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(
        text,
        "0201067075626c69631544454641554c545f47524f555040406f72646572730744454641554c540831302e312e312e31fb040200"
    );
}

#[test]
fn invalid_commands_are_refused() {
    let whole = EncodedCommand::of(&register(1)).unwrap();
    for length in 0..whole.0.len() {
        assert!(EncodedCommand(whole.0[..length].to_vec()).command().is_err(), "the first {length} bytes");
    }
    let mut newer = whole.clone();
    newer.0[0] = 200;
    assert!(newer.command().unwrap_err().message().contains("version 200"));
    assert!(EncodedCommand::of(&Command::TurnHealthy(key(1, true))).is_err(), "beats are not replicated by Raft");
    let many = Scope::Instances((0..50_000).map(|port| key(port, false)).collect());
    let large = Command::ChangeMetadata(service(), many, MetadataChange::Merge(Metadata::default()));
    let refused = EncodedCommand::of(&large).unwrap_err();
    assert!(matches!(&refused, crate::error::Error::Input(text) if text.contains(&MAX_BYTES.to_string())));
}

#[test]
fn requests_carry_parts_of_snapshots() {
    use openraft::raft::InstallSnapshotRequest;
    let data: Vec<u8> = (0..=255).collect();
    let piece = InstallSnapshotRequest {
        vote: openraft::Vote::new(3, 7),
        meta: Default::default(),
        offset: 9,
        data: data.clone(),
        done: true,
    };
    let envelope = |group: &str, request: Request| Envelope {
        group: group.into(),
        from: "10.0.0.1:1".into(),
        id: 3,
        to: Some(7),
        lineage: Default::default(),
        request,
    };
    let bytes = envelope(GROUP, Request::Snapshot(piece)).encode().unwrap();
    let read = Envelope::decode(&bytes).unwrap();
    assert_eq!((read.from.as_str(), read.id, read.to), ("10.0.0.1:1", 3, Some(7)));
    assert!(matches!(read.request, Request::Snapshot(piece) if piece.data == data && piece.offset == 9));
    for length in 0..bytes.len() - data.len() {
        assert!(Envelope::decode(&bytes[..length]).is_err(), "the first {length} bytes");
    }
    assert!(Envelope::decode(&envelope("nacos_config", Request::GroupStatus).encode().unwrap()).is_err());
}
