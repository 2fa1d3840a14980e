//! The tasks that a drain waits for.

use std::sync::Arc;

use model::{DrainMode, Mode, Node, Task, TaskState};
use store::View;

/// Returns a line for each task that may run on the node, with the reason why it has not ended.
pub(super) fn awaited_tasks(view: &View, node: &Node) -> Vec<String> {
    // The end of an orphaned task is never reported. Its node removes it when it returns.
    let tasks = view
        .tasks_on_node(node.id)
        .filter(|task| task.may_be_running() && task.status.state != TaskState::Orphaned);
    let mut lines: Vec<_> =
        tasks.map(|task| format!("{}: {}", name(view, task), reason(view, node, task))).collect();
    lines.sort();
    lines
}

fn name(view: &View, task: &Task) -> String {
    match (view.template(task.template_id()), task.slot) {
        (None, _) => format!("task {}", task.id),
        (Some(template), 0) => template.service_name.to_string(),
        (Some(template), slot) => format!("{}.{slot}", template.service_name),
    }
}

fn reason(view: &View, node: &Node, task: &Task) -> String {
    let mode = view
        .service(task.service)
        .filter(|_| !task.desired_state.is_stop())
        .map(|service| &service.spec.mode);
    match (mode, node.drain_mode) {
        (Some(Mode::Replicated { .. }), _) => {
            let user = || {
                Some(format!("{} may still need it", orchestrator::users_of(view, task).next()?.spec.name))
            };
            let otherwise = if task.volumes.is_empty() {
                "it has not been replaced yet"
            } else {
                "replicas with data stop last"
            };
            replacement_status(view, task).or_else(user).unwrap_or_else(|| otherwise.to_owned())
        }
        (None, DrainMode::Graceful) if task.is_live() => "the one-off task is running".to_owned(),
        (None, _) | (Some(_), DrainMode::Immediate) => "it is stopping".to_owned(),
        (Some(Mode::ReplicatedJob { .. } | Mode::GlobalJob), DrainMode::Graceful) => {
            "the job is running".to_owned()
        }
        (Some(Mode::Global), DrainMode::Graceful) => "global services stop last".to_owned(),
    }
}

/// Describes the latest replacement of a task, with the latest error of any of them.
fn replacement_status(view: &View, task: &Task) -> Option<String> {
    let is_replacement = |other: &&Arc<Task>| other.meta.created_at > task.meta.created_at;
    let mut replacements: Vec<_> =
        view.tasks_of_slot(task.service, task.slot).filter(is_replacement).collect();
    replacements.sort_by_key(|other| other.meta.created_at);
    let place = |task: &Task| {
        task.node
            .and_then(|node| view.node(node))
            .map(|node| format!(" on {}", node.name()))
            .unwrap_or_default()
    };
    let latest = replacements.last()?;
    let with_error = replacements.iter().rfind(|other| !other.status.err.is_empty());
    Some(match with_error {
        _ if latest.is_awaiting_ports() => {
            format!("its replacement{} does not listen on {}", place(latest), latest.awaited_ports())
        }
        _ if latest.is_ready() => format!("its replacement is monitored{}", place(latest)),
        Some(failed) if failed.status.state.is_terminal() => {
            format!("a replacement{} has failed: {}", place(failed), failed.status.err)
        }
        Some(waiting) => format!("its replacement{} waits: {}", place(waiting), waiting.status.err),
        None if latest.status.state.is_terminal() => format!("a replacement{} has ended", place(latest)),
        None => format!("its replacement is starting{}", place(latest)),
    })
}

#[cfg(test)]
mod tests {
    use model::NodeId;
    use testkit::notation;

    use super::*;

    #[test]
    fn each_task_that_may_run_has_a_reason() {
        for (service, expected) in [
            ("web : 1→a shutdown to-shutdown, 1→b running made=9s", ""),
            ("web : 1→a orphaned to-shutdown", ""),
            ("web : 1→a running to-shutdown", "web.1: it is stopping"),
            (
                "web : 1→b failed to-shutdown err=old, 1→a running made=9s",
                "web.1: it has not been replaced yet",
            ),
            ("web : 1→a running, 1→b preparing made=9s", "web.1: its replacement is starting on b"),
            ("web : 1→a running, 1 pending made=9s err=full", "web.1: its replacement waits: full"),
            (
                "web : 1→a running, 1→b failed to-shutdown made=9s err=oom, 1→b ready made=1s",
                "web.1: a replacement on b has failed: oom",
            ),
            ("sums job=1/1 : 0→a running to-complete", "sums: the job is running"),
            (
                "db bind=/srv : 1→a running | sums job drover.depends_on=db : 0→b running to-complete made=99999s",
                "db.1: sums may still need it",
            ),
            ("logs global : 0→a running, 0→b running", "logs: global services stop last"),
        ] {
            let view = notation::parse(&format!("node a drain graceful | node b | {service}"));

            let lines = awaited_tasks(&view, view.node(NodeId::from_bits(notation::id_bits("a"))).unwrap());

            assert_eq!(lines.join("|"), expected, "{service}");
        }
    }
}
