//! Recommends `nacre.v1.like=2` to those who come from Nacos 2 or 3, because their scripts expect its answers.

use super::ignored::begins_with_any;
use super::{Config, Source};

const V1_LIKE: &str = "nacre.v1.like";
const ADVICE: &str =
    "Set nacre.v1.like=2, so that the routes below /v1 answer your scripts like Nacos 2 and not like 1.4.";

/// Beginnings of the names that Nacos 1.4 doesn't have, and that are usual in the files of later versions.
const SINCE_2: &str = "nacos.ai. nacos.config.push. nacos.console. nacos.core.api. nacos.core.auth.plugin. \
    nacos.core.param. nacos.deployment. nacos.k8s. nacos.naming.clean. nacos.naming.client. nacos.naming.push. \
    nacos.plugin. nacos.remote. nacos.server.main. server.tomcat.mbeanregistry. spring.sql.init.";

impl Config {
    /// Returns advice if the properties were written for Nacos 2 or 3, and `nacre.v1.like` is not set.
    pub(crate) fn advice(&self) -> Option<String> {
        let used = self.settings.iter().filter(|setting| !matches!(setting.source, Source::Default));
        let mut names = used.map(|setting| setting.name).chain(self.unused.iter().map(String::as_str));
        let sign = names.find(|name| begins_with_any(name, SINCE_2))?;
        Some(format!("{sign} is a property of Nacos 2 or 3. {}", self.advice_after_nacos_2()?))
    }

    /// Returns the advice for a node that replaces a Nacos 2 or 3, unless the operator has already chosen.
    pub(crate) fn advice_after_nacos_2(&self) -> Option<&'static str> {
        (!self.is_set(V1_LIKE)).then_some(ADVICE)
    }
}
