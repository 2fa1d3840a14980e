//! The tasks of a service by slot.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use engine_json::Finding;
use model::{Availability, Mode, MountKind, Node, NodeId, Service, SpecVersion, Task, TaskState};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::conditions::finding;
use crate::listener::target_ports;

/// A service with its tasks, except for those that are being removed.
pub(crate) struct Replicas<'a> {
    pub view: &'a View,
    pub service: &'a Service,
    /// Sorted by slot. Each slot starts with its newest task that should run, or else with its newest one.
    pub tasks: Vec<&'a Task>,
    /// The newest version of which a task has opened a port. A task that ends at once may not be seen to do so.
    pub listening_version: Option<SpecVersion>,
}

impl<'a> Replicas<'a> {
    pub fn of(view: &'a View, service: &'a Service) -> Self {
        let tasks = view.tasks_of_service(service.id).map(|task| &**task);
        let mut tasks: Vec<&Task> = tasks
            .filter(|task| task.desired_state < TaskState::Remove && service.is_current_task(task))
            .collect();
        tasks.sort_by_key(|task| {
            (slot_of(service, task), task.desired_state.is_stop(), Reverse(orchestrator::age_order(task)))
        });
        let listening_version =
            tasks.iter().filter(|task| has_opened_port(task)).map(|task| task.spec_version).max();
        Self { view, service, tasks, listening_version }
    }

    pub fn name(&self) -> &'a str {
        &self.service.spec.name
    }

    pub fn is_update_paused(&self) -> bool {
        self.service.update_status.as_ref().is_some_and(|status| status.state.is_paused())
    }

    /// Returns `true` if clients rely on a task, so that even an exit with status 0 is an outage.
    pub fn is_server(&self, task: &Task) -> bool {
        let spec = &self.service.spec;
        let has_listened = has_opened_port(task) || self.listening_version == Some(task.spec_version);
        !spec.mode.is_job() && (has_listened || self.has_ports())
    }

    /// Returns `true` if the service has a published, routed or balanced port.
    pub fn has_ports(&self) -> bool {
        let spec = &self.service.spec;
        !spec.endpoint.ports.is_empty() || !target_ports(spec).is_empty()
    }

    /// Returns `true` if a task has done its work and ended.
    pub fn has_finished(&self, task: &Task) -> bool {
        task.status.state == TaskState::Complete && !self.is_server(task)
    }

    /// Returns the tasks of each slot, of which there is at least one. Nodes that a global service has left are no slots.
    pub fn slots(&self) -> impl Iterator<Item = &[&'a Task]> {
        self.all_slots().filter(|slot| {
            self.service.spec.mode.has_slots()
                || !slot[0].desired_state.is_stop()
                || self.has_lasting_failure(slot[0])
                || self
                    .node(slot[0])
                    .is_some_and(|node| scheduler::is_available(node) && self.may_run_on(node))
        })
    }

    /// Returns the tasks of each slot, and of each node that a global service has left.
    pub fn all_slots(&self) -> impl Iterator<Item = &[&'a Task]> {
        self.tasks.chunk_by(|a, b| slot_of(self.service, a) == slot_of(self.service, b))
    }

    /// Returns `true` for a failure that counts although its node takes no tasks: that of a job, or on a paused node.
    fn has_lasting_failure(&self, task: &Task) -> bool {
        let is_paused = |node: &Node| node.spec.availability == Availability::Pause && self.may_run_on(node);
        matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
            && (self.service.spec.mode.is_job() || self.node(task).is_some_and(is_paused))
    }

    pub fn live(&self) -> impl Iterator<Item = &'a Task> {
        self.tasks.iter().copied().filter(|task| task.is_live())
    }

    pub fn node(&self, task: &Task) -> Option<&'a Node> {
        self.view.node(task.node?).map(|node| &**node)
    }

    pub fn node_name(&self, task: &Task) -> String {
        self.node(task).map_or_else(|| "a removed node".to_owned(), Node::name)
    }

    /// Returns `true` if a node fulfils the constraints of the service.
    pub fn may_run_on(&self, node: &Node) -> bool {
        self.constraints().all(|(_, constraint)| constraint.matches(node))
    }

    /// Returns each constraint with its text.
    pub fn constraints(&self) -> impl Iterator<Item = (&'a str, model::Constraint)> {
        let texts = self.service.spec.task.placement.iter().flat_map(|placement| &placement.constraints);
        texts.filter_map(|text| Some((text.as_str(), text.parse().ok()?)))
    }

    pub fn task_name(&self, task: &Task) -> String {
        match self.service.spec.mode.has_slots() {
            true => format!("{}.{}", self.name(), task.slot),
            false => format!("{}.{}", self.name(), self.node_name(task)),
        }
    }

    /// Returns the fact that names the replicas of these tasks.
    pub fn affected(&self, tasks: &[&Task]) -> String {
        format!("affects {}", name_some(tasks.iter().map(|task| self.task_name(task))))
    }

    /// Returns a finding about the present state of a task.
    pub fn finding(&self, task: &Task, reason: &str, help: &str) -> Finding {
        let found = finding(task.status.state.as_str(), task.status.at, reason, help);
        Finding { tasks: vec![self.task_name(task)], ..found }
    }

    /// Returns the number of tasks in their desired state, and the desired number.
    pub fn counts(&self) -> (u64, u64) {
        let spec = &self.service.spec;
        let done = self.tasks.iter().filter(|task| match spec.mode.is_job() {
            true => task.status.state == TaskState::Complete,
            false => task.is_in_service() && task.is_live(),
        });
        let is_idle = spec.schedule().is_some() && self.service.active_run().is_none();
        let desired = match spec.mode {
            Mode::Replicated { replicas } => replicas,
            Mode::ReplicatedJob { total_completions, .. } => total_completions,
            Mode::Global | Mode::GlobalJob => self.slots().count() as u64,
        };
        (done.count() as u64, if is_idle { 0 } else { desired })
    }

    /// Returns the severity of a problem of these tasks, which is critical unless another one is ready.
    pub fn severity(&self, affected: &[&Task]) -> Severity {
        let affected = affected.iter().filter(|task| task.is_live() && task.is_ready()).count();
        if self.live().filter(|task| task.is_ready()).count() > affected {
            Severity::Warning
        } else {
            Severity::Critical
        }
    }

    pub fn problem(
        &self,
        kind: Kind,
        severity: Severity,
        cause: impl Into<String>,
        remedy: Remedy,
    ) -> Detected {
        Detected::new(kind, severity, Object::service(self.service), cause, remedy)
    }

    /// Returns the remedy for a task that a running update is going to replace.
    pub fn wait_for_update(&self, task: &Task) -> Option<Remedy> {
        (task.spec_version != self.service.spec_version
            && self.service.is_rolling_out()
            && !self.is_update_paused())
        .then(|| Remedy::advice("wait for the update, which replaces the failing version"))
    }
}

/// Returns `true` if the tasks of a service may write to a volume or to a path of their host.
pub(crate) fn has_writable_mount(service: &Service) -> bool {
    let mut writable = service.spec.task.container.mounts.iter().filter(|mount| !mount.read_only);
    writable.any(|mount| matches!(mount.kind, MountKind::Bind(_) | MountKind::Volume(_)))
}

pub(crate) fn nodes_of(tasks: &[&Task]) -> BTreeSet<NodeId> {
    tasks.iter().filter_map(|task| task.node).collect()
}

pub(crate) fn has_opened_port(task: &Task) -> bool {
    task.status.listeners.as_ref().is_some_and(|it| !it.open.is_empty())
}

fn slot_of(service: &Service, task: &Task) -> (u32, Option<NodeId>) {
    (task.slot, task.node.filter(|_| !service.spec.mode.has_slots()))
}

/// Returns `true` if the allocator or the scheduler has said why a task waits.
pub(crate) fn is_refused(task: &Task) -> bool {
    task.is_live() && task.status.state <= TaskState::Pending && !task.status.err.is_empty()
}
