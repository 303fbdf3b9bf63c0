//! Encodes and decodes the messages with which nacre nodes replicate ephemeral instances.
//!
//! A message consists of a version byte, the cluster time of the sender, and the content. The content has the same
//! binary encoding as the data that a node stores on disk.
//!
//! Cluster time is a clock that decides which of two changes is later. If the time in a message is ahead of the
//! receiver's clock, the receiver sets its clock forward to that time. The next change on the receiver therefore counts
//! as later than all changes in the message.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::commit::ClusterTime;
use crate::error::{Error, Result};
use crate::store::codec;

const VERSION: u8 = 1;
/// The size limit of a message in bytes.
pub(crate) const MAX_BYTES: usize = 64 << 20;

/// Encodes a message. The message also contains this node's cluster time, the clock that decides which of two changes
/// is later.
pub(crate) fn encode<T: Serialize>(time: &ClusterTime, content: &T) -> Result<Vec<u8>> {
    let mut bytes = vec![VERSION];
    bytes.extend(codec::encode(&(time.now_us(), content))?);
    Ok(bytes)
}

/// Decodes a message. If the cluster time in the message is ahead of `time`, this node sets `time` forward. The next
/// change on this node therefore counts as later than the changes in the message.
///
/// # Errors
/// [`Error::Input`] if `bytes` are not a message, or if another version of nacre has written them.
pub(crate) fn decode<T: DeserializeOwned>(time: &ClusterTime, bytes: &[u8]) -> Result<T> {
    decode_with_time(time, bytes).map(|(_, content)| content)
}

/// Like [`decode`], and also returns the cluster time of the sender in microseconds.
pub(super) fn decode_with_time<T: DeserializeOwned>(time: &ClusterTime, bytes: &[u8]) -> Result<(u64, T)> {
    let wrong = || Error::Input("the body is not a message of a nacre node with the same protocol version".into());
    let (VERSION, content) = bytes.split_first().map(|(version, rest)| (*version, rest)).ok_or_else(wrong)? else {
        return Err(wrong());
    };
    let (time_us, content): (u64, T) = codec::decode(content, MAX_BYTES).map_err(|_| wrong())?;
    time.see(time_us);
    Ok((time_us, content))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::message::{Answer, Sync};
    use crate::model::command::Facts;

    fn assert_refused(bytes: &[u8]) {
        let time = ClusterTime::new(1, 5_000_000);
        let decoded = decode::<Sync>(&time, bytes);
        assert!(matches!(decoded, Err(Error::Input(_))), "{decoded:?} of {bytes:?}");
        assert!(time.now_us() < 10_000_000, "the time of an invalid message was adopted");
    }

    #[test]
    fn the_receiver_of_a_message_adopts_its_time() {
        let (ahead, behind) = (ClusterTime::new(1, 305_000_000), ClusterTime::new(2, 5_000_000));
        let message = encode(&ahead, &Answer::Differ(vec![7])).unwrap();
        assert_eq!(decode(&behind, &message), Ok(Answer::Differ(vec![7])));
        assert!(behind.stamp().time_us > 305_000_000);
    }

    #[test]
    fn other_bytes_are_refused() {
        let message = encode(&ClusterTime::new(1, 305_000_000), &Sync::Change(Facts::default())).unwrap();
        let (version, content) = message.split_first().unwrap();
        assert_refused(&[&[version + 1], content].concat());
        assert_refused(&[&message[..], b"more"].concat());
        (0..message.len()).for_each(|length| assert_refused(&message[..length]));
        for garbage in [&b"{}"[..], b"\x01{\"a\":1}", &[1; 100], &[255; 100]] {
            assert_refused(garbage);
        }
    }
}
