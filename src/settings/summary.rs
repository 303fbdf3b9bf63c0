//! Says in a few words what a configuration amounts to, for `--check-config` and for the start.

use super::{Config, Member, NamedBy};

impl Config {
    /// Returns one line each about the members, the logins, the callers and TLS.
    pub fn summary(&self) -> [String; 4] {
        [
            format!("members: {}", self.members_in_words()),
            format!("logins: {}", self.logins_in_words()),
            format!("callers: {}", self.callers_in_words()),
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
        match (self.guards.console, self.guards.admin) {
            _ if self.auth.enabled => "on",
            (true, true) => "only for the console and the API for administration, not for applications",
            (true, false) => "only for the console, not for any API",
            (false, true) => "only for the API for administration, not for the console or applications",
            (false, false) => "off",
        }
    }

    /// Says which machines may call.
    pub(crate) fn callers_in_words(&self) -> String {
        let networks: Vec<String> = self.guards.anonymous_from.iter().map(ToString::to_string).collect();
        match &networks[..] {
            _ if !self.is_bounded() || self.auth.enabled => "all machines".to_owned(),
            [] => "only this machine".to_owned(),
            _ if self.has_logins() => format!("this machine and {}, and others only with a login", networks.join(", ")),
            _ => format!("only this machine and {}", networks.join(", ")),
        }
    }

    /// Says whether clients and members can or must encrypt their connections.
    pub(crate) fn tls_in_words(&self) -> String {
        let word = |is_required| if is_required { "required" } else { "optional" };
        let clients = if self.tls.certificate.is_some() { word(self.tls.is_required) } else { "off" };
        if self.member_tls.trusted.is_empty() {
            return clients.to_owned();
        }
        format!("{clients}, and {} between members", word(self.member_tls.is_required))
    }
}
