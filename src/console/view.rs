//! Prepares the input of the functions that draw the pages of the web console. It contains the user, the language and
//! the parameters of the request.

use std::sync::Arc;

use form_urlencoded::Serializer;
use hyper::header::{ACCEPT_LANGUAGE, HeaderMap};

use super::words::{CHINESE, ENGLISH, Words};
use crate::api;
use crate::api::admit::Caller;
use crate::api::namespaces::Sight;
use crate::api::records::Console;
use crate::api::services::Namespace;
use crate::api::survey::Survey;
use crate::api::{Admitted, App};
use crate::auth::Area;
use crate::auth::access::{Access, WRITE};
use crate::error::{Error, Result};
use crate::http::actuator::origin;
use crate::http::auth::session::cookie;
use crate::http::call::Call;
use crate::http::params::Params;
use crate::model::labels::Labels;
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE, GROUP_SEPARATOR, ServiceKey};

/// The input of every function that draws a part of a page: the node's data, the user, and the parameters in the URL of
/// the page. A view borrows nothing from the request, because another thread draws the page.
pub(super) struct View {
    pub(super) app: Arc<App>,
    /// The texts of the page in the language of the user.
    pub(super) words: &'static Words,
    /// The path of the page without the prefix of all paths. For the page `/nacos/services` it is `services`.
    pub(super) page: &'static str,
    /// The id of the namespace whose services are shown.
    pub(super) namespace: String,
    pub(super) labels: Labels,
    /// The colour theme that the user has chosen: `light` or `dark`. If it is `None`, the page follows the setting of
    /// the operating system.
    pub(super) theme: Option<&'static str>,
    /// The name of the user who is logged in.
    pub(super) user: Option<Arc<str>>,
    from: Caller,
    /// Host and port of this node as the browser reaches it.
    pub(super) host: String,
    /// What the members have answered to the question of the page, if it has one.
    pub(super) survey: Survey,
    /// It is `None` on the page that refuses a request.
    pub(super) admitted: Option<Admitted>,
    query: String,
}

impl View {
    pub(super) fn of(call: &Call<'_>, page: &'static str) -> Self {
        Self::for_user(call, page, call.user().cloned())
    }

    pub(super) fn for_user(call: &Call<'_>, page: &'static str, user: Option<Arc<str>>) -> Self {
        let theme = match cookie(call.headers, "nacre-theme") {
            Some("light") => Some("light"),
            Some("dark") => Some("dark"),
            _ => None,
        };
        Self {
            app: call.app.clone(),
            words: language(call.headers),
            page,
            namespace: call.namespace().to_owned(),
            labels: Sight::of_visitor(call.app, call.from, user.clone()).labels(),
            theme,
            user,
            from: call.from,
            host: host(call),
            survey: Survey::default(),
            admitted: None,
            query: Serializer::new(String::new()).extend_pairs(call.params.iter()).finish(),
        }
    }

    /// Returns what people call the namespace that is shown.
    pub(super) fn namespace_name(&self) -> String {
        self.labels.shown(&self.namespace)
    }

    /// Returns what the user may know about the namespaces.
    pub(super) fn sight(&self) -> Sight<'_> {
        Sight::of_visitor(&self.app, self.from, self.user.clone())
    }

    /// Whether the visitor needs a login for the console, so that their rights count.
    pub(super) fn needs_login(&self) -> bool {
        api::admit::callers::needs_login(&self.app, self.from, Area::Console)
    }

    pub(super) fn console(&self) -> &Console {
        &self.app.console
    }

    /// Returns the proof that use cases ask for.
    pub(super) fn admitted(&self) -> Result<&Admitted> {
        self.admitted.as_ref().ok_or_else(|| Error::Denied(self.words.not_allowed.into()))
    }

    /// Returns the parameters in the URL of the page.
    pub(super) fn params(&self) -> Params<'_> {
        Params::of_query(Some(&self.query))
    }

    /// Returns a link to `page` in the namespace that is shown now.
    pub(super) fn href(&self, page: &str, params: &[(&str, &str)]) -> String {
        in_namespace(&self.namespace, page, params)
    }

    /// Returns a link to the open page with some parameters changed. An empty value removes a parameter.
    pub(super) fn here(&self, changes: &[(&str, &str)]) -> String {
        let params = self.params();
        let kept = params.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        let all = kept.chain(changes.iter().copied()).filter(|(_, value)| !value.is_empty());
        link(self.page, &Serializer::new(String::new()).extend_pairs(all).finish())
    }

    /// Returns a link to the page of a service. `part` names the tab to open; an empty name opens the list of
    /// instances.
    pub(super) fn service_href(&self, key: &ServiceKey, part: &str) -> String {
        self.href_about(key, "service", (!part.is_empty()).then_some(("part", part)).as_slice())
    }

    /// Returns a link to a page that is about a service or a part of it.
    pub(super) fn href_about(&self, key: &ServiceKey, page: &str, more: &[(&str, &str)]) -> String {
        let (group, name) = (key.group(), key.plain_name());
        let mut params = Vec::new();
        if *key.name != *[group, GROUP_SEPARATOR, name].concat() {
            params.push(("serviceName", &*key.name));
        } else {
            params.push(("serviceName", name));
            if group != DEFAULT_GROUP {
                params.push(("groupName", group));
            }
        }
        params.extend_from_slice(more);
        in_namespace(&key.namespace, page, &params)
    }

    /// Returns the ids and names of the namespaces that the user can choose. These are the current namespace, those
    /// with a name in which the user has a right, and all with services or configurations that the user may look into. A namespace
    /// without a name is shown with its id.
    pub(super) fn namespaces(&self) -> Vec<(String, String)> {
        let mut all = vec![(DEFAULT_NAMESPACE.to_owned(), DEFAULT_NAMESPACE.to_owned())];
        let labels = self.sight().all();
        all.extend(labels.iter().map(|(id, _)| (id.to_string(), self.labels.shown(id))));
        let used = api::services::namespaces(&self.app, None);
        let mut unlabelled: Vec<&str> = used.iter().map(|namespace| &**namespace.name()).collect();
        let configured = self.sight().with_configurations();
        unlabelled.extend(configured.keys().map(|id| &**id));
        unlabelled.retain(|id| self.may_look_into(id));
        unlabelled.push(&self.namespace);
        for id in unlabelled {
            if all.iter().all(|(known, _)| known != id) {
                all.push((id.to_owned(), self.labels.shown(id)));
            }
        }
        all
    }

    /// Returns true if the API would grant the user this access to the service or namespace in the address of the page.
    /// Pages leave out the buttons and links for which this returns false.
    pub(super) fn may(&self, access: Access) -> bool {
        self.app.auth.allows(&self.app, self.from, self.user.as_deref(), access, &self.params())
    }

    /// Returns true if the API would grant the user this access to `service`.
    pub(super) fn may_for(&self, access: Access, service: &ServiceKey) -> bool {
        let names = [("namespaceId", &*service.namespace), ("serviceName", &*service.name)];
        let query = Serializer::new(String::new()).extend_pairs(names).finish();
        self.app.auth.allows(&self.app, self.from, self.user.as_deref(), access, &Params::of_query(Some(&query)))
    }

    /// Returns true if the user may read at least one service in `namespace`. If not, the pages show neither the
    /// services of this namespace nor their number.
    pub(super) fn may_look_into(&self, namespace: &str) -> bool {
        let may = |user| api::accounts::may_look_into(&self.app, user, namespace);
        !self.needs_login() || self.user.as_deref().is_some_and(may)
    }

    /// Returns true if the user may change the service in the address of the page. If the address names no service, the
    /// user must be allowed to change every service of the namespace.
    pub(super) fn may_write(&self) -> bool {
        self.may(WRITE)
    }

    /// Returns the namespaces that have a service, and in which the user has a right.
    pub(super) fn populated(&self) -> Vec<Arc<Namespace>> {
        let (mut all, sight) = (api::services::namespaces(&self.app, None), self.sight());
        all.retain(|namespace| sight.has(namespace.name()));
        all
    }
}

/// Returns a link to a page of the given namespace. The default namespace is left out of the address.
pub(super) fn in_namespace(namespace: &str, page: &str, params: &[(&str, &str)]) -> String {
    let mut query = Serializer::new(String::new());
    if namespace != DEFAULT_NAMESPACE {
        query.append_pair("namespaceId", namespace);
    }
    link(page, &query.extend_pairs(params).finish())
}

/// Returns the header `Host`. Code examples contain it, so the address of this node replaces any text that is no host.
fn host(call: &Call<'_>) -> String {
    let is_host =
        |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c));
    match origin(call).split_once("://") {
        Some((_, host)) if is_host(host) => host.to_owned(),
        _ => call.app.members.own().address(),
    }
}

fn link(page: &str, query: &str) -> String {
    if query.is_empty() { page.to_owned() } else { format!("{page}?{query}") }
}

/// Returns the texts in the language that the user has chosen. Without a choice, the browser's `Accept-Language` header
/// decides. If it contains no supported language, the texts are in English.
fn language(headers: &HeaderMap) -> &'static Words {
    let chosen = cookie(headers, "nacre-language");
    let accepted = headers.get(ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let mut wanted = chosen.into_iter().chain(accepted.split(',').map(str::trim));
    let is = |code: &str, language: &str| code.to_ascii_lowercase().starts_with(language);
    let known = wanted.find(|code| is(code, "zh") || is(code, "en"));
    if known.is_some_and(|code| is(code, "zh")) { &CHINESE } else { &ENGLISH }
}

#[cfg(test)]
mod tests {
    use hyper::header::{COOKIE, HeaderValue};

    use super::*;

    #[test]
    fn the_language_is_the_chosen_one_or_the_first_that_the_browser_asks_for() {
        let code = |accepted: &'static str, cookie: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(ACCEPT_LANGUAGE, HeaderValue::from_static(accepted));
            headers.insert(COOKIE, HeaderValue::from_static(cookie));
            language(&headers).code
        };
        assert_eq!(code("zh-CN,zh;q=0.9,en;q=0.8", ""), "zh");
        assert_eq!(code("de,en-GB;q=0.9,zh;q=0.8", ""), "en");
        assert_eq!(code("de", "a=b"), "en");
        assert_eq!(code("zh", "a=b; nacre-language=en"), "en");
    }
}
