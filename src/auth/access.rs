//! Decides whether a user has the permissions that a request needs (`spec/auth.md` 4).
//!
//! A permission consists of a role, a pattern such as `dev:*:*`, and the actions that it allows. To check a request,
//! the names in it are joined to a *resource* such as `dev:DEFAULT_GROUP:naming/orders`. The pattern has to
//! match the whole resource.
//!
//! The resource must always be made from the same names that the use case gets. Otherwise a user with permission for one
//! service could read another one.

use std::borrow::Cow;

use crate::model::account::ADMIN_ROLE;
use crate::model::configuration::Key;
pub(crate) use crate::model::pattern::matches;
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE, GROUP_SEPARATOR, ServiceKey};
use crate::registry::Settings;

/// The maximum length of a resource in bytes. A resource is a text such as `dev:DEFAULT_GROUP:naming/orders`, which is
/// compared with the permissions of the user. Longer ones are refused, because the comparison would be slow.
const MAX_RESOURCE_BYTES: usize = 8 << 10;

/// This stands between the group and the name in the resource of a secret.
const SECRETS: &str = ":secret/";

/// The rights that a caller needs to use a route. The table of routes contains one of these values for every route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Everybody may use the route, even without a login.
    Open,
    /// Everybody may use the route as long as none of these parameters is true. If one of them is true, the caller
    /// needs the admin role.
    OpenWithout(&'static [&'static str]),
    /// Every logged-in user may use the route.
    LoggedIn,
    /// Every logged-in user may use the route for their own account. The handler refuses to change the accounts of
    /// others unless the caller is an admin.
    Own,
    /// The caller needs a permission for the services that the parameters name.
    Naming(Action, Target),
    /// The caller needs a permission for this resource, such as `naming/switches`. The parameters of the request don't
    /// matter.
    Fixed(Action, &'static str),
    /// The caller needs the admin role.
    Admin,
    /// The caller needs the admin role to read or change users, roles and permissions. While authentication is off,
    /// everybody may read them, but nobody may change them.
    Accounts(Action),
    /// In a cluster, only other members may use the route, whether authentication is on or off.
    ///
    /// On a node without a cluster, everybody may use the route while authentication is off. While authentication is
    /// on, the caller has to send a secret header (the server identity).
    Peer,
    /// Other members of the cluster and users with the admin role may use the route.
    PeerOrAdmin,
    /// The caller needs a permission for a configuration, whose resource is `NAMESPACE:GROUP:config/DATAID`.
    Configuration(Action),
    /// The caller needs a permission for a secret, whose resource is `NAMESPACE:*:secret/NAME`. Only a pattern with
    /// `:secret/` grants that, and it grants nothing else.
    Secret(Action),
    /// The caller needs permission to read the whole service, group or namespace that the request names. Otherwise
    /// `offline` could report success and miss services that the caller can't see. With the namespace `*`, a login is
    /// enough, and the request covers what the caller may read. The use case checks the right to change each service.
    EachService,
}

/// What a request does with a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// The request changes nothing.
    Read,
    /// The request may change something.
    Write,
}

/// The services that a request is about. Handlers find them in the parameters in different ways, and each variant
/// stands for one of these ways.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// One service. The parameters `serviceName` and `groupName` name it, as
    /// [`Call::service_unchecked`](crate::http::call::Call::service_unchecked) reads them.
    Service,
    /// One service. Old clients name it in the parameter `dom`, as [`Call::dom`](crate::http::call::Call::dom) reads
    /// it.
    Dom,
    /// All services of one group in one namespace. The parameter `groupName` names the group. The name `*` stands for
    /// all groups.
    Group,
    /// All services of one namespace.
    Namespace,
    /// All services of the namespace in the parameter `namespaceId`. Without that parameter, the request is about the
    /// services of all namespaces.
    Everything,
    /// The service in the parameter `serviceName`, or else the group in `groupName`, or else the whole namespace.
    Scope,
}

/// Everybody may use the route, even without a login.
pub const OPEN: Access = Access::Open;
/// Everybody may read how many notifications (pushes) were sent to subscribers. Only admins may use two parameters:
/// `detail` shows whole instance lists, and `reset` stops the node from repeating unacknowledged pushes.
pub const PUSH_STATE: Access = Access::OpenWithout(&["detail", "reset"]);
/// Every logged-in user may use the route.
pub const LOGGED_IN: Access = Access::LoggedIn;
/// Every logged-in user may use the route for their own account.
pub const OWN: Access = Access::Own;
/// The user needs permission to read the service in the request.
pub const READ: Access = Access::Naming(Action::Read, Target::Service);
/// The user needs permission to change the service in the request. This covers its clusters and instances too.
pub const WRITE: Access = Access::Naming(Action::Write, Target::Service);
/// The user needs permission to read the service that the parameter `dom` names.
pub const READ_DOM: Access = Access::Naming(Action::Read, Target::Dom);
/// The user needs permission to change the service that the parameter `dom` names.
pub const WRITE_DOM: Access = Access::Naming(Action::Write, Target::Dom);
/// The user needs permission to read all services of the group in the request.
pub const READ_GROUP: Access = Access::Naming(Action::Read, Target::Group);
/// The user needs permission to read all services of the namespace in the request.
pub const READ_NAMESPACE: Access = Access::Naming(Action::Read, Target::Namespace);
/// The user needs permission to read all services of the namespace in the request. If the request names no namespace,
/// the user needs permission to read the services of all namespaces.
pub const READ_ALL: Access = Access::Naming(Action::Read, Target::Everything);
/// The user needs permission to read the service, group or namespace in the request, and to write each changed service.
pub const EACH_SERVICE: Access = Access::EachService;
/// The user needs permission to change the switches, which are settings for the whole cluster.
pub const WRITE_SWITCHES: Access = Access::Fixed(Action::Write, "naming/switches");
/// The user needs the admin role.
pub const ADMIN: Access = Access::Admin;
/// The user needs the admin role to read the lists of users, roles and permissions.
pub const READ_ACCOUNTS: Access = Access::Accounts(Action::Read);
/// The user needs the admin role to change users, roles or permissions.
pub const WRITE_ACCOUNTS: Access = Access::Accounts(Action::Write);
/// Only other members of the cluster may use the route.
pub const PEER: Access = Access::Peer;
/// Other members of the cluster and admins may use the route.
pub const PEER_OR_ADMIN: Access = Access::PeerOrAdmin;

/// The reason why a user may not use a route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The user lacks a permission or a role. The text names it, such as `permission w for dev:*:*`.
    Forbidden(String),
    /// The names in the request can't be compared with permissions. Either they are too long, or one of them contains a
    /// separator such as `:`. Such a name could be mistaken for the name of another service.
    Ambiguous,
}

impl Access {
    /// Decides whether `user` has the rights `self` for the services that `names` returns. A deleted user is always
    /// refused, even with a valid token.
    pub(crate) fn check<'n>(
        self,
        settings: &Settings,
        user: &str,
        names: impl FnOnce(Target) -> Names<'n>,
    ) -> Result<(), Refusal> {
        if settings.user(user).is_none() {
            return Err(Refusal::Forbidden("existing user".into()));
        }
        let (action, resource) = match self {
            Access::LoggedIn | Access::EachService if is_outsider_without_rights(settings, user) => {
                return Err(Refusal::Forbidden("any permission".into()));
            }
            Access::Open | Access::LoggedIn | Access::Own => return Ok(()),
            Access::Peer => return Err(Refusal::Forbidden("member of the cluster".into())),
            _ if is_admin(settings, user) => return Ok(()),
            Access::OpenWithout(_) | Access::Admin | Access::Accounts(_) | Access::PeerOrAdmin => {
                return Err(Refusal::Forbidden(format!("role {ADMIN_ROLE}")));
            }
            Access::Fixed(action, resource) => (action, Cow::Borrowed(resource)),
            Access::Naming(action, target) => (action, names(target).resource().ok_or(Refusal::Ambiguous)?.into()),
            Access::EachService => match names(Target::Scope) {
                Names { namespace: "*", .. } => return Ok(()),
                names => (Action::Read, names.resource().ok_or(Refusal::Ambiguous)?.into()),
            },
            Access::Configuration(action) => {
                (action, names(Target::Service).resource_in(":config/").ok_or(Refusal::Ambiguous)?.into())
            }
            Access::Secret(action) => (action, names(Target::Service).secret().ok_or(Refusal::Ambiguous)?.into()),
        };
        let is_about_secret = matches!(self, Access::Secret(_));
        let letter = if action == Action::Read { 'r' } else { 'w' };
        let permits = |pattern: &str, actions: &str| {
            actions.contains(letter)
                && matches(normalized(pattern), &resource)
                && is_for_secrets(pattern) == is_about_secret
                && !is_for_nothing(pattern)
        };
        let is_allowed = settings.roles_of(user).iter().any(|role| settings.any_permission(role, permits));
        if is_allowed { Ok(()) } else { Err(Refusal::Forbidden(format!("permission {letter} for {resource}"))) }
    }

    /// Whether the route is meant for other members of the cluster.
    pub(crate) fn is_of_peers(self) -> bool {
        matches!(self, Access::Peer | Access::PeerOrAdmin)
    }

    /// Whether the route changes users, roles or permissions. Such changes are forbidden while authentication is off.
    /// Otherwise anybody could become an admin now and use that role after authentication is switched on.
    pub(crate) fn changes_accounts(self) -> bool {
        matches!(self, Access::Accounts(Action::Write) | Access::Own)
    }
}

pub(crate) fn is_for_secrets(pattern: &str) -> bool {
    pattern.contains('/') && pattern.contains(SECRETS)
}

/// Whether a pattern is about the AI tools or the locks of Nacos 3. Scripts can store such a permission, but nacre has
/// neither feature, so it grants nothing.
pub(crate) fn is_for_nothing(pattern: &str) -> bool {
    pattern.split_once('/').is_some_and(|(head, _)| head.ends_with(":ai") || head.ends_with(":lock"))
}

/// Whether `user` has the admin role.
pub(crate) fn is_admin(settings: &Settings, user: &str) -> bool {
    settings.roles_of(user).iter().any(|role| **role == *ADMIN_ROLE)
}

/// Whether a role allows anything.
pub(crate) fn has_rights(settings: &Settings, role: &str) -> bool {
    role == ADMIN_ROLE || settings.any_permission(role, |pattern, _| !is_for_nothing(pattern))
}

/// Whether `user` is an outsider without any right. Everybody in a company may be able to log in, so that alone opens no
/// page.
pub(crate) fn is_outsider_without_rights(settings: &Settings, user: &str) -> bool {
    settings.outsider(user).is_some() && !settings.roles_of(user).iter().any(|role| has_rights(settings, role))
}

/// Whether `user` has permission to read at least one service in `namespace`.
pub(crate) fn may_look_into(settings: &Settings, user: &str, namespace: &str) -> bool {
    has_permission_in(settings, user, namespace, |pattern, actions| actions.contains('r') && !is_for_secrets(pattern))
}

/// Whether `user` has any right in `namespace`.
pub(crate) fn has_right_in(settings: &Settings, user: &str, namespace: &str) -> bool {
    has_permission_in(settings, user, namespace, |_, actions| actions.contains(['r', 'w']))
}

fn has_permission_in(settings: &Settings, user: &str, namespace: &str, counts: fn(&str, &str) -> bool) -> bool {
    let namespace = namespace_in_patterns(namespace);
    let permits = |pattern: &str, actions: &str| {
        let namespace_pattern = normalized(pattern).split(':').next().unwrap_or_default();
        counts(pattern, actions) && !is_for_nothing(pattern) && matches(namespace_pattern, namespace)
    };
    is_admin(settings, user) || settings.roles_of(user).iter().any(|role| settings.any_permission(role, permits))
}

/// Returns the name by which permissions refer to `namespace`. In permissions, the namespace `public` has an empty
/// name.
fn namespace_in_patterns(namespace: &str) -> &str {
    if namespace == DEFAULT_NAMESPACE { "" } else { namespace }
}

/// Returns `pattern` with the empty name for the public namespace. Nacos 3 writes `public:*:*` for `:*:*`.
fn normalized(pattern: &str) -> &str {
    pattern.strip_prefix(DEFAULT_NAMESPACE).filter(|rest| rest.starts_with(':')).unwrap_or(pattern)
}

/// The services that a request is about. A `*` in place of a name stands for all of them.
pub(crate) struct Names<'a> {
    pub(crate) namespace: &'a str,
    /// The name in the form `group@@name`.
    pub(crate) service: Cow<'a, str>,
}

impl<'a> Names<'a> {
    pub(crate) fn of(service: &'a ServiceKey) -> Self {
        Self { namespace: &service.namespace, service: Cow::Borrowed(&service.name) }
    }

    /// Names a configuration. Its data id takes the place of the service.
    pub(crate) fn of_configuration(key: &'a Key) -> Self {
        Self { namespace: key.namespace(), service: [key.group(), GROUP_SEPARATOR, key.data_id()].concat().into() }
    }

    /// Names a secret. Its name takes the place of the service, and it has no group.
    pub(crate) fn of_secret(namespace: &'a str, name: &'a str) -> Self {
        Self { namespace, service: name.into() }
    }

    /// Names all services of `group`.
    pub(crate) fn group(namespace: &'a str, group: &str) -> Self {
        Self { namespace, service: [group, GROUP_SEPARATOR, "*"].concat().into() }
    }

    /// Returns the text that is compared with the user's permissions, in the form `NAMESPACE:GROUP:naming/SERVICE`.
    /// Returns `None` if a name contains a separator such as `:`, because the text could then stand for another
    /// service. Also returns `None` if the text is too long.
    pub(crate) fn resource(&self) -> Option<String> {
        self.resource_in(":naming/")
    }

    /// Returns the resource `NAMESPACE:*:secret/NAME`, or `None` if a `:` in the namespace would make it ambiguous.
    fn secret(&self) -> Option<String> {
        let namespace = namespace_in_patterns(self.namespace);
        if namespace.contains(':') { None } else { Some([namespace, ":*", SECRETS, &self.service].concat()) }
    }

    /// Returns the resource with `module` between the group and the name.
    fn resource_in(&self, module: &str) -> Option<String> {
        let (group, service) = self.service.split_once(GROUP_SEPARATOR).unwrap_or((DEFAULT_GROUP, &self.service));
        let namespace = namespace_in_patterns(self.namespace);
        let is_clear = !namespace.contains(':') && !group.contains('/');
        // Otherwise the pattern `dev:*:naming/orders` would also match the service `other:naming/orders`, and a
        // permission for configurations could match a service.
        let service: Cow<'_, str> = if service.contains('/') {
            service.replace(":naming/", ":naming%2F").replace(":config/", ":config%2F").into()
        } else {
            service.into()
        };
        let resource = is_clear.then(|| [namespace, ":", group, module, &service].concat())?;
        (resource.len() <= MAX_RESOURCE_BYTES).then_some(resource)
    }
}
