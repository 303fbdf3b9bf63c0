//! Checks that the table in `src/guide/routes.md` describes the routes. If the variable `RENEW_GUIDE` is set, the test
//! writes the table instead.

use std::collections::BTreeMap;

use super::ROUTES;
use crate::auth::Area;
use crate::auth::access::{Access, Action, Target};
use crate::http::routes::left_out::LEFT_OUT;
use crate::http::routes::{ALIASES, Route, is_at_or_below};
use crate::settings::generated::{check_guide, code_list};

/// The table begins with this text, and ends at the next empty line.
const HEAD: &str = "| paths | methods and their permissions | area |\n|---|---|---|\n";

fn right(route: &Route) -> String {
    let letter = |action| if action == Action::Read { "`r`" } else { "`w`" };
    let target = |target| match target {
        Target::Service | Target::Dom => "service",
        Target::Group => "group",
        Target::Namespace => "namespace",
        Target::Everything => "everything",
        Target::Scope => "scope",
    };
    match route.access {
        Access::Open => "open".into(),
        Access::OpenWithout(names) => format!("open, but admin with `{}`", names.join("` or `")),
        // The use cases of configurations check the rights for each key.
        Access::LoggedIn if route.path.contains("/cs/") => "each key".into(),
        Access::Configuration(_) | Access::Secret(_) => "each key".into(),
        Access::EachService => "each service".into(),
        Access::LoggedIn => "login".into(),
        Access::Own => "own account".into(),
        Access::Naming(action, names) => format!("{} {}", letter(action), target(names)),
        Access::Fixed(action, resource) => format!("{} `{resource}`", letter(action)),
        Access::Admin | Access::Accounts(_) => "admin".into(),
        Access::Peer => "member".into(),
        Access::PeerOrAdmin => "member or admin".into(),
    }
}

/// Returns an empty text if the area doesn't matter.
fn area(route: &Route) -> String {
    let name = match (route.access, route.area) {
        (Access::Open | Access::Peer, _) => "",
        (Access::Accounts(_) | Access::Own, _) => "any",
        _ if route.is_console_api => "admin or console",
        (_, Area::Clients) if route.is_administration.is_some() => "mixed",
        (_, Area::Clients) => "clients",
        (_, Area::Admin) => "admin",
        (_, Area::Console) => "console",
    };
    name.to_owned()
}

/// Joins the methods that have the same description: `GET: open; POST PUT: admin`.
fn by_methods(routes: &[&Route], describe: fn(&Route) -> String) -> String {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for route in routes {
        let (text, method) = (describe(route), route.method.as_str());
        match groups.iter_mut().find(|(known, _)| *known == text) {
            Some((_, methods)) => methods.push(method),
            None if text.is_empty() => {}
            None => groups.push((text, vec![method])),
        }
    }
    groups.iter().map(|(text, methods)| format!("{}: {text}", methods.join(" "))).collect::<Vec<_>>().join("; ")
}

fn is_alias(route: &Route) -> bool {
    ALIASES.iter().filter(|(_, alias)| is_at_or_below(&route.path, alias)).any(|(path, alias)| {
        let first_name = route.path.replacen(alias, path, 1);
        ROUTES.iter().any(|other| other.method == route.method && other.path == first_name)
    })
}

/// Returns the part of the API that has a path, such as `/v1/cs` or `/v3/admin/ns`. It is empty outside of the APIs.
fn module(path: &str) -> Vec<&str> {
    let depth = match path.split('/').nth(1) {
        Some("v1" | "v2") => 2,
        Some("v3") => 3,
        _ => 0,
    };
    path.split('/').skip(1).take(depth).collect()
}

/// The paths of one module share a row if they have the same permissions.
fn table() -> String {
    let mut paths: BTreeMap<_, Vec<&Route>> = BTreeMap::new();
    for route in ROUTES.iter().filter(|route| !is_alias(route)) {
        // The APIs of Nacos come before the pages of the console.
        paths.entry((module(&route.path).is_empty(), &*route.path)).or_default().push(route);
    }
    let mut rows: Vec<(Vec<&str>, String)> = Vec::new();
    for ((_, path), routes) in paths {
        let mut areas: Vec<String> = routes.iter().map(|route| area(route)).filter(|name| !name.is_empty()).collect();
        areas.dedup();
        let areas = if areas.len() > 1 { by_methods(&routes, area) } else { areas.concat() };
        let cells = format!("{} | {areas}", by_methods(&routes, right));
        match rows.iter_mut().find(|(siblings, known)| *known == cells && module(siblings[0]) == module(path)) {
            Some((siblings, _)) => siblings.push(path),
            None => rows.push((vec![path], cells)),
        }
    }
    rows.iter().fold(HEAD.to_owned(), |table, (paths, cells)| table + &format!("| {} | {cells} |\n", code_list(paths)))
}

#[test]
fn the_guide_names_every_path_that_is_left_out() {
    let guide =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/guide/differences.md")).expect("the guide");
    for (path, _) in LEFT_OUT {
        assert!(guide.contains(&format!("`{path}`")), "{path}");
        assert!(!ROUTES.iter().any(|route| is_at_or_below(&route.path, path)), "{path}");
    }
}

#[test]
fn the_guide_has_every_route_with_its_rights() {
    check_guide("routes.md", "routes::guide", |guide| {
        for (path, alias) in ALIASES {
            assert!(guide.contains(&format!("`{alias}` for `{path}`")), "the guide doesn't name the alias {alias}");
        }
        let (before, rest) = guide.split_once(HEAD).expect("the head of the table");
        let after: String = rest.split_inclusive('\n').skip_while(|line| line.starts_with('|')).collect();
        [before, &table(), &after].concat()
    });
}
