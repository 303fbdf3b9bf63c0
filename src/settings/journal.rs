//! Declares the settings of the journal and of notifications.

use super::keys::{key, live, secret, settings};
use super::value::{self, boolean, one_of, size, whole};
use crate::model::journal::Kind;
use crate::model::mutes::Mutes;

settings! {
    /// How much the journal keeps, and what the node derives from it.
    pub(crate) struct JournalSettings {
        pub(crate) on_disk: bool = key("nacre.journal.on-disk", "true"), boolean;
        pub(crate) retention_days: u64 = key("nacre.journal.retention-days", "30"), whole(1, 36_500);
        pub(crate) max_bytes: u64 = key("nacre.journal.max-bytes", "256MB"), size("1MB", "64GB");
        pub(crate) max_delay_ms: u64 = key("nacre.journal.max-delay-ms", "300000"), whole(0, 300_000);
        /// For how many ms a service has to be without a usable instance before that is an outage.
        pub(crate) outage_ms: u64 = key("nacre.journal.outage-ms", "30000"), whole(1_000, 3_600_000);
        /// A service is unstable if it has failures at three moments within this many ms.
        pub(crate) unstable_ms: u64 = key("nacre.incidents.unstable-ms", "300000"), whole(1_000, 3_600_000);
        /// A service is reduced if it has had too few instances for this many ms.
        pub(crate) reduced_ms: u64 = key("nacre.incidents.reduced-ms", "120000"), whole(1_000, 3_600_000);
        /// No more services than this have metrics of their own.
        pub(crate) metric_services: usize = key("nacre.metrics.max-services", "1000"), whole(0, 1_000_000);
    }
}

settings! {
    /// Where notifications go, and which entries of the journal get one.
    #[derive(Default)]
    pub(crate) struct NotifySettings {
        /// The receiver. Without one, nothing is sent.
        pub(crate) url: String = secret("nacre.notify.url"), url;
        /// The key that signs the messages. It may be empty.
        pub(crate) secret: String = secret("nacre.notify.secret"), value::text;
        /// `None` if the host of the URL decides.
        pub(crate) format: Option<Receiver> = live("nacre.notify.format", ""), value::optional(one_of(&RECEIVERS));
        pub(crate) kinds: Vec<Kind> = live("nacre.notify.kinds", "outage,incident,trouble"), kinds;
        /// Names or ids. An empty list allows all.
        pub(crate) namespaces: Vec<String> = live("nacre.notify.namespaces", ""), names;
        /// The address of the console for links. It ends with a slash, or is empty.
        pub(crate) console_url: String = live("nacre.notify.console-url", ""), console_url;
        pub(crate) mutes: Mutes = live("nacre.incidents.mute", ""), Mutes::parse;
    }
}

/// The sort of program that receives notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Receiver {
    Json,
    DingTalk,
    Feishu,
    WeCom,
    Slack,
}

const RECEIVERS: [(&str, Receiver); 5] = [
    ("json", Receiver::Json),
    ("dingtalk", Receiver::DingTalk),
    ("feishu", Receiver::Feishu),
    ("wecom", Receiver::WeCom),
    ("slack", Receiver::Slack),
];

impl Receiver {
    pub(crate) fn name(self) -> &'static str {
        RECEIVERS.iter().find(|(_, receiver)| *receiver == self).map_or("", |(name, _)| name)
    }
}

impl NotifySettings {
    pub(crate) fn receiver(&self) -> Receiver {
        let url = url::Url::parse(&self.url).ok();
        self.format.unwrap_or(match url.as_ref().and_then(url::Url::host_str) {
            Some("oapi.dingtalk.com" | "oapi.dingtalk.io") => Receiver::DingTalk,
            Some("open.feishu.cn" | "open.larksuite.com") => Receiver::Feishu,
            Some("qyapi.weixin.qq.com") => Receiver::WeCom,
            Some("hooks.slack.com") => Receiver::Slack,
            _ => Receiver::Json,
        })
    }
}

fn url(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let is_usable = |url: &url::Url| matches!(url.scheme(), "http" | "https") && url.fragment().is_none();
    let url = url::Url::parse(text).ok().filter(|url| is_usable(url) && !text.contains(char::is_whitespace));
    url.map(String::from).ok_or_else(|| "a URL that begins with http:// or https://, or empty".to_owned())
}

pub(super) fn console_url(text: &str) -> Result<String, String> {
    /// A longer link would crowd out the text of a message.
    const MAX_BYTES: usize = 200;
    let url = url(text)?;
    if url.len() > MAX_BYTES || url.contains(['?', '@']) {
        return Err(format!("a URL of at most {MAX_BYTES} bytes without a query or a login, or empty"));
    }
    Ok(if url.is_empty() || url.ends_with('/') { url } else { url + "/" })
}

fn kinds(text: &str) -> Result<Vec<Kind>, String> {
    Kind::list(text).and_then(|kinds| if kinds.is_empty() { Err(Kind::allowed()) } else { Ok(kinds) })
}

fn names(text: &str) -> Result<Vec<String>, String> {
    Ok(value::parts(text).map(str::to_owned).collect())
}
