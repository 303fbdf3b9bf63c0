//! Reports everything in the configuration that nacre ignores.
//!
//! A file made for Nacos has dozens of names that mean nothing here, such as those of its database. They are only listed
//! ([`Config::unused`](super::Config::unused)), so that the warnings stay few enough to be read. A warning is for a name
//! from which its author expects something that nacre doesn't do, for one beside the properties of a feature that nacre
//! has, for one that Nacos doesn't have either, and for every unknown one about logins.
//! An unknown name that begins with `nacre.` is an error.
//!
//! When an editor wraps a long secret, its rest reads like the name of a property. So a *stray* line, which doesn't look
//! like a property, is only named by its number.

use std::collections::HashSet;
use std::path::Path;

use super::keys::{RETIRED, keys};
use super::names::{self, JAVA_OPTIONS, VARIABLES, canonical, nearest};
use super::sources::{Source, Sources};
use super::{guessed, value};
use crate::error::{Error, Result};
use crate::model::secret::is_secret;

/// Prefix of the properties that only nacre has.
const OWN_PREFIX: &str = "nacre.";
/// A name that differs from a known one in at most this many letters is a typing error.
const MAX_TYPING_ERRORS: usize = 2;
/// After this many unknown names the file must be something else, and the search for similar names ends.
const MAX_UNKNOWN: usize = 200;
/// A warning names at most this many lines.
const MAX_SHOWN_LINES: usize = 10;

/// Beginnings of the names that belong to Nacos, Spring or the container image, and need no warning.
pub(super) const FOREIGN: &str = "db. spring. management. logging. server.tomcat. server.error. server.servlet. server.contextPath \
    server.compression. server.undertow. server.jetty. server.shutdown server.forward-headers-strategy nacos.ai. \
    nacos.cmdb. nacos.config. nacos.console. nacos.core.api. nacos.core.config. nacos.core.member.meta. \
    nacos.core.monitor. nacos.custom.environment. nacos.member-change-event. \
    nacos.core.param. nacos.core.protocol. nacos.core.snowflake. nacos.core.sys. nacos.extension. nacos.inetutils. \
    nacos.istio. nacos.k8s. nacos.logs. nacos.metrics. nacos.naming. nacos.persistence. nacos.plugin. nacos.prefer \
    nacos.prometheus. nacos.remote. embeddedStorage useAddressServer MYSQL_SERVICE_ \
    MYSQL_DATABASE_NUM JVM_ PREFER_HOST_MODE PREFERRED_NETWORKS IGNORED_INTERFACES USE_ONLY_SITE_INTERFACES";
/// Beginnings of the names that sound like logins, but are known to change nothing about them.
pub(super) const HARMLESS_LOGINS: &str = "nacos.security.ignore.urls nacos.core.auth.plugin.nacos.token.cache.enable \
    nacos.plugin.auth.nacos.token.cache.enable nacos.core.auth.nacos.anonymous.ai.enabled \
    nacos.plugin.auth.nacos.anonymous.ai.enabled nacos.plugin.datasource.db. nacos.core.auth.ldap.ignore.partial \
    nacos.plugin.auth.ldap.ignore-partial nacos.plugin.auth.oidc.jwks-cache nacos.core.auth.plugin.oidc.jwks-cache";
/// Words that show a name below `nacos.` to be about logins.
const OF_LOGINS: &str = "auth login token secur secret password identity permission rbac jwt ldap oidc anonymous \
    credential visibility";
/// Beginnings of other names that are usual in the file.
const USUAL: &str = "nacos. nacre. server. tls. security. address.";
/// Beginnings of the environment variables that are meant for a server like this one. All others are not reported.
const MEANT_FOR_NACOS: &str = "NACOS_ SERVER_SSL_ SPRING_DATASOURCE_PLATFORM SPRING_SQL_INIT_ SPRING_SECURITY_ \
    MYSQL_SERVICE_ MYSQL_DATABASE_NUM EMBEDDED_STORAGE JVM_X JVM_MS JVM_MMS PREFER_HOST_MODE PREFERRED_NETWORKS \
    IGNORED_INTERFACES USE_ONLY_SITE_INTERFACES";
/// Parts of the variables that Kubernetes sets for each Service.
const SERVICE_LINKS: [&str; 5] = ["_SERVICE_HOST", "_SERVICE_PORT", "_TCP", "_UDP", "_SCTP"];
/// The variables that flags, commands and kits read. They are no properties.
const OF_COMMANDS: &str = "NACRE_PRELOAD NACRE_PRELOAD_NAMESPACE NACRE_PRELOAD_GROUP NACRE_PRELOAD_DIALECT \
    NACRE_PRELOAD_IGNORED NACRE_SERVER NACRE_USERNAME NACRE_PASSWORD NACRE_FROM_PASSWORD NACRE_PROGRAM";
/// Words in the names of variables that are meant to protect the node.
const PROTECTING: [&str; 6] = ["auth", "tls", "ssl", "secur", "password", "token"];

/// Names from which somebody expects what nacre doesn't do.
pub(super) struct Expectation {
    /// Beginnings of the names, with spaces between them.
    pub(super) names: &'static str,
    /// Values that ask for nothing, or for what nacre does anyway.
    pub(super) harmless: &'static [&'static str],
    pub(super) advice: &'static str,
}

pub(super) const EXPECTATIONS: [Expectation; 18] = [
    Expectation {
        names: "nacos.naming.dns.forward",
        harmless: &["false"],
        advice: "DNS only answers for services; let your resolver forward that domain to nacre",
    },
    Expectation {
        names: "nacos.plugin.auth.oidc.authorization nacos.core.auth.plugin.oidc.authorization",
        harmless: &["5000"],
        advice: "nacre asks no other server for permissions; its own roles decide",
    },
    Expectation {
        names: "nacos.plugin.auth.oidc.strict nacos.core.auth.plugin.oidc.strict nacos.plugin.auth.oidc.token-validation \
                nacos.core.auth.plugin.oidc.token-validation",
        harmless: &["true", "jwt"],
        advice: "nacre always checks the signature, the nonce and the audience of an ID token",
    },
    Expectation {
        names: "nacos.plugin.auth.oidc.auto-create nacos.core.auth.plugin.oidc.auto-create",
        harmless: &["true"],
        advice: "the first login stores a user, who sees nothing without a role",
    },
    Expectation {
        names: "server.ssl.client-auth nacos.remote.server.rpc.tls.mutualAuth",
        harmless: &["false", "none"],
        advice: "nacre asks no client for a certificate; a demand for one stops the start unless authentication is on",
    },
    Expectation {
        names: "nacos.remote.server.rpc.tls.compatibility",
        harmless: &["true"],
        advice: "clients without TLS are accepted unless nacre.tls.required is true",
    },
    Expectation {
        names: "server.ssl. nacos.remote.server.rpc.tls. tls.",
        harmless: &["false"],
        advice: "TLS needs PEM files in server.ssl.certificate and server.ssl.certificate-private-key, and clients \
                 without TLS are accepted unless nacre.tls.required is true",
    },
    Expectation {
        names: "nacos.remote.peer.rpc.tls.",
        harmless: &["false"],
        advice: "members only use TLS with each other if nacre.cluster.tls.trust is set",
    },
    Expectation {
        names: "spring.security. management.security security.basic.",
        harmless: &["false"],
        advice: "authentication is enabled by nacos.core.auth.enabled",
    },
    Expectation {
        names: "nacos.console.port",
        harmless: &[],
        advice: "the console and its API have no port of their own, and are served on the port for clients; let \
                 health checks ask that port for /nacos/v3/console/health/readiness",
    },
    Expectation {
        names: "nacos.console.contextPath",
        harmless: &["", "/", "/nacos"],
        advice: "the console API is served below the context path of the other APIs, and also without one while that \
                 is /nacos",
    },
    Expectation {
        names: "nacos.console.ui.enabled nacos.deployment.type nacos.core.api.compatibility. \
                nacos.prometheus.metrics.enabled",
        harmless: &["true", "merged"],
        advice: "the console and all APIs are always served; nacos.core.auth.console.enabled and \
                 nacos.core.auth.admin.enabled put them behind a login",
    },
    Expectation {
        names: "management.server. management.endpoints.enabled-by-default",
        harmless: &["true"],
        advice: "the pages in management.endpoints.web.exposure.include are on the port for clients; see \
                 nacre.metrics.bind",
    },
    Expectation {
        names: "nacos.plugin.control.manager nacos.plugin.control.type nacos.core.config.plugin. \
                nacos.plugin.config-change. nacos.config.encryption",
        harmless: &["false"],
        advice: "nacre has no plugins that limit, check, report or encrypt requests",
    },
    Expectation {
        names: "spring.datasource.platform spring.sql.init.platform nacos.plugin.datasource-dialect.type",
        harmless: &["\"\"", "derby", "embedded"],
        advice: "nacre keeps its data in a directory and reads no database; `nacre migrate` copies the data of Nacos",
    },
    Expectation {
        names: "spring.config.import spring.config.location spring.config.additional-location spring.profiles.",
        harmless: &[],
        advice: "nacre reads no other properties than those in conf/application.properties",
    },
    Expectation { names: "nacos.server.grpc.port.offset", harmless: &["1000"], advice: "see nacre.grpc.port" },
    Expectation {
        names: "NACOS_REPLICAS",
        harmless: &["1"],
        advice: "nacre doesn't search for its members, so NACOS_SERVERS must name them",
    },
];

/// The state of one walk through all names.
#[derive(Default)]
struct Report {
    /// The canonical names that values refer to. They are in use, although they are no properties.
    referenced: HashSet<String>,
    /// The advice that has been given. One warning is enough for a group of names, unless they are about logins.
    advised: HashSet<&'static str>,
    unknown: usize,
    /// The numbers of the lines that look like no property. Their text is not shown, because it may be part of a secret.
    stray_lines: Vec<usize>,
    warnings: Vec<String>,
    unused: Vec<String>,
}

/// Sorts all names that nacre ignores into the warnings and the unused names of `sources`.
pub(super) fn report(sources: &mut Sources, file: &Path) -> Result<()> {
    let known: HashSet<String> = names::all().map(canonical).collect();
    let mut report = Report { referenced: sources.referenced_names(), ..Report::default() };
    // The line after a secret or its wrapped rest. A blank line or a comment ends a secret.
    let mut after_secret = None;
    for (written, text, source) in sources.written() {
        let name = name_of(written, &text);
        if let Source::File(_, line) = source {
            let is_in_use = known.contains(&canonical(name)) || report.referenced.contains(&canonical(written));
            let follows_secret = after_secret == Some(*line);
            let is_stray = !is_in_use && is_stray(name, &text, follows_secret);
            if is_secret(name) || (is_stray && follows_secret) {
                after_secret = Some(line + 1);
            }
            if is_stray {
                report.stray_lines.push(*line);
                continue;
            }
        }
        if !known.contains(&canonical(written)) {
            report.add(written, &text, source)?;
        }
    }
    let Report { stray_lines, warnings, unused, .. } = report;
    sources.warnings.extend(warnings);
    sources.unused = unused;
    if !stray_lines.is_empty() {
        let shown: Vec<String> = stray_lines.iter().take(MAX_SHOWN_LINES).map(usize::to_string).collect();
        let more = if stray_lines.len() > shown.len() { " and more" } else { "" };
        let place = format!("{} line {}{more}", file.display(), shown.join(", "));
        sources.warnings.push(format!("{place}: ignored, because this is neither a property nor a comment with #"));
    }
    Ok(())
}

/// Returns the name in what was read as one. Without a proper `=`, the value has become a part of it. That value may be a
/// secret, so it is cut off.
fn name_of<'a>(written: &'a str, text: &str) -> &'a str {
    let name = value::name_in(written);
    let mut secrets = keys().filter(|key| key.is_secret && text.is_empty()).flat_map(|key| names::of(key.name));
    secrets.find(|secret| name.starts_with(secret)).unwrap_or(name)
}

/// Whether a line with an unknown name may be the wrapped rest of a secret, which no log may show. A line only counts as
/// a property if two of these are true: its name has a usual prefix, it has a value, and the line before it is no secret.
fn is_stray(name: &str, text: &str, follows_secret: bool) -> bool {
    let mut beginnings = FOREIGN.split_whitespace().chain(USUAL.split_whitespace());
    let is_usual = beginnings.any(|usual| name.get(..usual.len()).is_some_and(|own| own.eq_ignore_ascii_case(usual)));
    // Base64 ends with `=`, which is no value.
    let has_value = !text.trim_matches('=').is_empty();
    [is_usual, has_value, !follows_secret].into_iter().filter(|sign| *sign).count() < 2
}

impl Report {
    fn add(&mut self, written: &str, text: &str, source: &Source) -> Result<()> {
        let name = value::shown(name_of(written, text));
        if *source == Source::Options {
            let (nearest, _) = nearest(&name, names::all());
            return Err(Error::Setup(format!("{name} (from {source}): no such property, did you mean {nearest}?")));
        }
        let is_variable = matches!(source, Source::Environment(variable) if variable == written);
        if let Some((retired, reason)) = RETIRED.iter().find(|(retired, _)| canonical(retired) == canonical(written)) {
            // The files of Nacos' image switch the warm-up on, which asks for what nacre always does.
            match text {
                "true" => self.unused.push(name),
                _ => self.warnings.push(format!("{retired} ({source}) has no effect any more: {reason}")),
            }
            return Ok(());
        }
        if is_variable {
            check_own_variable(written)?;
            if text.contains("-Dnacos.") && !JAVA_OPTIONS.contains(&written) {
                self.warnings.push(format!("{source} is ignored; options for Java only count in JAVA_OPT"));
            }
            if !is_meant_for_nacos(written) {
                let advice = advice_on_guess(written).filter(|_| !self.referenced.contains(&canonical(written)));
                self.warnings
                    .extend(advice.map(|advice| format!("environment variable {name} has no effect: {advice}")));
                return Ok(());
            }
        } else if let Source::File(..) = source {
            check_own_property(&name, source)?;
        }
        if let Some(expected) = EXPECTATIONS.iter().find(|expected| begins_with_any(&name, expected.names)) {
            let is_harmless = text.is_empty() || expected.harmless.contains(&text.to_lowercase().as_str());
            if !is_harmless && (self.advised.insert(expected.advice) || is_about_logins(&name)) {
                self.warnings.push(format!("{} has no effect: {}", placed(&name, source), expected.advice));
            } else {
                self.unused.push(name);
            }
        } else if !self.referenced.contains(&canonical(written)) {
            self.add_other(name, source, is_variable);
        }
        Ok(())
    }

    /// Adds a name about which nacre knows nothing in particular.
    fn add_other(&mut self, name: String, source: &Source, is_variable: bool) {
        let is_about_logins = is_about_logins(&name);
        let is_foreign = [FOREIGN, HARMLESS_LOGINS].iter().any(|beginnings| begins_with_any(&name, beginnings));
        if let Source::File(_, line) = source
            && !is_foreign
            && !name.contains(['.', '_'])
        {
            self.stray_lines.push(*line);
            return;
        }
        if self.unknown >= MAX_UNKNOWN && !is_about_logins {
            self.unused.push(name);
            return;
        }
        let variables = VARIABLES.iter().map(|variable| variable.name).filter(|_| is_variable);
        let (nearest, distance) = nearest(&name, names::all().chain(variables));
        if distance > MAX_TYPING_ERRORS
            && !is_about_logins
            && !begins_with_any(&name, HARMLESS_LOGINS)
            && let Some(family) = family_of(&name)
        {
            self.unknown += 1;
            self.warnings.push(format!("{} has no effect, unlike other properties {family}*", placed(&name, source)));
            return;
        }
        if distance > MAX_TYPING_ERRORS && !is_about_logins && (is_foreign || (is_variable && !protects(&name))) {
            self.unused.push(name);
            return;
        }
        self.unknown += 1;
        let name = placed(&name, source);
        self.warnings.push(match distance {
            0 => format!("{name} is ignored, because no = follows the name"),
            _ => format!("{name} is unknown and ignored; the nearest known name is {nearest}"),
        });
    }
}

/// Returns the beginning that a name shares with a property of Nacos that nacre has, such as `nacos.naming.dns.`. A shorter
/// beginning stands for a whole module of Nacos, and for no feature.
fn family_of(name: &str) -> Option<&'static str> {
    let beginnings = names::all().filter_map(|known| known.get(..=known.rfind('.')?));
    beginnings
        .filter(|family| family.starts_with("nacos.") && family.matches('.').count() > 2)
        .find(|family| begins_with_any(name, family))
}

/// Whether somebody may expect that a name of Nacos changes who can log in or what they may do.
fn is_about_logins(name: &str) -> bool {
    let has_word = OF_LOGINS.split_whitespace().any(|word| canonical(name).contains(word));
    has_word && begins_with_any(name, "nacos.") && !begins_with_any(name, HARMLESS_LOGINS)
}

/// Returns a name together with the place where it was found.
fn placed(name: &str, source: &Source) -> String {
    match source {
        Source::Environment(variable) if variable == name => source.to_string(),
        _ => format!("{name} ({source})"),
    }
}

pub(super) fn begins_with_any(name: &str, beginnings: &str) -> bool {
    let name = canonical(name);
    beginnings.split_whitespace().any(|beginning| name.starts_with(&canonical(beginning)))
}

/// Whether a variable that is no property deserves a word.
fn is_meant_for_nacos(name: &str) -> bool {
    let is_link = name.starts_with("NACOS_") && SERVICE_LINKS.iter().any(|part| name.contains(part));
    let is_read = name == "NACOS_HOME" || VARIABLES.iter().any(|variable| canonical(variable.name) == canonical(name));
    begins_with_any(name, MEANT_FOR_NACOS) && !is_link && !is_read
}

fn protects(name: &str) -> bool {
    PROTECTING.iter().any(|word| canonical(name).contains(word))
}

/// Returns the advice for a variable that looks like a setting of nacre or of r-nacos, but is none.
fn advice_on_guess(name: &str) -> Option<String> {
    let name = name.to_ascii_uppercase();
    let is_of_rnacos = name.starts_with("RNACOS_");
    let has_other_use =
        SERVICE_LINKS.iter().any(|part| name.contains(part)) || OF_COMMANDS.split_whitespace().any(|read| read == name);
    if has_other_use || !(is_of_rnacos || name.starts_with("NACRE_")) {
        return None;
    }
    match guessed::meant(&name) {
        Some(key) => Some(format!("the setting is {} ({key})", names::variable(key))),
        None => (is_of_rnacos || protects(&name)).then(|| "nacre has no such setting; --check-config lists all".into()),
    }
}

fn nearest_own(name: &str) -> (&'static str, usize) {
    nearest(name, names::all().filter(|known| known.starts_with(OWN_PREFIX)))
}

/// Fails if a name in the properties file can only be a mistake.
fn check_own_property(name: &str, source: &Source) -> Result<()> {
    if canonical(name) == canonical("nacos.home") {
        return Err(Error::Setup(format!("{name} ({source}): can only be set by --home or NACOS_HOME")));
    }
    if !name.to_lowercase().starts_with(OWN_PREFIX) {
        return Ok(());
    }
    Err(Error::Setup(match nearest_own(name) {
        (_, 0) => format!("{name} ({source}): an ASCII = must follow the name"),
        (nearest, distance) => {
            let meant = guessed::meant(name).filter(|_| distance > MAX_TYPING_ERRORS).unwrap_or(nearest);
            format!("{name} ({source}): no such property, did you mean {meant}?")
        }
    }))
}

/// Fails if the name of an environment variable looks like a misspelled property of nacre. All other unknown names are
/// allowed, even if they begin with `NACRE_`. For example, Kubernetes sets `NACRE_SERVICE_HOST`.
fn check_own_variable(name: &str) -> Result<()> {
    match name.to_ascii_uppercase().starts_with("NACRE_").then(|| nearest_own(name)) {
        Some((nearest, 1..=MAX_TYPING_ERRORS)) => {
            let shown = value::shown(name);
            Err(Error::Setup(format!("environment variable {shown}: no such property, did you mean {nearest}?")))
        }
        _ => Ok(()),
    }
}

/// Returns warnings about a home folder that is missing, and about files in it that look like settings but are not read.
pub(super) fn files(home: &Path) -> Vec<String> {
    if !home.exists() {
        return vec![format!("the home folder {} doesn't exist, so no properties file was read", home.display())];
    }
    let entries = |folder: &Path| std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let conf = home.join("conf");
    let read = [conf.join("application.properties"), conf.join("cluster.conf")];
    let looks_like_settings = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let name = name.strip_suffix(".txt").unwrap_or(&name);
        let is_application = [".properties", ".yml", ".yaml"].iter().any(|ending| name.ends_with(ending));
        (name.starts_with("application") && is_application) || ["custom.properties", "cluster.conf"].contains(&name)
    };
    // A file in the home folder itself only matters if `--home` may have been given the folder `conf`.
    let beside = entries(home).filter(|_| !read.iter().any(|path| path.exists()));
    let found = entries(&conf).chain(entries(&home.join("init.d"))).chain(beside);
    let mut unread: Vec<_> = found.filter(|path| looks_like_settings(path) && !read.contains(path)).collect();
    unread.sort();
    let only = format!("nacre only reads application.properties and cluster.conf in {}", conf.display());
    unread.iter().map(|path| format!("{} is ignored: {only}", value::shown(&path.to_string_lossy()))).collect()
}
