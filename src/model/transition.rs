//! Compares two states of an instance. The log, the journal and the events put the result into their own words.

use std::sync::Arc;

use super::Instance;

/// An instance before and after a change. A state is `None` if the instance was not listed then.
pub(crate) struct Transition {
    pub(crate) before: Option<Arc<Instance>>,
    pub(crate) after: Option<Arc<Instance>>,
}

/// What a [`Transition`] amounts to.
pub(crate) enum Effect<'t> {
    Added,
    Removed,
    Changed(Difference<'t>),
}

/// Two states of an instance, and the new value of each property that differs between them.
pub(crate) struct Difference<'t> {
    pub(crate) before: &'t Instance,
    pub(crate) after: &'t Instance,
    pub(crate) healthy: Option<bool>,
    pub(crate) enabled: Option<bool>,
    pub(crate) weight: Option<f64>,
}

impl Transition {
    pub(crate) fn effect(&self) -> Effect<'_> {
        let Some(before) = &self.before else { return Effect::Added };
        let Some(after) = &self.after else { return Effect::Removed };
        let healthy = (before.healthy != after.healthy).then_some(after.healthy);
        let enabled = (before.enabled != after.enabled).then_some(after.enabled);
        let weight = (before.weight != after.weight).then_some(after.weight);
        Effect::Changed(Difference { before, after, healthy, enabled, weight })
    }
}
