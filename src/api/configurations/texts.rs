//! Unpacks texts for their readers. The caller must have got the [`Text`] from a use case, which has checked the rights.
//!
//! After a change, all listeners read the same text at the same moment. So a large text is unpacked once, on another
//! thread, and its readers share the bytes for as long as one of them is being answered.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use super::shared;
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::configuration::{Text, TextId};
use crate::wire::answer::Envelope;

/// A text of up to this many bytes is small. Packing or unpacking it takes less than a millisecond.
pub(crate) const SMALL_BYTES: usize = 64 << 10;

/// How a text stands in an answer.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Form {
    Plain,
    /// As a JSON string in an envelope. The readers share the whole answer, so that none of them needs a copy.
    Json(Envelope),
}

/// The large texts that are being sent.
#[derive(Default)]
pub(super) struct Unpacked(Mutex<HashMap<Place, Weak<Vec<u8>>>>);

type Place = (TextId, Form);

struct Share(Arc<Vec<u8>>);

impl AsRef<[u8]> for Share {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Unpacked {
    fn get(&self, place: &Place) -> Option<Bytes> {
        self.0.lock().get(place)?.upgrade().map(|bytes| Bytes::from_owner(Share(bytes)))
    }

    fn keep(&self, place: Place, bytes: Vec<u8>) -> Bytes {
        let (bytes, mut all) = (Arc::new(bytes), self.0.lock());
        all.retain(|_, other| other.strong_count() > 0);
        all.insert(place, Arc::downgrade(&bytes));
        Bytes::from_owner(Share(bytes))
    }
}

fn incomplete() -> Error {
    Error::Unavailable("this node lacks a part of the text, because its store was damaged".into())
}

/// Returns a text. If it isn't small, call this only on a thread for slow work.
pub(crate) fn string(app: &App, text: &Text) -> Result<String> {
    String::from_utf8(unpack(app, text, Form::Plain)?).map_err(|_| incomplete())
}

/// Returns a text in a form. If it isn't small, call this only on a thread for slow work.
pub(crate) fn unpack(app: &App, text: &Text, form: Form) -> Result<Vec<u8>> {
    match form {
        Form::Plain => text.unpack(&app.registry.configurations().pieces(&text.id)).ok_or_else(incomplete),
        Form::Json(envelope) if text.size() <= SMALL_BYTES => Ok(envelope.print_short(&string(app, text)?)),
        Form::Json(envelope) => envelope.print(&string(app, text)?),
    }
}

/// Returns a text of any size for the client whose connection comes from `peer`.
pub(crate) async fn load(app: &Arc<App>, peer: IpAddr, text: Text, form: Form) -> Result<Bytes> {
    if text.size() <= SMALL_BYTES {
        return unpack(app, &text, form).map(Bytes::from);
    }
    let place = (text.id, form.clone());
    if let Some(bytes) = shared(app).unpacked.get(&place) {
        return Ok(bytes);
    }
    let node = Arc::clone(app);
    let work = move || {
        let unpacked = &shared(&node).unpacked;
        // Another reader may have had its turn meanwhile.
        unpacked.get(&place).map_or_else(|| Ok(unpacked.keep(place, unpack(&node, &text, form)?)), Ok)
    };
    shared(app).workers.run(peer, work).await?
}
