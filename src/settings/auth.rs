//! Reads the settings that decide how clients and other nodes prove who they are (`spec/auth.md` 1).
//!
//! Configuration files made for Nacos often contain secrets that were copied from a public manual. Everybody knows
//! these secrets. If applications have to log in, the node refuses to start with such a secret, unless it is told to
//! accept it for the move from Nacos. Otherwise no application depends on the secret, so the node ignores it.

use std::fmt;
use std::path::Path;

use ipnet::IpNet;

use super::Config;
use super::keys::{key, live, secret, settings};
use super::sources::{Source, Sources};
use super::token_key;
use super::value::{boolean, networks, parts, text, whole};
use crate::error::{Error, Result};
use crate::model::account::KEY_FILE;

/// Name of the property that contains the key for signing login tokens.
pub(crate) const TOKEN_KEY: &str = "nacos.core.auth.default.token.secret.key";
pub(super) const TTL_KEY: &str = "nacos.core.auth.default.token.expire.seconds";
pub(crate) const ENABLED_KEY: &str = "nacos.core.auth.enabled";
pub(crate) const CONSOLE_KEY: &str = "nacos.core.auth.console.enabled";
pub(crate) const ADMIN_KEY: &str = "nacos.core.auth.admin.enabled";
pub(crate) const NETWORKS_KEY: &str = "nacre.auth.anonymous-from";
pub(super) const TYPE_KEY: &str = "nacos.core.auth.system.type";
pub(super) const CACHING_KEY: &str = "nacos.core.auth.caching.enabled";
pub(super) const HEADER_KEY: &str = "nacos.core.auth.server.identity.key";
pub(super) const IDENTITY_KEY: &str = "nacos.core.auth.server.identity.value";
const CHECK_PEERS_KEY: &str = "nacre.cluster.check-peers";
pub(crate) const ALLOW_PUBLIC_KEY: &str = "nacre.auth.allow-public-secrets";
pub(super) const TRUST_AGENTS_KEY: &str = "nacos.core.auth.enable.userAgentAuthWhite";

/// Ends every message about a node for which no setting says who may call.
pub(crate) const WAYS_TO_DECIDE: &str = "at the node, require logins with --auth (NACOS_CORE_AUTH_ENABLED=true), or allow \
    networks with a setting like nacre.auth.anonymous-from=10.0.0.0/8 (NACRE_AUTH_ANONYMOUS_FROM), or serve everybody \
    with nacos.core.auth.enabled=false";

/// The properties that switch logins on.
pub(super) const LOGIN_SWITCHES: [&str; 3] = [ENABLED_KEY, CONSOLE_KEY, ADMIN_KEY];
/// Names that only Nacos 3 has, or that its container image demands.
const SIGNS_OF_NACOS_3: [&str; 6] = [
    "nacos.server.main.port",
    "nacos.console.port",
    "nacos.deployment.type",
    "nacos.plugin.auth.type",
    "nacos.plugin.auth.nacos.token.secret.key",
    "NACOS_AUTH_TOKEN",
];
/// HTTP headers with their values, copied from public manuals and container images. The nodes of a cluster recognize
/// each other by a header with a secret value. nacre doesn't accept these three headers, because everybody knows them.
const KNOWN_IDENTITIES: [(&str, &str); 3] =
    [("serverIdentity", "security"), ("example", "example"), ("nacos", "nacos")];
/// The nodes of a cluster recognize each other by the secret value of an HTTP header. A value with fewer bytes than
/// this causes a warning, because somebody could guess it.
const GOOD_IDENTITY_BYTES: usize = 16;
/// Maximum time in seconds for which a login token can be valid: a thousand years, since people write a row of nines
/// for tokens that never end.
const MAX_TTL_S: u64 = 1_000 * 365 * 24 * 3_600;

/// A value that must not appear in a log. Its `Debug` output is `(hidden)`.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret<T>(pub T);

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

settings! {
    /// The properties about authentication as they are in the configuration. They are then checked together and become
    /// [`AuthSettings`].
    pub(super) struct AuthProperties {
        enabled: bool = live(ENABLED_KEY, "false"), boolean;
        /// The module `outside` reads this.
        _system_type: String = live(TYPE_KEY, "nacos"), text;
        token_key: String = secret(TOKEN_KEY), text;
        token_ttl_s: u64 = live(TTL_KEY, "18000"), whole(1, MAX_TTL_S);
        /// This property of Nacos has no effect here. In Nacos, it allows a cache for users. In nacre, a changed user
        /// always takes effect at once.
        _caching: bool = key(CACHING_KEY, "true"), boolean;
        identity_header: String = live(HEADER_KEY, ""), header_name;
        identity: String = secret(IDENTITY_KEY), visible_text;
        trust_agents: bool = key(TRUST_AGENTS_KEY, "false"), boolean;
        admin_password: String = secret("nacre.auth.admin.password"), text;
        allow_public: bool = live(ALLOW_PUBLIC_KEY, "false"), boolean;
        check_peers: bool = live(CHECK_PEERS_KEY, "true"), boolean;
    }
}

settings! {
    /// Restrictions that keep people out, while applications need no login.
    pub(crate) struct GuardSettings {
        /// Whether the web console needs a login.
        pub(crate) console: bool = live(CONSOLE_KEY, "false"), boolean;
        /// Whether the API needs a login, except for what applications use.
        pub(crate) admin: bool = live(ADMIN_KEY, "false"), boolean;
        /// The host names under which browsers may use the node, in lower case. An empty list allows all names,
        /// unless the address of a machine is what lets it in.
        pub(crate) hosts: Vec<String> = live("nacre.http.allowed-hosts", ""), host_names;
        /// The only networks that may call without a login, besides the node's own machine.
        pub(crate) anonymous_from: Vec<IpNet> = live(NETWORKS_KEY, ""), networks;
        /// Whether a node that would serve no other machine refuses to start.
        pub(crate) requires_decision: bool = live("nacre.auth.require-decision", "false"), boolean;
    }
}

/// How clients and other nodes of the cluster prove who they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthSettings {
    /// Whether clients have to log in.
    pub enabled: bool,
    /// The key that signs login tokens, at least 32 bytes. `None` when the node has to create a key.
    pub token_key: Option<Secret<Vec<u8>>>,
    /// Time in seconds for which a login token is valid.
    pub token_ttl_s: u64,
    /// The HTTP header and its value by which the nodes of a cluster recognize each other.
    pub identity: Option<(String, Secret<String>)>,
    /// Whether the node checks that messages of other nodes really come from members of the cluster.
    pub(crate) check_peers: bool,
    /// Whether secrets that everybody knows are accepted.
    pub(crate) allows_public: bool,
    /// Password of the first user. The node creates this user when it first starts with authentication. `None` for a
    /// random password.
    pub(crate) admin_password: Option<Secret<String>>,
}

impl AuthSettings {
    pub(super) fn read(sources: &mut Sources, data_dir: &Path) -> Result<(Self, GuardSettings)> {
        let auth = AuthProperties::read(sources)?;
        let guards = GuardSettings::read(sources)?;
        let GuardSettings { console, admin, .. } = guards;
        if console != admin && !auth.enabled {
            let (open, key) =
                if console { ("the API for administration", ADMIN_KEY) } else { ("the console", CONSOLE_KEY) };
            sources.warnings.push(format!("{open} still needs no login; set {key}=true as well"));
        }
        let has_logins = auth.enabled || console || admin;
        let is_unset = |key| *sources.source(key) == Source::Default;
        if !has_logins && is_unset(CONSOLE_KEY) && SIGNS_OF_NACOS_3.iter().any(|name| sources.has(name)) {
            sources.warnings.push(format!(
                "logins are off; unlike Nacos 3, nacre only protects the console and the API for administration if \
                 {CONSOLE_KEY} and {ADMIN_KEY} are set to true"
            ));
        }
        let warnings = sources.warnings.len();
        let mut token_key = auth.token_key(sources, &data_dir.join(KEY_FILE));
        if !has_logins {
            // The key only matters if the data directory or the peers ask for logins. A bad one is then ignored.
            sources.warnings.truncate(warnings);
            token_key = token_key.or(Ok(None));
        }
        if auth.trust_agents {
            let text = format!("{TRUST_AGENTS_KEY}=true has no effect, because clients can send any agent name");
            sources.warnings.push(text);
        }
        if !auth.check_peers {
            let who = if has_logins {
                "every program on the machine of a member"
            } else {
                "everybody who can reach this node"
            };
            sources.warnings.push(format!("{CHECK_PEERS_KEY}=false: {who} can change its data like a peer"));
        }
        let identity = auth.identity(sources, has_logins)?;
        if identity.is_some() && auth.identity.len() < GOOD_IDENTITY_BYTES {
            let text = format!("{IDENTITY_KEY} is short; whoever guesses it can change everything");
            sources.warnings.push(text);
        }
        let settings = Self {
            enabled: auth.enabled,
            token_key: token_key?,
            token_ttl_s: auth.token_ttl_s,
            identity,
            check_peers: auth.check_peers,
            allows_public: auth.allow_public,
            admin_password: Some(auth.admin_password).filter(|text| !text.is_empty()).map(Secret),
        };
        Ok((settings, guards))
    }
}

impl Config {
    /// Whether somebody has given this property a value, even if that equals its default.
    pub(crate) fn is_set(&self, key: &str) -> bool {
        self.settings.iter().any(|setting| setting.key.name == key && setting.source != Source::Default)
    }

    /// Whether a setting says who may call the node.
    fn is_decided(&self) -> bool {
        self.auth.enabled || self.is_set(ENABLED_KEY) || self.guards.console && self.guards.admin
    }

    /// Whether the address of a machine limits what it may do without a login.
    pub(crate) fn is_bounded(&self) -> bool {
        !self.is_decided() || !self.guards.anonymous_from.is_empty()
    }

    pub(crate) fn serves_no_other_machine(&self) -> bool {
        !self.is_decided() && self.guards.anonymous_from.is_empty()
    }

    /// Returns the configured key that signs tokens, unless everybody knows it.
    pub(crate) fn secret_token_key(&self) -> Option<&[u8]> {
        let Secret(key) = self.auth.token_key.as_ref()?;
        if token_key::is_public(key) { None } else { Some(key) }
    }

    /// Whether the key for tokens is set under a name that is not its own.
    pub(crate) fn has_token_key_of_later_name(&self) -> bool {
        self.settings.iter().any(|setting| setting.key.name == TOKEN_KEY && setting.has_other_name())
    }
}

impl AuthProperties {
    /// Returns the configured key for tokens. `own_key` is the file in which the node keeps
    /// a key that it has generated.
    fn token_key(&self, sources: &mut Sources, own_key: &Path) -> Result<Option<Secret<Vec<u8>>>> {
        if self.token_key.is_empty() {
            // A new key would lock out the clients that hold tokens of Nacos.
            if let Some(error) = sources.skipped.remove(TOKEN_KEY).filter(|_| self.enabled && !own_key.exists()) {
                return Err(error);
            }
            // Names that nacre doesn't use show that these settings were made for Nacos.
            if self.enabled && !sources.unused.is_empty() {
                let text = format!("{TOKEN_KEY} is not set, so clients with a token of Nacos have to log in again");
                sources.warnings.push(text);
            }
            return Ok(None);
        }
        let name = format!("the key for tokens ({})", sources.source(TOKEN_KEY));
        let key = token_key::parse(&self.token_key).map_err(|allowed| sources.refuse(TOKEN_KEY, &allowed))?;
        // The files of Nacos' later versions come with a public key, which must not replace a key that the node has made.
        let is_left_over = sources.has_other_name(TOKEN_KEY) && own_key.exists();
        if !token_key::is_public(&key) {
            sources.warnings.extend(token_key::weakness(&self.token_key, &key).map(|fault| format!("{name} {fault}")));
        } else if self.allow_public && !is_left_over {
            sources.warnings.push(format!("{name} is public, so everybody can log in as anybody; replace it"));
        } else if self.enabled && !is_left_over {
            let allowed = format!("a key of your own, because everybody knows this one{}", how_to_allow());
            return Err(sources.refuse(TOKEN_KEY, &allowed));
        } else {
            sources.warnings.push(format!("{name} is ignored, because everybody knows it; the node makes its own"));
            return Ok(None);
        }
        Ok(Some(Secret(key)))
    }

    /// Returns the header by which the members recognize each other.
    fn identity(&self, sources: &mut Sources, has_logins: bool) -> Result<Option<(String, Secret<String>)>> {
        let (header, value) = (self.identity_header.as_str(), self.identity.as_str());
        let is_public = KNOWN_IDENTITIES.iter().any(|(h, v)| h.eq_ignore_ascii_case(header) && *v == value);
        let names = format!("{HEADER_KEY} and {IDENTITY_KEY}");
        // The variables of Nacos' image are often left over, and a node is safe without the pair.
        let may_refuse = !(sources.has_other_name(HEADER_KEY) || sources.has_other_name(IDENTITY_KEY));
        let reason = match (header, value) {
            ("", "") => return Ok(None),
            ("", _) | (_, "") if has_logins && may_refuse => {
                return Err(Error::Setup(format!("{names}: set both or neither")));
            }
            ("", _) | (_, "") => "only one of them is set",
            _ if !is_public || self.allow_public => {
                if is_public {
                    sources.warnings.push(format!("{names} are public, so everybody can change everything"));
                }
                return Ok(Some((header.to_owned(), Secret(value.to_owned()))));
            }
            _ if self.enabled && may_refuse => {
                let fault = format!("choose your own, because everybody knows this pair{}", how_to_allow());
                return Err(Error::Setup(format!("{names}: {fault}")));
            }
            _ if has_logins => "everybody knows this pair",
            // Nacos is shipped like this, and without logins the pair has protected nothing there either.
            _ => return Ok(None),
        };
        sources.warnings.push(format!("{names} are ignored, because {reason}"));
        Ok(None)
    }
}

/// Ends the refusal of a secret that everybody knows.
fn how_to_allow() -> String {
    format!("; while you move from Nacos, {ALLOW_PUBLIC_KEY}=true accepts it")
}

fn host_names(text: &str) -> Result<Vec<String>, String> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-._*".contains(&byte);
    if !parts(text).all(|name| name.bytes().all(is_legal)) {
        return Err("host names without scheme and port, such as nacre.example,*.ops.example".to_owned());
    }
    Ok(parts(text).map(|name| name.trim_end_matches('.').to_ascii_lowercase()).collect())
}

/// Nacos 3 demands this name even of a single node, which never sends it, so people fill in random text such as Base64.
/// Punctuation that HTTP forbids in a name is percent-encoded, which gives all members the same header.
fn header_name(text: &str) -> Result<String, String> {
    let encode = |c: char| match c {
        _ if c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c) => Ok(c.to_string()),
        _ if c.is_ascii_punctuation() => Ok(format!("%{:02X}", u32::from(c))),
        _ => Err("the name of an HTTP header".to_owned()),
    };
    text.chars().map(encode).collect()
}

fn visible_text(text: &str) -> Result<String, String> {
    let is_visible = text.bytes().all(|b| matches!(b, b' '..=b'~'));
    if is_visible { Ok(text.to_owned()) } else { Err("of visible ASCII characters".to_owned()) }
}
