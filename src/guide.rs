//! The manual for people who run nacre or move to it. The README of the repository describes the first steps, and
//! `src/guide/README.md` lists the pages by task.
//!
//! The pages are Markdown files, so they can also be read without rustdoc. `tests/guides` runs all commands in them.
//! Only rustdoc includes them, so that an edit of a page rebuilds nothing.
//!
//! Links between the pages have a name, and each page ends with the files to which its names lead. In rustdoc they have
//! to lead to modules instead. These targets are in `links.md`. They come first, and in Markdown the first target of a
//! name counts.

#![allow(rustdoc::redundant_explicit_links, reason = "all pages share the targets in links.md")]

/// The terms that the manual uses.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/concepts.md"))]
pub mod concepts {}

/// Installing nacre as a binary, a Debian package or a container.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/installing.md"))]
pub mod installing {}

/// Running one node or three on Kubernetes.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/helm.md"))]
pub mod helm {}

/// Pointing each client library at nacre, and the known bugs of these libraries.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/clients.md"))]
pub mod clients {}

/// Flags, environment variables and the properties file, including those of Nacos.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/settings.md"))]
pub mod settings {}

/// The pages of the web console, and common tasks in it.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/console.md"))]
pub mod console {}

/// Registering instances, taking them offline, their timeouts, and health checks.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/instances.md"))]
pub mod instances {}

/// Rolling deploys that fail no call.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/deploying.md"))]
pub mod deploying {}

/// Finding services by DNS, for nginx, HAProxy and programs without a Nacos library.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/dns.md"))]
pub mod dns {}

/// Publishing and rolling back configurations, and gray releases.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/configurations.md"))]
pub mod configurations {}

/// Checking, comparing and applying configurations from files, and undoing that.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/change-sets.md"))]
pub mod change_sets {}

/// Keeping passwords out of configurations, and using one file for all environments.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/values.md"))]
pub mod values {}

/// The audit log of who changed what.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/journal.md"))]
pub mod journal {}

/// Incidents, failed lookups, node alerts, and notifications about them.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/alerts.md"))]
pub mod alerts {}

/// Starting, stopping and restarting a node, and its ports.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/operating.md"))]
pub mod operating {}

/// What survives a crash, a full disk or a power loss, with the exceptions.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/promises.md"))]
pub mod promises {}

/// The durability modes, and what a node does with a full or damaged disk.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/storage.md"))]
pub mod storage {}

/// Making a backup, and restoring a node or a cluster from it.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/backup.md"))]
pub mod backup {}

/// Authentication: users, roles and permissions, and resetting a lost password.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/logins.md"))]
pub mod logins {}

/// Authentication through LDAP or OpenID Connect.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/directories.md"))]
pub mod directories {}

/// Encrypting connections with TLS.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/encryption.md"))]
pub mod encryption {}

/// Putting a load balancer in front of the nodes.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/proxies.md"))]
pub mod proxies {}

/// Metrics and logs.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/monitoring.md"))]
pub mod monitoring {}

/// Running several nodes as a cluster.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/clustering.md"))]
pub mod clustering {}

/// What to set and check before applications depend on nacre.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/production.md"))]
pub mod production {}

/// Upgrading, downgrading, and the format levels.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/upgrading.md"))]
pub mod upgrading {}

/// Symptoms and messages, with their causes and fixes.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/troubleshooting.md"))]
pub mod troubleshooting {}

/// Moving from Nacos to nacre.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/moving.md"))]
pub mod moving {}

/// Killing and restarting a node in the tests of an application.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/kits.md"))]
pub mod kits {}

/// Restart drills and load tests for any Nacos server.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/measuring.md"))]
pub mod measuring {}

/// Our measurements of nacre, with their methods.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/figures.md"))]
pub mod figures {}

/// All properties and metrics, generated from the code.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/reference.md"))]
pub mod reference {}

/// The paths of the HTTP API, and who may use them.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/routes.md"))]
pub mod routes {}

/// The limits on connections, sizes and memory.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/limits.md"))]
pub mod limits {}

/// How nacre differs from Nacos, and which features it leaves out.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/differences.md"))]
pub mod differences {}

/// Watching which services or configurations match a pattern.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/watches.md"))]
pub mod watches {}

/// Controlling a test node from any language.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/owned.md"))]
pub mod owned {}

/// Unusual situations, and what a node does in them.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/edge-cases.md"))]
pub mod edge_cases {}

/// What each release brings, and the steps to upgrade to it.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/changelog.md"))]
pub mod changelog {}

/// What must stay true, the reasons for the design, and the words of the code.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/internals/design.md"))]
pub mod design {}

/// Adding a route, a use case or a kind of row.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/internals/contributing.md"))]
pub mod contributing {}

/// The parts of the test command, and the exact bounds of the guarantees.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("../tests/README.md"))]
pub mod testing {}
