//! Draws the page that shows the state of the cluster and its members. It says which members answer, which one leads
//! the Raft group, and how many members may fail before the group loses its majority. On a node without a cluster, the
//! page explains how to extend it to a cluster of three.

use std::collections::HashMap;
use std::sync::Arc;

use maud::{Markup, html};
use serde_json::Value;

use super::table::{filters, search_field};
use super::view::View;
use super::widgets::{Severity, copyable, duration, number, status};
use super::words::fill;
use super::{Content, messages};
use crate::api::members::{GroupState, group_state, owners, waiting_changes};
use crate::auth::Area;
use crate::http::console::NACOS_VERSION;
use crate::model::member::{Member, State};
use crate::model::pattern::Part;
use crate::settings::auth::{ADMIN_KEY, CONSOLE_KEY, ENABLED_KEY};
use crate::wire::member;

/// From this number of members on, the page has a search field.
const MANY_MEMBERS: usize = 10;

pub(super) fn draw(view: &View) -> Content {
    let (app, words) = (&view.app, view.words);
    let members = app.members.all();
    let group = group_state(app);
    let main = html! {
        div.head { div {
            h1 { (words.members) }
            @if !app.is_member() { p { (words.runs_alone) } }
            @else { p { (fill(words.members_followed, &[&members.len()])) } }
        } }
        @if let Some(group) = &group {
            (majority_warning(view, group, &members))
            (tiles(view, group, &members))
        }
        (member_list(view, group.as_ref(), &members))
        @if !app.is_member() { (extension_guide(view)) }
    };
    Content::new(words.members, main)
}

/// The voters of the Raft group. The group can only accept changes while a majority of them is up.
struct Voters {
    all: usize,
    up: usize,
    /// The number of voters that have to be up, so that the group can accept changes.
    majority: usize,
}

impl Voters {
    fn count(group: &GroupState, members: &[Member]) -> Self {
        let is_up = |voter: &&String| members.iter().any(|one| one.state == State::Up && one.address() == **voter);
        let all = group.voters.len();
        Self { all, up: group.voters.iter().filter(is_up).count(), majority: all / 2 + 1 }
    }

    /// Returns the number of voters that may still fail without the group losing its majority.
    fn tolerated(&self) -> usize {
        self.up.saturating_sub(self.majority)
    }
}

/// Draws a warning if the Raft group has lost its majority, or would lose it with the next failure.
fn majority_warning(view: &View, group: &GroupState, members: &[Member]) -> Markup {
    let (words, voters) = (view.words, Voters::count(group, members));
    html! {
        @if voters.up < voters.majority {
            p.note.bad #no-majority { span { b { (words.no_majority) } " " (words.no_majority_effect) } }
        } @else if voters.tolerated() == 0 && voters.up < voters.all {
            p.note #no-failure-left { span { b { (words.no_failure_left) } " " (words.no_failure_left_effect) } }
        }
    }
}

fn tiles(view: &View, group: &GroupState, members: &[Member]) -> Markup {
    let (words, voters) = (view.words, Voters::count(group, members));
    let entries = group.last_entry.unwrap_or_default();
    let to_apply = entries.saturating_sub(group.applied.unwrap_or_default());
    let waiting = waiting_changes(&view.app);
    let copies: usize = waiting.iter().map(|(_, copies)| copies).sum();
    let receivers: Vec<&str> =
        waiting.iter().filter(|(_, copies)| *copies > 0).map(|(address, _)| address.as_str()).collect();
    // Nothing is queued for a member that doesn't answer, so an empty queue says nothing about it.
    let absent: Vec<String> = members.iter().filter(|one| one.state != State::Up).map(Member::address).collect();
    let replication = match (copies, absent.is_empty()) {
        (_, false) => fill(words.not_replicated, &[&absent.join(", ")]),
        (0, true) => words.all_replicated.to_owned(),
        (_, true) => fill(words.copies_for, &[&receivers.join(", ")]),
    };
    html! {
        div.tiles {
            (tile(words.leader, html! { strong.mono.long { (group.leader.as_deref().unwrap_or(words.none)) } }, &fill(words.term, &[&group.term])))
            (tile(
                words.tolerated,
                html! { strong { (voters.tolerated()) " " small { (fill(words.of_members, &[&voters.all])) } } },
                &fill(words.tolerated_when_up, &[&voters.all.saturating_sub(voters.majority)]),
            ))
            (tile(
                words.raft_log,
                html! { strong { (number(entries)) " " small { (words.entries) } } },
                &if to_apply == 0 { words.all_applied.to_owned() } else { fill(words.to_apply, &[&number(to_apply)]) },
            ))
            (tile(
                words.replication,
                html! { strong { (number(copies)) " " small { (words.copies) } } },
                &replication,
            ))
        }
    }
}

fn tile(title: &str, value: Markup, note: &str) -> Markup {
    html! { section.card.tile { h2 { (title) } (value) p.soft.long { (note) } } }
}

/// The number of services that a member is responsible for, and the number of their instances.
type Owned = (usize, usize);

/// Returns how many services and instances each member owns. The keys are the addresses of the members.
fn count_owned(view: &View) -> HashMap<Arc<str>, Owned> {
    let namespaces = view.populated();
    if !view.app.is_member() {
        let sums =
            namespaces.iter().fold((0, 0), |sums, one| (sums.0 + one.count(""), sums.1 + one.counts().instances));
        return HashMap::from([(view.app.members.own().address().into(), sums)]);
    }
    let (owner_of, mut owned) = (owners(&view.app), HashMap::<Arc<str>, Owned>::new());
    for service in namespaces.iter().flat_map(|namespace| namespace.services()) {
        let (services, instances) = owned.entry(owner_of(&service.key().name)).or_default();
        *services += 1;
        *instances += service.len();
    }
    owned
}

fn member_list(view: &View, group: Option<&GroupState>, members: &[Member]) -> Markup {
    let words = view.words;
    let params = view.params();
    let can_search = members.len() >= MANY_MEMBERS;
    let filter = params.given("filter").filter(|_| can_search).unwrap_or_default();
    let shown: Vec<&Member> = members.iter().filter(|one| Part::new(filter).is_in(&one.address())).collect();
    let owned = count_owned(view);
    html! {
        @if can_search {
            (filters(view, &["filter"], search_field(view, "filter", 30, words.address)))
        }
        section.card.servers aria-label=(words.members) {
            @for one in &shown {
                (member_line(view, group, one, owned.get(&*one.address()).copied().unwrap_or_default()))
            }
            @if shown.is_empty() { div.empty { h2 { (words.nothing_found) } p { (words.no_member_matches) } } }
        }
    }
}

fn member_line(view: &View, group: Option<&GroupState>, member: &Member, (services, instances): Owned) -> Markup {
    let (app, words, address) = (&view.app, view.words, member.address());
    let is_own = address == app.members.own().address();
    let version = if is_own { Some(NACOS_VERSION) } else { member.extend.version.as_deref() };
    // Members send reports about themselves to their peers. So this node has no report about itself.
    let reported_ms = member.extend.refreshed_ms.filter(|_| !is_own);
    let report = reported_ms.map(|ms| fill(words.ago, &[&duration(words, app.date_ms().saturating_sub(ms))]));
    let role = match group {
        Some(group) if group.leader.as_ref() == Some(&address) => words.is_leader,
        Some(group) if group.voters.contains(&address) => words.is_follower,
        _ => words.unknown,
    };
    html! {
        details id={ "m-" (address) } {
            summary {
                span.mono.long {
                    (address)
                    @if is_own { " " span.mark.blue { (words.this_node) } }
                    @if member.is_nacos() { " " span.mark { (words.is_nacos) } }
                }
                span {
                    (status(severity(member.state), member::state_word(member.state)))
                    @if let Some(trouble) = view.app.trouble_of(&member.address()) { small { (messages::explain(view, &trouble)) } }
                    @if member.failures > 0 { small { (fill(words.failed_calls, &[&member.failures])) } }
                }
                span { small { (words.raft_role) } (role) }
                span { small { (words.api_version) } @if let Some(version) = version { "Nacos " (version) } @else { (words.unknown) } }
                span { small { (words.last_report) } (report.as_deref().unwrap_or(words.unknown)) }
                span title=(words.owned_hint) { small { (words.owned) } (fill(words.owned_counts, &[&number(services), &number(instances)])) }
            }
            pre tabindex="0" { (metadata(member, is_own)) }
        }
    }
}

fn severity(state: State) -> Severity {
    match state {
        State::Up => Severity::Good,
        State::Down => Severity::Bad,
        State::Starting | State::Suspicious | State::Isolation => Severity::Warn,
    }
}

/// Returns the metadata of a member as JSON. In the answer of `v1/core/cluster/nodes`, the field `extendInfo` contains
/// the same JSON.
fn metadata(member: &Member, is_own: bool) -> String {
    let mut record = Vec::new();
    member::write(member, is_own.then_some(NACOS_VERSION), &mut record);
    let record: Value = serde_json::from_slice(&record).unwrap_or_default();
    record.get("extendInfo").map(|metadata| format!("{metadata:#}")).unwrap_or_default()
}

/// Explains step by step how a single node becomes a cluster of three.
fn extension_guide(view: &View) -> Markup {
    let (app, words) = (&view.app, view.words);
    let own = app.members.own().address();
    let members = format!("{own}\nsecond-server:8848\nthird-server:8848\n");
    let switches = [(Area::Clients, ENABLED_KEY), (Area::Console, CONSOLE_KEY), (Area::Admin, ADMIN_KEY)];
    let switched_on = switches.iter().filter(|(area, _)| app.auth.guards(*area));
    // The first switch includes the other two.
    let needed = switched_on.take(if app.auth.is_enabled() { 1 } else { 2 });
    let mut properties: String = needed.map(|(_, key)| format!("{key}=true\n")).collect();
    properties += "nacos.core.auth.default.token.secret.key=\n\
                   nacos.core.auth.server.identity.key=\n\
                   nacos.core.auth.server.identity.value=\n";
    html! {
        section.card {
            header { h2 { (words.make_three) } }
            div.in {
                p { (words.make_three_why) }
                ol.steps {
                    li { (words.step_stop) }
                    li { (words.step_list) " " code { "conf/cluster.conf" } (copyable(words, &members)) }
                    @if app.auth.has_logins() {
                        li { (words.step_secrets) " " code { "conf/application.properties" } (copyable(words, &properties)) }
                    }
                    li { (words.step_start) }
                    li { (words.step_clients) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::world::{BROWSER, World, options};

    #[tokio::test]
    async fn from_ten_members_on_they_can_be_searched() {
        let others: Vec<String> = (2..=10).map(|number| format!("10.0.0.{number}")).collect();
        for (count, can_search, shown) in [(8, false, 9), (9, true, 1)] {
            let world = World::of(options(false), others.iter().take(count).map(String::as_str));
            let page = world.serve(BROWSER).await.send("GET /nacos/cluster?filter=0.0.4:").await.text();
            assert_eq!(page.contains("name=\"filter\""), can_search, "{page}");
            assert_eq!(page.matches("<details").count(), shown, "{page}");
        }
    }

    fn voters(states: &[State]) -> (usize, usize) {
        let address = |number: usize| format!("10.0.0.{number}:8848");
        let members: Vec<Member> = states
            .iter()
            .enumerate()
            .map(|(number, state)| Member { state: *state, ..Member::new(&format!("10.0.0.{number}"), 8848) })
            .collect();
        let group = GroupState {
            leader: None,
            term: 1,
            voters: (0..states.len()).map(address).collect(),
            is_leader: false,
            last_entry: None,
            applied: None,
            snapshot: None,
        };
        let voters = Voters::count(&group, &members);
        (voters.tolerated(), voters.up)
    }

    #[test]
    fn a_majority_has_to_stay() {
        use State::{Down, Suspicious, Up};
        assert_eq!(voters(&[Up, Up, Up]), (1, 3));
        assert_eq!(voters(&[Up, Up, Down]), (0, 2));
        assert_eq!(voters(&[Up, Suspicious, Down]), (0, 1));
        assert_eq!(voters(&[Up, Up, Up, Up, Down]), (1, 4));
        assert_eq!(voters(&[Up]), (0, 1));
    }

    #[test]
    fn metadata_are_those_of_the_api() {
        let mut member = Member::new("10.0.0.1", 8848);
        member.extend.refreshed_ms = Some(7);
        let shown: Value = serde_json::from_str(&metadata(&member, true)).unwrap();
        assert_eq!(shown, serde_json::json!({ "lastRefreshTime": 7, "raftPort": "7848", "version": NACOS_VERSION }));
    }
}
