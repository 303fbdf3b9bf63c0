//! Decides whether a request may reach its use case.
//!
//! A transport says what the request [needs](Need), what it offers as [`Credentials`], and which services it names.
//! The last two are closures, because a node without logins reads neither. Before that, [`callers`] decides whether the
//! machine may call at all.

pub(crate) mod callers;
pub(crate) mod queries;

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use super::App;
use super::accounts::directory::review;
use super::current::{self, Standing};
use super::fitness::Trouble;
use super::forwarding::Forwarded;
use crate::auth::access::{Access, Action, Names, Refusal, Target};
use crate::auth::token::TokenError;
use crate::auth::{Area, Login};
use crate::commit::Author;
use crate::error::{self, Error};
use crate::model::configuration::Signature;
use crate::model::fact::Stamp;
use crate::model::rejection::Rejection;
use crate::model::settings::Switches;
use crate::model::status::ServerStatus;
use crate::net::conn::Conn;
pub(crate) use crate::net::proxy::Caller;

/// The words of Nacos for a caller who lacks a right.
pub(crate) const FORBIDDEN: &str = "authorization failed!";

/// The proof that a request has been admitted, with what a use case must know about its caller and its arrival.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Admitted {
    who: Who,
    area: Area,
    /// Whether the node is current for the request.
    standing: Standing,
    /// The client's address, if the request changes something.
    address: Option<IpAddr>,
    /// Whether the client is on another machine. Only requests over HTTP say this.
    is_remote: bool,
    caller: Caller,
    read_at: Option<Instant>,
    /// When the request came into the cluster, if it is of a kind that members forward.
    stamp: Option<Stamp>,
    /// This is set if another nacre member has forwarded the request.
    forwarded: Option<Forwarded>,
    /// Whether this node has forwarded the request, and got no answer.
    has_lost_answer: bool,
    /// Whether a service that the request creates must have a name that Nacos 1.x allows.
    has_names_of_1x: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Who {
    Anybody,
    Member,
    /// This node, for the task with this name. It has the rights of a member.
    Node(&'static str),
    User(Arc<Login>),
}

impl App {
    /// Notes a request of a client or a person, because one from another machine shows that this node has its network.
    #[inline]
    pub(crate) fn note_request(&self, conn: &Conn) {
        if conn.origin().is_remote() {
            self.registry.hearing().isolation.note_request(self.clock.now_ms());
        }
    }
}

impl Admitted {
    fn new(who: Who, caller: Caller, area: Area, standing: Standing) -> Self {
        Self {
            who,
            area,
            standing,
            address: None,
            is_remote: false,
            caller,
            read_at: None,
            stamp: None,
            forwarded: None,
            has_lost_answer: false,
            has_names_of_1x: false,
        }
    }

    /// Returns the proof for what the node does by itself, after it has found itself current. The journal shows
    /// `task` in the place of a user.
    pub(super) fn of_node(task: &'static str) -> Self {
        Self::new(Who::Node(task), Caller::Local, Area::Admin, Standing::Current)
    }

    /// Returns a proof for a test that calls a handler without the router.
    #[cfg(test)]
    pub(crate) fn of_test(app: &App, user: &str) -> Self {
        let who = Who::User(Arc::new(Login::of(app.registry.settings(), user)));
        Self::new(who, Caller::Local, Area::Admin, Standing::Current)
    }

    pub(crate) fn login(&self) -> Option<&Login> {
        match &self.who {
            Who::User(login) => Some(login),
            Who::Anybody | Who::Member | Who::Node(_) => None,
        }
    }

    pub(crate) fn user(&self) -> Option<&Arc<str>> {
        self.login().map(|login| &login.user)
    }

    /// Makes `user` the caller of a request that a member has admitted and forwarded. Only a member is believed.
    pub(crate) fn on_behalf_of(self, app: &App, user: Option<&str>) -> Self {
        let Some(user) = user.filter(|_| self.is_member()) else { return self };
        Self { who: Who::User(Arc::new(Login::of(app.registry.settings(), user))), ..self }
    }

    /// Adds the standing that the node had before it admitted the request.
    pub(crate) fn with_standing(self, standing: Standing) -> Self {
        Self { standing, ..self }
    }

    /// Adds the address of the client, which the journal shows beside a change.
    pub(crate) fn at(self, address: IpAddr) -> Self {
        Self { address: Some(address.to_canonical()), ..self }
    }

    /// Adds whether the request has come over `conn` from another machine.
    pub(crate) fn over(self, conn: &Conn) -> Self {
        Self { is_remote: conn.origin().is_remote(), ..self }
    }

    pub(super) fn caller(&self) -> Caller {
        self.caller
    }

    pub(super) fn is_remote(&self) -> bool {
        self.is_remote
    }

    /// Adds the time at which the transport began to read the request.
    pub(crate) fn since(self, read: Instant) -> Self {
        Self { read_at: Some(read), ..self }
    }

    /// Lets the request create only such services as Nacos 1.x allows.
    pub(crate) fn with_names_of_1x(self) -> Self {
        Self { has_names_of_1x: true, ..self }
    }

    pub(super) fn has_names_of_1x(&self) -> bool {
        self.has_names_of_1x
    }

    /// Notes when the request came into the cluster, and whether that was at another member.
    pub(super) fn set_arrival(&mut self, stamp: Stamp, forwarded: Option<Forwarded>) {
        (self.stamp, self.forwarded) = (Some(stamp), forwarded);
    }

    pub(super) fn stamp(&self) -> Option<Stamp> {
        self.stamp
    }

    pub(crate) fn forwarded(&self) -> Option<&Forwarded> {
        self.forwarded.as_ref()
    }

    pub(super) fn note_lost_answer(&mut self) {
        self.has_lost_answer = true;
    }

    pub(super) fn has_lost_answer(&self) -> bool {
        self.has_lost_answer
    }

    pub(super) fn address(&self) -> Option<IpAddr> {
        self.address
    }

    pub(super) fn read_at(&self) -> Option<Instant> {
        self.read_at
    }

    /// Returns when the request was read. A task of the node has no request, so it counts from now.
    pub(super) fn arrival(&self) -> tokio::time::Instant {
        self.read_at.map_or_else(tokio::time::Instant::now, Into::into)
    }

    /// Returns the author of a change that the caller asks for now.
    pub(super) fn author(&self, app: &App) -> Author {
        // Only an entry of the Raft log needs a time, because the members apply it at different ones.
        let time_us = if app.has_group() { crate::commit::date_us() } else { 0 };
        let user = if let Who::Node(task) = self.who { Some(task.into()) } else { self.user().cloned() };
        self.address.map(|address| Signature { time_us, user, address })
    }

    pub(crate) fn standing(&self) -> Standing {
        self.standing
    }

    /// Fails unless the node is current. Only then may it say that something agreed doesn't exist.
    pub(crate) fn require_current(&self) -> Result<(), Error> {
        if self.standing == Standing::Current { Ok(()) } else { Err(self.standing.refusal()) }
    }

    /// Passes on whether something agreed `exists`. Fails instead of saying no, unless the node is current.
    pub(crate) fn vouch(&self, exists: bool) -> Result<bool, Error> {
        if exists { Ok(true) } else { self.require_current().map(|()| false) }
    }

    pub(crate) fn is_member(&self) -> bool {
        matches!(self.who, Who::Member | Who::Node(_))
    }

    fn need(&self, access: Access) -> Need {
        Need { status: None, from: self.caller, area: self.area, access }
    }

    /// Fails unless the caller has a further right in the same area. Rights count as they are now.
    pub(crate) fn require<'n>(
        &self,
        app: &App,
        access: Access,
        names: impl FnOnce() -> Names<'n>,
    ) -> Result<(), Denial> {
        admit(app, self.need(access), || self.credentials(), |_| names()).map(drop)
    }

    /// Whether [`require`](Self::require) would succeed. Nothing is logged.
    #[inline]
    pub(crate) fn would_have<'n>(&self, app: &App, access: Access, names: impl FnOnce() -> Names<'n>) -> bool {
        would_admit(app, self.need(access), || self.credentials(), |_| names())
    }

    /// Whether this client may read a secret. Unlike [`would_have`](Self::would_have), this doesn't check that the login
    /// is still valid, which would cost each read 3 % more instructions. So only use it together with a check of the
    /// right to the configuration, which does.
    #[inline]
    pub(super) fn may_read_secret(&self, app: &App, namespace: &str, name: &str) -> bool {
        let names = |_| Names::of_secret(namespace, name);
        !callers::needs_login(app, self.caller, self.area)
            || match &self.who {
                Who::User(login) => {
                    Access::Secret(Action::Read).check(app.registry.settings(), &login.user, names).is_ok()
                }
                Who::Member | Who::Node(_) => true,
                Who::Anybody => false,
            }
    }

    pub(super) fn credentials(&self) -> Credentials<'static> {
        if self.is_member() { Credentials::Member } else { self.login().cloned().into() }
    }
}

/// What must hold for a request.
#[derive(Clone, Copy)]
pub(crate) struct Need {
    /// What the status of the node must allow. It is `None` if the status doesn't matter, or if the transport has called
    /// [`check_status`] before it read the request.
    pub(crate) status: Option<Action>,
    /// The machine that sends the request, or gets the push.
    pub(crate) from: Caller,
    pub(crate) area: Area,
    pub(crate) access: Access,
}

/// What a caller offers to prove who they are.
pub(crate) enum Credentials<'a> {
    None,
    Token(Cow<'a, str>),
    /// The caller has given the right password, or has shown a token on the same connection before.
    Login(Login),
    /// The caller is another member of the cluster.
    Member,
}

impl<'a> Credentials<'a> {
    pub(crate) fn of_token(token: Option<&'a str>) -> Self {
        token.filter(|token| !token.is_empty()).map_or(Self::None, |token| Self::Token(token.into()))
    }
}

impl From<Option<Login>> for Credentials<'_> {
    fn from(login: Option<Login>) -> Self {
        login.map_or(Self::None, Self::Login)
    }
}

/// A status of the node that keeps a request out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Closed {
    pub(crate) status: ServerStatus,
    /// Why the node can't serve yet. It is `None` if an operator has chosen the status.
    pub(crate) obstacle: Option<&'static str>,
}

/// The reason why a request is not admitted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Denial {
    Closed(Closed),
    /// This member is not fit, and knows of a better one.
    Unfit(Trouble),
    /// No setting lets this machine call the node like that. The text says what is set.
    Foreign(String),
    NoLogin,
    Token(TokenError),
    Rights(Refusal),
    /// Accounts can't be changed while no area needs logins.
    LoginsOff,
}

impl Denial {
    /// Whether a change of users or rights that this member doesn't have yet could lift the denial.
    pub(crate) fn depends_on_accounts(&self) -> bool {
        matches!(self, Self::Token(TokenError::OtherPassword) | Self::Rights(Refusal::Forbidden(_)))
    }

    /// Returns what the caller lacks, if the denial is about the caller and not about this node.
    pub(crate) fn rejection(&self) -> Option<Rejection> {
        match self {
            Self::NoLogin | Self::Token(_) => Some(Rejection::Login),
            Self::Rights(_) => Some(Rejection::Permission),
            Self::Closed(_) | Self::Unfit(_) | Self::Foreign(_) | Self::LoginsOff => None,
        }
    }

    /// Returns the text for the caller. Clients recognize those of Nacos, and log in again.
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Closed(Closed { status, obstacle }) => obstacle.unwrap_or(status.name()).into(),
            Self::Unfit(trouble) => trouble.to_string(),
            Self::Foreign(text) => text.clone(),
            Self::NoLogin => "unknown user!".into(),
            Self::Token(error) => error.to_string(),
            Self::Rights(Refusal::Forbidden(_)) => FORBIDDEN.into(),
            Self::Rights(Refusal::Ambiguous) => "resource name invalid!".into(),
            Self::LoginsOff => {
                "authentication is off: users, roles and permissions can only be changed while it is on".into()
            }
        }
    }
}

impl From<Denial> for Error {
    fn from(denial: Denial) -> Self {
        let message = denial.message();
        match denial {
            Denial::Closed(_) | Denial::Unfit(_) => Error::Unavailable(message),
            Denial::Rights(Refusal::Forbidden(needed)) => error::Refusal::MissingRight.about(&needed),
            _ => Error::Denied(message),
        }
    }
}

/// Fails unless the status of the node allows `action`.
pub(crate) fn check_status(app: &App, switches: &Switches, action: Action) -> Result<(), Closed> {
    let (status, obstacle) = app.status_and_obstacle(switches);
    if status.allows(action == Action::Read) { Ok(()) } else { Err(Closed { status, obstacle }) }
}

/// Fails if the clients that keep a connection have to use another member.
pub(crate) fn check_fit(app: &App) -> Result<(), Denial> {
    app.sends_away().map_or(Ok(()), |trouble| Err(Denial::Unfit(trouble)))
}

/// Fails if a client library has to ask another member for its lists. A member whose store has failed still has current
/// ones.
pub(crate) fn check_fit_for_lists(app: &App) -> Result<(), Denial> {
    match check_fit(app) {
        Err(Denial::Unfit(Trouble::Store(_))) => Ok(()),
        decision => decision,
    }
}

/// Admits a new connection, unless this node is not fit or refuses all requests about instances.
pub(crate) fn admit_connection(app: &App) -> Result<(), Denial> {
    check_fit(app)?;
    let allows = |action| check_status(app, &app.switches(), action);
    allows(Action::Read).or_else(|_| allows(Action::Write)).map_err(Denial::Closed)
}

/// Whether a `decision` only counts if this member is current: the request `is_agreed`, or was denied for a lack of users
/// or rights. Call [`as_current`] then.
#[inline]
pub(crate) fn needs_leader(app: &App, decision: &Result<Admitted, Denial>, is_agreed: bool) -> bool {
    app.has_group() && decision.as_ref().map_or_else(Denial::depends_on_accounts, |_| is_agreed)
}

/// Lets this member catch up, and then `decide` again. If it can't catch up, it can't deny a user or a right.
pub(crate) async fn as_current(
    app: &App,
    decide: impl FnOnce() -> Result<Admitted, Denial>,
) -> Result<Result<Admitted, Denial>, Error> {
    let standing = current::standing(app).await;
    match decide() {
        Err(denial) if denial.depends_on_accounts() && standing != Standing::Current => Err(standing.refusal()),
        decision => Ok(decision.map(|admitted| admitted.with_standing(standing))),
    }
}

/// Admits a request or says why not. `names` must return the names that the use case will get.
#[inline]
pub(crate) fn admit<'r>(
    app: &App,
    need: Need,
    credentials: impl FnOnce() -> Credentials<'r>,
    names: impl FnOnce(Target) -> Names<'r>,
) -> Result<Admitted, Denial> {
    let log = |user: &str, needed: &str| tracing::info!(user, needed, "a user lacks the rights for a request");
    let standing = if app.consensus.is_none() { Standing::Current } else { Standing::Unsure };
    decide(app, need, credentials, names, log).map(|who| Admitted::new(who, need.from, need.area, standing))
}

/// Whether such a request would be admitted. Nothing is logged, because nobody has sent it.
pub(crate) fn would_admit<'r>(
    app: &App,
    need: Need,
    credentials: impl FnOnce() -> Credentials<'r>,
    names: impl FnOnce(Target) -> Names<'r>,
) -> bool {
    decide(app, need, credentials, names, |_, _| {}).is_ok()
}

#[inline]
fn decide<'r>(
    app: &App,
    Need { status, from, area, access }: Need,
    credentials: impl FnOnce() -> Credentials<'r>,
    names: impl FnOnce(Target) -> Names<'r>,
    on_missing_right: fn(&str, &str),
) -> Result<Who, Denial> {
    let settings = app.registry.settings();
    if let Some(action) = status {
        check_status(app, &settings.switches(), action).map_err(Denial::Closed)?;
    }
    let is_for_members = access.is_of_peers() && app.cluster.is_some();
    if !is_for_members && !app.auth.has_logins() || matches!(access, Access::Open) {
        return if access.changes_accounts() { Err(Denial::LoginsOff) } else { Ok(Who::Anybody) };
    }
    let who = identify(app, credentials());
    // Whoever could change the accounts could also enter every area.
    let is_about_accounts = matches!(access, Access::Accounts(_) | Access::Own);
    if !is_for_members && !is_about_accounts && !callers::needs_login(app, from, area) {
        return Ok(who.unwrap_or(Who::Anybody));
    }
    if let Ok(Who::User(login)) = &who
        && let Err(refusal) = access.check(settings, &login.user, names)
    {
        if let Refusal::Forbidden(needed) = &refusal {
            on_missing_right(&login.user, needed);
            review::note_refusal(app, &login.user);
        }
        return Err(Denial::Rights(refusal));
    }
    who
}

fn identify(app: &App, credentials: Credentials<'_>) -> Result<Who, Denial> {
    let settings = app.registry.settings();
    let login = match credentials {
        Credentials::None => return Err(Denial::NoLogin),
        Credentials::Member => return Ok(Who::Member),
        Credentials::Token(token) => app.auth.login_of(settings, &token).map_err(Denial::Token)?,
        Credentials::Login(login) if login.is_current(settings) => Arc::new(login),
        Credentials::Login(_) => return Err(Denial::Token(TokenError::OtherPassword)),
    };
    Ok(Who::User(login))
}
