//! Encodes the instances of a service as resource records of DNS.
//!
//! A record is encoded once for each state of its service, and then copied into every answer. Its owner is a pointer to
//! the name of the question. That repeats the question's letter case, and lets the SRV records of 1,000 instances fit into
//! one message, whereas hickory only compresses the first 120 names.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use hickory_proto::ProtoError;
use hickory_proto::rr::rdata::{SOA, SRV};
use hickory_proto::rr::{self, Name, RData};
use hickory_proto::serialize::binary::{BinEncodable, BinEncoder, NameEncoding};

use super::instance::Host;
use crate::model::address::{ip_of, is_host_name, needs_zone};
use crate::model::dns::{ADDRESS_LABEL, Record, Records};

/// A compressed name that stands for that of the question, which follows the 12 bytes of the header.
const QUESTION_POINTER: [u8; 2] = [0xc0, 12];
/// The weight of an SRV record follows its owner, type, class, TTL, length and priority.
const WEIGHT_BYTES: Range<usize> = 14..16;
/// The largest weight. nginx gives a failed server one unit back for each request, and its hashes need a small sum.
const MAX_WEIGHT: u16 = 100;
/// By this share of itself, a weight may differ from its exact proportion.
const WEIGHT_TOLERANCE: f64 = 0.02;

impl BinEncodable for Record {
    fn emit(&self, encoder: &mut BinEncoder<'_>) -> Result<(), ProtoError> {
        encoder.emit_vec(&self.0)
    }
}

/// What all records of a node have in common.
#[derive(Clone, Copy)]
pub(crate) struct Zone<'a> {
    pub(crate) suffix: &'a str,
    pub(crate) ttl_s: u32,
}

/// The host of an instance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Address(IpAddr),
    Name(String),
}

impl Target {
    /// Returns `None` for a host that DNS can't express.
    fn of(host: &str) -> Option<Self> {
        match ip_of(host) {
            Some(ip) if !needs_zone(host) => Some(Self::Address(ip)),
            None if is_host_name(host) => Some(Self::Name(host.trim_end_matches('.').to_ascii_lowercase())),
            Some(_) | None => None,
        }
    }
}

impl Zone<'_> {
    /// Returns the records of a service with these instances, whose weights are above 0.
    pub(crate) fn records<'h>(self, hosts: impl Iterator<Item = Host<'h>>) -> Records {
        let mut addresses = BTreeSet::new();
        // An answer must not have a record twice, so instances at one address and port add their weights.
        let mut weights = BTreeMap::<(Target, u16), f64>::new();
        for host in hosts {
            let Some(target) = Target::of(host.ip) else { continue };
            if let Target::Address(ip) = target {
                addresses.insert(ip);
            }
            if let Ok(port @ 1..) = u16::try_from(host.port) {
                *weights.entry((target, port)).or_default() += host.instance.weight;
            }
        }
        let mut records = self.records_of_addresses(addresses);
        let mut previous = None;
        for ((target, port), weight) in weights.keys().zip(whole_weights(&Vec::from_iter(weights.values().copied()))) {
            let Some(name) = self.name_of(target) else { continue };
            records.srv.extend(self.answer(RData::SRV(SRV::new(0, weight, *port, name.clone()))));
            if let Target::Address(ip) = *target
                && previous.replace(ip) != Some(ip)
            {
                records.additional.extend(self.encode(name, ip.into()));
            }
        }
        records
    }

    /// Returns the records of a name that has these addresses, and no ports.
    pub(crate) fn records_of_addresses(self, addresses: impl IntoIterator<Item = IpAddr>) -> Records {
        let mut records = Records::default();
        for ip in addresses {
            let of_family = if ip.is_ipv4() { &mut records.a } else { &mut records.aaaa };
            of_family.extend(self.answer(ip.into()));
        }
        records
    }

    /// Returns the record that tells resolvers how long they may keep an empty answer. No server copies the zone, so
    /// its other values mean nothing.
    pub(crate) fn soa(self) -> Option<Record> {
        let zone = name(self.suffix)?;
        let soa = SOA::new(zone.clone(), name("nobody.invalid")?, 1, 3_600, 600, 86_400, self.ttl_s);
        self.encode(zone, RData::SOA(soa))
    }

    fn name_of(self, target: &Target) -> Option<Name> {
        let suffix = self.suffix;
        match target {
            Target::Address(IpAddr::V4(ip)) => name(&format!("{:08x}.{ADDRESS_LABEL}.{suffix}", ip.to_bits())),
            Target::Address(IpAddr::V6(ip)) => name(&format!("{:032x}.{ADDRESS_LABEL}.{suffix}", ip.to_bits())),
            Target::Name(host) => name(host),
        }
    }

    /// Encodes a record whose owner is the name of the question.
    fn answer(self, data: RData) -> Option<Record> {
        // The root takes one byte.
        let Record(of_root) = self.encode(Name::root(), data)?;
        Some(Record([&QUESTION_POINTER, of_root.get(1..)?].concat().into()))
    }

    fn encode(self, owner: Name, data: RData) -> Option<Record> {
        let mut bytes = Vec::new();
        let mut encoder = BinEncoder::new(&mut bytes);
        encoder.set_name_encoding(NameEncoding::Uncompressed);
        rr::Record::from_rdata(owner, self.ttl_s, data).emit(&mut encoder).ok()?;
        Some(Record(bytes.as_slice().into()))
    }
}

/// Returns the smallest whole numbers that have nearly the proportions of these `weights`, or else the closest ones.
fn whole_weights(weights: &[f64]) -> Vec<u16> {
    let largest = weights.iter().copied().fold(0.0, f64::max);
    let exact = |top: u16| weights.iter().map(move |weight| weight / largest * f64::from(top));
    let whole = |exact: f64| exact.round().max(1.0);
    let error = |top| exact(top).map(|exact| (whole(exact) - exact).abs() / exact).fold(0.0, f64::max);
    // Without the second test, 1 and 99 would become 1 and 98.
    let top = (1..=MAX_WEIGHT).find(|top| error(*top) <= WEIGHT_TOLERANCE && error(*top) <= error(top + 1) + 1e-9);
    let closest = || (1..=MAX_WEIGHT).min_by(|one, other| error(*one).total_cmp(&error(*other)));
    exact(top.or_else(closest).unwrap_or(MAX_WEIGHT)).map(|exact| whole(exact) as u16).collect()
}

impl Records {
    /// Returns the SRV records with 256 times their weights, because HAProxy divides by that.
    pub(crate) fn for_haproxy(&self) -> &[Record] {
        let multiply = |Record(bytes): &Record| {
            let mut bytes = bytes.clone();
            // The high byte is 0.
            bytes.get_mut(WEIGHT_BYTES).unwrap_or_default().reverse();
            Record(bytes)
        };
        self.srv_for_haproxy.get_or_init(|| self.srv.iter().map(multiply).collect())
    }
}

/// Whether the SRV record of an instance has this `host` as its target, which the node itself can't resolve.
pub(crate) fn is_foreign_target(host: &str) -> bool {
    matches!(Target::of(host), Some(Target::Name(_)))
}

/// Unlike hickory's parsers, this allows `_` anywhere in a label, as the names of containers have it.
fn name(text: &str) -> Option<Name> {
    Name::from_labels(text.split('.').map(str::as_bytes)).ok()
}

/// Returns the address that the first label of a target spells in hexadecimal digits.
pub(crate) fn address_in(label: &str) -> Option<IpAddr> {
    match label.len() {
        8 => u32::from_str_radix(label, 16).ok().map(|bits| Ipv4Addr::from_bits(bits).into()),
        32 => u128::from_str_radix(label, 16).ok().map(|bits| Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_are_the_smallest_numbers_with_nearly_their_proportions() {
        let cases: [(&[f64], &[u16]); 9] = [
            (&[], &[]),
            (&[50.0, 50.0, 50.0], &[1, 1, 1]),
            (&[1.0, 9.0], &[1, 9]),
            (&[0.1, 0.15], &[2, 3]),
            (&[33.0, 67.0], &[1, 2]),
            (&[100.0, 101.0], &[1, 1]),
            (&[5.0, 95.0], &[1, 19]),
            (&[1.0, 99.0], &[1, 99]),
            (&[0.01, 5_000.0, 10_000.0], &[1, 50, 100]),
        ];
        for (weights, expected) in cases {
            assert_eq!(whole_weights(weights), expected, "{weights:?}");
        }
    }
}
