//! Says which names get no incidents and no misses.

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
            (!parts.contains(&"") && !one.contains("@@") && !one.contains([' ', ';', '，']))
                .then(|| parts.map(str::to_owned))
        };
        let all = text.split(',').map(str::trim).filter(|one| !one.is_empty()).map(read).collect::<Option<_>>();
        all.map(Self)
            .ok_or_else(|| "a list of NAME, NAMESPACE/NAME or NAMESPACE/GROUP/NAME, such as job-*,dev/*".into())
    }

    pub(crate) fn cover(&self, names: [&str; 3]) -> bool {
        self.0.iter().any(|patterns| patterns.iter().zip(names).all(|(one, name)| pattern::matches(one, name)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_parts_says_what_they_match() {
        let covers = |text| Mutes::parse(text).ok().map(|mutes| mutes.cover(["dev", "G", "job-1"]));
        assert_eq!(["job-*", "x, dev/*", "*/G/*"].map(covers), [Some(true); 3]);
        assert_eq!(["", "dev", "G/*"].map(covers), [Some(false); 3]);
        assert_eq!(["dev/", "G@@job-1", "a b"].map(covers), [None; 3]);
    }
}
