//! Waiting until replicas run on their new copies.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{CutoverStep, NodeId, Task, TaskState};
use store::View;
use tokio::sync::watch;

use super::CutoverProgress;
use super::group::{Group, find_service};
use crate::volume_bind::refusal;
use crate::{Control, Error};

/// The time for which a move or a restore waits for its replicas.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// The replicas that should run after a cutover: names of services, with slots.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AwaitedReplicas(BTreeSet<(String, u32)>);

impl AwaitedReplicas {
    /// Returns the replicas that ran on other nodes before a move, and are now bound to its target.
    pub(super) fn moved(before: &View, after: &View, target: NodeId) -> Self {
        let mut replicas = BTreeSet::new();
        for task in before.tasks().filter(|task| runs(task) && task.node != Some(target)) {
            let Some(service) = after.service(task.service) else { continue };
            let mut bindings = task.volumes.iter().filter_map(|volume| after.volume_binding(&volume.name));
            if bindings.any(|binding| binding.node_of(&service.spec.name, task.slot) == Some(target)) {
                replicas.insert((service.spec.name.clone(), task.slot));
            }
        }
        Self(replicas)
    }

    /// Returns the replicas that mount these copies, whether or not they ran before.
    pub(super) fn of_copies<'a>(
        view: &View,
        names: impl IntoIterator<Item = &'a String>,
        node: NodeId,
    ) -> Self {
        let mut group = Group::default();
        for name in names {
            if let Some(copy) = view.volume_binding(name).and_then(|binding| binding.copies.get(&node)) {
                group.add_users(view, name, &copy.replicas);
            }
        }
        Self(group.replicas)
    }

    /// Adds the replicas of another cutover.
    pub fn merge(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Removes the replicas that start only after a further command, and returns notes on them.
    pub fn remove_blocked(&mut self, view: &View) -> Vec<String> {
        let mut notes = Vec::new();
        self.0.retain(|(service, slot)| {
            let is_removed = is_missing(view, service, *slot) && is_blocked(view, service, *slot);
            notes.extend(is_removed.then(|| describe_missing(service)));
            !is_removed
        });
        notes.dedup();
        notes
    }

    fn check_running(&self, view: &View) -> Result<(), Error> {
        match self.0.iter().find(|(service, slot)| is_missing(view, service, *slot)) {
            Some((service, _)) => Err(refusal(describe_missing(service))),
            None => Ok(()),
        }
    }

    async fn wait(&self, views: watch::Receiver<View>, limit: Duration) -> Result<(), Error> {
        super::poll_view(views, limit, |view| self.check_running(view)).await
    }
}

impl Control {
    /// Waits until the replicas run. After the deadline, the error names a service that does not.
    pub async fn wait_for_replicas(
        &self,
        replicas: &AwaitedReplicas,
        subject: &str,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        if replicas.check_running(&self.view()).is_err() {
            progress(CutoverStep::new(
                subject,
                "starting the replicas; `drover why` says what they wait for",
            ));
        }
        replicas.wait(self.proposer.views(), START_TIMEOUT).await
    }
}

/// Returns `true` if a replica should run, and does not.
fn is_missing(view: &View, service: &str, slot: u32) -> bool {
    let Some(service) = view.service_by_name(service) else { return false };
    let of_slot = || view.tasks_of_slot(service.id, slot);
    let has_finished = of_slot().any(|task| task.status.state == TaskState::Complete)
        && !of_slot().any(|task| task.is_live());
    if has_finished {
        return false;
    }
    let slots: Vec<u32> =
        view.tasks_of_service(service.id).filter(|task| runs(task)).map(|task| task.slot).collect();
    // The service may have been scaled down.
    service.spec.replicas().is_some_and(|count| count > slots.len() as u64) && !slots.contains(&slot)
}

/// Returns `true` if a replica waits for the end of a rehearsal, for a failed migration, or for data that is lost or on
/// another node.
fn is_blocked(view: &View, name: &str, slot: u32) -> bool {
    let Some((service, spec)) = find_service(view, name) else { return false };
    let has_failed = |dependency: &str| {
        let Some(job) = view.service_by_name(dependency).filter(|it| it.spec.mode.is_job()) else {
            return false;
        };
        let tasks = || view.tasks_of_service(job.id).filter(|task| task.spec_version == job.spec_version);
        tasks().any(|task| task.status.state == TaskState::Failed) && !tasks().any(|task| task.is_live())
    };
    if service.is_blocked()
        && service.spec.labels.extensions().dependencies.iter().any(|it| has_failed(&it.service))
    {
        return true;
    }
    let mut nodes = BTreeSet::new();
    for volume in scheduler::binding_names(view, &service.spec, spec, slot) {
        let Some(binding) = view.volume_binding(&volume) else { continue };
        let Some(id) = binding.node_of(name, slot) else { continue };
        if binding.copies.get(&id).zip(view.node(id)).is_some_and(|(copy, node)| copy.is_lost(&volume, node))
        {
            return true;
        }
        nodes.insert(id);
    }
    nodes.len() > 1 || scheduler::rehearsal_wait(view, spec).is_some()
}

fn runs(task: &Task) -> bool {
    task.is_live() && task.status.state == TaskState::Running
}

fn describe_missing(service: &str) -> String {
    format!("service {service} does not run yet: see `drover service why {service}`")
}

#[cfg(test)]
mod tests {
    use testkit::notation::{id_bits, parse};

    use super::*;

    fn restored(clauses: &str) -> (View, AwaitedReplicas) {
        let view = parse(&format!(
            "node a volume=data:x | node b down volume=log:y | bound data a:x=db.1 | {clauses}"
        ));
        let replicas =
            AwaitedReplicas::of_copies(&view, &["data".to_owned()], NodeId::from_bits(id_bits("a")));
        (view, replicas)
    }

    #[test]
    fn restore_waits_only_for_replicas_that_need_no_further_command() {
        for (clauses, waits, note_count) in [
            ("db x1 volume=data : 1 pending", true, 0),
            ("db x1 volume=data : 1→b running to-shutdown", true, 0),
            ("db x1 volume=data : 1→a running", false, 0),
            ("db x1 volume=data restart=none : 1→a complete to-shutdown", false, 0),
            ("db x0 volume=data", false, 0),
            ("db x1", false, 0),
            ("other x1", false, 0),
            ("db job=1/1 volume=data", false, 0),
            ("bound log b:y=db.1 | db x1 volume=data volume=log", false, 1),
            ("bound log a:z=db.1 | db x1 volume=data volume=log", false, 1),
        ] {
            let (view, mut replicas) = restored(clauses);

            let notes = replicas.remove_blocked(&view);

            assert_eq!(
                (replicas.check_running(&view).is_err(), notes.len()),
                (waits, note_count),
                "{clauses}"
            );
        }
    }

    #[tokio::test]
    async fn replica_that_does_not_start_is_named_after_the_deadline() {
        let (view, replicas) = restored("db x1 volume=data : 1 pending");
        let (_sender, views) = watch::channel(view);

        let error = replicas.wait(views, Duration::from_millis(1)).await.unwrap_err();

        assert_eq!(error.message, "service db does not run yet: see `drover service why db`");
    }
}
