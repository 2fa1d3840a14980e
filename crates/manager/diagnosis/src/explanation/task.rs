//! Reasons why the tasks of a slot do not run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{
    Mode, NodeState, PortSet, Protocol, Service, ServiceSpec, Task, TaskId, TaskState, TaskTemplateId,
    Timestamp,
};
use orchestrator::DelayedStart;
use store::View;

use crate::explanation::capacity::Deferrals;
use crate::explanation::{Finding, NodeFinding, finding, service_advice, waiting};

/// The time for which failures are reported after the task runs again. It equals the time for which they affect the
/// scheduling.
const FAILURE_REPORT_PERIOD: Duration = Duration::from_secs(5 * 60);

/// Inspects the tasks of a service.
pub(crate) struct TaskInspector<'a> {
    view: &'a View,
    service: &'a Service,
    now: Timestamp,
    /// The dependencies that the service waits for.
    waiting_reason: Option<String>,
    /// What each delayed task waits for.
    delayed_starts: BTreeMap<TaskId, DelayedStart>,
    deferrals: Deferrals<'a>,
    /// A cache of the nodes' reasons by spec and slot, since hundreds of tasks may wait for the same one. The slot is
    /// 0 unless volumes depend on it.
    refusals: RefCell<BTreeMap<(TaskTemplateId, u32), Vec<NodeFinding>>>,
}

impl<'a> TaskInspector<'a> {
    pub(crate) fn new(view: &'a View, service: &'a Service, now: Timestamp) -> Self {
        let delayed_starts = orchestrator::delayed_starts(view, service.id);
        let waiting_reason = waiting::waiting_reason(view, service, now);
        let deferrals = Deferrals::of(view, service);
        Self { view, service, now, deferrals, waiting_reason, delayed_starts, refusals: RefCell::default() }
    }

    /// Explains the tasks of one slot, which are ordered from the newest to the oldest.
    pub(crate) fn explain_slot(&self, tasks: &[&Arc<Task>]) -> Vec<Finding> {
        let live_tasks =
            tasks.iter().filter(|task| !task.desired_state.is_stop() && !task.status.state.is_terminal());
        let has_running_task = live_tasks.clone().any(|task| task.status.state == TaskState::Running);
        let mut findings = Vec::from_iter(self.failures(tasks, has_running_task));
        findings.extend(live_tasks.clone().filter_map(|task| self.waiting(task)));
        if live_tasks.count() == 0
            && let Some(last) = tasks.first()
        {
            findings.extend(self.not_restarted(last));
        }
        findings
    }

    /// Returns the finding for the tasks that still run after the autoscaler has removed them.
    pub(crate) fn extended_drains(&self) -> Option<Finding> {
        let tasks = || self.view.tasks_of_service(self.service.id).filter(|task| task.has_extended_drain());
        Some(Finding {
            since: tasks().map(|task| task.meta.updated_at).min()?,
            tasks: tasks().map(|task| self.name(task)).collect(),
            state: "draining",
            reason: "the autoscaler has removed it, and it stops after its last request".into(),
            help: String::new(),
            nodes: Vec::new(),
        })
    }

    /// Returns the reason why an active task is not ready yet.
    fn waiting(&self, task: &Task) -> Option<Finding> {
        let node = || task.node.and_then(|node| self.view.node(node));
        let name = || node().map_or_else(|| "its node".to_owned(), |node| node.name());
        let err = &task.status.err;
        let mut nodes = Vec::new();
        let (reason, help) = match task.status.state {
            _ if task.is_job && node().is_some_and(|node| node.status.state == NodeState::Down) => (
                format!("{} is down, so its result is unknown; it is given up after 60 s", name()),
                "check that node's daemon and network".into(),
            ),
            TaskState::Pending | TaskState::Ready if err.is_empty() && self.waiting_reason.is_some() => (
                format!("it {}", self.waiting_reason.as_deref().unwrap_or_default()),
                "`drover service ls` shows the state of those services; this one then starts by itself"
                    .into(),
            ),
            TaskState::New if err.is_empty() => ("it has no addresses yet".to_owned(), String::new()),
            TaskState::New if !self.deferrals.contains(task) => (
                err.to_string(),
                "scale down or remove what uses it, or name another network or port; the task then continues by itself"
                    .into(),
            ),
            TaskState::New | TaskState::Pending => {
                nodes = self.refusals(task);
                let reason = if err.is_empty() { "it waits for a node".to_owned() } else { err.to_string() };
                (reason, String::new())
            }
            TaskState::Assigned | TaskState::Accepted | TaskState::Preparing
                if node().is_none_or(|node| node.status.state != NodeState::Ready) =>
            {
                (format!("{} is not ready", name()), "check that node's daemon and network".into())
            }
            // The node says what it waits for.
            TaskState::Accepted | TaskState::Preparing | TaskState::Ready if !err.is_empty() => {
                (format!("on {}, it {err}", name()), String::new())
            }
            TaskState::Assigned | TaskState::Accepted => {
                (format!("{} has not accepted it yet", name()), String::new())
            }
            TaskState::Preparing => {
                (format!("{} pulls its image and creates its container", name()), String::new())
            }
            TaskState::Ready => (self.start_reason(task), String::new()),
            TaskState::Starting => (
                format!("it was started on {}, and its health check has not succeeded yet", name()),
                format!(
                    "on {}, `drover inspect` of its container shows the results of the check under State.Health",
                    name()
                ),
            ),
            TaskState::Running if task.is_awaiting_ports() => (
                format!(
                    "it runs on {}, and gets no traffic until it listens on {}",
                    name(),
                    task.awaited_ports()
                ),
                listen_help(&self.service.spec, &task.awaited_ports()),
            ),
            TaskState::Running
            | TaskState::Complete
            | TaskState::Shutdown
            | TaskState::Failed
            | TaskState::Rejected
            | TaskState::Remove
            | TaskState::Orphaned => return None,
        };
        let (tasks, state) = (vec![self.name(task)], task.status.state.as_str());
        Some(Finding { tasks, state, since: task.status.at, reason, help, nodes })
    }

    /// Returns the time at which a prepared task starts.
    fn start_reason(&self, task: &Task) -> String {
        if task.is_job
            && let Some(dependency) = orchestrator::interrupted_dependency(self.view, self.service)
        {
            return format!("it waits until {} runs again", dependency.spec.name);
        }
        match self.delayed_starts.get(&task.id) {
            Some(DelayedStart::At(start)) if *start > self.now => {
                format!("it starts in {} s", start.duration_since(self.now).as_secs() + 1)
            }
            Some(DelayedStart::After(old)) => {
                let node = self.view.task(*old).and_then(|old| self.view.node(old.node?));
                let node = node.map_or_else(|| "its node".to_owned(), |node| node.name());
                format!("it starts once the one before it has stopped on {node}")
            }
            Some(DelayedStart::At(_)) | None => "it is about to start".into(),
        }
    }

    fn refusals(&self, task: &Task) -> Vec<NodeFinding> {
        let mut refusals_by_spec = self.refusals.borrow_mut();
        let slot = if self.service.spec.binds_volumes() { task.slot } else { 0 };
        let refusals = refusals_by_spec
            .entry((task.template_id(), slot))
            .or_insert_with(|| finding::refusals(self.view, task.template_id(), slot, self.now));
        // A task of a global service can only run on its own node.
        refusals.iter().filter(|refusal| task.node.is_none_or(|node| node == refusal.node)).cloned().collect()
    }

    /// Returns the recent failures of the current version in the slot.
    fn failures(&self, tasks: &[&Arc<Task>], has_running_task: bool) -> Option<Finding> {
        let has_failed = |task: &&&Arc<Task>| {
            task.spec_version == self.service.spec_version
                && task.has_ended_unexpectedly()
                && task.status.state != TaskState::Complete
        };
        let failed: Vec<&Arc<Task>> = tasks.iter().filter(has_failed).copied().collect();
        let last = failed.first()?;
        if has_running_task && self.now.duration_since(last.status.at) > FAILURE_REPORT_PERIOD {
            return None;
        }
        let node = last.node.and_then(|node| self.view.node(node));
        let node = node.map_or_else(|| "a removed node".to_owned(), |node| node.name());
        // Managers below format version 4 do not count restarts.
        let count = failed.len().max(last.restarts.total as usize + 1);
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
        let cause = if last.status.err.is_empty() { &last.status.message } else { &last.status.err };
        let (state, help) =
            (last.status.state.as_str(), service_advice(self.view, last.end_cause()?, self.service, &node));
        let next = match self.delayed_starts.get(&last.id) {
            Some(DelayedStart::At(next)) if *next > self.now => {
                format!("; the next try is in {} s", next.duration_since(self.now).as_secs() + 1)
            }
            Some(DelayedStart::At(_) | DelayedStart::After(_)) | None => String::new(),
        };
        let reason = format!("{times}, last on {node}: {cause}{next}");
        let tasks = vec![self.name(last)];
        Some(Finding { tasks, state, since: last.status.at, reason, help, nodes: Vec::new() })
    }

    /// Returns the finding for a slot whose last task ended and will not be restarted.
    fn not_restarted(&self, last: &Task) -> Option<Finding> {
        let is_job = matches!(self.service.spec.mode, Mode::ReplicatedJob { .. } | Mode::GlobalJob);
        let has_ended = last.desired_state == TaskState::Shutdown && last.status.state.is_terminal();
        let is_expected_end =
            last.status.state == TaskState::Shutdown || (is_job && last.status.state == TaskState::Complete);
        if !has_ended || is_expected_end || self.service.spec.schedule().is_some() {
            return None;
        }
        let (reason, help) = match orchestrator::revision::is_abandoned(self.view, self.service) {
            true => {
                ("it ended, and its release was rolled back", "the next deployment runs it again".to_owned())
            }
            false => (
                "it ended, and by the service's restart policy it is not replaced",
                format!(
                    "drover service update --force {} starts it again; --restart-condition and --restart-max-attempts are the policy",
                    self.service.spec.name
                ),
            ),
        };
        Some(Finding {
            tasks: vec![self.name(last)],
            state: last.status.state.as_str(),
            since: last.status.at,
            reason: reason.into(),
            help,
            nodes: Vec::new(),
        })
    }

    fn name(&self, task: &Task) -> String {
        let service = &self.service.spec.name;
        let node = task.node.filter(|_| !self.service.spec.mode.has_slots());
        match node.and_then(|node| self.view.node(node)) {
            Some(node) => format!("{service}.{}", node.name()),
            None => format!("{service}.{}", task.slot),
        }
    }
}

/// Returns the remedies for a task that does not listen on these ports.
fn listen_help(spec: &ServiceSpec, awaited: &PortSet) -> String {
    let is_awaited = |port| awaited.iter().any(|it| it == port);
    let is_routed = spec.routes().iter().any(|route| is_awaited(route.port));
    let is_published =
        spec.endpoint.ports.iter().any(|port| port.protocol == Protocol::Tcp && is_awaited(port.target));
    let is_balanced = spec.labels.extensions().traffic.balanced_ports.iter().any(|port| is_awaited(*port));
    let settings = [
        (is_routed, "the port of the route (drover.route.port=PORT)"),
        (is_published, "the target of the published port"),
        (is_balanced, "--balance-requests"),
    ];
    let settings: Vec<_> =
        settings.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect();
    let other_port = match settings.is_empty() {
        true => String::new(),
        false => format!("If it listens on another port, correct {}. ", settings.join(" and ")),
    };
    format!(
        "drover service logs {} shows its output. {other_port}It must listen on 0.0.0.0, not on 127.0.0.1; if it is not \
         meant to listen there, a health check (--health-cmd) decides instead",
        spec.name
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_does_not_blame_a_udp_port() {
        let mut spec = testkit::notation::service("web publish=53:53").spec;
        spec.endpoint.ports[0].protocol = Protocol::Udp;

        let help = listen_help(&spec, &PortSet::from_iter([53]));

        assert!(!help.contains("published port"), "{help}");
    }

    #[test]
    fn help_names_the_setting_that_leads_to_the_closed_port() {
        let words =
            "web drover.route=http://a.test drover.route.port=80 publish=90:81 drover.balance_requests=82";
        let mut spec = testkit::notation::service(words).spec;
        spec.endpoint.route_format = Some(model::LabelFormat::Drover);

        for port in 80..=83 {
            let help = listen_help(&spec, &PortSet::from_iter([port]));

            let named =
                ["drover.route.port", "published port", "--balance-requests"].map(|text| help.contains(text));
            assert_eq!(named, [port == 80, port == 81, port == 82], "{help}");
        }
    }
}
