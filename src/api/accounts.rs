//! The use cases of logins, users, roles and permissions (`spec/auth.md` 2 and 6).

pub(crate) mod directory;
pub(crate) mod lapse;
pub(crate) mod logouts;
pub(crate) mod offers;
pub(crate) mod outsiders;
pub(crate) mod provider;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::api::{self, Admitted, App, Guard, change_with};
use crate::auth::access::{self, is_admin};
use crate::auth::password::{self, Attempt, Verdict};
use crate::auth::token::Claims;
use crate::auth::{Auth, Login, filler, now_s, patterns};
use crate::error::{Error, Result};
use crate::model::account::{self, ADMIN_USER, AccountChange, DEFAULT_PASSWORD, PasswordHash};
use crate::model::command::Command;
use crate::model::guard::Expect;
use crate::model::settings::User;

/// The maximum length of the name of a user or role, in characters.
pub(crate) const MAX_NAME_CHARS: usize = account::MAX_NAME_CHARS;
/// The maximum length of a password, in characters. Only one that its user has already may have more than 72 bytes.
const MAX_PASSWORD_CHARS: usize = 512;
/// The maximum length of the pattern in a permission, such as `dev:*:*`, in characters.
const MAX_RESOURCE_CHARS: usize = 512;
/// The actions that a permission can allow: read, write, or both.
const ACTIONS: [&str; 3] = ["r", "w", "rw"];
/// The bcrypt hash of the password `nacos`. A node without authentication and without any users accepts this password
/// for the user `nacos`.
const DEFAULT_PASSWORD_HASH: &str = "$2a$10$HUiYEolj8ZytcTeEm5wuKOlZQ9TLdaUpjXyUTH3ZkqaWUbDIBBhc.";
/// The lifetime in seconds of a token that grants nothing. Its client soon logs in again, and so gets a real token as
/// soon as there is one for it.
const STAND_IN_TTL_S: u64 = 10;
/// A client that gets a token in any case waits at most this long for a directory. It would give up after 3 s.
const CLIENT_PATIENCE: Duration = Duration::from_millis(2_500);

/// The role, the pattern and the actions of a permission.
pub(crate) type Permission = (Arc<str>, Arc<str>, Arc<str>);

/// Who has logged in, and for how many seconds that may count. For a person of a directory, the user is
/// `LDAP_NAME`, and not the name that was typed.
pub(crate) struct Proof {
    pub(crate) login: Login,
    pub(crate) ttl_s: u64,
    pub(crate) is_admin: bool,
}

impl Proof {
    fn of(app: &App, login: Login) -> Self {
        Self { ttl_s: app.auth.policy().tokens.ttl_s(), is_admin: is_administrator(app, &login.user), login }
    }

    pub(crate) fn token(&self, app: &App) -> Result<String> {
        app.auth.policy().tokens.issue_bound(&self.login.user, self.login.digest(), now_s().saturating_add(self.ttl_s))
    }
}

/// A [`Verdict`] with the user whom it is about.
pub(crate) enum Checked {
    Right(Proof),
    Wrong,
    Wait(u64),
}

/// What a password is checked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Token,
    /// It begins a session of the console.
    Session,
    /// It admits one request, so a recent answer of a directory will do.
    Request,
}

/// Returns all users, in the order in which they were created.
pub(crate) fn users(app: &App) -> Vec<(Arc<str>, User)> {
    app.registry.settings().users()
}

/// Returns all pairs of a role and a user who has it, those from groups last.
pub(crate) fn roles(app: &App) -> Vec<(Arc<str>, Arc<str>)> {
    let granted = app.registry.settings().roles();
    let of_groups = outsiders::roles(app).into_iter().filter(|pair| !granted.contains(pair)).collect();
    [granted, of_groups].concat()
}

pub(crate) fn roles_of(app: &App, user: &str) -> Vec<Arc<str>> {
    app.registry.settings().roles_of(user)
}

/// Whether `role` was granted to an earlier person with the name of `user`, and waits for an admin.
pub(crate) fn is_unconfirmed(app: &App, role: &str, user: &str) -> bool {
    app.registry.settings().is_unconfirmed(role, user)
}

pub(crate) fn permissions(app: &App) -> Vec<Permission> {
    app.registry.settings().permissions()
}

/// Whether a role has this permission already. `rw` includes `r` and `w`.
pub(crate) fn has_permission(app: &App, admitted: &Admitted, role: &str, resource: &str, action: &str) -> Result<bool> {
    let is_same = |pattern: &str, actions: &str| pattern == resource && (actions == action || actions == "rw");
    admitted.vouch(app.registry.settings().any_permission(role, is_same))
}

pub(crate) fn is_administrator(app: &App, user: &str) -> bool {
    is_admin(app.registry.settings(), user)
}

/// Whether `user` can neither be deleted nor lose the admin role.
pub(crate) fn is_permanent_admin(app: &App, user: &str) -> bool {
    app.registry.settings().is_permanent_admin(user)
}

/// See [`access::is_outsider_without_rights`].
pub(crate) fn is_outsider_without_rights(app: &App, user: &str) -> bool {
    access::is_outsider_without_rights(app.registry.settings(), user)
}

/// Whether `user` may read at least one service in `namespace`.
pub(crate) fn may_look_into(app: &App, user: &str, namespace: &str) -> bool {
    access::may_look_into(app.registry.settings(), user, namespace)
}

/// Returns the login of a user who has been recognized, with the present password.
pub(crate) fn login(app: &App, user: &str) -> Login {
    Login::of(app.registry.settings(), user)
}

/// Returns what a valid token says.
pub(crate) fn read_token(app: &App, token: &str) -> Option<Claims> {
    app.auth.read_token(app.registry.settings(), token).ok().map(|(claims, _)| claims)
}

/// Decides about a name and a password. Every login by password goes through here.
pub(crate) async fn log_in(app: &Arc<App>, attempt: &Attempt, address: IpAddr, purpose: Purpose) -> Result<Checked> {
    let check = check_password(app, attempt, address, purpose);
    if purpose != Purpose::Token || !gets_stand_in(app, attempt) {
        return check.await;
    }
    // Clients need no login, so an unknown name gets a token anyway. The directory is still asked: a right password gets
    // a real token, and a known LDAP user is refused like a local one.
    if outsiders::servers(app).directory.is_some()
        && let Ok(Ok(checked)) = tokio::time::timeout(CLIENT_PATIENCE, check).await
        && (matches!(checked, Checked::Right(_)) || !directory::users_named(app, &attempt.user).is_empty())
    {
        return Ok(checked);
    }
    Ok(Checked::Right(stand_in(app, attempt)))
}

/// Checks a password, and logs a successful login with the `address` of its client. As in Nacos, a local user comes
/// first, and then a person of that name in the directory.
async fn check_password(app: &Arc<App>, attempt: &Attempt, address: IpAddr, purpose: Purpose) -> Result<Checked> {
    if outsiders::is_outsider(app, &attempt.user) {
        return Ok(Checked::Wrong);
    }
    let directory = outsiders::servers(app).directory;
    let is_local = attempt.stored_hash.is_some();
    let local = if is_local || directory.is_none() { verdict_on(app, attempt).await? } else { Verdict::Wrong };
    let checked = match (local, directory) {
        (Verdict::Right, _) => {
            // The token names the password that was checked, which may have changed since.
            let login = Login::with(&attempt.user, attempt.stored_hash.as_deref().unwrap_or_default());
            Checked::Right(Proof::of(app, login))
        }
        (Verdict::Wait(wait_s), _) => Checked::Wait(wait_s),
        (Verdict::Wrong, None) => Checked::Wrong,
        (Verdict::Wrong, Some(directory)) => {
            match Box::pin(directory::check(app, directory, attempt, address, purpose)).await {
                // A local user's typing error has nothing to do with an outage.
                Err(_) if is_local && directory::users_named(app, &attempt.user).is_empty() => Checked::Wrong,
                checked => checked?,
            }
        }
    };
    if let Checked::Right(proof) = &checked {
        note_login(app, &proof.login.user, address);
    }
    Ok(checked)
}

fn note_login(app: &App, user: &str, address: IpAddr) {
    if app.auth.has_logins() {
        app.auth.trace.note(user, address, is_administrator(app, user), app.clock.now_ms());
    }
}

/// If the result isn't known from an earlier check, this waits for a free thread that compares the password with the
/// stored hash, or for an equal attempt that does so.
async fn verdict_on(app: &Arc<App>, attempt: &Attempt) -> Result<Verdict> {
    if filler::is_filler(&attempt.user, &attempt.password) {
        return Ok(Verdict::Wrong);
    }
    if is_barred(app, &attempt.user, &attempt.password) {
        return Ok(Verdict::Wrong);
    }
    if let Some(verdict) = app.auth.passwords.recall(attempt, app.clock.now_ms()) {
        return Ok(verdict);
    }
    let (node, checked) = (app.clone(), attempt.clone());
    let check = move || node.auth.passwords.check(&checked, node.clock.now_ms());
    // A refusal only concerns this client. The next equal attempt then takes its turn.
    let compare = || async {
        match app.auth.queue_for(attempt).run(attempt.source.network(), check).await {
            Ok(verdict @ (Verdict::Right | Verdict::Wrong)) => Ok(verdict == Verdict::Right),
            refusal => Err(refusal),
        }
    };
    match app.auth.passwords.shared_result(attempt).get_or_try_init(compare).await {
        Ok(is_right) => Ok(app.auth.passwords.adopt(attempt, *is_right, app.clock.now_ms())),
        Err(refusal) => refusal,
    }
}

/// Whether this is the login of Nacos' manual, and the operator has not allowed it.
fn is_barred(app: &App, user: &str, password: &str) -> bool {
    user == ADMIN_USER && password::is_default(password) && app.auth.bars_default_password.load(Ordering::Acquire)
}

/// Fails if `user` couldn't log in with this password.
fn check_new_password(app: &App, admitted: &Admitted, user: &str, password: &str) -> Result<()> {
    outsiders::check_new_password(app, user, admitted.user().map(|caller| &**caller))?;
    if is_barred(app, user, password) {
        return Err(Error::Input(format!("everybody knows this password of {ADMIN_USER}; choose another one")));
    }
    filler::check_new_password(user, password)
}

/// Returns the proof for a token that grants nothing, also after logins have been switched on.
fn stand_in(app: &App, attempt: &Attempt) -> Proof {
    let proof = Proof::of(app, Login::unproven(&attempt.user));
    // Without logins, only the default login gets the usual lifetime, as in Nacos.
    let is_default = attempt.user == ADMIN_USER && attempt.password == DEFAULT_PASSWORD && has_default_user(app);
    if is_default { Proof { is_admin: true, ..proof } } else { Proof { ttl_s: STAND_IN_TTL_S, ..proof } }
}

/// Whether `attempt` gets a token without a check of its password, because some clients don't start after a failed login.
/// That holds for everybody on a node without logins, and for unknown users while their machine needs no login.
pub(crate) fn gets_stand_in(app: &App, attempt: &Attempt) -> bool {
    let is_unchecked = !app.auth.has_logins() || attempt.stored_hash.is_none() && !attempt.is_needed;
    is_unchecked && check_text("", &attempt.user, MAX_NAME_CHARS).is_ok()
}

/// Whether the user `nacos` can log in with the password `nacos`, although no user was ever created.
///
/// Many clients are configured with this login although their Nacos server needs none. So a node without authentication
/// accepts it too. The token in the answer gives no rights.
fn has_default_user(app: &App) -> bool {
    !app.auth.has_logins() && app.registry.settings().users().is_empty()
}

/// Returns the bcrypt hash of the password of `user`, or `None` if there is no such user. While authentication is off
/// and no users exist, the user `nacos` has the password `nacos`.
pub(crate) fn stored_hash(app: &App, user: &str) -> Option<String> {
    match app.registry.settings().user(user) {
        Some(user) => Some(user.password_hash),
        None if user == ADMIN_USER && has_default_user(app) => Some(DEFAULT_PASSWORD_HASH.to_owned()),
        None => None,
    }
}

/// Creates a user without any role.
pub(crate) async fn create_user(app: &App, admitted: &Admitted, user: Arc<str>, password: String) -> Result<()> {
    check_text("username", &user, MAX_NAME_CHARS)?;
    check_text("password", &password, MAX_PASSWORD_CHARS)?;
    check_new_password(app, admitted, &user, &password)?;
    if app.registry.settings().user(&user).is_some() {
        return Err(Error::Input(format!("user '{user}' already exist!")));
    }
    let hash = off_runtime(app, admitted, move || password::hash(&password)).await?;
    change(app, admitted, AccountChange::AddUser { user, hash }).await
}

/// Sets a password. Another one than before gets a new salt, which ends the user's tokens. The same one changes nothing.
///
/// # Errors
/// [`Error::Denied`] unless the caller is that user, an admin or a member.
pub(crate) async fn set_password(app: &App, admitted: &Admitted, user: Arc<str>, password: String) -> Result<()> {
    let settings = app.registry.settings();
    if !admitted.is_member() && !admitted.user().is_some_and(|caller| *caller == user || is_admin(settings, caller)) {
        return Err(Error::Denied("only an admin may set the password of another user".into()));
    }
    check_text("newPassword", &password, MAX_PASSWORD_CHARS)?;
    // Another copy of the same script may set this password meanwhile.
    change_with(app, || async {
        let stored = settings.user(&user).map(|user| user.password_hash);
        check_new_password(app, admitted, &user, &password)?;
        let Some(before) = stored else {
            return admitted.require_current().and(Err(Error::Input(format!("user {user} not exist!"))));
        };
        let guard = Guard::of_read([Expect::Password(user.clone(), Some(PasswordHash(before.clone())))]);
        let given = password.clone();
        let hash_if_new =
            move || if password::keeps(&given, &before) { Ok(None) } else { password::hash(&given).map(Some) };
        let Some(hash) = off_runtime(app, admitted, hash_if_new).await? else {
            // The hash is not written again, because that could undo a change and bring back the tokens that it has ended.
            admitted.require_current()?;
            tracing::info!(%user, "the same password was set again, so the user's tokens stay valid");
            return Ok(());
        };
        change_if(app, admitted, guard, AccountChange::SetPassword { user: user.clone(), hash }).await
    })
    .await
}

/// Runs bcrypt, which takes about 50 ms, on a thread outside of the async runtime.
async fn off_runtime<T: Send + 'static>(
    app: &App,
    admitted: &Admitted,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let client = admitted.address().unwrap_or(Ipv4Addr::UNSPECIFIED.into());
    app.slow_answers.run(client, work).await?
}

/// Deletes a user who is no permanent admin, together with the user's roles.
pub(crate) async fn delete_user(app: &App, admitted: &Admitted, user: Arc<str>) -> Result<()> {
    outsiders::keep_roles(app, admitted, &user, None).await?;
    change(app, admitted, AccountChange::DeleteUser { user }).await
}

/// Gives a role to a user.
pub(crate) async fn grant(app: &App, admitted: &Admitted, role: Arc<str>, user: Arc<str>) -> Result<()> {
    check_text("role", &role, MAX_NAME_CHARS)?;
    change(app, admitted, AccountChange::Grant { role, user }).await
}

/// Takes a role away from one user, or from all.
pub(crate) async fn revoke(app: &App, admitted: &Admitted, role: Arc<str>, user: Option<Arc<str>>) -> Result<()> {
    if let Some(user) = &user {
        if outsiders::is_from_group(app, &role, user) {
            return Err(Error::Input(format!(
                "{user} has the role {role} from a group; take the person out of that group"
            )));
        }
        outsiders::keep_roles(app, admitted, user, Some(&role)).await?;
    }
    change(app, admitted, AccountChange::Revoke { role, user }).await
}

/// Adds a permission to a role.
pub(crate) async fn permit(app: &App, admitted: &Admitted, (role, resource, action): Permission) -> Result<()> {
    check_text("resource", &resource, MAX_RESOURCE_CHARS)?;
    if !ACTIONS.contains(&&*action) {
        return Err(Error::Input("action must be r, w or rw".into()));
    }
    if !patterns::can_match(&resource) {
        let mut meant = patterns::meant(&resource);
        if meant.is_empty() {
            meant = vec!["NAMESPACE:GROUP:config/DATAID".into(), "NAMESPACE:GROUP:naming/SERVICE".into()];
        }
        return Err(Error::Input(format!("the resource '{resource}' matches nothing; write {}", meant.join(" or "))));
    }
    let permit = AccountChange::Permit { role: role.clone(), resource, action };
    change_with(app, || async {
        let guard = Guard::of_read(outsiders::prepare_role(app, admitted, &role).await?);
        change_if(app, admitted, guard, permit.clone()).await
    })
    .await
}

/// Removes a permission from a role.
pub(crate) async fn forbid(app: &App, admitted: &Admitted, (role, resource, action): Permission) -> Result<()> {
    change(app, admitted, AccountChange::Forbid { role, resource, action }).await
}

async fn change(app: &App, admitted: &Admitted, change: AccountChange) -> Result<()> {
    change_if(app, admitted, Guard::default(), change).await
}

async fn change_if(app: &App, admitted: &Admitted, guard: Guard, change: AccountChange) -> Result<()> {
    api::change_if(app, admitted, guard, Command::Account(change)).await.map(drop)
}

/// Checks the name or the password of a new account. Fails if the text is blank, too long or contains a control
/// character. `what` is the name of the parameter for the error message.
fn check_text(what: &str, text: &str, max_chars: usize) -> Result<()> {
    if account::is_usable(text, max_chars) {
        return Ok(());
    }
    Err(Error::Input(format!("{what} must have 1 to {max_chars} characters, none of them a control character")))
}

impl Auth {
    /// Returns the user of a valid token.
    pub(crate) fn user_of(&self, app: &App, token: &str) -> Option<Arc<str>> {
        self.read_token(app.registry.settings(), token).ok().map(|(_, login)| login.user)
    }
}
