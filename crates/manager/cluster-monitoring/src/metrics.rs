//! Metrics of the cluster for Prometheus.

use std::collections::BTreeMap;

use consensus::Status;
use model::{Mode, STACK_LABEL, Service, TaskState};
use prometheus_text::{Encoder, LabelSet, MetricType};
use store::View;

use crate::StateHistory;

/// Writes the metrics of the cluster, as this manager knows it.
pub fn write_metrics(encoder: &mut Encoder, view: &View, status: &Status, history: &StateHistory) {
    write_raft(encoder, status);
    write_planning(encoder, view);
    write_nodes(encoder, view);
    write_tasks(encoder, view);
    write_certificates(encoder, view);
    write_services(encoder, view, history);
}

fn write_raft(encoder: &mut Encoder, status: &Status) {
    let leads = u8::from(status.is_leader());
    encoder.single("drover_raft_is_leader", MetricType::Gauge, "Whether this manager is the leader.", leads);
    encoder.single("drover_raft_term", MetricType::Gauge, "The Raft term.", status.term);
    let help = "The index of the last applied log entry.";
    encoder.single("drover_raft_applied_index", MetricType::Gauge, help, status.applied);
    encoder.single(
        "drover_raft_members",
        MetricType::Gauge,
        "The members of the Raft group.",
        status.members.len(),
    );
    let help = "Time until a change is committed and applied.";
    let mut family = encoder.family("drover_raft_proposal_duration_seconds", MetricType::Histogram, help);
    consensus::PROPOSAL_DURATION.write(&mut family, &LabelSet::default());
}

fn write_planning(encoder: &mut Encoder, view: &View) {
    let help = "Time of the leader for planning the tasks after a change.";
    let mut family = encoder.family("drover_scheduler_duration_seconds", MetricType::Histogram, help);
    leader::PLANNING_DURATION.write(&mut family, &LabelSet::default());
    let help = "Tasks that wait for a suitable node.";
    encoder.single("drover_scheduler_pending_tasks", MetricType::Gauge, help, view.pending_task_count());
}

fn write_nodes(encoder: &mut Encoder, view: &View) {
    let mut family = encoder.family("drover_node_up", MetricType::Gauge, "Whether a node sends heartbeats.");
    let mut by_name: BTreeMap<String, Vec<&model::Node>> = BTreeMap::new();
    view.nodes().for_each(|node| by_name.entry(node.name()).or_default().push(node));
    // The former entry of a host that has joined again would repeat its series, or report it as down.
    let is_former =
        |node: &model::Node| by_name[&node.name()].iter().any(|other| node.has_rejoined_as(other));
    for node in view.nodes().filter(|node| !is_former(node)) {
        let labels = LabelSet::default()
            .with("node", &node.name())
            .with("role", node.role.as_str())
            .with("availability", node.spec.availability.as_str());
        family.sample(&labels, u8::from(node.status.state == model::NodeState::Ready));
    }
}

fn write_tasks(encoder: &mut Encoder, view: &View) {
    let mut counts: BTreeMap<TaskState, u64> = TaskState::ALL.into_iter().map(|state| (state, 0)).collect();
    for task in view.tasks() {
        *counts.entry(task.status.state).or_default() += 1;
    }
    let mut family =
        encoder.family("drover_tasks", MetricType::Gauge, "Tasks by state, including ended ones.");
    for (state, count) in counts {
        family.sample_with(&LabelSet::default(), &[("state", state.as_str())], count);
    }
}

fn write_certificates(encoder: &mut Encoder, view: &View) {
    let help = "The end of the validity of the certificate of a host with an HTTPS route; 0 if it has none.";
    let mut family =
        encoder.family("drover_route_certificate_expiry_timestamp_seconds", MetricType::Gauge, help);
    for (host, end) in control::certificate_expiries(view) {
        family.sample_with(
            &LabelSet::default(),
            &[("host", host.as_str())],
            end.unwrap_or_default().0 / 1_000_000_000,
        );
    }
}

fn write_services(encoder: &mut Encoder, view: &View, history: &StateHistory) {
    let services: Vec<(&Service, LabelSet)> =
        view.services().map(|service| (&**service, label_set(service))).collect();
    let help = "The number of tasks that a service should have.";
    let mut family = encoder.family("drover_service_replicas_desired", MetricType::Gauge, help);
    for (service, labels) in &services {
        family.sample(labels, desired(view, service));
    }
    let help =
        "The number of running tasks of a service that are not unhealthy, restarting or being stopped.";
    let mut family = encoder.family("drover_service_replicas_running", MetricType::Gauge, help);
    for (service, labels) in &services {
        let tasks = view.tasks_of_service(service.id);
        let running = tasks.filter(|task| task.is_in_service() && !task.desired_state.is_stop());
        family.sample(labels, running.count());
    }
    let help = "The state of the last update or rollback of a service.";
    let mut family = encoder.family("drover_service_update_state", MetricType::Gauge, help);
    for (service, labels) in &services {
        if let Some(update) = &service.reported_update_status() {
            let state = engine_json::UpdateStatus::from(update).state;
            family.sample_with(labels, &[("state", &state)], 1);
        }
    }
    let restarts = history.restarts();
    let help = "Tasks that have ended without a request, as far as this manager has seen it.";
    let mut family = encoder.family("drover_service_restarts_total", MetricType::Counter, help);
    for (service, labels) in &services {
        family.sample(labels, restarts.get(&service.id).copied().unwrap_or(0));
    }
    crate::job_metrics::write(encoder, &services);
}

/// Returns the number of replicas, or of tasks that should run for a global service or a job.
fn desired(view: &View, service: &Service) -> u64 {
    let current = || view.tasks_of_service(service.id).filter(|task| service.is_current_task(task));
    let unfinished = || current().filter(|task| task.is_live()).count() as u64;
    match service.spec.mode {
        _ if service.spec.schedule().is_some() => unfinished(),
        Mode::Replicated { replicas } => replicas,
        Mode::ReplicatedJob { max_concurrent, total_completions } => {
            let completed = current().filter(|task| task.is_completed()).count() as u64;
            total_completions.saturating_sub(completed).min(max_concurrent)
        }
        Mode::GlobalJob => unfinished(),
        Mode::Global => {
            let tasks = view.tasks_of_service(service.id);
            tasks.filter(|task| task.is_live() || task.is_completed()).count() as u64
        }
    }
}

fn label_set(service: &Service) -> LabelSet {
    let stack = service.spec.labels.get(STACK_LABEL).map_or("", String::as_str);
    LabelSet::default().with("service", &service.spec.name).with("stack", stack)
}
