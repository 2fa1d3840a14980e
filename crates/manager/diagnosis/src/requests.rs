//! Requests that fail or are slow, from the reports of proxies and the verdicts of updates, and load beyond an autoscaler's maximum.

mod failures;
mod slow;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use model::{NodeId, ServiceId, Task, TaskId, VerdictState};
use problem::latency::LOG_DELAY;
use problem::node_report::Reports;
use problem::{Detected, Kind, Problem, Remedy, Severity};
use store::View;

use crate::migration::UndoneMigration;
use crate::network::route::is_stopped;
use crate::replicas::Replicas;
use crate::rollback::{self, regression};
use crate::{Input, change};
use failures::Failures;

/// Longer than nodes take to report a full queue, which replaces this problem.
const SATURATION_DELAY: Duration = Duration::from_secs(20);
/// The problems that explain why replicas give no response.
const EXPLANATIONS: [Kind; 5] =
    [Kind::ContainerPaused, Kind::CrashLoop, Kind::OutOfMemory, Kind::Overloaded, Kind::TunnelFailed];

/// What the leader knows about traffic beside the reports of nodes.
#[derive(Debug, Clone, Default)]
pub struct Traffic {
    /// The last lines of the [`tasks_with_failing_requests`].
    pub logs: BTreeMap<TaskId, Vec<String>>,
    /// The services whose load needs more replicas than their maximum, with that load in words.
    pub saturated: BTreeMap<ServiceId, String>,
}

pub(crate) static NO_TRAFFIC: Traffic = Traffic { logs: BTreeMap::new(), saturated: BTreeMap::new() };

/// Returns the task whose log is quoted for each service whose requests fail, with its node.
pub fn tasks_with_failing_requests(view: &View, reports: &Reports) -> BTreeMap<TaskId, NodeId> {
    let all = Failures::all(view, reports);
    all.iter().filter_map(|it| it.example()).filter_map(|task| Some((task.id, task.node?))).collect()
}

/// Returns the problem that the verdict of an update shows, which may rest on probes alone.
pub(crate) fn problem(replicas: &Replicas<'_>) -> Option<Detected> {
    let service = replicas.service;
    // The paused update is a problem of its own, and the proxies report whether visitors are affected.
    let is_previous = |task: &Task| task.is_ready() && task.spec_version != service.spec_version;
    if replicas.is_update_paused() && replicas.live().any(is_previous) {
        return None;
    }
    let verdict = service
        .request_check
        .of_version(service.spec_version)
        .filter(|it| it.is_failing && !is_stopped(service))?;
    if UndoneMigration::in_stack_of(replicas.view, service).is_some() {
        return None;
    }
    let verdict = regression(replicas).unwrap_or(verdict);
    let (revision, counts) = (verdict.revision, verdict.new.compared_with(verdict.old));
    let (severity, cause, remedy) = match verdict.state == VerdictState::Worse {
        true => (
            Severity::Critical,
            format!("revision {revision} answers worse: {counts}"),
            rollback::remedy(replicas, "deploy a fix"),
        ),
        false => (
            Severity::Warning,
            format!("requests fail after the update to revision {revision}: {counts}"),
            rollback::remedy(replicas, "unless its log names a service that has failed, deploy a fix"),
        ),
    };
    Some(replicas.problem(Kind::RequestsFailing, severity, cause, remedy))
}

/// Adds what proxies and the autoscaler observe to the other problems, so that one cause has one problem.
pub(crate) fn merge(input: &Input<'_>, found: &mut Vec<Detected>) {
    for failures in Failures::all(input.view, input.reports) {
        let mut detected = reported(&failures, input.traffic);
        if let Some(index) = found.iter().position(|it| it.problem.id == detected.problem.id) {
            let of_verdict = found.remove(index).problem;
            detected.problem.severity = detected.problem.severity.min(of_verdict.severity);
            detected.problem.evidence.push(of_verdict.cause);
        }
        let id = failures.replicas.service.id.to_string();
        found.retain(|it| !(it.problem.is(Kind::RouteWithoutBackend) && it.problem.object.id == id));
        match found.iter_mut().find(|it| concerns(&it.problem, &id) && explains(&it.problem, &failures)) {
            Some(cause) => cause.problem.severity = cause.problem.severity.min(detected.problem.severity),
            None => found.push(detected),
        }
    }
    slow::merge(input, found);
    for (service, load) in &input.traffic.saturated {
        let id = service.to_string();
        let mut others = found.iter().map(|it| &it.problem).filter(|it| concerns(it, &id));
        if !others
            .any(|it| it.is(Kind::RequestsFailing) || it.is(Kind::Overloaded) || it.is(Kind::Unschedulable))
        {
            found.extend(saturated(input.view, *service, load));
        }
    }
}

/// Returns the note on published TCP ports whose requests no proxy reads.
pub(crate) fn unobserved(spec: &model::ServiceSpec) -> Option<String> {
    let is_plain =
        |target| spec.labels.extensions().port(target).forwarding_mode == model::ForwardingMode::Bytes;
    let ports = spec.endpoint.ingress_ports().filter(|it| it.protocol == model::Protocol::Tcp);
    let targets: std::collections::BTreeSet<u16> =
        ports.map(|it| it.target).filter(|it| is_plain(*it)).collect();
    let first = targets.first()?;
    let all = problem::name_some(targets.iter().map(ToString::to_string));
    Some(format!(
        "Requests through the published TCP port with the target {all} are not observed. If they are HTTP, set \
         the label drover.port.{first}.app_protocol=http."
    ))
}

fn concerns(problem: &Problem, service: &str) -> bool {
    problem.objects().any(|object| object.id == service)
}

fn explains(other: &Problem, failures: &Failures<'_>) -> bool {
    let prevents_responses = other.blocks_requests() || EXPLANATIONS.into_iter().any(|kind| other.is(kind));
    other.is(Kind::Unhealthy)
        || (prevents_responses && !failures.are_responses())
        || (other.severity == Severity::Critical && !failures.replicas.live().any(Task::is_ready))
}

/// Returns the change that the failures have followed, and their remedy.
fn attribution(failures: &Failures<'_>) -> (Option<String>, Remedy) {
    let replicas = &failures.replicas;
    // Rejections depend on the load, and neither on the data nor on the version.
    if !failures.are_rejections() {
        if let Some(undone) = UndoneMigration::in_stack_of(replicas.view, replicas.service) {
            return (Some(undone.change()), undone.remedy());
        }
        // The check of an update has compared the versions.
        if let Some(verdict) = regression(replicas)
            && (verdict.state == VerdictState::Worse || verdict.version != replicas.service.spec_version)
        {
            let change = change::describe_revision(replicas, verdict.revision);
            return (Some(change), rollback::remedy(replicas, "deploy a fix"));
        }
    }
    (change::before(replicas, failures.since()), Remedy::advice(failures.advice()))
}

fn reported(failures: &Failures<'_>, traffic: &Traffic) -> Detected {
    let replicas = &failures.replicas;
    let (change, remedy) = attribution(failures);
    let since = change.map(|change| format!(" since {change}")).unwrap_or_default();
    let cause = format!("requests fail{since}: {}", failures.cause());
    let mut lines = Vec::new();
    if let Some(task) = failures.example()
        && let Some(log) = traffic.logs.get(&task.id)
    {
        let mask = replicas.view.secret_mask(task);
        lines.extend(log.iter().map(|line| mask.apply(line)));
    }
    lines.dedup();
    replicas
        .problem(Kind::RequestsFailing, failures.severity(), cause, remedy)
        .since(failures.since())
        .evidence(failures.evidence())
        .evidence(traffic.saturated.get(&replicas.service.id))
        .output(lines)
        .reported_by(failures.reports.keys().copied())
        .delay(LOG_DELAY)
}

fn saturated(view: &View, service: ServiceId, load: &str) -> Option<Detected> {
    let replicas = Replicas::of(view, view.service(service)?);
    let cause = format!(
        "the autoscaler is at its maximum of {}, and the load needs more replicas",
        reached_maximum(&replicas)?
    );
    let remedy = Remedy::advice("raise the maximum of --autoscale, or the target if a replica can take more");
    Some(
        replicas
            .problem(Kind::Overloaded, Severity::Warning, cause, remedy)
            .evidence([load])
            .delay(SATURATION_DELAY),
    )
}

fn reached_maximum(replicas: &Replicas<'_>) -> Option<u64> {
    let spec = &replicas.service.spec;
    spec.autoscale_bounds().map(|bounds| bounds.max).filter(|max| spec.replicas() >= Some(*max))
}
