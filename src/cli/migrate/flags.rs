//! Defines the flags of `nacre migrate`, which copies the data of a running Nacos server.

use std::path::PathBuf;

/// Text below the help of this command.
pub(crate) const HELP: &str = "\
Examples:
  nacre migrate --from http://nacos.example:8848 --dry-run            show what would be copied
  nacre migrate --from http://nacos.example:8848 --home /srv/nacre    copy into /srv/nacre/data
  nacre migrate --from nacos.example --home /srv/nacre --verify       name what has changed since the copy
  NACRE_PASSWORD=... nacre migrate --from nacos.example --username nacos

The command copies namespaces, configurations with their variants, services, clusters, persistent and ephemeral \
instances, users with their passwords, roles, permissions and switches. It changes nothing in Nacos. The data folder \
gets the whole copy or nothing.

Afterwards, stop Nacos and start nacre at its address. The ephemeral instances wait for their clients as after a \
restart. For a cluster, copy into the folder of one member before any member is started.

Exit codes:
  0  everything was copied; with --verify, nothing has changed in Nacos
  1  the copy was made, but some things had to be left out; with --verify, Nacos has changed; the result names them
  2  the flags or the configuration are wrong; one line on standard error says what
  3  nothing was copied or compared, for example because the password is wrong or the folder has data";

/// The Nacos server that `nacre migrate` reads, and the data folder that it fills.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
#[non_exhaustive]
pub struct MigrateFlags {
    /// URL of the Nacos server, such as http://nacos.example:8848; add the context path if it is neither /nacos nor
    /// /. With https://, the variable SSL_CERT_FILE can name the certificates to trust
    #[arg(long, value_name = "URL")]
    #[allow(rustdoc::bare_urls, reason = "this comment is the text of --help")]
    pub from: String,
    /// Administrator of the Nacos server to log in as [default: NACRE_USERNAME, if the server asks for a login]
    #[arg(long, value_name = "NAME", requires = "password")]
    pub username: Option<String>,
    /// Password of the user. When it is given in the environment, other users of this machine can't see it
    #[arg(long, value_name = "TEXT", env = "NACRE_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// Home folder of the new node [env: NACOS_HOME] [default: the working directory]
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,
    /// Folder of the store, which must have no data yet [default: data/ in the home folder]
    #[arg(long, visible_alias = "dir", value_name = "DIR")]
    pub data_dir: Option<String>,
    /// Also copy the texts for this tag, which Nacos can't list. Give the flag once for each tag, also with --verify
    #[arg(long = "tag", value_name = "TAG")]
    pub tags: Vec<String>,
    /// Read and check everything and print the result, but write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Copy nothing, but name what has changed in Nacos since it was copied to the data folder. nacre may be running
    #[arg(long, conflicts_with = "dry_run")]
    pub verify: bool,
}
