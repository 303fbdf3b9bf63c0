//! Finds the value of each property in the flags, the environment variables and the properties file.
//!
//! If several of them have a value, the first in this order wins. If none has one, the property has its default value.
//!
//! Names are compared in the same way as in the Java framework Spring. For example, `server.max-http-header-size`,
//! `server.maxHttpHeaderSize` and the variable `SERVER_MAX_HTTP_HEADER_SIZE` are the same property. In the file, a
//! value can refer to other properties by `${name}` or `${name:default}`. A property can also have [other
//! names](super::names).

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::path::Path;

use super::auth::{LOGIN_SWITCHES, TOKEN_KEY};
use super::keys::{Key, keys};
use super::names::{self, JAVA_OPTIONS, VARIABLES, canonical};
use super::{CONTEXT_PATH_KEY, Flags, Secret, outside, properties, token_key, value};
use crate::error::{Error, Result};
use crate::model::secret::is_secret;

/// Maximum number of references such as `${name}` that are replaced in one value. A value with more of them probably
/// refers to itself.
const MAX_REFERENCES: usize = 100;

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
    /// The [`Options`](crate::Options) of a node within another program.
    Options,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Flag(flag) => write!(f, "flag {flag}"),
            Source::Environment(name) => write!(f, "environment variable {name}"),
            Source::File(path, line) => write!(f, "{path} line {line}"),
            Source::Default => f.write_str("default"),
            Source::Options => f.write_str("the options of the node"),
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
    /// The one of the property's names by which it was set.
    pub(super) name: &'static str,
}

impl Setting {
    fn unset(key: &'static Key) -> Self {
        Self { key, source: Source::Default, text: Secret(key.default.to_owned()), name: key.name }
    }

    /// Returns the text of the value, or `(hidden)` if it is secret.
    pub fn value(&self) -> &str {
        let is_hidden = self.key.is_secret || self.has_swallowed(is_secret);
        if is_hidden && !self.text.0.is_empty() { "(hidden)" } else { &self.text.0 }
    }

    /// Whether this value has run on into the next line, as after a `\`, and `is_such` accepts the name on that line.
    fn has_swallowed(&self, is_such: impl Fn(&str) -> bool) -> bool {
        let mut last_words = self.text.0.rsplit('=').skip(1).map(value::last_name_in);
        matches!(self.source, Source::File(..)) && last_words.any(|name| name.contains('.') && is_such(name))
    }

    /// Whether the property was set under a name of Nacos 2.x, 3.x or the container image, and not under its own.
    pub(super) fn has_other_name(&self) -> bool {
        let is_other = |name: &str| canonical(name) != canonical(self.key.name);
        is_other(self.name) || matches!(&self.source, Source::Environment(variable) if is_other(variable))
    }

    /// Creates an error message that names the property, its value and the place where the value was found.
    fn error(&self, fault: &str) -> Error {
        let (name, value) = (self.name, value::shown(self.value()));
        Error::Setup(format!("{name}={value} (from {}): {fault}", self.source))
    }
}

/// The kinds of places that set properties. An earlier one wins over a later one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    Flag,
    Environment,
    File,
    /// Variables of Nacos' container image that only count where the file has no value.
    Gap,
}

/// A name and a value as somebody has written them.
struct Given {
    name: String,
    text: String,
    source: Source,
    layer: Layer,
}

/// The values of properties that were found in flags, environment variables and the properties file.
#[derive(Default)]
pub(super) struct Sources {
    /// Everything that was found, layer by layer.
    given: Vec<Given>,
    /// The indexes into `given` for the [canonical] form of each name, so that different spellings are equal.
    by_name: HashMap<String, Vec<usize>>,
    /// For each property, why a line with another of its names had to be ignored.
    pub(super) skipped: HashMap<&'static str, Error>,
    /// The properties that have been read, in the order of reading.
    pub(super) settings: Vec<Setting>,
    /// Warnings about questionable settings. They become [`Config::warnings`](super::Config::warnings).
    pub(super) warnings: Vec<String>,
    /// Names of properties that nacre ignores. They become [`Config::unused`](super::Config::unused).
    pub(super) unused: Vec<String>,
}

impl Sources {
    /// Collects the values from flags, options and environment variables. Call [`Sources::add_file`] later to add the
    /// properties file, because a flag or a variable can say where that file is.
    pub(super) fn new(
        flags: &Flags,
        options: &[(String, String)],
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Self {
        let mut sources = Self::default();
        for (flag, name, text) in flags.properties() {
            sources.add(name, &text, Source::Flag(flag), Layer::Flag);
        }
        let mut seen = HashSet::new();
        for (name, text) in options.iter().rev().filter(|(name, _)| seen.insert(canonical(name))) {
            sources.add(name, text, Source::Options, Layer::Flag);
        }
        let environment: Vec<_> = environment.into_iter().filter(|(name, text)| !is_service_link(name, text)).collect();
        for (name, text) in &environment {
            sources.add(name, text, Source::Environment(name.clone()), Layer::Environment);
        }
        for variable in JAVA_OPTIONS {
            let options = environment.iter().filter(|(name, _)| name == variable);
            // Of two options for one property, Java takes the last.
            for option in options.flat_map(|(_, text)| text.split_whitespace()).rev() {
                // Files of variables keep the quotes that a shell would remove.
                let option = option.replace(['"', '\''], "");
                let property = option.strip_prefix("-D").or_else(|| option.strip_prefix("--"));
                let property = property.and_then(|property| property.split_once('='));
                if let Some((name, text)) = property.filter(|(name, _)| names::is_of_server(name)) {
                    sources.add(name, text, Source::Environment(variable.to_owned()), Layer::Environment);
                }
            }
        }
        sources
    }

    /// Collects the values of properties that have been read before.
    pub(super) fn of(settings: &[Setting]) -> Self {
        let mut sources = Self::default();
        for setting in settings {
            // Like the value of a flag, this text is final: its references have been replaced.
            sources.add(setting.name, &setting.text.0, setting.source.clone(), Layer::Flag);
        }
        sources
    }

    /// Adds the values of the properties file. Does nothing if the file doesn't exist.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<()> {
        let bytes = properties::read_file(path)?.unwrap_or_default();
        let mut properties = properties::parse(&bytes, path, &mut self.warnings)?;
        self.warnings.extend(outside::drop_second_account(&mut properties));
        let known: HashSet<String> = names::all().map(canonical).collect();
        let mut last_lines: HashMap<String, usize> = HashMap::new();
        for property in &properties {
            let (name, line) = (canonical(outside::meant(&property.name, &property.value)), property.line);
            if let Some(before) = last_lines.insert(name.clone(), line).filter(|_| known.contains(&name)) {
                let (name, path) = (value::shown(&property.name), path.display());
                self.warnings
                    .push(format!("{name} is set on lines {before} and {line} of {path}; the last one counts"));
            }
        }
        for property in &properties {
            // Lines without any letter or digit of ASCII all have the same canonical name, but repeat no property.
            let name = canonical(outside::meant(&property.name, &property.value));
            if name.is_empty() || last_lines.get(&name) == Some(&property.line) {
                let source = Source::File(path.display().to_string(), property.line);
                self.add(&property.name, &property.value, source, Layer::File);
            }
        }
        Ok(())
    }

    /// Adds a value. A blank one is ignored unless it comes from the file.
    fn add(&mut self, name: &str, text: &str, source: Source, layer: Layer) {
        if !text.trim().is_empty() || layer == Layer::File {
            self.by_name.entry(canonical(outside::meant(name, text))).or_default().push(self.given.len());
            self.given.push(Given { name: name.to_owned(), text: text.trim().to_owned(), source, layer });
        }
    }

    /// Returns all values for a name, the one that wins first.
    fn named(&self, name: &str) -> impl Iterator<Item = &Given> + use<'_> {
        self.by_name.get(&canonical(name)).into_iter().flatten().filter_map(|index| self.given.get(*index))
    }

    /// Whether anything has this name, be it a property of nacre or not.
    pub(super) fn has(&self, name: &str) -> bool {
        self.named(name).next().is_some()
    }

    /// Returns every name that was found, with its value and its place.
    pub(super) fn written(&self) -> impl Iterator<Item = (&str, String, &Source)> {
        let text = |given: &Given| self.text_of(given).unwrap_or_else(|_| given.text.clone());
        self.given.iter().map(move |given| (given.name.as_str(), text(given), &given.source))
    }

    /// Returns the canonical names that values in the file refer to, apart from their own.
    pub(super) fn referenced_names(&self) -> HashSet<String> {
        let in_file = self.given.iter().filter(|given| given.layer == Layer::File);
        in_file.flat_map(|given| references(&given.text).filter(|name| *name != canonical(&given.name))).collect()
    }

    /// Returns the value of an environment variable that is not a property, such as `RUST_LOG`.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.given_variable(name).map(|given| given.text.as_str())
    }

    fn given_variable(&self, name: &str) -> Option<&Given> {
        self.named(name).find(|given| matches!(&given.source, Source::Environment(variable) if *variable == given.name))
    }

    /// Returns the value of a property. `rule` parses its text, or returns an error that says which values are allowed.
    pub(super) fn read<T>(&mut self, key: &'static Key, rule: impl Fn(&str) -> Result<T, String>) -> Result<T> {
        let setting = self.find(key)?;
        let (Secret(text), source) = (&setting.text, &setting.source);
        if matches!(source, Source::File(..)) && text.contains(char::REPLACEMENT_CHARACTER) {
            return Err(Error::Setup(format!("{source}: not UTF-8; save the file as UTF-8 or use \\uXXXX")));
        }
        // Such a value would carry the secret into every message that names it, such as one about a path. Only a
        // name that is unambiguous stops the start.
        let is_sure =
            |name: &str| ["password", "secret", "identityvalue"].iter().any(|word| canonical(name).contains(word));
        if !key.is_secret && setting.has_swallowed(is_sure) {
            return Err(setting.error("the value runs on into a secret property, which needs a line of its own"));
        }
        let value = rule(text).map_err(|allowed| setting.error(&value::must_be(text, &allowed)))?;
        if let Some(caveat) = value::caveat(text) {
            self.warnings.push(format!("{} ({source}): {caveat}", setting.name));
        }
        self.settings.push(setting);
        Ok(value)
    }

    /// Leaves these properties at their defaults, and warns of other values, which count under a `condition` only.
    pub(super) fn pass_over(&mut self, keys: &'static [Key], condition: &str) {
        for key in keys {
            let given = names::of(key.name).into_iter().flat_map(|name| self.named(name));
            let other = given.filter(|given| !given.text.is_empty() && given.text != key.default);
            let warnings: Vec<_> = other
                .map(|given| format!("{} ({}) has no effect {condition}", value::shown(&given.name), given.source))
                .collect();
            self.warnings.extend(warnings);
            self.settings.push(Setting::unset(key));
        }
    }

    /// Returns the value of a property that has been read.
    pub(super) fn text(&self, name: &str) -> &str {
        self.settings.iter().find(|setting| setting.key.name == name).map_or("", |found| &found.text.0)
    }

    /// Finds the value that wins, and warns of other values whose authors may believe that they count.
    fn find(&mut self, key: &'static Key) -> Result<Setting> {
        let mut found = self.candidates(key);
        let is_own_key_first = key.name == TOKEN_KEY && prefer_earlier_name(&mut found);
        let mut found = found.into_iter();
        let Some((layer, setting)) = found.next() else {
            return Ok(Setting::unset(key));
        };
        let setting = setting?;
        let switches_off = LOGIN_SWITCHES.contains(&key.name) && value::boolean(&setting.text.0) == Ok(false);
        for (other_layer, other) in found {
            let Some(other) = other.ok().filter(|other| other.text != setting.text) else { continue };
            let loses_logins = switches_off && value::boolean(&other.text.0) == Ok(true);
            let is_close = other_layer == layer || (other_layer == Layer::Gap && layer == Layer::File);
            if loses_logins || is_close || (is_own_key_first && other_layer < layer) {
                let (ignored, counts) = (&other.source, &setting.source);
                let text = format!("{} ({ignored}) is ignored, because {} ({counts}) wins", other.name, setting.name);
                self.warnings.push(text);
            }
        }
        Ok(setting)
    }

    /// Returns the values under all names of a property, the one that wins first.
    fn candidates(&mut self, key: &'static Key) -> Vec<(Layer, Result<Setting>)> {
        let setting =
            |name, given: &Given, text| Setting { key, source: given.source.clone(), text: Secret(text), name };
        let (mut found, mut skipped) = (Vec::new(), Vec::new());
        for name in names::of(key.name) {
            for given in self.named(name) {
                match self.text_of(given) {
                    // Templates of configuration files often contain lines such as `nacos.server.ip=`. So a blank value
                    // means that the property is not set. Only the context path can really be blank.
                    Ok(text) if text.is_empty() && key.name != CONTEXT_PATH_KEY => {}
                    Ok(text) => found.push((given.layer, Ok(setting(name, given, text)))),
                    Err(fault) => {
                        let fault = if key.is_secret { "a reference in the value can't be replaced" } else { &fault };
                        let error = setting(name, given, given.text.clone()).error(fault);
                        // Files of Nacos' image refer to variables that a node without logins has never needed.
                        if name == key.name {
                            found.push((given.layer, Err(error)));
                        } else {
                            skipped.push(error);
                        }
                    }
                }
            }
        }
        for variable in VARIABLES.iter().filter(|variable| variable.key == key.name) {
            if let Some(given) = self.given_variable(variable.name)
                && let Some(text) = (variable.translate)(&given.text)
            {
                let layer = if variable.wins_over_file { Layer::Environment } else { Layer::Gap };
                found.push((layer, Ok(setting(key.name, given, text))));
            }
        }
        for error in skipped {
            self.warnings.push(format!("{}, so the line is ignored", error.message()));
            self.skipped.insert(key.name, error);
        }
        found.sort_by_key(|(layer, _)| *layer);
        found
    }

    /// Returns a value without references. Only the file can have any.
    fn text_of(&self, given: &Given) -> Result<String, String> {
        if given.layer != Layer::File {
            return Ok(given.text.clone());
        }
        Ok(self.replace_references(&given.text)?.trim().to_owned())
    }

    /// Returns the place where the value of a property was found. The property must have been read already.
    pub(super) fn source(&self, name: &str) -> &Source {
        self.settings.iter().find(|setting| setting.key.name == name).map_or(&Source::Default, |found| &found.source)
    }

    /// Whether a property that has been read was set under [another name](Setting::has_other_name).
    pub(super) fn has_other_name(&self, name: &str) -> bool {
        self.settings.iter().any(|found| found.key.name == name && found.has_other_name())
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
        // In `server.port=${SERVER_PORT:8848}`, the reference means the variable, and not the line that it stands in.
        let is_own_line = |given: &Given| references(&given.text).any(|other| other == canonical(name));
        if let Some(given) = self.named(name).find(|given| !is_own_line(given)) {
            return Ok(&given.text);
        }
        let own_default =
            || keys().find(|key| canonical(key.name) == canonical(name) && !self.has(name)).map(|key| key.default);
        default.or_else(own_default).ok_or_else(|| format!("${{{}}} is not set anywhere", value::shown(name)))
    }
}

/// Whether this is the variable with a URL that Kubernetes sets for each Service. For a Service called `nacos-server`,
/// its name is `NACOS_SERVER_PORT`.
fn is_service_link(name: &str, text: &str) -> bool {
    name.contains("_PORT") && ["tcp://", "udp://", "sctp://"].iter().any(|scheme| text.starts_with(scheme))
}

/// Puts the key for tokens first that has the oldest of Nacos' names, if it is a good one, and returns whether it is.
/// Clients may hold tokens of that key, and a leftover key under a later name must not lock them out.
fn prefer_earlier_name(found: &mut [(Layer, Result<Setting>)]) -> bool {
    let mut prefer = |is_later: fn(&Setting) -> bool| {
        let earlier = found.iter().position(|(_, setting)| !setting.as_ref().is_ok_and(is_later));
        let Some(up_to_it) = earlier.and_then(|at| found.get_mut(..=at)) else { return false };
        let is_good = matches!(up_to_it.last(), Some((_, Ok(setting))) if token_key::is_good(&setting.text.0));
        if is_good {
            up_to_it.rotate_right(1);
        }
        is_good
    };
    prefer(Setting::has_other_name) || prefer(|setting| setting.name == names::TOKEN_KEY_OF_3_3)
}

/// Returns the canonical names that a value refers to.
fn references(text: &str) -> impl Iterator<Item = String> {
    text.split("${").skip(1).filter_map(|rest| rest.split([':', '}']).next()).map(canonical)
}
