//! Answers requests to Nacos' configuration service, which nacre doesn't have (`spec/grpc.md` 8).
//!
//! Applications with the Java framework Dubbo 3 also use the registry to store configurations. They only start if they
//! get plausible answers: that there is no configuration, and that none can be stored.

use std::collections::BTreeMap;

use super::payload::Payload;
use super::requests::{Call, FAILED};
use crate::wire::grpc::{done, failure, success};

/// The error code of Nacos for a configuration that doesn't exist.
const NOT_FOUND: u16 = 300;

/// Returns the answer to a request of the type `kind`, or `None` if this is no request to the configuration service.
pub(super) fn answer(kind: &str, call: &Call<'_>) -> Option<Payload> {
    let request_id = &call.request.request_id;
    let json = match kind {
        "ConfigQueryRequest" => failure(request_id, FAILED, NOT_FOUND, "config data not exist"),
        "ConfigBatchListenRequest" => {
            let nothing_changed: BTreeMap<&str, [&str; 0]> = BTreeMap::from([("changedConfigs", [])]);
            success(request_id, nothing_changed)
        }
        "ConfigPublishRequest" => failure(request_id, FAILED, FAILED, "nacre has no configuration service"),
        "ConfigRemoveRequest" => done(request_id),
        _ => return None,
    };
    Some(Payload::new(call.answer_kind, json))
}
