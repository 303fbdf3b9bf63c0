//! Handles requests to `/v1/cs`, the configuration API of Nacos 1.4 (`spec/config-service.md`).
//!
//! One path, `/v1/cs/configs`, serves many operations, and parameters such as `search` or `import` choose among them.
//! This file has those that applications use, and what all handlers of configurations share.

pub(super) mod change_sets;
pub(super) mod history;
pub(super) mod listener;
pub(super) mod search;
pub(super) mod syntax;
pub(super) mod transfer;
pub(super) mod values;
pub(super) mod variants;

use std::net::IpAddr;
use std::sync::Arc;

use hyper::header::HeaderName;

use super::call::{Call, Step};
use super::params::Params;
use super::proxied::{self, FORWARDED_FOR};
use super::reply::Reply;
use crate::api::configurations::publish::{self, Checks, Publication, Publisher};
use crate::api::configurations::texts::{self, Form};
use crate::api::configurations::unknown::Own;
use crate::api::misses::Asker;
use crate::api::{App, configurations};
use crate::error::{Error, Result};
use crate::model::address::ip_of;
use crate::model::configuration::variant::{BETA, Reader, Rule, name_for_tag, tag_in};
use crate::model::configuration::{Condition, Configuration, Key, Kind, detail};
use crate::wire::answer::{self, Envelope};
use crate::wire::configuration::{self, Api, rule};
use crate::wire::wrapped;
pub(crate) use listener::listen;

const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");
const CAS_MD5: HeaderName = HeaderName::from_static("casmd5");
const BETA_ADDRESSES: HeaderName = HeaderName::from_static("betaips");
const TAG: HeaderName = HeaderName::from_static("vipserver-tag");
/// Nacos 1.4 has this message in all answers about beta texts.
const BETA_STOPPED: &str = "stop beta ok";

/// Whether the parameters choose an operation that only operators use.
pub(super) fn is_administration(params: &Params<'_>) -> bool {
    ["export", "exportV2", "import", "clone", "delType"].iter().any(|name| params.raw(name).is_some())
}

/// Returns the version of Nacos whose forms the answers below `/v1` have.
fn api(call: &Call<'_>) -> Api {
    if call.is_like_2() { Api::V2 } else { Api::V1 }
}

/// Whether a parameter has this word, in any case. Python writes `beta=True`, which must not remove the whole key.
pub(super) fn has(call: &Call<'_>, name: &str, word: &str) -> bool {
    call.params.raw(name).is_some_and(|value| value.eq_ignore_ascii_case(word))
}

fn header<'c>(call: &'c Call<'_>, name: HeaderName) -> Option<&'c str> {
    let value = call.headers.get(name)?;
    // A value that is not ASCII must not count as missing, because that would drop a condition.
    Some(str::from_utf8(value.as_bytes()).unwrap_or("\u{fffd}").trim()).filter(|value| !value.is_empty())
}

/// Returns the key that the parameters `dataId`, `group` and `tenant` name.
fn key(call: &Call<'_>) -> Result<Key> {
    let (data_id, group) = (call.present("dataId")?, call.present("group")?);
    Ok(Key::new(call.params.raw("tenant").unwrap_or_default(), group, data_id)?)
}

/// Returns the address for beta texts and the history. As in Nacos, anybody may claim one, unless a trusted proxy has
/// named the client.
pub(super) fn address(call: &Call<'_>) -> IpAddr {
    let forwarded = header(call, FORWARDED_FOR).and_then(|all| all.split(',').next());
    let claimed = forwarded.or_else(|| header(call, REAL_IP)).filter(|_| !proxied::is_marked(call.headers));
    claimed.and_then(|one| ip_of(one.trim())).unwrap_or(call.peer)
}

/// Returns what the rules of variants can know about the client.
fn reader(call: &Call<'_>) -> Reader {
    Reader::with_tag(address(call), header(call, TAG))
}

fn tag<'c>(call: &'c Call<'_>) -> Option<&'c str> {
    call.params.given("tag").map(str::trim)
}

/// Returns the rule that a request names. Nacos only reads the header `betaIps`, and the parameters of gray texts only
/// at their own route. But a publication that has one of them is never meant for everybody.
fn rule<'c>(call: &'c Call<'_>) -> Result<Option<Rule<'c>>> {
    let addresses = |name: &str| header(call, BETA_ADDRESSES).filter(|_| name == detail::BETA_ADDRESSES);
    rule::read(|name| addresses(name).or_else(|| call.params.given(name)))
}

pub(super) fn publisher(call: &Call<'_>) -> Result<Publisher> {
    let named_user = call.params.given("src_user").or(call.params.given("srcUser")).map(str::to_owned);
    let checks = if has(call, "force", "true") { Checks::Forced } else { Checks::All };
    let seen = call.params.given("seen").map(str::parse).transpose();
    let seen = seen.map_err(|_| Error::Input("seen must be the token of a plan".into()))?;
    Ok(Publisher {
        admitted: call.author()?,
        peer: call.peer,
        address: address(call),
        named_user,
        checks,
        goes_back: false,
        seen,
    })
}

/// Reads `casMd5`. Nacos only has the header, but a condition must never be dropped.
pub(super) fn condition(call: &Call<'_>) -> Result<Condition> {
    match (header(call, CAS_MD5), call.params.given("casMd5")) {
        (Some(one), Some(other)) if one != other => {
            Err(Error::Input("the header and the parameter casMd5 differ".into()))
        }
        (one, other) => Ok(publish::condition_of(one.or(other))),
    }
}

/// Makes the router wait for the step that `work` returns.
pub(super) fn wait<F>(call: &Call<'_>, work: impl FnOnce(Arc<App>, Publisher) -> F) -> Result<Step>
where
    F: Future<Output = Result<Step>> + Send + 'static,
{
    Ok(Step::Wait(Box::pin(work(Arc::clone(call.app), publisher(call)?))))
}

/// Answers with JSON that may contain texts.
fn private_json(body: Vec<u8>) -> Result<Step> {
    Ok(Step::Answer(Reply::json(body).never_stored()))
}

/// Handles `GET /v1/cs/configs`: answers with a text, unless a parameter asks for something else.
pub(crate) fn show(call: &Call<'_>) -> Result<Step> {
    if has(call, "search", "accurate") || has(call, "search", "blur") {
        search::in_1x(call)
    } else if has(call, "export", "true") || has(call, "exportV2", "true") {
        transfer::export(call)
    } else if has(call, "beta", "true") {
        show_beta(call)
    } else if has(call, "show", "all") {
        show_details(call)
    } else {
        read(call)
    }
}

fn read(call: &Call<'_>) -> Result<Step> {
    let (data_id, group) = (call.present("dataId")?.trim(), call.present("group")?.trim());
    let key = Key::new(call.params.raw("tenant").unwrap_or_default(), group, data_id)?;
    let answer = if call.is_like_2() { Reply::plain_configuration } else { Reply::configuration };
    read_then(call, key, |_| Form::Plain, Reply::no_config, answer)
}

/// Reads a configuration for a client, and answers with `missing` or with what `answer` makes of it and its text.
#[inline]
pub(super) fn read_then(
    call: &Call<'_>,
    key: Key,
    form: fn(&Configuration) -> Form,
    missing: fn() -> Reply,
    answer: fn(&Configuration, bytes::Bytes) -> Reply,
) -> Result<Step> {
    let tag = tag(call);
    if tag.is_none()
        && let Some(found) =
            configurations::read_at_once(call.app, (call.admitted()?, call.peer), &key, || reader(call))
    {
        let described = found.described();
        return Ok(Step::Answer(answer(described, found.unpack(call.app, form(described))?.into())));
    }
    let (tag, reader, name) = (tag.map(str::to_owned), reader(call), call.asker().app.to_owned());
    let agent = call.agent_text().to_owned();
    wait(call, |app, by| async move {
        let caller = (&by.admitted, Asker { address: by.peer, app: &name });
        let own = Own::Polls { address: reader.address, agent: &agent };
        Ok(Step::Answer(match configurations::read(&app, caller, own, &key, tag.as_deref(), || reader.clone())? {
            Some(found) => answer(found.described(), found.load(&app, by.peer, form(found.described())).await?),
            None => missing(),
        }))
    })
}

fn show_details(call: &Call<'_>) -> Result<Step> {
    let (key, api) = (key(call)?, api(call));
    wait(call, |app, by| async move {
        let Some(found) = configurations::current(&app, &by.admitted, &key)? else { return Step::json("") };
        Ok(Step::Blocking(Box::new(move || {
            let text = texts::string(&app, &found.content.text)?;
            private_json(answer::print(&configuration::details(api, &key, &found, text))?)
        })))
    })
}

/// Handles `GET /v1/cs/configs/catalog`: describes a configuration without its text. A missing one has the data `null`.
pub(super) fn catalog(call: &Call<'_>) -> Result<Step> {
    let key = key(call)?;
    wait(call, |app, by| async move {
        let found = configurations::current(&app, &by.admitted, &key)?;
        private_json(wrapped::success(&answer::print(&found.as_deref().map(configuration::catalog))?))
    })
}

fn about_beta(message: &'static str, data: &impl serde::Serialize) -> Result<Step> {
    private_json(Envelope::wrapped(200, message).print(data)?)
}

fn show_beta(call: &Call<'_>) -> Result<Step> {
    let (key, api) = (key(call)?, api(call));
    let message = if api == Api::V1 { BETA_STOPPED } else { "query beta ok" };
    wait(call, |app, by| async move {
        let Some(beta) = configurations::variants::named(&app, &by.admitted, &key, BETA)? else {
            return about_beta(message, &());
        };
        Ok(Step::Blocking(Box::new(move || {
            about_beta(message, &configuration::beta(api, &key, &beta, texts::string(&app, &beta.content.text)?))
        })))
    })
}

/// Handles `POST /v1/cs/configs`: publishes a text, unless a parameter asks for an import or a clone.
pub(crate) fn publish(call: &Call<'_>) -> Result<Step> {
    if has(call, "import", "true") {
        return transfer::import(call);
    }
    if has(call, "clone", "true") {
        return transfer::clone(call);
    }
    ["dataId", "group", "content"].iter().try_for_each(|name| call.present(name).map(drop))?;
    publish_then(call, key(call)?, Reply::json("true"))
}

/// Whether a client library has sent a request. The library for operators names the group as `/v3` does.
fn is_from_library(call: &Call<'_>) -> bool {
    let has_headers = ["client-version", "client-appname"].into_iter().any(|name| call.headers.contains_key(name));
    (call.is_from_sdk() || has_headers) && call.params.raw("group").is_some()
}

/// Returns what a request wants to publish under `key`.
fn publication(call: &Call<'_>, key: Key) -> Result<Publication> {
    let named = detail::PUBLISHED.into_iter().filter_map(|name| Some((name, call.params.raw(name)?)));
    // Nacos 2.x has this second name for the tags.
    let tags = call.params.raw("configTags").map(|tags| (detail::TAGS, tags));
    let details = tags.into_iter().chain(named).map(|(name, value)| (name, value.to_owned()));
    let details = details.chain(rule(call)?.into_iter().flat_map(Rule::details)).collect();
    let kind = Kind::named(call.params.raw("type").unwrap_or_default());
    Ok(Publication { key, text: call.present("content")?.to_owned(), kind, details })
}

/// Publishes the text of a request, and then sends `answer`.
pub(super) fn publish_then(call: &Call<'_>, key: Key, answer: Reply) -> Result<Step> {
    let publication = publication(call, key)?;
    let publication = if is_from_library(call) { publication.by_application() } else { publication };
    let condition = condition(call)?;
    wait(call, |app, by| async move {
        publish::publish(&app, &by, publication, condition).await.map(|()| Step::Answer(answer))
    })
}

/// Handles `DELETE /v1/cs/configs`: removes one configuration, several by their numbers, or a beta text.
pub(super) fn remove(call: &Call<'_>) -> Result<Step> {
    if has(call, "delType", "ids") {
        return transfer::remove_by_ids(call, Reply::json(wrapped::success(b"true")));
    }
    let key = key(call)?;
    if !has(call, "beta", "true") {
        return remove_then(call, key, Reply::json("true"));
    }
    let condition = condition(call)?;
    wait(call, |app, by| async move {
        configurations::variants::end(&app, &by, key, BETA, condition)
            .await
            .and_then(|()| about_beta(BETA_STOPPED, &true))
    })
}

/// Removes a configuration, or only its variant if the request names one, and then sends `answer`.
pub(super) fn remove_then(call: &Call<'_>, key: Key, answer: Reply) -> Result<Step> {
    let variant = tag(call).map(name_for_tag).or_else(|| call.params.given(detail::VARIANT).map(str::to_owned));
    let literal = tag(call).filter(|tag| tag_in(tag).is_some()).map(str::to_owned);
    let condition = condition(call)?;
    wait(call, |app, by| async move {
        // Since Nacos 2.5, `tag` is the whole name of the variant here.
        let exists = |name: &String| configurations::variants::names(&app, &key).contains(name);
        match literal.filter(|_| !variant.as_ref().is_some_and(exists)).or(variant) {
            Some(name) => configurations::variants::end(&app, &by, key, &name, condition).await?,
            None => publish::remove(&app, &by, [key].into(), condition).await?,
        }
        Ok(Step::Answer(answer))
    })
}

/// Handles `GET /v1/cs/health`: answers `UP`, or `DOWN` with the reason. The status is 200 either way, as in Nacos.
pub(super) fn health(call: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(Reply::text(call.app.unready().map_or_else(|| "UP".into(), |reason| format!("DOWN:{reason}")))))
}

/// Handles `DELETE /v1/cs/doubt`: lets this node say "not found" again after its store was damaged.
pub(super) fn end_doubt(call: &Call<'_>) -> Result<Step> {
    wait(call, |app, by| async move { publish::end_doubt(&app, &by.admitted).await.and_then(|()| Step::json("true")) })
}

/// Reads a number. The error has the words of Spring, in which `java_type` is the type of the parameter.
fn number<T: std::str::FromStr>(text: &str, java_type: &str) -> Result<T> {
    text.trim().parse().map_err(|_| {
        let cause = super::call::not_a_number(&text.chars().take(100).collect::<String>());
        Error::Refused(format!(
            "Failed to convert value of type 'java.lang.String' to required type '{java_type}'; nested exception is \
             java.lang.NumberFormatException: {cause};caused: {cause}"
        ))
    })
}
