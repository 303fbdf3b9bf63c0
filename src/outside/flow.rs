//! Ties the two halves of a login at an identity provider together: the way there, and the callback.
//!
//! A *flow* is kept in a cookie of the browser, and no node stores it. So any member can take the callback, also after a
//! restart. The state, the nonce and the verifier of PKCE are digests of the whole flow, which contains a random seed. So
//! a callback only counts in the browser that has begun it, and a changed cookie fits no callback.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::auth::password::random;
use crate::error::{Error, Result};

/// The paths of the two halves, relative to the console. They are those of Nacos.
pub(crate) const LOGIN_PATH: &str = "v1/auth/oidc/login";
pub(crate) const CALLBACK_PATH: &str = "v1/auth/oidc/callback";
/// A person has this long at the provider.
pub(crate) const LIFE_S: u64 = 900;
/// A longer address would make the cookie too large.
const MAX_PAGE_BYTES: usize = 1_000;

/// One login that has begun.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Flow {
    seed: String,
    ends_s: u64,
    /// The address of the console as the browser sees it. It ends with a slash.
    pub(crate) console: String,
    /// The page to return to, relative to the console.
    pub(crate) page: String,
}

/// Whether an address can only lead to a page of the console.
pub(crate) fn is_page(address: &str) -> bool {
    let name = address.split('?').next().unwrap_or_default();
    let is_name = name == "./" || name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    is_name && address.len() <= MAX_PAGE_BYTES && address.bytes().all(|byte| byte.is_ascii_graphic())
}

impl Flow {
    pub(crate) fn begin(console: &str, page: &str, now_s: u64) -> Result<Self> {
        if !is_page(page) {
            return Err(Error::Input("next must be a page of the console, such as services".into()));
        }
        let seed = BASE64.encode(random::<32>()?);
        Ok(Self { seed, ends_s: now_s + LIFE_S, console: console.to_owned(), page: page.to_owned() })
    }

    /// Returns the flow in a cookie, if it has this state and is not over.
    pub(crate) fn resume(cookie: &str, state: &str, now_s: u64) -> Option<Self> {
        let flow: Self = serde_json::from_slice(&BASE64.decode(cookie).ok()?).ok()?;
        (flow.state() == state && now_s < flow.ends_s && is_page(&flow.page)).then_some(flow)
    }

    pub(crate) fn cookie(&self) -> String {
        BASE64.encode(serde_json::to_vec(self).unwrap_or_default())
    }

    pub(crate) fn callback(&self) -> String {
        format!("{}{CALLBACK_PATH}", self.console)
    }

    pub(crate) fn state(&self) -> String {
        self.derived("state")
    }

    pub(super) fn nonce(&self) -> String {
        self.derived("nonce")
    }

    pub(super) fn verifier(&self) -> String {
        self.derived("verifier")
    }

    pub(super) fn challenge(&self) -> String {
        BASE64.encode(Sha256::digest(self.verifier()))
    }

    fn derived(&self, purpose: &str) -> String {
        BASE64.encode(Sha256::digest(format!("{purpose} {}", self.cookie())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_foreign_address_to_return_to_is_refused() {
        for page in ["", "./", "./?a=b", "service?serviceName=a%2Fb&next=//x"] {
            assert!(Flow::begin("http://a/", page, 0).is_ok(), "{page}");
        }
        for page in ["//b", "/b", "\\\\b", "https://b", "http:b", "..", "../b", ".//b", " //b", "a?\r\nb", "v1/backup"]
        {
            assert!(Flow::begin("http://a/", page, 0).is_err(), "{page}");
        }
    }

    #[test]
    fn a_callback_needs_the_unchanged_cookie_of_its_own_flow_in_time() {
        let [flow, other] = [(); 2].map(|()| Flow::begin("http://a/", "services", 0).unwrap());
        let fits = |kept: &Flow, now_s| Flow::resume(&kept.cookie(), &flow.state(), now_s).is_some();
        assert!(fits(&flow, LIFE_S - 1));
        assert!(!fits(&flow, LIFE_S));
        assert!(!fits(&other, 0));
        assert!(!fits(&Flow { console: "http://b/".into(), ..flow.clone() }, 0));
        assert!(!fits(&Flow { ends_s: u64::MAX, ..flow.clone() }, 0));
    }
}
