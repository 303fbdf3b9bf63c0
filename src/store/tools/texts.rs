//! Finds the configurations whose texts lack a piece or don't have their checksums.
//!
//! Rows may come in any order. In that of their keys, only the pieces of one text are in memory at a time.

use std::collections::{BTreeMap, HashMap};

use crate::model::Row;
use crate::model::configuration::{Key, Piece, Record, RecordKey, Text, TextId};

/// What the rows so far say about texts.
#[derive(Default)]
pub(super) struct TextCheck {
    /// The pieces of texts that have not been found whole, and the text of the last piece.
    open: HashMap<TextId, BTreeMap<u32, Piece>>,
    last: Option<TextId>,
    whole: HashMap<TextId, Text>,
    wanted: Vec<(Key, Text)>,
}

impl TextCheck {
    pub(super) fn take(&mut self, row: &Row) {
        let Row::Configuration(key, Some(record)) = row else { return };
        if let (RecordKey::Piece(id, index), Record::Piece(piece)) = (key, record) {
            self.turn_to(Some(*id));
            self.open.entry(*id).or_default().insert(*index, piece.clone());
        } else if let Some(((key, _), content)) = key.text().zip(record.content()) {
            self.wanted.push((key.clone(), content.text));
        }
    }

    /// Lets go of the pieces of the last text, if it is whole and another one follows.
    fn turn_to(&mut self, next: Option<TextId>) {
        let Some(id) = std::mem::replace(&mut self.last, next).filter(|id| Some(*id) != next) else { return };
        let pieces = (0..).map_while(|index| self.open.get(&id)?.get(&index));
        if let Some(text) = Text::of_pieces(pieces).filter(|text| text.id == id) {
            self.open.remove(&id);
            self.whole.insert(id, text);
        }
    }

    /// Describes each configuration whose text is not whole.
    pub(super) fn broken(mut self) -> impl Iterator<Item = String> {
        self.turn_to(None);
        let is_whole = move |text: &Text| self.whole.get(&text.id) == Some(text) || *text == Text::of(b"");
        let broken = self.wanted.into_iter().filter(move |(_, text)| !is_whole(text));
        broken.map(|(key, _)| format!("the text of the configuration {key} is not whole"))
    }
}
