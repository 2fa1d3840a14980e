//! The cutover, with which a move and a restore change the copies of running replicas.
//!
//! 1. The new copies are prepared while the replicas run.
//! 2. A record in the bindings makes the planner stop the replicas, and keep their replacements pending.
//! 3. One log entry binds the replicas to all new copies.
//!
//! The controller of [volume operations](crate::volume_operation) renews the record. Without that, the planner starts the
//! replicas on their former copies.

mod adoption;
mod commands;
mod former_copies;
pub(crate) mod group;
pub(crate) mod move_plan;
mod move_steps;
mod record;
mod restore_history;
pub(crate) mod restore_plan;
mod restore_steps;
mod start;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

pub use adoption::specs_after_adoption;
pub use commands::{MoveRequest, Restored};
pub use former_copies::{UNDO_NOTE, revert_request};
use model::{AttemptPhase, Cutover, CutoverStep, NodeId, TaskId, VolumeAction, VolumeId, VolumeOperation};
use move_steps::MoveSteps;
pub(crate) use record::{Records, is_gone};
pub use restore_history::planned_migration_note;
pub use restore_plan::{accompanies, bound_replicas, restarted_services, restore_destination};
use restore_steps::RestoreSteps;
pub use start::AwaitedReplicas;
use store::View;
use tokio::sync::watch;

use crate::volume_bind::refusal;
use crate::volume_operation::Execution;
use crate::{Error, ErrorKind, NodeVolumes, Transfer};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The receiver of steps.
pub type CutoverProgress<'a> = &'a (dyn Fn(CutoverStep) + Send + Sync);

/// Executes the remaining steps of a move or a restore. A reversible attempt must have been undone.
pub(crate) async fn advance(execution: &Execution, operation: &VolumeOperation) -> Result<(), Error> {
    let attempt = operation.attempt.clone();
    if let VolumeAction::Move { name, source, target } = &operation.action {
        let route = Transfer { source: *source, target: *target };
        MoveSteps { execution, route }.advance(name, attempt).await?;
    } else if let VolumeAction::Restore(request) = &operation.action {
        RestoreSteps::advance(execution, request, attempt).await?;
    }
    Ok(())
}

/// Ends an attempt that has not been committed, and removes its copies. Returns notes on those that stay.
pub(crate) async fn undo(execution: &Execution, operation: &VolumeOperation) -> Result<Vec<String>, Error> {
    let attempt = operation.attempt.as_ref().filter(|attempt| attempt.phase != AttemptPhase::Committed);
    let Some(attempt) = attempt else { return Ok(Vec::new()) };
    let restore = match &operation.action {
        VolumeAction::Restore(request) => Some(RestoreSteps { execution, request, attempt }),
        VolumeAction::Move { .. }
        | VolumeAction::RestoreImages { .. }
        | VolumeAction::RestoreStack { .. }
        | VolumeAction::RemoveReplacedNodes => None,
    };
    let mut notes = Vec::new();
    if let Some(steps) = restore {
        notes = steps.return_directories().await;
    }
    execution.update(|view, _| Ok(Records(attempt).abort(view))).await?;
    if let VolumeAction::Move { source, target, .. } = operation.action {
        MoveSteps { execution, route: Transfer { source, target } }.undo(attempt).await;
    } else if let Some(steps) = restore {
        notes.extend(steps.undo().await);
    }
    Ok(notes)
}

/// Renews the records of a cutover during `work`, which is cancelled if they are gone.
async fn during_cutover<T>(
    execution: &Execution,
    records: Records<'_>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::select! {
        biased;
        result = work => result,
        error = renew(execution, records) => Err(error),
    }
}

async fn renew(execution: &Execution, records: Records<'_>) -> Error {
    loop {
        tokio::time::sleep(Cutover::TIME_TO_LIVE / 4).await;
        let renewed = execution.update(|view, _| records.renew(view, execution.control.proposer.now())).await;
        if let Some(error) = renewed.err().filter(|error| error.kind != ErrorKind::Unavailable) {
            return error;
        }
    }
}

/// Waits until the planner has stopped the users of the copies, and they have ended.
async fn wait_until_stopped(execution: &Execution, records: Records<'_>) -> Result<(), Error> {
    let names = Vec::from_iter(records.names().map(String::as_str)).join(", ");
    execution.report(CutoverStep::new(&names, "stopping the replicas"));
    let limit = records.stop_timeout(&execution.control.view());
    poll_view(execution.control.proposer.views(), limit, |view| records.check_stopped(view)).await
}

/// Waits until a check succeeds, or returns its last error.
pub(crate) async fn poll_view<T>(
    mut views: watch::Receiver<View>,
    limit: Duration,
    check: impl Fn(&View) -> Result<T, Error>,
) -> Result<T, Error> {
    let _is_late = tokio::time::timeout(limit, views.wait_for(|view| check(view).is_ok())).await.is_err();
    let view = views.borrow().clone();
    check(&view)
}

/// Refuses copies of a node with a running container that their cutover does not stop.
pub async fn check_containers(
    nodes: &dyn NodeVolumes,
    view: &View,
    names: &[&str],
    node: NodeId,
) -> Result<(), Error> {
    let users = names.iter().flat_map(|name| scheduler::users_of_copy(view, name, node));
    let stopped = BTreeSet::from_iter(users.map(|task| task.id));
    let stays = |id: TaskId| view.task(id).is_some_and(|task| task.is_live()) && !stopped.contains(&id);
    for name in names {
        let containers = nodes.containers(node, name).await?;
        if let Some(container) = containers.iter().find(|it| it.is_running && it.task.is_none_or(stays)) {
            return Err(in_use_error(view, name, node, &container.name, "stop it first"));
        }
    }
    Ok(())
}

fn in_use_error(view: &View, name: &str, node: NodeId, user: &str, help: &str) -> Error {
    let (subject, node) = (model::describe_binding(name), safety::node_name(view, node));
    refusal(format!("{subject} is in use on node {node} by {user}: {help}"))
}

fn random_id() -> VolumeId {
    VolumeId::from_bits(rand::random())
}
