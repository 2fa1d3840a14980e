//! The services of a group, as both clusters show them.

use anyhow::{Context as _, Result, ensure};
use client::{EngineClient, Route};
use engine_json::Filters;
use futures_util::{StreamExt, stream};
use serde_json::Value;
use swarm_import::Service;

use super::step::{InDrover, InSwarm, Status};
use super::{CONCURRENT_REQUESTS, Transfer};
use crate::node;
use crate::record::{self, Record, TaskCounts};
use crate::source::{get, items, text};

/// Keeps the URL of a list request short.
const FILTERS_MAX: usize = 100;

/// A service and its tasks in one cluster.
#[derive(Default)]
pub struct Side {
    /// `null` if it does not exist.
    pub service: Value,
    pub tasks: Vec<Value>,
}

/// A service in both clusters.
pub struct Observation<'a> {
    pub planned: &'a Service,
    pub swarm: Side,
    pub drover: Side,
    pub record: Option<Record>,
    pub has_container: bool,
}

/// Returns `true` if a task has a container that has not exited, or may yet get one.
pub fn is_unfinished(task: &Value) -> bool {
    let has_ended = matches!(
        text(&task["Status"]["State"]),
        "complete" | "shutdown" | "failed" | "rejected" | "remove" | "orphaned"
    );
    !has_ended && (is_desired(task) || task["NodeID"].is_string())
}

fn is_desired(task: &Value) -> bool {
    !matches!(text(&task["DesiredState"]), "shutdown" | "remove")
}

impl Side {
    pub fn spec(&self) -> &Value {
        &self.service["Spec"]
    }

    /// Counts tasks. One that has completed for good counts as ready.
    pub fn counts(&self) -> TaskCounts {
        let restart = text(&self.spec()["TaskTemplate"]["RestartPolicy"]["Condition"]);
        let mut counts = TaskCounts::default();
        for task in self.tasks.iter().filter(|task| task["DesiredState"] != "remove") {
            let status = &task["Status"];
            let is_complete = status["State"] == "complete" && matches!(restart, "none" | "on-failure");
            let is_serving = status["State"] == "running" && status["AwaitedPorts"].is_null();
            counts.assigned += u64::from(is_complete || is_desired(task) && task["NodeID"].is_string());
            counts.ready += u64::from(is_complete || is_desired(task) && is_serving);
        }
        counts
    }

    /// Returns `true` if a replica is not ready, or no task of a global service.
    pub fn lacks_tasks(&self) -> bool {
        let is_global = self.spec()["Mode"]["Global"].is_object();
        self.counts().ready < record::replicas(self.spec()).unwrap_or(u64::from(is_global))
    }

    /// Returns the number of tasks that nodes are starting or running.
    pub fn running(&self) -> u64 {
        let tasks = self.tasks.iter().filter(|task| task["DesiredState"] == "running");
        tasks.filter(|task| task["NodeID"].is_string() && is_unfinished(task)).count() as u64
    }

    /// Returns the nodes with unfinished tasks.
    pub fn nodes(&self) -> Vec<String> {
        let tasks = self.tasks.iter().filter(|task| is_unfinished(task));
        distinct(tasks.filter_map(|task| task["NodeID"].as_str().map(str::to_owned)).collect())
    }

    /// Returns the latest error of a task, except of those that were given up before the last update.
    pub fn error(&self) -> Option<&str> {
        let is_current =
            |task: &&Value| is_desired(task) || text(&task["CreatedAt"]) >= text(&self.service["UpdatedAt"]);
        let failed = self.tasks.iter().filter(is_current).filter(|task| task["Status"]["Err"].is_string());
        failed.max_by_key(|task| task["Version"]["Index"].as_u64()).map(|task| text(&task["Status"]["Err"]))
    }
}

impl Observation<'_> {
    /// Returns the number of tasks that Drover has to run.
    pub fn expected(&self) -> u64 {
        let running = self.record.as_ref().map_or_else(|| self.swarm.running(), |record| record.running);
        running.min(record::replicas(self.drover.spec()).unwrap_or(u64::MAX))
    }

    pub fn status(&self) -> Status {
        let swarm = match self.swarm.spec() {
            spec if record::is_job(spec) => InSwarm::Job,
            spec if record::is_stopped(spec) => InSwarm::Stopped,
            _ if self.record.is_some() => InSwarm::Starting,
            _ => InSwarm::Original,
        };
        let drover = match self.drover.service {
            Value::Null if self.drover.tasks.iter().any(is_unfinished) => InDrover::Stopping,
            Value::Null if self.planned.is_skipped => InDrover::Skipped,
            Value::Null => InDrover::Absent,
            _ if self.drover.counts().ready < self.expected() => InDrover::Starting,
            _ => InDrover::Ready,
        };
        Status {
            swarm,
            drover,
            is_active_in_swarm: self.has_container || self.swarm.tasks.iter().any(is_unfinished),
        }
    }
}

impl<'a> Transfer<'a> {
    pub async fn observe(&self, drover: &EngineClient) -> Result<Vec<Observation<'a>>> {
        let mut services = Vec::new();
        for planned in self.group.services.chunks(FILTERS_MAX) {
            self.observe_services(drover, planned, &mut services).await?;
        }
        // The managers of Swarm know nothing about a node that has lost its connection to them.
        let mut nodes = self.group.nodes.clone();
        for service in &mut services {
            nodes.extend(service.record.iter().flat_map(|record| record.nodes.clone()));
            if self.group.has_storage {
                nodes.extend(service.swarm.nodes());
            }
            service
                .swarm
                .tasks
                .retain(|task| self.plan.node(text(&task["NodeID"])).is_none_or(|node| node.is_ready));
        }
        let mut requests = Vec::new();
        for id in distinct(nodes) {
            let Some(node) = self.plan.node(&id) else { continue };
            if !self.group.has_storage && node.dockerd.is_none() {
                continue;
            }
            let id = self.drover_node(&id)?;
            requests.push(async move { (node, node::dockerd(drover, id, false).await) });
        }
        let mut responses = stream::iter(requests).buffer_unordered(CONCURRENT_REQUESTS);
        while let Some((node, dockerd)) = responses.next().await {
            let dockerd =
                dockerd.with_context(|| format!("list Docker's containers on {}", node.hostname))?;
            for service in &mut services {
                service.has_container |= (dockerd.containers.iter())
                    .any(|container| container.started && container.service_id == service.planned.swarm_id);
            }
        }
        Ok(services)
    }

    async fn observe_services(
        &self,
        drover: &EngineClient,
        planned: &'a [Service],
        observations: &mut Vec<Observation<'a>>,
    ) -> Result<()> {
        let list = |path: &str, key: &str, value: fn(&Service) -> String| {
            let mut filters = Filters::default();
            planned.iter().for_each(|service| filters.add(key, value(service)));
            Route::new(path).with_filters(&filters)
        };
        let swarm_services =
            get(self.docker, list("/services", "id", |service| service.swarm_id.clone())).await?;
        let swarm_tasks =
            get(self.docker, list("/tasks", "service", |service| service.swarm_id.clone())).await?;
        // By name, since a deployment removes the label with the id, and tasks outlive their service.
        let services = get(drover, list("/services", "name", |service| service.name.clone())).await?;
        let tasks = get(drover, list("/tasks", "name", |service| format!("{}.", service.name))).await?;
        let has_service =
            |task: &Value| items(&services).iter().any(|service| service["ID"] == task["ServiceID"]);
        // Without storage, a task on a failed node must not keep the group from starting.
        let is_awaited = |task: &Value| {
            self.group.has_storage
                || self
                    .plan
                    .nodes
                    .iter()
                    .any(|node| node.dockerd.is_some() && node.id.as_deref() == task["NodeID"].as_str())
        };
        let stopping: Vec<Value> = items(&tasks)
            .iter()
            .filter(|task| is_unfinished(task) && !has_service(task) && is_awaited(task))
            .take(1)
            .cloned()
            .collect();
        for planned in planned {
            let swarm = side(&planned.name, &swarm_services, &swarm_tasks);
            ensure!(!swarm.service.is_null(), "service {} was removed from Swarm", planned.name);
            let mut drover = side(&planned.name, &services, &tasks);
            if drover.service.is_null() {
                drover.tasks.clone_from(&stopping);
            }
            let record = record::read(swarm.spec())?;
            observations.push(Observation { planned, swarm, drover, record, has_container: false });
        }
        Ok(())
    }
}

fn side(name: &str, services: &Value, tasks: &Value) -> Side {
    let Some(service) = items(services).iter().find(|service| service["Spec"]["Name"] == name) else {
        return Side::default();
    };
    let tasks = items(tasks).iter().filter(|task| task["ServiceID"] == service["ID"]);
    Side { service: service.clone(), tasks: tasks.cloned().collect() }
}

fn distinct(mut ids: Vec<String>) -> Vec<String> {
    ids.sort();
    ids.dedup();
    ids
}
