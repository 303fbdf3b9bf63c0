//! Defines the messages that clients and nodes exchange over gRPC, and their binary form (`spec/grpc.md` 2).
//!
//! All messages have the same form, a [`Payload`]. It contains the name of its type, such as `InstanceRequest`, and a
//! JSON text. The library `prost` translates a payload to bytes and back. A node sends and receives these
//! bytes with the module `frames`.

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len, message};
use tonic::Status;

/// The maximum size of the type and the headers of a message, in bytes.
const MAX_METADATA_BYTES: usize = 64 << 10;
/// The largest number of headers in a message. The port for HTTP has the same limit.
const MAX_HEADERS: usize = 100;

/// A message in either direction.
#[derive(Clone, PartialEq, Message)]
pub struct Payload {
    /// Both parts are in boxes, because the queue of each client has room for 32 payloads.
    #[prost(message, optional, boxed, tag = "2")]
    metadata: Option<Box<Metadata>>,
    #[prost(message, optional, boxed, tag = "3")]
    body: Option<Box<Content>>,
}

/// A [`Payload`] whose metadata are not decoded yet.
#[derive(Message)]
struct Outline {
    #[prost(bytes = "bytes", optional, tag = "2")]
    metadata: Option<Bytes>,
    #[prost(message, optional, boxed, tag = "3")]
    body: Option<Box<Content>>,
}

/// Describes a message.
#[derive(Clone, PartialEq, Message)]
struct Metadata {
    /// The name of the type of the message.
    #[prost(string, tag = "3")]
    kind: String,
    #[prost(map = "string, string", tag = "7")]
    headers: HashMap<String, String>,
    /// The address that a client has, as far as it knows.
    #[prost(string, tag = "8")]
    client_ip: String,
}

/// The content of a message. In the definition of the protocol, this is the type `google.protobuf.Any`.
#[derive(Clone, PartialEq, Message)]
struct Content {
    /// The JSON text.
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

impl Payload {
    /// Creates a message of the type `kind` with the JSON text `json`.
    pub fn new(kind: &str, json: Vec<u8>) -> Self {
        let metadata = Metadata { kind: kind.to_owned(), headers: HashMap::new(), client_ip: String::new() };
        Self { metadata: Some(Box::new(metadata)), body: Some(Box::new(Content { value: json.into() })) }
    }

    /// Decodes a message within the limits for its headers. The JSON text is not copied.
    pub(crate) fn read(bytes: Bytes) -> Result<Self, Status> {
        let malformed = |error: prost::DecodeError| Status::internal(error.to_string());
        let Outline { metadata, body } = Outline::decode(bytes).map_err(malformed)?;
        if metadata.as_ref().is_some_and(|metadata| metadata.len() > MAX_METADATA_BYTES) {
            return Err(Status::out_of_range(format!("the headers may have {MAX_METADATA_BYTES} bytes")));
        }
        let metadata = metadata.map(Box::<Metadata>::decode).transpose().map_err(malformed)?;
        if metadata.as_ref().is_some_and(|metadata| metadata.headers.len() > MAX_HEADERS) {
            return Err(Status::out_of_range(format!("a message may have {MAX_HEADERS} headers")));
        }
        Ok(Self { metadata, body })
    }

    /// Returns what precedes the JSON text in the binary form, if that text has `json_bytes`. The numbers are the tags
    /// of the fields `metadata`, `body` and `value`.
    pub(crate) fn envelope(&self, json_bytes: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        if let Some(metadata) = &self.metadata {
            message::encode(2, metadata, &mut out);
        }
        let body_bytes = key_len(2) + encoded_len_varint(json_bytes as u64) + json_bytes;
        for (tag, bytes) in [(3, body_bytes), (2, json_bytes)] {
            encode_key(tag, WireType::LengthDelimited, &mut out);
            encode_varint(bytes as u64, &mut out);
        }
        out
    }

    /// Returns the JSON text in a form that another thread can read.
    pub(super) fn shared_json(&self) -> Bytes {
        self.body.as_ref().map(|body| body.value.clone()).unwrap_or_default()
    }

    /// Returns the name of the type of this message. It is empty if the sender didn't name one.
    pub fn kind(&self) -> &str {
        self.metadata.as_ref().map_or("", |metadata| &metadata.kind)
    }

    /// Returns a header, such as the token of a client that has logged in.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.headers.get(name).map(String::as_str)
    }

    pub(super) fn client_ip(&self) -> &str {
        self.metadata.as_ref().map_or("", |metadata| &metadata.client_ip)
    }

    /// Sets a header.
    pub fn set_header(&mut self, name: &str, value: &str) {
        let metadata = self.metadata.get_or_insert_default();
        metadata.headers.insert(name.to_owned(), value.to_owned());
    }

    /// Returns the JSON text.
    pub fn json(&self) -> &[u8] {
        self.body.as_ref().map_or(&[], |body| &body.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_binary_form_is_that_of_nacos() {
        let payload = Payload::new("HealthCheckRequest", b"{}".to_vec());
        let mut expected = vec![0x12, 20, 0x1a, 18];
        expected.extend(b"HealthCheckRequest");
        expected.extend([0x1a, 4, 0x12, 2]);
        expected.extend(b"{}");
        assert_eq!(payload.encode_to_vec(), expected);
        assert_eq!([&*payload.envelope(2), payload.json()].concat(), expected);
        assert_eq!(Payload::decode(&*expected).unwrap(), payload);
    }

    #[test]
    fn missing_parts_are_empty() {
        let empty = Payload::decode(&[][..]).unwrap();
        assert_eq!((empty.kind(), empty.header("accessToken"), empty.json()), ("", None, &b""[..]));
    }
}
