//! Guides for people who run nacre or move to it. The README of the repository describes the first steps, and
//! `src/guide/README.md` lists the guides by task.
//!
//! The guides are Markdown files, so they can also be read without rustdoc. `tests/guides` runs all commands in them.
//! Only rustdoc includes them, so that an edit of a guide rebuilds nothing.
//!
//! Links between the guides have a name, and each guide ends with the files to which its names lead. In rustdoc they
//! have to lead to modules instead. These targets are in `links.md`. They come first, and in Markdown the first target of
//! a name counts.

/// Installing nacre as a program, a Debian package or a container, and configuring it.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/installing.md"))]
pub mod installing {}

/// Running one node or three on Kubernetes with Helm.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/helm.md"))]
pub mod helm {}

/// Pointing each client library at nacre, and the known faults of these libraries.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/clients.md"))]
pub mod clients {}

/// What each release gives its users.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/changelog.md"))]
pub mod changelog {}

/// What ran on Linux, macOS and Windows, and how they differ.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/systems.md"))]
pub mod systems {}

/// Upgrading from each release, going back, and the format levels.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/upgrading.md"))]
pub mod upgrading {}

/// Starting, stopping and restarting a node, and its ports.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/operating.md"))]
pub mod operating {}

/// What to set and check before applications depend on nacre.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/production.md"))]
pub mod production {}

/// Symptoms and messages, with their causes and remedies.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/troubleshooting.md"))]
pub mod troubleshooting {}

/// Killing and restarting a node in the tests of an application, with pytest, JUnit or any other language.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/kits.md"))]
pub mod kits {}

/// What holds for a single node when faults overlap, with all exceptions.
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

/// Users, roles and permissions, and resetting a lost password.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/logins.md"))]
pub mod logins {}

/// Logins through a directory or an identity provider.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/directories.md"))]
pub mod directories {}

/// Encrypting the connections of clients with TLS.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/encryption.md"))]
pub mod encryption {}

/// Logs, metrics, and the pages that show connected clients.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/monitoring.md"))]
pub mod monitoring {}

/// Draining instances, the overrides of operators, and health checks.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/instances.md"))]
pub mod instances {}

/// Watching which services or configurations match a pattern.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/watches.md"))]
pub mod watches {}

/// What nacre doesn't do, and all limits on connections, sizes and memory.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/limits.md"))]
pub mod limits {}

/// All properties and metrics, generated from the code.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/reference.md"))]
pub mod reference {}

/// Publishing texts that applications read and listen to.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/configurations.md"))]
pub mod configurations {}

/// Gray releases of configurations, by label, tag or address.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/variants.md"))]
pub mod variants {}

/// Checking, comparing and applying configurations from files, and undoing that.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/change-sets.md"))]
pub mod change_sets {}

/// What has happened on a node: entries, past lists, incidents, misses and notifications.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/journal.md"))]
pub mod journal {}

/// The paths of the HTTP API, and who may use them.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/routes.md"))]
pub mod routes {}

/// Running several nodes as a cluster.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/clustering.md"))]
pub mod clustering {}

/// Putting nginx or HAProxy in front of the nodes, and keeping the routes of Spring Cloud Gateway.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/proxies.md"))]
pub mod proxies {}

/// Moving from Nacos to nacre, and the differences between them.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/moving.md"))]
pub mod moving {}

/// Testing and measuring a registry, and our own measurements of nacre.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/measuring.md"))]
pub mod measuring {}

/// The parts of the test command, and what they install.
///
#[cfg_attr(doc, doc = include_str!("guide/testing.md"))]
pub mod testing {}

/// What must stay true, the reasons for the design, and the words of the code.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/design.md"))]
pub mod design {}

/// Adding a route, a use case or a kind of row, and measuring a change.
///
#[cfg_attr(doc, doc = include_str!("guide/links.md"), doc = include_str!("guide/contributing.md"))]
pub mod contributing {}
