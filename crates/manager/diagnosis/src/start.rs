//! Tasks that have a node, and are not ready yet.

use std::time::Duration;

use engine_json::Finding;
use model::{ErrorDetail, NodeState, Task, TaskState, Timestamp};
use orchestrator::DelayedStart;
use problem::{Detected, Kind, Remedy};

use crate::conditions::Conditions;
use crate::listener::listen_help;
use crate::replicas::Replicas;
use crate::update::waiting_reason;

/// The time for one step of a start, such as the pull of an image.
const STEP_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const NODE_HELP: &str = "check that node's daemon and network";
const DEPENDENCY_HELP: &str =
    "`drover service ls` shows the state of those services; this one then starts by itself";

pub(crate) fn examine(replicas: &Replicas<'_>, now: Timestamp, found: &mut Conditions) {
    found.add(stalled(replicas, now));
    found.add(without_directory(replicas, now));
    found.note(|| {
        let starts = orchestrator::delayed_starts(replicas.view, replicas.service.id);
        let blockers = waiting_reason(replicas.view, replicas.service, now);
        replicas
            .live()
            .filter_map(move |task| step(replicas, task, blockers.as_deref(), starts.get(&task.id), now))
    });
}

/// Describes what a live task waits for.
fn step(
    replicas: &Replicas<'_>,
    task: &Task,
    blockers: Option<&str>,
    start: Option<&DelayedStart>,
    now: Timestamp,
) -> Option<Finding> {
    let (node, err) = (replicas.node_name(task), &task.status.err);
    let node_state = replicas.node(task).map(|node| node.status.state);
    let say = |reason: String, help: &str| Some(replicas.finding(task, &reason, help));
    if task.is_job && node_state == Some(NodeState::Down) {
        return say(
            format!("{node} is down, so its result is unknown; it is given up after 60 s"),
            NODE_HELP,
        );
    }
    match task.status.state {
        TaskState::Pending | TaskState::Ready if err.is_empty() && blockers.is_some() => {
            say(format!("it {}", blockers?), DEPENDENCY_HELP)
        }
        TaskState::Assigned | TaskState::Accepted | TaskState::Preparing
            if node_state != Some(NodeState::Ready) =>
        {
            say(format!("{node} is not ready"), NODE_HELP)
        }
        // The node says what it waits for.
        TaskState::Accepted | TaskState::Preparing | TaskState::Ready if !err.is_empty() => {
            say(format!("on {node}, it {err}"), "")
        }
        TaskState::Assigned | TaskState::Accepted => say(format!("{node} has not accepted it yet"), ""),
        TaskState::Preparing => say(format!("{node} pulls its image and creates its container"), ""),
        TaskState::Ready => say(start_reason(replicas, task, start, now), ""),
        TaskState::Starting => say(
            format!("it was started on {node}, and its health check has not succeeded yet"),
            &format!(
                "on {node}, `drover inspect` of its container shows the results of the check under State.Health"
            ),
        ),
        TaskState::Running if task.is_awaiting_ports() => say(
            format!("it runs on {node}, and gets no traffic until it listens on {}", task.awaited_ports()),
            &listen_help(&replicas.service.spec, &task.awaited_ports()),
        ),
        TaskState::New
        | TaskState::Pending
        | TaskState::Running
        | TaskState::Complete
        | TaskState::Shutdown
        | TaskState::Failed
        | TaskState::Rejected
        | TaskState::Remove
        | TaskState::Orphaned => None,
    }
}

/// Returns the time at which a prepared task starts.
fn start_reason(
    replicas: &Replicas<'_>,
    task: &Task,
    start: Option<&DelayedStart>,
    now: Timestamp,
) -> String {
    if task.is_job
        && let Some(dependency) = orchestrator::interrupted_dependency(replicas.view, replicas.service)
    {
        return format!("it waits until {} runs again", dependency.spec.name);
    }
    match start {
        Some(DelayedStart::At(start)) if *start > now => {
            format!("it starts in {} s", start.duration_since(now).as_secs() + 1)
        }
        Some(DelayedStart::After(old)) => {
            let node = replicas.view.task(*old).and_then(|old| replicas.view.node(old.node?));
            let node = node.map_or_else(|| "its node".to_owned(), |node| node.name());
            format!("it starts once the one before it has stopped on {node}")
        }
        Some(DelayedStart::At(_)) | None => "it is about to start".into(),
    }
}

fn missing_directory(task: &Task) -> Option<&str> {
    let Some(ErrorDetail::MissingDirectoryData { path }) = task.status.err.detail() else { return None };
    Some(path)
}

/// Returns the problem of tasks that wait because their node does not find the data of a host directory.
fn without_directory(replicas: &Replicas<'_>, now: Timestamp) -> Option<Detected> {
    let tasks: Vec<&Task> = replicas.live().filter(|task| missing_directory(task).is_some()).collect();
    let first = tasks.first()?;
    let (path, node) = (missing_directory(first)?, replicas.node(first)?);
    let name = node.name();
    let cause = format!("directory {path} on {name} lacks the data that the replica had there");
    let mut text =
        format!("mount its disk on {name}, or put its files back; the replica then starts by itself");
    if let Some(advice) = crate::backup::restore_advice(replicas.view, path, node.id, now) {
        text += &format!(". If they are lost, {advice}");
    }
    text += &format!(". `volume bind --force` to {name} accepts the directory as it is");
    let mut remedy = Remedy::advice(text);
    remedy.risk = Some("binding the directory by force would start the replica without its data".to_owned());
    let problem = replicas.problem(Kind::VolumeUnavailable, replicas.severity(&tasks), cause, remedy);
    Some(problem.evidence([replicas.affected(&tasks)]))
}

/// Returns the problem of tasks that do not advance on their nodes. Once they are started, their health check decides.
fn stalled(replicas: &Replicas<'_>, now: Timestamp) -> Option<Detected> {
    let is_stalled = |task: &&Task| {
        (TaskState::Assigned..task.desired_state.min(TaskState::Starting)).contains(&task.status.state)
            && now.duration_since(task.meta.updated_at) >= STEP_TIMEOUT
            && missing_directory(task).is_none()
    };
    let tasks: Vec<&Task> = replicas.live().filter(is_stalled).collect();
    let first = tasks.first()?;
    let (node, state, error) = (replicas.node_name(first), first.status.state.as_str(), &first.status.err);
    let cause =
        format!("a task has been {state} on {node} for more than {} minutes", STEP_TIMEOUT.as_secs() / 60);
    let remedy =
        Remedy::advice(format!("check the log of the daemon on {node}, and its connection to the registry"));
    let problem = replicas.problem(Kind::StartStalled, replicas.severity(&tasks), cause, remedy);
    Some(
        problem
            .evidence([replicas.affected(&tasks)])
            .evidence((!error.is_empty()).then(|| format!("it {error}"))),
    )
}
