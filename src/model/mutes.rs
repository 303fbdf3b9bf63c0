//! Says which names get no incidents and no misses.

use super::labels::Labels;
use super::pattern;

/// Patterns for a namespace, a group and a name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Mutes(Vec<[String; 3]>);

impl Mutes {
    /// Reads a list such as `job-*,dev/*`. The error says what is allowed.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let read = |one: &str| {
            let parts = match one.splitn(3, '/').collect::<Vec<_>>()[..] {
                [name] => ["*", "*", name],
                [namespace, name] => [namespace, "*", name],
                ref all => all.try_into().ok()?,
            };
            // Only the name of a namespace can have a space. Anywhere else, it stands in for a comma.
            let has_space = parts.iter().skip(1).any(|part| part.contains(' '));
            (!parts.contains(&"") && !one.contains("@@") && !one.contains([';', '，']) && !has_space)
                .then(|| parts.map(str::to_owned))
        };
        let all = text.split(',').map(str::trim).filter(|one| !one.is_empty()).map(read).collect::<Option<_>>();
        all.map(Self)
            .ok_or_else(|| "a list of NAME, NAMESPACE/NAME or NAMESPACE/GROUP/NAME, such as job-*,dev/*".into())
    }

    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|[namespace, ..]| &**namespace)
    }

    /// Whether a pattern matches. It may call the namespace by its id or by its name.
    pub(crate) fn cover(&self, labels: &Labels, [id, group, name]: [&str; 3]) -> bool {
        self.0.iter().any(|[namespaces, groups, names]| {
            pattern::matches(names, name)
                && pattern::matches(groups, group)
                && labels.spellings(id).any(|namespace| pattern::matches(namespaces, namespace))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_parts_says_what_they_match() {
        let labels = Labels::from_iter([("dev", "Team A")]);
        let covers = |text| Mutes::parse(text).ok().map(|mutes| mutes.cover(&labels, ["dev", "G", "job-1"]));
        assert_eq!(["job-*", "x, dev/*", "*/G/*", "Team A/*"].map(covers), [Some(true); 4]);
        assert_eq!(["", "dev", "G/*"].map(covers), [Some(false); 3]);
        assert_eq!(["dev/", "G@@job-1", "a b"].map(covers), [None; 3]);
    }
}
