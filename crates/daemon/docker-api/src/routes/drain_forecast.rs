//! The services that lose replicas in a dry run that changes the availability of nodes.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{DrainForecast, DryRunResult};
use leader::Forecast;
use model::{Availability, Mode, NodeId, Service, ServiceId, Task, TaskState, Timestamp};
use store::View;

use super::dry_run::dry_run_result;

/// The maximum number of reasons in a warning. Each replica may have its own, with the name of its volume.
const REASONS_MAX: usize = 3;

/// The effects of a drain on services.
#[derive(Default)]
pub(super) struct DrainEffects {
    /// The services whose replicas cannot all move.
    pub lost_replicas: Vec<String>,
    pub warnings: Vec<String>,
    pub changes: Vec<String>,
}

/// Returns the [`effects`] for a reboot, after which the replicas return.
pub(super) fn of_node(
    view: &View,
    node: NodeId,
    now: Timestamp,
    should_stop: &dyn Fn() -> bool,
) -> DrainForecast {
    let DrainEffects { lost_replicas, warnings, changes } = effects(view, node, now, should_stop);
    DrainForecast { warnings: [lost_replicas, warnings].concat(), changes, moves: Vec::new() }
}

/// Returns the effects of the drain of a node, which is drained in the view but still has its tasks.
pub(super) fn effects(
    view: &View,
    node: NodeId,
    now: Timestamp,
    should_stop: &dyn Fn() -> bool,
) -> DrainEffects {
    let forecast = match leader::forecast(view.clone(), now, should_stop) {
        Ok(forecast) => forecast,
        Err(error) => return DrainEffects { warnings: vec![error.to_string()], ..DrainEffects::default() },
    };
    let wait_reasons = diagnosis::waiting_services(&forecast.view, now);
    let result_of = |service: &Service| dry_run_result(&forecast.view, service, &wait_reasons);
    let mut effects = DrainEffects::default();
    for result in results(&forecast.view, &affected_services(view, &[node]), result_of) {
        let available = view.service_by_name(&result.name).filter(|_| result.warnings.is_empty());
        effects.changes.extend(available.and_then(|service| describe_move(view, node, service, &forecast)));
        effects.warnings.extend(available.and_then(|service| anonymous_data_warning(view, node, service)));
        effects.lost_replicas.extend(result.warnings);
    }
    for job in job_outcomes(view, &[node], &forecast) {
        let lines = if job.is_interrupted { &mut effects.warnings } else { &mut effects.changes };
        lines.push(job.text);
    }
    effects
}

/// Describes how a service that keeps its replicas has left the node in a forecast.
fn describe_move(view: &View, node: NodeId, service: &Service, forecast: &Forecast) -> Option<String> {
    let spec = &service.spec;
    let mut tasks = view.tasks_on_node(node).filter(|task| task.service == service.id);
    let is_interrupted = tasks.any(|task| forecast.interrupted.contains(&task.id));
    let is_writable_bind =
        |mount: &model::Mount| matches!(mount.kind, model::MountKind::Bind(_)) && !mount.read_only;
    let effect = match spec.mode {
        Mode::Replicated { .. } if !is_interrupted => "moves; its replacements start first",
        Mode::Replicated { .. } if spec.task.container.mounts.iter().any(is_writable_bind) => {
            "moves without the files of its bind mounts, and is unavailable until its replacement is ready"
        }
        Mode::Replicated { .. } => "moves; each replica is unavailable until its replacement is ready",
        Mode::Global => "keeps running on the other nodes",
        Mode::ReplicatedJob { .. } | Mode::GlobalJob => return None,
    };
    Some(format!("service {} {effect}", spec.name))
}

/// Names the written anonymous volumes that a moving service leaves on the node.
fn anonymous_data_warning(view: &View, node: NodeId, service: &Service) -> Option<String> {
    let name = &service.spec.name;
    service.spec.replicas()?;
    let tasks = view.tasks_on_node(node).filter(|task| task.service == service.id && task.is_live());
    let targets = tasks.map(|task| task.written_anonymous_targets()).find(|targets| !targets.is_empty())?;
    Some(format!(
        "service {name} leaves the files in its anonymous volume at {} behind: `drover volume ls --retained` on that \
         node lists them, and `drover service update --anonymous-volumes slot {name}` before a drain keeps them",
        targets.join(", ")
    ))
}

/// What a drain does to a job that has started.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JobOutcome {
    pub name: String,
    pub text: String,
    pub is_interrupted: bool,
}

/// Returns the outcomes of the jobs with started tasks on the drained ones of these nodes.
pub(super) fn job_outcomes(view: &View, nodes: &[NodeId], forecast: &Forecast) -> BTreeSet<JobOutcome> {
    let drained = nodes.iter().filter(|node| is_drained(view, **node));
    let tasks = drained.flat_map(|node| view.tasks_on_node(*node));
    let describe = |task: &Task| {
        let name = &view.service(task.service).filter(|service| service.spec.mode.is_job())?.spec.name;
        let run = task.run.map(|run| format!("run {run} of ")).unwrap_or_default();
        let is_interrupted = forecast.interrupted.contains(&task.id);
        let effect = if is_interrupted { "would be stopped before its end" } else { "runs to its end" };
        Some(JobOutcome { name: name.clone(), text: format!("{run}job {name} {effect}"), is_interrupted })
    };
    tasks
        .filter(|task| task.is_live() && task.status.state >= TaskState::Starting)
        .filter_map(|task| describe(task))
        .collect()
}

fn is_drained(view: &View, node: NodeId) -> bool {
    view.node(node).is_some_and(|node| node.spec.availability == Availability::Drain)
}

/// Returns the services with tasks on these nodes, with the number of their replicas that have a node.
pub(super) fn affected_services(view: &View, nodes: &[NodeId]) -> BTreeMap<ServiceId, u64> {
    let is_placed = |task: &Task| task.node.is_some() && !task.desired_state.is_stop();
    let tasks = nodes.iter().flat_map(|node| view.tasks_on_node(*node));
    let tasks = tasks.filter(|task| is_placed(task) && !task.status.state.is_terminal());
    let services: BTreeSet<ServiceId> = tasks.map(|task| task.service).collect();
    let count = |service: &Service| {
        // A slot has two tasks during an update. Earlier runs of a job do not count.
        let tasks =
            view.tasks_of_service(service.id).filter(|task| is_placed(task) && service.is_current_task(task));
        let replicas = tasks.map(|task| (task.slot, task.node.filter(|_| !service.spec.mode.has_slots())));
        replicas.collect::<BTreeSet<_>>().len() as u64
    };
    services.into_iter().filter_map(|id| Some((id, count(view.service(id)?)))).collect()
}

/// Returns the results of the affected services in a forecast: first those without a running replica, then those with
/// fewer than before.
pub(super) fn results(
    forecast: &View,
    affected: &BTreeMap<ServiceId, u64>,
    mut result_of: impl FnMut(&Service) -> DryRunResult,
) -> Vec<DryRunResult> {
    let mut results = Vec::new();
    for (service, before) in affected.iter().filter_map(|(id, count)| Some((forecast.service(*id)?, *count)))
    {
        let mut result = result_of(service);
        let warning = warning(service, before, &result).or_else(|| blocked_drain(forecast, service, &result));
        let rank = (warning.is_none(), !result.nodes.is_empty(), result.warnings.is_empty());
        result.warnings.extend(warning);
        results.push((rank, result));
    }
    results.sort_by(|(a, one), (b, other)| (a, &one.name).cmp(&(b, &other.name)));
    results.into_iter().map(|(_, result)| result).collect()
}

fn warning(service: &Service, before: u64, result: &DryRunResult) -> Option<String> {
    let running: u64 = result.nodes.values().sum();
    let waiting: u64 = result.waiting.values().sum();
    let (desired, other_reason) = match service.spec.mode {
        // A replica without a node would be waiting.
        Mode::Replicated { replicas } => (replicas, "its restart policy allows no replacement"),
        // A global service is meant to lose the task of a drained node.
        Mode::Global => ((running + waiting).max(1), "no other node is eligible"),
        Mode::ReplicatedJob { .. } | Mode::GlobalJob => (running + waiting, ""),
    };
    if running >= before.min(desired) {
        return None;
    }
    let reason = wait_reason(result).unwrap_or_else(|| other_reason.to_owned());
    let name = &service.spec.name;
    Some(match running {
        0 => format!("service {name} would have no running replica: {reason}"),
        _ => format!("service {name} would run {running} of {desired} replicas: {reason}"),
    })
}

/// Warns of a task that is still on a drained node at the end of a forecast.
fn blocked_drain(forecast: &View, service: &Service, result: &DryRunResult) -> Option<String> {
    let running =
        forecast.tasks_of_service(service.id).filter(|task| task.is_live() && task.may_be_running());
    let node = running.filter_map(|task| task.node).find(|node| is_drained(forecast, *node))?;
    let (name, node) = (&service.spec.name, forecast.node(node)?.name());
    let reason = wait_reason(result).map(|reason| format!(": {reason}")).unwrap_or_default();
    Some(format!("service {name} would keep running on node {node}, and hold up its drain{reason}"))
}

fn wait_reason(result: &DryRunResult) -> Option<String> {
    let mut reasons: Vec<&str> = result.waiting.keys().map(String::as_str).collect();
    if reasons.len() > REASONS_MAX {
        reasons.splice(REASONS_MAX.., ["and others"]);
    }
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    /// Returns the affected services of a cluster in which the node `a` is drained, each with its warning.
    fn drain(cluster: &str) -> Vec<String> {
        let view = notation::parse(cluster);
        let affected = affected_services(&view, &[NodeId::from_bits(notation::id_bits("a"))]);
        let forecast = leader::forecast(view, notation::NOW, &|| false).unwrap().view;
        let result_of = |service: &Service| dry_run_result(&forecast, service, &BTreeMap::new());
        let results = results(&forecast, &affected, result_of).into_iter();
        let summary = |result: DryRunResult| match result.warnings.first() {
            Some(warning) => warning.split(':').next().unwrap().to_owned(),
            None => result.name,
        };
        results.map(summary).collect()
    }

    /// Returns the effects of a graceful and of an immediate drain of the node `a`, which has the volume `data`.
    fn drain_in_both_modes(services: &str) -> [DrainForecast; 2] {
        ["drain graceful", "drain"].map(|drain| {
            let view = notation::parse(&format!("node a {drain} volume=data:x | node b | {services}"));
            of_node(&view, NodeId::from_bits(notation::id_bits("a")), notation::NOW, &|| false)
        })
    }

    #[test]
    fn start_first_replica_does_not_move_without_its_volume() {
        let reason = "volume data stays on node a, which is drained";

        let [graceful, immediate] =
            drain_in_both_modes("bound data a:x=web.1 | web volume=data order=start-first : 1→a running");

        assert_eq!(graceful.warnings, [format!("service web would have no running replica: {reason}")]);
        assert_eq!(immediate.warnings, graceful.warnings);
        assert_eq!([graceful.changes, immediate.changes].concat(), [""; 0]);
    }

    #[test]
    fn only_a_written_anonymous_volume_gets_a_warning() {
        let [graceful, _] =
            drain_in_both_modes("api : 1→a running anonymous=/a | web : 1→a running anonymous=/a written=/a");

        assert_eq!(graceful.warnings.len(), 1);
        assert!(
            graceful.warnings[0].starts_with("service web leaves the files in its anonymous volume at /a")
        );
    }

    #[test]
    fn global_service_leaves_after_a_long_monitoring_period() {
        let [graceful, _] =
            drain_in_both_modes("logs global : 0→a running, 0→b running | web monitor=1000s : 1→a running");

        assert_eq!(
            graceful.changes,
            [
                "service logs keeps running on the other nodes",
                "service web moves; its replacements start first"
            ]
        );
    }

    #[test]
    fn replica_without_a_replacement_is_not_blamed_on_the_nodes() {
        let result = DryRunResult { nodes: [("b".to_owned(), 1)].into(), ..DryRunResult::default() };

        let warnings = [("web", 1, DryRunResult::default()), ("web x2", 2, result)]
            .map(|(service, before, result)| warning(&notation::service(service), before, &result).unwrap());

        assert_eq!(
            warnings,
            [
                "service web would have no running replica: its restart policy allows no replacement",
                "service web would run 1 of 2 replicas: its restart policy allows no replacement",
            ]
        );
    }

    #[test]
    fn only_an_immediate_drain_interrupts_jobs_and_stateless_replicas() {
        let stops_first = |name| {
            format!("service {name} moves; each replica is unavailable until its replacement is ready")
        };

        let [graceful, immediate] = drain_in_both_modes(
            "web : 1→a running | files fencing=30s : 1→a running
             sums job=1/1 : 0→a running to-complete | done job=1/1 : 0→a complete to-complete",
        );

        assert_eq!(graceful.warnings, [""; 0]);
        assert_eq!(
            graceful.changes,
            [
                stops_first("files").as_str(),
                "service web moves; its replacements start first",
                "job sums runs to its end"
            ]
        );
        assert_eq!(immediate.warnings, ["job sums would be stopped before its end"]);
        assert_eq!(immediate.changes, ["files", "web"].map(stops_first));
    }

    #[test]
    fn unavailable_services_come_first() {
        let services = drain(
            "node a drain cpu=2 | node b cpu=1
             agent global : 0→a running, 0→b running
             big x2 cpu=1 : 1→a running, 2→b running
             elsewhere : 1→b running
             moving : 1→a running
             pinned where=node.hostname==a : 1→a running
             probe global where=node.hostname==a : 0→a running
             short x3 cpu=9 : 1 pending, 2 pending, 3 pending",
        );

        assert_eq!(
            services,
            [
                "service pinned would have no running replica",
                "service probe would have no running replica",
                "service big would run 1 of 2 replicas",
                "agent",
                "moving",
            ]
        );
    }
}
