//! Reads the current texts in a file of `nacre store export`.

use std::collections::BTreeSet;
use std::io::Read;

use flate2::read::MultiGzDecoder;

use crate::error::{Error, Result};
use crate::model::command::LabelText;
use crate::model::configuration::{Record, RecordKey, Text};
use crate::model::settings::{Setting, SettingKey};
use crate::model::{Row, RowKey, encoding};
use crate::store::tools::rows_of_export;
use crate::wire::source::{self, Choice, Source, Wanted};

/// Whether a file begins like a backup, in any encoding that an editor may have given it.
pub(super) fn is_backup(bytes: &[u8]) -> bool {
    let head = encoding::read(bytes.get(..64).unwrap_or(bytes), u64::MAX).unwrap_or_default();
    head.trim_ascii_start().starts_with(br#"{"nacre":"export""#)
}

/// Whether a file begins like a backup that gzip has compressed.
pub(super) fn is_compressed_backup(bytes: &[u8]) -> bool {
    let mut head = Vec::new();
    // These bytes end in the middle of the file. What was unpacked up to there is enough.
    let _ = MultiGzDecoder::new(bytes).take(64).read_to_end(&mut head);
    is_backup(&head)
}

pub(super) fn read(file: impl Read, choice: &Choice) -> Result<Source> {
    let (rows, mut source, mut texts) = (rows_of_export(file)?, Source::default(), Vec::new());
    for row in rows.values() {
        if let Row::Configuration(RecordKey::Current(key), Some(Record::Current(current))) = row {
            texts.push((key, &current.content));
        } else if let Row::Configuration(RecordKey::Value(key), Some(Record::Value(value))) = row {
            source.values.push((key.clone(), value.clone()));
        } else if let Row::Setting(SettingKey::Namespace(id), Some(setting)) = row
            && let Setting::Namespace(label) = &**setting
        {
            let label = LabelText { name: label.name.clone(), description: label.description.clone() };
            source.labels.insert(id.to_string(), label);
        }
    }
    if rows.contains_key(&RowKey::Configuration(RecordKey::Doubt)) {
        source.note_gap(source::DOUBT);
    }
    if rows.keys().any(|key| matches!(key, RowKey::Configuration(RecordKey::Beta(_) | RecordKey::Variant(..)))) {
        source.remarks.push("The variants in the backup are not taken.".into());
    }
    if texts.is_empty() {
        return Err(Error::Input("there are no configurations in this backup".into()));
    }
    // A backup may be far larger than a source, so only the chosen texts are unpacked. The others only show their names.
    let meant = choice.among(&source, &texts.iter().map(|(key, _)| key.namespace()).collect::<BTreeSet<_>>())?;
    let piece = |text: &Text, index| match rows.get(&RowKey::Configuration(RecordKey::Piece(text.id, index as u32))) {
        Some(Row::Configuration(_, Some(Record::Piece(piece)))) => Some(piece.clone()),
        _ => None,
    };
    let (mut count, mut bytes) = (0, 0);
    for (key, content) in texts {
        let mut text = String::new();
        if meant.is_none_or(|meant| meant == key.namespace()) && choice.takes(key.group(), key.data_id()) {
            (count, bytes) = (count + 1, bytes + content.text.size());
            source::check_size(count, bytes)?;
            let pieces: Vec<_> =
                (0..content.text.piece_count()).map_while(|index| piece(&content.text, index)).collect();
            let whole = content.text.unpack(&pieces).and_then(|bytes| String::from_utf8(bytes).ok());
            text = whole.ok_or_else(|| Error::Input(format!("the text of {key} is not whole")))?;
        }
        source.texts.push(Wanted::copy(key, content, text));
    }
    Ok(source)
}
