//! Names the imported rows by which an operator has kept an instance from callers or changed it.
//!
//! A backup may be from the middle of a deploy that has long ended, and nothing else would tell.

use crate::error::one_line;
use crate::model::address::with_port;
use crate::model::overrides::{Field, Value};
use crate::model::parts::State;
use crate::model::{Row, ServiceKey};

/// Returns the line for a maintenance, an override or an instance that is offline.
pub(super) fn describe(row: &Row) -> Option<String> {
    let of = |service: &ServiceKey| format!("{}/{}", service.namespace, service.name);
    let line = match row {
        Row::Maintenance(key, Some(maintenance)) => {
            let reason =
                if maintenance.reason.is_empty() { String::new() } else { format!(" ({})", maintenance.reason) };
            let (endpoint, service) = (&key.endpoint, of(&key.service));
            format!("{endpoint} of {service} is under maintenance{reason}, and stays offline until `nacre online`")
        }
        Row::Instance(key, Some(instance)) if instance.state() != Some(State::Ended) => {
            let fields: Vec<_> = instance.overridden().iter().map(|(field, value, _)| setting(field, value)).collect();
            let state = match (instance.enabled, fields.is_empty()) {
                (true, true) => return None,
                (true, false) => format!("has the override {}", fields.join(", ")),
                (false, true) => "is offline until `nacre online` or its next registration".to_owned(),
                (false, false) => format!("is offline until `nacre online`, with the override {}", fields.join(", ")),
            };
            format!("{} of {} {state}", with_port(&key.ip, key.port), of(&key.service))
        }
        _ => return None,
    };
    Some(one_line(&line))
}

/// Leaves out the values of metadata, which may be long or secret.
fn setting(field: &Field, value: &Value) -> String {
    match (field, value) {
        (Field::Weight, Value::Number(weight)) => format!("weight={weight}"),
        (Field::Enabled, Value::Flag(flag)) => format!("enabled={flag}"),
        (Field::Healthy, Value::Flag(flag)) => format!("healthy={flag}"),
        (Field::Key(key), _) => format!("metadata.{key}"),
        _ => "app".to_owned(),
    }
}
