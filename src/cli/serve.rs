//! `nacre serve` runs a node.

pub(crate) mod parent;
pub(crate) mod signals;
pub(crate) mod systemd;
