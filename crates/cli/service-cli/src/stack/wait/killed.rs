//! The warning of tasks that did not stop within their grace period.

use client::Context;
use engine_json::{Release, ReleaseAction, Task};
use format::escape;

use crate::service::converge::poll;
use crate::stack::stack_filter;

const EXIT_CODE_KILLED: i32 = 137;

/// Names one task of each service that a release has updated. The release has ended, so a failure to read is no error.
pub(super) async fn warn(context: &mut Context, release: &Release) {
    let updated = release.services.iter().filter(|service| service.action == ReleaseAction::Update);
    if updated.clone().next().is_none() {
        return;
    }
    let tasks = poll::tasks(context, stack_filter(&release.stack)).await.unwrap_or_default();
    let mut names = Vec::new();
    for service in updated {
        let own: Vec<&Task> = tasks.iter().filter(|task| task.service_id == service.id).collect();
        names.extend(killed_task(&service.name, &own));
    }
    let subject = match names.as_slice() {
        [] => return,
        [name] => format!("task {name} was"),
        several => format!("tasks {} were", several.join(", ")),
    };
    context.console.write_error_line(&escape::line(&format!(
        "WARNING: {subject} killed for ignoring the stop signal. If a shell starts the program, use `exec`; otherwise \
         handle the signal, set `init: true`, or raise `stop_grace_period`"
    )));
}

/// Returns the name of the task that was stopped last, if it had to be killed. It may be that of an earlier release, since
/// a `start-first` update does not wait for its last old task.
fn killed_task(service: &str, tasks: &[&Task]) -> Option<String> {
    let stopped = tasks.iter().filter(|task| task.status.state == "shutdown");
    let containers = stopped.filter_map(|task| Some((task, task.status.container_status.as_ref()?)));
    let (task, container) = containers.max_by_key(|(task, _)| task.status.timestamp)?;
    let spec = task.spec.container_spec.as_ref()?;
    let is_intended = spec.stop_grace_period == Some(0)
        || matches!(&*spec.stop_signal.to_uppercase(), "SIGKILL" | "KILL" | "9");
    if container.exit_code != EXIT_CODE_KILLED || is_intended {
        return None;
    }
    let replica = if task.slot == 0 { task.node_id.clone() } else { task.slot.to_string() };
    Some(format!("{service}.{replica}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn stopped(year: u32, exit_code: i32, spec: &Value) -> Task {
        let status = json!({"State": "shutdown", "Timestamp": format!("{year}-01-01T00:00:00Z"),
            "ContainerStatus": {"ExitCode": exit_code}});
        serde_json::from_value(json!({"Slot": 2, "Spec": {"ContainerSpec": spec}, "Status": status})).unwrap()
    }

    #[test]
    fn only_an_unintended_kill_of_the_last_stopped_task_is_named() {
        for (exit_code, spec, is_named) in [
            (137, json!({}), true),
            (143, json!({}), false),
            (137, json!({"StopSignal": "SIGKILL"}), false),
            (137, json!({"StopGracePeriod": 0}), false),
        ] {
            let tasks = [&stopped(2021, exit_code, &spec), &stopped(2020, 137, &json!({}))];

            let name = killed_task("worker", &tasks);

            assert_eq!(name.as_deref(), is_named.then_some("worker.2"), "{spec}");
        }
    }
}
