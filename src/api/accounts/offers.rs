//! Exchanges *offers* between members, so that they accept the same tokens. An offer has the key that a member lends, and
//! the sessions that have ended. One request carries both directions.

use std::sync::Arc;
use std::time::Duration;

use crate::api::App;
use crate::auth::keyring::{OWN, Offer};
use crate::auth::now_s;
use crate::cluster::message::{Answer, Request};
use crate::cluster::peer::{Bounds, Outgoing};
use crate::error::{Error, Result};
use crate::model::format;
use crate::model::member::Member;
use crate::wire::json;

/// The path at which members exchange their offers.
pub(crate) const PATH: &str = "/v1/core/cluster/token-keys";
const BOUNDS: Bounds =
    Bounds { connect: Duration::from_secs(1), total: Duration::from_secs(2), max_answer_bytes: 8 << 20 };

pub(crate) fn own(app: &App) -> Offer {
    let loan = app.auth.policy().keyring.loans().remove(OWN);
    Offer { from: app.members.own().address(), loan, logouts: app.auth.logouts.all() }
}

/// Takes the offer of a peer. The caller has checked that it comes from a member.
pub(crate) fn accept(app: &App, offer: Offer) -> Result<()> {
    if !app.is_member() || !app.members.knows(&offer.from) {
        return Err(Error::Refused("the sender is not in the list of members".into()));
    }
    app.auth.policy().borrow_key(&offer.from, offer.loan);
    app.auth.logouts.add(offer.logouts, now_s());
    Ok(())
}

/// Exchanges offers with one peer. Returns its address, unless the attempt has to be repeated.
pub(crate) async fn exchange(app: Arc<App>, member: Member) -> Option<String> {
    let (peers, address) = (app.cluster.as_ref()?.peers(), member.address());
    app.auth.policy().identity.as_ref()?;
    // A Nacos node or an outdated member must not get a key that it has no use for.
    if member.format_level() < format::FLOOR {
        let answer = peers.call(&address, &Request::Own).await.ok()?;
        if !matches!(answer, Answer::Member(told) if told.format_level() >= format::FLOOR) {
            return Some(address);
        }
    }
    let (target, body) = ([peers.context(), PATH].concat(), json::to_vec(&own(&app)));
    let answer = peers.send(&address, Outgoing::post(target, "application/json", body, BOUNDS)).await.ok()?;
    let offer: Offer = serde_json::from_slice(&answer.body).ok().filter(|_| answer.is_good())?;
    accept(&app, Offer { from: address.clone(), ..offer }).ok().map(|()| address)
}
