//! Keeps the released methods that merge the changes of clients and operators as format level 2 did. The server uses
//! [`parts`](crate::model::parts) instead.

use crate::model::lifetime::{ConnectedClient, Lifetime, Registered};
use crate::model::{Instance, Metadata};

impl Registered {
    fn of(instance: &Instance) -> Self {
        Self { weight: instance.weight, enabled: instance.enabled, metadata: instance.metadata.clone() }
    }
}

impl Instance {
    /// Returns this instance after a change by an operator. `changed` contains its new properties. If a connection
    /// keeps the instance registered, it still does so after the change, and the result also contains what the client
    /// had registered.
    #[must_use]
    #[doc(hidden)]
    pub fn changed_by_operator(&self, mut changed: Instance) -> Instance {
        let Some(client) = self.connected_client() else { return changed };
        let registered = client.registered.clone().unwrap_or_else(|| Registered::of(self));
        let registered = Some(registered).filter(|registered| *registered != Registered::of(&changed));
        // Operators rarely name the application. It is still the one that the client has named.
        changed.app = changed.app.or_else(|| self.app.clone());
        changed.lifetime = Lifetime::Connection(Box::new(ConnectedClient { registered, ..client.clone() }));
        changed
    }

    /// Returns the instance that the client registered, without the changes of operators, as if the client had
    /// registered it through `node`. Returns `None` if the client did register it through `node`, or if the instance
    /// has no connected client.
    #[doc(hidden)]
    pub fn registered_through(&self, node: u32) -> Option<Instance> {
        let client = self.connected_client().filter(|client| client.node != node)?;
        let mut sent = self.clone();
        if let Some(Registered { weight, enabled, metadata }) = client.registered.clone() {
            (sent.weight, sent.enabled, sent.metadata) = (weight, enabled, metadata);
        }
        sent.lifetime = Lifetime::Connection(Box::new(ConnectedClient { node, registered: None, ..client.clone() }));
        Some(sent)
    }

    /// Returns this instance after its client has registered it again over a connection. `sent` is the new
    /// registration. Where an operator has changed the instance, the operator's change stays.
    #[must_use]
    #[doc(hidden)]
    pub fn registered_again(&self, mut sent: Instance) -> Instance {
        let Some(before) = self.connected_client().and_then(|client| client.registered.as_ref()) else { return sent };
        let registered = Registered::of(&sent);
        if self.weight != before.weight {
            sent.weight = self.weight;
        }
        if self.enabled != before.enabled {
            sent.enabled = self.enabled;
        }
        if self.metadata != before.metadata {
            sent.metadata = Some(merged(before.metadata.as_ref(), self.metadata.as_ref(), sent.metadata.as_ref()));
        }
        let registered = Some(registered).filter(|registered| *registered != Registered::of(&sent));
        if let Lifetime::Connection(client) = &mut sent.lifetime {
            client.registered = registered;
        }
        sent
    }
}

/// Merges the metadata that an operator has changed with those that a client registers again. `before` are the metadata
/// that the client had registered earlier, `current` are those after the operator's change, and `sent` are those that
/// the client registers now. A key that the operator has added, changed or removed stays as it is. All other keys are
/// those of the client.
fn merged(before: Option<&Metadata>, current: Option<&Metadata>, sent: Option<&Metadata>) -> Metadata {
    let value = |metadata: Option<&Metadata>, key: &str| metadata.and_then(|m| m.get(key)).map(str::to_owned);
    let is_of_operator = |key: &str| value(before, key) != value(current, key);
    let of_operator = current.into_iter().flat_map(Metadata::iter).filter(|(key, _)| is_of_operator(key));
    let of_client = sent.into_iter().flat_map(Metadata::iter).filter(|(key, _)| !is_of_operator(key));
    of_operator.chain(of_client).collect()
}
