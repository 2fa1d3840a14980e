//! Rebalancing: moves surplus tasks in batches, each by starting its replacement first.
//!
//! The first failure ends it. It starts again only on request, or with `--rebalance` when the available nodes change.

mod task_move;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{NodeId, Rebalance, RebalanceState, Task, UpdateState};
use store::View;

use crate::overload;
use crate::service_plan::ServicePlan;
use task_move::Outcome;

/// The time for which the available nodes must stay the same, so that a flapping node gets no tasks.
const STABILIZATION: Duration = Duration::from_secs(10);
/// The maximum number of nodes in a message.
const NODES_NAMED_MAX: usize = 3;

/// Ends the moves that have succeeded or failed. It comes before restarts and updates, which know nothing of moves.
pub(crate) fn advance_moves(service_plan: &mut ServicePlan<'_, '_>) {
    let running = service_plan.service.running_rebalance();
    let Some(mut rebalance) = running.filter(|rebalance| !rebalance.moving.is_empty()).cloned() else {
        return;
    };
    let mut failure = None;
    for mut task_move in std::mem::take(&mut rebalance.moving) {
        match task_move::advance(service_plan, &mut task_move) {
            Outcome::Pending => rebalance.moving.push(task_move),
            Outcome::Moved => {
                rebalance.moved.push(task_move);
                rebalance.moved_count += 1;
            }
            Outcome::Obsolete => {}
            Outcome::Failed(message) => failure = Some(message),
        }
    }
    rebalance.moved.drain(..rebalance.moved.len().saturating_sub(Rebalance::MOVES_MAX));
    if let Some(message) = failure {
        fail(service_plan, &mut rebalance, message);
    } else if rebalance.moving.is_empty() && !surplus_tasks(service_plan, 1).is_empty() {
        let delay_end = service_plan.env.now.plus(service_plan.service.rollout_policy().delay);
        rebalance.resume_at = rebalance.resume_at.max(delay_end);
    }
    store(service_plan, rebalance);
}

/// Starts rebalancing if the nodes have changed, and begins the next batch of moves.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    // Scaling may have removed slots since the first call.
    advance_moves(service_plan);
    follow_nodes(service_plan);
    let Some(mut rebalance) = service_plan.service.running_rebalance().cloned() else { return };
    if let Some(obstacle) = obstacle(service_plan) {
        fail(service_plan, &mut rebalance, obstacle.to_owned());
    } else if let Some(reason) = reason_to_wait(service_plan) {
        rebalance.message = reason.to_owned();
    } else {
        rebalance.message.clear();
        if rebalance.resume_at > service_plan.env.now {
            service_plan.wake_at(rebalance.resume_at);
        } else if rebalance.moving.is_empty() {
            begin_batch(service_plan, &mut rebalance);
        }
    }
    store(service_plan, rebalance);
}

/// Starts or postpones rebalancing when the available nodes change, and stops it when `--rebalance` is removed.
fn follow_nodes(service_plan: &mut ServicePlan<'_, '_>) {
    let (service, now) = (&service_plan.service, service_plan.env.now);
    let last = service.rebalance.as_deref();
    let nodes_hash =
        service.spec.labels.extensions().has_auto_rebalance.then(|| hash_nodes(service_plan.view()));
    if nodes_hash == last.and_then(|last| last.nodes_hash) {
        return;
    }
    if let (None, Some(last)) = (nodes_hash, last) {
        let mut rebalance = Rebalance { nodes_hash, ..last.clone() };
        if rebalance.state == RebalanceState::Running {
            cancel_moves(service_plan, &mut rebalance);
            (rebalance.state, rebalance.message) =
                (RebalanceState::Completed, "--rebalance was turned off".into());
        }
        store(service_plan, rebalance);
    } else if obstacle(service_plan).is_none() {
        let rebalance = service.running_or_new_rebalance(now);
        let resume_at = rebalance.resume_at.max(now.plus(STABILIZATION));
        store(service_plan, Rebalance { nodes_hash, resume_at, ..rebalance });
    }
}

/// Returns the FNV-1a hash of the ids of the available nodes. It is stored, and so must not depend on the build.
fn hash_nodes(view: &View) -> u64 {
    let available = view.nodes().filter(|node| scheduler::is_available(node));
    let bytes = available.flat_map(|node| node.id.bits().to_le_bytes());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

/// Returns the reason why no task can move until a user acts.
fn obstacle(service_plan: &ServicePlan<'_, '_>) -> Option<&'static str> {
    let state = service_plan.service.update_status.as_ref().map(|status| status.state);
    let is_paused = state.is_some_and(UpdateState::is_paused);
    let spec = &service_plan.service.spec;
    spec.rebalance_obstacle(service_plan.view().binds_replicas(spec))
        .or(is_paused.then_some("its update is paused; update the service again, or roll it back"))
}

fn reason_to_wait(service_plan: &ServicePlan<'_, '_>) -> Option<&'static str> {
    let mut evicted = service_plan.evictions.keys().filter_map(|id| service_plan.view().task(*id));
    if service_plan.service.has_update_in_progress() {
        Some("waiting for the update in progress")
    } else if service_plan.slots.iter().any(|(_, slot)| overload::replacement(service_plan, slot).is_some()) {
        Some("waiting for the replacement of an overloaded task")
    } else if service_plan.service.is_awaiting_dependencies() {
        Some("waiting for the services that it depends on")
    } else {
        evicted.any(|task| task.is_live()).then_some("waiting for tasks that have to leave their nodes")
    }
}

/// Begins as many moves as the parallelism allows, or completes the rebalancing if there are none.
fn begin_batch(service_plan: &mut ServicePlan<'_, '_>, rebalance: &mut Rebalance) {
    let limit = match usize::try_from(service_plan.service.rollout_policy().parallelism) {
        Ok(0) | Err(_) => Rebalance::MOVES_MAX,
        Ok(parallelism) => parallelism.min(Rebalance::MOVES_MAX),
    };
    for (task, node) in surplus_tasks(service_plan, limit) {
        rebalance.moving.extend(task_move::begin(service_plan, &task, node));
    }
    if rebalance.moving.is_empty() {
        (rebalance.state, rebalance.message) = (RebalanceState::Completed, describe_spread(service_plan));
    }
}

fn surplus_tasks(service_plan: &ServicePlan<'_, '_>, limit: usize) -> Vec<(Arc<Task>, NodeId)> {
    scheduler::surplus_tasks(service_plan.view(), &service_plan.service, limit, service_plan.env.now)
}

/// Says why no further task moves.
fn describe_spread(service_plan: &ServicePlan<'_, '_>) -> String {
    let (view, service) = (service_plan.view(), &service_plan.service);
    let counts: BTreeMap<NodeId, u32> = view.nodes_of_service(service.id).collect();
    let most = counts.values().copied().max().unwrap_or(0);
    let has_too_few = |node: NodeId| counts.get(&node).unwrap_or(&0) + 1 < most;
    if !view.node_ids().any(has_too_few) {
        return "the tasks are spread evenly".to_owned();
    }
    let mut refusals = scheduler::refusals(view, service.template_id(), 1, service_plan.env.now);
    refusals.retain(|refusal| has_too_few(refusal.node));
    let reasons = refusals
        .iter()
        .filter_map(|refusal| Some(format!("{} {}", view.node(refusal.node)?.name(), refusal.reason)));
    let reasons = reasons.take(NODES_NAMED_MAX).collect::<Vec<_>>().join("; ");
    match refusals.len() {
        0 => {
            "the tasks are spread as evenly as placement preferences, paused nodes and recent failures allow"
                .to_owned()
        }
        1..=NODES_NAMED_MAX => format!("nodes with fewer tasks take no more: {reasons}"),
        count => format!("{count} nodes with fewer tasks take no more, for example: {reasons}"),
    }
}

fn fail(service_plan: &mut ServicePlan<'_, '_>, rebalance: &mut Rebalance, message: String) {
    cancel_moves(service_plan, rebalance);
    (rebalance.state, rebalance.message) = (RebalanceState::Failed, message);
}

fn cancel_moves(service_plan: &mut ServicePlan<'_, '_>, rebalance: &mut Rebalance) {
    for task_move in rebalance.moving.drain(..) {
        task_move::cancel(service_plan, &task_move);
    }
}

fn store(service_plan: &mut ServicePlan<'_, '_>, rebalance: Rebalance) {
    if service_plan.service.rebalance.as_deref() != Some(&rebalance) {
        Arc::make_mut(&mut service_plan.service).rebalance = Some(Box::new(rebalance));
        service_plan.draft.put(Arc::clone(&service_plan.service));
    }
}
