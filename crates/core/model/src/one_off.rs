//! One-off tasks: single commands with the settings of a service.
//!
//! Such a task has a template of its own, under a service id that no service has. Whatever counts, restarts, updates or
//! balances the tasks of a service therefore does not see it.

use std::time::Duration;

use crate::{ServiceId, TaskTemplate, Timestamp};

/// The state of a one-off task that its client controls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OneOff {
    /// The service whose settings and volumes the task has.
    pub service: ServiceId,
    /// Set once the client has attached to the container.
    pub may_start: bool,
    /// The time at which the task is removed, unless the client renews it.
    pub expires_at: Timestamp,
}

impl OneOff {
    /// The time from a renewal to the expiry. It outlasts an election and the restart of a manager.
    pub const TIME_TO_LIVE: Duration = Duration::from_secs(60);
}

impl TaskTemplate {
    /// Returns the service from which the template was copied.
    pub fn source_service(&self) -> ServiceId {
        self.one_off.map_or(self.id.service, |one_off| one_off.service)
    }
}
