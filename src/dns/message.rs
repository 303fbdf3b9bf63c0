//! Turns the bytes of a query into those of its answer.
//!
//! Only silence makes both nginx and HAProxy keep their lists: SERVFAIL, REFUSED and NXDOMAIN all empty HAProxy's. So a
//! node that isn't ready stays silent, and so does one that can't know the SRV records of a service. For other types that
//! one answers SERVFAIL, because silence would stall the search list of glibc.

use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{
    Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode, emit_message_parts,
};
use hickory_proto::rr::{DNSClass, Name, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinEncoder, EncodedSize as _};

use crate::api::App;
use crate::api::admit::{Denial, queries};
use crate::api::dns::{self, Found, Outcome};
use crate::model::address::is_of_label;
use crate::model::dns::{Record, Records};
use crate::wire::dns::Zone;

/// The largest answer over UDP, and the largest query. A datagram of this size passes every network in one piece.
pub(super) const MAX_DATAGRAM_BYTES: u16 = 1_232;
/// The size of an OPT record without options.
const EDNS_BYTES: usize = 11;
/// With this prefix, SRV records have the weights that HAProxy needs.
const HAPROXY_PREFIX: &str = "_haproxy._tcp.";

/// The protocol that has brought a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Carrier {
    Udp,
    Tcp,
}

/// Answers the queries of one node.
pub(crate) struct Responder {
    pub(super) app: Arc<App>,
    soa: Option<Record>,
}

/// The records of an answer, by section.
#[derive(Default)]
struct Sections<'r> {
    answers: Vec<&'r Record>,
    authority: Option<&'r Record>,
    additional: &'r [Record],
    is_truncated: bool,
}

impl Responder {
    pub(crate) fn new(app: Arc<App>) -> Self {
        let settings = app.dns.settings.read().clone();
        Self { app, soa: Zone { suffix: &settings.suffix, ttl_s: settings.ttl_s }.soa() }
    }

    /// Writes the answer to `query` into `out`, which stays empty if the query gets none.
    pub(crate) fn respond(&self, query: &[u8], from: IpAddr, carrier: Carrier, out: &mut Vec<u8>) {
        out.clear();
        let outcome = match decode(query) {
            Ok(message) => self.answer(&message, from, carrier, out),
            Err(refusal) => {
                if let Some(header) = refusal {
                    encode(&header, header.response_code, Sections::default(), out);
                }
                Outcome::Malformed
            }
        };
        // The sender's address may be forged, so a refusal must not be a way to multiply bytes.
        if matches!(outcome, Outcome::Refused | Outcome::Malformed) && out.len() > query.len() {
            out.clear();
        }
        self.app.dns.count(outcome);
    }

    fn answer(&self, query: &Message, from: IpAddr, carrier: Carrier, out: &mut Vec<u8>) -> Outcome {
        let mut refuse = |code, outcome| {
            encode(query, code, Sections::default(), out);
            outcome
        };
        let admitted = match queries::admit(&self.app, from) {
            Ok(admitted) => admitted,
            Err(Denial::Foreign(_)) => return refuse(ResponseCode::Refused, Outcome::Refused),
            Err(_) => return Outcome::Unready,
        };
        if query.version() > 0 {
            return refuse(ResponseCode::BADVERS, Outcome::Malformed);
        }
        let Some(question) = query.queries.first().filter(|question| is_supported(question)) else {
            return refuse(ResponseCode::Refused, Outcome::Refused);
        };
        let (name, kind) = (text_of(question.name()), question.query_type());
        let found = dns::look_up(&self.app, &admitted, &name, kind == RecordType::SRV);
        let mut sections = match &found {
            Found::Outside => return refuse(ResponseCode::Refused, Outcome::Refused),
            Found::Ambiguous => return refuse(ResponseCode::ServFail, Outcome::Ambiguous),
            Found::Unknown if kind == RecordType::SRV => return Outcome::Unknown,
            Found::Unknown => return refuse(ResponseCode::ServFail, Outcome::Unknown),
            Found::Zone if kind == RecordType::SOA => {
                Sections { answers: self.soa.iter().collect(), ..Sections::default() }
            }
            Found::Zone | Found::Missing | Found::Nothing => Sections::default(),
            Found::Records(records) => choose(records, &name, kind, room(query, question, carrier)),
        };
        // The flag asks for a retry over TCP, so over TCP it could only make a client discard the records that fit.
        sections.is_truncated &= carrier == Carrier::Udp;
        let is_empty = sections.answers.is_empty() && !sections.is_truncated;
        if is_empty {
            sections.authority = self.soa.as_ref();
        }
        let code = if matches!(found, Found::Missing) { ResponseCode::NXDomain } else { ResponseCode::NoError };
        encode(query, code, sections, out);
        if is_empty { Outcome::Empty } else { Outcome::Answered }
    }
}

/// Decodes a query with one question. For any other message, the error is the refusal to send, or `None` for silence.
/// A response is never answered, because two servers could keep each other busy that way.
fn decode(bytes: &[u8]) -> Result<Message, Option<Box<Message>>> {
    let Ok(Header { metadata, counts }) = Header::from_bytes(bytes) else { return Err(None) };
    let refusal = |code| Some(Box::new(Message::error_msg(metadata.id, metadata.op_code, code)));
    if metadata.message_type == MessageType::Response {
        return Err(None);
    }
    if metadata.op_code != OpCode::Query {
        return Err(refusal(ResponseCode::NotImp));
    }
    if counts.queries != 1 || bytes.len() > usize::from(MAX_DATAGRAM_BYTES) {
        return Err(refusal(ResponseCode::FormErr));
    }
    Message::from_vec(bytes).map_err(|_| refusal(ResponseCode::FormErr))
}

fn is_supported(question: &Query) -> bool {
    matches!(question.query_class(), DNSClass::IN | DNSClass::ANY)
        && !matches!(question.query_type(), RecordType::AXFR | RecordType::IXFR)
}

/// Returns a name in lower case, without its final dot. A byte that no host name has becomes a space, which no service has.
fn text_of(name: &Name) -> String {
    let mut text = String::with_capacity(name.len());
    for label in name.iter() {
        text.extend(label.iter().map(|&byte| if is_of_label(byte) { byte.to_ascii_lowercase().into() } else { ' ' }));
        text.push('.');
    }
    text.pop();
    text
}

/// Returns how many bytes the records of an answer may take.
fn room(query: &Message, question: &Query, carrier: Carrier) -> usize {
    let limit = match carrier {
        Carrier::Udp => query.max_payload().min(MAX_DATAGRAM_BYTES),
        Carrier::Tcp => u16::MAX,
    };
    // The labels are followed by the root, the type and the class.
    let of_question = question.name().iter().map(|label| label.len() + 1).sum::<usize>() + 5;
    let of_edns = if query.edns.is_some() { EDNS_BYTES } else { 0 };
    usize::from(limit) - Header::LEN - of_question - of_edns
}

/// Chooses the records that fit into `room` bytes, and only then shuffles them. HAProxy takes a truncated answer for the
/// whole list, so other records each time would make it add and remove servers all the time.
fn choose<'r>(records: &'r Records, name: &str, kind: RecordType, mut room: usize) -> Sections<'r> {
    let (all, additional): (&[Record], &[Record]) = match kind {
        RecordType::SRV if name.starts_with(HAPROXY_PREFIX) => (records.for_haproxy(), &records.additional),
        RecordType::SRV => (&records.srv, &records.additional),
        RecordType::AAAA => (&records.aaaa, &[]),
        // RFC 8482 lets a server answer ANY with one type.
        RecordType::ANY if records.a.is_empty() => (&records.aaaa, &[]),
        RecordType::A | RecordType::ANY => (&records.a, &[]),
        _ => (&[], &[]),
    };
    let mut answers: Vec<&Record> = fitting(all, &mut room).iter().collect();
    fastrand::shuffle(&mut answers);
    let is_truncated = answers.len() < all.len();
    let additional = if is_truncated { &[] } else { fitting(additional, &mut room) };
    Sections { answers, authority: None, additional, is_truncated }
}

/// Returns the first `records` that fit into `room`, and takes their bytes from it.
fn fitting<'r>(records: &'r [Record], room: &mut usize) -> &'r [Record] {
    for (count, Record(bytes)) in records.iter().enumerate() {
        match room.checked_sub(bytes.len()) {
            Some(rest) => *room = rest,
            None => return records.split_at(count).0,
        }
    }
    records
}

fn encode(query: &Message, code: ResponseCode, sections: Sections<'_>, out: &mut Vec<u8>) {
    let mut metadata = Metadata::response_from_request(&query.metadata);
    metadata.response_code = code;
    metadata.authoritative = matches!(code, ResponseCode::NoError | ResponseCode::NXDomain);
    metadata.truncation = sections.is_truncated;
    let edns = query.edns.as_ref().map(|asked| {
        let mut edns = Edns::new();
        edns.set_max_payload(MAX_DATAGRAM_BYTES).set_dnssec_ok(asked.flags().dnssec_ok);
        edns
    });
    let written = emit_message_parts(
        &metadata,
        &mut query.queries.iter(),
        &mut sections.answers.into_iter(),
        &mut sections.authority.into_iter(),
        &mut sections.additional.iter(),
        edns.as_ref(),
        None,
        &mut BinEncoder::new(out),
    );
    if written.is_err() {
        out.clear();
    }
}
