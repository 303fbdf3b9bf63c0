//! Finds out which roles the groups of a directory give to a person.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use ldap3::{Scope, ldap_escape};

use super::entry::{Entry, MEMBER_OF};
use super::link::{ANY, Link, NO_SUCH_OBJECT, SUCCESS, UNREADABLE, shown};
use crate::outside::{Cause, Failure, Trail, listed};
use crate::settings::outside::GROUPS_KEY;

const STEP: &str = "group";
/// This many groups are asked at once. Servers close a connection that has too many open requests.
const GROUPS_AT_ONCE: usize = 16;
/// The matching rule with which Active Directory follows nested groups.
const IN_CHAIN: &str = ":1.2.840.113556.1.4.1941:";
const BY_UID: &str = "(memberuid={name})";

/// Returns the roles of the groups that the entry names, or that name the entry.
pub(super) async fn roles(
    link: &Link<'_>,
    entry: &Entry,
    name: &str,
    trail: &mut Trail,
) -> Result<BTreeSet<String>, Failure> {
    let named = entry.texts(MEMBER_OF);
    trail.push((MEMBER_OF, listed(&named)));
    let mut filter = filled(&link.settings.group_filter, entry, name);
    if let Some(primary) = entry.primary_group() {
        filter = format!("(|{filter}{primary}{})", around_primary(link, entry, &primary).await?);
    }
    let mut roles = BTreeSet::new();
    for pairs in link.settings.roles.chunks(GROUPS_AT_ONCE) {
        let searches: Vec<_> = pairs.iter().map(|pair| link.locate(STEP, &pair.group, Scope::Base, &filter)).collect();
        for (pair, (found, mut result)) in pairs.iter().zip(try_join_all(searches).await?) {
            // lldap also answers with this code if the group exists, but doesn't match the filter.
            if result.rc == NO_SUCH_OBJECT {
                (_, result) = link.locate(STEP, &pair.group, Scope::Base, ANY).await?;
            }
            let unread = || format!("{} can't be read: {}", pair.group, shown(&result));
            let finding = if !found.is_empty() || named.iter().any(|dn| dn.eq_ignore_ascii_case(&pair.group)) {
                roles.insert(pair.role.clone());
                format!("{} gives {}", pair.group, pair.role)
            } else if result.rc == SUCCESS {
                format!("not in {}", pair.group)
            } else if UNREADABLE.contains(&result.rc) {
                format!("{}; check its DN in {GROUPS_KEY}, and who may read it", unread())
            } else {
                return Err(Cause::Undecided.at(STEP, unread(), "look into the directory's log"));
            };
            trail.push((STEP, finding));
        }
    }
    let lacks_role = link.settings.roles.iter().any(|pair| !roles.contains(&pair.role));
    if lacks_role && entry.unix_names().is_empty() && link.settings.group_filter.to_lowercase().contains(BY_UID) {
        let finding = "the entry shows no uid, so no group can list it here; give it a uid that may be read";
        trail.push(("memberUid", finding.to_owned()));
    }
    Ok(roles)
}

/// Fills in the group filter. `memberUid` holds a person's `uid` (RFC 2307), whatever name they log in with.
fn filled(filter: &str, entry: &Entry, name: &str) -> String {
    let mut filled = String::new();
    for piece in filter.split_inclusive(')') {
        let (operators, comparison) = piece.split_at(piece.rfind('(').unwrap_or(0));
        filled += operators;
        if comparison.eq_ignore_ascii_case(BY_UID) {
            let uids: String =
                entry.unix_names().iter().map(|uid| format!("(memberUid={})", ldap_escape(*uid))).collect();
            filled += &if uids.is_empty() { format!("(!{ANY})") } else { format!("(|{uids})") };
        } else {
            let parts = comparison.split("{dn}").map(|part| part.replace("{name}", &ldap_escape(name)));
            filled += &parts.collect::<Vec<_>>().join(&ldap_escape(&entry.dn));
        }
    }
    filled
}

/// Returns a filter for the groups that contain the `primary` one. It is empty unless the operator's filter follows
/// nested groups.
async fn around_primary(link: &Link<'_>, entry: &Entry, primary: &str) -> Result<String, Failure> {
    if !link.settings.group_filter.contains(IN_CHAIN) {
        return Ok(String::new());
    }
    // The group is in the person's domain, but may be outside of the base for people.
    let domain =
        entry.dn.split_once(",DC=").map_or_else(|| link.settings.base.clone(), |(_, rest)| format!("DC={rest}"));
    let (found, _) = link.locate(STEP, &domain, Scope::Subtree, primary).await?;
    Ok(found.first().map(|group| format!("(member{IN_CHAIN}={})", ldap_escape(&group.dn))).unwrap_or_default())
}
