//! Tests and measures a server from outside, as its clients see it. The server may be nacre or Nacos.
//!
//! | module | purpose |
//! |---|---|
//! | [`load`] | `nacre load` puts load on a running server, and checks that it loses nothing |
//! | [`drill`] | `nacre drill` restarts a server, and measures what its clients notice |
//! | [`bench`](mod@bench) | `nacre bench` starts nodes itself, and measures what persistence costs |
//! | [`loadgen`] | the load generator of all three, with a faster client than [`client`](crate::client) |

pub(crate) mod bench;
pub(crate) mod drill;
pub(crate) mod load;
pub(crate) mod loadgen;
