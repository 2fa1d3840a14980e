//! `swarm import finish`

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use client::{Context, Route};
use engine_json::import::{Dockerd, Location};
use serde_json::Value;
use swarm_import::task::{Task, TaskState};
use swarm_import::view::View;
use swarm_import::{Options, Plan, is_job};

pub use crate::source::SourceArguments as Arguments;
use crate::source::{Source, get, items};
use crate::transfer::monitor::{MONITOR_PERIOD, is_failing};
use crate::transfer::observation::ServiceState;
use crate::transfer::report;
use crate::{plan, record};

const HANDOVER: [&str; 4] = [
    "Mounts of /var/lib/docker show Docker's old logs and volumes until daemon.json has \"docker-paths\": \"drover\".",
    "Until Drover serves Docker's socket, `docker build` stores images in dockerd, where deployments do not find them.",
    "Finally, hand over the socket on each host. This stops the standalone containers of Docker:",
    "  systemctl disable --now docker.socket docker.service && systemctl restart drover",
];

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let source = Source::open(&arguments).await?;
    let plan = plan::load(context, &source.read().await?, Options::default()).await?;
    let in_swarm = get(source.require_docker()?, Route::new("/services")).await?;
    let mut unfinished = unswitched_services(context, &in_swarm, &plan).await?;
    unfinished.extend(failing_services(context, &in_swarm).await?);
    for node in &plan.nodes {
        let host = &node.hostname;
        match &node.dockerd {
            Some(dockerd) => report_docker_objects(context, host, dockerd, &mut unfinished),
            None => report(
                context,
                &format!("{host}: not checked, since it is not in both clusters or does not answer"),
            ),
        }
    }
    ensure!(unfinished.is_empty(), "the import is not finished:\n  {}", unfinished.join("\n  "));
    report(context, "Swarm runs no services.");
    report(
        context,
        "Run `docker swarm leave` on each worker, then `docker swarm leave --force` on each manager.",
    );
    report(context, "After that, no group can be reverted.");
    HANDOVER.iter().for_each(|line| report(context, line));
    Ok(())
}

async fn unswitched_services(context: &mut Context, in_swarm: &Value, plan: &Plan) -> Result<Vec<String>> {
    let in_drover = get(&context.engine, Route::new("/services")).await?;
    let mut unswitched = Vec::new();
    for group in &plan.groups {
        for service in &group.services {
            let name = &service.name;
            let find = |list| {
                items(list)
                    .iter()
                    .map(|found| found.object_view().spec().json())
                    .find(|spec| spec.spec_view().name() == *name)
            };
            let is_stopped = find(in_swarm).is_none_or(|spec| record::is_stopped(spec) || is_job(spec));
            match find(&in_drover) {
                Some(spec) if is_stopped && service.is_origin_of(spec) => {}
                _ if service.is_skipped => {
                    report(context, &format!("{name}: the job has ended, and is not imported"))
                }
                Some(spec) if !service.is_origin_of(spec) => {
                    unswitched.push(format!("{name} is not switched, and {}", service.name_conflict()))
                }
                None if find(in_swarm).is_some_and(record::is_stopped) => unswitched.push(format!(
                    "{name} runs in neither cluster: if it is not needed, run `docker service rm {name}`; \
                     otherwise `drover swarm import switch {}`",
                    group.name
                )),
                _ => unswitched.push(format!(
                    "{name} is not switched: run `drover swarm import switch {}`, or remove it from Swarm",
                    group.name
                )),
            }
        }
    }
    Ok(unswitched)
}

/// Finds the services that ran in Swarm, and may still need a revert.
async fn failing_services(context: &mut Context, in_swarm: &Value) -> Result<Vec<String>> {
    let before = observe_drover(context).await?;
    // A task in a crash loop runs for a part of the time.
    if before.values().flat_map(|state| &state.tasks).any(|task| task.status.state == TaskState::Failed) {
        report(context, "Checking that the tasks keep running");
        tokio::time::sleep(MONITOR_PERIOD).await;
    }
    let after = observe_drover(context).await?;
    let mut failing = Vec::new();
    for spec in items(in_swarm).iter().map(|service| service.object_view().spec().json()) {
        let name = spec.spec_view().name();
        if let (Some(record), Some(before), Some(after)) =
            (record::read(spec)?, before.get(name), after.get(name))
            && let Some(problem) = task_problem(before, after, record.running)
        {
            failing.push(format!(
                "{name}: {problem}: see `drover service ps {name}`, or run `drover swarm import revert {name}`"
            ));
        }
    }
    Ok(failing)
}

/// Returns the services of Drover with their tasks, by name.
async fn observe_drover(context: &Context) -> Result<BTreeMap<String, ServiceState>> {
    let mut tasks: BTreeMap<String, Vec<Task>> = BTreeMap::new();
    for task in context.engine.get::<Vec<Task>>(Route::new("/tasks")).await? {
        tasks.entry(task.service_id.clone()).or_default().push(task);
    }
    let mut states = BTreeMap::new();
    for service in context.engine.get::<Vec<Value>>(Route::new("/services")).await? {
        let object = service.object_view();
        let tasks = tasks.remove(object.id()).unwrap_or_default();
        states.insert(object.spec().name().to_owned(), ServiceState { service, tasks });
    }
    Ok(states)
}

/// Compares two observations with the tasks at the switch. The service may have fewer replicas or nodes by now.
fn task_problem(before: &ServiceState, after: &ServiceState, running_in_swarm: u64) -> Option<String> {
    let counts = after.counts();
    let expected = running_in_swarm.min(record::replicas(after.spec()).unwrap_or(counts.assigned.max(1)));
    if counts.ready < expected {
        return Some(format!("only {} of {expected} tasks run in Drover", counts.ready));
    }
    is_failing(before, after, expected).then(|| "its tasks fail in Drover".into())
}

fn report_docker_objects(context: &mut Context, host: &str, dockerd: &Dockerd, unfinished: &mut Vec<String>) {
    for container in dockerd.containers.iter().filter(|container| container.started) {
        match container.service_id.is_empty() {
            true => {
                report(context, &format!("{host}: standalone container {} runs in Docker", container.name))
            }
            false => unfinished.push(format!("{host}: task {} runs in Swarm", container.name)),
        }
    }
    for volume in &dockerd.volumes {
        let name = &volume.name;
        match volume.location {
            Location::Drover | Location::External => {}
            Location::Docker => report(context, &format!("{host}: volume {name} is left in Docker")),
            Location::Blocked => report(context, &format!("{host}: volume {name}: {}", volume.reason)),
            Location::Moving => unfinished.push(format!("{host}: the move of volume {name} has not ended")),
        }
    }
    let root = &dockerd.data_root;
    report(
        context,
        &format!("{host}: if you remove Docker, keep {root}/drover: Drover may store its data there"),
    );
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::response::decode;

    #[test]
    fn service_that_ran_in_swarm_has_to_keep_running() {
        for (replicas, in_swarm, before, after, passes) in [
            (Some(1), 1, "failed", "failed ready", false),
            (Some(1), 1, "failed running", "failed failed running", false),
            (Some(2), 2, "running pending", "running pending", false),
            (None, 1, "rejected", "rejected", false),
            (Some(1), 1, "failed running", "failed running", true),
            (Some(1), 1, "complete", "complete", true),
            (Some(1), 0, "failed", "failed failed", true),
            (Some(0), 1, "failed", "failed", true),
            (None, 2, "running", "running", true),
        ] {
            let mode = replicas.map_or(json!({"Global": {}}), |it| json!({"Replicated": {"Replicas": it}}));
            let spec = json!({"Mode": mode, "TaskTemplate": {"RestartPolicy": {"Condition": "on-failure"}}});
            let task = |(id, state): (usize, &str)| json!({"ID": id.to_string(), "NodeID": "a", "Status": {"State": state}});
            let [old, new] = [before, after].map(|states| ServiceState {
                service: json!({"Spec": spec}),
                tasks: states.split(' ').enumerate().map(task).map(decode).collect(),
            });

            assert_eq!(task_problem(&old, &new, in_swarm).is_none(), passes, "{before}, {after}");
        }
    }
}
