//! Reads the settings of an HTTP check, both for the check itself and for the request that stores them.

use hyper::StatusCode;
use hyper::header::{CONTENT_LENGTH, HeaderName, HeaderValue, TRANSFER_ENCODING};

use crate::model::HealthChecker;

/// The headers that announce a body, which a check doesn't have.
const RESERVED: [HeaderName; 2] = [CONTENT_LENGTH, TRANSFER_ENCODING];

/// Fails with the reason if a check can't follow these settings. A header is named by its number, because any part of
/// it may be a secret.
pub(crate) fn check_settings(checker: &HealthChecker) -> Result<(), String> {
    let &HealthChecker::Http { ref headers, expected_code, .. } = checker else { return Ok(()) };
    if let Some(index) = headers_of(headers).position(|header| header.is_none()) {
        let rule = "have the form name:value|name:value, and can't be Content-Length or Transfer-Encoding";
        return Err(format!("header {} of the health check is invalid; headers {rule}", index + 1));
    }
    if expected_code != 0 && final_status(expected_code).is_none() {
        return Err(format!("expectedResponseCode must be from 200 to 599, and not {expected_code}"));
    }
    Ok(())
}

/// Returns the status with this number, if an answer can have it.
pub(crate) fn final_status(code: i32) -> Option<StatusCode> {
    let code = u16::try_from(code).ok().filter(|code| (200..600).contains(code))?;
    StatusCode::from_u16(code).ok()
}

/// Reads headers of the form `name:value|name:value`. One that can't be sent is `None`.
pub(crate) fn headers_of(pairs: &str) -> impl Iterator<Item = Option<(HeaderName, HeaderValue)>> {
    pairs.split('|').filter(|pair| !pair.trim().is_empty()).map(|pair| {
        let (name, value) = pair.split_once(':')?;
        let name = HeaderName::from_bytes(name.trim().as_bytes()).ok().filter(|name| !RESERVED.contains(name))?;
        Some((name, HeaderValue::from_str(value.trim()).ok()?))
    })
}
