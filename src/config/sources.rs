//! Finds the value of each property in the flags, the environment variables and the properties file.
//!
//! If several of them have a value, the first in this order wins. If none has one, the property has its default value.
//!
//! Names are compared in the same way as in the Java framework Spring. For example, `server.max-http-header-size`,
//! `server.maxHttpHeaderSize` and the variable `SERVER_MAX_HTTP_HEADER_SIZE` are the same property. In the file, a
//! value can refer to other properties by `${name}` or `${name:default}`.

use std::collections::HashMap;
use std::fmt;
use std::path::Path;

use super::keys::{Key, RETIRED, keys};
use super::tls::CERTIFICATE_KEY;
use super::{CONTEXT_PATH_KEY, Flags, Secret, properties, value};
use crate::error::{Error, Result};

/// Maximum number of references such as `${name}` that are replaced in one value. A value with more of them probably
/// refers to itself.
const MAX_REFERENCES: usize = 100;
/// Prefix of the properties that only nacre has. If the configuration contains an unknown name with this prefix, it
/// must be a typing error.
const OWN_PREFIX: &str = "nacre.";
/// The names of Nacos' properties for TLS begin with these texts, the first for HTTP and the second for gRPC. nacre
/// only has a few of these properties.
const OTHER_TLS_PREFIXES: [&str; 2] = ["server.ssl.", "nacos.remote.server.rpc.tls."];
/// If the name of an environment variable differs from a property of nacre in at most this many letters, it is a typing
/// error.
const MAX_TYPING_ERRORS: usize = 2;

/// The place where the value of a property was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A flag of the command line, such as `--port`.
    Flag(&'static str),
    /// An environment variable with this name.
    Environment(String),
    /// The path of a file, and the number of the line with the property.
    File(String, usize),
    /// Nobody has set the property, so it has its default value.
    Default,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Flag(flag) => write!(f, "flag {flag}"),
            Source::Environment(name) => write!(f, "environment variable {name}"),
            Source::File(path, line) => write!(f, "{path} line {line}"),
            Source::Default => f.write_str("default"),
        }
    }
}

/// A property of the configuration with its current value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The property.
    pub key: &'static Key,
    /// Where the value was found.
    pub source: Source,
    /// The value as text. References such as `${name}` have been replaced.
    pub(super) text: Secret<String>,
}

impl Setting {
    /// Returns the text of the value, or `(hidden)` if it is secret.
    pub fn value(&self) -> &str {
        if self.key.is_secret && !self.text.0.is_empty() { "(hidden)" } else { &self.text.0 }
    }

    /// Creates an error message that names the property, its value and the place where the value was found.
    fn error(&self, fault: &str) -> Error {
        let (name, value) = (self.key.name, value::shown(self.value()));
        Error::Setup(format!("{name}={value} (from {}): {fault}", self.source))
    }
}

/// The values of properties that were found in flags, environment variables and the properties file.
#[derive(Default)]
pub(super) struct Sources {
    /// The text of each value and the place where it was found. The keys are the names of the properties in their
    /// [canonical] form, so that different spellings of a name are equal.
    values: HashMap<String, (String, Source)>,
    /// The properties that have been read, in the order of reading.
    pub(super) settings: Vec<Setting>,
    /// Warnings about doubtful settings. They become [`Config::warnings`](super::Config::warnings).
    pub(super) warnings: Vec<String>,
    /// Names of properties that nacre ignores. They become [`Config::unused`](super::Config::unused).
    pub(super) unused: Vec<String>,
}

impl Sources {
    /// Collects the values from the flags and the environment variables. Call [`Sources::add_file`] later to add the
    /// properties file, because a flag or a variable can say where that file is.
    pub(super) fn new(flags: &Flags, environment: impl IntoIterator<Item = (String, String)>) -> Result<Self> {
        let mut sources = Self::default();
        for (flag, name, text) in flags.properties() {
            sources.add(name, &text, Source::Flag(flag));
        }
        for (name, text) in environment {
            check_variable(&name)?;
            sources.add(&name, &text, Source::Environment(name.clone()));
        }
        Ok(sources)
    }

    /// Collects the values of properties that have been read before.
    pub(super) fn of(settings: &[Setting]) -> Self {
        let mut sources = Self::default();
        for setting in settings {
            sources.add(setting.key.name, &setting.text.0, setting.source.clone());
        }
        sources
    }

    /// Adds the values of the properties file. Does nothing if the file doesn't exist.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<()> {
        let bytes = properties::read_file(path)?.unwrap_or_default();
        let mut lines: HashMap<String, usize> = HashMap::new();
        let properties = properties::parse(&bytes, path)?;
        for property in &properties {
            let (name, line) = (value::shown(&property.name), property.line);
            if let Some(before) = lines.insert(canonical(&name), line) {
                let text =
                    format!("{name} is set on lines {before} and {line} of {}; the last one counts", path.display());
                self.warnings.push(text);
            }
            self.check_property(&name, &format!("{} line {line}", path.display()))?;
        }
        // If a file contains a property twice, the last value counts. But `add` keeps the first value that it gets, so
        // add the properties in reverse order.
        for property in properties.iter().rev() {
            self.add(&property.name, &property.value, Source::File(path.display().to_string(), property.line));
        }
        Ok(())
    }

    /// Adds a warning for each of the [`RETIRED`] properties that is set.
    pub(super) fn warn_of_retired(&mut self) {
        for (name, reason) in RETIRED {
            if let Some((_, source)) = self.values.get(&canonical(name)) {
                self.warnings.push(format!("{name} ({source}) has no effect any more: {reason}"));
            }
        }
    }

    /// Adds a value for a property, unless it already has one. A blank value is ignored if it comes from a flag or an
    /// environment variable.
    fn add(&mut self, name: &str, text: &str, source: Source) {
        if !text.trim().is_empty() || matches!(source, Source::File(..)) {
            self.values.entry(canonical(name)).or_insert_with(|| (text.trim().to_owned(), source));
        }
    }

    /// Returns the value of an environment variable that is not a property, such as `RUST_LOG`.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        let (text, source) = self.values.get(&canonical(name))?;
        matches!(source, Source::Environment(_)).then_some(text)
    }

    /// Returns the value of a property. `rule` parses its text, or returns an error that says which values are allowed.
    pub(super) fn read<T>(&mut self, key: &'static Key, rule: impl Fn(&str) -> Result<T, String>) -> Result<T> {
        let setting = self.find(key)?;
        let value = rule(&setting.text.0).map_err(|allowed| setting.error(&format!("must be {allowed}")))?;
        self.settings.push(setting);
        Ok(value)
    }

    fn find(&self, key: &'static Key) -> Result<Setting> {
        let default = Setting { key, source: Source::Default, text: Secret(key.default.to_owned()) };
        let Some((text, source)) = self.values.get(&canonical(key.name)) else { return Ok(default) };
        let mut setting = Setting { key, source: source.clone(), text: Secret(text.clone()) };
        if matches!(source, Source::File(..)) {
            let replaced = self.replace_references(text).map_err(|fault| {
                setting.error(if key.is_secret { "a reference in the value can't be replaced" } else { &fault })
            })?;
            setting.text = Secret(replaced.trim().to_owned());
        }
        // Templates of configuration files often contain lines such as `nacos.server.ip=`. So a blank value means that
        // the property is not set. Only the context path can really be blank.
        let is_set = !setting.text.0.is_empty() || key.name == CONTEXT_PATH_KEY;
        Ok(if is_set { setting } else { default })
    }

    /// Returns the place where the value of a property was found. The property must have been read already.
    pub(super) fn source(&self, name: &str) -> &Source {
        self.settings.iter().find(|setting| setting.key.name == name).map_or(&Source::Default, |found| &found.source)
    }

    /// Creates the error message for a value that is valid by itself, but doesn't fit the other settings. `allowed`
    /// describes the values that would fit.
    pub(super) fn refuse(&self, name: &str, allowed: &str) -> Error {
        let setting = self.settings.iter().find(|setting| setting.key.name == name);
        let fault = format!("must be {allowed}");
        setting.map_or_else(|| Error::Setup(format!("{name} {fault}")), |setting| setting.error(&fault))
    }

    /// Replaces references such as `${name}` in a value. A reference can contain another one, as in `${a:${b}}`. The
    /// last `${` in the text never contains another, so it is always replaced first.
    fn replace_references(&self, text: &str) -> Result<String, String> {
        let mut text = text.to_owned();
        for _ in 0..MAX_REFERENCES {
            let Some((before, rest)) = text.rsplit_once("${") else { return Ok(text) };
            let (reference, after) = rest.split_once('}').ok_or("a ${ has no }")?;
            text = format!("{before}{}{after}", self.referenced(reference)?);
        }
        Err(format!("more than {MAX_REFERENCES} references; do they refer to each other?"))
    }

    /// Returns the text that replaces a reference such as `${name}` or `${name:default}`. `reference` is the part
    /// between the braces.
    fn referenced<'a>(&'a self, reference: &'a str) -> Result<&'a str, String> {
        let (name, default) = reference.split_once(':').map_or((reference, None), |(name, text)| (name, Some(text)));
        if let Some((text, _)) = self.values.get(&canonical(name)) {
            return Ok(text);
        }
        let own_default = || keys().find(|key| canonical(key.name) == canonical(name)).map(|key| key.default);
        default.or_else(own_default).ok_or_else(|| format!("${{{}}} is not set anywhere", value::shown(name)))
    }

    /// Checks the name of a property in `application.properties`. An unknown name that begins with `nacre.` must be a
    /// typing error, so it is refused. All other unknown names are allowed, because files made for Nacos contain many
    /// properties that nacre doesn't have.
    fn check_property(&mut self, name: &str, place: &str) -> Result<()> {
        let is = |other: &str| canonical(name) == canonical(other);
        if is("nacos.home") {
            return Err(Error::Setup(format!("{name} ({place}): can only be set by --home or NACOS_HOME")));
        }
        if keys().any(|key| is(key.name)) || RETIRED.iter().any(|(retired, _)| is(retired)) {
            return Ok(());
        }
        if name.to_lowercase().starts_with(OWN_PREFIX) {
            let (nearest, _) = nearest(name);
            return Err(Error::Setup(format!("{name} ({place}): no such property, did you mean {nearest}?")));
        }
        // Warn an operator who configures TLS with a property that only Nacos has. Otherwise the operator might believe
        // that all connections are encrypted.
        if OTHER_TLS_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            self.warnings.push(format!("{name} ({place}) has no effect, see {CERTIFICATE_KEY}"));
        } else {
            self.unused.push(name.to_owned());
        }
        Ok(())
    }
}

/// Returns an error if the name of an environment variable looks like a misspelled property of nacre. All other unknown
/// names are allowed, even if they begin with `NACRE_`. For example, Kubernetes sets `NACRE_SERVICE_HOST`.
fn check_variable(name: &str) -> Result<()> {
    match nearest(name) {
        (nearest, 1..=MAX_TYPING_ERRORS) if name.to_ascii_uppercase().starts_with("NACRE_") => {
            let shown = value::shown(name);
            Err(Error::Setup(format!("environment variable {shown}: no such property, did you mean {nearest}?")))
        }
        _ => Ok(()),
    }
}

/// Returns only the letters and digits of a name, in lower case. Two names mean the same property if this form is
/// equal: `server.port` and `SERVER_PORT` both become `serverport`.
fn canonical(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// Finds the property of nacre whose name is most similar to `name`. Returns the name of the property and the number of
/// letters that differ.
fn nearest(name: &str) -> (&'static str, usize) {
    let name = canonical(name);
    let own = keys().filter(|key| key.name.starts_with(OWN_PREFIX));
    let distances = own.map(|key| (key.name, strsim::osa_distance(&name, &canonical(key.name))));
    distances.min_by_key(|(_, distance)| *distance).unwrap_or(("", usize::MAX))
}
