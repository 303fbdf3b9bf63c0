//! Reads the settings of an HTTP check, both for the check itself and for the request that stores them.

use crate::model::HealthChecker;

/// The headers that announce a body, which a check doesn't have.
const RESERVED: [&str; 2] = ["content-length", "transfer-encoding"];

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
pub(crate) fn final_status(code: i32) -> Option<u16> {
    u16::try_from(code).ok().filter(|code| (200..600).contains(code))
}

/// Reads headers of the form `name:value|name:value`. One that can't be sent is `None`.
pub(crate) fn headers_of(pairs: &str) -> impl Iterator<Item = Option<(&str, &str)>> {
    pairs.split('|').filter(|pair| !pair.trim().is_empty()).map(|pair| {
        let (name, value) = pair.split_once(':').map(|(name, value)| (name.trim(), value.trim()))?;
        let is_token =
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`~".contains(c));
        let is_text = !value.chars().any(|c| c.is_ascii_control() && c != '\t');
        let is_reserved = RESERVED.iter().any(|reserved| reserved.eq_ignore_ascii_case(name));
        if is_token && is_text && !is_reserved { Some((name, value)) } else { None }
    })
}
