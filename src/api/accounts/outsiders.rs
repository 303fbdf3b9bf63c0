//! Keeps the users for whom a directory or an identity provider vouches (`model::account::outsider`).
//!
//! A login only has to write if its user is new or has lost something. So known people also log in at a member without a
//! majority, or on a full disk.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::time::timeout;

use super::{change, change_if, directory, provider};
use crate::api::configurations::preload;
use crate::api::guard::is_overtaken;
use crate::api::{Admitted, App, Guard, change_with};
use crate::auth::{Login, digest, password};
use crate::error::{Error, Result};
use crate::model::account::outsider::{OIDC_PREFIX, Outsider};
use crate::model::account::{ADMIN_ROLE, AccountChange, PasswordHash, is_ldap_user, is_role_name};
use crate::model::guard::Expect;
use crate::outside::directory::Directory;
use crate::outside::provider::Provider;
use crate::settings::outside::OutsideSettings;

/// A role only exists while a user has it. This user has those of groups, so that their permissions don't depend on
/// who has logged in. Nobody can log in as this user.
const GROUPS_USER: &str = "(groups)";
/// A login waits this long if it only stores a new hash of its password. If that fails, the next login tries again.
const PATIENCE: Duration = Duration::from_millis(500);

/// What a node needs for logins from outside.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) servers: RwLock<Servers>,
    pub(super) of_directory: directory::Shared,
    pub(super) of_provider: provider::Shared,
}

/// The servers that the settings name.
#[derive(Default, Clone)]
pub(crate) struct Servers {
    pub(crate) directory: Option<Arc<Directory>>,
    pub(crate) provider: Option<Arc<Provider>>,
}

impl Servers {
    /// This blocks while it reads the system's certificates.
    pub(crate) fn of(settings: &OutsideSettings) -> Result<Self> {
        Ok(Self { directory: Directory::of(settings)?.map(Arc::new), provider: Provider::of(settings)?.map(Arc::new) })
    }

    /// Returns the roles that the settings give to groups.
    fn roles(&self) -> impl Iterator<Item = &str> {
        let of_directory = self.directory.iter().flat_map(|directory| &directory.settings.roles);
        of_directory.chain(self.provider.iter().flat_map(|provider| &provider.settings.roles)).map(|pair| &*pair.role)
    }
}

pub(crate) fn servers(app: &App) -> Servers {
    app.outsiders.servers.read().clone()
}

/// Returns the type of logins in the words of Nacos.
pub(crate) fn system_type(app: &App) -> &'static str {
    match servers(app) {
        Servers { directory: Some(_), .. } => "ldap",
        Servers { provider: Some(_), .. } => "oidc",
        Servers { .. } => "nacos",
    }
}

/// Whether only a directory or a provider can log this user in. That includes those from a Nacos with LDAP.
pub(crate) fn is_outsider(app: &App, user: &str) -> bool {
    app.registry.settings().outsider(user).is_some() || is_ldap_user(user) && servers(app).directory.is_some()
}

/// Whether `caller` may give a password to `user`. Outsiders get none, because it would outlast their leaving. Only when
/// their server is no longer in the settings can somebody else make them local users.
pub(crate) fn may_get_password(app: &App, user: &str, caller: Option<&str>) -> bool {
    let servers = servers(app);
    let has_server = is_ldap_user(user) && servers.directory.is_some()
        || user.starts_with(OIDC_PREFIX) && servers.provider.is_some();
    match app.registry.settings().user(user) {
        None => !has_server,
        Some(stored) if user == GROUPS_USER => Outsider::read(&stored.password_hash).is_none(),
        Some(_) => !is_outsider(app, user) || !has_server && caller != Some(user),
    }
}

pub(crate) fn check_new_password(app: &App, user: &str, caller: Option<&str>) -> Result<()> {
    if may_get_password(app, user, caller) {
        return Ok(());
    }
    Err(Error::Input(format!("{user} is a name for logins through LDAP or OpenID Connect, so it has no password here")))
}

/// Returns all pairs of a role and an outsider who has it from a group.
pub(super) fn roles(app: &App) -> Vec<(Arc<str>, Arc<str>)> {
    let mut pairs = Vec::new();
    for (name, _) in app.registry.settings().users() {
        let roles = app.registry.settings().outsider(&name).and_then(|record| record.roles);
        pairs.extend(roles.into_iter().flatten().map(|role| (role.into(), name.clone())));
    }
    pairs
}

/// Returns the roles that groups give or have given.
pub(crate) fn roles_of_groups(app: &App) -> BTreeSet<Arc<str>> {
    roles(app).into_iter().map(|(role, _)| role).chain(servers(app).roles().map(Arc::from)).collect()
}

/// Whether `user` has `role` only from a group.
pub(crate) fn is_from_group(app: &App, role: &str, user: &str) -> bool {
    let settings = app.registry.settings();
    let roles = settings.outsider(user).and_then(|record| record.roles);
    roles.is_some_and(|roles| roles.contains(role)) && !settings.granted_to(user).contains(&role.into())
}

/// Lets a role that groups can give exist before it gets a permission, and expects it to stay.
pub(super) async fn prepare_role(app: &App, admitted: &Admitted, role: &Arc<str>) -> Result<Option<Expect>> {
    let gives_any = servers(app).provider.is_some_and(|provider| provider.settings.roles.is_empty());
    if !(gives_any && is_role_name(role) || roles_of_groups(app).contains(role)) || **role == *ADMIN_ROLE {
        return Ok(None);
    }
    if !app.registry.settings().is_granted(role) {
        grant_to_groups(app, admitted, role).await?;
    }
    Ok(Some(Expect::Role(role.clone())))
}

/// Keeps the permissions of the roles of groups, before `user` loses one role or all.
pub(super) async fn keep_roles(app: &App, admitted: &Admitted, user: &str, only: Option<&str>) -> Result<()> {
    let of_groups = roles_of_groups(app);
    for role in app.registry.settings().granted_to(user) {
        if user != GROUPS_USER && of_groups.contains(&role) && only.is_none_or(|only| *only == *role) {
            grant_to_groups(app, admitted, &role).await?;
        }
    }
    Ok(())
}

/// Grants a role to [`GROUPS_USER`], and creates that user if necessary.
async fn grant_to_groups(app: &App, admitted: &Admitted, role: &Arc<str>) -> Result<()> {
    if **role == *ADMIN_ROLE {
        return Ok(());
    } else if app.registry.settings().user(GROUPS_USER).is_some() && may_get_password(app, GROUPS_USER, None) {
        return Err(Error::Input(format!(
            "the name {GROUPS_USER} is needed for the roles of groups; delete that user"
        )));
    }
    store(app, admitted, || GROUPS_USER.to_owned(), "", |record| record).await?;
    change(app, admitted, AccountChange::Grant { role: role.clone(), user: GROUPS_USER.into() }).await
}

/// Returns the author of what a login from this address stores.
pub(super) fn author(kind: &'static str, address: IpAddr) -> Admitted {
    Admitted::of_node(kind).at(address)
}

/// Makes sure that the user whom `choose` names has the record that `update` makes of the present one, and returns the
/// user's login. A new user begins without roles.
pub(super) async fn store(
    app: &App,
    author: &Admitted,
    choose: impl Fn() -> String,
    subject: &str,
    update: impl Fn(Outsider) -> Outsider,
) -> Result<Login> {
    store_with(app, author, choose, subject, update, |_, _, _| None).await
}

/// Like [`store`], but `more` may return a change that stores more than the record of an existing user. It gets the user,
/// the present record and the new one.
pub(super) async fn store_with(
    app: &App,
    author: &Admitted,
    choose: impl Fn() -> String,
    subject: &str,
    update: impl Fn(Outsider) -> Outsider,
    more: impl Fn(Arc<str>, Option<&Outsider>, PasswordHash) -> Option<AccountChange>,
) -> Result<Login> {
    change_with(app, || async {
        let user: Arc<str> = choose().into();
        let stored = app.registry.settings().user(&user).map(|user| user.password_hash);
        let known = stored.as_deref().and_then(Outsider::read);
        // Somebody else may have taken the name since it was chosen, and that user must not be overwritten.
        if stored.is_some() && known.as_ref().map_or("", |known| &known.subject) != subject {
            return Err(Error::Unavailable(format!("the name {user} has just been taken; log in again")));
        }
        let new = |seed: &str| Outsider {
            salt: digest(seed),
            subject: subject.to_owned(),
            roles: Some(BTreeSet::new()),
            entry: None,
        };
        let record = update(match (&known, &stored) {
            (Some(known), _) => known.clone(),
            // Two members that take over a user of Nacos at once must agree, or one would end the other's token.
            (None, Some(hash)) => new(hash),
            (None, None) => new(&format!("{:?}", password::random::<16>()?)),
        });
        let hash = record.stored();
        let login = Login::with(&user, &hash.0);
        let guard = Guard::of_read([Expect::Password(user.clone(), stored.clone().map(PasswordHash))]);
        let is_stored = stored.as_ref() == Some(&hash.0);
        let wanted = match stored {
            Some(_) if let Some(change) = more(user.clone(), known.as_ref(), hash.clone()) => change,
            Some(_) if is_stored => return Ok(login),
            Some(_) => AccountChange::SetPassword { user, hash },
            None => AccountChange::AddUser { user, hash },
        };
        // `--preload` only fills a cluster without data, so no user may be stored before it has done so.
        if let Some(reason) = preload::obstacle(app) {
            return Err(Error::Unavailable(reason));
        }
        let loses_nothing = known.is_some_and(|known| known.loses_nothing_in(&record));
        let change = change_if(app, author, guard, wanted);
        let result = if is_stored { timeout(PATIENCE, change).await.unwrap_or(Ok(())) } else { change.await };
        match result {
            Ok(()) => Ok(login),
            Err(error) if is_overtaken(&error) => Err(error),
            Err(error) if loses_nothing => {
                tracing::warn!(user = &*login.user, %error, "new roles from groups or a new hash can't be stored yet");
                Ok(login)
            }
            Err(error) => Err(Error::Unavailable(format!("{} can't be stored: {}", login.user, error.message()))),
        }
    })
    .await
}
