//! Finds the replicas without work, before some are removed.
//!
//! Listing the sockets of a task scans those of its whole host. So nodes are asked once per step, outside of their streams.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine_json::extension::{LoadQuery, LoadReport, LoadSources, TaskLoad};
use model::{LoadSignal, NodeId, Service, ServiceId};
use node_client::NodeClient;
use store::View;
use tokio::task::JoinSet;

use crate::observation::Observer;

/// The replicas of a node that does not answer in this time count as busy.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The share of its CPU target from which a replica is busy without any client, as the worker of a queue.
const BUSY_CPU_SHARE: f64 = 0.5;

/// A query for the active connections of the replicas of a service. Dropping it cancels its requests.
pub(crate) struct IdleQuery {
    requests: JoinSet<Option<(NodeId, LoadReport)>>,
    answers: BTreeMap<NodeId, LoadReport>,
}

impl IdleQuery {
    pub fn start(client: &NodeClient, view: &View, service: ServiceId) -> Self {
        let sources = LoadSources { active_connections: true, ..LoadSources::default() };
        let query = LoadQuery { services: [(service.to_string(), sources)].into() };
        let mut requests = JoinSet::new();
        for (node, _) in view.nodes_of_service(service) {
            let (client, query) = (client.clone(), query.clone());
            requests.spawn(async move {
                let mut stream = client.load(node, &query, TIMEOUT).await.ok()?;
                Some((node, stream.next().await.ok()?))
            });
        }
        Self { requests, answers: BTreeMap::new() }
    }

    /// Returns the idle slots, once all nodes have answered or failed.
    pub fn poll(&mut self, observer: &Observer<'_>, service: &Service) -> Option<BTreeSet<u32>> {
        while let Some(answer) = self.requests.try_join_next() {
            self.answers.extend(answer.ok().flatten());
        }
        if !self.requests.is_empty() {
            return None;
        }
        let cpu_target = service.spec.load_targets().unwrap_or_default().get(&LoadSignal::Cpu).copied();
        let tasks = observer.view.tasks_of_service(service.id).filter(|task| task.is_live());
        let idle = tasks.filter_map(|task| {
            let (node, id) = (task.node?, task.id.to_string());
            let active_connections = self.answers.get(&node)?.tasks.get(&id)?.active_connections;
            let streamed = observer.reports.get(&node).and_then(|received| received.report.tasks.get(&id));
            let load = TaskLoad { active_connections, ..streamed.copied().unwrap_or_default() };
            is_idle(&load, cpu_target).then_some(task.slot)
        });
        Some(idle.collect())
    }
}

fn is_idle(load: &TaskLoad, cpu_target: Option<f64>) -> bool {
    load.active_connections == Some(0)
        && load.connections.is_none_or(|count| count == 0.0)
        && load.cpu.zip(cpu_target).is_none_or(|(cpu, target)| cpu < target * BUSY_CPU_SHARE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_is_idle_without_requests_counted_connections_and_work() {
        for (active_connections, connections, cpu, expected) in [
            (Some(0), None, None, true),
            (Some(0), Some(0.0), Some(0.4), true),
            (None, None, None, false),
            (Some(1), None, None, false),
            (Some(0), Some(1.0), None, false),
            (Some(0), None, Some(0.5), false),
        ] {
            let load = TaskLoad { active_connections, connections, cpu, ..TaskLoad::default() };

            assert_eq!(is_idle(&load, Some(1.0)), expected, "{load:?}");
        }
    }
}
