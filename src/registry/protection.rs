//! Applies the protect threshold of a service. Instances that are presumed dead don't count, because clients don't get
//! them at all. Disabled ones only count for clients of Nacos 1.x.
//!
//! Without a threshold, those clients get all instances as healthy if none is, because the node's own network may have
//! failed. A port that has closed shows that it hasn't, so such an instance is never called healthy then.

use super::{Service, Slot};
use crate::model::{Instance, ServiceSettings};

/// The generation of Nacos by whose rule a client gets its list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protection {
    Nacos1,
    /// This only applies if an operator has set a threshold above 0. Stored settings alone are no sign of that, because
    /// every service with a persistent instance has them.
    Nacos2,
}

impl Protection {
    /// If so few `instances` are healthy that clients get the others too, returns how many are, and how many count.
    pub(crate) fn reached<I: AsRef<Instance>>(
        self,
        settings: &ServiceSettings,
        instances: impl Iterator<Item = I>,
    ) -> Option<(usize, usize)> {
        let counted = instances.filter(|one| self == Self::Nacos1 || one.as_ref().enabled);
        let (healthy, all) =
            counted.fold((0, 0), |(healthy, all), one| (healthy + usize::from(one.as_ref().healthy), all + 1));
        let applies = self == Self::Nacos1 || settings.protect_threshold > 0.0;
        (applies && all > 0 && settings.is_protected(healthy, all)).then_some((healthy, all))
    }
}

impl Slot {
    /// Whether a list that has reached its threshold shows this instance as healthy.
    pub(crate) fn is_protectable(&self, settings: &ServiceSettings) -> bool {
        settings.protect_threshold > 0.0 || !self.has_closed_port()
    }
}

impl Service {
    /// Works like [`Protection::reached`], for the instances of all clusters.
    pub(crate) fn protection(&self, rule: Protection) -> Option<(usize, usize)> {
        let settings = self.settings();
        let slots = self.slots();
        let counted = slots.iter().filter(|slot| slot.is_protectable(&settings));
        rule.reached(&settings, counted.filter_map(|slot| slot.for_clients()))
    }

    /// Returns the same for whichever clients get unhealthy instances, the newer ones first.
    pub(crate) fn any_protection(&self) -> Option<(usize, usize)> {
        self.protection(Protection::Nacos2).or_else(|| self.protection(Protection::Nacos1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabled_instances_only_count_for_old_clients() {
        // Capital letters are healthy instances, and `d` stands for a disabled one.
        let cases = [
            (0.5, "EEedd", Some((2, 5)), None),
            (0.5, "EeDDD", None, Some((1, 2))),
            (0.5, "dd", Some((0, 2)), None),
            (0.0, "ee", Some((0, 2)), None),
        ];
        for (protect_threshold, letters, old, new) in cases {
            let settings = ServiceSettings { protect_threshold, ..Default::default() };
            let instance = |it: char| Instance { healthy: it < 'a', enabled: "Ee".contains(it), ..Instance::default() };
            let reached = |rule: Protection| rule.reached(&settings, letters.chars().map(instance).map(Box::new));
            assert_eq!([Protection::Nacos1, Protection::Nacos2].map(reached), [old, new], "{letters}");
        }
    }
}
