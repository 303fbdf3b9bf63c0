//! Reads the configuration of a node and checks it.
//!
//! A property is a setting with a name, such as `server.port`. It can be set by a flag, by an environment variable or
//! in the file `conf/application.properties`. If several of them set the same property, the first in this order wins. A
//! property that nobody sets has a default value. Where Nacos has a property, nacre uses the same name
//! (`spec/configuration.md`), so that files made for Nacos can be used unchanged. The module `names` adds the names of later
//! versions and of the container image, and `ignored` reports everything that has no effect.
//!
//! [`Config::load`] reads the configuration in two steps. First, the module `sources` collects the values of all
//! properties as text. Then each struct of settings parses the texts of its own properties; the module `keys` explains
//! how a struct declares them. A wrong value stops the start with an error message of one line. The message names the
//! property, the value, where the value was found and what is allowed.
//!
//! No other module reads the environment or the files in `conf/`.

mod advice;
pub(crate) mod auth;
mod backup;
mod cluster;
mod demands;
mod diff;
pub(crate) mod dns;
pub(crate) mod flags;
#[cfg(test)]
pub(crate) mod generated;
mod groups;
mod guessed;
mod ignored;
mod journal;
mod keys;
mod log;
mod members;
mod metrics;
mod names;
pub(crate) mod outside;
mod predecessor;
mod properties;
#[cfg(test)]
pub(crate) mod reference;
mod secrets;
mod sources;
pub(crate) mod span;
mod summary;
mod template;
pub(crate) mod tilde;
mod tls;
mod token_key;
mod value;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use auth::GuardSettings;
pub(crate) use auth::{AuthSettings, Secret};
use backup::BackupSettings;
pub(crate) use cluster::{AddressServer, ClusterSettings, Lookup, MEMBERS_KEY, NamedBy, WAYS_OUT};
pub(crate) use diff::{Diff, diff};
use dns::DnsSettings;
pub use flags::Flags;
use groups::{ApiSettings, CheckSettings, ProxySettings, ServerProperties, WaitSettings};
pub(crate) use groups::{
    CommitLimits, GrpcPort, HttpLimits, NamingSettings, RaftSettings, RestoreSettings, StoreSettings,
};
pub(crate) use groups::{ConfigurationSettings, V1Like};
use ipnet::IpNet;
pub(crate) use journal::{JournalSettings, NotifySettings, Receiver};
pub(crate) use keys::Key;
pub use keys::keys;
pub(crate) use log::{LogFileSettings, LogFormat, LogLimits, LogSettings};
pub(crate) use members::Member;
pub(crate) use members::{parse as parse_members, read_file as read_members};
pub(crate) use metrics::MetricsSettings;
use outside::OutsideSettings;
pub use properties::read_password;
pub(crate) use secrets::KeyFile;
use sources::Sources;
pub(crate) use sources::{Setting, Source};
pub(crate) use template::write_template;
pub use tls::TlsSettings;
pub(crate) use tls::{MemberTlsSettings, read_again as read_tls_again};

use crate::error::{Error, Result};

const CONTEXT_PATH_KEY: &str = "server.servlet.contextPath";
const DATA_DIR_KEY: &str = "nacre.data-dir";

/// All settings of a node.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// Absolute path of the folder with `conf/`, `data/` and `logs/`. It need not exist.
    pub home: PathBuf,
    /// Absolute path of the folder for the node's data on disk. It need not exist.
    pub data_dir: PathBuf,
    /// TCP port for clients; 0 to let the operating system choose one.
    pub port: u16,
    /// TCP port for clients that use gRPC.
    pub grpc_port: GrpcPort,
    /// IP address to listen on; `None` to listen on all addresses.
    pub(crate) bind: Option<IpAddr>,
    /// Prefix of all paths, such as `/nacos`; blank for none.
    pub context_path: String,
    /// IP address or host name by which other nodes know this one; `None` to find it out at the start.
    pub ip: Option<String>,
    /// The value of the property `nacos.functionMode`, or `None` when it is not set. The node only shows it
    /// in its API.
    pub(crate) function_mode: Option<&'static str>,
    /// Whether the node runs alone, that is, without other members of a cluster.
    pub standalone: bool,
    /// The members of the cluster. This node may be in the list or not. The list is empty when the node runs alone. It
    /// is also empty when the node gets the members from an HTTP server, because it asks that server later.
    pub members: Vec<Member>,
    /// Where the list of members comes from.
    pub(crate) named_by: NamedBy,
    /// Which setting asks for a cluster, if one does although nothing names members.
    pub(crate) unmet_cluster: Option<&'static str>,
    /// The HTTP server that the node asks for the members of the cluster. It is only used if `named_by` is
    /// [`NamedBy::AddressServer`].
    pub(crate) address_server: AddressServer,
    /// How the members of the cluster send their data to each other.
    pub(crate) cluster: ClusterSettings,
    /// Settings of Raft, the protocol that keeps persistent data equal on all members of the cluster.
    pub(crate) raft: RaftSettings,
    /// How clients and other nodes of the cluster prove who they are.
    pub auth: AuthSettings,
    /// Which parts need a login even if applications don't.
    pub(crate) guards: GuardSettings,
    /// The directory and the identity provider that may vouch for a user.
    pub(crate) outside: OutsideSettings,
    /// How the store on disk is written.
    pub(crate) store: StoreSettings,
    /// How the node restores its data when it starts again.
    pub(crate) restore: RestoreSettings,
    /// Limits of the HTTP server.
    pub(crate) http: HttpLimits,
    /// Whether clients can or must encrypt their connections.
    pub tls: TlsSettings,
    pub(crate) member_tls: MemberTlsSettings,
    pub(crate) proxies: ProxySettings,
    pub(crate) api: ApiSettings,
    pub(crate) checks: CheckSettings,
    pub(crate) waits: WaitSettings,
    pub(crate) configurations: ConfigurationSettings,
    /// The keys of the secrets among the values. The first one encrypts.
    pub(crate) secret_keys: Secret<Vec<Vec<u8>>>,
    pub(crate) key_file: KeyFile,
    pub(crate) journal: JournalSettings,
    /// Where notifications go. The address of a webhook is often its password too.
    pub(crate) notify: Secret<NotifySettings>,
    pub(crate) backup: BackupSettings,
    /// Networks to which a client may direct its pushes (messages about changed services). A client can name the
    /// address for its pushes in the parameter `clientIP`. The node only uses this address if it is in one of these
    /// networks. Otherwise it sends the pushes to the address that the request came from.
    pub(crate) push_allow_client_ip: Vec<IpNet>,
    /// Limits for changes that wait to be written to disk.
    pub(crate) commit: CommitLimits,
    /// Whether the node removes instances whose heartbeats have stopped, and when it removes services without
    /// instances.
    pub(crate) naming: NamingSettings,
    /// Which pages with metrics the node serves, and on which ports.
    pub(crate) metrics: MetricsSettings,
    pub(crate) dns: DnsSettings,
    /// The settings of Nacos that ask for a protection by TLS.
    pub(crate) demands: Vec<demands::Demand>,
    /// What is logged, and where.
    pub log: LogSettings,
    /// Every property with its value and the place where it was set.
    pub settings: Vec<Setting>,
    /// Warnings about settings that are allowed but questionable. They are logged as soon as logging has started.
    pub warnings: Vec<String>,
    /// Names of Nacos and Spring that are set but mean nothing to nacre. They get no warning each, because most files
    /// made for Nacos have many of them.
    pub unused: Vec<String>,
}

/// Returns the environment variables of this process. Bytes that are not UTF-8 are replaced.
pub(crate) fn environment() -> impl Iterator<Item = (String, String)> {
    let text = |value: OsString| value.to_string_lossy().into_owned();
    std::env::vars_os().map(move |(name, value)| (text(name), text(value)))
}

impl Config {
    /// Reads the configuration. Creates and changes no files.
    pub fn load(flags: &Flags, environment: impl IntoIterator<Item = (String, String)>) -> Result<Self> {
        Self::load_with(flags, &[], environment)
    }

    /// Like [`Config::load`], with the names and values that a program has set. They count like flags.
    pub(crate) fn load_with(
        flags: &Flags,
        options: &[(String, String)],
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self> {
        Self::read(flags, Sources::new(flags, options, environment))
    }

    fn read(flags: &Flags, mut sources: Sources) -> Result<Self> {
        let home = home(flags, &mut sources)?;
        add_properties_file(&mut sources, &home)?;
        let server = ServerProperties::read(&mut sources)?;
        let (bind, port, ip) = (server.bind, server.port, server.ip.or(server.inetutils_ip));
        let (members, named_by) = cluster::members(&mut sources, &home)?;
        let address_server = address_server(&mut sources, &server.context_path)?;
        let metrics = MetricsSettings::read(&mut sources)?;
        metrics.check_bind(&sources, bind, port)?;
        let checks = CheckSettings::read(&mut sources)?;
        let proxies = ProxySettings::read(&mut sources)?;
        let waits = WaitSettings::read(&mut sources)?;
        let configurations = ConfigurationSettings::read(&mut sources)?;
        let api = ApiSettings::read(&mut sources)?;
        let journal = JournalSettings::read(&mut sources)?;
        let notify = Secret(NotifySettings::read(&mut sources)?);
        let backup = backup::read(&mut sources, &home)?;
        let has_peers = members.iter().any(|member| !member.is_own(ip.as_deref(), bind, port));
        let standalone = !has_peers && named_by != NamedBy::AddressServer;
        let expected = if standalone && named_by != NamedBy::Nobody { cluster::expected_by(&sources) } else { None };
        warn_of_expectations(&mut sources, expected, server.function_mode);
        let data_dir = data_dir(&mut sources, &home, &server.data_dir)?;
        let (secret_keys, key_file) = secrets::read(&mut sources, &home, &data_dir, &backup.dir)?;
        let (auth, guards) = AuthSettings::read(&mut sources, &data_dir)?;
        let outside = OutsideSettings::read(&mut sources, &home)?;
        let log = LogSettings::read(&mut sources, &home)?;
        let cluster = ClusterSettings::read(&mut sources)?;
        let store = StoreSettings::read(&mut sources)?;
        let restore = RestoreSettings::read(&mut sources)?;
        let naming = NamingSettings::read(&mut sources)?;
        let http = HttpLimits::read(&mut sources)?;
        let (tls, member_tls) = tls::read(&mut sources, &home)?;
        Ok(Self {
            port,
            grpc_port: server.grpc_port,
            bind,
            ip,
            function_mode: server.function_mode,
            standalone,
            unmet_cluster: if members.is_empty() { expected } else { None },
            members,
            named_by,
            address_server,
            context_path: server.context_path,
            auth,
            guards,
            outside,
            data_dir,
            log,
            cluster,
            store,
            restore,
            naming,
            http,
            tls,
            member_tls,
            proxies,
            api,
            checks,
            waits,
            configurations,
            secret_keys,
            key_file,
            journal,
            notify,
            backup,
            push_allow_client_ip: server.push_allow_client_ip,
            raft: RaftSettings::read(&mut sources)?,
            commit: CommitLimits::read(&mut sources)?,
            dns: DnsSettings::read(&mut sources)?,
            demands: demands::read(&sources),
            metrics,
            home,
            settings: sources.settings,
            warnings: sources.warnings,
            unused: sources.unused,
        })
    }

    /// Reads the configuration of the node with this home folder, for a command that works on its files.
    pub(crate) fn of_home(home: Option<PathBuf>) -> Result<Self> {
        Self::load(&Flags { home, ..Flags::default() }, environment())
    }

    /// Like [`Config::of_home`], but with logins for people. The node may get them from a flag, which no command sees.
    pub(crate) fn of_home_with_logins(home: Option<PathBuf>) -> Result<Self> {
        let switches = [auth::CONSOLE_KEY, auth::ADMIN_KEY].map(|key| (key.to_owned(), "true".to_owned()));
        Self::load_with(&Flags { home, ..Flags::default() }, &switches, environment())
    }

    /// Adopts new values from `later`, a configuration that was read while the node runs. Properties that need a
    /// restart keep their old values. Afterwards, [`diff()`] only finds these properties.
    ///
    /// This function changes the fields `settings`, `members`, `named_by`, `auth`, `guards`, `tls`, `member_tls` and
    /// `secret_keys`. The running parts get all other values from `later` itself.
    pub(crate) fn take_live(&mut self, later: Config) {
        self.auth = later.auth.clone();
        self.guards = later.guards.clone();
        self.tls = later.tls.clone();
        self.member_tls = later.member_tls.clone();
        self.secret_keys = later.secret_keys.clone();
        let is_live: Vec<bool> = later.settings.iter().map(|new| diff::is_live(new.key, self, &later)).collect();
        for ((setting, new), _) in
            self.settings.iter_mut().zip(later.settings).zip(is_live).filter(|(_, is_live)| *is_live)
        {
            if new.key.name == MEMBERS_KEY {
                self.members.clone_from(&later.members);
                self.named_by.clone_from(&later.named_by);
            }
            *setting = new;
        }
    }

    /// Whether any part of the node needs a login.
    pub(crate) fn has_logins(&self) -> bool {
        self.auth.enabled || self.guards.console || self.guards.admin
    }

    /// Returns whether `member` is this node. This only compares the names and addresses in the configuration, without
    /// a DNS lookup. So it doesn't recognize every name of the node.
    pub(crate) fn is_own(&self, member: &Member) -> bool {
        member.is_own(self.ip.as_deref(), self.bind, self.port)
    }

    /// Returns the path of the folder `conf`, which contains the configuration files of this node.
    pub(crate) fn conf_dir(&self) -> PathBuf {
        self.home.join("conf")
    }
}

/// Reads where the address server is. By default, its list lies below the node's own context path.
fn address_server(sources: &mut Sources, context_path: &str) -> Result<AddressServer> {
    let mut server = AddressServer::read(sources)?;
    if server.target.is_empty() {
        server.target = format!("{context_path}/serverlist");
    }
    Ok(server)
}

/// Adds the properties file in `home` to the sources, and warns of files and properties that have no effect.
fn add_properties_file(sources: &mut Sources, home: &Path) -> Result<()> {
    sources.warnings.extend(ignored::files(home));
    sources.add_file(&properties_path(home))?;
    ignored::report(sources, &properties_path(home))
}

/// Warns of settings that seem to ask for a cluster, or for a part of Nacos, if the node won't be that.
fn warn_of_expectations(sources: &mut Sources, cluster: Option<&str>, function_mode: Option<&str>) {
    if let Some(sign) = cluster {
        sources.warnings.push(format!("{sign}, but the node runs alone; {WAYS_OUT}"));
    }
    if let Some(mode) = function_mode {
        sources.warnings.push(format!("nacos.functionMode={mode} switches nothing off: nacre serves both parts"));
    }
}

fn properties_path(home: &Path) -> PathBuf {
    home.join("conf").join("application.properties")
}

/// Finds the home folder, which contains `conf/`, `data/` and `logs/`. The properties file can't set it, because that
/// file is in the home folder itself.
fn home(flags: &Flags, sources: &mut Sources) -> Result<PathBuf> {
    let variable = sources.variable("NACOS_HOME").map(PathBuf::from);
    let (path, source) = match (&flags.home, variable) {
        (Some(path), _) => (path.clone(), Source::Flag("--home")),
        (None, Some(path)) => (path, Source::Environment("NACOS_HOME".to_owned())),
        (None, None) => (PathBuf::from("."), Source::Default),
    };
    let shown = value::shown(&path.to_string_lossy());
    let found = tilde::resolve_and_warn(Path::new(""), &path, &mut sources.warnings).and_then(|path| folder(&path));
    found.map_err(|allowed| Error::Setup(format!("nacos.home={shown} (from {source}): must be {allowed}")))
}

/// Finds the folder of the store. A relative path from a flag is relative to the working directory, like every path on
/// a command line. Any other relative path is relative to the home folder.
fn data_dir(sources: &mut Sources, home: &Path, given: &str) -> Result<PathBuf> {
    let (base, given) = match (given, sources.source(DATA_DIR_KEY)) {
        ("", _) => (home, "data"),
        (path, Source::Flag(_)) => (Path::new(""), path),
        (path, _) => (home, path),
    };
    let data_dir = folder_of(sources, DATA_DIR_KEY, base, given)?;
    sources.warnings.extend(predecessor::warnings(home, &data_dir, Path::new(predecessor::IMAGE_HOME)));
    Ok(data_dir)
}

/// Returns the folder that the property `key` names by the text `given`. A relative path is below `base`.
fn folder_of(sources: &mut Sources, key: &str, base: &Path, given: &str) -> Result<PathBuf> {
    let found = tilde::resolve_and_warn(base, Path::new(given), &mut sources.warnings).and_then(|path| folder(&path));
    found.map_err(|allowed| sources.refuse(key, &allowed))
}

/// Returns the absolute path of a folder. The folder need not exist, but it is an error if `path` is a file. The error
/// text says which paths are allowed.
fn folder(path: &Path) -> Result<PathBuf, String> {
    let absolute = std::path::absolute(path).map_err(|error| format!("the path of a folder: {error}"))?;
    match std::fs::metadata(&absolute) {
        Ok(found) if !found.is_dir() => Err("a folder, but this is a file".to_owned()),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(format!("a folder that can be read: {error}")),
        _ => Ok(absolute.components().collect()),
    }
}
