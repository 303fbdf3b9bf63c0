//! Says which names services and clusters may have.
//!
//! Nacos 1.x allows few characters in the name of a service. Nacos 2.x allows nearly all, and Dubbo makes use of that,
//! as in `consumers:shop.Api$Orders:1.0:*`. A name that only Nacos 2.x allows is called *wide*. The registry takes both
//! kinds. Both versions of Nacos have the same rule for the names of clusters.

use crate::error::{Error, Result};
use crate::model::GROUP_SEPARATOR;

/// Whether Nacos 1.x allows this grouped name (`group@@name`). The allowed characters are `[0-9a-zA-Z@.:_-]`
/// (`spec/instance-api.md` 1.3).
pub(crate) fn is_service_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"@.:_-".contains(&b))
}

/// Whether the registry takes a service with this grouped name. White space and control characters could forge lines
/// of a log. In a group, `*` stands for all groups, and `/` separates the parts of a permission.
pub(crate) fn is_storable_name(name: &str) -> bool {
    let is_visible = |char: char| !char.is_whitespace() && !char.is_control();
    let has_clear_group = || name.split_once(GROUP_SEPARATOR).is_some_and(|(group, _)| !group.contains(['*', '/']));
    is_service_name(name) || (name.chars().all(is_visible) && has_clear_group())
}

/// Returns the error of Nacos 1.x unless the registry takes a service with this grouped name.
pub(crate) fn check_storable_name(name: &str) -> Result<()> {
    if is_storable_name(name) { Ok(()) } else { check_service_name(name) }
}

/// Whether a cluster may have this name. The allowed characters are `[0-9a-zA-Z-]` (`spec/instance-api.md` 1.3).
pub(crate) fn is_cluster_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
}

/// Returns an error that names the allowed characters if Nacos 1.x refuses this grouped name (`group@@name`).
pub(crate) fn check_service_name(name: &str) -> Result<()> {
    if is_service_name(name) {
        return Ok(());
    }
    let rule = "dom name can only have these characters: 0-9a-zA-Z-._:, current:";
    Err(Error::Input(format!("{rule} {name}")))
}

/// Returns an error that names the allowed characters if a cluster can't have this name.
pub(crate) fn check_cluster_name(name: &str) -> Result<()> {
    if is_cluster_name(name) {
        return Ok(());
    }
    let rule = "cluster name can only have these characters: 0-9a-zA-Z-, current:";
    Err(Error::Input(format!("{rule} {name}")))
}
