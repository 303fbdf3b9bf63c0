//! Prepares authentication: loads the key that signs login tokens, and creates the first administrator.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::{new_password, token_keys};
use crate::api::App;
use crate::api::accounts::lapse;
use crate::api::accounts::outsiders::Servers;
use crate::api::admit::callers;
use crate::auth::{Area, Auth, Options, password};
use crate::error::{Error, Result, with_remedy};
use crate::model::account::PasswordHash;
use crate::model::account::{ADMIN_ROLE, ADMIN_USER, AccountChange, DEFAULT_PASSWORD};
use crate::model::command::{Command, Outcome};
use crate::model::guard::Expect;
use crate::os::rights;
use crate::settings::{Config, Secret};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::TOKEN_KEY;
use crate::store::token_key::{self, KEY_BYTES};

/// A password with fewer characters than this causes a warning.
const GOOD_PASSWORD_CHARS: usize = 12;
/// The members of a cluster check at this interval whether they should create the first administrator.
const ADMIN_PAUSE: Duration = Duration::from_millis(500);
/// The leader tries first, and then the followers in the order of the list. Each turn lasts this many checks.
const TURN_CHECKS: usize = 4;

/// Creates the part of the node that checks logins and permissions.
///
/// # Errors
/// [`Error::Setup`] when the key for signing login tokens can't be read or stored.
pub(super) fn auth(config: &Config) -> Result<Auth> {
    let auth = Auth::new(options(config)?, &areas(config))?;
    token_keys::restore(config, &auth);
    bar_public_password(config, &auth);
    Ok(auth)
}

/// Lets new settings take effect. `options` must be those of `config`.
pub(super) fn apply(config: &Config, options: Options, app: &App) -> Result<()> {
    bar_public_password(config, &app.auth);
    // Networks that take the place of logins must count before these end.
    if config.is_bounded() && !config.auth.enabled {
        app.callers.set(config);
    }
    app.auth.replace(options, &areas(config))?;
    token_keys::follow_settings(config, &app.auth);
    lapse::follow(app, config);
    callers::follow(app, config);
    app.push.review();
    Ok(())
}

/// A member may get the public password from its peers after its start, and serves logins before it can replace it.
fn bar_public_password(config: &Config, auth: &Auth) {
    let given = config.auth.admin_password.as_ref().map(|Secret(text)| text.as_str());
    let is_allowed = given.map_or(config.auth.allows_public, |given| given == DEFAULT_PASSWORD);
    auth.bars_default_password.store(config.has_logins() && !is_allowed, Ordering::Release);
}

/// Prepares the directory and the identity provider that the settings name.
pub(super) fn servers(config: &Config) -> Result<Servers> {
    Servers::of(&config.outside).map_err(|error| Error::Setup(error.message().to_owned()))
}

/// Returns the areas that need logins even if clients don't.
fn areas(config: &Config) -> Vec<Area> {
    let guards = &config.guards;
    [guards.console.then_some(Area::Console), guards.admin.then_some(Area::Admin)].into_iter().flatten().collect()
}

/// Warns if somebody has created users but no login is required, which usually means that a flag was forgotten.
pub(super) fn warn_if_unused(app: &App) {
    let users = app.registry.settings().users().len();
    if users > 0 && !app.auth.has_logins() {
        tracing::warn!(
            users,
            "this node has users, but logins are off, so every caller may change the registry and all configurations; \
             start it with --auth or set nacos.core.auth.enabled=true"
        );
    }
}

/// Returns the authentication settings, including the key for signing login tokens.
///
/// # Errors
/// [`Error::Setup`] when the key for signing login tokens can't be read or stored.
pub(super) fn options(config: &Config) -> Result<Options> {
    let settings = &config.auth;
    let token_key = match (&settings.token_key, config.has_logins()) {
        // Without authentication, tokens have no meaning. Sign them with a random key, so that they don't become valid
        // when authentication is turned on.
        (_, false) => password::random::<KEY_BYTES>()?.to_vec(),
        (Some(Secret(key)), true) => key.clone(),
        (None, true) => load_or_create_key(&config.data_dir)?,
    };
    let identity = identity(config);
    let (enabled, check_peers, token_ttl_s) = (settings.enabled, settings.check_peers, settings.token_ttl_s);
    Ok(Options { enabled, token_key, token_ttl_s, identity, check_peers })
}

/// Returns the name and the value of the header by which the members of a cluster recognize each other.
pub(super) fn identity(config: &Config) -> Option<(String, String)> {
    config.auth.identity.as_ref().map(|(header, Secret(value))| (header.clone(), value.clone()))
}

/// Reads the key for signing login tokens from the data folder. If there is none, a new key is generated and stored in
/// a file that only the current user can read.
fn load_or_create_key(data_dir: &Path) -> Result<Vec<u8>> {
    let dir = DataDir::at(data_dir);
    let path = data_dir.join(TOKEN_KEY);
    let fault = |error| Error::Setup(format!("the token key in {}: {}", path.display(), with_remedy(&error, data_dir)));
    let Some(key) = token_key::read(data_dir).map_err(fault)? else {
        let key = password::random::<KEY_BYTES>()?;
        dir.create_if_missing().and_then(|()| token_key::write(&dir, &key)).map_err(fault)?;
        return Ok(key.to_vec());
    };
    // An operator may have put another key there since the start.
    dir.note_change(TOKEN_KEY);
    if rights::mode(&fs::metadata(&path).map_err(fault)?).is_some_and(|mode| mode & 0o077 != 0) {
        let path = path.display();
        tracing::warn!(%path, "other users can read or change the token key; run chmod 600 on the file");
    }
    Ok(key)
}

/// Returns the key that this node has once generated, if it can be read.
pub(super) fn stored_key(data_dir: &Path) -> Option<Vec<u8>> {
    token_key::read(data_dir).ok()?
}

/// Returns the password that the operator has given for the administrator, unless it is the default of Nacos.
fn replacement(config: &Config) -> Option<&str> {
    let Secret(given) = config.auth.admin_password.as_ref().filter(|_| config.has_logins())?;
    (given != DEFAULT_PASSWORD).then_some(given)
}

/// Returns the [replacement] if the administrator still has the default password, as after a copy from Nacos. The guard says
/// that this is still so.
fn due_replacement<'c>(config: &'c Config, app: &App) -> Option<(&'c str, Expect)> {
    let (given, user) = (replacement(config)?, app.registry.settings().user(ADMIN_USER)?);
    if !password::fits(DEFAULT_PASSWORD, &user.password_hash) {
        return None;
    }
    Some((given, Expect::Password(ADMIN_USER.into(), Some(PasswordHash(user.password_hash)))))
}

/// Creates the first administrator if there is none, replaces the default password of Nacos by the given one, and warns
/// about a weak password. Does nothing when authentication is off.
///
/// # Errors
/// [`Error::Setup`] when the administrator can't be stored or the generated password can't be shown.
pub(super) async fn ensure_admin(config: &Config, app: &App) -> Result<()> {
    if !config.has_logins() {
        return Ok(());
    }
    let given = config.auth.admin_password.as_ref().map(|Secret(text)| text.as_str());
    let settings = app.registry.settings();
    if !settings.roles().iter().any(|(role, _)| **role == *ADMIN_ROLE) {
        let password = match given {
            Some(password) => password.to_owned(),
            None => generate_password()?,
        };
        let hash = match config.secret_token_key() {
            Some(key) => password::hash_of_first_admin(&password, key)?,
            None => password::hash(&password)?,
        };
        let change = AccountChange::FirstAdmin { user: ADMIN_USER.into(), hash: hash.clone() };
        let made = app.run(Command::Account(change)).await;
        made.map_err(|error| Error::Setup(format!("the user {ADMIN_USER} can't be created: {error}")))?;
        if settings.user(ADMIN_USER).is_some_and(|user| user.password_hash != hash.0) {
            tracing::warn!(
                "another member has created the user {ADMIN_USER} first; the password of this one is not valid"
            );
        } else {
            tracing::info!("first start with authentication: created the user {ADMIN_USER}");
        }
    }
    new_password::apply(config, app).await;
    if let Some((given, guard)) = due_replacement(config, app) {
        let change = AccountChange::SetPassword { user: ADMIN_USER.into(), hash: password::hash(given)? };
        let changed = app.run(Command::If(vec![guard], Box::new(Command::Account(change)))).await;
        let failed = |error| Error::Setup(format!("the password of {ADMIN_USER} can't be replaced: {error}"));
        if changed.map_err(failed)? == Outcome::Done {
            tracing::warn!(
                "the user {ADMIN_USER} had the password nacos, and now has that of nacre.auth.admin.password"
            );
        }
    }
    warn_about_weak_password(given, settings.user(ADMIN_USER).map(|user| user.password_hash));
    Ok(())
}

/// Creates the first administrator of a cluster. All members share the same users, so the Raft leader does it. But while
/// logins are switched on member by member, the leader may not have them yet. So a follower only waits for a while.
/// The same goes for the replacement of the default password, since a second one would end the tokens of the first.
pub(super) async fn ensure_admin_of_group(config: Config, app: Arc<App>) {
    let Some(group) = app.consensus.as_ref().filter(|_| config.has_logins()) else { return };
    let (own, mut checks_with_leader) = (app.members.own().address(), 0);
    let turns = 1 + app.members.others().iter().filter(|member| member.address() < own).count();
    loop {
        checks_with_leader = if group.has_caught_up() && group.has_leader() { checks_with_leader + 1 } else { 0 };
        let leads = group.state().is_some_and(|state| state.is_leader);
        let has_admin = app.registry.settings().roles().iter().any(|(role, _)| **role == *ADMIN_ROLE);
        let is_done = || has_admin && due_replacement(&config, &app).is_none();
        if group.has_caught_up() && (leads || is_done() || checks_with_leader > turns * TURN_CHECKS) {
            match ensure_admin(&config, &app).await {
                Ok(()) => return,
                Err(error) => tracing::warn!(%error, "the first administrator can't be created yet; trying again"),
            }
        }
        tokio::time::sleep(ADMIN_PAUSE).await;
    }
}

/// Returns a random password of 20 characters.
///
/// # Errors
/// [`Error::Setup`] when the system provides no random numbers.
pub(super) fn random_password() -> Result<String> {
    Ok(URL_SAFE_NO_PAD.encode(password::random::<15>()?))
}

/// Generates a password and prints it to standard error. The password is printed before it takes effect, so that a
/// crash in between locks nobody out. It isn't logged, because log files are kept and copied.
fn generate_password() -> Result<String> {
    let password = random_password()?;
    let told = writeln!(
        io::stderr().lock(),
        "nacre: first start with authentication: user {ADMIN_USER}, password {password} (shown only once)"
    );
    told.map_err(|error| Error::Setup(format!("the password of {ADMIN_USER} can't be shown: {error}")))?;
    Ok(password)
}

/// Logs a warning when the administrator has the default password of Nacos or a short one. `given` is the configured
/// password, and `stored` is the hash of the current one.
fn warn_about_weak_password(given: Option<&str>, stored: Option<String>) {
    let Some(stored) = stored else { return };
    let short =
        given.filter(|password| password.chars().count() < GOOD_PASSWORD_CHARS && *password != DEFAULT_PASSWORD);
    if password::fits(DEFAULT_PASSWORD, &stored) {
        tracing::warn!("the user {ADMIN_USER} has the default password of Nacos; change it now");
    } else if short.is_some_and(|password| password::fits(password, &stored)) {
        tracing::warn!(
            "the user {ADMIN_USER} has a password with fewer than {GOOD_PASSWORD_CHARS} characters; change it"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_is_made_once_for_this_user_alone() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        let key = load_or_create_key(&data).unwrap();
        assert_eq!((key.len(), load_or_create_key(&data).unwrap()), (KEY_BYTES, key.clone()));
        let path = data.join(TOKEN_KEY);
        assert!(rights::mode(&fs::metadata(&path).unwrap()).is_none_or(|mode| mode & 0o777 == 0o600));
        fs::remove_file(&path).unwrap();
        fs::write(path.with_extension("key.new"), "left behind").unwrap();
        assert_ne!(load_or_create_key(&data).unwrap(), key);
    }

    #[test]
    fn a_file_that_is_no_key_stops_the_start() {
        let home = tempfile::tempdir().unwrap();
        for text in ["", "abc", "AAAA", "\u{0}"] {
            fs::write(home.path().join(TOKEN_KEY), text).unwrap();
            let error = load_or_create_key(home.path()).unwrap_err();
            assert!(matches!(&error, Error::Setup(text) if text.contains("token.key")), "{error}");
        }
    }
}
