//! Keeps two clusters apart, even if they share their secret and one gets an address of the other.
//!
//! The *identity* of a cluster is the random number of its first Raft group. It is stored with the Raft log, so no backup
//! has it. Every request between members names it. A member that has no log yet has none. Whatever the identities are, a
//! node only deals with the nodes that it takes for members.

use hyper::header::{HeaderMap, HeaderName, HeaderValue};

use super::REQUEST_SOURCE;
use crate::cluster::members::Members;
use crate::cluster::message::{CLUSTERLESS, FOREIGN};

/// The header with the identity. In an answer, it marks a [`Rebuff`].
pub(crate) const HEADER: HeaderName = HeaderName::from_static("nacre-cluster");
/// The value of the [`HEADER`] of a node without an identity.
const NONE: HeaderValue = HeaderValue::from_static("none");

/// Why a node takes no request from another one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Rebuff {
    /// The sender has a cluster, and this node is not in it.
    Foreign,
    /// The sender names no cluster, and is not in this node's list.
    Unlisted,
    /// The sender has the data of this cluster, but is no member. It only learns the state of the Raft group.
    Outsider,
    /// The sender is an [outdated](crate::model::member::Member::is_outdated) member.
    Outdated,
}

/// Returns the value of the [`HEADER`] for this node.
pub(crate) fn header(members: &Members) -> HeaderValue {
    members.identity().map_or(NONE, HeaderValue::from)
}

/// Returns the value of the [`HEADER`] in a rebuff, which doesn't give the identity away.
pub(crate) fn rebuff_header(members: &Members) -> HeaderValue {
    if members.identity().is_some() { HeaderValue::from_static("other") } else { NONE }
}

/// Returns the status under which this node passes on an answer, if that is a rebuff.
pub(super) fn rebuff_status(status: u16, headers: &HeaderMap) -> Option<u16> {
    let is_clusterless = *headers.get(HEADER)? == NONE && status == FOREIGN;
    Some(if is_clusterless { CLUSTERLESS } else { status })
}

/// Decides about a request for `path`. Those of clients and of Nacos nodes always pass.
#[inline]
pub(crate) fn check(members: &Members, path: &str, headers: &HeaderMap) -> Result<(), Rebuff> {
    // For the few headers of a client, comparing their names is cheaper than hashing this one.
    let name = headers.keys().find(|name| **name == REQUEST_SOURCE);
    let Some(source) = name.and_then(|name| headers.get(name)) else { return Ok(()) };
    // An outdated member may still report, because that is how it says that it has been upgraded.
    if !path.ends_with(super::request::REPORT) && source.to_str().is_ok_and(|source| members.is_outdated(source)) {
        return Err(Rebuff::Outdated);
    }
    let is_of_nacre = headers.contains_key(HEADER) || path.ends_with(super::request::SYNC);
    if !is_of_nacre || path.ends_with(super::pulse::READINESS) {
        return Ok(());
    }
    let theirs = headers.get(HEADER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let is_member = source.to_str().is_ok_and(|source| members.state(source).is_some());
    match (members.identity(), theirs) {
        (Some(own), Some(theirs)) if own != theirs => Err(Rebuff::Foreign),
        _ if is_member => Ok(()),
        (Some(_), Some(_)) => Err(Rebuff::Outsider),
        (None, Some(_)) => Err(Rebuff::Foreign),
        (_, None) => Err(Rebuff::Unlisted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::member::Member;

    #[test]
    fn a_sender_must_be_a_member_and_of_no_other_cluster() {
        let members = Members::new(Member::new("own", 1), [Member::new("listed", 1)], 3);
        for (own, theirs, source, expected) in [
            (Some(7), Some("7"), "listed:1", Ok(())),
            (Some(7), Some("7"), "other:1", Err(Rebuff::Outsider)),
            (Some(7), Some("8"), "listed:1", Err(Rebuff::Foreign)),
            (Some(7), Some("none"), "listed:1", Ok(())),
            (Some(7), Some("none"), "other:1", Err(Rebuff::Unlisted)),
            (Some(7), None, "listed:1", Ok(())),
            (Some(7), None, "other:1", Err(Rebuff::Unlisted)),
            (None, Some("8"), "listed:1", Ok(())),
            (None, Some("8"), "other:1", Err(Rebuff::Foreign)),
        ] {
            members.set_identity(own);
            let mut headers = HeaderMap::from_iter([(REQUEST_SOURCE, HeaderValue::from_static(source))]);
            headers.extend(theirs.map(|theirs| (HEADER, HeaderValue::from_static(theirs))));
            assert_eq!(
                check(&members, "/nacos/v1/core/cluster/sync", &headers),
                expected,
                "{own:?} {theirs:?} {source}"
            );
        }
    }
}
