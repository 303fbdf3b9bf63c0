//! Receives the ephemeral instances that other nacre nodes replicate to this node. They are sent to the path
//! `/v1/core/cluster/sync`, which Nacos doesn't have.

use std::sync::Arc;

use bytes::Bytes;

use crate::api::App;
use crate::cluster::message::{Request, Sync};
use crate::cluster::{Cluster, encoding, transit};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::ns::distro::sender;
use crate::http::reply::Reply;

/// Messages with more bytes than this are decoded on another thread, so that they don't delay other requests.
const SHORT_BYTES: usize = 64 << 10;

/// Handles `POST sync`: passes a message to [`Cluster::handle`] and returns the answer.
pub(crate) fn answer(call: &Call<'_>) -> Result<Step> {
    // A node without a cluster can't check who has sent this message, so it refuses the message without decoding it.
    // Decoding would set the cluster clock to the time in the message, if that time is later. With a forged message,
    // anybody could move the clock far into the future.
    let cluster = call.app.cluster.clone().ok_or_else(|| Error::Refused("this node stands alone".into()))?;
    let (app, from, body) = (call.app.clone(), sender(call), call.body.clone());
    let read = move || {
        let request = transit::decode::<Sync>(app.commit.time(), &body)?;
        Ok(Step::Wait(Box::pin(ask(app, cluster, from, request))))
    };
    if call.body.len() <= SHORT_BYTES { read() } else { Ok(Step::Bulk(Box::new(read))) }
}

async fn ask(app: Arc<App>, cluster: Arc<Cluster>, from: Option<String>, request: Sync) -> Result<Step> {
    let answer = cluster.handle(from.as_deref(), Request::Sync(request)).await?;
    // The answer may contain thousands of instances, so it is encoded on another thread.
    Ok(Step::Bulk(Box::new(move || {
        let letter = encoding::encode(app.commit.time(), &answer)?;
        Ok(Step::Answer(Reply::octets(Bytes::from(letter))))
    })))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::message::Answer;
    use crate::commit::ClusterTime;
    use crate::http::world::{LOCALHOST, MEMBER, STRANGER, World, options};
    use crate::model::command::Facts;

    const PATH: &str = "POST /nacos/v1/core/cluster/sync";

    #[tokio::test]
    async fn members_write_letters_and_get_them() {
        let world = World::of(options(false), [MEMBER]);
        let member = world.serve(MEMBER).await;
        let time = world.app.commit.time();
        let letter = encoding::encode(time, &Sync::Change(Facts::default())).unwrap();
        let heard = member.send_body(PATH, &letter).await;
        assert_eq!((heard.status, encoding::decode(time, &heard.body)), (200, Ok(Answer::Facts(Facts::default()))));
        assert_eq!(member.at(STRANGER).send_body(PATH, &letter).await.status, 403);
        let heard = member.send_body(PATH, b"{}").await;
        heard.assert_has(400, "the body is not a message of a nacre node with the same protocol version");
        let long = vec![1; SHORT_BYTES + 1];
        assert_eq!(member.send_body(PATH, &long).await.status, 400);
    }

    #[tokio::test]
    async fn a_node_that_stands_alone_takes_none_and_believes_no_time() {
        let world = World::of_one();
        let future = ClusterTime::new(1, u64::MAX);
        let letter = encoding::encode(&future, &Sync::Change(Facts::default())).unwrap();
        let client = world.serve(LOCALHOST).await;
        client.send_body(PATH, &letter).await.assert_has(500, "stands alone");
        assert!(world.app.commit.time().now_us() < future.now_us() / 2);
    }
}
