//! Reads as much of a request as the node needs to admit it, and measures the rest without decoding it.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::Request;
use crate::error::{Error, Result};
use crate::model::MAX_ROW_BYTES;
use crate::wire::bounds::{VALUE_BYTES, check_row_text, count_values};
use crate::wire::lenient::{self, Lenient};

/// The maximum length of the id, the type and all names of a request together, in bytes. Answers repeat them.
const MAX_NAMES_BYTES: usize = MAX_ROW_BYTES;
/// The largest number of instances in a batch. The changes of other clients wait while a batch is stored.
const MAX_BATCH: usize = 5_000;
/// The largest size of a batch in bytes, if each instance repeats the names of its service and its application.
const MAX_BATCH_BYTES: usize = 16 << 20;
/// The memory that an instance takes on its way to the store, without its texts, in bytes.
const INSTANCE_BYTES: usize = 1024;

/// What is known about a request before it is decoded.
#[derive(Debug)]
pub(crate) struct Head {
    /// A request that has only the id, the type and the names of the service.
    pub(crate) request: Request,
    text_bytes: usize,
    values: usize,
    instances: usize,
}

type Text<'a> = Lenient<Cow<'a, str>>;

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Fields<'a> {
    #[serde(borrow)]
    request_id: Text<'a>,
    r#type: Text<'a>,
    namespace: Text<'a>,
    group_name: Text<'a>,
    service_name: Text<'a>,
    cluster: Text<'a>,
    clusters: Text<'a>,
    instance: Option<&'a RawValue>,
    instances: Option<Vec<&'a RawValue>>,
    labels: Option<&'a RawValue>,
}

impl Head {
    /// Reads the head of a request. Returns `None` if the text is unreadable, and an error if it exceeds a limit.
    pub(crate) fn read(text: &[u8]) -> Result<Option<Self>> {
        let values = count_values(text)?;
        let Some(fields) = str::from_utf8(text).ok().and_then(lenient::object::<Fields<'_>>) else { return Ok(None) };
        let Fields { request_id, r#type, namespace, group_name, service_name, cluster, clusters, .. } = fields;
        let instances = fields.instances.unwrap_or_default();
        for instance in instances.iter().chain(&fields.instance) {
            check_row_text("an instance", instance.get().as_bytes())?;
        }
        check_row_text("a set of labels", fields.labels.map_or("", RawValue::get).as_bytes())?;
        let names = [&request_id, &r#type, &namespace, &group_name, &service_name, &cluster, &clusters];
        if names.iter().filter_map(|name| name.0.as_deref()).map(str::len).sum::<usize>() > MAX_NAMES_BYTES {
            return Err(Error::Input(format!("the id and the names may have {MAX_NAMES_BYTES} bytes together")));
        }
        let owned = |name: Text<'_>| name.0.map(Cow::into_owned).unwrap_or_default();
        let (request_id, action, namespace) = (owned(request_id), owned(r#type), owned(namespace));
        let (group_name, service_name) = (owned(group_name), owned(service_name));
        let request = Request { request_id, action, namespace, group_name, service_name, ..Request::default() };
        Ok(Some(Self { request, text_bytes: text.len(), values, instances: instances.len() }))
    }

    /// Estimates the memory in bytes that the decoded request takes until it is stored. `app` is the name of the
    /// client's application. Fails if the request is a batch that is too large.
    pub(crate) fn decoded_bytes(&self, app: &str) -> Result<usize> {
        if self.instances > MAX_BATCH {
            return Err(Error::Input(format!("a batch may have {MAX_BATCH} instances")));
        }
        let Request { namespace, group_name, service_name, .. } = &self.request;
        let repeated = namespace.len() + group_name.len() + service_name.len() + app.len();
        let instances = self.instances.max(1);
        let stored = self.text_bytes + instances * repeated;
        if stored > MAX_BATCH_BYTES {
            return Err(Error::Input(format!("a batch may have {MAX_BATCH_BYTES} bytes with its names")));
        }
        // The connection keeps a copy of the texts until the registration has taken effect.
        Ok(stored + self.text_bytes + self.values * VALUE_BYTES + instances * INSTANCE_BYTES)
    }
}
