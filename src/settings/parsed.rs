//! Holds the settings that [`Config`] has no field for, because a new field would break programs that build one.

use std::ops::{Deref, DerefMut};

use super::auth::GuardSettings;
use super::backup::BackupSettings;
use super::groups::{ApiSettings, CheckSettings, ConfigurationSettings, ProxySettings, WaitSettings};
use super::{Config, JournalSettings, MemberTlsSettings, NotifySettings, Sources};
use crate::error::Result;

/// The settings that came after the fields of [`Config`] were released. A new group of properties goes here.
#[derive(Debug, Clone)]
pub(crate) struct AddedSettings {
    pub(crate) checks: CheckSettings,
    pub(crate) proxies: ProxySettings,
    pub(crate) waits: WaitSettings,
    pub(crate) configurations: ConfigurationSettings,
    pub(crate) guards: GuardSettings,
    pub(crate) api: ApiSettings,
    pub(crate) journal: JournalSettings,
    pub(crate) notify: NotifySettings,
    pub(crate) backup: BackupSettings,
}

impl AddedSettings {
    /// Parses the properties of `config`. [`Config::load`] has already refused wrong values.
    pub(crate) fn of(config: &Config) -> Result<Self> {
        let sources = &mut Sources::of(&config.settings);
        Ok(Self {
            checks: CheckSettings::read(sources)?,
            proxies: ProxySettings::read(sources)?,
            waits: WaitSettings::read(sources)?,
            configurations: ConfigurationSettings::read(sources)?,
            guards: GuardSettings::read(sources)?,
            api: ApiSettings::read(sources)?,
            journal: JournalSettings::read(sources)?,
            notify: NotifySettings::read(sources)?,
            backup: BackupSettings::read(sources)?,
        })
    }
}

/// All settings of a node, parsed once.
#[derive(Debug, Clone)]
pub(crate) struct Parsed {
    config: Config,
    pub(crate) added: AddedSettings,
    pub(crate) member_tls: MemberTlsSettings,
}

impl Parsed {
    pub(crate) fn new(config: Config) -> Result<Self> {
        let member_tls = MemberTlsSettings::of(&config)?;
        Ok(Self { added: AddedSettings::of(&config)?, member_tls, config })
    }

    /// Whether any part of the node needs a login.
    pub(crate) fn has_logins(&self) -> bool {
        self.auth.enabled || self.added.guards.console || self.added.guards.admin
    }

    /// See [`Config::take_live`].
    pub(crate) fn take_live(&mut self, later: Self) -> Result<()> {
        self.config.take_live(later.config);
        self.member_tls = later.member_tls;
        self.added = AddedSettings::of(&self.config)?;
        Ok(())
    }
}

impl Deref for Parsed {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.config
    }
}

/// This is for the fields that the node finds out while it runs. Change `settings` only by [`Parsed::take_live`].
impl DerefMut for Parsed {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.config
    }
}
