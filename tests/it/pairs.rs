//! Tests that two changing requests at once have the answers and the result of one of their two orders.
//!
//! `pairs/table.txt` lists the requests that can meet at each subject. For a pair of them, a single node first runs both
//! orders, one request after the other. Then both requests go out together: to two members of a cluster, to one member, and
//! to the single node. Each of these *trials* has a subject of its own.

mod table;
mod writers;

use std::collections::BTreeSet;
use std::io::{Cursor, Write as _};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Barrier, LazyLock};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use nacre::internals::http::ROUTES;
use parking_lot::Mutex;
use regex::Regex;
use serde_json::{Value, json};

use crate::client::{Answer, Client};
use crate::cluster::trio::Trio;
use crate::requests::{MULTIPART, Requests, multipart};
use crate::server::Server;
use crate::wait::wait_for_ok;
use table::Subject;

const ADMIN_PASSWORD: &str = "made-up-for-pairs";
/// The keys only serve this test.
const PROPERTIES: &str = "nacos.core.auth.enabled=true\nnacre.auth.admin.password=made-up-for-pairs\n\
    nacos.core.auth.default.token.secret.key=dGhpcyBrZXkgb25seSBzaWducyB0b2tlbnMgb2YgdGhlIHRlc3Qgb2YgcGFpcnM=\n\
    nacos.core.auth.server.identity.key=pairs\nnacos.core.auth.server.identity.value=members-of-the-test-of-pairs\n\
    nacre.secrets.key=dGhpcyBrZXkgb25seSBzZXJ2ZXMgdGhpcyB0ZXN0ISE=\nnacos.naming.empty-service.auto-clean=false\n";
/// These fields have times, random numbers, or numbers that come from the name of the subject.
const VARYING: [&str; 15] = [
    "id",
    "md5",
    "version",
    "token",
    "changeSet",
    "password",
    "checksum",
    "lastRefTime",
    "lastBeat",
    "createTime",
    "modifyTime",
    "timeMs",
    "sinceMs",
    "timestamp",
    "modifiedTime",
];
/// These arrays have no defined order.
const UNORDERED: [&str; 3] = ["hosts", "clusters", "pageItems"];

/// Replaces each `{NAME}` in `text`.
fn fill(text: &str, names: &[(String, String)]) -> String {
    names.iter().fold(text.to_owned(), |text, (name, value)| text.replace(&format!("{{{name}}}"), value))
}

/// A connection of the admin to one node.
struct Caller {
    client: Client,
    token: String,
}

impl Caller {
    fn to(node: SocketAddr) -> Self {
        let token = wait_for_ok(Duration::from_secs(30), "a login", || {
            node.ask_for_token("nacos", ADMIN_PASSWORD).require_ok().map(|answer| format!("Bearer {}", answer.token()))
        });
        Self { client: Client::with_timeout(node, Duration::from_secs(60)), token }
    }

    fn send(&mut self, request: &str) -> Answer {
        let mut words = request.splitn(4, ' ');
        let [method, target, form, body] = [(); 4].map(|()| words.next().unwrap_or_default());
        let target = target.replace('"', "%22").replace('{', "%7B").replace('}', "%7D");
        let mut headers = vec![("Authorization", &*self.token)];
        let body = match form {
            "json" => {
                headers.push(("Content-Type", "application/json"));
                Some(body.as_bytes().to_vec())
            }
            "upload" => {
                headers.push(("Content-Type", MULTIPART));
                Some(multipart(&archive(body)))
            }
            _ => None,
        };
        self.client.exchange(method, &target, &headers, body.as_deref()).expect(request)
    }

    /// Waits until the node has all confirmed changes, as every request about configurations does.
    fn catch_up(&mut self) {
        self.send("GET /v1/cs/configs?dataId=none&group=G");
    }
}

/// Returns an archive with the one file that `PATH TEXT` describes.
fn archive(file: &str) -> Vec<u8> {
    let (path, text) = file.split_once(' ').unwrap();
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file(path, zip::write::SimpleFileOptions::default()).unwrap();
    zip.write_all(text.as_bytes()).unwrap();
    zip.finish().unwrap().into_inner()
}

/// One subject that has just been prepared.
struct Trial<'a> {
    subject: &'a Subject,
    name: String,
    names: Vec<(String, String)>,
}

impl<'a> Trial<'a> {
    fn prepare(subject: &'a Subject, caller: &mut Caller) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let name = format!("x{:06}", COUNT.fetch_add(1, Ordering::Relaxed));
        let mut names = vec![("s".to_owned(), name.clone())];
        for table::Preparation { request, kept } in &subject.preparations {
            let answer = caller.send(&fill(request, &names)).expect_ok(request);
            if let Some((name, pattern)) = kept {
                let (pattern, text) = (Regex::new(&fill(pattern, &names)).unwrap(), answer.text());
                names.push((name.clone(), pattern.captures(&text).expect(request)[1].to_owned()));
            }
        }
        Self { subject, name, names }
    }

    /// Sends the first (0) or the second (1) request of a pair.
    fn change(&self, pair: [&str; 2], side: usize, caller: &mut Caller) -> Value {
        let request = fill(pair[side], &self.names).replace("{n}", &(side + 1).to_string());
        self.comparable(&caller.send(&request), false)
    }

    /// Returns the two `answers` together with what has become of the subject.
    fn result(&self, answers: [Value; 2], caller: &mut Caller) -> Value {
        caller.catch_up();
        let reads = self.subject.reads.iter();
        let data = reads.map(|(request, is_find)| self.comparable(&caller.send(&fill(request, &self.names)), *is_find));
        json!({ "answers": answers, "data": data.collect::<Vec<_>>() })
    }

    /// Returns an answer without all that differs between two trials.
    fn comparable(&self, answer: &Answer, is_find: bool) -> Value {
        static TIME: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\d{4}-\d\d-\d\dT[\d:.+]+Z?|\d{15,}").unwrap());
        let text = answer.text().replace(&self.name, "{s}");
        let text = TIME.replace_all(&text, "0");
        let mut body = serde_json::from_str(&text).unwrap_or_else(|_| json!(text));
        if is_find && let Value::Array(all) = &mut body {
            all.retain(|one| one.to_string().contains("{s}"));
        }
        self.strip(&mut body);
        json!([answer.status, body])
    }

    fn strip(&self, value: &mut Value) {
        match value {
            Value::Array(all) => all.iter_mut().for_each(|one| self.strip(one)),
            Value::Object(fields) => {
                fields.retain(|name, _| !VARYING.contains(&&**name) && !self.subject.ignored.contains(name));
                for (name, field) in fields {
                    self.strip(field);
                    if let Some(all) = field.as_array_mut().filter(|_| UNORDERED.contains(&&**name)) {
                        all.sort_by_key(Value::to_string);
                    }
                }
            }
            _ => {}
        }
    }
}

/// Returns the result of sending the request `first` of a pair before the other.
fn in_order(subject: &Subject, pair: [&str; 2], first: usize, caller: &mut Caller) -> Value {
    let trial = Trial::prepare(subject, caller);
    let mut answers = [first, 1 - first].map(|side| trial.change(pair, side, caller));
    answers.rotate_left(first);
    trial.result(answers, caller)
}

/// Returns the result of sending both requests together. One of them may leave a moment later.
fn at_once(subject: &Subject, pair: [&str; 2], mut callers: [&mut Caller; 2], rng: &mut Rng) -> Value {
    let trial = Trial::prepare(subject, callers[0]);
    callers.iter_mut().for_each(|caller| caller.catch_up());
    let start = Barrier::new(2);
    let answers = thread::scope(|scope| {
        let [first, second] = &mut callers;
        let senders = [(0, first), (1, second)].map(|(side, caller)| {
            let delay = Duration::from_micros(rng.u64(..3_000).saturating_sub(1_500));
            let (trial, start) = (&trial, &start);
            scope.spawn(move || {
                start.wait();
                thread::sleep(delay);
                trial.change(pair, side, caller)
            })
        });
        senders.map(|sender| sender.join().unwrap())
    });
    trial.result(answers, callers[rng.usize(..2)])
}

/// What the trials have found.
#[derive(Default)]
struct Findings {
    /// A description of each pair whose result fits neither order.
    faults: Vec<String>,
    /// The requests that have succeeded at least once. A row with a slip would always be refused, and prove nothing.
    accepted: BTreeSet<String>,
}

/// Tries up to `limit` pairs of a subject.
fn try_pairs(subject: &Subject, nodes: [SocketAddr; 4], limit: usize, rng: &mut Rng, findings: &Mutex<Findings>) {
    let changes = &subject.changes;
    let mut pairs: Vec<[&str; 2]> =
        (0..changes.len()).flat_map(|at| changes[at..].iter().map(move |other| [&*changes[at], &**other])).collect();
    rng.shuffle(&mut pairs);
    // The single node is the last one. Each side has its own connections.
    let mut firsts = nodes.map(Caller::to);
    let mut seconds = nodes.map(Caller::to);
    for pair in pairs.into_iter().take(limit) {
        let orders = [0, 1].map(|first| in_order(subject, pair, first, &mut firsts[3]));
        let is_accepted = |side: &usize| orders.iter().any(|order| order["answers"][side][0] == 200);
        findings.lock().accepted.extend((0..2).filter(is_accepted).map(|side| pair[side].to_owned()));
        let member = rng.usize(..3);
        let ways = [
            ("two members", member, (member + 1) % 3),
            ("two members", (member + 2) % 3, member),
            ("one member", member, member),
            ("a single node", 3, 3),
        ];
        for (way, first, second) in ways {
            let result = at_once(subject, pair, [&mut firsts[first], &mut seconds[second]], rng);
            if !orders.contains(&result) {
                let ([one, other], [forwards, backwards], title) = (pair, &orders, &subject.title);
                findings.lock().faults.push(format!(
                    "[{title}] through {way}: {one} and {other}\n  got {result}\n  1, 2 {forwards}\n  2, 1 {backwards}"
                ));
                break;
            }
        }
    }
}

/// Tries up to `limit` pairs of each subject, and returns the accepted requests. The variable `SEED` chooses other pairs.
fn assert_orders(subjects: &[Subject], limit: usize) -> BTreeSet<String> {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let single = Server::configured(&[], PROPERTIES);
    let trio = Trio::start(PROPERTIES);
    let [a, b, c] = trio.addresses();
    let nodes = [a, b, c, single.address()];
    let mut rng = Rng::with_seed(seed);
    let findings = Mutex::default();
    // Two halves run side by side, because a trial mostly waits.
    thread::scope(|scope| {
        for half in [0, 1] {
            let (subjects, mut rng, findings) = (subjects.iter().skip(half).step_by(2), rng.fork(), &findings);
            scope.spawn(move || subjects.for_each(|one| try_pairs(one, nodes, limit, &mut rng, findings)));
        }
    });
    let Findings { faults, accepted } = findings.into_inner();
    assert!(
        faults.is_empty(),
        "with the seed {seed}, {} pairs fit neither order:\n{}",
        faults.len(),
        faults.join("\n")
    );
    accepted
}

#[test]
fn some_pairs_have_the_result_of_one_order() {
    assert!(assert_orders(&table::read().subjects, 3).len() > 30);
}

/// Makes a test of all pairs for each topic of the table.
macro_rules! all_pairs {
    ($($test:ident: $topic:literal,)*) => {
        const TOPICS: &[&str] = &[$($topic),*];
        $(#[test]
        fn $test() {
            assert_all_orders($topic);
        })*
    };
}

all_pairs! {
    all_pairs_of_services: "services",
    all_pairs_of_instances: "instances",
    all_pairs_of_settings: "settings",
    all_pairs_of_configurations: "configurations",
    all_pairs_of_gray_releases: "gray releases",
    all_pairs_of_values: "values",
    all_pairs_of_accounts: "accounts",
}

fn assert_all_orders(topic: &str) {
    let mut subjects = table::read().subjects;
    assert!(subjects.iter().all(|one| TOPICS.iter().any(|topic| one.title.starts_with(topic))), "a topic has no test");
    subjects.retain(|one| one.title.starts_with(topic));
    let accepted = assert_orders(&subjects, usize::MAX);
    let refused: Vec<_> = subjects.iter().flat_map(|one| &one.changes).filter(|row| !accepted.contains(*row)).collect();
    assert_eq!(refused, [""; 0], "these never succeed");
}

#[test]
fn each_changing_route_has_a_row() {
    let table::Table { subjects, omitted } = table::read();
    let rows: Vec<&str> =
        subjects.iter().flat_map(|one| &one.changes).filter_map(|line| line.split(['?']).next()).collect();
    let has_row = |route: &str| rows.iter().any(|row| *row == route || row.starts_with(&format!("{route} ")));
    let fits =
        |pattern: &str, path: &str| Regex::new(&format!("^{}$", pattern.replace('*', ".*"))).unwrap().is_match(path);
    let changing = ROUTES.iter().filter(|route| !["GET", "HEAD", "OPTIONS"].contains(&route.method.as_str()));
    let without: Vec<_> = changing.filter(|route| !has_row(&format!("{} {}", route.method, route.path))).collect();
    let missing = without.iter().filter(|route| !omitted.iter().any(|pattern| fits(pattern, &route.path)));
    let missing: Vec<_> = missing.map(|route| format!("{} {}", route.method, route.path)).collect();
    assert_eq!(missing, [""; 0], "add these to tests/it/pairs/table.txt");
    let idle: Vec<_> =
        omitted.iter().filter(|pattern| !without.iter().any(|route| fits(pattern, &route.path))).collect();
    assert_eq!(idle, [""; 0], "these patterns omit nothing");
}
