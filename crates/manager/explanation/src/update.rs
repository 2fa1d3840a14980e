//! The effect of an update on its service.

use model::{Service, UpdateState};

use crate::Finding;

/// Returns the finding for an update that is in progress or was paused.
pub(crate) fn finding(service: &Service) -> Option<Finding> {
    let status = service.update_status.as_ref()?;
    let name = &service.spec.name;
    let (state, help) = match status.state {
        UpdateState::Updating => ("updating", String::new()),
        UpdateState::RollbackStarted => ("rolling back", String::new()),
        UpdateState::Paused => (
            "update paused",
            format!(
                "deploy a corrected version, continue with `drover service update {name}`, or roll back with `drover service rollback {name}`"
            ),
        ),
        UpdateState::RollbackPaused => {
            ("rollback paused", format!("fix the cause and continue with `drover service update {name}`"))
        }
        UpdateState::Completed | UpdateState::RollbackCompleted => return None,
    };
    let since = status.started_at.unwrap_or(service.meta.updated_at);
    Some(Finding { tasks: Vec::new(), state, since, reason: status.message.clone(), help, nodes: Vec::new() })
}
