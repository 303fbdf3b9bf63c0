//! Keeps the released codec for tonic. The server reads and writes the frames of gRPC itself.

use bytes::Buf as _;
use prost::Message as _;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::grpc::payload::Payload;

/// For each stream, tonic reserves this many bytes to read messages, and as many to write them.
const BUFFER_BYTES: usize = 512;
/// When this many bytes are waiting, they are written to the connection before further messages are encoded.
const WRITE_AT_BYTES: usize = 32 << 10;

/// Tells tonic how to read and write a [`Payload`].
#[derive(Debug, Clone, Copy, Default)]
pub struct PayloadCodec;

impl Codec for PayloadCodec {
    type Encode = Payload;
    type Decode = Payload;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for PayloadCodec {
    type Item = Payload;
    type Error = Status;

    fn encode(&mut self, payload: Payload, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        payload.encode(to).map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, WRITE_AT_BYTES)
    }
}

impl Decoder for PayloadCodec {
    type Item = Payload;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Payload>, Status> {
        Payload::read(from.copy_to_bytes(from.remaining())).map(Some)
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, WRITE_AT_BYTES)
    }
}
