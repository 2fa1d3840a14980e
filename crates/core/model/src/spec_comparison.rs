//! Comparisons of the specs of a service, which ignore the defaults that clients insert.

use crate::{ContainerSpec, RestartPolicy, ServiceSpec, TaskSpec, TuningChange};

impl ServiceSpec {
    /// Returns `true` if both specs result in the same tasks. The placement is not compared: tasks on nodes that still
    /// match may stay, and the orchestrator moves the others.
    pub fn has_same_tasks(&self, other: &Self) -> bool {
        let normalized = |spec: &Self| {
            let mut task = TaskSpec { placement: None, ..spec.task.clone() };
            // Clients that read a spec with `insertDefaults`, as the SDK for Python does, send the defaults back.
            task.container.stop_grace_period.get_or_insert(ContainerSpec::STOP_GRACE_DEFAULT);
            task.container.dns.get_or_insert_default();
            // Only the default is valid.
            task.container.isolation.clear();
            task.resources.get_or_insert_default();
            if !spec.mode.is_job() {
                task.restart.get_or_insert_default();
            }
            if let Some(policy) = &mut task.restart {
                policy.window = policy.finite_window();
                policy.delay.get_or_insert(RestartPolicy::DELAY_DEFAULT);
            }
            task
        };
        let (left, right) = (&self.endpoint, &other.endpoint);
        // Routes concern tasks only through the ingress network.
        (left.mode, &left.ports, left.needs_ingress_network())
            == (right.mode, &right.ports, right.needs_ingress_network())
            && normalized(self) == normalized(other)
            && !self.labels.change_replaces_tasks(&other.labels)
    }

    /// Returns `true` if a client has sent this spec back without a change.
    pub fn is_unchanged_from(&self, before: &Self) -> bool {
        self.has_same_tasks(before) && self.with_tasks_of(before) == *before
    }

    /// Returns `true` if the specs differ, and only in tuning.
    pub fn is_tuning_of(&self, before: &Self) -> bool {
        (&self.mode, &self.labels) != (&before.mode, &before.labels)
            && self.has_same_tasks(before)
            && TuningChange::is_whole_change(before, &self.with_tasks_of(before))
    }

    fn with_tasks_of(&self, other: &Self) -> Self {
        let task = TaskSpec { placement: self.task.placement.clone(), ..other.task.clone() };
        Self { task, ..self.clone() }
    }
}
