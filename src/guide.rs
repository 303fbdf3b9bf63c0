//! Guides for people who run nacre or move to it. The README of the repository describes the first steps.
//!
//! The guides are Markdown files, so they can also be read without rustdoc. `tests/guides` runs all commands in them.
//!
//! Links between the guides have a name, and each guide ends with the files to which its names lead. In rustdoc they
//! have to lead to modules instead. These targets are in `links.md`. They come first, and in Markdown the first target of
//! a name counts.

/// Installing nacre as a program, a Debian package or a container, and configuring it.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/installing.md")]
pub mod installing {}

/// Upgrading from each release, going back, and the format levels.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/upgrading.md")]
pub mod upgrading {}

/// Running a node: durability, logins, backups, full disks, logs, metrics and limits.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/operating.md")]
pub mod operating {}

/// Publishing texts that applications read and listen to.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/configurations.md")]
pub mod configurations {}

/// The paths of the HTTP API, and who may use them.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/routes.md")]
pub mod routes {}

/// Running several nodes as a cluster.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/clustering.md")]
pub mod clustering {}

/// Moving from Nacos to nacre, and the differences between them.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/moving.md")]
pub mod moving {}

/// Testing and measuring a registry, and our own measurements of nacre.
///
#[doc = include_str!("guide/links.md")]
#[doc = include_str!("guide/measuring.md")]
pub mod measuring {}

/// The parts of the test command, and what they install.
///
#[doc = include_str!("guide/testing.md")]
pub mod testing {}
