//! Checks a text and its details before they are published.

use crate::error::{Error, Result};
use crate::model::Metadata;
use crate::model::address::ip_of;
use crate::model::configuration::{Key, MAX_TEXT_BYTES, detail};

/// The size of all details of a configuration in bytes, so that they fit into its row.
const MAX_DETAILS_BYTES: usize = 48 << 10;
/// The most characters that each detail, such as the description, may have. Most of these limits are those of Nacos.
const DETAIL_CHARS: [(&str, usize); 7] = [
    (detail::APP, 128),
    (detail::DESCRIPTION, 128),
    (detail::USE, 32),
    (detail::EFFECT, 32),
    (detail::SCHEMA, 32_768),
    (detail::ENCRYPTED_KEY, 4_096),
    (detail::BETA_ADDRESSES, 8_192),
];
const MAX_TAGS: usize = 5;
const MAX_TAG_CHARS: usize = 64;

pub(crate) fn check_text(key: &Key, text: &str) -> Result<()> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(Error::Input(format!("{key} has {} bytes, but a text may have {MAX_TEXT_BYTES}", text.len())));
    }
    if text.trim().is_empty() { Err(Error::Refused("invalid content".into())) } else { Ok(()) }
}

/// Checks what comes by the routes of Nacos. A source may have more, because Nacos' own database can hold more.
pub(crate) fn check_as_nacos(details: &Metadata) -> Result<()> {
    let value = |name| details.get(name).unwrap_or_default();
    if let Some((name, max)) = DETAIL_CHARS.iter().find(|(name, max)| value(name).chars().nth(*max).is_some()) {
        return Err(Error::Refused(format!("too long {name}, over {max}")));
    }
    let Some(tags) = details.get(detail::TAGS) else { return Ok(()) };
    if tags.split(',').count() > MAX_TAGS {
        return Err(Error::Refused(format!("too much config_tags, over {MAX_TAGS}")));
    }
    if tags.split(',').any(|tag| tag.chars().nth(MAX_TAG_CHARS).is_some()) {
        return Err(Error::Refused(format!("too long tag, over {MAX_TAG_CHARS}")));
    }
    Ok(())
}

/// Checks what must hold wherever the details come from.
pub(crate) fn check_storable(details: &Metadata) -> Result<()> {
    // The marks are not the caller's doing.
    let given = details.iter().filter(|(name, _)| ![detail::ORIGIN, detail::REFERENCES].contains(name));
    if given.map(detail_bytes).sum::<usize>() > MAX_DETAILS_BYTES {
        return Err(Error::Input(format!("the details may have {MAX_DETAILS_BYTES} bytes together")));
    }
    // The key is sent in a header, and the application stands in a line of an archive.
    let has_control = |name| details.get(name).is_some_and(|value| value.contains(char::is_control));
    if has_control(detail::ENCRYPTED_KEY) || has_control(detail::APP) {
        return Err(Error::Input("appName and encryptedDataKey may have no control characters".into()));
    }
    let addresses = details.get(detail::BETA_ADDRESSES).into_iter().flat_map(|all| all.split(','));
    match addresses.map(str::trim).find(|one| !one.is_empty() && ip_of(one).is_none()) {
        Some(wrong) => Err(Error::Input(format!("betaIps must be IP addresses with commas, but it has {wrong}"))),
        None => Ok(()),
    }
}

pub(crate) fn details_bytes(details: &Metadata) -> usize {
    details.iter().map(detail_bytes).sum()
}

fn detail_bytes((name, value): (&str, &str)) -> usize {
    name.len() + value.len() + 4
}
