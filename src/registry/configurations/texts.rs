//! Keeps the pieces of the texts, and counts what points at each text.

use std::collections::BTreeMap;

use crate::model::configuration::{Piece, RecordKey, TextId};

/// What a piece counts for beside its content, in bytes.
const PIECE_ROW_BYTES: usize = 128;

/// The kind of row that points at a text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pointer {
    /// A current text or a variant, which clients can read.
    Readable,
    History,
}

/// All texts that have a piece or a pointer.
#[derive(Default)]
pub(super) struct Texts {
    texts: BTreeMap<TextId, Stored>,
    piece_count: usize,
    bytes: usize,
    /// The size of the texts that only the history points at.
    history_bytes: usize,
}

#[derive(Default)]
struct Stored {
    /// The pieces with their indexes, in order.
    pieces: Vec<(u32, Piece)>,
    readable: u32,
    in_history: u32,
}

/// Returns what a piece counts for in the quota.
pub(super) fn weight(piece: &Piece) -> usize {
    PIECE_ROW_BYTES + piece.size()
}

impl Stored {
    fn bytes(&self) -> usize {
        self.pieces.iter().map(|(_, piece)| weight(piece)).sum()
    }

    fn history_bytes(&self) -> usize {
        if self.readable == 0 && self.in_history > 0 { self.bytes() } else { 0 }
    }

    fn pointers(&self) -> u32 {
        self.readable + self.in_history
    }
}

impl Texts {
    pub(super) fn pieces(&self, id: &TextId) -> impl Iterator<Item = &(u32, Piece)> + use<'_> {
        self.texts.get(id).into_iter().flat_map(|text| &text.pieces)
    }

    pub(super) fn piece(&self, id: &TextId, index: u32) -> Option<Piece> {
        self.pieces(id).find(|(at, _)| *at == index).map(|(_, piece)| piece.clone())
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = RecordKey> {
        self.texts.iter().flat_map(|(id, text)| text.pieces.iter().map(|(index, _)| RecordKey::Piece(*id, *index)))
    }

    pub(super) fn unused(&self) -> Vec<TextId> {
        self.texts.iter().filter(|(_, text)| text.pointers() == 0).map(|(id, _)| *id).collect()
    }

    pub(super) fn pointers(&self, id: &TextId) -> u32 {
        self.texts.get(id).map_or(0, Stored::pointers)
    }

    pub(super) fn is_readable(&self, id: &TextId) -> bool {
        self.texts.get(id).is_some_and(|text| text.readable > 0)
    }

    /// Returns the size of a text if only the history points at it, and otherwise 0.
    pub(super) fn bytes_of_history(&self, id: &TextId) -> usize {
        self.texts.get(id).map_or(0, Stored::history_bytes)
    }

    /// Returns the size of a text if clients read it under exactly one key, and otherwise 0.
    pub(super) fn bytes_of_one_reader(&self, id: &TextId) -> usize {
        self.texts.get(id).filter(|text| text.readable == 1).map_or(0, Stored::bytes)
    }

    pub(super) fn piece_count(&self) -> usize {
        self.piece_count
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn history_bytes(&self) -> usize {
        self.history_bytes
    }

    /// Stores a piece, or removes it if `piece` is `None`.
    pub(super) fn put(&mut self, id: TextId, index: u32, piece: Option<Piece>) {
        self.edit(id, |text| {
            text.pieces.retain(|(at, _)| *at != index);
            if let Some(piece) = piece {
                text.pieces.reserve_exact(1);
                text.pieces.insert(text.pieces.partition_point(|(at, _)| *at < index), (index, piece));
            }
        });
    }

    /// Changes the number of pointers at a text by `step`.
    pub(super) fn point(&mut self, id: TextId, pointer: Pointer, step: i32) {
        self.edit(id, |text| {
            let count = if pointer == Pointer::History { &mut text.in_history } else { &mut text.readable };
            *count = count.saturating_add_signed(step);
        });
    }

    fn edit(&mut self, id: TextId, change: impl FnOnce(&mut Stored)) {
        let text = self.texts.entry(id).or_default();
        let pieces = text.pieces.len();
        let bytes = text.bytes();
        let history_bytes = text.history_bytes();
        change(text);
        self.piece_count = self.piece_count + text.pieces.len() - pieces;
        self.bytes = self.bytes + text.bytes() - bytes;
        self.history_bytes = self.history_bytes + text.history_bytes() - history_bytes;
        if text.pieces.is_empty() && text.pointers() == 0 {
            self.texts.remove(&id);
        }
    }
}
