//! Tests with commands and members of other format levels.

use openraft::raft::AppendEntriesRequest;
use openraft::{CommittedLeaderId, EntryPayload, Vote};

use super::*;
use crate::consensus::entry::{CommandList, CommandOutcome, EncodedCommand};
use crate::consensus::types::{Entry, Position};
use crate::model::fixtures::report_of_level;
use crate::model::format::{FLOOR, KNOWN};
use crate::model::member::Extend;
use crate::store::raft_log::{RaftLogUpdate, Snapshot};

fn unreadable_commands() -> [EncodedCommand; 4] {
    let mut later = EncodedCommand::of(&register(9)).unwrap().0;
    later[0] = KNOWN + 1;
    [later, vec![KNOWN, 200], vec![KNOWN, 0, 5], Vec::new()].map(EncodedCommand)
}

/// Returns the first entry of a log.
pub(super) fn entry_with(commands: Vec<EncodedCommand>) -> Entry {
    let log_id = Position::new(CommittedLeaderId::new(1, 1), 1);
    Entry { log_id, payload: EntryPayload::Normal(CommandList(commands)) }
}

#[tokio::test(start_paused = true)]
async fn a_leader_appends_no_command_that_it_cannot_decode() {
    let mut world = World::on_disk();
    world.start(1, &[1, NACOS]).await;
    world.led(&[1], &[1]).await;
    world.run(1, register(1)).await.unwrap();
    for command in unreadable_commands() {
        let answer = world.group(1).lead(Request::Propose(command)).await;
        let Response::Agreed(CommandOutcome::Failed(_, text), 0) = answer else { panic!("{answer:?}") };
        assert!(text.contains(&address(1)), "{text}");
    }
    world.run(1, register(2)).await.unwrap();
    assert_eq!(world.ports(1), [1, 2].into());
    world.close(&[1]).await;
    assert_eq!(check_format(&world.folder(1)), Ok(()));
}

#[test]
fn a_follower_stores_no_command_that_it_cannot_decode() {
    let is_accepted = |command| {
        let (vote, entries) = (Vote::new_committed(1, 1), vec![entry_with(vec![command])]);
        let request = Request::Append(AppendEntriesRequest { vote, prev_log_id: None, entries, leader_commit: None });
        let sent =
            Envelope { group: GROUP.into(), from: address(1), id: 1, to: None, lineage: <_>::default(), request };
        Envelope::decode(&sent.encode().unwrap()).is_ok()
    };
    assert!(is_accepted(EncodedCommand::of(&register(1)).unwrap()));
    assert_eq!(unreadable_commands().map(is_accepted), [false; 4]);
}

#[test]
fn later_data_in_the_raft_log_stop_the_start() {
    let assert_stops = |write: &dyn Fn(&mut RaftLog) -> Result<(), crate::store::StoreError>| {
        let dir = tempfile::tempdir().unwrap();
        write(&mut RaftLog::open(&dir.path().join(FOLDER), Durability::Synced, 0).unwrap()).unwrap();
        assert!(check_format(dir.path()).unwrap_err().message().contains("use a later nacre"));
    };
    for command in unreadable_commands() {
        let put = vec![(1, log::json(&entry_with(vec![command])).unwrap())];
        assert_stops(&|raft_log| raft_log.write(RaftLogUpdate { put: put.clone(), ..RaftLogUpdate::default() }));
    }
    assert_stops(&|raft_log| raft_log.save_snapshot(Snapshot { head: Vec::new(), body: vec![KNOWN + 1] }));
    assert_stops(&|raft_log| {
        raft_log.raise_level(KNOWN + 1);
        raft_log.write(RaftLogUpdate::default())
    });
}

#[test]
fn a_level_is_used_when_all_members_have_reported_it() {
    let members = Members::new(member(1), [2, 3, 4].map(member), 3);
    let report = |number, level| members.note_report(&address(number), report_of_level(level), 0);
    let behind =
        || members.require_level(FLOOR + 1).map_err(|error| error.message().split_once(": ").unwrap().1.to_owned());
    members.note_report(&address(4), Extend { version: Some("1.4.8".into()), ..Extend::default() }, 0);
    assert_eq!(members.own().format_level(), KNOWN);
    assert_eq!(members.require_level(FLOOR), Ok(()));
    assert_eq!(behind(), Err(format!("{}, {}", address(2), address(3))));
    report(2, FLOOR + 2);
    assert_eq!(behind(), Err(address(3)));
    report(3, FLOOR + 1);
    assert_eq!(behind(), Ok(()));
    report(2, FLOOR);
    assert_eq!(behind(), Err(address(2)));
}
