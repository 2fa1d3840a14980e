//! The hint for a service that is meant to run once. Without a restart policy, Compose leaves it stopped, whereas a
//! cluster starts it again.

use std::collections::{BTreeMap, BTreeSet};

use client::Context;
use engine_json::Task;

use crate::task::NameCache;

/// The ids of the services that have got the hint.
#[derive(Default)]
pub(super) struct RestartHints(BTreeSet<String>);

impl RestartHints {
    /// Warns once of each service that keeps exiting with 0.
    pub(super) async fn print(&mut self, context: &mut Context, tasks: &[Task]) {
        let mut names = NameCache::default();
        for id in repeating_services(tasks).filter(|id| self.0.insert((*id).to_owned())) {
            names.fetch(context, id, "").await;
            context.console.write_error_line(&format!(
                "WARNING: {} exits with 0 and is restarted each time. To run it once, set `restart: \"no\"` or \
                 `deploy.mode: replicated-job`; to keep the restarts, `restart: always`",
                names.service(id)
            ));
        }
    }
}

/// Returns `true` if a task has exited with 0, and is replaced only because its service sets no restart policy.
pub(super) fn is_restarted_by_default(task: &Task) -> bool {
    task.status.state == "complete" && task.job_iteration.is_none() && task.spec.restart_policy.is_none()
}

/// Returns the service of each slot whose latest version has been restarted twice after an exit with 0.
fn repeating_services(tasks: &[Task]) -> impl Iterator<Item = &str> {
    let mut slots: BTreeMap<_, Vec<&Task>> = BTreeMap::new();
    for task in tasks {
        slots
            .entry((&task.service_id, task.slot, (task.slot == 0).then_some(&task.node_id)))
            .or_default()
            .push(task);
    }
    slots.into_values().filter_map(|slot| {
        let newest = *slot.iter().max_by_key(|task| task.created_at)?;
        let exits = slot.iter().filter(|task| is_restarted_by_default(task) && task.spec == newest.spec);
        (exits.count() >= 2).then_some(newest.service_id.as_str())
    })
}
