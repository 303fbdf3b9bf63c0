//! Reads request parameters in the same way as Spring, the web framework of Nacos.
//!
//! Most handlers of Nacos look up a parameter by its name, and treat an empty one as missing. Other handlers declare
//! their parameters as arguments of a Java method, and Spring converts them before the method runs. This module is for
//! such parameters. An empty one counts as present, texts are not trimmed, and errors have a different message and
//! status (`spec/service-api.md` 2.1, 4).

use crate::error::{Error, Result};
use crate::http::call::{Call, RequestedService, missing};
use crate::wire::number::switch_word;

/// Returns the error for a parameter whose text can't be converted to the Java type `kind`.
fn malformed(name: &str, kind: &str, text: &str) -> Error {
    Error::Refused(format!("Failed to convert value of type 'String' to '{kind}' for '{name}': \"{text}\""))
}

/// Reads a text parameter that must be present but may be empty.
pub(in crate::http) fn text<'c>(call: &'c Call<'_>, name: &str) -> Result<&'c str> {
    call.params.raw(name).ok_or_else(|| missing(name, "String"))
}

/// Reads a 32-bit integer parameter that must be present.
pub(in crate::http) fn integer(call: &Call<'_>, name: &str) -> Result<i32> {
    let text = call.params.raw(name).ok_or_else(|| missing(name, "int"))?;
    text.trim().parse().map_err(|_| malformed(name, "int", text))
}

/// Reads a boolean parameter, or returns `None` if it is missing. Like Spring, this accepts eight words, such as
/// `true`, `on`, `yes` and `1`.
pub(in crate::http) fn boolean(call: &Call<'_>, name: &str) -> Result<Option<bool>> {
    let Some(text) = call.params.raw(name) else { return Ok(None) };
    switch_word(text.trim()).map(Some).ok_or_else(|| malformed(name, "boolean", text))
}

/// Reads the name of the service in the request. An empty name is accepted here. The handler then answers that the
/// service doesn't exist.
pub(in crate::http) fn service<'c>(call: &'c Call<'_>) -> Result<RequestedService<'c>> {
    let params = &call.params;
    if params.given("serviceName").or_else(|| params.given("dom")).is_some() {
        return call.service_unchecked();
    }
    let sent = params.raw("serviceName").or_else(|| params.raw("dom"));
    let name = sent.ok_or_else(|| missing("serviceName", "String"))?;
    Ok(RequestedService { namespace: call.namespace(), name: name.into() })
}
