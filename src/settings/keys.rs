//! Provides the macro [`settings!`], by which other modules declare the properties of the configuration.
//!
//! The macro defines a struct whose fields are read from properties. Each field names its property, the default value
//! and the rule for allowed values. `conf/application.properties` describes the same properties for users. A test
//! checks that both name the same properties and defaults. After a change, renew `src/guide/reference.md` with
//! `RENEW_GUIDE=1 cargo test --lib figures::reference`.

use super::auth::{AuthProperties, GuardSettings};
use super::backup::BackupSettings;
use super::cluster::{AddressServer, ClusterSettings, MemberProperties};
use super::dns::DnsSettings;
use super::groups::{
    ApiSettings, CheckSettings, CommitLimits, ConfigurationSettings, HttpLimits, NamingSettings, ProxySettings,
    RaftSettings, RestoreSettings, ServerProperties, StoreSettings, WaitSettings,
};
use super::journal::{JournalSettings, NotifySettings};
use super::log::LogProperties;
use super::metrics::MetricsSettings;
use super::outside::{LdapSettings, OidcSettings, TrustProperties};
use super::secrets::SecretProperties;
use super::tls::{MemberTlsProperties, TlsProperties};

/// Properties that have no effect any more, each with the reason. They are accepted with a warning, so that
/// an upgrade needs no change of the configuration.
pub(super) const RETIRED: [(&str, &str); 4] = [
    ("nacos.naming.data.warmup", "a node without data always waits for the other members"),
    ("nacos.naming.distro.loadDataRetryDelayMillis", "a node without data waits for the other members without a limit"),
    ("nacre.journal.max-version", "the journal always has all kinds of entries"),
    ("nacre.store.open-timeout-ms", "a node reads its store however long that takes"),
];

/// A property of the configuration, such as `server.port`.
#[derive(Debug, PartialEq, Eq)]
pub struct Key {
    /// Name in the spelling of `conf/application.properties`.
    pub name: &'static str,
    /// The default value, in the spelling of `conf/application.properties`.
    pub default: &'static str,
    /// Whether the property can change without a restart. The node reads its configuration again when it gets the
    /// signal SIGHUP.
    pub(crate) is_live: bool,
    /// Whether the value must not appear in messages or in the output of `--check-config`.
    pub(crate) is_secret: bool,
}

/// Declares a property that can only change with a restart of the node.
pub(super) const fn key(name: &'static str, default: &'static str) -> Key {
    Key { name, default, is_live: false, is_secret: false }
}

/// Declares a property that can change without a restart. A new value takes effect as soon as the running node reads
/// its configuration again.
pub(super) const fn live(name: &'static str, default: &'static str) -> Key {
    Key { is_live: true, ..key(name, default) }
}

/// Declares a property with a secret value, such as a password. Like a [live] property, it can change without a
/// restart.
pub(super) const fn secret(name: &'static str) -> Key {
    Key { is_secret: true, ..live(name, "") }
}

/// Returns all properties of the configuration, in the order in which they are read.
pub fn keys() -> impl Iterator<Item = &'static Key> {
    let groups = [
        ServerProperties::KEYS,
        MemberProperties::KEYS,
        AddressServer::KEYS,
        MetricsSettings::KEYS,
        CheckSettings::KEYS,
        ProxySettings::KEYS,
        WaitSettings::KEYS,
        ConfigurationSettings::KEYS,
        ApiSettings::KEYS,
        JournalSettings::KEYS,
        NotifySettings::KEYS,
        BackupSettings::KEYS,
        SecretProperties::KEYS,
        AuthProperties::KEYS,
        GuardSettings::KEYS,
        LdapSettings::KEYS,
        OidcSettings::KEYS,
        TrustProperties::KEYS,
        LogProperties::KEYS,
        ClusterSettings::KEYS,
        StoreSettings::KEYS,
        RestoreSettings::KEYS,
        NamingSettings::KEYS,
        HttpLimits::KEYS,
        TlsProperties::KEYS,
        MemberTlsProperties::KEYS,
        RaftSettings::KEYS,
        CommitLimits::KEYS,
        DnsSettings::KEYS,
    ];
    groups.into_iter().flatten()
}

/// Declares a struct whose fields are read from properties. Each field has the form `field: type = key, rule;`, for
/// example `port: u16 = key("server.port", "8848"), whole(0, 65535);`.
///
/// The key names the property and its default value. The rule is a function that turns the text of the property into a
/// value, or returns an error that says which texts are allowed (see [`value`](super::value)).
macro_rules! settings {
    ($(#[$attribute:meta])* $visibility:vis struct $name:ident {
        $($(#[$field_attribute:meta])* $field_visibility:vis $field:ident: $type:ty = $key:expr, $rule:expr;)*
    }) => {
        $(#[$attribute])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        $visibility struct $name {
            $($(#[$field_attribute])* $field_visibility $field: $type,)*
        }

        impl $name {
            /// The properties of this struct.
            pub(super) const KEYS: &'static [$crate::settings::Key] = &[$($key),*];

            /// Reads the properties of this struct.
            pub(super) fn read(sources: &mut $crate::settings::sources::Sources) -> $crate::error::Result<Self> {
                Ok(Self { $($field: sources.read(const { &$key }, $rule)?,)* })
            }
        }
    };
}
pub(super) use settings;
