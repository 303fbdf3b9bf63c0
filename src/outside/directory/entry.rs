//! Reads what a directory's entry says about its person.

use std::collections::BTreeMap;

use ldap3::SearchEntry;

use super::folded;
use crate::auth::digest;

pub(super) const MEMBER_OF: &str = "memberOf";
pub(super) const SHORT_NAME: &str = "sAMAccountName";
pub(super) const PRINCIPAL_NAME: &str = "userPrincipalName";
const UID: &str = "uid";
const SID: &str = "objectSid";
const PRIMARY_GROUP: &str = "primaryGroupID";
const ACCOUNT_FLAGS: &str = "userAccountControl";
/// The flag of a disabled account in Active Directory.
const DISABLED: i64 = 2;
/// The attributes with an entry's id in Active Directory, in 389 Directory Server, and in most other servers.
const IDS: [&str; 3] = ["objectGUID", "nsUniqueId", "entryUUID"];

/// Returns the attributes that are read besides the name. A server leaves out those that it doesn't know.
pub(super) fn details() -> impl Iterator<Item = &'static str> {
    [MEMBER_OF, SHORT_NAME, PRINCIPAL_NAME, UID, SID, PRIMARY_GROUP, ACCOUNT_FLAGS].into_iter().chain(IDS)
}

pub(super) struct Entry {
    pub(super) dn: String,
    /// The values of each attribute. Its name is in lower case, and has no options such as `;lang-en`.
    values: BTreeMap<String, Vec<Vec<u8>>>,
}

impl From<SearchEntry> for Entry {
    fn from(SearchEntry { dn, attrs, bin_attrs }: SearchEntry) -> Self {
        let texts = attrs.into_iter().map(|(name, texts)| (name, texts.into_iter().map(String::into_bytes).collect()));
        let mut values: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, more) in bin_attrs.into_iter().chain(texts) {
            values.entry(name.split(';').next().unwrap_or_default().to_lowercase()).or_default().extend(more);
        }
        Self { dn, values }
    }
}

impl Entry {
    /// Returns an entry that can't be read. All that is known is its DN, in which `attribute` has the value `name`.
    pub(super) fn unread(dn: &str, attribute: &str, name: &str) -> Self {
        Self { dn: dn.to_owned(), values: [(attribute.to_lowercase(), vec![name.into()])].into() }
    }

    fn bytes(&self, attribute: &str) -> &[Vec<u8>] {
        self.values.get(&attribute.to_lowercase()).map_or(&[], Vec::as_slice)
    }

    pub(super) fn texts(&self, attribute: &str) -> Vec<&str> {
        self.bytes(attribute).iter().filter_map(|value| str::from_utf8(value).ok()).collect()
    }

    fn number(&self, attribute: &str) -> Option<i64> {
        self.texts(attribute).first()?.parse().ok()
    }

    /// Returns the values of the first of these attributes that has any.
    fn first_of<'a>(&self, attributes: impl IntoIterator<Item = &'a str>) -> Vec<&str> {
        attributes.into_iter().map(|name| self.texts(name)).find(|texts| !texts.is_empty()).unwrap_or_default()
    }

    /// Returns the names in `attribute`. If that is an alias, such as `commonName` or `userid`, the server answers with
    /// `cn` or `uid` instead.
    pub(super) fn names(&self, attribute: &str) -> Vec<&str> {
        let unasked = self.values.keys().filter(|name| !details().any(|asked| asked.eq_ignore_ascii_case(name)));
        self.first_of([attribute].into_iter().chain(unasked.map(String::as_str)).chain([UID]))
    }

    /// Returns the entry's spelling of a name. Servers also match variants such as full-width letters. Those don't
    /// count, because each would have wrong guesses of its own.
    pub(super) fn spelling(&self, attribute: &str, typed: &str) -> Option<&str> {
        let same = self.names(attribute).into_iter().filter(|name| folded(name) == folded(typed));
        same.min_by_key(|name| *name != typed)
    }

    /// Returns the names by which a group's `memberUid` can refer to this person.
    pub(super) fn unix_names(&self) -> Vec<&str> {
        self.first_of([UID, SHORT_NAME])
    }

    /// Returns the digest of the entry's id, or of its DN if the server shows no id.
    pub(super) fn id(&self) -> String {
        let id = IDS.iter().find_map(|attribute| self.bytes(attribute).first());
        digest(&id.map_or_else(|| folded(&self.dn), |id| escaped(id)))
    }

    pub(super) fn is_disabled(&self) -> bool {
        self.number(ACCOUNT_FLAGS).is_some_and(|flags| flags & DISABLED != 0)
    }

    /// Returns a filter for the primary group in Active Directory. Its SID is the person's, with another last number.
    pub(super) fn primary_group(&self) -> Option<String> {
        let (domain, _) = self.bytes(SID).first()?.split_last_chunk::<4>()?;
        let group = u32::try_from(self.number(PRIMARY_GROUP)?).ok()?;
        Some(format!("({SID}={}{})", escaped(domain), escaped(&group.to_le_bytes())))
    }
}

/// Returns bytes as they are written in a filter.
fn escaped(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("\\{byte:02x}")).collect()
}
