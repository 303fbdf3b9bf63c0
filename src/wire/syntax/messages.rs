//! Lists all that the syntax check can say, and the limits that it names. The console translates these sentences.

/// The deepest nesting of YAML, which is the limit of Spring Boot.
pub(super) const MAX_YAML_DEPTH: usize = 50;
pub(crate) const DEEP_YAML: &str = "The text is nested more than 50 levels deep.";
/// The deepest nesting of JSON and XML, and of brackets and dotted keys of TOML together.
pub(in crate::wire) const MAX_DEPTH: usize = 200;
pub(crate) const DEEP: &str = "The text is nested more than 200 levels deep.";
/// The crate `toml` sets this limit for brackets, and for the parts of one key.
pub(crate) const DEEP_TOML: &str = "The text is nested more than 80 levels deep.";
/// The crate `toml` needs about 75 bytes for each token of a text.
pub(super) const MAX_TOML_TOKENS: usize = 2_000_000;
pub(crate) const LONG_TOML: &str = "The text has more than 2,000,000 words, signs and spaces.";
/// How many values all aliases of a YAML text may stand for. A long value counts once more for each [`VALUE_BYTES`].
pub(super) const MAX_UNFOLDED: usize = 2_000_000;
pub(super) const VALUE_BYTES: usize = 64;
pub(crate) const UNFOLDS: &str = "The aliases unfold to more than 2,000,000 values.";

pub(crate) const CONFLICT: &str = "This is the marker of a merge conflict.";
pub(crate) const UNEXPECTED: &str = "Something else is expected here.";
pub(crate) const NOT_JSON: &str =
    "Something else is expected here. JSON has no comments, no NaN, and no comma after the last item.";
pub(crate) const CUT_OFF: &str = "The text ends too early.";
pub(crate) const UNCLOSED: &str = "What begins here is never closed.";
pub(crate) const REPEATED_KEY: &str = "The key occurs twice.";
pub(crate) const ESCAPE: &str = "The backslash begins no valid escape. Write two for a backslash itself.";

pub(crate) const CONTROL: &str = "A control character is not allowed.";
pub(crate) const TAB: &str = "A tab is not allowed here. Use spaces.";
pub(crate) const INDENTATION: &str = "The indentation doesn't fit.";
pub(crate) const NO_COLON: &str = "The key lacks a colon with a space after it.";
pub(crate) const COLON: &str = "A colon is not allowed here. Check the indentation, or put the value in quotes.";
pub(crate) const RESERVED: &str = "A value that begins with this character needs quotes.";
pub(crate) const TAG: &str = "The tag is unknown or doesn't fit. A value that begins with ! needs quotes.";
pub(crate) const ALIAS: &str = "The alias has no anchor. A value that begins with * needs quotes.";
pub(crate) const MERGE: &str = "Without quotes, << must be a key, and only mappings can be its value.";
pub(crate) const KEY_NOT_TEXT: &str = "Spring Boot needs quotes around this key.";

pub(crate) const END_TAG: &str = "The end tag doesn't match the open element.";
pub(crate) const REPEATED_ATTRIBUTE: &str = "The attribute occurs twice.";
pub(crate) const REFERENCE: &str = "The & begins no known reference. Write &amp; for the character itself.";
