//! Copies configurations and their variants.
//!
//! Listeners compare texts by their MD5, so each text must arrive byte for byte. It is taken from the details of its
//! configuration. The lists lack members, and the route for clients may return a beta text instead.

mod variants;

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use serde_json::Value;

use super::report::Harvest;
use crate::client::Login;
use crate::client::endpoint::encoded;
use crate::client::reader::{Found, Generation, Listed, Reader, member, text};
use crate::error::{Error, Result};
use crate::model::address::ip_of;
use crate::model::configuration::variant::Rule;
use crate::model::configuration::{
    Configuration, Content, IllegalName, Key, Kind, MAX_TEXT_BYTES, NumberedPiece, Record, RecordKey, Signature, Text,
    detail,
};
use crate::model::kind::RowKind;
use crate::model::{DEFAULT_NAMESPACE, Row};
use crate::wire;
use crate::wire::configuration::rule;
use crate::wire::references;
use crate::wire::source::{Choice, Wanted};

/// The size of a page of configurations. Before Nacos 3, a page holds all of its texts.
const PAGE: usize = 200;
/// The beginning of the data ids whose texts an encryption plugin handles.
const ENCRYPTED: &str = "cipher-";

const RESTLESS: &str = "These configurations kept changing during the copy, so their texts may be outdated";
const WRONG_MD5: &str = "These texts are copied as Nacos shows them, although it has stored another MD5";
const DECRYPTED: &str = "Nacos only shows these texts decrypted, so the copy has them in clear; publish them again";
const UNKNOWN_TYPE: &str = "These configurations have a type that nacre doesn't know, and get the type text";
const OTHER_PUBLIC: &str = "These configurations have the tenant `public`, and move to the public namespace";
const UNUSED_TAG: &str = "No text is copied for these values of --tag";
const OVER_QUOTA: &str = "The texts exceed the quota, so nacre would refuse new ones; raise this property";

/// The name of a configuration as Nacos has stored it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    tenant: String,
    group: String,
    data_id: String,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let namespace = if self.tenant.is_empty() { DEFAULT_NAMESPACE } else { &self.tenant };
        write!(f, "{namespace}/{}/{}", self.group, self.data_id)
    }
}

/// A text that is ready to be stored.
struct Packed {
    configuration: Configuration,
    pieces: Vec<NumberedPiece>,
    remarks: Vec<&'static str>,
}

/// The texts of one configuration. An error says why a text can't be copied.
struct Texts {
    current: Result<Packed, String>,
    beta: Option<Result<Packed, String>>,
    /// The variants by tag or by labels.
    others: Vec<Result<Packed, String>>,
}

/// Copies all configurations. It looks for a variant for each of the `tags`, beside those that the history names.
pub(super) fn copy(source: &Reader<'_>, tags: &[String], quota_bytes: usize, harvest: &mut Harvest) -> Result<()> {
    tags.iter().try_for_each(|tag| rule::check(Rule::Tag(tag)))?;
    let all = || list(source, list_route(source));
    let settled = source.settle("reading configurations", all, |name| read(source, name, Some(tags)))?;
    settled.restless.iter().for_each(|name| harvest.remark(RESTLESS, name));
    let (mut sizes, mut unused_tags) = (BTreeMap::new(), Vec::from_iter(tags));
    let mut earlier: BTreeMap<Key, Option<Text>> = BTreeMap::new();
    // The empty tenant sorts first, so its text wins against that of the tenant `public`, as it does for clients.
    for (name, found) in settled.items {
        let key = Key::new(&name.tenant, &name.group, &name.data_id);
        let key = key.map_err(|(IllegalName::Tenant(why) | IllegalName::Other(why))| why);
        let (key, texts) = match key.and_then(|key| Ok((key, found.shown()?))) {
            Ok(both) => both,
            Err(why) => {
                harvest.leave_out(RowKind::Configurations, &name, &why);
                continue;
            }
        };
        let text = texts.current.as_ref().ok().map(|packed| packed.configuration.content.text);
        if let Some(winner) = earlier.get(&key) {
            if *winner != text || texts.beta.is_some() || !texts.others.is_empty() {
                let why = "the tenant `public` has a second text, but clients read that of the empty tenant";
                harvest.leave_out(RowKind::Configurations, &name, &why);
            }
            continue;
        }
        earlier.insert(key.clone(), text);
        if name.tenant == DEFAULT_NAMESPACE && source.generation != Generation::Three {
            harvest.remark(OTHER_PUBLIC, &name);
        }
        let variants = texts.beta.into_iter().map(|beta| (RowKind::BetaTexts, beta));
        let variants = variants.chain(texts.others.into_iter().map(|other| (RowKind::Variants, other)));
        for (kind, packed) in [(RowKind::Configurations, texts.current)].into_iter().chain(variants) {
            match packed {
                Ok(packed) => {
                    sizes.extend(packed.pieces.iter().map(|(id, index, piece)| ((*id, *index), piece.size())));
                    unused_tags.retain(|tag| packed.configuration.content.rule() != Some(Rule::Tag(tag)));
                    add(harvest, &key, packed);
                }
                Err(why) => harvest.leave_out(kind, &name, &why),
            }
        }
    }
    unused_tags.iter().for_each(|tag| harvest.remark(UNUSED_TAG, tag));
    let bytes: usize = sizes.values().sum();
    if bytes > quota_bytes {
        harvest.remark(OVER_QUOTA, &format_args!("nacre.configurations.quota-bytes={quota_bytes}, used: {bytes}"));
    }
    Ok(())
}

/// Reads the current texts that `choice` means in its namespace, for `nacre configs`.
pub(crate) fn read_namespace(url: &str, login: Option<Login>, choice: &Choice) -> Result<wire::source::Source> {
    let (source, mut texts) = (Reader::of_texts(url, login)?, wire::source::Source::default());
    let namespace = choice.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE);
    let tenant = if namespace == DEFAULT_NAMESPACE { source.either("", namespace) } else { namespace };
    let route = format!("{}{}", list_route(&source).trim_end_matches('*'), encoded(tenant));
    // The search takes the id of the namespace as a pattern.
    let chosen = || {
        let mut listed = list(&source, &route)?;
        listed.retain(|(name, _)| name.tenant == tenant);
        if listed.is_empty() {
            let place = source.client.place();
            return Err(Error::Input(format!("{place} has no configurations in the namespace {namespace}")));
        }
        listed.retain(|(name, _)| choice.takes(&name.group, &name.data_id));
        Ok(listed)
    };
    let settled = source.settle("", chosen, |name| read(&source, name, None))?;
    texts.remarks.extend(settled.restless.iter().map(|name| format!("{RESTLESS}: {name}")));
    for (name, found) in settled.items {
        let failed = |why: String| Error::Unavailable(format!("{name} can't be read: {why}"));
        let Packed { configuration, pieces, remarks } = found.shown().and_then(|both| both.current).map_err(failed)?;
        let (content, pieces): (_, Vec<_>) =
            (configuration.content, pieces.into_iter().map(|(.., piece)| piece).collect());
        let text = content.text.unpack(&pieces).and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
        texts.texts.push(Wanted::copy(&Key::new(tenant, &name.group, &name.data_id)?, &content, text));
        texts.remarks.extend(remarks.iter().map(|remark| format!("{remark}: {name}")));
    }
    Ok(texts)
}

fn add(harvest: &mut Harvest, key: &Key, Packed { configuration, pieces, remarks }: Packed) {
    let configuration = Arc::new(configuration);
    let variant = configuration.content.variant();
    let name = variant.map_or_else(|| key.to_string(), |variant| format!("{key} ({variant})"));
    let record = Record::of_text(Arc::clone(&configuration), variant);
    if harvest.add(&name, Row::Configuration(RecordKey::of_text(key.clone(), variant), Some(record))) {
        remarks.into_iter().for_each(|remark| harvest.remark(remark, &name));
        for (id, index, piece) in pieces {
            harvest.add(&name, Row::Configuration(RecordKey::Piece(id, index), Some(Record::Piece(piece))));
        }
    }
}

/// Returns the route that lists the configurations of all namespaces, also of those that nobody has created.
pub(super) fn list_route(source: &Reader<'_>) -> &'static str {
    source.either(
        "/v1/cs/configs?search=blur&dataId=&group=&tenant=*",
        "/v3/admin/cs/config/list?search=blur&namespaceId=*",
    )
}

fn list(source: &Reader<'_>, route: &str) -> Result<Vec<Listed<Name>>> {
    let names = source.either(["tenant", "group", "dataId"], ["namespaceId", "groupName", "dataId"]);
    source.list(route, PAGE, |item| {
        let [tenant, group, data_id] = names.map(|name| text(&item, name).to_owned());
        // Nacos 3 keeps copies under the empty tenant for older servers, and only shows the originals.
        let tenant = if tenant.is_empty() { source.either("", DEFAULT_NAMESPACE).to_owned() } else { tenant };
        Name { tenant, group, data_id }
    })
}

/// Reads the texts of a configuration. Without `tags`, the only variant that is read is the beta text.
fn read(source: &Reader<'_>, name: &Name, tags: Option<&[String]>) -> Result<Found<Texts>> {
    let [tenant, group, data_id] = [&name.tenant, &name.group, &name.data_id].map(|part| encoded(part));
    let query = source.either(
        format!("dataId={data_id}&group={group}&tenant={tenant}"),
        format!("dataId={data_id}&groupName={group}&namespaceId={tenant}"),
    );
    let [current, beta] = source.either(
        ["/v1/cs/configs?show=all&", "/v1/cs/configs?beta=true&"],
        ["/v3/admin/cs/config?", "/v3/admin/cs/config/beta?"],
    );
    source.find(&format!("{current}{query}"))?.try_map(|mut details| {
        if source.generation == Generation::Three && !has_right_md5(&details) {
            take_stored_text(source, &query, &mut details);
        }
        let beta = match source.find(&format!("{beta}{query}"))? {
            Found::Gone => None,
            found => Some(found.shown().and_then(|beta| {
                let addresses = beta_addresses(&beta).ok_or("Nacos names no addresses for it")?;
                pack(name, &details, Some((&beta, Rule::Addresses(&addresses))))
            })),
        };
        let beta_text = beta.iter().flatten().map(|packed| packed.configuration.content.text).next();
        let others = tags.map(|tags| variants::read(source, (name, &query), &details, beta_text, tags)).transpose()?;
        Ok(Texts { current: pack(name, &details, None), beta, others: others.unwrap_or_default() })
    })
}

/// Whether the text has the MD5 that Nacos has stored with it. Some versions have none for a beta text.
fn has_right_md5(details: &Value) -> bool {
    let md5 = text(details, "md5");
    md5.is_empty() || Text::of(text(details, "content").as_bytes()).md5.is(md5)
}

/// Replaces a text that an encryption plugin has decrypted by the stored one, which Nacos 3 shows to clients.
fn take_stored_text(source: &Reader<'_>, query: &str, details: &mut Value) {
    let Some(served) = source.glance(&format!("/v3/client/cs/config?{query}")) else { return };
    let is_stored = text(&served, "md5") == text(details, "md5") && has_right_md5(&served);
    if let Some(members) = details.as_object_mut().filter(|_| is_stored) {
        members.extend(["content", detail::ENCRYPTED_KEY].map(|name| (name.into(), member(&served, &[name]).clone())));
    }
}

/// Packs the text of a configuration with these `details`, or that of a `variant`.
fn pack(name: &Name, details: &Value, variant: Option<(&Value, Rule<'_>)>) -> Result<Packed, String> {
    let (shown, mut remarks) = (variant.map_or(details, |(shown, _)| shown), Vec::new());
    let content = member(shown, &["content"]).as_str().ok_or("Nacos shows no text")?;
    if content.len() > MAX_TEXT_BYTES {
        return Err(format!("the text has {} bytes, and nacre keeps up to {MAX_TEXT_BYTES}", content.len()));
    }
    let mut kept = BTreeMap::from(detail::PUBLISHED.map(|name| (name, text(shown, name).to_owned())));
    kept.insert(detail::TAGS, text(shown, "configTags").to_owned());
    kept.extend(variant.into_iter().flat_map(|(_, rule)| rule.details()));
    if !has_right_md5(shown) {
        // With the key, clients would try to decrypt the clear text.
        let is_decrypted = name.data_id.starts_with(ENCRYPTED);
        kept.retain(|name, _| !is_decrypted || *name != detail::ENCRYPTED_KEY);
        remarks.push(if is_decrypted { DECRYPTED } else { WRONG_MD5 });
    }
    // Nacos serves a variant with the type of its configuration.
    let kind_name = text(details, "type").trim();
    let kind = Kind::named(kind_name);
    if variant.is_none() && !kind_name.is_empty() && !kind_name.eq_ignore_ascii_case(kind.name()) {
        remarks.push(UNKNOWN_TYPE);
    }
    let (text, pieces) = Text::pack(content);
    let kept = kept.into_iter().filter(|(_, value)| !value.is_empty()).collect();
    let kept = references::marked(kept, kind, &name.data_id, content);
    let content = Content { text, kind, details: kept };
    // Only Nacos 3 has a time and a publisher for a variant, and only those of its last change.
    let own = Some(signature(shown, "modifyTime")).filter(|own| variant.is_some() && own.time_us > 0);
    let [created, modified] =
        ["createTime", "modifyTime"].map(|time| own.clone().unwrap_or_else(|| signature(details, time)));
    Ok(Packed { configuration: Configuration { content, created, modified }, pieces, remarks })
}

/// Returns the addresses of the clients that read a beta text. Nacos 3 has them in a rule, which is JSON in a text.
fn beta_addresses(beta: &Value) -> Option<String> {
    let rule: Value = serde_json::from_str(text(beta, "grayRule")).unwrap_or_default();
    [text(beta, "betaIps"), text(&rule, "expr")].into_iter().find(|list| !list.is_empty()).map(str::to_owned)
}

/// Returns the publisher, with the time in the member `time`. Nacos only remembers the last publisher.
fn signature(details: &Value, time: &str) -> Signature {
    Signature {
        time_us: member(details, &[time]).as_u64().unwrap_or_default().saturating_mul(1_000),
        user: Some(text(details, "createUser")).filter(|user| !user.is_empty()).map(Arc::from),
        address: ip_of(text(details, "createIp")).unwrap_or(Ipv4Addr::UNSPECIFIED.into()),
    }
}
