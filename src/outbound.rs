//! Prepares connections to servers that are not members: which proxy leads there, and whose certificates count.

pub(crate) mod http;
pub(crate) mod tls;
