//! Counts requests and measures how long they take, for the metrics. Each route and status code has its own counters.
//! So has each type and error code of gRPC. Counting an HTTP request costs two atomic additions.
//!
//! A metric label never contains a text from a client. Otherwise anybody could create any number of labels, and the
//! metrics would grow without limit. So all requests that match no route are counted under one path, [`UNMATCHED`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyper::Method;
use parking_lot::{Mutex, RwLock};

use crate::telemetry::history::RequestSample;
use crate::telemetry::page::Page;

/// All status codes that nacre uses on its own. An operator can block a URL and choose any other code for its answers.
pub(crate) const STATUSES: [u16; 10] = [200, 302, 400, 403, 404, 413, 429, 500, 501, 503];
/// The value of the label `uri` for all requests that match no route.
pub(crate) const UNMATCHED: &str = "/**";
/// Requests that match no route are counted separately for each of these HTTP methods. All other methods count as
/// `OTHER`.
const METHODS: [&str; 8] = ["GET", "POST", "PUT", "DELETE", "PATCH", "HEAD", "OPTIONS", "OTHER"];
/// The number of counters for each route. There is one for each status code that nacre itself uses, and one for each
/// class of other codes, such as `4xx`.
const CELLS: usize = STATUSES.len() + CLASSES.len();
/// Classes of status codes. An operator can choose any status code for a blocked URL (switch `limitedUrlMap`). Codes
/// that nacre doesn't use itself are only counted by class.
const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
/// The metrics show how long the slowest request took. The maximum is recorded for periods of this length, and the
/// metrics cover the current and the previous period. So they show the slowest request of the last one to two minutes.
const WINDOW_MS: u64 = 60_000;
/// The label `module` of a gRPC request, by a word in the name of its type.
const MODULES: [(&str, &str); 4] =
    [("Config", "config"), ("Instance", "naming"), ("Service", "naming"), ("Check", "internal")];

/// Takes a counter with its labels and its count.
type Show<'a> = &'a mut dyn FnMut(&[(&str, &str)], &Cell, u64);

/// Counters for the requests of all routes.
pub(crate) struct Traffic {
    rows: Box<[Row]>,
    /// The number of routes. `rows` begins with one row for each route. The rows after them count requests that match
    /// no route, one row for each of [`METHODS`].
    routes: usize,
    /// The counters for gRPC by type and error code. Both are constants of this program, so the map stays small.
    grpc: RwLock<BTreeMap<(&'static str, Option<u16>), Cell>>,
    unknown_beats: AtomicU64,
    known_beats_shown: AtomicU64,
    window_began_ms: Mutex<u64>,
}

struct Row {
    method: &'static str,
    path: &'static str,
    is_beat: bool,
    cells: [Cell; CELLS],
}

#[derive(Default)]
struct Cell {
    count: AtomicU64,
    sum_ns: AtomicU64,
    max_ns: AtomicU64,
    max_before_ns: AtomicU64,
}

impl Cell {
    #[inline]
    fn note(&self, took: Duration) {
        let took_ns = took.as_nanos() as u64;
        self.count.fetch_add(1, Ordering::Relaxed);
        self.sum_ns.fetch_add(took_ns, Ordering::Relaxed);
        if took_ns > self.max_ns.load(Ordering::Relaxed) {
            self.max_ns.fetch_max(took_ns, Ordering::Relaxed);
        }
    }
}

/// Writes the count, the total time and the longest time of the counters that `each` visits.
fn show_times(page: &mut Page, name: &str, each: impl Fn(Show<'_>)) {
    let seconds = |ns: &AtomicU64| ns.load(Ordering::Relaxed) as f64 / 1e9;
    let mut times = page.summary(name, "Requests answered, and seconds until the answer.");
    each(&mut |labels, cell, count| {
        times.sum(labels, count, seconds(&cell.sum_ns));
    });
    drop(times);
    let name = format!("{name}_max");
    let mut longest = page.gauge(&name, "Longest request of the last minute or two, in seconds.");
    each(&mut |labels, cell, _| {
        longest.put(labels, seconds(&cell.max_ns).max(seconds(&cell.max_before_ns)));
    });
}

impl Row {
    fn new((method, path, is_beat): (&'static str, &'static str, bool)) -> Self {
        Self { method, path, is_beat, cells: Default::default() }
    }
}

/// Returns which of a route's counters is the one for this status code.
fn cell_of(status: u16) -> usize {
    let class = usize::from(status / 100).clamp(1, CLASSES.len()) - 1;
    STATUSES.iter().position(|known| *known == status).unwrap_or(STATUSES.len() + class)
}

/// Returns the metric labels `status` and `outcome` for the counter with the index `cell`.
fn labels_of(cell: usize) -> (String, &'static str) {
    let outcome = |first: u8| match first {
        b'1' => "INFORMATIONAL",
        b'2' => "SUCCESS",
        b'3' => "REDIRECTION",
        b'4' => "CLIENT_ERROR",
        _ => "SERVER_ERROR",
    };
    let class = || CLASSES.get(cell.saturating_sub(STATUSES.len())).map(|class| (*class).to_owned());
    let status = STATUSES.get(cell).map(u16::to_string).or_else(class).unwrap_or_default();
    let outcome = outcome(status.bytes().next().unwrap_or(b'5'));
    (status, outcome)
}

impl Traffic {
    /// Creates the counters. Each item of `routes` contains the method and the path of a route, and whether its
    /// requests are heartbeats.
    pub(crate) fn new(routes: impl Iterator<Item = (&'static str, &'static str, bool)>) -> Self {
        let mut rows: Vec<Row> = routes.map(Row::new).collect();
        let routes = rows.len();
        rows.extend(METHODS.map(|method| Row::new((method, UNMATCHED, false))));
        Self {
            rows: rows.into(),
            routes,
            grpc: RwLock::default(),
            unknown_beats: AtomicU64::new(0),
            known_beats_shown: AtomicU64::new(0),
            window_began_ms: Mutex::new(0),
        }
    }

    /// Returns the index of the counters for requests that match no route and have this method.
    pub(crate) fn unmatched(&self, method: &Method) -> usize {
        let known = METHODS.iter().position(|known| *known == method.as_str());
        self.routes + known.unwrap_or(METHODS.len() - 1)
    }

    /// Counts an answered request. `index` says which route it belongs to, and `took` is the time between the request
    /// and its answer.
    pub(crate) fn note(&self, index: usize, status: u16, took: Duration) {
        let Some(cell) = self.rows.get(index).and_then(|row| row.cells.get(cell_of(status))) else { return };
        cell.note(took);
    }

    /// Counts an answered gRPC request of the type `kind`. `error` is the code of its refusal.
    pub(crate) fn note_grpc(&self, kind: &'static str, error: Option<u16>, took: Duration) {
        if let Some(cell) = self.grpc.read().get(&(kind, error)) {
            return cell.note(took);
        }
        self.grpc.write().entry((kind, error)).or_default().note(took);
    }

    /// Returns the sums over all gRPC requests so far, as a sample for the time `at_ms`.
    pub(crate) fn grpc_sample(&self, at_ms: u64) -> RequestSample {
        let mut sample = RequestSample { at_ms, ..RequestSample::default() };
        for ((_, error), cell) in self.grpc.read().iter() {
            let count = cell.count.load(Ordering::Relaxed);
            sample.count += count;
            sample.refused += error.map_or(0, |_| count);
            sample.sum_ns += cell.sum_ns.load(Ordering::Relaxed);
        }
        sample
    }

    /// Counts a heartbeat for an unknown instance. Such a heartbeat is answered with the code 20404, which makes the
    /// client register the instance again.
    pub(crate) fn note_unknown_beat(&self) {
        self.unknown_beats.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of heartbeats for known instances (answered with code 10200) and for unknown ones (answered
    /// with code 20404). These numbers never decrease.
    pub(crate) fn beats(&self) -> (u64, u64) {
        let good = |row: &Row| row.cells.first().map_or(0, |cell| cell.count.load(Ordering::Relaxed));
        // Read `all` first. Otherwise `known` could include a heartbeat for an unknown instance that arrives in
        // between.
        let all: u64 = self.rows.iter().filter(|row| row.is_beat).map(good).sum();
        let unknown = self.unknown_beats.load(Ordering::Relaxed);
        let known = all.saturating_sub(unknown);
        // A heartbeat for an unknown instance is counted in `unknown` a moment before it is counted in `all`. In this
        // moment, the difference between the two (`known`) is too small by one. But metrics must never decrease, so
        // return the highest value that `known` ever had.
        (self.known_beats_shown.fetch_max(known, Ordering::Relaxed).max(known), unknown)
    }

    /// Writes the metrics `http_server_requests_seconds` and `grpc_server_requests_seconds` in the same form as Nacos.
    /// `now_ms` can come from any clock that never goes back.
    pub(crate) fn show(&self, page: &mut Page, now_ms: u64) {
        self.move_window(now_ms);
        show_times(page, "http_server_requests_seconds", |show| self.each_of_http(show));
        show_times(page, "grpc_server_requests_seconds", |show| self.each_of_grpc(show));
    }

    fn each_of_grpc(&self, show: Show<'_>) {
        for ((kind, error), cell) in self.grpc.read().iter() {
            let code = error.unwrap_or(0).to_string();
            let module = MODULES.iter().find(|(word, _)| kind.contains(word)).map_or("unknown", |(_, module)| module);
            let labels = [
                ("errorCode", code.as_str()),
                ("module", module),
                ("requestClass", kind),
                ("success", if error.is_none() { "true" } else { "false" }),
                ("throwableClass", "None"),
            ];
            show(&labels, cell, cell.count.load(Ordering::Relaxed));
        }
    }

    /// Calls `show` for every counter that isn't zero, with its metric labels.
    fn each_of_http(&self, show: Show<'_>) {
        for row in &self.rows {
            for (number, cell) in row.cells.iter().enumerate() {
                let count = cell.count.load(Ordering::Relaxed);
                if count > 0 {
                    let (status, outcome) = labels_of(number);
                    // Nacos writes the name of a Java exception here if the request has failed. nacre always writes
                    // `None`.
                    let labels = [
                        ("exception", "None"),
                        ("method", row.method),
                        ("outcome", outcome),
                        ("status", &status),
                        ("uri", row.path),
                    ];
                    show(&labels, cell, count);
                }
            }
        }
    }

    fn move_window(&self, now_ms: u64) {
        let mut began_ms = self.window_began_ms.lock();
        let passed_ms = now_ms.saturating_sub(*began_ms);
        if passed_ms < WINDOW_MS {
            return;
        }
        *began_ms = now_ms;
        for cell in self.rows.iter().flat_map(|row| &row.cells).chain(self.grpc.read().values()) {
            let max_ns = cell.max_ns.swap(0, Ordering::Relaxed);
            cell.max_before_ns.store(max_ns, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic() -> Traffic {
        Traffic::new([("GET", "/v1/ns/instance/list", false), ("PUT", "/v1/ns/instance/beat", true)].into_iter())
    }

    fn shown(traffic: &Traffic, now_ms: u64) -> String {
        let mut page = Page::default();
        traffic.show(&mut page, now_ms);
        page.text()
    }

    #[test]
    fn requests_are_shown_by_route_and_status() {
        let traffic = traffic();
        assert_eq!(shown(&traffic, 0), "");
        traffic.note(0, 200, Duration::from_millis(250));
        traffic.note(0, 200, Duration::from_millis(500));
        traffic.note(1, 400, Duration::from_millis(1));
        let text = shown(&traffic, 0);
        let labels =
            "{exception=\"None\",method=\"GET\",outcome=\"SUCCESS\",status=\"200\",uri=\"/v1/ns/instance/list\"}";
        for (name, value) in [("_sum", "0.75"), ("_count", "2"), ("_max", "0.5")] {
            let line = format!("http_server_requests_seconds{name}{labels} {value}\n");
            assert!(text.contains(&line), "{line}{text}");
        }
        assert!(text.contains("outcome=\"CLIENT_ERROR\",status=\"400\",uri=\"/v1/ns/instance/beat\"} 1\n"), "{text}");
    }

    #[test]
    fn every_status_has_a_cell_and_the_labels_are_bounded() {
        let traffic = traffic();
        let mut labels = std::collections::BTreeSet::new();
        for status in 0..=u16::MAX {
            assert!(cell_of(status) < CELLS, "{status}");
            labels.insert(labels_of(cell_of(status)));
            traffic.note(1, status, Duration::ZERO);
        }
        assert_eq!(labels.len(), CELLS);
        assert_eq!(labels_of(cell_of(299)), ("2xx".to_owned(), "SUCCESS"));
        for method in ["GET", "OPTIONS", "BREW", "get"] {
            let method = Method::from_bytes(method.as_bytes()).unwrap();
            traffic.note(traffic.unmatched(&method), 200, Duration::ZERO);
        }
        let text = shown(&traffic, 0);
        assert_eq!(text.matches("seconds_count{").count(), CELLS + 3, "{text}");
        assert!(text.contains("method=\"OTHER\",outcome=\"SUCCESS\",status=\"200\",uri=\"/**\"} 2\n"), "{text}");
    }

    #[test]
    fn the_longest_request_is_forgotten_after_two_windows() {
        let traffic = traffic();
        let longest = |now_ms| shown(&traffic, now_ms).rsplit(' ').next().map(|value| value.trim().to_owned());
        traffic.note(0, 200, Duration::from_secs(3));
        assert_eq!(longest(0).as_deref(), Some("3"));
        assert_eq!(longest(WINDOW_MS).as_deref(), Some("3"));
        traffic.note(0, 200, Duration::from_secs(1));
        assert_eq!(longest(2 * WINDOW_MS - 1).as_deref(), Some("3"));
        assert_eq!(longest(2 * WINDOW_MS).as_deref(), Some("1"));
        assert_eq!(longest(3 * WINDOW_MS).as_deref(), Some("0"));
    }

    #[test]
    fn beats_never_go_back() {
        let traffic = traffic();
        (0..3).for_each(|_| traffic.note(1, 200, Duration::ZERO));
        assert_eq!(traffic.beats(), (3, 0));
        traffic.note_unknown_beat();
        assert_eq!(traffic.beats(), (3, 1));
        traffic.note(1, 200, Duration::ZERO);
        assert_eq!(traffic.beats(), (3, 1));
        traffic.note(1, 200, Duration::ZERO);
        assert_eq!(traffic.beats(), (4, 1));
    }
}
