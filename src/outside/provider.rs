//! Speaks the code flow of OpenID Connect with an identity provider.
//!
//! ```text
//!  discovery -> the browser logs in there -> exchange the code -> fetch the keys -> verify -> user info, if claims lack
//! ```
//!
//! The keys are fetched for each login, after the provider has accepted its code. People log in seldom, and so a new key
//! counts at once, and a withdrawn one doesn't. All calls block.

use std::io::Read as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use form_urlencoded::{Serializer, byte_serialize};
use parking_lot::Mutex;
use reqwest::blocking::RequestBuilder;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{Method, Url};
use serde::Deserialize;
use serde_json::Value;
use tokio_rustls::rustls::ClientConfig;

use super::claims::{self, text};
use super::flow::Flow;
use super::id_token::{self, Expected};
use super::{Cause, Failure, Person, Trail};
use crate::auth::now_s;
use crate::error::Result;
use crate::outbound::{http, tls};
use crate::settings::Secret;
use crate::settings::outside::{CLIENT_KEY, ISSUER_KEY, OidcSettings, OutsideSettings, SCOPE_KEY, SECRET_KEY};

/// The provider has this long for each answer.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_ANSWER_BYTES: u64 = 1 << 20;
/// Anybody can begin a login, so the discovery is not repeated within this time.
const DISCOVERY_LIFE: Duration = Duration::from_mins(1);
/// The name of the step in which the provider checks nacre's ID and secret.
const CLIENT: &str = "client";
/// A code or a secret that no provider has issued.
const MADE_UP: &str = "nacre-user-try";

#[derive(Clone, Copy, PartialEq, Eq)]
enum SecretIn {
    Header,
    Form,
}

/// One identity provider.
pub(crate) struct Provider {
    pub(crate) settings: OidcSettings,
    tls: ClientConfig,
    discovered: Mutex<Option<(Instant, Arc<Discovery>)>>,
}

/// What a provider says about itself.
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    id_token_signing_alg_values_supported: Option<Vec<String>>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// The parameters with which the provider sends a browser back.
pub(crate) struct Callback {
    code: String,
    issuer: Option<String>,
    error: Option<String>,
}

impl Callback {
    pub(crate) fn of<'p>(parameter: impl Fn(&str) -> Option<&'p str>) -> Self {
        let described = |error| format!("{error} {}", parameter("error_description").unwrap_or_default());
        Self {
            code: parameter("code").unwrap_or_default().to_owned(),
            issuer: parameter("iss").map(str::to_owned),
            error: parameter("error").map(described),
        }
    }
}

impl Provider {
    /// Returns the provider that the settings name, if any. It is not contacted yet.
    pub(crate) fn of(outside: &OutsideSettings) -> Result<Option<Self>> {
        let Some(settings) = outside.oidc.clone() else { return Ok(None) };
        let mut tls = tls::trusting(&outside.trusted);
        if settings.issuer.starts_with("http:") {
            tls = tls.or_else(|_| tls::trusting_nobody());
        }
        Ok(Some(Self { settings, tls: tls?, discovered: Mutex::default() }))
    }

    /// Returns the address at which the browser logs in.
    pub(crate) fn login_url(&self, flow: &Flow, trail: &mut Trail) -> Result<String, Failure> {
        let mut url = self.url("discovery", &self.discover(trail)?.authorization_endpoint)?;
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.settings.client),
            ("redirect_uri", &flow.callback()),
            ("scope", &self.settings.scope),
            ("state", &flow.state()),
            ("nonce", &flow.nonce()),
            ("code_challenge", &flow.challenge()),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url.into())
    }

    /// Tries what needs no person. Most providers check the client before the code, so a made-up code tests the secret.
    pub(crate) fn check(&self, flow: &Flow, trail: &mut Trail) -> Result<(), Failure> {
        let discovery = self.discover(trail)?;
        trail.push(("keys", format!("{} at {}", self.keys(&discovery)?.len(), discovery.jwks_uri)));
        let attempt = |secret| self.exchange(&discovery, flow, MADE_UP, secret).err();
        if let Some(failure) = attempt(self.secret()).filter(|failure| failure.cause == Cause::Outage) {
            return Err(failure);
        }
        // Casdoor checks the code first. That shows when a wrong secret isn't refused either.
        let is_checked =
            self.secret().is_none() || attempt(Some(MADE_UP)).is_some_and(|failure| failure.step == CLIENT);
        let result = match is_checked {
            true => format!("{} is not refused", self.settings.client),
            false => {
                "the secret is not checked, because this provider needs a login for that; use --browser".to_owned()
            }
        };
        trail.push((CLIENT, result));
        Ok(())
    }

    /// Finds out who has logged in.
    pub(crate) fn finish(&self, flow: &Flow, callback: &Callback, trail: &mut Trail) -> Result<Person, Failure> {
        if callback.error.is_some() || callback.code.is_empty() {
            let reason =
                format!("the provider has answered: {}", callback.error.as_deref().unwrap_or("no code").trim());
            let remedy = format!("check that the person may use this client, and {SCOPE_KEY}");
            return Err(Cause::Refused.at("login", reason, remedy));
        }
        let discovery = self.discover(trail)?;
        if let Some(other) = callback.issuer.as_ref().filter(|issuer| **issuer != discovery.issuer) {
            return Err(Cause::Refused.at(
                "issuer",
                format_args!("the answer is from {other}"),
                format_args!("check {ISSUER_KEY}"),
            ));
        }
        let tokens = self.exchange(&discovery, flow, &callback.code, self.secret())?;
        let token = text(&tokens, "id_token").ok_or_else(|| {
            Cause::Outage.at("code", "the provider has sent no ID token", "allow the scope openid for this client")
        })?;
        // A new key may come with a new algorithm or address.
        *self.discovered.lock() = None;
        let discovery = self.discover(&mut Trail::new())?;
        let expected = Expected {
            issuer: &discovery.issuer,
            client: &self.settings.client,
            nonce: &flow.nonce(),
            algorithms: discovery.id_token_signing_alg_values_supported.as_deref().unwrap_or_default(),
            now_s: now_s(),
        };
        let mut claims = id_token::verify(token, &self.keys(&discovery)?, &expected)?;
        trail.push(("ID token", "its signature, issuer, audience, time and nonce are right".to_owned()));
        if !claims::are_complete(&claims, &self.settings)
            && let (Some(url), Some(access)) = (&discovery.userinfo_endpoint, text(&tokens, "access_token"))
        {
            self.add_user_info(&mut claims, url, access, trail)?;
        }
        claims::person(&claims, &self.settings, trail)
    }

    fn discover(&self, trail: &mut Trail) -> Result<Arc<Discovery>, Failure> {
        if let Some((_, known)) = self.discovered.lock().as_ref().filter(|(at, _)| at.elapsed() < DISCOVERY_LIFE) {
            return Ok(known.clone());
        }
        let issuer = self.settings.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let (status, answer) = self.call("discovery", Method::GET, &url, |request| request)?;
        let Ok(discovery) = Discovery::deserialize(answer) else {
            let remedy = format!("check {ISSUER_KEY}, which ends with /realms/NAME for Keycloak");
            return Err(Cause::Outage.at(
                "discovery",
                format_args!("{url} describes no provider (status {status})"),
                remedy,
            ));
        };
        if discovery.issuer.trim_end_matches('/') != issuer {
            let remedy = format!("write that address in {ISSUER_KEY}, or correct it at the provider");
            return Err(Cause::Outage.at(
                "discovery",
                format_args!("the provider calls itself {}", discovery.issuer),
                remedy,
            ));
        }
        trail.push(("discovery", url));
        Ok(self.discovered.lock().insert((Instant::now(), Arc::new(discovery))).1.clone())
    }

    fn keys(&self, discovery: &Discovery) -> Result<Vec<Value>, Failure> {
        let url = &discovery.jwks_uri;
        let (status, answer) = self.call("keys", Method::GET, url, |request| request)?;
        let keys = answer.get("keys").and_then(Value::as_array).filter(|keys| !keys.is_empty()).cloned();
        keys.ok_or_else(|| {
            Cause::Outage.at(
                "keys",
                format_args!("{url} has none (status {status})"),
                "give the provider a signing key",
            )
        })
    }

    fn secret(&self) -> Option<&str> {
        self.settings.secret.as_ref().map(|Secret(secret)| &**secret)
    }

    /// Exchanges a code for tokens. A provider may announce two places for the secret, and allow only one for this
    /// client. So if it refuses the client, the other place is tried.
    fn exchange(&self, discovery: &Discovery, flow: &Flow, code: &str, secret: Option<&str>) -> Result<Value, Failure> {
        let methods = discovery.token_endpoint_auth_methods_supported.as_deref();
        let offers = |wanted: &str| methods.is_none_or(|methods| methods.iter().any(|method| method == wanted));
        if secret.is_some() && offers("client_secret_basic") {
            match self.post_code(discovery, flow, code, secret, SecretIn::Header) {
                Err(failure) if failure.step == CLIENT && offers("client_secret_post") => {}
                answer => return answer,
            }
        }
        self.post_code(discovery, flow, code, secret, SecretIn::Form)
    }

    fn post_code(
        &self,
        discovery: &Discovery,
        flow: &Flow,
        code: &str,
        secret: Option<&str>,
        place: SecretIn,
    ) -> Result<Value, Failure> {
        let client = &*self.settings.client;
        let mut form = Serializer::new(String::new());
        form.extend_pairs([("grant_type", "authorization_code"), ("code", code)]);
        form.extend_pairs([("redirect_uri", flow.callback()), ("code_verifier", flow.verifier())]);
        let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
        let (status, answer) = self.call("code", Method::POST, &discovery.token_endpoint, |mut request| {
            if let Some(secret) = secret.filter(|_| place == SecretIn::Header) {
                request = request.basic_auth(encoded(client), Some(encoded(secret)));
            } else {
                form.append_pair("client_id", client).extend_pairs(secret.map(|secret| ("client_secret", secret)));
            }
            request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form.finish())
        })?;
        let error = text(&answer, "error").unwrap_or_default();
        if status == 200 && error.is_empty() {
            return Ok(answer);
        }
        let said = format!("{error} {}", text(&answer, "error_description").unwrap_or_default());
        let said = secret.into_iter().chain([code]).fold(said, |said, secret| said.replace(secret, "***"));
        let reason = format!("the provider has answered with status {status}: {}", said.trim());
        Err(if status == 401 || ["invalid_client", "unauthorized_client"].contains(&error) {
            let remedy = format!("check {CLIENT_KEY} and {SECRET_KEY}, and that the client may use the code flow");
            Cause::Outage.at(CLIENT, reason, remedy)
        } else if status >= 500 || error.is_empty() {
            Cause::Outage.at("code", reason, "look into the provider's log")
        } else {
            Cause::Refused.at("code", reason, "log in again, because a code works only once and briefly")
        })
    }

    /// Adds the claims that the provider only tells when asked.
    fn add_user_info(&self, claims: &mut Value, url: &str, access: &str, trail: &mut Trail) -> Result<(), Failure> {
        const STEP: &str = "user info";
        let (status, answer) = self.call(STEP, Method::GET, url, |request| request.bearer_auth(access))?;
        if status >= 500 || status == 429 {
            return Err(Cause::Outage.at(
                STEP,
                format_args!("{url} has answered with status {status}"),
                "look into the provider's log",
            ));
        } else if status != 200 || !answer.is_object() {
            trail.push((STEP, format!("none from {url} (status {status})")));
            return Ok(());
        } else if text(&answer, "sub") != text(claims, "sub") {
            return Err(Cause::Refused.at(STEP, "it is about another person", "look into the provider's log"));
        }
        if let (Value::Object(claims), Value::Object(more)) = (claims, answer) {
            for (name, value) in more {
                claims.entry(name).or_insert(value);
            }
        }
        trail.push((STEP, url.to_owned()));
        Ok(())
    }

    /// Refuses an endpoint that is less safe than the issuer.
    fn url(&self, step: &'static str, url: &str) -> Result<Url, Failure> {
        let is_safe =
            |url: &Url| url.scheme() == "https" || url.scheme() == "http" && self.settings.issuer.starts_with("http:");
        Url::parse(url).ok().filter(is_safe).ok_or_else(|| {
            Cause::Outage.at(step, format_args!("{url} is no address with https"), "correct it at the provider")
        })
    }

    /// Sends a request, and returns the status and the answer. An answer that is no JSON becomes `null`.
    fn call(
        &self,
        step: &'static str,
        method: Method,
        url: &str,
        complete: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> Result<(u16, Value), Failure> {
        let failed = |error: &(dyn std::error::Error + 'static)| {
            Failure::of_connection(
                step,
                url,
                error,
                format!("check that this machine reaches the provider, and {ISSUER_KEY}"),
            )
        };
        let target = self.url(step, url)?;
        let client = http::with_tls(&target, self.tls.clone()).map_err(|error| failed(&error))?;
        let request = client.request(method, target).timeout(TIMEOUT).header(ACCEPT, "application/json");
        let mut answer = complete(request).send().map_err(|error| failed(&error))?;
        let mut body = Vec::new();
        answer.by_ref().take(MAX_ANSWER_BYTES).read_to_end(&mut body).map_err(|error| failed(&error))?;
        Ok((answer.status().as_u16(), serde_json::from_slice(&body).unwrap_or_default()))
    }
}
