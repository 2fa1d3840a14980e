//! The cluster state, from the messages of `/drover/watch`. Pure.

use std::collections::BTreeMap;

use engine_json::RouteSummary;
use engine_json::extension::{
    NodeEntry, ServiceEntry, TaskEntry, TrafficSummary, UsagePoint, UsageReport, WatchEvent,
};
use problem::ProblemList;

/// The cluster state and the current resource usage.
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub leader: String,
    pub nodes: BTreeMap<String, NodeEntry>,
    pub services: BTreeMap<String, ServiceEntry>,
    pub tasks: BTreeMap<String, TaskEntry>,
    /// By the ids of nodes and tasks.
    pub usage: BTreeMap<String, UsagePoint>,
    /// By the names of services.
    pub traffic: BTreeMap<String, TrafficSummary>,
    /// Absent if the release of the manager reports none.
    pub problems: Option<ProblemList>,
    pub routes: Vec<RouteSummary>,
    /// The manager's time of the last message, in milliseconds since 1970-01-01 UTC.
    pub time: i64,
    /// The reason why no messages arrive.
    pub interruption: Option<String>,
}

impl Cluster {
    pub fn apply(&mut self, event: WatchEvent) {
        let WatchEvent {
            time,
            is_snapshot,
            leader,
            applied_version: _,
            nodes,
            services,
            tasks,
            removed,
            problems,
        } = event;
        if is_snapshot {
            let Self { usage, traffic, routes, .. } = std::mem::take(self);
            *self = Self { usage, traffic, routes, ..Self::default() };
        }
        self.time = time;
        self.interruption = None;
        self.problems = problems.or(self.problems.take());
        if let Some(leader) = leader {
            self.leader = leader;
        }
        self.nodes.extend(nodes.into_iter().map(|node| (node.id.clone(), node)));
        self.services.extend(services.into_iter().map(|service| (service.id.clone(), service)));
        self.tasks.extend(tasks.into_iter().map(|task| (task.id.clone(), task)));
        for id in removed {
            self.nodes.remove(&id);
            self.services.remove(&id);
            self.tasks.remove(&id);
        }
    }

    pub fn apply_usage(&mut self, report: UsageReport) {
        self.traffic = report.traffic_summaries();
        self.usage = report.objects.into_iter().map(|object| (object.id, object.usage)).collect();
    }

    /// Returns the reason why the state may be outdated.
    pub fn staleness(&self) -> Option<&str> {
        let is_quorum_lost = self.problems.as_ref().is_some_and(|list| list.is_quorum_lost);
        self.interruption.as_deref().or(is_quorum_lost.then_some("the managers have no quorum"))
    }

    /// Returns the tasks that run, will run or are about to stop.
    pub fn live_tasks(&self) -> impl Iterator<Item = &TaskEntry> {
        self.tasks.values().filter(|task| is_live(task, self.nodes.get(&task.node)))
    }

    /// Returns the name of a task, as in the command line.
    pub fn task_name(&self, task: &TaskEntry) -> String {
        let service = self.services.get(&task.service).map_or(task.service.as_str(), |service| &service.name);
        match task.slot {
            0 => format!("{service}.{}", self.node_name(&task.node)),
            slot => format!("{service}.{slot}"),
        }
    }

    pub fn node_name<'a>(&'a self, id: &'a str) -> &'a str {
        self.nodes.get(id).map_or(id, |node| &node.name)
    }
}

/// Returns `true` for a task that has not ended. Those of a node that is down have been replaced, and are never reported
/// as stopped.
fn is_live(task: &TaskEntry, node: Option<&NodeEntry>) -> bool {
    let is_lost = node.is_some_and(|node| node.state == "down");
    let has_ended = matches!(
        task.state.as_str(),
        "complete" | "shutdown" | "failed" | "rejected" | "remove" | "orphaned"
    );
    let should_stop = matches!(task.desired_state.as_str(), "shutdown" | "remove");
    !has_ended && (!should_stop || (task.state == "running" && !is_lost))
}
