//! Recognizes requests that come from members of the cluster (`spec/distro.md` 15). Nacos has no such check: it trusts
//! everybody who can reach its port.
//!
//! With each request, members send the *server identity*, a secret header that all of them share. Without
//! authentication and an identity, the connection must come from the IP address of a member. If TLS is required between the members, they also
//! have to show their certificates.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::header::{CONNECTION, HeaderMap, HeaderName, HeaderValue};

use crate::api::App;
use crate::auth::Auth;
use crate::auth::access::Access;
use crate::cluster::host::Host;
use crate::cluster::peer::REQUEST_SOURCE;
use crate::cluster::peer::identity::{self, Rebuff};
use crate::http::proxied;
use crate::http::reply::Reply;
use crate::net::conn::Conn;

/// The mark of [`note_certificate`]. A client that sends it itself gains nothing.
pub(crate) const UNCERTIFIED: HeaderName = HeaderName::from_static("nacre-uncertified");

/// Returns the host of a cluster member if the member may have moved to a new IP address. This is the case if a header
/// of the request names the member, but the connection comes from an address that its host name didn't have so far.
///
/// The caller has to look up the host name in the DNS again. Only then can this node decide whether the request really
/// comes from the member.
pub(crate) fn moved_host(app: &App, headers: &HeaderMap, ip: IpAddr) -> Option<Arc<Host>> {
    app.cluster.as_ref()?;
    let claimed = headers.get(REQUEST_SOURCE)?.to_str().ok()?;
    let host = app.members.host(claimed).filter(|host| !host.is_at(ip))?;
    let policy = app.auth.policy();
    if policy.identity.is_some() && policy.check_peers {
        // The members recognize each other by a secret header. So this node can check the request without knowing the
        // member's IP address, and the request doesn't have to wait for a DNS lookup. But this node needs the address
        // for its own requests to the member, so look it up in the background.
        host.begin_look_up();
        return None;
    }
    Some(host)
}

impl Auth {
    /// Whether a request with these headers, on a connection from `ip`, comes from a member of this cluster. The server
    /// identity (the secret header of the members) is checked even if authentication is off.
    pub(crate) fn is_peer(&self, app: &App, headers: &HeaderMap, ip: IpAddr) -> bool {
        let policy = self.policy();
        let is_at_member = || app.members.is_from_member(ip) && !proxied::is_marked(headers);
        match &policy.identity {
            _ if headers.contains_key(UNCERTIFIED) => false,
            Some(identity) if identity.is_in(headers) => true,
            // Any program on the machine of a member has its address. So that only counts while the members get their
            // identity one after the other.
            _ if self.has_logins() => !policy.check_peers && is_at_member(),
            None if is_at_member() => true,
            _ => !policy.check_peers,
        }
    }

    /// Whether a request that [comes from a member](Self::is_peer) may report the state of the member at `address`.
    /// Usually the connection must come from an IP address of the reported member. This isn't checked if the members
    /// share a secret header, or if the setting `nacre.cluster.check-peers` is `false`.
    pub(crate) fn speaks_for(&self, app: &App, address: &str, ip: IpAddr) -> bool {
        let policy = self.policy();
        policy.identity.is_some() || !policy.check_peers || app.members.is_from(address, ip)
    }

    /// Refuses a request if its route is only for members of the cluster, but the sender is not a member. Returns
    /// `None` if the request is not refused.
    ///
    /// Some routes are for members and administrators. While authentication is on, this function refuses no request to
    /// these routes, because `api::admit` checks the login later.
    ///
    /// Only members may send very large request bodies. So the router calls this function before it reads the body.
    pub(crate) fn refuse_stranger(
        &self,
        app: &App,
        access: Access,
        path: &str,
        headers: &HeaderMap,
        ip: IpAddr,
    ) -> Option<Reply> {
        if !access.is_of_peers() || app.cluster.is_none() || self.is_peer(app, headers, ip) {
            return None;
        }
        if access == Access::PeerOrAdmin && self.has_logins() {
            return None;
        }
        let lacks = match self.policy().identity {
            _ if headers.contains_key(UNCERTIFIED) => {
                "it has shown no certificate (nacre.cluster.tls.required)".to_owned()
            }
            Some(_) => "the server identity is missing or wrong".to_owned(),
            None if self.has_logins() => "this node has no server identity".to_owned(),
            None if proxied::is_marked(headers) => "the request has come through a proxy".to_owned(),
            None => format!("no member has the address {}", ip.to_canonical()),
        };
        tracing::info!(peer = %ip, path, "a request for members was refused: {lacks}");
        Some(Reply::forbidden(&format!("only servers of this cluster may do this: {lacks}"), path))
    }
}

/// Refuses any request of a node that is not of this cluster, see [`identity`]. The end of the connection lets that node
/// find its real peer when DNS has caught up.
#[inline]
pub(crate) fn refuse_foreigner(app: &App, path: &str, headers: &HeaderMap) -> Option<Reply> {
    let reply = match identity::check(&app.members, path, headers).err()? {
        Rebuff::Foreign => Reply::of_another_cluster(),
        Rebuff::Outdated => Reply::to_outdated_member(path),
        Rebuff::Unlisted | Rebuff::Outsider => {
            Reply::forbidden("only servers of this cluster may do this: the sender is not listed", path)
        }
    };
    let reply = reply.with_header((identity::HEADER, identity::rebuff_header(&app.members)));
    Some(reply.with_header((CONNECTION, HeaderValue::from_static("close"))))
}

/// Marks a request that can't come from a member, because members have to show a certificate and its connection has not.
#[inline]
pub(crate) fn note_certificate(app: &App, headers: &mut HeaderMap, conn: &Conn) {
    if app.cluster.as_ref().is_some_and(|cluster| cluster.peers().requires_tls()) && !conn.is_certified() {
        headers.insert(UNCERTIFIED, HeaderValue::from_static("true"));
    }
}

#[cfg(test)]
mod tests;
