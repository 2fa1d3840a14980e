//! Simulation of a cluster without failures, for `stack plan` and drains.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    Availability, KeeperState, KeptImage, Mode, Node, NodeState, Service, Task, TaskId, TaskState, Timestamp,
    UpdateConfig, Verdict, VerdictState,
};
use store::{Change, Env, Key, Touched, View, Wakeups};

use crate::stages;

/// The maximum number of passes. It ends the simulation of a cluster that never settles.
const PASSES_MAX: u32 = 200;
/// Updates keep their parallelism, which affects the placement, until the passes have visited this number of tasks or half
/// of the passes are used. The remaining replicas are replaced at once: a rolling update takes quadratic time.
const ROLLING_TASK_VISITS_MAX: u64 = 500_000;
/// The shortest wait for a wakeup, so that services which poll share their passes.
const WAIT_MIN: Duration = Duration::from_secs(1);
/// The maximum number of tasks that a forecast creates. They take about 100 MB.
const NEW_TASKS_MAX: u64 = 100_000;

/// The reason why a forecast has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ForecastError {
    #[error("placement is not forecast: the cluster would create more than {NEW_TASKS_MAX} tasks")]
    TooManyTasks,
    #[error("placement is not forecast: the simulation takes too long")]
    Interrupted,
}

/// The result of a simulation.
pub struct Forecast {
    /// The state of the cluster once every task that can run or complete has done so.
    pub view: View,
    /// The tasks that planning has stopped before their end, and without a ready replacement.
    pub interrupted: BTreeSet<TaskId>,
}

/// Simulates a cluster until it has settled. The planning stages decide as on the leader, available nodes immediately
/// reach the desired state of their tasks, and request checks pass. `should_stop` is called before each pass.
pub fn forecast(
    mut view: View,
    mut now: Timestamp,
    should_stop: &dyn Fn() -> bool,
) -> Result<Forecast, ForecastError> {
    let new_tasks: u64 = view.services().map(|service| new_task_count(&view, service)).sum();
    if new_tasks > NEW_TASKS_MAX {
        return Err(ForecastError::TooManyTasks);
    }
    let task_count = (view.task_count() as u64 + new_tasks).max(1);
    let rolling_passes = (ROLLING_TASK_VISITS_MAX / task_count).min(u64::from(PASSES_MAX / 2));
    // No task fails, so waiting for failures would only use up passes.
    edit_update_configs(&mut view, |config| {
        if !config.delay.is_zero() {
            config.parallelism.get_or_insert(1);
        }
        config.delay = Duration::ZERO;
        config.monitor = Some(Duration::ZERO);
        // A successor without a place stays in the result, instead of failing its update.
        config.max_failure_ratio = 1.0;
    });
    pause_schedules(&mut view);
    let mut last_id = 0;
    let mut next_id = || {
        last_id += 1;
        last_id
    };
    let (mut touched, mut wakeups) = (Touched::Everything, Wakeups::default());
    let mut interrupted = BTreeSet::new();
    for pass in 0..PASSES_MAX {
        if should_stop() {
            return Err(ForecastError::Interrupted);
        }
        if u64::from(pass) == rolling_passes {
            edit_update_configs(&mut view, |config| config.parallelism = Some(0));
            touched = Touched::Everything;
        }
        let initial_view = view.clone();
        let plan = stages::plan(&view, &touched, &mut Env::new(now, &mut next_id));
        plan.changes.iter().for_each(|change| view.apply_unchecked(change));
        interrupted
            .extend(plan.changes.iter().filter_map(|change| interrupted_task(&initial_view, &view, change)));
        wakeups.advance(now, plan.wakeups);
        let steps: Vec<Task> = view.tasks().filter_map(|task| simulate_node(&view, task, now)).collect();
        let has_fetched = fetch_images(&mut view);
        let has_checked = pass_request_checks(&mut view);
        if !plan.changes.is_empty() || !steps.is_empty() || has_fetched || has_checked {
            steps.into_iter().for_each(|task| view.apply_unchecked(&Change::Put(task.into())));
            now = now.plus(Duration::from_millis(1));
        } else if let Some(time) = wakeups.next_at() {
            now = time.max(now.plus(WAIT_MIN));
        } else {
            break;
        }
        touched = Touched::between(&initial_view, &view);
        touched.merge(wakeups.due(now));
    }
    Ok(Forecast { view, interrupted })
}

/// Returns the task that a change has stopped, unless another one serves in its slot.
fn interrupted_task(before: &View, after: &View, change: &Change) -> Option<TaskId> {
    let Key::Task(id) = change.key() else { return None };
    let task = before.task(id).filter(|task| task.is_live())?;
    let is_stopped = after.task(id).is_none_or(|task| !task.is_live());
    // All tasks of a global service have the number 0.
    let is_replacement = |other: &Arc<Task>| {
        other.is_live() && other.is_ready() && (task.slot != 0 || other.node == task.node)
    };
    (is_stopped && !after.tasks_of_slot(task.service, task.slot).any(is_replacement)).then_some(id)
}

/// Estimates the tasks that a service gets in a forecast. A single pass may create all of them.
fn new_task_count(view: &View, service: &Service) -> u64 {
    let desired = |mode: &Mode| match *mode {
        Mode::Replicated { replicas } => replicas,
        Mode::Global | Mode::GlobalJob => view.node_count() as u64,
        Mode::ReplicatedJob { max_concurrent: 0, total_completions } => total_completions,
        Mode::ReplicatedJob { max_concurrent, total_completions } => {
            total_completions.min(max_concurrent.saturating_mul(PASSES_MAX.into()))
        }
    };
    let is_drained = |node| view.node(node).is_some_and(|node| node.spec.availability == Availability::Drain);
    let kept = view.tasks_of_service(service.id).filter(|task| {
        task.spec_version == service.spec_version
            && !task.desired_state.is_stop()
            && !task.node.is_some_and(is_drained)
    });
    let pending = service.revisions.pending().map_or(0, |pending| desired(&pending.spec.mode));
    desired(&service.spec.mode).saturating_sub(kept.count() as u64) + pending
}

/// Returns the reason why a task of a forecast waits, if its volume is on a node that takes no tasks. The scheduler
/// only counts the nodes that it has refused.
pub fn volume_wait_reason(view: &View, task: &Task) -> Option<String> {
    let is_waiting = task.status.state == TaskState::Pending;
    let service =
        &view.service(task.service).filter(|service| is_waiting && view.binds_replicas(&service.spec))?.spec;
    let slot = if service.mode.is_job() { 0 } else { task.slot };
    let names = scheduler::binding_names(view, service, view.template(task.template_id())?, task.slot);
    names.iter().find_map(|name| {
        let binding = view.volume_binding(name)?;
        let only_copy = || binding.copies.keys().next().copied().filter(|_| binding.copies.len() == 1);
        let node = view.node(binding.node_of(&service.name, slot).or_else(only_copy)?)?;
        let is_lost = binding.copies.get(&node.id)?.is_lost(name, node);
        let state = unavailability(node).filter(|_| !is_lost)?;
        Some(format!("{} stays on node {}, which is {state}", model::describe_binding(name), node.name()))
    })
}

fn unavailability(node: &Node) -> Option<&'static str> {
    match (node.status.state, node.spec.availability) {
        (NodeState::Down, _) => Some("down"),
        (NodeState::Unknown | NodeState::Disconnected, _) => Some("not ready"),
        (NodeState::Ready, Availability::Drain) => Some("drained"),
        (NodeState::Ready, Availability::Pause) => Some("paused"),
        (NodeState::Ready, Availability::Active) => None,
    }
}

/// Lets all keepers hold their images. Returns `true` if any did not.
fn fetch_images(view: &mut View) -> bool {
    let incomplete = view.kept_images().filter(|image| image.holders().count() < image.keepers.len());
    let images: Vec<KeptImage> = incomplete.map(|image| KeptImage::clone(image)).collect();
    let has_fetched = !images.is_empty();
    for mut image in images {
        image.keepers.values_mut().for_each(|state| *state = KeeperState::Held);
        view.apply_unchecked(&Change::Put(image.into()));
    }
    has_fetched
}

/// Lets all updates pass their request checks. Returns `true` if any had no result.
fn pass_request_checks(view: &mut View) -> bool {
    let is_waiting = |service: &&Arc<Service>| {
        orchestrator::needs_verdict(view, service)
            && service.current_verdict().is_none_or(|verdict| verdict.state.is_pending())
    };
    let services: Vec<Service> =
        view.services().filter(is_waiting).map(|service| Service::clone(service)).collect();
    let has_checked = !services.is_empty();
    for mut service in services {
        let verdict = Verdict {
            started_at: service
                .update_status
                .as_ref()
                .and_then(|status| status.started_at)
                .unwrap_or_default(),
            version: service.spec_version,
            state: VerdictState::Passed,
            ..Verdict::default()
        };
        service.request_check.record(verdict);
        view.apply_unchecked(&Change::Put(service.into()));
    }
    has_checked
}

fn active_specs_mut(service: &mut Service) -> impl Iterator<Item = &mut model::ServiceSpec> {
    let pending = service.revisions.pending_mut().map(|pending| std::sync::Arc::make_mut(&mut pending.spec));
    pending.into_iter().chain([&mut service.spec])
}

/// Changes the settings of all updates and rollbacks, including those that wait for dependencies.
fn edit_update_configs(view: &mut View, edit: fn(&mut UpdateConfig)) {
    let services = view.services().filter(|service| !service.spec.mode.is_job());
    for mut service in services.map(|service| Service::clone(service)).collect::<Vec<_>>() {
        for spec in active_specs_mut(&mut service) {
            spec.rollback.get_or_insert_default();
            spec.update.get_or_insert_default();
            spec.update.iter_mut().chain(&mut spec.rollback).for_each(edit);
        }
        view.apply_unchecked(&Change::Put(service.into()));
    }
}

/// Pauses all schedules, whose runs would never let the cluster settle.
fn pause_schedules(view: &mut View) {
    let scheduled =
        view.services().filter(|service| service.active_specs().any(|spec| spec.schedule().is_some()));
    for mut service in scheduled.map(|service| Service::clone(service)).collect::<Vec<_>>() {
        for spec in active_specs_mut(&mut service) {
            spec.labels.insert(label::SCHEDULE_PAUSED.name.to_owned(), true.to_string());
        }
        view.apply_unchecked(&Change::Put(service.into()));
    }
}

/// Returns the task after its node has reached the desired state, or `None` if nothing changes or the node is not
/// ready.
fn simulate_node(view: &View, task: &Task, now: Timestamp) -> Option<Task> {
    let node = view.node(task.node?)?;
    let is_reached = task.status.state >= TaskState::Assigned && !task.status.state.is_terminal();
    let target_state = if task.desired_state.is_stop() { TaskState::Shutdown } else { task.desired_state };
    if node.status.state != NodeState::Ready || !is_reached || target_state <= task.status.state {
        return None;
    }
    let mut task = task.clone();
    task.status.state.advance_to(target_state);
    task.status.at = now;
    task.meta.updated_at = now;
    Some(task)
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    /// Checks the final placement and state of current tasks, with the reasons why others wait.
    fn check(cluster: &str, expected: &[&str]) {
        let view = forecast(notation::parse(cluster), notation::NOW, &|| false).unwrap().view;

        let mut task_states: Vec<String> = Vec::new();
        for service in view.services() {
            let is_current = |task: &&Arc<Task>| {
                task.spec_version == service.spec_version && !task.desired_state.is_stop()
            };
            for task in view.tasks_of_service(service.id).filter(is_current) {
                let node =
                    task.node.map_or("nowhere".into(), |node| notation::name_from_id_bits(node.bits()));
                let (name, state) = (&service.spec.name, task.status.state.as_str());
                let reason = volume_wait_reason(&view, task).unwrap_or_else(|| task.status.err.to_string());
                task_states
                    .push(format!("{name}.{} {state} {node} {reason}", task.slot).trim_end().to_owned());
            }
        }
        task_states.sort();
        assert_eq!(task_states, expected, "{cluster}");
    }

    #[test]
    fn all_services_share_a_budget_of_new_tasks() {
        for services in ["web x1000000", "web x60000 | api x60000", "sums job=1000000/1000000"] {
            let view = notation::parse(&format!("node a | {services}"));

            assert_eq!(forecast(view, notation::NOW, &|| false).err(), Some(ForecastError::TooManyTasks));
        }
    }

    #[test]
    fn tasks_that_stay_use_no_budget() {
        let view = notation::parse(
            "node a | node b drain | web x4 v2 : 1→a running v2, 2→a running v1, 3→b running v2",
        );

        assert_eq!(new_task_count(&view, view.services().next().unwrap()), 3);
    }

    #[test]
    fn forecast_stops_between_passes() {
        let has_started = std::cell::Cell::new(false);

        let result = forecast(notation::parse("node a | web"), notation::NOW, &|| has_started.replace(true));

        assert_eq!(result.err(), Some(ForecastError::Interrupted));
    }

    #[test]
    fn scheduled_job_does_not_run() {
        check("node a | dump job drover.schedule=@hourly", &[]);
    }

    #[test]
    fn forecast_placement_matches_the_scheduler() {
        check(
            "node a cpu=2 | node b cpu=1 | web x4 cpu=1",
            &[
                "web.1 running a",
                "web.2 running b",
                "web.3 running a",
                "web.4 pending nowhere no suitable node (insufficient resources on 2 nodes)",
            ],
        );
    }

    #[test]
    fn forecast_runs_an_update_to_completion() {
        check(
            "node a | node b drain | web x3 v2 pause=1000s monitor=1000s : 1→a running v1, 2→a running v1, 3→b running v1",
            &["web.1 running a", "web.2 running a", "web.3 running a"],
        );
    }

    #[test]
    fn rolling_update_gathers_the_replicas_at_a_new_volume() {
        let mut view =
            notation::parse("node a | node b | web x2 v2 volume=data : 1→a running v1, 2→b running v1");
        let old_id = view.tasks().next().unwrap().template_id();
        let mut old = model::TaskTemplate::clone(view.template(old_id).unwrap());
        old.task.container.mounts.clear();
        view.apply_unchecked(&Change::Put(old.into()));

        let view = forecast(view, notation::NOW, &|| false).unwrap().view;

        let nodes: Vec<_> =
            view.tasks().filter(|task| task.is_live()).map(|task| task.node.unwrap()).collect();
        assert_eq!(nodes, [nodes[0]; 2]);
    }

    #[test]
    fn update_passes_its_request_check() {
        let service =
            "web x2 v2 order=start-first drover.balance_requests=80 drover.update.check_requests=true";

        check(
            &format!("node a | {service} : 1→a running v1, 2→a running v1"),
            &["web.1 running a", "web.2 running a"],
        );
    }

    #[test]
    fn update_with_more_replicas_than_passes_completes() {
        let tasks: Vec<String> = (1..=PASSES_MAX).map(|slot| format!("{slot}→a running v1")).collect();
        let view = notation::parse(&format!("node a | web x{PASSES_MAX} v2 : {}", tasks.join(", ")));

        let view = forecast(view, notation::NOW, &|| false).unwrap().view;

        let updated = view.tasks().filter(|task| task.is_ready() && task.spec_version.0 == 2);
        assert_eq!(updated.count(), tasks.len());
    }

    #[test]
    fn replica_waits_for_the_node_of_its_volume() {
        check(
            "node a drain volume=data-1:x | node b volume=data-2:y | bound data-1 a:x=db.1 | bound data-2 b:y=db.2
             db x2 volume=data-{{.Task.Slot}} : 1→a running, 2→b running",
            &["db.1 pending nowhere volume data-1 stays on node a, which is drained", "db.2 running b"],
        );
        check(
            "node a down volume=data:x | node b | bound data a:x=removed.1 | db volume=data",
            &["db.1 pending nowhere volume data stays on node a, which is down"],
        );
    }

    #[test]
    fn replica_waits_for_the_node_of_its_host_directory() {
        check(
            "node a drain | node b | db bind=/data drover.host_directories=/data : 1→a running",
            &["db.1 pending nowhere directory /data stays on node a, which is drained"],
        );
    }

    #[test]
    fn services_that_share_a_new_volume_run_on_one_node() {
        check("node a | node b | app volume=data | db volume=data", &["app.1 running a", "db.1 running a"]);
    }

    #[test]
    fn services_start_one_after_the_other() {
        check(
            "node a | db | sums job=1/2 after=db:service_healthy | web after=sums:service_completed_successfully",
            &["db.1 running a", "sums.0 complete a", "sums.1 complete a", "web.1 running a"],
        );
        check(
            "node a | db where=node.role==manager | web after=db:service_healthy",
            &[
                "db.1 pending nowhere no suitable node (scheduling constraints not satisfied on 1 node)",
                "web.1 ready a",
            ],
        );
    }
}
