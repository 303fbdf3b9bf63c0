//! Tests of the plan. A node is one digit, which is both its number and its address.

use openraft::{BasicNode, CommittedLeaderId};

use super::*;
use crate::consensus::group::Lineage;
use crate::consensus::types::Position;

fn ids(digits: &str) -> BTreeSet<Id> {
    digits.chars().filter_map(|digit| digit.to_digit(10)).map(Id::from).collect()
}

fn digits(nodes: impl IntoIterator<Item = impl ToString>) -> String {
    nodes.into_iter().map(|node| node.to_string()).collect()
}

/// Reads an answer such as `2:12`, in which node 2 lists 1 and 2. Letters after the list say more about the node.
fn status(answer: &str) -> GroupStatus {
    let (node, list) = answer.split_once(':').unwrap();
    let id = node.parse().unwrap();
    let members: Vec<String> = (&ids(list) | &ids(node)).iter().map(Id::to_string).collect();
    GroupStatus {
        id,
        address: node.to_owned(),
        lineage: Lineage(if list.contains('r') { vec![7, 8] } else { vec![7] }),
        last: Some(Position::new(CommittedLeaderId::new(1, 1), 1)),
        peers: members.clone(),
        members,
        // 0.6.0 doesn't say whether its list names it.
        omits_itself: !ids(list).contains(&id) && !list.contains('o'),
        has_empty_list: list.contains('e'),
        is_leaving: list.contains('s'),
        lacks_instances: list.contains('n'),
        is_led: !list.contains('u'),
        ..GroupStatus::default()
    }
}

/// Returns the plan of the node that has given the first of the `answers`.
fn plan_of(voters: &str, answers: &str, leader: Option<Id>, overdue: &str, refusing: &str) -> Plan {
    let all: Vec<GroupStatus> = answers.split(' ').map(status).collect();
    let addresses: BTreeMap<Id, String> = all.iter().map(|one| (one.id, one.id.to_string())).collect();
    let nodes: BTreeMap<Id, BasicNode> =
        ids(voters).iter().chain(addresses.keys()).map(|id| (*id, BasicNode::new(id))).collect();
    let round = Round {
        others: all[1..].iter().map(|one| (one.id.to_string(), one.clone())).collect(),
        refusing: ids(refusing).iter().map(Id::to_string).collect(),
    };
    let group = &Group::new(vec![ids(voters)], nodes);
    let having_log = addresses.keys().copied().collect();
    plan(&Findings { own: &all[0], round: &round, group, leader, addresses, having_log, overdue: ids(overdue) })
}

#[test]
fn the_lists_decide_together_and_the_data_stay() {
    // Node 1 leads. The letters mean: e, the list is empty now; n, no instances yet; o, 0.6.0; s, it is stopping.
    // The results are the voters at once, the voters after the wait, and the guests.
    for (story, voters, answers, refusing, expected) in [
        ("nothing changes", "123", "1:123 2:123 3:123", "", ["123", "123", "123"]),
        ("a member is down", "123", "1:123 2:123", "3", ["123", "123", "123"]),
        ("the leader lists only itself", "123", "1:1 2:123 3:123", "", ["123", "123", "123"]),
        ("and the others drop it", "123", "1:1 2:23 3:23", "", ["123", "23", "23"]),
        ("a wrong list while a member is down", "123", "1:12 2:123", "3", ["123", "123", "123"]),
        ("a wrong list beside empty ones", "123", "1:12 2:12e 3:12e", "", ["123", "123", "123"]),
        ("each lists only itself", "123", "1:1 2:2 3:3", "", ["123", "123", ""]),
        ("one list names a further node", "123", "1:1234 2:123 3:123 4:1234", "", ["123", "123", "123"]),
        ("two lists do", "123", "1:123 2:1234 3:1234 4:1234", "", ["1234", "1234", "1234"]),
        ("half of the answering lists do", "123", "1:123 2:1234 4:1234", "3", ["1234", "1234", "1234"]),
        ("it has no instances yet", "123", "1:1234 2:1234 3:1234 4:1234n", "", ["123", "123", "1234"]),
        ("one member goes", "123", "1:12 2:12 3:123", "", ["123", "12", "12"]),
        ("its own list counts", "123", "1:12 2:123 3:12", "", ["123", "12", "12"]),
        ("but not with 0.6.0", "123", "1:12 2:123 3:12o", "", ["123", "123", "123"]),
        ("it is not added again", "12", "1:12 2:123 3:12", "", ["12", "12", "12"]),
        ("it is stopping", "123", "1:12 2:12 3:12s", "", ["12", "12", "12"]),
        ("its port refuses", "123", "1:12 2:12", "3", ["12", "12", "12"]),
        ("it is silent", "123", "1:12 2:12", "", ["123", "12", "12"]),
        ("it is silent while another one stops", "123", "1:1 2:1s", "", ["1", "1", "1"]),
        ("a running one still waits then", "123", "1:1 2:1s 3:1", "", ["13", "1", "1"]),
        ("and so does a silent one that is listed", "1234", "1:134 2:134s 3:134", "", ["134", "134", "134"]),
        ("half of the voters are not enough", "1234", "1:12 2:12 3:1234", "4", ["1234", "1234", "1234"]),
        ("the leader goes too", "123", "1:2 2:2 3:2", "", ["123", "2", "2"]),
        ("the rest has no majority", "123", "1:12 3:12", "", ["123", "123", "12"]),
        ("a successor is awaited", "123", "1:124 2:124 3:124", "", ["123", "123", "124"]),
        ("it has come", "123", "1:124 2:124 3:124 4:124", "", ["1234", "124", "124"]),
        ("one of two has come", "123", "1:145 3:145 4:145", "", ["1234", "134", "145"]),
        ("the leader stays for the other", "123", "1:245 2:245 3:245 4:245", "", ["1234", "124", "245"]),
        ("the old ones are stopped first", "123", "1:145 2:145s 3:145s", "", ["1", "1", "145"]),
        ("all are to be replaced", "123", "1:456 2:456 3:456", "", ["123", "123", "456"]),
        ("one of two lists only itself", "12", "1:1 2:12", "", ["12", "12", "12"]),
        ("one of two is stopping", "12", "1:12 2:12s", "", ["1", "1", "12"]),
        ("it is back", "1", "1:12 2:12", "", ["12", "12", "12"]),
        ("and the other's list is empty", "1", "1:12e 2:12", "", ["12", "12", "12"]),
        ("the remaining one decides alone", "1", "1:1 2:12", "", ["1", "1", "1"]),
    ] {
        let at_once = plan_of(voters, answers, Some(1), "", refusing);
        let later = plan_of(voters, answers, Some(1), &digits(&at_once.outvoted), refusing);
        assert_eq!([digits(at_once.voters), digits(later.voters), digits(later.guests.unwrap())], expected, "{story}");
    }
}

#[test]
fn a_group_is_only_shrinking_if_the_rest_is_complete_and_no_majority() {
    for (voters, answers, expected) in [
        ("123", "1:1 2:1 3:1", true),
        ("1234", "1:12 2:12 3:12 4:12", true),
        ("123", "1:12 2:12 3:12", false),
        ("123", "1:1 2:123 3:123", false),
        ("123", "1:145 2:145 3:145", false),
        ("123", "1:1 2:2 3:3", false),
        ("123", "1:1", false),
    ] {
        assert_eq!(plan_of(voters, answers, Some(2), "", "").is_shrinking, expected, "{answers}");
    }
}

#[test]
fn a_node_without_a_leader_talks_to_the_peers_of_its_friends() {
    // The letters mean: r, it has gone on alone; u, it hears no leader.
    for (story, answers, leader, expected) in [
        ("its list lacks the leader", "4:24u 2:1234", None, Some("1234")),
        ("that member doesn't list it", "4:24u 2:123", None, None),
        ("nobody has a leader", "1:12u 2:123u", None, None),
        ("it follows, and is in its own log", "2:2", Some(1), Some("")),
        ("its log doesn't have the leader yet", "2:2", Some(5), None),
        ("a repaired cluster lists it", "1:123 2:124r", Some(1), Some("124")),
    ] {
        assert_eq!(plan_of("123", answers, leader, "", "").guests.map(digits).as_deref(), expected, "{story}");
    }
}

#[test]
fn an_edit_that_stops_halfway_comes_to_rest() {
    let groups: Vec<String> =
        (1..32).map(|bits: u32| digits((1..=5).filter(|node| bits >> (node - 1) & 1 == 1))).collect();
    for old in ["1", "12", "123", "1234", "12345"] {
        for (new, edited) in groups.iter().flat_map(|new| groups.iter().map(move |edited| (new, edited))) {
            let list = |node: &Id| if ids(edited).contains(node) { new } else { old };
            let running = ids(&format!("{old}{edited}"));
            let mut history = vec![old.to_owned()];
            loop {
                let voters = history.last().unwrap();
                let leader = *ids(voters).first().unwrap();
                let order = std::iter::once(&leader).chain(running.iter().filter(|node| **node != leader));
                let answers: Vec<String> = order.map(|node| format!("{node}:{}", list(node))).collect();
                let next = digits(plan_of(voters, &answers.join(" "), Some(leader), "12345", "").voters);
                if next == *voters {
                    break;
                }
                assert!(!history.contains(&next), "{old} to {new} on {edited}: {history:?}");
                history.push(next);
            }
        }
    }
}
