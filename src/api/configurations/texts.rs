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
use crate::api::values::rights;
use crate::api::{Admitted, App};
use crate::error::{Error, Result};
use crate::model::configuration::{Configuration, Key, Text, TextId};
use crate::registry::Visible;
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
        Form::Json(envelope) => in_envelope(&envelope, &string(app, text)?),
    }
}

#[inline]
fn in_envelope(envelope: &Envelope, text: &str) -> Result<Vec<u8>> {
    if text.len() <= SMALL_BYTES { Ok(envelope.print_short(text)) } else { envelope.print(&text) }
}

/// Returns a text of any size for the client whose connection comes from `peer`.
pub(crate) async fn load(app: &Arc<App>, peer: IpAddr, text: Text, form: Form) -> Result<Bytes> {
    if text.size() <= SMALL_BYTES {
        return unpack(app, &text, form).map(Bytes::from);
    }
    share(app, peer, (text.id, form), move |app, form| unpack(app, &text, form)).await
}

/// Returns the large text in `place`. Unless another reader has it, a worker has to `make` it.
async fn share(
    app: &Arc<App>,
    peer: IpAddr,
    place: Place,
    make: impl FnOnce(&App, Form) -> Result<Vec<u8>> + Send + 'static,
) -> Result<Bytes> {
    if let Some(bytes) = shared(app).unpacked.get(&place) {
        return Ok(bytes);
    }
    let node = Arc::clone(app);
    let work = move || {
        let (unpacked, form) = (&shared(&node).unpacked, place.1.clone());
        // Another reader may have had its turn meanwhile.
        unpacked.get(&place).map_or_else(|| Ok(unpacked.keep(place, make(&node, form)?)), Ok)
    };
    shared(app).workers.run(peer, work).await?
}

/// A text that an application gets. It is filled, and the application has the right to its secrets.
pub(crate) enum Delivery {
    Stored(Arc<Configuration>),
    Filled(Arc<(Configuration, String)>),
}

impl Delivery {
    pub(super) fn of(app: &App, admitted: &Admitted, key: &Key, found: Visible) -> Result<Self> {
        rights::require_read(app, admitted, key, &found)?;
        match found {
            Visible::Stored(stored) => Ok(Self::Stored(stored)),
            Visible::Filled(filled) => match &filled.outcome {
                Ok(text) => Ok(Self::Filled(text.clone())),
                Err(flaw) => Err(Error::Unavailable(format!("{key} is unavailable: {flaw}"))),
            },
        }
    }

    /// Like [`of`](Self::of), but only for a small text, and without a reason if there is none.
    #[inline]
    pub(super) fn if_small(app: &App, admitted: &Admitted, key: &Key, found: Visible) -> Option<Self> {
        let delivery = match found {
            Visible::Stored(stored) => Self::Stored(stored),
            Visible::Filled(_) if rights::forbidden(app, admitted, key, &found).is_some() => return None,
            Visible::Filled(filled) => Self::Filled(filled.outcome.as_ref().ok()?.clone()),
        };
        if delivery.described().content.text.size() <= SMALL_BYTES { Some(delivery) } else { None }
    }

    #[inline]
    pub(crate) fn described(&self) -> &Configuration {
        match self {
            Self::Stored(stored) => stored,
            Self::Filled(filled) => &filled.0,
        }
    }

    /// Returns the text in a form. If it isn't small, call this only on a thread for slow work.
    #[inline]
    pub(crate) fn unpack(&self, app: &App, form: Form) -> Result<Vec<u8>> {
        match (self, form) {
            (Self::Stored(stored), form) => unpack(app, &stored.content.text, form),
            (Self::Filled(filled), Form::Plain) => Ok(filled.1.as_bytes().to_vec()),
            (Self::Filled(filled), Form::Json(envelope)) => in_envelope(&envelope, &filled.1),
        }
    }

    /// Returns the text, whatever its size, for the client whose connection comes from `peer`.
    pub(crate) async fn load(&self, app: &Arc<App>, peer: IpAddr, form: Form) -> Result<Bytes> {
        let text = self.described().content.text;
        match self {
            _ if text.size() <= SMALL_BYTES => self.unpack(app, form).map(Bytes::from),
            Self::Stored(_) => load(app, peer, text, form).await,
            Self::Filled(filled) => {
                let own = Self::Filled(filled.clone());
                share(app, peer, (text.id, form), move |app, form| own.unpack(app, form)).await
            }
        }
    }
}
