//! Says what a service is called in DNS, and holds the records of its instances.

use std::sync::OnceLock;

use super::ServiceKey;

/// The label before the suffix in the name of an address, as in `0a000005.addr.nacos`.
pub(crate) const ADDRESS_LABEL: &str = "addr";
/// The label before the suffix in a name with a namespace, as in `orders.SHOP.dev.ns.nacos`.
pub(crate) const NAMESPACE_LABEL: &str = "ns";

/// The longest name in DNS has this many characters.
pub(crate) const MAX_NAME_CHARS: usize = 253;

/// One resource record, encoded as it stands in a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Record(pub(crate) Box<[u8]>);

/// The records that answer the questions about one name. Their order is the same on every member.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Records {
    pub(crate) a: Vec<Record>,
    pub(crate) aaaa: Vec<Record>,
    pub(crate) srv: Vec<Record>,
    /// The addresses of the targets in `srv`.
    pub(crate) additional: Vec<Record>,
    /// The records of `srv` with the weights for HAProxy, once it has asked.
    pub(crate) srv_for_haproxy: OnceLock<Vec<Record>>,
}

impl Records {
    pub(crate) fn is_empty(&self) -> bool {
        self.a.is_empty() && self.aaaa.is_empty() && self.srv.is_empty()
    }
}

impl ServiceKey {
    /// Returns the *dotted name* of the service: its name, a dot and its group, in lower case. Several services can have
    /// the same one.
    pub(crate) fn dotted(&self) -> String {
        let mut dotted = [self.name_after_group(), ".", self.group()].concat();
        dotted.make_ascii_lowercase();
        dotted
    }

    /// Whether `dotted` is the [dotted name](Self::dotted) of the service.
    pub(crate) fn is_dotted(&self, dotted: &str) -> bool {
        let name = self.name_after_group();
        dotted.split_at_checked(name.len()).is_some_and(|(first, rest)| {
            first.eq_ignore_ascii_case(name)
                && rest.strip_prefix('.').is_some_and(|group| group.eq_ignore_ascii_case(self.group()))
        })
    }

    /// Unlike [`plain_name`](Self::plain_name), this keeps the `c` of `a@@b@@c`, which is another service than `a@@b`.
    fn name_after_group(&self) -> &str {
        self.name.get(self.group().len() + super::GROUP_SEPARATOR.len()..).unwrap_or_default()
    }
}
