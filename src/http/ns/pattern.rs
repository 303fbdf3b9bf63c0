//! Compares the names of services with the regular expressions by which clients search for them.
//!
//! Anybody can send an expression, so matching must never take long. The regex engine used here needs time in
//! proportion to the length of the name, whatever the expression is. Nacos uses the engine of Java, which a short
//! expression can keep busy for hours. The price is that look-around and back references are not supported here. As in
//! Java, classes such as `\w` only match ASCII characters.

use regex::bytes::{Regex, RegexBuilder};

use crate::error::{Error, Result};
use crate::model::pattern::Part;

/// The maximum size of a compiled regular expression, in bytes.
const MAX_COMPILED_BYTES: usize = 256 << 10;

/// A regular expression that selects services. It is compared with the full name of a service, followed by `:[]`, for
/// example with `DEFAULT_GROUP@@orders:[]`. In Nacos, `[]` is a list of owners that is always empty. nacre appends it
/// too, so that the same services match.
#[derive(Debug, Default)]
pub(in crate::http) struct Pattern {
    /// The compiled expression. `None` if every service matches.
    whole: Option<Regex>,
    /// A text that each match has. Looking for it rules most names out several times as fast.
    pub(in crate::http) literal: Part,
}

impl Pattern {
    /// Creates a pattern that selects all services whose full name, such as `DEFAULT_GROUP@@orders`, contains a match
    /// for `expression`. An empty expression selects every service.
    pub(in crate::http) fn containing(expression: &str) -> Result<Self> {
        match expression {
            "" => Ok(Self::default()),
            other => Self::of(&format!(".*{other}.*"), &[other]),
        }
    }

    /// Creates a pattern from two expressions. It selects a service if `group` matches a part of its group and `name`
    /// matches a part of its name. A blank expression matches everything.
    pub(in crate::http) fn of_parts(group: &str, name: &str) -> Result<Self> {
        let or_any = |text| if str::trim(text).is_empty() { ".*" } else { text };
        match group.trim().is_empty() && name.trim().is_empty() {
            true => Ok(Self::default()),
            false => Self::of(&format!(".*{}.*@@.*{}.*", or_any(group), or_any(name)), &[group, name]),
        }
    }

    /// Compiles an expression that a client's `parts` were put into.
    fn of(expression: &str, parts: &[&str]) -> Result<Self> {
        let build = |text: &str| RegexBuilder::new(text).unicode(false).size_limit(MAX_COMPILED_BYTES).build();
        // First compile the expression as it was sent. The next step encloses it in brackets, which would make an
        // invalid expression such as `a)(b` valid.
        let built = build(expression).and_then(|_| build(&format!("^(?:{expression})$")));
        let whole = built.map_err(|fault| Error::Input(format!("not a supported regular expression: {fault}")))?;
        // Any other character could make its neighbours optional, or those of another part.
        let is_plain = |part: &&str| part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        let plain = if parts.iter().all(is_plain) { parts } else { &[] };
        let longest = plain.iter().flat_map(|part| part.split('.')).max_by_key(|text| text.len());
        Ok(Self { whole: Some(whole), literal: Part::new(longest.unwrap_or_default()) })
    }

    /// Whether every service matches.
    pub(in crate::http) fn matches_all(&self) -> bool {
        self.whole.is_none()
    }

    /// Whether the pattern selects the service with the full name `grouped`, such as `DEFAULT_GROUP@@orders`. Like
    /// Nacos, this first appends `:[]` to the name.
    pub(in crate::http) fn matches(&self, grouped: &str) -> bool {
        self.literal.is_in(grouped)
            && self.whole.as_ref().is_none_or(|whole| whole.is_match(&[grouped.as_bytes(), b":[]"].concat()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn what_contains_the_expression_matches() {
        let matches = |expression: &str, name: &str| Pattern::containing(expression).unwrap().matches(name);
        assert!(matches("", "G@@a"));
        assert!(matches("ab", "G@@xabx") && matches("a.c", "G@@abc") && matches("^G", "G@@abc"));
        assert!(matches("G1", "G1@@only"), "the group is searched too");
        assert!(matches(r"\[\]", "G@@a"), "so is what follows the name");
        assert!(!matches("AB", "G@@ab") && !matches("a$", "G@@a"));
        assert!(matches("x|G", "G@@abc") && !matches("x|a", "G@@abc"), "alternatives reach to the ends, as in Java");
        assert!(!matches(r"\d", "G@@\u{0661}") && matches("\u{e9}", "G@@\u{e9}"));
    }

    #[test]
    fn parts_match_on_their_side_of_the_separator() {
        let matches = |group: &str, name: &str| Pattern::of_parts(group, name).unwrap().matches("G1@@orders");
        assert!(matches("", "") && matches("G", "") && matches(" ", "ord") && matches("1", "s"));
        assert!(!matches("", "G1") && !matches("ord", "") && !matches("G", "x") && !matches("", "s$"));
    }

    #[test]
    fn broken_and_unsupported_expressions_are_refused() {
        for expression in ["[", "a)(b", "(?<=a)b", r"(a)\1", "(", "a{99999}{99999}", "(?x)#"] {
            let found = Pattern::containing(expression);
            assert!(matches!(found, Err(Error::Input(_))), "{expression}: {found:?}");
        }
    }

    #[test]
    fn no_expression_takes_exponential_time() {
        let name = format!("G@@{}", "a".repeat(2_000));
        let begun = Instant::now();
        for expression in ["(a+)+b", "(a|aa)+$b", "(a|a)*c", "(.*)*x"] {
            assert!(!Pattern::containing(expression).unwrap().matches(&name), "{expression}");
        }
        assert!(begun.elapsed() < Duration::from_secs(5));
    }
}
