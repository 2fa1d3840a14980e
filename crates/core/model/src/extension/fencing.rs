//! Fencing of a service's tasks, stored in a label: a node that has lost the managers stops them.

use std::time::Duration;

use crate::{ContainerSpec, Invalid, Labels, ServiceSpec, TaskTemplate, UpdateOrder, label_duration};

/// The label with the timeout, such as `30s`.
pub const FENCING_TIMEOUT_LABEL: &str = "drover.fencing.timeout";
/// A shorter timeout would stop tasks during the election of a leader.
const TIMEOUT_MIN: Duration = Duration::from_secs(5);
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);
/// Covers the commit of the order to stop, the kill of the container, and the difference between managers' clocks.
const MARGIN: Duration = Duration::from_secs(5);

/// Returns the time without a manager after which a node stops the tasks of the service, if it does.
pub fn fencing_timeout(labels: &Labels) -> Option<Duration> {
    let timeout = label_duration::parse(labels.get(FENCING_TIMEOUT_LABEL)?)?;
    (TIMEOUT_MIN..=TIMEOUT_MAX).contains(&timeout).then_some(timeout)
}

/// Returns the time from the order to stop a task until it has certainly ended, even if its node never gets that order.
/// It is `None` for a task without fencing.
pub fn fencing_delay(spec: &TaskTemplate) -> Option<Duration> {
    let grace = spec.task.container.stop_grace_period.unwrap_or(ContainerSpec::STOP_GRACE_DEFAULT);
    let stop = fencing_timeout(&spec.service_labels)?.saturating_add(grace);
    // The clock of the node may be slower by a tenth.
    Some(stop.saturating_add(stop / 9).saturating_add(MARGIN))
}

/// Validates the label, and refuses settings that contradict it.
pub(crate) fn validate(spec: &ServiceSpec) -> Result<(), Invalid> {
    let Some(value) = spec.labels.get(FENCING_TIMEOUT_LABEL) else { return Ok(()) };
    let mut configs = [&spec.update, &spec.rollback].into_iter().flatten();
    let problem = if fencing_timeout(&spec.labels).is_none() {
        let syntax = label_duration::SYNTAX;
        format!("invalid value {value:?} of the label {FENCING_TIMEOUT_LABEL}: use 5s to 24h, in {syntax}")
    } else if !spec.mode.has_slots() {
        format!("{FENCING_TIMEOUT_LABEL} is not for global services, whose tasks no other node replaces")
    } else if configs.any(|config| config.order == UpdateOrder::StartFirst) {
        format!(
            "{FENCING_TIMEOUT_LABEL} keeps a task from running beside its replacement, which start-first asks for: \
             use stop-first for updates and rollbacks"
        )
    } else {
        return Ok(());
    };
    Err(Invalid::because(problem))
}
