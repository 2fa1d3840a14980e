//! The services that lose replicas in a dry run that changes the availability of nodes.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::DryRunResult;
use model::{NodeId, Service, ServiceId, Task};
use store::View;

/// The maximum number of reasons in a warning. Each replica may have its own, with the name of its volume.
const REASONS_MAX: usize = 3;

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
        let warning = warning(service, before, &result);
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
    // A global service is meant to lose the task of a drained node.
    if running >= before || (running > 0 && waiting == 0) {
        return None;
    }
    let mut reasons: Vec<&str> = result.waiting.keys().map(String::as_str).collect();
    if reasons.len() > REASONS_MAX {
        reasons.splice(REASONS_MAX.., ["and others"]);
    }
    let reason = if reasons.is_empty() { "no other node is eligible".to_owned() } else { reasons.join("; ") };
    let name = &service.spec.name;
    Some(match running {
        0 => format!("service {name} would have no running replica: {reason}"),
        _ => format!("service {name} would run {running} of {} replicas: {reason}", running + waiting),
    })
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    /// Returns the affected services of a cluster in which the node `a` is drained, each with its warning.
    fn drain(cluster: &str) -> Vec<String> {
        let view = notation::parse(cluster);
        let affected = affected_services(&view, &[NodeId::from_bits(notation::id_bits("a"))]);
        let forecast = leader::forecast(view, notation::NOW);
        let result_of =
            |service: &Service| crate::routes::dry_run::dry_run_result(&forecast, service, &BTreeMap::new());
        let results = results(&forecast, &affected, result_of).into_iter();
        let summary = |result: DryRunResult| match result.warnings.first() {
            Some(warning) => warning.split(':').next().unwrap().to_owned(),
            None => result.name,
        };
        results.map(summary).collect()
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
