//! Cuts a text into compressed pieces that fit into rows, and joins them again.
//!
//! Each piece is compressed by itself and stands for a fixed range of the text. So pieces fit together even if
//! different releases have compressed them. The compression is LZ4, because every read has to undo it.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use md5::{Digest as _, Md5};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::Sha256;

/// The size of the largest text in bytes.
pub(crate) const MAX_TEXT_BYTES: usize = 8 << 20;
/// How many bytes of a text one piece stands for. This number is a part of the stored format.
const PIECE_BYTES: usize = 48 << 10;

/// The SHA-256 of a text.
pub(crate) type TextId = Digest<32>;

/// A checksum of `N` bytes. People and JSON see it in lower-case hex.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Digest<const N: usize>([u8; N]);

/// This is the order of the bytes. The first eight nearly always decide, and need no call of `memcmp`.
impl<const N: usize> Ord for Digest<N> {
    fn cmp(&self, other: &Self) -> Ordering {
        let head = |digest: &Self| digest.0.first_chunk().copied().map(u64::from_be_bytes);
        head(self).cmp(&head(other)).then_with(|| self.0.cmp(&other.0))
    }
}

impl<const N: usize> PartialOrd for Digest<N> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<const N: usize> Digest<N> {
    pub(crate) fn hex(&self) -> String {
        HEXLOWER.encode(&self.0)
    }

    /// Returns the first eight bytes as a number.
    pub(crate) fn start(&self) -> u64 {
        self.0.first_chunk().copied().map_or(0, u64::from_be_bytes)
    }

    /// Whether `hex` is this checksum. As in Nacos, upper-case digits don't match.
    pub(crate) fn is(&self, hex: &str) -> bool {
        HEXLOWER.encode_mut_str(&self.0, [[0; 2]; N].as_flattened_mut()) == hex
    }
}

impl<const N: usize> From<[u8; N]> for Digest<N> {
    fn from(bytes: [u8; N]) -> Self {
        Self(bytes)
    }
}

impl<const N: usize> fmt::Debug for Digest<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.hex())
    }
}

impl<const N: usize> Serialize for Digest<N> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        if out.is_human_readable() { out.serialize_str(&self.hex()) } else { out.serialize_bytes(&self.0) }
    }
}

impl<'de, const N: usize> Deserialize<'de> for Digest<N> {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Self, D::Error> {
        let bytes = if source.is_human_readable() {
            let hex = String::deserialize(source)?;
            HEXLOWER_PERMISSIVE.decode(hex.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok())
        } else {
            <&[u8]>::deserialize(source)?.try_into().ok()
        };
        bytes.map(Self).ok_or_else(|| D::Error::custom("a checksum is malformed"))
    }
}

/// A compressed part of a text, or the encrypted text of a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Piece(Arc<[u8]>);

impl Piece {
    /// Returns the size as stored, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.0.len()
    }
}

impl From<Vec<u8>> for Piece {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Piece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Piece({} bytes)", self.size())
    }
}

impl Serialize for Piece {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        if out.is_human_readable() {
            out.serialize_str(&STANDARD.encode(&self.0))
        } else {
            out.serialize_bytes(&self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Piece {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Self, D::Error> {
        if !source.is_human_readable() {
            return <&[u8]>::deserialize(source).map(|bytes| Self(bytes.into()));
        }
        let bytes = STANDARD.decode(String::deserialize(source)?);
        bytes.map(|bytes| Self(bytes.into())).map_err(|_| D::Error::custom("a piece of a text is not Base64"))
    }
}

/// A piece with its place: the text, and its index in that text.
pub(crate) type NumberedPiece = (TextId, u32, Piece);

/// Describes a text without containing it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Text {
    #[serde(rename = "sha256")]
    pub(crate) id: TextId,
    /// Clients compare texts by this checksum.
    pub(crate) md5: Digest<16>,
    bytes: u32,
}

impl Text {
    /// Describes `text` and cuts it into pieces. It must not be longer than [`MAX_TEXT_BYTES`].
    pub(crate) fn pack(text: &str) -> (Self, Vec<NumberedPiece>) {
        let described = Self::of(text.as_bytes());
        let pieces = text.as_bytes().chunks(PIECE_BYTES).map(|part| Piece(lz4_flex::block::compress(part).into()));
        (described, pieces.zip(0..).map(|(piece, index)| (described.id, index, piece)).collect())
    }

    /// Describes a text with these bytes.
    pub(crate) fn of(text: &[u8]) -> Self {
        let (id, md5) = (Digest(Sha256::digest(text).into()), Digest(Md5::digest(text).into()));
        Self { id, md5, bytes: text.len() as u32 }
    }

    /// Describes the text that `pieces` make up. Returns `None` if one is malformed.
    pub(crate) fn of_pieces<'a>(pieces: impl Iterator<Item = &'a Piece>) -> Option<Self> {
        let mut text = Vec::new();
        for piece in pieces {
            // Only the last piece may be short.
            if !text.len().is_multiple_of(PIECE_BYTES) || text.len() > MAX_TEXT_BYTES {
                return None;
            }
            let part = lz4_flex::block::decompress(&piece.0, PIECE_BYTES).ok().filter(|part| !part.is_empty())?;
            text.extend_from_slice(&part);
        }
        (text.len() <= MAX_TEXT_BYTES).then(|| Self::of(&text))
    }

    /// Returns the length of the text in bytes.
    pub(crate) fn size(&self) -> usize {
        self.bytes as usize
    }

    pub(crate) fn piece_count(&self) -> usize {
        self.size().div_ceil(PIECE_BYTES)
    }

    /// Joins the pieces of this text. Returns `None` if one is missing or malformed.
    pub(crate) fn unpack(&self, pieces: &[Piece]) -> Option<Vec<u8>> {
        if pieces.len() != self.piece_count() || self.size() > MAX_TEXT_BYTES {
            return None;
        }
        let mut text = vec![0; self.size()];
        for (part, piece) in text.chunks_mut(PIECE_BYTES).zip(pieces) {
            lz4_flex::block::decompress_into(&piece.0, part).ok().filter(|bytes| *bytes == part.len())?;
        }
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MAX_ROW_BYTES;

    #[test]
    fn a_text_comes_back_byte_for_byte_from_pieces_that_fit_into_rows() {
        let mut random = fastrand::Rng::with_seed(1);
        for bytes in [1, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES] {
            let text: String = std::iter::repeat_with(|| random.char('\0'..'\x7f')).take(bytes).collect();
            let (described, pieces) = Text::pack(&text);
            let pieces: Vec<Piece> = pieces.into_iter().map(|(.., piece)| piece).collect();
            assert!(pieces.iter().all(|piece| piece.size() < MAX_ROW_BYTES - 100));
            assert_eq!(described.unpack(&pieces).unwrap(), text.as_bytes());
            assert_eq!(described.unpack(&pieces[1..]), None);
        }
    }

    #[test]
    fn the_checksum_is_the_one_that_clients_compute() {
        let md5 = Text::of(b"one").md5;
        assert!(md5.is("f97c5d29941bfb1b2fdab0874906ab82"));
        assert!(!md5.is("F97C5D29941BFB1B2FDAB0874906AB82") && !md5.is(""));
    }
}
