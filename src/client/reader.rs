//! Reads answers and whole lists from a Nacos server, whose data may change meanwhile.
//!
//! Nacos has no snapshots, and its pages have no promised order. So a list only counts if it has as many different
//! items as the server has announced. [`Reader::settle`] reads the details of each item, gets the list again, and
//! repeats this for the items that have changed.

pub(crate) mod catalog;

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::endpoint::{Endpoint, Fault};
use super::{Client, Login, Reply};
use crate::error::{Error, Result};
use crate::model::configuration::{Text, TextId};

/// The number of requests in flight. It is small, because the server also has to serve its clients.
const THREADS: usize = 4;
/// How often a list is read from its first page before the command gives up on getting it complete.
const LIST_TRIES: usize = 8;
/// How often the details of changed items are read.
const ROUNDS: usize = 4;
/// The size of a page of short items. Most lists fit into one page, which is then free of gaps and repetitions.
pub(crate) const LARGE_PAGE: usize = 10_000;
/// The code by which Nacos 3 says that a service doesn't exist. It comes with the status of a bad request.
const NO_SUCH_SERVICE: u64 = 21_008;

/// How a command reads a server, and which words its errors use.
struct Manner {
    /// The flag that names the server.
    flag: &'static str,
    /// The longest time for one request.
    timeout: Duration,
    /// The pauses in ms before a failed request is sent again.
    pauses_ms: &'static [u64],
    /// The beginning of the message about a failed request.
    consequence: &'static str,
}

/// `nacre migrate` is patient. A search through all configurations may take long on a large database.
const COPYING: Manner = Manner {
    flag: "--from",
    timeout: Duration::from_secs(60),
    pauses_ms: &[0, 200, 800],
    consequence: "nothing was copied, because ",
};
/// `nacre drill` measures when the server fails. So it makes no pause before it repeats a request.
const WATCHING: Manner =
    Manner { flag: "--server", timeout: Duration::from_secs(10), pauses_ms: &[0], consequence: "" };

/// The generation of a server, which decides about its routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Generation {
    One,
    Two,
    Three,
}

/// The answer to a request for one thing.
pub(crate) enum Found<T> {
    Here(T),
    /// The thing doesn't exist, or not any more.
    Gone,
    /// The server refuses to show this one thing. The text says why.
    Refused(String),
}

impl<T> Found<T> {
    /// Lets `read` go on with the thing, if it is there.
    pub(crate) fn try_map<U>(self, read: impl FnOnce(T) -> Result<U>) -> Result<Found<U>> {
        Ok(match self {
            Found::Here(thing) => Found::Here(read(thing)?),
            Found::Gone => Found::Gone,
            Found::Refused(why) => Found::Refused(why),
        })
    }

    /// Returns the thing, or the reason why it can't be copied.
    pub(crate) fn shown(self) -> Result<T, String> {
        match self {
            Found::Here(thing) => Ok(thing),
            Found::Gone => Err("Nacos lists it, but doesn't find it".into()),
            Found::Refused(why) => Err(why),
        }
    }
}

/// An item of a list, with the checksum of all that the list says about it.
pub(crate) type Listed<T> = (T, TextId);

/// The details of all items of a list.
pub(crate) struct Settled<K, V> {
    pub(crate) items: BTreeMap<K, Found<V>>,
    /// The items that were still changing in the last round. They are as they were then.
    pub(crate) restless: Vec<K>,
}

/// A Nacos server that is being read.
pub(crate) struct Reader<'a> {
    pub(crate) client: Client,
    pub(crate) version: String,
    pub(crate) generation: Generation,
    /// The only part that the server says it runs, or an empty text.
    function_mode: String,
    manner: Manner,
    progress: &'a (dyn Fn(&str, u64, Option<u64>) + Sync),
}

impl<'a> Reader<'a> {
    /// Opens the server that `nacre migrate` copies.
    pub(crate) fn open(
        url: &str,
        login: Option<Login>,
        progress: &'a (dyn Fn(&str, u64, Option<u64>) + Sync),
    ) -> Result<Self> {
        progress("connecting", 0, None);
        Self::connect(Endpoint::parse(COPYING.flag, url, true)?, login, COPYING, progress)
    }

    /// Opens a server whose configurations `nacre configs` reads.
    pub(crate) fn of_texts(url: &str, login: Option<Login>) -> Result<Self> {
        let manner = Manner { flag: "the URL", consequence: "", ..COPYING };
        Self::connect(Endpoint::parse(manner.flag, url, true)?, login, manner, &|_, _, _| {})
    }

    /// Opens the server that `nacre drill` watches.
    pub(crate) fn watch(url: &str, allow_remote: bool, login: Option<Login>) -> Result<Self> {
        Self::connect(Endpoint::parse(WATCHING.flag, url, allow_remote)?, login, WATCHING, &|_, _, _| {})
    }

    /// Finds out the version of the server and logs in.
    fn connect(
        endpoint: Endpoint,
        login: Option<Login>,
        manner: Manner,
        progress: &'a (dyn Fn(&str, u64, Option<u64>) + Sync),
    ) -> Result<Self> {
        let has_context = endpoint.context.is_some();
        let mut client = Client::find(endpoint, login, manner.timeout)?;
        // A reader changes nothing, so it may also try the server at the root if the URL's path leads nowhere.
        if has_context {
            client.try_without_context();
        }
        let place = client.place();
        let reply = client
            .greeting
            .as_ref()
            .map_err(|fault| Error::Unavailable(format!("{place} can't be reached: {fault}")))?;
        let state = reply.state().ok_or_else(|| {
            let flag = manner.flag;
            Error::Unavailable(format!(
                "there is no Nacos at {place} ({reply}); {flag} needs the port and the context path that clients use"
            ))
        })?;
        let (version, generation) = version_in(&state, reply);
        let function_mode = text(&state, "function_mode").to_owned();
        client.log_in()?;
        Ok(Self { client, version, generation, function_mode, manner, progress })
    }

    /// Chooses between the word that Nacos 1.4 and 2.x use and that of 3.x.
    pub(crate) fn either<T>(&self, before_3: T, since_3: T) -> T {
        if self.generation == Generation::Three { since_3 } else { before_3 }
    }

    /// Whether the server runs nothing but the part `mode`, which is `config` or `naming`. Before Nacos 2.3, a server
    /// serves the other part whatever it says, so `other`, a route of that part, has to fail too.
    pub(crate) fn only_runs(&self, mode: &str, other: &str) -> bool {
        self.function_mode == mode && !matches!(self.find(other), Ok(Found::Here(_)))
    }

    /// Returns the error for a request whose answer is of no use.
    pub(crate) fn failure(&self, target: &str, why: &dyn fmt::Display) -> Error {
        Error::Unavailable(format!("{}GET {}{target} failed: {why}", self.manner.consequence, self.client.place()))
    }

    fn denial(&self, target: &str, reply: &Reply) -> Error {
        let (place, route) = (self.client.place(), target.split('?').next().unwrap_or_default());
        Error::Denied(match self.client.user() {
            Some(user) => format!("{user} may not read {place}{route} ({reply}); log in as a user with ROLE_ADMIN"),
            None => format!("{place} asks for a login ({reply}); use --username and NACRE_PASSWORD"),
        })
    }

    /// Sends a request until it gets a clear answer. An answer that is too large gives [`Error::Limit`].
    pub(crate) fn find(&self, target: &str) -> Result<Found<Value>> {
        self.find_as(target, interpret)
    }

    /// Like [`find`](Self::find), for a route that answers with a plain text.
    pub(crate) fn find_text(&self, target: &str) -> Result<Found<Value>> {
        self.find_as(target, |reply| match reply.text() {
            _ if reply.status() == 410 => Ok(Found::Refused("Nacos has switched off the route that serves it".into())),
            _ if !reply.is_ok() => interpret(reply),
            Some(text) => Ok(Found::Here(text.into())),
            None => Ok(Found::Refused("the text is not in UTF-8".into())),
        })
    }

    fn find_as(&self, target: &str, interpret: fn(&Reply) -> Result<Found<Value>, String>) -> Result<Found<Value>> {
        let mut pauses = self.manner.pauses_ms.iter().copied();
        loop {
            let why = match self.client.get(target)? {
                Ok(reply) if reply.is_denied() => return Err(self.denial(target, &reply)),
                Ok(reply) => match interpret(&reply) {
                    Ok(found) => return Ok(found),
                    Err(why) => why,
                },
                Err(fault @ Fault::TooLarge) => return Err(Error::Limit(self.failure(target, &fault).to_string())),
                Err(fault @ Fault::Timeout) => return Err(self.failure(target, &fault)),
                Err(fault) => fault.to_string(),
            };
            let pause_ms = pauses.next().ok_or_else(|| self.failure(target, &why))?;
            thread::sleep(Duration::from_millis(pause_ms));
        }
    }

    /// Reads something that the server must have.
    pub(crate) fn get(&self, target: &str) -> Result<Value> {
        match self.find(target)? {
            Found::Here(value) => Ok(value),
            Found::Gone => Err(self.failure(target, &"the server doesn't have this route")),
            Found::Refused(why) => Err(self.failure(target, &why)),
        }
    }

    /// Reads a list that has no pages.
    pub(crate) fn array(&self, target: &str) -> Result<Vec<Value>> {
        let Value::Array(items) = self.get(target)? else { return Err(self.failure(target, &"this is no list")) };
        Ok(items)
    }

    /// Reads something that the copy can do without. A failed request is not repeated.
    pub(crate) fn glance(&self, target: &str) -> Option<Value> {
        interpret(&self.client.get(target).ok()?.ok()?).ok()?.shown().ok()
    }

    /// Reads all pages of a list that the server must have. `keep` takes from each item what the caller needs.
    pub(crate) fn list<T>(&self, target: &str, size: usize, keep: impl Fn(Value) -> T) -> Result<Vec<Listed<T>>> {
        self.find_list(target, size, keep)?.shown().map_err(|why| self.failure(target, &why))
    }

    /// Reads all pages of a list, beginning with pages of `size` items.
    pub(crate) fn find_list<T>(
        &self,
        target: &str,
        mut size: usize,
        keep: impl Fn(Value) -> T,
    ) -> Result<Found<Vec<Listed<T>>>> {
        let (mut may_grow, mut gap) = (true, String::new());
        for _ in 0..LIST_TRIES {
            match self.pages(target, size, &keep) {
                Ok(Found::Here((items, count))) if items.len() == count => return Ok(Found::Here(items)),
                Ok(Found::Here((items, count))) => {
                    gap = format!("the list should have {count} items, but its pages have {}", items.len());
                    // One page with all items can't skip any.
                    size = if may_grow { size.max(2 * count) } else { size };
                }
                Ok(Found::Gone) => return Ok(Found::Gone),
                Ok(Found::Refused(why)) => return Ok(Found::Refused(why)),
                Err(Error::Limit(_)) if size > 1 => (size, may_grow) = (size.div_ceil(8), false),
                Err(error) => return Err(error),
            }
        }
        Err(self.failure(target, &gap))
    }

    /// Returns the items on all pages, and the number that the first page announces. It never waits for an empty page,
    /// because some lists begin again after their end.
    fn pages<T>(&self, target: &str, size: usize, keep: impl Fn(Value) -> T) -> Result<Found<(Vec<Listed<T>>, usize)>> {
        let (mut items, mut on_earlier_pages, mut announced) = (Vec::new(), HashSet::new(), None);
        for number in 1.. {
            let page = match self.find(&format!("{target}&pageNo={number}&pageSize={size}"))? {
                Found::Here(page) => page,
                Found::Gone => return Ok(Found::Gone),
                Found::Refused(why) => return Ok(Found::Refused(why)),
            };
            let (on_page, count) = items_of(page).ok_or_else(|| self.failure(target, &"this is no page of a list"))?;
            let (count, before) = (*announced.get_or_insert(count), items.len());
            for item in on_page {
                let sum = Text::of(item.to_string().as_bytes()).id;
                if !on_earlier_pages.contains(&sum) {
                    items.push((keep(item), sum));
                }
            }
            on_earlier_pages.extend(items.iter().skip(before).map(|(_, sum)| *sum));
            if items.len() >= count || items.len() == before {
                break;
            }
        }
        Ok(Found::Here((items, announced.unwrap_or_default())))
    }

    /// Calls `read` for all `items` on several threads, and shows the progress of this `step`. The results are in the
    /// order of the items. The first error ends the work.
    pub(crate) fn each<I: Sync, O: Send>(
        &self,
        step: &str,
        items: &[I],
        read: impl Fn(&I) -> Result<O> + Sync,
    ) -> Result<Vec<O>> {
        let next = AtomicUsize::new(0);
        let work = || {
            let mut done = Vec::new();
            loop {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let Some(item) = items.get(index) else { return Ok(done) };
                (self.progress)(step, index as u64, Some(items.len() as u64));
                done.push((index, read(item).inspect_err(|_| next.store(items.len(), Ordering::Relaxed))?));
            }
        };
        let parts: Vec<Result<Vec<_>>> = thread::scope(|scope| {
            let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(work)).collect();
            threads.into_iter().map(|one| one.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
        });
        let mut all = BTreeMap::new();
        for part in parts {
            all.extend(part?);
        }
        Ok(all.into_values().collect())
    }

    /// Reads the details of all items that `list` returns, until the list shows no further change.
    pub(crate) fn settle<K: Ord + Clone + Sync, V: Send>(
        &self,
        step: &str,
        list: impl Fn() -> Result<Vec<Listed<K>>>,
        read: impl Fn(&K) -> Result<Found<V>> + Sync,
    ) -> Result<Settled<K, V>> {
        let (mut items, mut before, mut changed) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for round in 0..ROUNDS {
            (self.progress)(step, 0, None);
            let now: BTreeMap<K, TextId> = list()?.into_iter().collect();
            items.retain(|key, _| now.contains_key(key));
            // An item may have been removed and put back, so one that was gone gets a second chance.
            let was_gone = |key| round == 1 && matches!(items.get(key), Some(Found::Gone));
            let is_new = |(key, sum): &(&K, &TextId)| before.get(*key) != Some(*sum);
            changed = now.iter().filter(|item| is_new(item) || was_gone(item.0)).map(|(key, _)| key.clone()).collect();
            if changed.is_empty() {
                break;
            }
            items.extend(changed.iter().cloned().zip(self.each(step, &changed, &read)?));
            before = now;
        }
        Ok(Settled { items, restless: changed })
    }
}

/// Returns the text in the member `name` of `object`, or an empty one.
pub(crate) fn text<'v>(object: &'v Value, name: &str) -> &'v str {
    object.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the value of a JSON field that has different names in different versions of Nacos. The first of the `names`
/// whose value is not `null` counts.
pub(crate) fn member<'v>(object: &'v Value, names: &[&str]) -> &'v Value {
    names.iter().filter_map(|name| object.get(name)).find(|value| !value.is_null()).unwrap_or(&Value::Null)
}

fn version_in(state: &Value, reply: &Reply) -> (String, Generation) {
    let version = state.get("version").and_then(Value::as_str).unwrap_or("of an unknown version");
    let generation = match version.split('.').next().and_then(|major| major.parse::<u32>().ok()) {
        Some(0 | 1) => Generation::One,
        Some(3..) => Generation::Three,
        // Only the routes of Nacos 3 put the state into an envelope.
        None if reply.json().is_some_and(|json| json.get("data").is_some()) => Generation::Three,
        Some(2) | None => Generation::Two,
    };
    (version.to_owned(), generation)
}

/// Takes the content out of an answer and its envelope. An error means that another attempt may succeed.
fn interpret(reply: &Reply) -> Result<Found<Value>, String> {
    let json = reply.json();
    let code = json.as_ref().and_then(|json| json.get("code")?.as_u64());
    if !reply.is_ok() {
        // The catalog of services may report an unknown name as a failure of the server.
        return if reply.is_missing() || code == Some(NO_SUCH_SERVICE) || reply.says(" is not found!") {
            Ok(Found::Gone)
        } else if reply.is_bad_request() {
            Ok(Found::Refused(format!("Nacos refuses to show it ({reply})")))
        } else {
            Err(reply.to_string())
        };
    }
    let mut json = json.ok_or("the answer is not JSON")?;
    let content = match code {
        None => json,
        Some(0 | 200) => json.get_mut("data").map(Value::take).unwrap_or_default(),
        Some(code) => return Err(format!("code {code}: {}", text(&json, "message"))),
    };
    Ok(if content.is_null() { Found::Gone } else { Found::Here(content) })
}

/// Returns the items of a page, and the number of items on all pages.
fn items_of(mut page: Value) -> Option<(Vec<Value>, usize)> {
    if let Value::Array(items) = page {
        let count = items.len();
        return Some((items, count));
    }
    let count = usize::try_from(member(&page, &["totalCount", "count"]).as_u64()?).ok()?;
    let name = ["pageItems", "serviceList", "list"].into_iter().find(|name| page.get(name).is_some())?;
    let Value::Array(items) = page.get_mut(name)?.take() else { return None };
    Some((items, count))
}
