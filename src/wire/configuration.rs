//! Reads and prints the forms of configurations in the HTTP APIs (`spec/config-service.md` 3 and 7,
//! `spec/config-service-2x.md` 4 and 6).

pub(crate) mod admin;
pub(crate) mod limits;
pub(crate) mod rule;

use core::net::IpAddr;
use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::lenient::Lenient;
use crate::error::{Error, Result};
use crate::model::configuration::{Configuration, Content, IllegalName, Key, Kind, Operation, Revision, detail};

/// Ends an entry in the list of a listener.
const ENTRY_END: char = '\u{1}';
/// Separates the parts of an entry.
const PART_END: char = '\u{2}';

/// The version of Nacos whose form an answer has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Api {
    V1,
    V2,
    V3,
}

impl From<IllegalName> for Error {
    /// The classes give the statuses of Nacos 1.4.
    fn from(name: IllegalName) -> Self {
        match name {
            IllegalName::Tenant(text) => Self::Input(text),
            IllegalName::Other(text) => Self::Refused(text),
        }
    }
}

/// Splits the list of a listener into entries of tenant, group, data id and MD5. An entry without its end is left out.
pub(crate) fn listened(list: &str) -> impl Iterator<Item = Result<[&str; 4]>> {
    list.split_inclusive(ENTRY_END).filter_map(|entry| entry.strip_suffix(ENTRY_END)).map(|entry| {
        match *entry.splitn(5, PART_END).collect::<Vec<_>>() {
            [data_id, group, md5] => Ok(["", group, data_id, md5]),
            [data_id, group, md5, tenant] => Ok([tenant, group, data_id, md5]),
            _ => Err(malformed_listener()),
        }
    })
}

pub(crate) fn malformed_listener() -> Error {
    Error::Input("invalid probeModify".into())
}

/// Prints the keys that have changed for a listener. Each has the tenant in the listener's spelling.
pub(crate) fn changed<'k>(keys: impl Iterator<Item = (&'k str, &'k Key)>) -> String {
    let mut list = String::new();
    for (tenant, key) in keys {
        let parts = [key.data_id(), key.group(), tenant].into_iter().filter(|part| !part.is_empty());
        list.push_str(&parts.collect::<Vec<_>>().join(PART_END.encode_utf8(&mut [0])));
        list.push(ENTRY_END);
    }
    form_urlencoded::byte_serialize(list.as_bytes()).collect()
}

/// The fields that all forms of a configuration begin with.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Summary<'a> {
    id: String,
    data_id: &'a str,
    group: &'a str,
    content: Option<String>,
    md5: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    encrypted_data_key: Option<Option<&'a str>>,
    tenant: &'a str,
    app_name: &'a str,
    #[serde(rename = "type")]
    kind: Option<&'static str>,
}

impl<'a> Summary<'a> {
    /// Returns an item of a search.
    pub(crate) fn of(api: Api, key: &'a Key, configuration: &'a Configuration, text: Option<String>) -> Self {
        let content = &configuration.content;
        let encrypted_key = text.as_ref().map(|_| content.detail(detail::ENCRYPTED_KEY).unwrap_or_default());
        Self {
            id: key.id().to_string(),
            data_id: key.data_id(),
            group: key.group(),
            content: text,
            md5: None,
            // Nacos 1.4 has no such field, but whoever copies an encrypted text needs it.
            encrypted_data_key: Some(encrypted_key)
                .filter(|key| api == Api::V2 || key.is_some_and(|key| !key.is_empty())),
            tenant: key.tenant(),
            app_name: content.detail(detail::APP).unwrap_or_default(),
            kind: Some(content.kind.name()),
        }
    }

    /// Leaves out the type, as Nacos 1.4 does in a blurred search and for a beta text.
    pub(crate) fn untyped(self) -> Self {
        Self { kind: None, ..self }
    }
}

/// The author, the times and the details of a configuration. As in Nacos, its "creator" is the last author.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct About<'a> {
    create_time: u64,
    modify_time: u64,
    create_user: Option<&'a str>,
    create_ip: IpAddr,
    desc: Option<&'a str>,
    r#use: Option<&'a str>,
    effect: Option<&'a str>,
    schema: Option<&'a str>,
    config_tags: Option<&'a str>,
}

impl<'a> About<'a> {
    fn of(Configuration { content, created, modified }: &'a Configuration) -> Self {
        Self {
            create_time: created.time_ms(),
            modify_time: modified.time_ms(),
            create_user: modified.user.as_deref(),
            create_ip: modified.address,
            desc: content.detail(detail::DESCRIPTION),
            r#use: content.detail(detail::USE),
            effect: content.detail(detail::EFFECT),
            schema: content.detail(detail::SCHEMA),
            config_tags: content.detail(detail::TAGS),
        }
    }
}

/// Returns everything about a configuration, in the form of Nacos 1.4 or 2.x.
pub(crate) fn details<'a>(
    api: Api,
    key: &'a Key,
    configuration: &'a Configuration,
    text: String,
) -> impl Serialize + 'a {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Details<'a> {
        #[serde(flatten)]
        summary: Summary<'a>,
        #[serde(flatten)]
        about: About<'a>,
    }
    let content = &configuration.content;
    // Nacos 1.4 doesn't know TOML, and its recorded answer calls such a text plain.
    let kind = if api == Api::V1 && content.kind == Kind::Toml { Kind::Text } else { content.kind };
    let summary = Summary::of(api, key, configuration, Some(text));
    Details {
        summary: Summary { md5: Some(content.text.md5.hex()), kind: Some(kind.name()), ..summary },
        about: About::of(configuration),
    }
}

/// Returns the type, the author, the times and the details of a configuration.
pub(crate) fn catalog(configuration: &Configuration) -> impl Serialize + '_ {
    #[derive(Serialize)]
    struct Catalog<'a> {
        r#type: &'static str,
        #[serde(flatten)]
        about: About<'a>,
    }
    Catalog { r#type: configuration.content.kind.name(), about: About::of(configuration) }
}

/// Returns a beta text with its addresses.
pub(crate) fn beta<'a>(api: Api, key: &'a Key, beta: &'a Configuration, text: String) -> impl Serialize + 'a {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Beta<'a> {
        #[serde(flatten)]
        summary: Summary<'a>,
        beta_ips: Option<&'a str>,
    }
    let summary = Summary::of(api, key, beta, Some(text)).untyped();
    Beta { summary, beta_ips: beta.content.detail(detail::BETA_ADDRESSES) }
}

/// Returns an item in the list of all configurations of a namespace.
pub(crate) fn listed<'a>(key: &'a Key, configuration: &'a Configuration) -> impl Serialize + 'a {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Listed<'a> {
        #[serde(flatten)]
        summary: Summary<'a>,
        last_modified: u64,
    }
    Listed { summary: Summary::of(Api::V2, key, configuration, None), last_modified: configuration.modified.time_ms() }
}

/// An entry of the history.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistoryEntry<'a> {
    id: String,
    last_id: i8,
    data_id: &'a str,
    group: &'a str,
    tenant: &'a str,
    app_name: &'a str,
    md5: Option<String>,
    content: Option<String>,
    src_ip: IpAddr,
    src_user: Option<&'a str>,
    op_type: &'static str,
    created_time: String,
    last_modified_time: String,
    #[serde(flatten)]
    since_2x: Option<HistorySince2x<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HistorySince2x<'a> {
    publish_type: &'static str,
    gray_name: &'a str,
    ext_info: String,
    encrypted_data_key: Option<&'a str>,
}

impl<'a> HistorySince2x<'a> {
    fn of(content: &'a Content, has_text: bool) -> Self {
        let mut more = json!({"type": content.kind.name()});
        let columns = [("c_desc", detail::DESCRIPTION), ("c_use", detail::USE), ("c_schema", detail::SCHEMA)];
        let columns = columns.into_iter().chain([detail::TAGS, detail::EFFECT].map(|name| (name, name)));
        if let Some(fields) = more.as_object_mut().filter(|_| has_text) {
            fields.extend(columns.filter_map(|(column, name)| Some((column.into(), content.detail(name)?.into()))));
        }
        if let Some((fields, rule)) = more.as_object_mut().zip(content.rule()) {
            fields.extend([("gray_name".into(), rule.name().into()), ("gray_rule".into(), rule::print(rule).into())]);
        }
        Self {
            publish_type: if content.variant().is_some() { "gray" } else { "formal" },
            gray_name: content.variant().unwrap_or_default(),
            ext_info: more.to_string(),
            encrypted_data_key: has_text.then(|| content.detail(detail::ENCRYPTED_KEY).unwrap_or_default()),
        }
    }
}

/// Returns the name of an operation. The blanks come from a column of fixed width in Nacos' database.
fn op_type(operation: Operation) -> &'static str {
    match operation {
        Operation::Create => "I         ",
        Operation::Update => "U         ",
        Operation::Remove => "D         ",
    }
}

impl<'a> HistoryEntry<'a> {
    /// Returns the entry with this `number`. An item of a list has no `text`. `time` is the printed time of the change.
    pub(crate) fn of(
        api: Api,
        key: &'a Key,
        (number, revision): (u64, &'a Revision),
        text: Option<String>,
        time: String,
    ) -> Self {
        let Revision { operation, content, by } = revision;
        let since_2x = (api == Api::V2).then(|| HistorySince2x::of(content, text.is_some()));
        Self {
            id: number.to_string(),
            last_id: -1,
            data_id: key.data_id(),
            group: key.group(),
            tenant: key.tenant(),
            app_name: content.detail(detail::APP).unwrap_or_default(),
            md5: text.as_ref().map(|_| content.text.md5.hex()),
            content: text,
            src_ip: by.address,
            src_user: by.user.as_deref(),
            op_type: op_type(*operation),
            created_time: time.clone(),
            last_modified_time: time,
            since_2x,
        }
    }
}

/// A configuration to copy, named by its number, with the names that differ in the copy.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Original {
    #[serde(rename = "cfgId")]
    pub(crate) id: u64,
    pub(crate) group: Option<String>,
    pub(crate) data_id: Option<String>,
}

/// Reads the body of a request to clone. Nacos 3 has other names for its fields.
pub(crate) fn originals(body: &[u8]) -> Result<Vec<Original>> {
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "camelCase", default)]
    struct Item<'a> {
        #[serde(borrow, alias = "configId")]
        cfg_id: Lenient<Cow<'a, str>>,
        #[serde(alias = "targetGroupName")]
        group: Lenient<String>,
        #[serde(alias = "targetDataId")]
        data_id: Lenient<String>,
    }
    super::bounds::count_values(body)?;
    let malformed = || {
        let fields = "cfgId, group and dataId, or with configId, targetGroupName and targetDataId";
        Error::Input(format!("the body must be a JSON array of objects with {fields}"))
    };
    let items: Vec<Option<Item<'_>>> = serde_json::from_slice(body).map_err(|_| malformed())?;
    let read = |item: Item<'_>| {
        Some(Original { id: item.cfg_id.0?.parse().ok()?, group: item.group.0, data_id: item.data_id.0 })
    };
    items.into_iter().flatten().map(|item| read(item).ok_or_else(malformed)).collect()
}
