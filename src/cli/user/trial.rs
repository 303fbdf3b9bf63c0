//! Carries out `nacre user try`, which goes through a login from outside and prints each step.
//!
//! It reads the node's settings and store, and changes nothing. The node may be running or not.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use crate::auth::access::has_rights;
use crate::auth::now_s;
use crate::cli::exit::{FAILED, MISCONFIGURED, fail};
use crate::error::{Error, Result, one_line};
use crate::outside::directory::Directory;
use crate::outside::flow::Flow;
use crate::outside::provider::{Callback, Provider};
use crate::outside::{Cause, Failure, Person, Trail, listed, user_names};
use crate::registry::Settings;
use crate::settings::outside::{CONSOLE_URL_KEY, GROUPS_KEY};
use crate::settings::{self, Config};
use crate::store::tools;

/// Flags of `nacre user try`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
#[command(after_long_help = "\
Examples:
  nacre user try ann                     find ann and her roles in the directory
  nacre user try ann --stdin < password  check her password too
  nacre user try --browser               log in at the identity provider

Exit codes: 0 if all steps succeed, 1 if one fails, 2 for wrong settings.")]
pub(crate) struct TryFlags {
    /// Name of a person in the directory, as typed at a login
    user: Option<String>,
    /// Read the person's password from standard input, and check it too
    #[arg(long, requires = "user")]
    stdin: bool,
    /// Log in at the identity provider with a browser, and paste the address that it returns to
    #[arg(long, conflicts_with = "stdin")]
    browser: bool,
    /// Home directory [env: NACOS_HOME] [default: .]
    #[arg(long, value_name = "DIR")]
    home: Option<PathBuf>,
}

pub(in crate::cli) fn run(flags: &TryFlags) -> ExitCode {
    match attempt(flags) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(FAILED),
        Err(error) => fail(MISCONFIGURED, error.message()),
    }
}

/// Returns whether all steps have succeeded.
fn attempt(flags: &TryFlags) -> Result<bool> {
    let config = Config::of_home_with_logins(flags.home.clone())?;
    config.warnings.iter().for_each(|warning| say("warning", warning));
    let outside = &config.outside;
    let directory = Directory::of(outside)?;
    let provider = Provider::of(outside)?;
    let lacks = |kind| {
        let file = config.conf_dir().join("application.properties");
        Err(Error::Input(format!("set nacos.core.auth.system.type to {kind} in {}", file.display())))
    };
    match (&directory, &provider) {
        (None, None) => return lacks("ldap or oidc"),
        (None, _) if flags.stdin => return lacks("ldap"),
        (_, None) if flags.browser => return lacks("oidc"),
        (_, None) if flags.user.is_none() => return Err(Error::Input("name a person of the directory".into())),
        _ => {}
    }
    let mut is_good = true;
    if let (Some(directory), Some(name)) = (&directory, &flags.user) {
        is_good &= through_directory(&config, directory, name, flags.stdin)?;
    }
    if let Some(provider) = &provider {
        is_good &= through_provider(&config, provider, flags.browser)?;
    }
    Ok(is_good)
}

fn through_directory(config: &Config, directory: &Directory, name: &str, has_password: bool) -> Result<bool> {
    let password = has_password.then(|| settings::read_password(io::stdin().lock())).transpose()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Error::Setup(error.to_string()))?;
    let Some(person) = told(|trail| runtime.block_on(directory.ask(name, password.as_deref(), trail))) else {
        return Ok(false);
    };
    if !has_password {
        say("password", "not checked; --stdin reads it");
    }
    let choose = |settings: &Settings| user_names::of_directory(settings, &directory.spelled(name), &person);
    tell_roles(config, &person, choose, &format!("name a group in {GROUPS_KEY}"));
    Ok(true)
}

fn through_provider(config: &Config, provider: &Provider, has_browser: bool) -> Result<bool> {
    let console = provider.settings.console_url.clone();
    let hint = if console.is_some() { String::new() } else { format!("; for another host, set {CONSOLE_URL_KEY}") };
    let console = console.unwrap_or_else(|| format!("http://127.0.0.1:{}{}/", config.port, config.context_path));
    let flow = Flow::begin(&console, "", now_s())?;
    let Some(url) = told(|trail| provider.check(&flow, trail).and_then(|()| provider.login_url(&flow, trail))) else {
        return Ok(false);
    };
    say("callback", &format!("the provider has to allow {} as a redirect URI{hint}", flow.callback()));
    if !has_browser {
        say("roles", "not checked, because a provider only tells them at a login; --browser makes one");
        return Ok(true);
    }
    say("open", &url);
    say("paste", "after the login, the browser shows an error; paste its address here, and press Enter");
    let pasted = settings::read_password(io::stdin().lock()).unwrap_or_default();
    let query = pasted.trim().split(['?', '#']).nth(1).unwrap_or_default();
    let parameters: HashMap<_, _> = form_urlencoded::parse(query.as_bytes()).collect();
    let parameter = |name: &str| parameters.get(name).map(|value| &**value);
    let person = told(|trail| {
        if parameter("state") != Some(&flow.state()) {
            return Err(Cause::Refused.at("state", "this is not the address after this login", "paste all of it"));
        }
        provider.finish(&flow, &Callback::of(parameter), trail)
    });
    if let Some(person) = &person {
        tell_roles(config, person, |settings| user_names::of_provider(settings, person), "give a role at the provider");
    }
    Ok(person.is_some())
}

/// Prints the steps of `work`, and its failure.
fn told<T>(work: impl FnOnce(&mut Trail) -> Result<T, Failure>) -> Option<T> {
    let mut trail = Trail::new();
    let result = work(&mut trail);
    trail.iter().for_each(|(step, result)| say(step, result));
    if let Err(failure) = &result {
        say(failure.step, &format!("FAILED: {}", failure.reason));
        say("remedy", &failure.remedy);
    }
    result.ok()
}

fn tell_roles(config: &Config, person: &Person, choose: impl Fn(&Settings) -> String, remedy: &str) {
    let stored = tools::settings(&config.data_dir).unwrap_or_else(|error| {
        if config.data_dir.exists() {
            say("store", &format!("not read, so granted roles and permissions are missing: {}", error.message()));
        }
        Vec::new()
    });
    let settings = &Settings::of(stored);
    let user = choose(settings);
    let granted = settings.granted_to(&user);
    let shown = |role: &str, origin: &str| {
        format!("{role}{origin}{}", if has_rights(settings, role) { "" } else { " (has no permission yet)" })
    };
    let of_groups = person.roles.iter().map(|role| shown(role, ""));
    say("user", &user);
    let origin = |role| if settings.is_unconfirmed(role, &user) { " (unconfirmed)" } else { " (granted by an admin)" };
    say("roles", &listed(of_groups.chain(granted.iter().map(|role| shown(role, origin(role))))));
    if person.roles.is_empty() && granted.is_empty() {
        say("remedy", &format!("this user would see nothing; {remedy}, or grant a role after the first login"));
    }
}

fn say(step: &str, text: &str) {
    // If nobody reads the steps, the exit code still tells the result.
    let _ = writeln!(io::stdout().lock(), "{step:<11} {}", one_line(text));
}
