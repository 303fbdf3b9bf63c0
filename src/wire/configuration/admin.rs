//! Prints configurations and their history in the forms of `/v3/admin/cs` (`spec/config-service-2x.md` 7).

use core::net::IpAddr;

use serde::Serialize;
use serde_json::Value;

use super::{HistorySince2x, op_type, rule};
use crate::model::configuration::{Configuration, Content, Key, Revision, detail};

/// The fields that all forms begin with. Alone, they are an item of a list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Basic<'a> {
    id: Value,
    namespace_id: &'a str,
    group_name: &'a str,
    data_id: &'a str,
    md5: String,
    #[serde(rename = "type")]
    kind: &'static str,
    app_name: &'a str,
    create_time: u64,
    modify_time: u64,
    desc: Option<&'a str>,
    config_tags: Option<&'a str>,
}

impl<'a> Basic<'a> {
    pub(crate) fn of(key: &'a Key, Configuration { content, created, modified }: &'a Configuration) -> Self {
        Self::new(key.id(), key, content, (created.time_ms(), modified.time_ms()))
    }

    fn new(id: u64, key: &'a Key, content: &'a Content, (create_time, modify_time): (u64, u64)) -> Self {
        Self {
            id: id.to_string().into(),
            namespace_id: key.namespace(),
            group_name: key.group(),
            data_id: key.data_id(),
            md5: content.text.md5.hex(),
            kind: content.kind.name(),
            app_name: content.detail(detail::APP).unwrap_or_default(),
            create_time,
            modify_time,
            desc: content.detail(detail::DESCRIPTION),
            config_tags: content.detail(detail::TAGS),
        }
    }
}

/// Everything about a configuration.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Details<'a> {
    #[serde(flatten)]
    basic: Basic<'a>,
    content: String,
    encrypted_data_key: &'a str,
    create_user: Option<&'a str>,
    create_ip: IpAddr,
}

pub(crate) fn details<'a>(key: &'a Key, configuration: &'a Configuration, text: String) -> Details<'a> {
    let Configuration { content, modified, .. } = configuration;
    Details {
        basic: Basic::of(key, configuration),
        content: text,
        encrypted_data_key: content.detail(detail::ENCRYPTED_KEY).unwrap_or_default(),
        // Despite their names, these two fields describe the latest change in Nacos.
        create_user: modified.user.as_deref(),
        create_ip: modified.address,
    }
}

/// Returns a variant. Its rule is JSON inside a string.
pub(crate) fn variant<'a>(key: &'a Key, variant: &'a Configuration, text: String) -> impl Serialize + 'a {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Gray<'a> {
        #[serde(flatten)]
        details: Details<'a>,
        gray_name: Option<&'a str>,
        gray_rule: Option<String>,
    }
    let (gray_name, gray_rule) = (variant.content.variant(), variant.content.rule().map(rule::print));
    Gray { details: details(key, variant, text), gray_name, gray_rule }
}

/// An entry of the history.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistoryEntry<'a> {
    #[serde(flatten)]
    basic: Basic<'a>,
    src_ip: IpAddr,
    src_user: Option<&'a str>,
    op_type: &'static str,
    #[serde(flatten)]
    since_2x: HistorySince2x<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<String>,
}

impl<'a> HistoryEntry<'a> {
    /// Returns the entry with this `number`. An item of a list has no `text`.
    pub(crate) fn of(key: &'a Key, (number, revision): (u64, &'a Revision), text: Option<String>) -> Self {
        let Revision { operation, content, by } = revision;
        Self {
            basic: Basic::new(number, key, content, (by.time_ms(), by.time_ms())),
            src_ip: by.address,
            src_user: by.user.as_deref(),
            op_type: op_type(*operation),
            since_2x: HistorySince2x::of(content, text.is_some()),
            content: text,
        }
    }

    /// Returns the same entry with `number` as a JSON number, where Nacos has a string.
    pub(crate) fn with_numeric_id(self, number: u64) -> Self {
        Self { basic: Basic { id: number.into(), ..self.basic }, ..self }
    }
}
