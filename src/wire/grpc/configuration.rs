//! Reads and prints the gRPC messages about configurations (`spec/config-service-2x.md` 1).

use serde::{Deserialize, Serialize};

use super::{server_request, success};
use crate::error::Result;
use crate::model::Metadata;
use crate::model::configuration::variant::Rule;
use crate::model::configuration::{Configuration, Key, detail};
use crate::wire::configuration::rule;
use crate::wire::json::{self, Fields};
use crate::wire::lenient::{self, Lenient, or_default};

/// A request about configurations. It has the fields of all four types.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Request {
    #[serde(deserialize_with = "or_default")]
    pub(crate) tenant: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) group: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) data_id: String,
    #[serde(deserialize_with = "or_default")]
    tag: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) content: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) cas_md5: String,
    addition_map: Option<std::collections::BTreeMap<String, Lenient<String>>>,
    listen: Lenient<bool>,
    pub(crate) config_listen_contexts: Option<Vec<Listened>>,
}

/// A configuration that a client listens to, with the MD5 of the text that the client has.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Listened {
    #[serde(deserialize_with = "or_default")]
    pub(crate) tenant: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) group: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) data_id: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) md5: String,
}

impl Request {
    /// Reads a request. Returns `None` if the text is not a JSON object or if a field has the wrong type.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        lenient::object(std::str::from_utf8(text).ok()?)
    }

    /// Whether the client begins to listen, or stops.
    pub(crate) fn listens(&self) -> bool {
        self.listen.0.unwrap_or(true)
    }

    /// Returns a value of `additionMap`. Clients also send those that they don't use, so a blank one counts as missing.
    pub(crate) fn addition(&self, name: &str) -> Option<&str> {
        self.addition_map.as_ref()?.get(name)?.0.as_deref().filter(|value| !value.trim().is_empty())
    }

    /// Returns the details of a publication, with the rule if it is a variant.
    pub(crate) fn details(&self) -> Result<Metadata> {
        let named = detail::PUBLISHED.into_iter().filter_map(|name| Some((name, self.addition(name)?.to_owned())));
        Ok(named.chain(rule::read(|name| self.addition(name))?.into_iter().flat_map(Rule::details)).collect())
    }

    /// Returns the tag of a query or a removal.
    pub(crate) fn tag(&self) -> Option<&str> {
        Some(self.tag.trim()).filter(|tag| !tag.is_empty())
    }
}

/// What the answer to a query says beside the text. It never has a `tag`, which some clients can't read.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Queried<'a> {
    encrypted_data_key: &'a str,
    content_type: &'static str,
    md5: String,
    last_modified: u64,
    beta: bool,
}

impl<'a> Queried<'a> {
    pub(crate) fn of(configuration: &'a Configuration) -> Self {
        let content = &configuration.content;
        Self {
            encrypted_data_key: content.detail(detail::ENCRYPTED_KEY).unwrap_or_default(),
            content_type: content.kind.name(),
            md5: content.text.md5.hex(),
            last_modified: configuration.modified.time_ms(),
            beta: content.detail(detail::BETA_ADDRESSES).is_some(),
        }
    }
}

/// Returns the answer to a query up to the value of its last field, which is the text.
pub(crate) fn before_text(request_id: &str, configuration: &Configuration) -> Vec<u8> {
    open_content(success(request_id, Queried::of(configuration)))
}

/// Like [`before_text`], but for the HTTP API of Nacos 3.x, which also prints the fields that are null.
pub(crate) fn before_text_over_http(configuration: &Configuration) -> Vec<u8> {
    let mut object =
        br#"{"resultCode":200,"errorCode":0,"success":true,"message":null,"requestId":null,"tag":null,"#.to_vec();
    object.extend(json::to_vec(&Queried::of(configuration)).into_iter().skip(1));
    open_content(object)
}

fn open_content(mut object: Vec<u8>) -> Vec<u8> {
    object.pop();
    object.extend_from_slice(br#","content":"#);
    object
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Named<'a> {
    data_id: &'a str,
    group: &'a str,
    tenant: &'a str,
}

fn named<'a>((tenant, key): (&'a str, &'a Key)) -> Named<'a> {
    Named { data_id: key.data_id(), group: key.group(), tenant }
}

/// Returns the answer to a listener. Each key has the tenant in the listener's spelling.
pub(crate) fn changed<'k>(request_id: &str, keys: impl Iterator<Item = (&'k str, &'k Key)>) -> Vec<u8> {
    success(request_id, Fields([("changedConfigs", keys.map(named).collect::<Vec<_>>())]))
}

/// Returns the request that tells a listener of a change.
pub(crate) fn notification(request_id: &str, tenant: &str, key: &Key) -> Vec<u8> {
    server_request(request_id, "config", named((tenant, key)))
}
