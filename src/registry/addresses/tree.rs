//! Keeps instances in the order of their hosts and ports.

#![allow(clippy::mutable_key_type, reason = "a slot is ordered by its place in memory, and not by its content")]

use core::fmt::NumBuffer;
use core::net::{IpAddr, Ipv4Addr};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::address::Host;
use crate::model::pattern::Part;
use crate::registry::{Service, Slot};

/// Nearly all hosts are IPv4 addresses, which need an eighth of the memory of a [`Host`].
#[derive(Default)]
pub(super) struct Tree {
    v4: Map<u32>,
    others: Map<Host>,
}

/// The services of instances, by their hosts and ports.
type Map<H> = BTreeMap<(H, i32, Identity), Arc<Service>>;

/// A slot, ordered by its place in memory. `None` comes before all of them, and only occurs as the start of a search.
struct Identity(Option<Arc<Slot>>);

impl Ord for Identity {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.as_ref().map(Arc::as_ptr).cmp(&other.0.as_ref().map(Arc::as_ptr))
    }
}

impl PartialOrd for Identity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Identity {}

fn bits_of(host: &Host) -> Option<u32> {
    if let Host::Ip(IpAddr::V4(ip)) = host { Some(ip.to_bits()) } else { None }
}

fn key<H>(host: H, slot: &Arc<Slot>) -> (H, i32, Identity) {
    (host, slot.port(), Identity(Some(slot.clone())))
}

fn at<H: Ord + Clone>(map: &Map<H>, host: H, port: Option<i32>) -> impl Iterator<Item = (&Arc<Service>, &Arc<Slot>)> {
    let from = map.range((host.clone(), port.unwrap_or(i32::MIN), Identity(None))..);
    let there = from
        .take_while(move |((its_host, its_port, _), _)| *its_host == host && port.is_none_or(|port| port == *its_port));
    there.filter_map(|((.., slot), service)| Some((service, slot.0.as_ref()?)))
}

/// Returns each host once.
fn hosts<H: Eq>(map: &Map<H>) -> impl Iterator<Item = &H> {
    let mut last = None;
    map.keys().map(|(host, ..)| host).filter(move |host| last.replace(*host) != Some(*host))
}

impl Tree {
    pub(super) fn insert(&mut self, host: &Host, service: &Arc<Service>, slot: &Arc<Slot>) {
        match bits_of(host) {
            Some(bits) => self.v4.insert(key(bits, slot), service.clone()),
            None => self.others.insert(key(host.clone(), slot), service.clone()),
        };
    }

    pub(super) fn remove(&mut self, host: &Host, slot: &Arc<Slot>) {
        match bits_of(host) {
            Some(bits) => self.v4.remove(&key(bits, slot)),
            None => self.others.remove(&key(host.clone(), slot)),
        };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.v4.is_empty() && self.others.is_empty()
    }

    pub(super) fn has(&self, host: &Host) -> bool {
        self.at(host, None).next().is_some()
    }

    /// Returns the instances at a host, on one port or on all.
    pub(super) fn at(
        &self,
        host: &Host,
        port: Option<i32>,
    ) -> impl Iterator<Item = (&Arc<Service>, &Arc<Slot>)> + use<'_> {
        let (v4, others) = match bits_of(host) {
            Some(bits) => (Some(at(&self.v4, bits, port)), None),
            None => (None, Some(at(&self.others, host.clone(), port))),
        };
        v4.into_iter().flatten().chain(others.into_iter().flatten())
    }

    /// Returns the hosts whose text has `part`, in order.
    pub(super) fn hosts<'t>(&'t self, part: &'t Part) -> impl Iterator<Item = Host> {
        let candidates =
            if part.consists_of(|byte| byte.is_ascii_digit() || *byte == b'.') { self.v4.len() } else { 0 };
        let mut text = String::new();
        let v4 = hosts(&self.v4).take(candidates).map(|bits| Ipv4Addr::from_bits(*bits)).filter(move |ip| {
            if part.matches_all() {
                return true;
            }
            // `Display` is much slower, and a filter looks at every address.
            text.clear();
            ip.octets().iter().for_each(|octet| text.extend([octet.format_into(&mut NumBuffer::new()), "."]));
            part.is_in_lower(text.trim_end_matches('.'))
        });
        let others = hosts(&self.others).filter(|host| part.matches_all() || part.is_in(&host.to_string()));
        v4.map(|ip| Host::Ip(ip.into())).chain(others.cloned())
    }

    /// Fills the nodes of the tree, which single insertions leave half empty.
    pub(super) fn compact(&mut self) {
        self.v4 = std::mem::take(&mut self.v4).into_iter().collect();
        self.others = std::mem::take(&mut self.others).into_iter().collect();
    }
}
