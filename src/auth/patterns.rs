//! Finds the patterns of permissions that can't match a resource, and the spelling that was probably meant.
//!
//! A pattern that can match has the form `NAMESPACE:GROUP:MODULE/NAME`, or a `*` stands for the parts that it lacks.
//! `dev:*:app.yaml` doesn't count, because it only matches names that end with `:app.yaml`.

use std::sync::LazyLock;

use regex::Regex;

/// A regular expression for the patterns that can match. Browsers check the console's form with it too.
pub(crate) static RULE: LazyLock<String> = LazyLock::new(|| {
    let (part, namespace) = (r"[^:\/\x00-\x20]*", r"([^:\x00-\x20]([^:]*[^:\x00-\x20])?)?");
    // A data id has letters and digits of any script, and `_.:-`.
    let data_id = r"[^\x00-\x29\x2b\x2c\x2f\x3b-\x40\x5b-\x5e\x60\x7b-\x7f]+";
    let beginnings: Vec<_> =
        ["naming", "config"].into_iter().flat_map(|name| (1..=name.len()).filter_map(|end| name.get(..end))).collect();
    let forms = [
        format!(r"{namespace}(:[^\/]+|\*):(naming\/.+|config\/{data_id})"),
        format!(r"{namespace}:[^\/]+:({})?\*[^\x00-\x20]*", beginnings.join("|")),
        format!(r"({namespace}:)?{part}\*[^:\x00-\x20]*"),
        format!(r"({namespace}:\*|[^:\x00-\x20]*\*):secret\/[A-Za-z0-9_.*\-]+"),
        // These grant nothing, but the scripts for Nacos 3 have them.
        format!(r"({namespace}:[^:\/]*|[^:\x00-\x20]*\*):(ai|lock)\/.+"),
        r"naming\/(switches|sw[a-z]*\*|s?\*)".to_owned(),
    ];
    forms.join("|")
});

static WHOLE: LazyLock<Result<Regex, regex::Error>> = LazyLock::new(|| Regex::new(&format!("^(?:{})$", *RULE)));

pub(crate) fn can_match(pattern: &str) -> bool {
    WHOLE.as_ref().is_ok_and(|rule| rule.is_match(pattern))
}

/// Returns the patterns that somebody who has written this one may have meant.
pub(crate) fn meant(pattern: &str) -> Vec<String> {
    let pattern = pattern.trim().replace('：', ":");
    if can_match(&pattern) {
        return vec![pattern];
    }
    let (namespace, group, rest) = match pattern.splitn(3, ':').collect::<Vec<_>>()[..] {
        [namespace, group, rest] => (namespace, group, rest),
        [namespace, rest] if rest.contains('/') => (namespace, "", rest),
        [namespace, group] => (namespace, group, ""),
        _ => (pattern.trim_end_matches(['/', '*']), "", ""),
    };
    let star = |part: &str| if part.is_empty() { "*".to_owned() } else { part.to_owned() };
    let endings = match rest.split_once('/') {
        Some((module, name)) if module.starts_with(['c', 'C']) => vec![format!("config/{}", star(name))],
        // Secrets have no groups.
        Some((module, name)) if module.to_lowercase().starts_with("secret") => {
            return Vec::from_iter(Some(format!("{namespace}:*:secret/{}", star(name))).filter(|one| can_match(one)));
        }
        Some((module, name)) if ["ai", "lock"].contains(&&*module.to_lowercase()) => {
            vec![format!("{}/{}", module.to_lowercase(), star(name))]
        }
        Some((_, name)) => vec![format!("naming/{}", star(name))],
        None if rest.is_empty() || rest == "*" => vec![star("")],
        None => vec![format!("config/{rest}"), format!("naming/{rest}")],
    };
    let all = endings.into_iter().map(|ending| format!("{namespace}:{}:{ending}", star(group)));
    all.filter(|pattern| can_match(pattern)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_must_be_able_to_match_something() {
        let good = "* dev* dev:* :*:* public:*:* *:config/* dev:*:*.yaml dev:*:conf* dev:a:b:config/配置.yml dev:*/app.yaml \
                    :G:naming/providers:a/b:1.0: naming/switches naming/* dev:*:secret/db-* :*:secret/a.b *:secret/* \
                    prod:*:ai/* prod:G:lock/a";
        let bad = "dev dev: dev:G dev/* *:G dev:G:app.yaml dev:*:app.yaml dev:*:pay* dev:*:configs/* dev:*:config/ \
                   dev:*:config/a/b dev::config/a dev:config/* config/* dev:G:secret/a dev:secret/a";
        for pattern in good.split(' ').chain(["my team:*:*"]) {
            assert!(can_match(pattern), "{pattern}");
        }
        for pattern in bad.split(' ').chain(["dev:*:* ", " dev:*:*"]) {
            assert!(!can_match(pattern), "{pattern}");
        }
    }

    #[test]
    fn the_usual_slips_get_their_right_spelling() {
        for (pattern, expected) in [
            ("prod", "prod:*:*"),
            ("prod:*:* ", "prod:*:*"),
            ("prod：*：*", "prod:*:*"),
            ("prod:SHOP", "prod:SHOP:*"),
            ("prod::*", "prod:*:*"),
            ("prod:*:configs/*", "prod:*:config/*"),
            ("prod:config/*", "prod:*:config/*"),
            ("prod:*:services/pay", "prod:*:naming/pay"),
            ("prod:G:app.yaml", "prod:G:config/app.yaml prod:G:naming/app.yaml"),
            ("prod:*:config/a/b", ""),
            ("prod:AI/*", "prod:*:ai/*"),
            ("prod:SHOP:secrets/db", "prod:*:secret/db"),
        ] {
            assert_eq!(meant(pattern).join(" "), expected, "{pattern}");
        }
    }
}
