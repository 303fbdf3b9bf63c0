//! Draws the web console, the pages that people open in a browser.
//!
//! The node renders every page as HTML, so a page can be read without JavaScript. To change something, a page contains
//! a form, and the script `console.js` sends that form to the HTTP API. The console can therefore do exactly what any
//! other client can do, under the same rules. Every two seconds, the script also updates the open page.
//!
//! ```text
//!  GET services -> page() -> a thread for pages: services::draw(view) -> frame() -> HTML
//!  a form       -> console.js -> the API (PUT v1/ns/instance, ...) -> the page is fetched again
//! ```
//!
//! Each page has a module of its own with a function `draw`, which returns the content of the page. This file draws the
//! frame around the content: the search box, the state of the node, the menu and the warnings.
//!
//! All links are relative, so the console also works behind a proxy that serves it under another path.

mod access;
pub(crate) mod assets;
mod backups;
mod by_address;
mod chart;
mod clients;
mod cluster;
mod configurations;
mod form;
mod gaps;
mod instance;
mod journal;
mod landing;
pub(crate) mod login;
mod maintenances;
mod messages;
mod namespaces;
mod online;
mod overview;
mod quoting;
mod restart;
pub(crate) mod routes;
mod service;
mod services;
mod switches;
mod table;
mod tabs;
mod templates;
mod view;
mod widgets;
mod words;

use maud::{DOCTYPE, Markup, html};

use crate::api;
use crate::api::survey::{self, Question, Replies};
use crate::auth::access::{READ_ACCOUNTS, READ_NAMESPACE};
use crate::error::{Error, Result};
use crate::http::auth::session;
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;
use crate::model::member::State;
use crate::model::{DEFAULT_NAMESPACE, ServiceKey, format, release};
use view::View;
use widgets::{
    ACCESS, CLIENTS, CLUSTER, CONFIGURATIONS, FIND, JOURNAL, NAMESPACES, OVERVIEW, RESTART, SERVICES, SUN, SWITCHES,
    Severity, icon, number, status,
};
use words::Text;

/// A page of the console.
struct Page {
    /// The path of the page, without the prefix that all paths share (usually `/nacos/`). Other pages use this path as
    /// a relative link.
    path: &'static str,
    draw: fn(&View) -> Content,
    /// The keyboard shortcut: pressing `g` and then this key opens the page. A page without a key is not in the menu.
    key: &'static str,
    icon: &'static str,
    name: Text,
}

/// All pages, in the order of the menu. The overview has the path `./`, so its address is only the prefix that all
/// paths share, such as `/nacos/`.
const PAGES: [Page; 14] = [
    Page { path: "./", draw: overview::draw, key: "o", icon: OVERVIEW, name: |words| words.overview },
    Page { path: "services", draw: services::draw, key: "s", icon: SERVICES, name: |words| words.services },
    Page { path: "service", draw: service::draw, key: "", icon: SERVICES, name: |words| words.service },
    Page { path: "instance", draw: instance::draw, key: "", icon: SERVICES, name: |words| words.instance },
    Page { path: "clients", draw: clients::draw, key: "l", icon: CLIENTS, name: |words| words.clients },
    Page {
        path: "configurations",
        draw: configurations::list::draw,
        key: "f",
        icon: CONFIGURATIONS,
        name: |words| words.configurations,
    },
    Page {
        path: "configuration",
        draw: configurations::one::draw,
        key: "",
        icon: CONFIGURATIONS,
        name: |words| words.configurations,
    },
    Page {
        path: "editor",
        draw: configurations::editor::draw,
        key: "",
        icon: CONFIGURATIONS,
        name: |words| words.configurations,
    },
    Page { path: "journal", draw: journal::draw, key: "j", icon: JOURNAL, name: |words| words.journal },
    Page { path: "restart", draw: restart::draw, key: "r", icon: RESTART, name: |words| words.restart },
    Page { path: "cluster", draw: cluster::draw, key: "c", icon: CLUSTER, name: |words| words.members },
    Page { path: "namespaces", draw: namespaces::draw, key: "n", icon: NAMESPACES, name: |words| words.namespaces },
    Page { path: "switches", draw: switches::draw, key: "w", icon: SWITCHES, name: |words| words.switches },
    Page { path: "access", draw: access::draw, key: "a", icon: ACCESS, name: |words| words.access },
];

/// The content of one page, without the frame that all pages share (the menu, the search box and so on).
struct Content {
    title: String,
    main: Markup,
    status: Status,
}

/// Decides the HTTP status of a page.
#[derive(Clone, Copy)]
enum Status {
    Found,
    /// The page is about something that doesn't exist, such as a deleted service.
    Missing,
    /// The user lacks a permission.
    Denied,
}

impl Content {
    fn new(title: impl Into<String>, main: Markup) -> Self {
        Self { title: title.into(), main, status: Status::Found }
    }

    /// Returns the whole page as an answer.
    fn reply(&self, view: &View) -> Reply {
        let html = frame(view, self);
        match self.status {
            Status::Found => Reply::page(html),
            Status::Missing => Reply::missing_page(html),
            Status::Denied => Reply::failed_page(&Error::Denied(self.title.clone()), html),
        }
    }
}

/// Answers a request for any page of the console.
///
/// Drawing a page may take some milliseconds. It therefore runs on a thread for blocking work, so that clients of the
/// API don't have to wait.
pub(crate) fn page(call: &Call<'_>) -> Result<Step> {
    if let Some(reply) = redirect(call) {
        return Ok(Step::Answer(reply));
    }
    let page = requested_page(call);
    let mut view = View::of(call, page.path);
    let admitted = call.admitted()?.clone();
    view.admitted = Some(admitted.clone());
    let (question, renewed_cookie) = (question(&view), session::renewed(call));
    let draw = move |replies: Option<Replies>| {
        Ok(Step::Draw(Box::new(move || {
            if let Some(reply) = landing::redirect(&view) {
                return Ok(Step::Answer(reply));
            }
            view.survey = replies.map(|replies| replies.join(&view.app)).unwrap_or_default();
            let reply = (page.draw)(&view).reply(&view);
            Ok(Step::Answer(renewed_cookie.into_iter().fold(reply, Reply::with_cookie)))
        })))
    };
    let Some(question) = question else { return draw(None) };
    let app = call.app.clone();
    Ok(Step::Wait(Box::pin(async move { draw(Some(survey::ask(&app, &admitted, question).await)) })))
}

fn requested_page(call: &Call<'_>) -> &'static Page {
    let [overview, ..] = &PAGES;
    PAGES.iter().find(|page| page.path == call.route.path.trim_matches('/')).unwrap_or(overview)
}

/// Returns what all members have to be asked before the page can be drawn.
fn question(view: &View) -> Option<Question> {
    match view.page {
        "services" => Some(Question::SubscriberCounts { namespace: view.namespace.clone() }),
        "service" => service::question(view),
        "instance" => instance::question(view),
        "clients" => Some(clients::question(view)),
        "configuration" => configurations::listeners::question(view),
        _ => None,
    }
}

/// Redirects `/nacos` to `/nacos/`, and `/nacos/services/` to `/nacos/services`. The router accepts all of these
/// addresses, but the relative links of a page only work at `/nacos/` and `/nacos/services`. The new address is
/// relative too, so it keeps the port and the prefix of a proxy.
fn redirect(call: &Call<'_>) -> Option<Reply> {
    match (&*call.route.path, call.path.ends_with('/')) {
        ("/", false) => Some(Reply::redirect(format!("./{}/", call.path.rsplit('/').next().unwrap_or_default()))),
        ("/", true) | (_, false) => None,
        (page, true) => Some(Reply::redirect(format!("..{page}"))),
    }
}

/// Renders a whole page as HTML: `content`, and around it the frame with the menu and the search box.
fn frame(view: &View, content: &Content) -> String {
    let words = view.words;
    let page = html! {
        (DOCTYPE)
        html lang=(words.code) data-theme=[view.theme] data-started=(view.console().restart.started_ms)
            data-away=(words.no_answer) data-words=(messages::of_script(view)) data-restored=(restart::notice(view)) {
            (head(&content.title, ""))
            body {
                a.skip href="#main" { (words.skip) }
                (top(view))
                (side(view))
                p #said.note role="status" hidden {}
                main #main tabindex="-1" { (warnings(view)) (gaps::notice(view)) (content.main) }
                (shortcuts(view))
                (login::dialog(view))
                (configurations::script(view))
            }
        }
    };
    page.into_string()
}

/// `root` leads from the address of the page to that of the console.
fn head(title: &str, root: &str) -> Markup {
    html! {
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width";
            // Start-up scripts for Nacos wait until the first page has that word.
            meta name="description" content="nacre, a server for Nacos clients";
            title { (title) " · nacre" }
            link rel="icon" href={ (root) (assets::ICON.link()) };
            link rel="stylesheet" href={ (root) (assets::STYLE.link()) };
            script defer src={ (root) (assets::SCRIPT.link()) } {}
        }
    }
}

fn top(view: &View) -> Markup {
    let words = view.words;
    // The list of services also shows the configurations that were found, but not every user may open it.
    let (results, name) = if view.may(READ_NAMESPACE) { ("services", "q") } else { ("configurations", "dataId") };
    html! {
        header.top {
            a.brand href=(view.href("./", &[])) { img src=(assets::ICON.link()) width="24" height="24" alt=""; "nacre" }
            form.find role="search" action=(results) {
                (icon(FIND))
                @if view.namespace != DEFAULT_NAMESPACE { (form::hidden([("namespaceId", &*view.namespace)])) }
                input type="search" name=(name) aria-label=(words.find) placeholder=(words.find_hint);
                kbd { "/" }
            }
            div.end {
                (node_state(view))
                (login::button(view))
                button.quiet type="button" data-switches="theme" title=(words.theme_hint) { (icon(SUN)) span.unseen { (words.theme) } }
                button.quiet type="button" data-switches="language" lang=(words.other_code) { (words.other_language) }
            }
        }
    }
}

/// Draws the state of this node, and how many members of its cluster are up.
fn node_state(view: &View) -> Markup {
    let app = &view.app;
    let node = app.status(&app.switches()).name();
    let members = app.members.all();
    let up = members.iter().filter(|member| member.state == State::Up).count();
    let (severity, cluster) = match app.is_member() {
        false => (Severity::Good, view.words.standalone.to_owned()),
        true => {
            let severity = if up < members.len() { Severity::Warn } else { Severity::Good };
            (severity, words::fill(view.words.servers_up, &[&up, &members.len()]))
        }
    };
    status(if node == "UP" { severity } else { Severity::Bad }, &format!("{node} · {cluster}"))
}

fn side(view: &View) -> Markup {
    let words = view.words;
    let troubled = if view.may(READ_NAMESPACE) { count_troubled(view) } else { 0 };
    let current = path_in_menu(view);
    html! {
        nav.side aria-label=(words.pages) {
            (namespace_choice(view))
            @for page in menu(view) {
                a href=(view.href(page.path, &[])) data-key=(page.key) aria-current=[(page.path == current).then_some("page")] {
                    (icon(page.icon)) ((page.name)(words))
                    @if page.path == "services" && troubled > 0 {
                        span.mark.bad title=(words.need_attention) { (number(troubled)) }
                    }
                }
            }
            footer {
                "nacre " (release::VERSION) br;
                (words.commit) " " (release::COMMIT) br;
                (words.format_level) " " (format::KNOWN) br;
                button.plain type="button" data-opens="keys" { (words.shortcuts) " " kbd { "?" } }
            }
        }
    }
}

/// Counts the services of the open namespace that have an unhealthy instance or an incident.
fn count_troubled(view: &View) -> usize {
    let unwell: usize =
        api::services::namespaces(&view.app, Some(&view.namespace)).iter().map(|one| one.unwell_count()).sum();
    let is_well = |key: &ServiceKey| {
        api::services::find(&view.app, &key.namespace, &key.name)
            .is_none_or(|service| service.counts().unhealthy() == 0)
    };
    let incidents = journal::incidents::current(view);
    unwell + incidents.iter().filter(|one| *one.service.namespace == *view.namespace && is_well(&one.service)).count()
}

/// Returns the path of the menu entry that is marked as open. A service, an instance or a configuration has no entry
/// of its own, so its list is marked instead.
fn path_in_menu(view: &View) -> &'static str {
    match view.page {
        "service" | "instance" => "services",
        "configuration" | "editor" => "configurations",
        page => page,
    }
}

/// Returns the pages in the menu, without those that the user may not see.
fn menu(view: &View) -> impl Iterator<Item = &'static Page> {
    let may_see_accounts = view.may(READ_ACCOUNTS);
    PAGES.iter().filter(move |page| !page.key.is_empty() && (page.path != "access" || may_see_accounts))
}

/// Draws the list from which the user chooses a namespace. If the page of a service is open, the choice leads to the
/// list of services, because the other namespace may not have a service with that name.
fn namespace_choice(view: &View) -> Markup {
    html! {
        form.namespace action=(path_in_menu(view)) {
            label {
                small { (view.words.namespace) }
                select name="namespaceId" data-sends {
                    @for (id, name) in landing::choices(view) {
                        option value=(id) selected[id == view.namespace] { (name) }
                    }
                }
            }
            noscript { button { (view.words.show) } }
        }
    }
}

/// Draws the warnings that every page shows, the most serious first.
fn warnings(view: &View) -> Markup {
    let (app, words) = (&view.app, view.words);
    let down: Vec<String> =
        app.members.others().iter().filter(|peer| peer.state == State::Down).map(|peer| peer.address()).collect();
    html! {
        @if let Some(reason) = api::room::store_view(app).failure {
            p.note.bad #store-failed { span { b { (words.store_failed) } " " (messages::explain(view, &reason)) } }
        } @else if let Some(reason) = app.unready() {
            p.note.bad #not-ready { span { b { (words.not_ready) } " " (messages::explain(view, &reason)) } }
        }
        @if !down.is_empty() {
            p.note.bad #members-down { span { b { (words.members_down) } " " (down.join(", ")) } }
        }
        (configurations::warnings(view))
        (journal::warnings(view))
        @if app.auth.has_logins() && !app.auth.is_enabled() {
            p.note #clients-open { span { b { (words.clients_open) } " " span.more { (if app.callers.is_bounded() { words.bounded_effect } else { words.clients_open_effect }) " " } (access::steps::link(view)) } }
        } @else if !app.auth.is_enabled() {
            p.note #auth-off { span { b { (words.auth_off) } " " span.more { (if app.callers.is_bounded() { words.bounded_effect } else { words.auth_off_effect }) " " } (access::steps::link(view)) } }
        }
    }
}

/// Draws the dialog that lists the keyboard shortcuts.
fn shortcuts(view: &View) -> Markup {
    let words = view.words;
    html! {
        dialog #keys aria-labelledby="keys-h" {
            form method="dialog" {
                h2 #keys-h { (words.shortcuts) }
                dl.facts {
                    dt { kbd { "/" } } dd { (words.find) }
                    @for page in menu(view) { dt { kbd { "g" } " " kbd { (page.key) } } dd { ((page.name)(words)) } }
                    dt { kbd { "?" } } dd { (words.shortcuts) }
                    dt { kbd { "Esc" } } dd { (words.close) }
                }
                label { input type="checkbox" data-switches="keys"; " " (words.keys_off) }
                menu { button.main { (words.close) } }
            }
        }
    }
}
