//! Keeps the released way to plan the update of an instance. The server uses `api::instances::Request` instead.

use crate::api::instances::updates::{Found, Way, not_exist};
use crate::api::instances::{Dialect, Request};
use crate::error::Result;
use crate::model::InstanceKey;
use crate::model::command::{Command, Patch};
use crate::registry::Registry;

impl Registry {
    /// Returns the command for an update. The instance of a connected client only gets what is `named`. For any other,
    /// `as_in_1x` makes the command, which may also create the instance, unless connected clients use the service.
    #[doc(hidden)]
    pub fn plan_update(
        &self,
        key: InstanceKey,
        named: Patch,
        as_in_1x: impl FnOnce(InstanceKey) -> Command,
    ) -> Result<Command> {
        match Request::new(key, Dialect::Nacos1).find(self, Way::Whole) {
            (key, Found::Connected) => Ok(Command::Override(key, named)),
            (key, Found::NothingAmongConnected) => Err(not_exist(&key)),
            (key, Found::Nothing | Found::Plain | Found::PersistentOfLater | Found::Shadowed) => Ok(as_in_1x(key)),
        }
    }
}
