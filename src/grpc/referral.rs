//! Sends the clients of an unfit member elsewhere.
//!
//! They are first asked to reconnect, which lets a Java client move without a pause. Other clients ignore the request.
//! If a fit member is known, their connections are closed a moment later. A member that is cut off can't know whether
//! the others live, so it only asks, with growing pauses.

use super::Grpc;
use super::client::Client;
use super::payload::Payload;
use crate::api::admit::check_fit;
use crate::api::balance::Destination;
use crate::api::fitness::Trouble;
use crate::wire::grpc::server_request;
use crate::wire::json::Fields;

/// How long clients have to move by themselves, in ms.
const NOTICE_MS: u64 = 1_500;
/// The first pause between two requests to reconnect, in ms.
const PAUSE_MS: u64 = 10_000;

/// When the clients were first asked to reconnect, and when they are asked next, in ms.
pub(super) struct Referral {
    since_ms: u64,
    next_ms: u64,
}

impl Grpc {
    /// Does what is due. `before` is the result of the previous call.
    pub(super) fn refer_clients(&self, before: Option<Referral>, now_ms: u64) -> Option<Referral> {
        let unfit = self.app.unfit().filter(|unfit| unfit.has_better || unfit.trouble == Trouble::CutOff)?;
        let mut referral = before.unwrap_or(Referral { since_ms: now_ms, next_ms: now_ms });
        if check_fit(&self.app).is_err() && now_ms >= referral.since_ms + NOTICE_MS {
            self.all_clients().iter().for_each(|client| client.conn.close());
        } else if now_ms >= referral.next_ms {
            referral.next_ms = now_ms + (now_ms - referral.since_ms).max(PAUSE_MS);
            tracing::info!(reason = %unfit.trouble, "gRPC clients are asked to use another member");
            // No member is named, because clients may know it under another address.
            self.all_clients().iter().for_each(|client| client.refer(None));
        }
        Some(referral)
    }
}

impl Client {
    /// Asks the client to reconnect. Without a destination, it chooses one itself.
    pub(super) fn refer(&self, to: Option<&Destination>) {
        let (host, port) = to.map(|to| (to.host.clone(), to.port.to_string())).unwrap_or_default();
        let fields = Fields([("serverIp", host), ("serverPort", port)]);
        let request = server_request(&self.next_request().to_string(), "internal", fields);
        self.send(Payload::new("ConnectResetRequest", request));
    }
}
