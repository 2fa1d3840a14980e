//! Services that behave differently although their spec stays the same, and those that Drover can replace.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::service::{has_ended, is_job};
use crate::task::{Task, TaskState};
use crate::view::{View, text};
use crate::{Cluster, Level, Risk, Service};

const PROXY_SUBNET_HINT: &str = "Drover's routes connect from 198.18.0.0/16, but many applications accept \
    X-Forwarded-* only from private addresses: run 'drover swarm update --proxy-subnet 10.254.0.0/16'";

/// The last part of the name of an image, and what replaces it.
const REPLACEMENTS: [(&str, &str); 2] = [
    (
        "traefik",
        "Drover can serve the routes of Traefik's labels: after the switch, remove this service from both clusters, \
         then run 'drover swarm update --traefik-labels', and 'drover service update --force' for the services with \
         such labels",
    ),
    (
        "swarm-cronjob",
        "it starts only the jobs of the cluster in which it runs. Drover can schedule them instead: run 'drover swarm \
         update --cronjob-labels', switch the jobs, and remove this service from both clusters",
    ),
];

/// Returns the last part of the name of an image.
pub(crate) fn program(image: &str) -> Option<&str> {
    image.rsplit('/').next().and_then(|name| name.split([':', '@']).next())
}

pub(crate) fn is_cronjob(spec: &Value) -> bool {
    spec.spec_view().labels()["swarm.cronjob.schedule"].is_string()
}

pub(crate) fn check(source: &Value, tasks: &[&Task], cluster: &Cluster, service: &mut Service) {
    let Service { spec, findings, image, .. } = service;
    let is_true =
        |value: &Value| value.as_str().and_then(|text| format::boolean::parse(text).ok()) == Some(true);
    let is_enabled =
        |setting: &label::Label| is_true(&cluster.settings.object_view().spec().labels()[setting.name]);
    let program = program(image);
    if let Some((_, hint)) = REPLACEMENTS.iter().find(|(name, _)| program == Some(name)) {
        findings.add(Level::Hint, hint);
    }
    let has_proxy_subnet =
        cluster.settings.object_view().spec().labels()[label::PROXY_SUBNET.name].is_string();
    let gets_routes =
        is_true(&spec.spec_view().labels()["traefik.enable"]) && is_enabled(&label::TRAEFIK_LABELS);
    if gets_routes {
        findings.add(Level::Changed, "Labels: those of Traefik become routes");
    }
    if !has_proxy_subnet && (gets_routes || program == Some("traefik")) {
        findings.add(Level::Hint, PROXY_SUBNET_HINT);
    }
    if is_cronjob(spec) && is_enabled(&label::CRONJOB_LABELS) {
        findings.add(
            Level::Changed,
            "Mode: the labels of swarm-cronjob make it a scheduled job, without update settings",
        );
    } else if is_cronjob(spec) {
        let message = "its schedule needs swarm-cronjob in Drover, or 'drover swarm update --cronjob-labels' before the \
                       switch. Without that setting, it also runs once at the switch unless it has 0 replicas";
        findings
            .add(if replicas(spec) == Some(0) { Level::Warning } else { Level::Risk(Risk::Rerun) }, message);
    } else if is_job(spec) {
        findings.add(Level::Warning, "the job runs again from its start");
    } else if has_exited_replica(spec, tasks) {
        let message =
            "its tasks start again, also those that have exited: remove the service, or scale it to 0";
        findings.add(Level::Risk(Risk::Rerun), message);
    } else if spec.spec_view().task_template().restart_policy().condition() == "none"
        && replicas(spec) != Some(0)
    {
        findings.add(Level::Warning, "its running tasks start again, despite the restart condition none");
    }
    if spec
        .spec_view()
        .task_template()
        .container_spec()
        .hosts()
        .iter()
        .any(|host| text(host).contains("host-gateway"))
    {
        let message = "TaskTemplate.ContainerSpec.Hosts: host-gateway is no longer the address of docker0, unless the \
                       daemons have --host-gateway-ip: check the addresses on which programs of the host listen";
        findings.add(Level::Warning, message);
    }
    let labels =
        spec.spec_view().labels().as_object().into_iter().flatten().chain(
            spec.spec_view().task_template().container_spec().labels().as_object().into_iter().flatten(),
        );
    for (name, _) in labels.filter(|(name, _)| label::find(name).is_some()) {
        findings.add(Level::Warning, &format!("the label {name} has no effect in Swarm, but in Drover"));
    }
    if let state @ ("updating" | "paused" | "rollback_started" | "rollback_paused") =
        source.object_view().update_status().state()
    {
        let message = format!(
            "its update is unfinished ({state}): all tasks start with the newest spec, which may be broken; \
             complete the update, or roll it back"
        );
        findings.add(Level::Risk(Risk::UnfinishedUpdate), &message);
    }
}

/// Returns the number of replicas of a replicated service.
fn replicas(spec: &Value) -> Option<u64> {
    spec.spec_view()
        .mode()
        .replicated()
        .json()
        .is_object()
        .then(|| spec.spec_view().mode().replicated().replicas().unwrap_or(0))
}

/// Returns `true` if the restart policy has left a task that has exited without a replacement.
fn has_exited_replica(spec: &Value, tasks: &[&Task]) -> bool {
    let may_give_up =
        matches!(spec.spec_view().task_template().restart_policy().condition(), "none" | "on-failure")
            || spec.spec_view().task_template().restart_policy().max_attempts() > 0;
    let is_global = spec.spec_view().mode().global().is_object();
    let key = |task: &Task| if is_global { task.node().to_owned() } else { task.slot.to_string() };
    let tasks = || tasks.iter().filter(|task| task.desired_state != TaskState::Remove);
    let active: BTreeSet<String> = tasks().filter(|task| !has_ended(task)).copied().map(key).collect();
    let mut exited =
        tasks().filter(|task| matches!(task.status.state, TaskState::Complete | TaskState::Failed));
    // Slots that were scaled down may keep their history.
    may_give_up
        && replicas(spec).is_none_or(|count| count > active.len() as u64)
        && exited.any(|task| !active.contains(&key(task)))
}
