//! Masks the secrets of a health check for its readers, and limits where a MySQL password is used.
//!
//! A reader gets [`MASKED_PASSWORD`] in place of a MySQL password, and of the values in the headers and the query of an
//! HTTP check. Whoever sends that text back keeps the stored value.
//!
//! A MySQL password is *bound* to the addresses that its cluster had when it was given. They are stored in the cluster's
//! metadata under a key that clients neither see nor set, because 0.7.0 keeps metadata as they are. A password of an
//! earlier release is not bound yet, and is used for all instances.

use crate::model::address::{canonical, with_port};
use crate::model::{ClusterSettings, HealthChecker, MASKED_PASSWORD, Metadata};

/// The key of the bound addresses, which have blanks between them.
const ADDRESSES: &str = "nacre.mysql-addresses";
/// The headers that never hold a secret.
const PLAIN_HEADERS: [&str; 4] = ["host", "accept", "content-type", "user-agent"];
/// A shorter value, such as `1` or `yes`, protects nothing.
const MIN_SECRET_BYTES: usize = 4;

/// A list of names with values: the text between two pairs, and the one between a name and its value.
type Syntax = (&'static str, char);
const HEADERS: Syntax = ("|", ':');
const QUERY: Syntax = ("&", '=');

/// Returns `list` with the values that `replace` returns for a name and its value.
fn map_values<'a, E>(
    list: &'a str,
    (between, within): Syntax,
    replace: impl Fn(&str, &'a str) -> Result<&'a str, E>,
) -> Result<String, E> {
    let map = |pair: &'a str| match pair.split_once(within) {
        Some((name, value)) => Ok(format!("{name}{within}{}", replace(name.trim(), value)?)),
        None => Ok(pair.to_owned()),
    };
    Ok(list.split(between).map(map).collect::<Result<Vec<_>, _>>()?.join(between))
}

fn mask(list: &str, syntax: Syntax) -> String {
    let is_plain = |name: &str| syntax == HEADERS && PLAIN_HEADERS.iter().any(|plain| plain.eq_ignore_ascii_case(name));
    let Ok(masked) = map_values(list, syntax, |name, value| {
        let is_secret = value.trim().len() >= MIN_SECRET_BYTES && !is_plain(name);
        Ok::<_, std::convert::Infallible>(if is_secret { MASKED_PASSWORD } else { value })
    });
    masked
}

fn unmask(list: &str, stored: &str, syntax: Syntax) -> Result<String, String> {
    // A name may stand twice, with two values.
    if list == mask(stored, syntax) {
        return Ok(stored.to_owned());
    }
    let pairs = || stored.rsplit(syntax.0).filter_map(|pair| pair.split_once(syntax.1));
    map_values(list, syntax, |name, value| {
        if value.trim() != MASKED_PASSWORD {
            return Ok(value);
        }
        let known = pairs().find(|(known, _)| known.trim() == name).map(|(_, value)| value);
        known.ok_or_else(|| format!("{MASKED_PASSWORD} stands for the value that is set for {name}, and none is"))
    })
}

fn query_of(path: &str) -> &str {
    path.split_once('?').map_or("", |(_, query)| query)
}

fn with_query(path: &str, query: &str) -> String {
    path.split_once('?').map_or_else(|| path.to_owned(), |(path, _)| format!("{path}?{query}"))
}

impl HealthChecker {
    /// Returns the checker as readers get it.
    pub(crate) fn masked(&self) -> Self {
        let mut masked = self.clone();
        match &mut masked {
            Self::Http { path, headers, .. } => {
                *path = with_query(path, &mask(query_of(path), QUERY));
                *headers = mask(headers, HEADERS);
            }
            Self::Mysql { pwd: Some(pwd), .. } => MASKED_PASSWORD.clone_into(pwd),
            Self::Mysql { pwd: None, .. } | Self::Tcp | Self::None => {}
        }
        masked
    }

    /// Replaces the masks by the secrets of the `stored` checker. The error says why one can't be kept.
    fn unmask(&mut self, stored: &Self) -> Result<(), String> {
        match (self, stored) {
            (Self::Http { path, headers, .. }, _) => {
                let (old_path, old_headers) =
                    if let Self::Http { path, headers, .. } = stored { (&**path, &**headers) } else { ("", "") };
                *path = with_query(path, &unmask(query_of(path), query_of(old_path), QUERY)?);
                *headers = unmask(headers, old_headers, HEADERS)?;
            }
            (Self::Mysql { pwd, .. }, _) if pwd.as_deref() != Some(MASKED_PASSWORD) => {}
            (Self::Mysql { pwd, cmd, .. }, Self::Mysql { pwd: Some(known), cmd: old_cmd, .. }) => {
                if cmd.as_deref().unwrap_or_default() != old_cmd.as_deref().unwrap_or_default() {
                    return Err("a new command needs the MySQL password in clear".into());
                }
                *pwd = Some(known.clone());
            }
            (Self::Mysql { .. }, _) => {
                return Err(format!("{MASKED_PASSWORD} stands for the password that is set, and none is"));
            }
            (Self::Tcp | Self::None, _) => {}
        }
        Ok(())
    }

    fn password(&self) -> Option<&str> {
        if let Self::Mysql { pwd, .. } = self { pwd.as_deref().filter(|pwd| !pwd.is_empty()) } else { None }
    }
}

fn address(host: &str, port: i32) -> String {
    form_urlencoded::byte_serialize(with_port(&canonical(host), port).as_bytes()).collect()
}

impl ClusterSettings {
    /// Returns the metadata as readers get them.
    pub(crate) fn shown_metadata(&self) -> Metadata {
        self.metadata.iter().filter(|(name, _)| *name != ADDRESSES).collect()
    }

    pub(crate) fn has_unbound_password(&self) -> bool {
        self.checker.password().is_some() && self.metadata.get(ADDRESSES).is_none()
    }

    /// Whether the check may be run for an instance at this address.
    pub(crate) fn may_check(&self, host: &str, port: i32) -> bool {
        let bound = self.checker.password().and(self.metadata.get(ADDRESSES));
        let wanted = bound.map(|_| address(host, port)).unwrap_or_default();
        bound.is_none_or(|all| all.split(' ').any(|one| one == wanted))
    }

    /// Turns the settings that a client has sent into those that replace the `stored` ones. `instances` has the hosts and
    /// ports of the cluster's persistent instances. The error says why a mask can't be replaced.
    pub(crate) fn completed(mut self, stored: &Self, instances: &[(String, i32)]) -> Result<Self, String> {
        let is_kept = self.checker.password() == Some(MASKED_PASSWORD);
        self.checker.unmask(&stored.checker)?;
        self.metadata = self.shown_metadata();
        if self.checker.password().is_some() {
            let mut present: Vec<String> = instances.iter().map(|(host, port)| address(host, *port)).collect();
            present.sort_unstable();
            let present = present.join(" ");
            let bound = if is_kept { stored.metadata.get(ADDRESSES).unwrap_or(&present) } else { &present };
            self.metadata = self.metadata.iter().chain([(ADDRESSES, bound)]).collect();
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn http(path: &str, headers: &str) -> HealthChecker {
        HealthChecker::Http { path: path.into(), headers: headers.into(), expected_code: 200 }
    }

    fn mysql(password: &str, command: &str) -> ClusterSettings {
        let checker = HealthChecker::Mysql { user: None, pwd: Some(password.into()), cmd: Some(command.into()) };
        ClusterSettings { checker, ..ClusterSettings::default() }
    }

    #[test]
    fn a_mask_hides_a_value_and_stands_for_it() {
        let stored = http("/up?key=sesame&v=2&key=other", "Host:shop.example|X-Token: sesame|h:v|odd");
        assert_eq!(stored.masked(), http("/up?key=******&v=2&key=******", "Host:shop.example|X-Token:******|h:v|odd"));
        for (mut sent, expected) in [
            (stored.masked(), Some(stored.clone())),
            (http("/new", "a:b|X-Token:******"), Some(http("/new", "a:b|X-Token: sesame"))),
            (http("/up?v=3&key=fresh", ""), Some(http("/up?v=3&key=fresh", ""))),
            (http("/up", "Host:shop.example|Accept:******"), None),
            (http("/up?X-Token=******", ""), None),
        ] {
            assert_eq!(sent.unmask(&stored).ok().map(|()| sent), expected);
        }
    }

    #[test]
    fn a_password_stays_with_its_command_and_its_addresses() {
        let [first, both] =
            [1, 2].map(|count| (1..=count).map(|last| (format!("fd00::{last}"), 3306)).collect::<Vec<_>>());
        let checked = |settings: &ClusterSettings| ["[FD00::1]", "fd00::2"].map(|host| settings.may_check(host, 3306));
        let earlier = mysql("sesame", "select 1");
        assert_eq!((earlier.has_unbound_password(), checked(&earlier)), (true, [true, true]));
        let bound = mysql("******", "select 1").completed(&earlier, &first).unwrap();
        assert_eq!(
            (&bound.checker, checked(&bound), bound.may_check("fd00::1", 1)),
            (&earlier.checker, [true, false], false)
        );
        assert!(bound.shown_metadata().is_empty() && !bound.has_unbound_password());

        let forged = earlier.clone().completed(&bound, &both).unwrap();
        assert_eq!(checked(&forged), [true, true], "the password in clear binds it anew");
        let kept = ClusterSettings { metadata: forged.metadata, ..mysql("******", "select 1") };
        assert_eq!(kept.completed(&bound, &both), Ok(bound.clone()));
        assert!(mysql("******", "select 2").completed(&bound, &both).is_err());
        assert_eq!(checked(&mysql("", "select 2").completed(&bound, &first).unwrap()), [true, true]);
    }
}
