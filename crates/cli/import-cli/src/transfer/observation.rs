//! The services of a group, as both clusters show them.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use client::{EngineClient, Route};
use engine_json::Filters;
use futures_util::{StreamExt, stream};
use serde_json::Value;
use swarm_import::task::{Task, TaskState};
use swarm_import::view::View;
use swarm_import::{Service, has_ended, is_job};

use super::step::{InDrover, InSwarm, Status, Step, TransferMode};
use super::{CONCURRENT_REQUESTS, Transfer};
use crate::node;
use crate::record::{self, Record, TaskCounts};
use crate::response::fetch;
use crate::source::{get, items};

/// Keeps the URL of a list request short.
const FILTERS_MAX: usize = 100;

/// A service and its tasks in one cluster.
#[derive(Default)]
pub struct ServiceState {
    /// `null` if it does not exist.
    pub service: Value,
    pub tasks: Vec<Task>,
}

/// A service in both clusters.
pub struct Observation<'a> {
    pub planned: &'a Service,
    pub swarm: ServiceState,
    pub drover: ServiceState,
    pub record: Option<Record>,
    pub has_container: bool,
}

/// Returns `true` if a task has a container that has not exited, or may yet get one.
pub fn is_unfinished(task: &Task) -> bool {
    !has_ended(task) && (is_desired(task) || task.node_id.is_some())
}

/// Returns `true` unless a task is to be shut down or removed.
pub fn is_desired(task: &Task) -> bool {
    !matches!(task.desired_state, TaskState::Shutdown | TaskState::Remove)
}

impl ServiceState {
    pub fn spec(&self) -> &Value {
        self.service.object_view().spec().json()
    }

    /// Counts tasks. One that has completed for good counts as ready.
    pub fn counts(&self) -> TaskCounts {
        let completed = self.completed();
        let mut counts = TaskCounts { assigned: completed, ready: completed };
        for task in
            self.tasks.iter().filter(|task| is_desired(task) && task.status.state != TaskState::Complete)
        {
            let status = &task.status;
            counts.assigned += u64::from(task.node_id.is_some());
            counts.ready += u64::from(status.state == TaskState::Running && status.awaited_ports.is_none());
        }
        counts
    }

    /// Counts the replicas that have completed for good, without replaced tasks and slots that were scaled down.
    pub fn completed(&self) -> u64 {
        if !matches!(
            self.spec().spec_view().task_template().restart_policy().condition(),
            "none" | "on-failure"
        ) {
            return 0;
        }
        let mut last: BTreeMap<(u64, &str), &Task> = BTreeMap::new();
        for task in self.tasks.iter().filter(|task| task.desired_state != TaskState::Remove) {
            let newest = last.entry(task.replica()).or_insert(task);
            if task.created_at > newest.created_at {
                *newest = task;
            }
        }
        let live = last.values().filter(|task| is_desired(task) && is_unfinished(task)).count() as u64;
        let completed = last.values().filter(|task| task.status.state == TaskState::Complete).count() as u64;
        completed.min(record::replicas(self.spec()).unwrap_or(u64::MAX).saturating_sub(live))
    }

    /// Returns `true` if a replica is not ready, or no task of a global service.
    pub fn lacks_tasks(&self) -> bool {
        let is_global = self.spec().spec_view().mode().global().is_object();
        self.counts().ready < record::replicas(self.spec()).unwrap_or(u64::from(is_global))
    }

    /// Returns the number of tasks that nodes are starting or running.
    pub fn running(&self) -> u64 {
        let tasks = self.tasks.iter().filter(|task| task.desired_state == TaskState::Running);
        tasks.filter(|task| task.node_id.is_some() && is_unfinished(task)).count() as u64
    }

    /// Returns the replicas, or the number of nodes of a global service, which may differ between the clusters.
    fn desired_count(&self) -> Option<u64> {
        if !self.spec().spec_view().mode().global().is_object() {
            return record::replicas(self.spec());
        }
        // A node counts even if its task has ended without a replacement.
        let tasks = self.tasks.iter().filter(|task| {
            is_desired(task)
                || matches!(task.status.state, TaskState::Complete | TaskState::Failed | TaskState::Rejected)
        });
        let nodes = distinct(tasks.map(|task| task.node().to_owned()).collect());
        Some(nodes.len().max(1) as u64)
    }

    /// Returns the nodes with unfinished tasks.
    pub fn nodes(&self) -> Vec<String> {
        let tasks = self.tasks.iter().filter(|task| is_unfinished(task));
        distinct(tasks.filter_map(|task| task.node_id.clone()).collect())
    }

    /// Returns the latest error of a task, except of those that were given up before the last update.
    pub fn error(&self) -> Option<&str> {
        let is_current = |task: &&Task| {
            is_desired(task) || task.created_at.as_str() >= self.service.object_view().updated_at()
        };
        let failed = self.tasks.iter().filter(is_current).filter(|task| task.status.error.is_some());
        failed.max_by_key(|task| task.version.index)?.status.error.as_deref()
    }
}

impl Observation<'_> {
    /// Returns the number of tasks that Drover has to run.
    pub fn expected(&self) -> u64 {
        let running = self.record.as_ref().map_or_else(|| self.swarm.running(), |record| record.running);
        running.min(self.drover.desired_count().unwrap_or(u64::MAX))
    }

    /// Fails if Swarm runs another spec than at an earlier observation.
    pub fn check_unchanged(&self, earlier: &Observation<'_>) -> Result<()> {
        let status = self.status();
        let is_enabled = status.needs(Step::StopInSwarm) || status.swarm == InSwarm::Job;
        ensure!(
            !is_enabled || self.swarm.spec() == earlier.swarm.spec(),
            "{} was updated in Swarm during the switch",
            self.planned.name
        );
        Ok(())
    }

    pub fn status(&self) -> Status {
        let swarm = match self.swarm.spec() {
            spec if is_job(spec) => InSwarm::Job,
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
            service.swarm.tasks.retain(|task| self.plan.node(task.node()).is_none_or(|node| node.is_ready));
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
            fetch::<Vec<Task>>(self.docker, list("/tasks", "service", |service| service.swarm_id.clone()))
                .await?;
        // By name, to find conflicts, and since tasks outlive their service.
        let services = get(drover, list("/services", "name", |service| service.name.clone())).await?;
        let tasks =
            drover.get::<Vec<Task>>(list("/tasks", "name", |service| format!("{}.", service.name))).await?;
        let has_service = |task: &Task| {
            items(&services).iter().any(|service| service.object_view().id() == task.service_id)
        };
        // Without storage, a task on a failed node must not keep the group from starting.
        let is_awaited = |task: &Task| {
            self.group.has_storage
                || self.plan.nodes.iter().any(|node| node.dockerd.is_some() && node.id == task.node_id)
        };
        let stopping: Vec<Task> = tasks
            .iter()
            .filter(|task| is_unfinished(task) && !has_service(task) && is_awaited(task))
            .take(1)
            .cloned()
            .collect();
        for planned in planned {
            let swarm = find_service(&planned.name, &swarm_services, &swarm_tasks);
            ensure!(!swarm.service.is_null(), "service {} was removed from Swarm", planned.name);
            let mut drover =
                imported(planned, find_service(&planned.name, &services, &tasks), self.transfer_mode)?;
            if drover.service.is_null() {
                drover.tasks.clone_from(&stopping);
            }
            let record = record::read(swarm.spec())?;
            observations.push(Observation { planned, swarm, drover, record, has_container: false });
        }
        Ok(())
    }
}

/// Returns the service of Drover with the name of a planned one, provided that it was imported from it.
fn imported(planned: &Service, found: ServiceState, transfer_mode: TransferMode) -> Result<ServiceState> {
    if found.service.is_null() || planned.is_origin_of(found.spec()) {
        return Ok(found);
    }
    // A switch does not need the name of a job that it skips.
    ensure!(
        planned.is_skipped && transfer_mode != TransferMode::Revert,
        "service {}: {}",
        planned.name,
        planned.name_conflict()
    );
    Ok(ServiceState::default())
}

fn find_service(name: &str, services: &Value, tasks: &[Task]) -> ServiceState {
    let Some(service) = items(services).iter().find(|service| service.object_view().spec().name() == name)
    else {
        return ServiceState::default();
    };
    let tasks = tasks.iter().filter(|task| task.service_id == service.object_view().id());
    ServiceState { service: service.clone(), tasks: tasks.cloned().collect() }
}

fn distinct(mut ids: Vec<String>) -> Vec<String> {
    ids.sort();
    ids.dedup();
    ids
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::response::decode;

    fn with_spec(spec: Value) -> ServiceState {
        ServiceState { service: json!({"Spec": spec}), tasks: Vec::new() }
    }

    #[test]
    fn service_with_only_the_same_name_is_not_the_imported_one() {
        for (id, is_skipped, transfer_mode, is_found) in [
            (Some("own"), false, TransferMode::Revert, Some(true)),
            (Some("other"), false, TransferMode::Switch, None),
            (None, false, TransferMode::Switch, None),
            (None, true, TransferMode::Revert, None),
            (None, true, TransferMode::Switch, Some(false)),
        ] {
            let mut planned = Service::default();
            (planned.swarm_id, planned.is_skipped) = ("own".into(), is_skipped);
            let found = with_spec(json!({"Labels": {label::IMPORT_ID.name: id}}));

            assert_eq!(
                imported(&planned, found, transfer_mode).ok().map(|it| it.service.is_object()),
                is_found
            );
        }
    }

    #[test]
    fn update_during_a_switch_is_an_error_but_its_own_stop_is_not() {
        let (planned, spec) = (Service::default(), json!({"Labels": {"v": "1"}}));
        let observe = |spec| Observation {
            planned: &planned,
            swarm: with_spec(spec),
            drover: ServiceState::default(),
            record: None,
            has_container: false,
        };
        let passes = |new| observe(new).check_unchanged(&observe(spec.clone())).is_ok();

        assert!(passes(spec.clone()) && passes(record::stop(&spec, Record::default()).unwrap()));
        assert!(!passes(json!({"Labels": {"v": "2"}})));
    }

    #[test]
    fn completed_task_of_the_history_is_not_ready() {
        for (slot, state, ready) in
            [(1, "pending", 0), (2, "pending", 0), (1, "failed", 0), (1, "complete", 1)]
        {
            let mut service = with_spec(json!({"Mode": {"Replicated": {"Replicas": 1}},
                "TaskTemplate": {"RestartPolicy": {"Condition": "on-failure"}}}));
            service.tasks = vec![
                decode(json!({"Slot": 1, "CreatedAt": "1", "Status": {"State": "complete"}})),
                decode(json!({"Slot": slot, "CreatedAt": "2", "Status": {"State": state}})),
            ];

            assert_eq!(service.counts().ready, ready, "{slot} {state}");
        }
    }

    #[test]
    fn global_service_is_awaited_on_the_nodes_that_it_has_in_drover() {
        for (states, expected) in [
            ("", InDrover::Starting),
            ("running", InDrover::Ready),
            ("running pending", InDrover::Starting),
            ("running failed", InDrover::Starting),
        ] {
            let mut drover = with_spec(json!({"Mode": {"Global": {}}}));
            for (state, node) in states.split_whitespace().zip(["a", "b"]) {
                let desired = if state == "failed" { "shutdown" } else { "running" };
                drover.tasks.push(decode(
                    json!({"NodeID": node, "DesiredState": desired, "Status": {"State": state}}),
                ));
            }
            let service = Observation {
                planned: &Service::default(),
                swarm: ServiceState::default(),
                drover,
                record: Some(Record { running: 3, ..Record::default() }),
                has_container: false,
            };

            assert_eq!(service.status().drover, expected, "{states}");
        }
    }

    #[test]
    fn job_is_neither_stopped_nor_started_in_swarm() {
        for mode in ["ReplicatedJob", "GlobalJob"] {
            let job = Observation {
                planned: &Service::default(),
                swarm: with_spec(json!({"Mode": {mode: {}}})),
                drover: ServiceState::default(),
                record: None,
                has_container: false,
            };

            assert!(!job.status().needs(Step::StopInSwarm) && !job.status().needs(Step::StartInSwarm));
        }
    }
}
