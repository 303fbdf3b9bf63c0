//! Reads the settings that decide how clients and other nodes prove who they are (`spec/auth.md` 1).
//!
//! Configuration files made for Nacos often contain secrets that were copied from a public manual. Everybody knows
//! these secrets. If clients have to log in, the node refuses to start with such a secret. If clients don't have to log
//! in, the node starts and ignores the secret.

use std::fmt;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use super::keys::{key, live, secret, settings};
use super::sources::Sources;
use super::value::{boolean, parts, text, whole};
use crate::error::{Error, Result};

/// Name of the property that contains the key for signing login tokens.
pub const TOKEN_KEY: &str = "nacos.core.auth.default.token.secret.key";
const CONSOLE_KEY: &str = "nacos.core.auth.console.enabled";
const ADMIN_KEY: &str = "nacos.core.auth.admin.enabled";
const TYPE_KEY: &str = "nacos.core.auth.system.type";
const HEADER_KEY: &str = "nacos.core.auth.server.identity.key";
const IDENTITY_KEY: &str = "nacos.core.auth.server.identity.value";
const CHECK_PEERS_KEY: &str = "nacre.cluster.check-peers";
const TRUST_AGENTS_KEY: &str = "nacos.core.auth.enable.userAgentAuthWhite";

/// Minimum length of the key that signs login tokens, in bytes.
const MIN_KEY_BYTES: usize = 32;
/// Keys for signing login tokens, copied from public manuals and configuration files. nacre doesn't accept them,
/// because everybody could create valid tokens with them.
const KNOWN_KEYS: [&str; 2] = [
    "SecretKey012345678901234567890123456789012345678901234567890123456789",
    "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=",
];
/// HTTP headers with their values, copied from public manuals and container images. The nodes of a cluster recognize
/// each other by a header with a secret value. nacre doesn't accept these three headers, because everybody knows them.
const KNOWN_IDENTITIES: [(&str, &str); 3] =
    [("serverIdentity", "security"), ("example", "example"), ("nacos", "nacos")];
/// The nodes of a cluster recognize each other by the secret value of an HTTP header. A value with fewer bytes than
/// this causes a warning, because somebody could guess it.
const GOOD_IDENTITY_BYTES: usize = 16;
/// Maximum time in seconds for which a login token can be valid: ten years.
const MAX_TTL_S: u64 = 10 * 365 * 24 * 3_600;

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
        enabled: bool = live("nacos.core.auth.enabled", "false"), boolean;
        system_type: String = key(TYPE_KEY, "nacos"), text;
        token_key: String = secret(TOKEN_KEY), text;
        token_ttl_s: u64 = live("nacos.core.auth.default.token.expire.seconds", "18000"), whole(1, MAX_TTL_S);
        /// This property of Nacos has no effect here. In Nacos, it allows a cache for users. In nacre, a changed user
        /// always takes effect at once.
        _caching: bool = key("nacos.core.auth.caching.enabled", "true"), boolean;
        identity_header: String = live(HEADER_KEY, ""), header_name;
        identity: String = secret(IDENTITY_KEY), visible_text;
        trust_agents: bool = key(TRUST_AGENTS_KEY, "false"), boolean;
        admin_password: String = secret("nacre.auth.admin.password"), text;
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
        /// The host names under which browsers may use the node, in lower case. An empty list allows all names.
        pub(crate) hosts: Vec<String> = live("nacre.http.allowed-hosts", ""), host_names;
    }
}

/// How clients and other nodes of the cluster prove who they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthSettings {
    /// Whether clients have to log in.
    pub enabled: bool,
    /// The key that signs login tokens, at least 32 bytes. `None` when authentication is off, or when the node has to
    /// create a key.
    pub token_key: Option<Secret<Vec<u8>>>,
    /// Time in seconds for which a login token is valid.
    pub token_ttl_s: u64,
    /// The HTTP header and its value by which the nodes of a cluster recognize each other.
    pub identity: Option<(String, Secret<String>)>,
    /// Whether the node checks that messages of other nodes really come from members of the cluster.
    pub check_peers: bool,
    /// Password of the first user. The node creates this user when it first starts with authentication. `None` for a
    /// random password.
    pub admin_password: Option<Secret<String>>,
}

impl AuthSettings {
    pub(super) fn read(sources: &mut Sources) -> Result<Self> {
        let auth = AuthProperties::read(sources)?;
        let GuardSettings { console, admin, .. } = GuardSettings::read(sources)?;
        if console != admin && !auth.enabled {
            let (open, key) =
                if console { ("the API for administration", ADMIN_KEY) } else { ("the console", CONSOLE_KEY) };
            sources.warnings.push(format!("{open} still needs no login; set {key}=true as well"));
        }
        let has_logins = auth.enabled || console || admin;
        if has_logins && auth.system_type != "nacos" {
            return Err(sources.refuse(TYPE_KEY, "nacos, because there is no other type"));
        }
        let token_key = if has_logins && !auth.token_key.is_empty() {
            Some(token_key(&auth.token_key).map_err(|allowed| sources.refuse(TOKEN_KEY, &allowed))?)
        } else {
            None
        };
        if auth.trust_agents {
            let text = format!("{TRUST_AGENTS_KEY}=true has no effect, because clients can send any agent name");
            sources.warnings.push(text);
        }
        if !auth.check_peers {
            let text =
                format!("{CHECK_PEERS_KEY}=false: everybody who can reach this node can change its data like a peer");
            sources.warnings.push(text);
        }
        let identity = match check_identity(&auth) {
            Err(fault) if has_logins => {
                return Err(Error::Setup(format!("{HEADER_KEY} and {IDENTITY_KEY}: {fault}")));
            }
            identity => identity.ok().flatten(),
        };
        if identity.is_some() && auth.identity.len() < GOOD_IDENTITY_BYTES {
            let text = format!("{IDENTITY_KEY} is short; whoever guesses it can change everything");
            sources.warnings.push(text);
        }
        Ok(Self {
            enabled: auth.enabled,
            token_key,
            token_ttl_s: auth.token_ttl_s,
            identity,
            check_peers: auth.check_peers,
            admin_password: Some(auth.admin_password).filter(|text| !text.is_empty()).map(Secret),
        })
    }
}

fn check_identity(auth: &AuthProperties) -> Result<Option<(String, Secret<String>)>, &'static str> {
    let (header, value) = (auth.identity_header.as_str(), auth.identity.as_str());
    let is_known = KNOWN_IDENTITIES.iter().any(|(h, v)| h.eq_ignore_ascii_case(header) && *v == value);
    match (header, value) {
        ("", "") => Ok(None),
        ("", _) | (_, "") => Err("set both or neither"),
        _ if is_known => Err("choose your own, because everybody knows this pair"),
        _ => Ok(Some((header.to_owned(), Secret(value.to_owned())))),
    }
}

fn token_key(text: &str) -> Result<Secret<Vec<u8>>, String> {
    let config = GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let without_padding = |text: &'_ str| text.trim_end_matches('=').to_owned();
    if KNOWN_KEYS.iter().any(|known| without_padding(known) == without_padding(text)) {
        return Err("a key of your own, because everybody knows this one".to_owned());
    }
    let key = GeneralPurpose::new(&STANDARD, config).decode(text).ok().filter(|key| key.len() >= MIN_KEY_BYTES);
    let allowed = || format!("Base64 of at least {MIN_KEY_BYTES} bytes, for example from `openssl rand -base64 32`");
    key.map(Secret).ok_or_else(allowed)
}

fn host_names(text: &str) -> Result<Vec<String>, String> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-._*".contains(&byte);
    if !parts(text).all(|name| name.bytes().all(is_legal)) {
        return Err("host names without scheme and port, such as nacre.example,*.ops.example".to_owned());
    }
    Ok(parts(text).map(|name| name.trim_end_matches('.').to_ascii_lowercase()).collect())
}

fn header_name(text: &str) -> Result<String, String> {
    let is_legal = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
    if text.bytes().all(is_legal) { Ok(text.to_owned()) } else { Err("the name of an HTTP header".to_owned()) }
}

fn visible_text(text: &str) -> Result<String, String> {
    let is_visible = text.bytes().all(|b| matches!(b, b' '..=b'~'));
    if is_visible { Ok(text.to_owned()) } else { Err("of visible ASCII characters".to_owned()) }
}
