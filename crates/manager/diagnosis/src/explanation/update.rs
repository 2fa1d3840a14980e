//! The effect of an update on its service.

use model::{BlockReason, Blocker, PendingUpdate, Service, UpdateState};
use store::View;

use crate::explanation::{Finding, advice};
use crate::update::may_rollback_help;

/// Returns the finding for an update that is pending, in progress, paused, or completed without its image.
pub(crate) fn finding(view: &View, service: &Service) -> Option<Finding> {
    if let Some(pending) = &service.pending {
        return Some(pending_finding(&service.spec.name, pending));
    }
    let status = service.update_status.as_ref()?;
    let name = &service.spec.name;
    let rollback = match may_rollback_help(service) {
        true => format!("`drover service rollback {name}`"),
        false => format!("`drover service rollback --to` and a revision of `drover service history {name}`"),
    };
    let (state, help) = match status.state {
        UpdateState::Updating => ("updating", String::new()),
        UpdateState::RollbackStarted => ("rolling back", String::new()),
        UpdateState::Paused => (
            "update paused",
            format!(
                "deploy a corrected version, continue with `drover service update {name}`, or roll back with {rollback}"
            ),
        ),
        UpdateState::RollbackPaused => {
            ("rollback paused", format!("fix the cause and continue with `drover service update {name}`"))
        }
        UpdateState::Completed | UpdateState::RollbackCompleted => return unapplied_finding(view, service),
    };
    let since = status.started_at.unwrap_or(service.meta.updated_at);
    let mut finding =
        Finding { tasks: Vec::new(), state, since, reason: status.message.clone(), help, nodes: Vec::new() };
    let Some(image) = orchestrator::awaited_image(view, service) else { return Some(finding) };
    if status.state.is_in_progress() {
        finding.state = engine_json::Finding::AWAITING_IMAGE;
        finding.reason = format!("the old tasks run until a node has image {}", image.name);
    } else if let Some(failure) = image.failure {
        finding.help = format!("{}. Then {}", advice(failure.cause, name, &failure.node), finding.help);
    }
    Some(finding)
}

fn unapplied_finding(view: &View, service: &Service) -> Option<Finding> {
    let image = orchestrator::awaited_image(view, service)?;
    let failure = image.failure?;
    Some(Finding {
        tasks: Vec::new(),
        state: engine_json::Finding::UPDATE_NOT_APPLIED,
        since: service.meta.updated_at,
        reason: format!("the old tasks still run because {}", failure.describe(&image.name)),
        help: advice(failure.cause, &service.spec.name, &failure.node),
        nodes: Vec::new(),
    })
}

fn pending_finding(name: &str, pending: &PendingUpdate) -> Finding {
    let state = if pending.has_failed() { "update paused" } else { "update pending" };
    // The most distant dependency is the one that the others wait for.
    let remedy = pending.failures().next().or(pending.blockers.last()).map(remedy).unwrap_or_default();
    let help = format!(
        "{remedy}. The previous version runs meanwhile; `drover service rollback {name}` cancels the update"
    );
    let reason = pending.status().message;
    Finding { tasks: Vec::new(), state, since: pending.since, reason, help, nodes: Vec::new() }
}

fn remedy(Blocker { service, reason, revision: _ }: &Blocker) -> String {
    match reason {
        BlockReason::NotStarted
        | BlockReason::NotHealthy
        | BlockReason::NotCompleted
        | BlockReason::NotUpdated => {
            format!("the update then starts by itself: see `drover service why {service}`")
        }
        BlockReason::Failed | BlockReason::Paused | BlockReason::RolledBack => {
            format!("look at `drover service logs {service}`, fix the cause, and deploy again")
        }
        BlockReason::Missing => format!("deploy {service}, or remove it from the dependencies"),
        BlockReason::Cancelled => "deploy again".to_owned(),
        BlockReason::NotDeployed => "wait until `docker stack deploy` has written all services".to_owned(),
        BlockReason::StillRunning => {
            format!("wait, or stop that run with `drover service update --force {service}`")
        }
    }
}
