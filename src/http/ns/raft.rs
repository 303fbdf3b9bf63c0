//! Refuses requests to `/v1/ns/raft`, the paths by which Nacos nodes before version 1.4 replicated data
//! (`spec/operator-api.md` 4). Nacos 1.4 refuses them too.

use crate::error::{Error, Result};
use crate::http::call::{Call, Step};

/// Refuses a request of the old replication protocol, with the message of Nacos.
pub(crate) fn stopped(_: &Call<'_>) -> Result<Step> {
    Err(Error::Refused("old raft protocol already stop".into()))
}
