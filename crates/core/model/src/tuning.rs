//! Tuning: the changes of a service that are no release, such as scaling. They replace no task, and outlast a rollback.

mod change;
mod restriction;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{ReleaseId, ServiceSpec};
pub use change::TuningChange;

/// What was tuned since the active revision took effect. The tuned values are only in the spec in effect, from which
/// [`Tuning::apply`] derives the target of a rollback.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tuning {
    /// The tuned labels with their values before; `None` for an added label.
    pub original_labels: BTreeMap<String, Option<String>>,
    /// Set if the number of replicas was tuned.
    pub has_replicas: bool,
    /// Set from the scaling by a user until a deployment changes the number of replicas.
    pub is_scaled_manually: bool,
    pub deferred_scale_down: Option<DeferredScaleDown>,
}

/// A lower number of replicas that applies once its deployment has succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeferredScaleDown {
    pub replicas: u64,
    /// Absent for `docker stack deploy`, which makes no release. The update of the service then has to succeed.
    pub release: Option<ReleaseId>,
}

impl Tuning {
    /// Records a change of the spec in effect.
    pub fn record(&mut self, before: &ServiceSpec, after: &ServiceSpec) {
        let change = TuningChange::between(before, after);
        self.has_replicas |= change.replicas.is_some();
        for name in change.label_names() {
            self.original_labels.entry(name.to_owned()).or_insert_with(|| before.labels.get(name).cloned());
        }
        self.original_labels.retain(|name, original| after.labels.get(name) != original.as_ref());
    }

    /// Returns an earlier spec with the tuning of the one in effect, as far as that is valid for it.
    pub fn apply(&self, running: &ServiceSpec, earlier: &Arc<ServiceSpec>) -> Arc<ServiceSpec> {
        if self.original_labels.is_empty() && !self.has_replicas {
            return Arc::clone(earlier);
        }
        let change = self.change(running);
        let is_valid = |spec: &ServiceSpec| spec.validate().is_ok() && spec.validate_scaling().is_ok();
        let tuned = change.apply(earlier);
        if is_valid(&tuned) {
            return Arc::new(tuned);
        }
        // One label that does not suit the earlier version must not cost it a restriction or its replicas.
        let with_label = |spec: &ServiceSpec, selected: Option<&str>| {
            let mut part = change.clone();
            part.retain_labels(|name| Some(name) == selected);
            part.apply(spec)
        };
        let mut tuned = with_label(earlier, None);
        for name in change.label_names() {
            let next = with_label(&tuned, Some(name));
            if is_valid(&next) {
                tuned = next;
            }
        }
        Arc::new(tuned)
    }

    fn change(&self, running: &ServiceSpec) -> TuningChange {
        let mut original = running.clone();
        original.labels.edit(|labels| {
            for (name, text) in &self.original_labels {
                match text {
                    Some(text) => labels.insert(name.clone(), text.clone()),
                    None => labels.remove(name),
                };
            }
        });
        let mut change = TuningChange::between(&original, running);
        if self.has_replicas {
            change.replicas = running.replicas();
        }
        change
    }
}

#[cfg(test)]
mod tests;
