//! Carries out `nacre user`, which sets a new password for a user who can't log in any more, or tries a login.

pub(super) mod trial;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use super::exit::{FAILED, MISCONFIGURED, fail, print};
use crate::error::Result;
use crate::model::account::is_ldap_user;
use crate::node;
use crate::registry::Settings;
use crate::settings::{self, Config};
use crate::store::tools;

/// Text below the help of `nacre user passwd`.
const EXAMPLES: &str = "\
The node takes the new password over when it next starts, or when it receives SIGHUP. In a cluster, run this on one \
member. Another password than before ends the user's tokens, so running applications of that user lose access.

Examples:
  nacre user passwd --home /srv/nacre                       a random password for the user nacos
  nacre user passwd --home /srv/nacre joe --stdin < secret  the password of joe, from a file";

/// Help users who can't log in any more
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub(crate) struct UserFlags {
    /// The subcommand, such as `passwd`.
    #[command(subcommand)]
    pub command: UserCommand,
}

/// A subcommand of `nacre user`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Subcommand)]
pub(crate) enum UserCommand {
    /// Set a new password for a user, without a login
    #[command(after_long_help = EXAMPLES)]
    Passwd {
        /// Name of the user
        #[arg(default_value = "nacos")]
        user: String,
        /// Read the new password from standard input, up to the end of the first line [default: print a random one]
        #[arg(long)]
        stdin: bool,
        /// Home directory [env: NACOS_HOME] [default: .]
        #[arg(long, value_name = "DIR")]
        home: Option<PathBuf>,
    },
    /// Try a login through LDAP or OpenID Connect, and print each step
    Try(trial::TryFlags),
}

/// Runs `nacre user passwd`, which sets a new password for `user`.
pub(super) fn passwd(user: &str, stdin: bool, home: Option<PathBuf>) -> ExitCode {
    let config = match Config::of_home(home.clone()) {
        Ok(config) => config,
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    if is_outsider(user, &config).unwrap_or_default() {
        return fail(FAILED, &format!("{user} logs in through LDAP or OpenID Connect, and has no password here"));
    }
    let with_logins = Config::of_home_with_logins(home).ok();
    if with_logins.as_ref().is_some_and(|config| is_outsider(user, config).unwrap_or_default()) {
        let _ =
            writeln!(io::stderr(), "nacre: if the node runs with --auth, it refuses a password for this outside user");
    }
    let given = match stdin.then(|| settings::read_password(io::stdin().lock())).transpose() {
        Ok(given) => given.unwrap_or_default(),
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    if matches!(config.data_dir.try_exists(), Ok(false)) {
        let dir = config.data_dir.display();
        return fail(FAILED, &format!("{dir} doesn't exist; name the node's home directory with --home"));
    }
    let token_key = with_logins.as_ref().and_then(Config::secret_token_key);
    let left =
        node::check_user(&config, user).and_then(|()| node::leave_password(&config.data_dir, user, &given, token_key));
    let left = match left {
        Ok(left) => left,
        Err(error) => return fail(FAILED, error.message()),
    };
    if !left.is_same {
        let _ = writeln!(
            io::stderr(),
            "nacre: warning: with another password, running applications that log in as {user} lose access; restart them \
             with the new one"
        );
    }
    let shown = if given.is_empty() { format!("the password {}", left.password) } else { "the new password".into() };
    print(|out| writeln!(out, "When the node starts, the user {user} gets {shown}"))
}

/// Whether a node with this configuration would refuse a password for `user`.
fn is_outsider(user: &str, config: &Config) -> Result<bool> {
    let outside = &config.outside;
    if is_ldap_user(user) {
        return Ok(outside.ldap.is_some());
    }
    Ok(outside.oidc.is_some() && Settings::of(tools::settings(&config.data_dir)?).outsider(user).is_some())
}
