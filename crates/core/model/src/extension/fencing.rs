//! Fencing of a service's tasks, stored in a label: a node that has lost the managers stops them.

use std::time::Duration;

use crate::{ContainerSpec, Invalid, LabelError, ServiceSpec, TaskTemplate, UpdateOrder};

/// A shorter timeout would stop tasks during the election of a leader.
const TIMEOUT_MIN: Duration = Duration::from_secs(5);
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);
/// Covers the commit of the order to stop, the kill of the container, and the difference between managers' clocks.
const MARGIN: Duration = Duration::from_secs(5);

pub(super) fn parse(text: &str) -> Result<Duration, LabelError> {
    label::value::duration(text)
        .filter(|timeout| (TIMEOUT_MIN..=TIMEOUT_MAX).contains(timeout))
        .ok_or_else(|| LabelError::FencingTimeout { text: text.to_owned() })
}

/// Returns the time from the order to stop a task until it has certainly ended, even if its node never gets that order.
/// It is `None` for a task without fencing.
pub fn fencing_delay(spec: &TaskTemplate) -> Option<Duration> {
    let grace = spec.task.container.stop_grace_period.unwrap_or(ContainerSpec::STOP_GRACE_DEFAULT);
    let stop = spec.service_labels.extensions().fencing_timeout?.saturating_add(grace);
    // The clock of the node may be slower by a tenth.
    Some(stop.saturating_add(stop / 9).saturating_add(MARGIN))
}

/// Refuses settings that contradict fencing.
pub(crate) fn validate(spec: &ServiceSpec) -> Result<(), Invalid> {
    if spec.labels.extensions().task.fencing_timeout.is_none() {
        return Ok(());
    }
    let name = label::FENCING_TIMEOUT.name;
    let mut configs = [&spec.update, &spec.rollback].into_iter().flatten();
    let problem = if !spec.mode.has_slots() {
        format!("{name} is not for global services, whose tasks no other node replaces")
    } else if configs.any(|config| config.order == Some(UpdateOrder::StartFirst)) {
        format!(
            "{name} keeps a task from running beside its replacement, which start-first asks for: \
             use stop-first for updates and rollbacks"
        )
    } else {
        return Ok(());
    };
    Err(Invalid::because(problem))
}
