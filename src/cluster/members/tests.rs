//! Tests of the states of members, and of who is one.

use super::*;
use crate::model::fixtures::report_of_level;

fn three(max_failures: u32) -> Members {
    let others = [2, 3].map(|n| Member::new(&format!("10.0.0.{n}"), 8848));
    Members::new(Member::new("10.0.0.1", 8848), others, max_failures)
}

fn healthy(members: &Members) -> Vec<String> {
    members.ownership().healthy().iter().map(|address| address.trim_end_matches(":8848").to_owned()).collect()
}

#[test]
fn only_reports_about_members_count() {
    let members = Members::alone(Member::new("10.0.0.1", 8848));
    assert!(!members.note_report("10.0.0.2:8848", Extend::default(), 5));
    assert_eq!(members.own().extend.refreshed_ms, None);
    assert!(members.note_report("10.0.0.1:8848", Extend::default(), 5));
    assert_eq!((members.own().extend.refreshed_ms, members.all().len()), (Some(5), 1));
    assert!(members.is_alone());
}

#[test]
fn a_member_counts_as_healthy_until_its_state_is_known() {
    let members = three(3);
    assert_eq!(members.others().iter().map(|m| m.state).collect::<Vec<_>>(), [State::Down; 2]);
    assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    members.note_refusal("10.0.0.2:8848", 0, 1);
    assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.3"]);
}

#[test]
fn four_failures_in_a_row_are_one_too_many() {
    let members = three(3);
    for (failures, now_ms) in [(1, 1_000), (1, 1_400), (2, 2_000), (3, 3_000)] {
        members.note_failure("10.0.0.2:8848", now_ms);
        let member = members.find("10.0.0.2:8848").unwrap();
        // The member is shown as DOWN from the start, because it has never answered.
        assert_eq!((member.failures, member.state), (failures, State::Down));
    }
    members.note_success("10.0.0.2:8848");
    for now_ms in [10_000, 11_000, 12_000] {
        members.note_failure("10.0.0.2:8848", now_ms);
        assert_eq!(members.find("10.0.0.2:8848").unwrap().state, State::Suspicious);
        assert_eq!(healthy(&members).len(), 3);
    }
    members.note_failure("10.0.0.2:8848", 13_000);
    assert_eq!(members.find("10.0.0.2:8848").unwrap().state, State::Down);
    assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.3"]);
    members.note_report("10.0.0.2:8848", Extend::default(), 7);
    assert_eq!((members.find("10.0.0.2:8848").unwrap().failures, healthy(&members).len()), (0, 3));
}

#[test]
fn a_refusal_is_ignored_if_the_member_has_answered_since() {
    let members = three(3);
    let heard = members.heard("10.0.0.2:8848");
    members.note_report("10.0.0.2:8848", Extend::default(), 5);
    members.note_refusal("10.0.0.2:8848", heard, 1_000);
    assert_eq!(members.find("10.0.0.2:8848").map(|member| (member.failures, member.state)), Some((0, State::Up)));
    members.note_refusal("10.0.0.2:8848", members.heard("10.0.0.2:8848"), 1_001);
    assert_eq!(members.state("10.0.0.2:8848"), Some(State::Down));
}

#[test]
fn each_change_of_a_state_is_logged_once() {
    let mut entry = Entry::new(Member::new("10.0.0.2", 8848), false);
    assert_eq!(entry.describe_change(State::Up).as_deref(), Some("member 10.0.0.2:8848 is UP, was unknown"));
    entry.note_alive();
    assert_eq!(entry.describe_change(State::Up), None);
    entry.member.failures = 1;
    let message = entry.describe_change(State::Suspicious);
    assert_eq!(message.as_deref(), Some("member 10.0.0.2:8848 is SUSPICIOUS, was UP, failed requests in a row: 1"));
    entry.set_state(State::Suspicious);
    entry.member.failures = 2;
    assert_eq!(entry.describe_change(State::Suspicious), None);
    assert!(entry.describe_change(State::Down).is_some_and(|message| message.contains("is DOWN, was SUSPICIOUS")));
}

#[test]
fn a_new_list_keeps_the_state_of_known_members() {
    let members = three(3);
    members.note_success("10.0.0.2:8848");
    members.replace(["10.0.0.2", "10.0.0.4"].map(|ip| Member::new(ip, 8848)));
    assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.2"]);
    assert_eq!(members.find("10.0.0.4:8848").unwrap().state, State::Down);
    members.remove(&["10.0.0.2:8848".into(), "10.0.0.1:8848".into()]);
    assert_eq!(members.all().len(), 2);
    assert!(!members.is_alone());
}

#[tokio::test]
async fn connections_from_members() {
    let members = three(0);
    let from = |ip: &str| members.is_from_member(ip.parse().unwrap());
    assert!(from("10.0.0.1") && from("10.0.0.3") && from("::ffff:10.0.0.3"));
    assert!(!from("10.0.0.4") && !from("127.0.0.1"));
    let speaks = |address: &str| members.is_from(address, "10.0.0.3".parse().unwrap());
    assert!(speaks("10.0.0.3:8848") && !speaks("10.0.0.2:8848") && !speaks("10.0.0.4:8848"));
    members.replace([Member::new("localhost", 1)]);
    assert!(!from("10.0.0.3") && !from("127.0.0.1"));
    members.host("localhost:1").unwrap().look_up().await;
    assert!(from("127.0.0.1") && members.is_from("localhost:1", "127.0.0.1".parse().unwrap()));
}

fn nodes(numbers: &[u8]) -> Vec<Member> {
    numbers.iter().map(|number| Member::new(&format!("10.0.0.{number}"), 8848)).collect()
}

fn addresses(members: &[Member]) -> BTreeSet<String> {
    members.iter().map(Member::address).collect()
}

/// Returns the first of three members that have a group, and know the latest format level.
fn voting() -> Members {
    let members = three(3);
    members.assume_levels(&addresses(&nodes(&[2, 3])).into_iter().map(|one| (one, format::KNOWN)).collect());
    members.set_voters(addresses(&nodes(&[1, 2, 3])));
    members
}

#[test]
fn a_voter_stays_a_member_and_only_voters_count() {
    let members = voting();
    members.replace(nodes(&[1, 4]));
    assert_eq!(addresses(&members.all()), addresses(&nodes(&[1, 2, 3, 4])));
    assert_eq!(addresses(&members.listed()), addresses(&nodes(&[1, 4])));
    assert_eq!(addresses(&members.counted()), addresses(&nodes(&[2, 3])));
    members.set_voters(addresses(&nodes(&[1, 4])));
    assert_eq!(addresses(&members.all()), addresses(&nodes(&[1, 4])));

    let single = Members::alone(Member::new("10.0.0.1", 8848));
    single.set_voters(addresses(&nodes(&[1, 2, 3])));
    assert!(single.is_alone());
}

#[test]
fn a_list_without_a_voter_waits_until_one_of_its_entries_votes() {
    let members = voting();
    members.replace(nodes(&[4, 5]));
    assert!(members.refusal().unwrap().contains("10.0.0.1:8848, 10.0.0.2:8848, 10.0.0.3:8848"));
    assert_eq!(addresses(&members.all()), addresses(&nodes(&[1, 2, 3])));
    members.set_voters(addresses(&nodes(&[1, 4])));
    assert_eq!(members.refusal(), None);
    assert_eq!(addresses(&members.all()), addresses(&nodes(&[1, 4, 5])));
}

#[test]
fn only_a_node_that_has_joined_holds_back_a_level() {
    let (members, next) = (voting(), format::FLOOR + 1);
    for voter in ["10.0.0.2:8848", "10.0.0.3:8848"] {
        members.note_report(voter, report_of_level(next), 0);
    }
    members.replace(nodes(&[1, 2, 3, 4]));
    members.note_report("10.0.0.4:8848", report_of_level(format::FLOOR), 0);
    assert_eq!(members.require_level(next), Ok(()));
    members.note_report("10.0.0.2:8848", report_of_level(format::FLOOR), 0);
    assert!(members.require_level(next).unwrap_err().message().ends_with("first: 10.0.0.2:8848"));
}

#[test]
fn a_member_below_the_floor_is_down_until_it_reports_an_upgrade() {
    let (members, peer) = (voting(), "10.0.0.2:8848");
    let standing =
        || (members.is_outdated(peer), members.state(peer).unwrap(), members.knows_level_in_use(peer, format::BASE));
    // The first two releases report no level.
    let without_level = Extend { others: Vec::new(), ..report_of_level(0) };
    for report in [without_level, report_of_level(format::FLOOR - 1)] {
        members.note_report(peer, report, 0);
        members.note_success(peer);
        assert_eq!(standing(), (true, State::Down, false));
        assert_eq!(members.require_level(format::FLOOR), Ok(()), "it holds back nothing");
        members.note_report(peer, report_of_level(format::FLOOR), 0);
        assert_eq!(standing(), (false, State::Up, true));
    }
    members.note_report(peer, Extend { version: Some("1.4.8".into()), ..Extend::default() }, 0);
    assert_eq!((members.is_outdated(peer), members.state(peer)), (false, Some(State::Up)), "a Nacos node has no level");
}

#[test]
fn a_member_that_has_not_reported_knows_the_floor_whatever_was_stored() {
    let members = voting();
    members.assume_levels(&[("10.0.0.2:8848".to_owned(), format::BASE)].into());
    assert!(!members.is_outdated("10.0.0.2:8848") && members.knows_level_in_use("10.0.0.2:8848", format::BASE));
    assert_eq!(members.joined_levels().get("10.0.0.2:8848"), Some(&format::FLOOR));
}

#[test]
fn a_spelling_stands_for_the_member_that_has_answered_there() {
    let members = voting();
    let answer = |spelling: &str, address: Option<&str>| {
        members.note_answers([(spelling.to_owned(), address.map(str::to_owned))].into());
    };
    members.replace([Member::new("two", 8848)]);
    assert!(members.refusal().is_some() && members.spellings_to_ask(false).contains("two:8848"));
    answer("two:8848", Some("10.0.0.2:8848"));
    assert_eq!((members.refusal(), addresses(&members.listed())), (None, addresses(&nodes(&[1, 2]))));

    // This machine may not know the name that the third member has taken.
    answer("10.0.0.3:8848", Some("three:8848"));
    assert_eq!((members.state("three:8848"), members.state("10.0.0.3:8848")), (Some(State::Up), None));
    assert!(members.host("three:8848").unwrap().is_at("10.0.0.3".parse().unwrap()));
    assert_eq!(members.counted().len(), 2);

    answer("two:8848", None);
    assert!(members.knows("two:8848"), "a new node at that name is a member of its own");
}
