//! Says which side of a miss is wrong, and what it has to change.
//!
//! Wrong advice cuts a client off from its other services, or sends it from a test into production. So a side is only
//! named on evidence. Without that, the miss states both names and recommends nothing.

use super::near;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::journal::{Kind, Subject};
use crate::model::labels::Labels;

/// What is known about a miss.
pub(super) struct Evidence<'a> {
    pub(super) asked: &'a Subject,
    pub(super) found: &'a Subject,
    pub(super) labels: &'a Labels,
    /// Whether the provider has moved from the asked name to the found one.
    pub(super) has_moved: bool,
    /// Whether the asked group has nothing in the found namespace, and only one group there has the name.
    pub(super) is_group_wrong: bool,
}

impl Evidence<'_> {
    /// Returns the detail of the miss.
    pub(super) fn detail(&self) -> String {
        let Self { asked, found, labels, .. } = *self;
        let shown = Subject { namespace: labels.shown(&found.namespace), ..found.clone() };
        let advice = if self.has_moved {
            format!("the provider seems to have moved there; if that was not meant, it needs {}", self.way_back())
        } else if asked.namespace == found.namespace || near::stands_for(labels, &asked.namespace, &found.namespace) {
            self.steps_of_client().join(", and ")
        } else if !near::stands_for(labels, &found.namespace, &asked.namespace) {
            self.remark()
        } else if found.kind == Kind::Service {
            format!("the provider needs the id of the namespace: {}", self.namespace(asked))
        } else {
            format!("its publisher needs the id of the namespace: {}", asked.namespace)
        };
        format!("not found, but {shown} exists{}{advice}", if advice.is_empty() { "" } else { "; " })
    }

    fn property(&self, name: &str, value: &str) -> String {
        let area = if self.found.kind == Kind::Service { "discovery" } else { "config" };
        format!("spring.cloud.nacos.{area}.{name}={value}")
    }

    fn namespace(&self, of: &Subject) -> String {
        self.property("namespace", if of.namespace == DEFAULT_NAMESPACE { " (empty)" } else { &of.namespace })
    }

    /// Returns the properties that a provider has lost.
    fn way_back(&self) -> String {
        let Self { asked, found, .. } = *self;
        let properties = [
            (asked.namespace != found.namespace).then(|| self.namespace(asked)),
            (asked.group != found.group).then(|| self.property("group", &asked.group)),
            (asked.name != found.name).then(|| self.property("service", &asked.name)),
        ];
        properties.into_iter().flatten().collect::<Vec<_>>().join(" and ")
    }

    /// Returns what a client has to change that is in the found namespace, or means to be.
    fn steps_of_client(&self) -> Vec<String> {
        let Self { asked, found, .. } = *self;
        let mut steps = Vec::new();
        if asked.namespace != found.namespace {
            steps.push(format!("set {} (the id of the namespace, not its name)", self.namespace(found)));
        }
        if asked.group != found.group {
            if !self.is_group_wrong {
                return steps;
            }
            steps.push(format!("set {}", self.property("group", &found.group)));
        }
        if asked.name != found.name {
            let (stem, ending) = near::split(found.kind, &found.name);
            let has_same_stem = stem == near::split(asked.kind, &asked.name).0;
            let import = format!("name {} in spring.config.import", found.name);
            steps.push(match found.kind {
                Kind::Service => format!("ask for {}, or change its spring.application.name", found.name),
                _ if has_same_stem && !ending.is_empty() => {
                    format!("set {} or {import}", self.property("file-extension", ending))
                }
                _ => import,
            });
        }
        steps
    }

    /// Returns a fact that may explain why the two sides are in different namespaces.
    fn remark(&self) -> String {
        let id = &self.asked.namespace;
        if id == DEFAULT_NAMESPACE {
            "the client uses the default namespace".into()
        } else if self.labels.is_created(id) {
            String::new()
        } else {
            format!("no namespace with the id {id} has been created")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_wrong_side_or_none() {
        let labels = Labels::from_iter([("7f", "prod"), ("dev", "Test"), ("8a", "dev")]);
        // The asked namespace and group, the found ones, further evidence, and the detail without Spring's prefix.
        for (asked, found, more, expected) in [
            ("prod/G", "7f/G", "", "prod/G/s exists; set namespace=7f (the id of the namespace, not its name)"),
            ("7f/G", "prod/G", "", "prod (id)/G/s exists; the provider needs the id of the namespace: namespace=7f"),
            ("7f/G", "7F/G", "", "7F/G/s exists; the provider needs the id of the namespace: namespace=7f"),
            ("dev/G", "7f/G", "", "prod/G/s exists"),
            ("dev/G", "7f/H", "group", "prod/H/s exists"),
            ("dev/G", "8a/G", "", "dev (8a)/G/s exists"),
            ("7f/G", "public/G", "", "public/G/s exists"),
            ("public/G", "7f/G", "", "prod/G/s exists; the client uses the default namespace"),
            ("Test/G", "7f/G", "", "prod/G/s exists; no namespace with the id Test has been created"),
            ("7f/G", "7f/H", "", "prod/H/s exists"),
            ("7f/G", "7f/H", "group", "prod/H/s exists; set group=H"),
            ("7f/G", "public/H", "moved", "moved there; if that was not meant, it needs namespace=7f and group=G"),
        ] {
            let [asked, found] = &[asked, found].map(|place| {
                let (namespace, group) = place.split_once('/').unwrap();
                Subject { namespace: namespace.into(), group: group.into(), ..Subject::named(Kind::Service, "s") }
            });
            let evidence =
                Evidence { asked, found, labels: &labels, has_moved: more == "moved", is_group_wrong: more == "group" };
            let detail = evidence.detail().replace("spring.cloud.nacos.discovery.", "");
            assert!(detail.ends_with(expected), "{asked}: {detail}");
        }
    }
}
