//! The warning of tasks that did not stop within their grace period.

use client::Context;
use engine_json::{Release, ReleaseAction, Task};
use format::escape;

use crate::service::converge::poll;
use crate::stack::stack_filter;

const EXIT_CODE_KILLED: i32 = 137;

/// Warns once for each service that a release has updated. The release has ended, so a failure to read is no error.
pub(super) async fn warn(context: &mut Context, release: &Release) {
    let updated = release.services.iter().filter(|service| service.action == ReleaseAction::Update);
    if updated.clone().next().is_none() {
        return;
    }
    let tasks = poll::tasks(context, stack_filter(&release.stack)).await.unwrap_or_default();
    for service in updated {
        let own: Vec<&Task> = tasks.iter().filter(|task| task.service_id == service.id).collect();
        if let Some(line) = warning(&service.name, &own) {
            context.console.write_error_line(&escape::line(&line));
        }
    }
}

/// Judges the task that was stopped last. It may be that of an earlier release, since a `start-first` update does not
/// wait for its last old task.
fn warning(service: &str, tasks: &[&Task]) -> Option<String> {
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
    Some(format!(
        "WARNING: task {service}.{replica} was killed, since it did not exit on its stop signal. If a shell starts the \
         program, use `exec`; otherwise handle the signal, set `init: true`, or raise `stop_grace_period`"
    ))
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

            let line = warning("worker", &tasks).unwrap_or_default();

            assert_eq!(line.contains("worker.2 was killed"), is_named, "{spec}");
        }
    }
}
