//! Says in a few words what a configuration amounts to, for `--check-config` and for the start.

use super::AddedSettings;
use super::{Config, Member, MemberTlsSettings, NamedBy};

impl Config {
    /// Returns one line each about the members, the logins and TLS.
    pub fn summary(&self) -> [String; 3] {
        [
            format!("members: {}", self.members_in_words()),
            format!("logins: {}", self.logins_in_words()),
            format!("TLS: {}", self.tls_in_words()),
        ]
    }

    fn members_in_words(&self) -> String {
        match &self.named_by {
            NamedBy::AddressServer => {
                format!("named by http://{}{}", self.address_server.address(), self.address_server.target)
            }
            _ if self.standalone => "none, the node runs alone".to_owned(),
            named_by => {
                let members: Vec<String> = self.members.iter().map(Member::to_string).collect();
                format!("{}, named by {named_by}", members.join(" "))
            }
        }
    }

    /// Says who needs a login.
    pub(crate) fn logins_in_words(&self) -> &'static str {
        match AddedSettings::of(self).map_or((false, false), |added| (added.guards.console, added.guards.admin)) {
            _ if self.auth.enabled => "on",
            (true, true) => "only for the console and the API for administration, not for applications",
            (true, false) => "only for the console, not for any API",
            (false, true) => "only for the API for administration, not for the console or applications",
            (false, false) => "off",
        }
    }

    /// Says whether clients and members can or must encrypt their connections.
    pub(crate) fn tls_in_words(&self) -> String {
        let word = |is_required| if is_required { "required" } else { "optional" };
        let clients = if self.tls.certificate.is_some() { word(self.tls.is_required) } else { "off" };
        match MemberTlsSettings::of(self) {
            Ok(members) if !members.trusted.is_empty() => {
                format!("{clients}, and {} between members", word(members.is_required))
            }
            _ => clients.to_owned(),
        }
    }
}
