//! Decodes the parameters of a request to text. If they are not UTF-8, the content type of a form or the parameter
//! `encoding` names their charset.
//!
//! Nacos ignores such a label, so some clients label their UTF-8 as GBK. But the GBK of many Chinese words is valid UTF-8
//! too. Read as that, it gives two-byte characters at random, most of which no common language has. In turn, the UTF-8
//! of most texts with such characters gives some rare Chinese ones if it is read as GBK.

use std::collections::HashSet;
use std::sync::LazyLock;

use encoding_rs::{BIG5, EUC_JP, EUC_KR, Encoding, GB18030, GBK};
use hyper::header::HeaderValue;

/// The characters beyond ASCII that windows-1250 to windows-1258 have.
static COMMON: LazyLock<HashSet<char>> = LazyLock::new(|| {
    let bytes: Vec<u8> = (0x80..=0xff).collect();
    let pages = (1250..=1258).filter_map(|page| Encoding::for_label(format!("windows-{page}").as_bytes()));
    pages.map(|page| page.decode_without_bom_handling(&bytes).0).collect::<String>().chars().collect()
});

/// Whether the UTF-8 of `one` is also a character of GB 2312, the part of GBK with the everyday characters. Those have
/// two bytes, and the second is at least A1. The same test serves for Big5, EUC-JP and EUC-KR.
fn has_bytes_of_basic_character(one: char) -> bool {
    matches!(one.encode_utf8(&mut [0; 4]).as_bytes(), [_, 0xa1..=0xfe])
}

/// A charset, by which bytes are decoded to text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Charset {
    Utf8,
    /// ISO-8859-1 as Java defines it, where the bytes 80 to 9F are control characters. Browsers use the same name for
    /// windows-1252, so the crate `encoding_rs` can't be used for it.
    Latin1,
    /// A byte above 127 marks the text as garbled. It is decoded as windows-1252, as in browsers.
    Ascii,
    Other(&'static Encoding),
}

impl Charset {
    /// Returns the charset with this name, or `None` if it is unknown. Upper and lower case don't matter.
    pub(super) fn by_label(label: &str) -> Option<Self> {
        if label.eq_ignore_ascii_case("utf-8") {
            return Some(Charset::Utf8);
        }
        if ["iso-8859-1", "iso8859-1", "iso8859_1", "latin1"].iter().any(|known| label.eq_ignore_ascii_case(known)) {
            return Some(Charset::Latin1);
        }
        if ["us-ascii", "ascii"].iter().any(|known| label.eq_ignore_ascii_case(known)) {
            return Some(Charset::Ascii);
        }
        Encoding::for_label_no_replacement(label.as_bytes()).map(|encoding| match encoding == encoding_rs::UTF_8 {
            true => Charset::Utf8,
            false => Charset::Other(encoding),
        })
    }

    /// Returns the charset that a content type names after `;charset=`, if it is a known one.
    pub(super) fn of_content_type(content_type: Option<&HeaderValue>) -> Option<Self> {
        let text = content_type?.to_str().ok()?;
        text.split(';')
            .skip(1)
            .filter_map(|parameter| parameter.split_once('='))
            .find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))
            .and_then(|(_, label)| Self::by_label(label.trim().trim_matches('"')))
    }

    /// Whether `texts` were most likely written in this charset, although their bytes are valid UTF-8.
    pub(super) fn is_likelier_than_utf8<'t>(self, mut texts: impl Iterator<Item = &'t str> + Clone) -> bool {
        let Charset::Other(encoding) = self else { return false };
        let mut wide = texts.clone().flat_map(str::chars).filter(|one| !one.is_ascii());
        [GBK, GB18030, BIG5, EUC_JP, EUC_KR].contains(&encoding)
            && wide.clone().all(has_bytes_of_basic_character)
            && wide.any(|one| !COMMON.contains(&one))
            && texts.all(|text| !encoding.decode_without_bom_handling(text.as_bytes()).1)
    }

    /// Decodes `bytes` to text, and says whether some of them were invalid in this charset. Most charsets make
    /// U+FFFD of those.
    pub(super) fn decode(self, bytes: Vec<u8>) -> (String, bool) {
        match self {
            Charset::Utf8 => match String::from_utf8(bytes) {
                Ok(text) => (text, false),
                Err(fault) => (String::from_utf8_lossy(fault.as_bytes()).into_owned(), true),
            },
            Charset::Latin1 => (encoding_rs::mem::decode_latin1(&bytes).into_owned(), false),
            Charset::Ascii => (Charset::Other(encoding_rs::WINDOWS_1252).decode(bytes.clone()).0, !bytes.is_ascii()),
            Charset::Other(encoding) => {
                let (text, is_garbled) = encoding.decode_without_bom_handling(&bytes);
                (text.into_owned(), is_garbled)
            }
        }
    }
}
