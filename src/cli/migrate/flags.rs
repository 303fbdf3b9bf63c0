//! Defines the flags of `nacre migrate`, which copies the data of a running Nacos server.

use std::path::PathBuf;

/// Text below the help of this command.
pub(crate) const HELP: &str = "\
Examples:
  nacre migrate --from http://nacos.example:8848 --dry-run            show what would be copied
  nacre migrate --from http://nacos.example:8848 --home /srv/nacre    copy into /srv/nacre/data
  nacre migrate --from nacos.example --home /srv/nacre --verify       name what has changed since the copy
  NACRE_PASSWORD=... nacre migrate --from nacos.example --username nacos

The command copies namespaces, configurations with their gray releases, services, clusters, persistent and ephemeral \
instances, users with their passwords, roles, permissions and switches. It changes nothing in Nacos. The data directory \
gets the whole copy or nothing.

Afterwards, stop Nacos and start nacre at its address. The ephemeral instances wait for their clients as after a \
restart. For a cluster, copy into the data directory of one member before any member is started.

Exit codes:
  0  everything was copied; with --verify, nothing has changed in Nacos
  1  the copy was made, but some things had to be left out; with --verify, Nacos has changed; the result names them
  2  the flags or the configuration are wrong; one line on standard error says what
  3  nothing was copied or compared, for example because the password is wrong or the directory has data";

/// The Nacos server that `nacre migrate` reads, and the data folder that it fills.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
#[non_exhaustive]
pub(crate) struct MigrateFlags {
    /// URL of Nacos, such as http://nacos.example:8848
    ///
    /// Add the context path if it is neither /nacos nor /. With https://, the variable SSL_CERT_FILE can name the
    /// certificates to trust.
    #[arg(long, value_name = "URL")]
    #[allow(rustdoc::bare_urls, reason = "this comment is the text of --help")]
    pub from: String,
    /// Administrator of Nacos to log in as
    ///
    /// If Nacos has authentication, the default is the variable NACRE_USERNAME.
    #[arg(long, value_name = "NAME", requires = "password")]
    pub username: Option<String>,
    /// Password of the user
    ///
    /// In the environment, other users of this machine can't see it.
    #[arg(long, value_name = "TEXT", env = "NACRE_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// Home directory [env: NACOS_HOME] [default: .]
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,
    /// Empty data directory [default: HOME/data]
    #[arg(long, visible_alias = "dir", value_name = "DIR")]
    pub data_dir: Option<String>,
    /// Also copy the gray releases for this tag
    ///
    /// Nacos can't list them. Give the flag once for each tag, also with --verify.
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Print the result, but write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Name what has changed in Nacos since the copy
    ///
    /// This copies nothing, and nacre may be running.
    #[arg(long, conflicts_with = "dry_run")]
    pub verify: bool,
}
