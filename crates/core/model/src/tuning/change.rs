//! The part of a change of a spec that is tuning.

use std::collections::BTreeMap;

use super::restriction::Restriction;
use crate::{Mode, ServiceSpec};

/// The labels of which each change is tuning.
const LABELS: [&label::Label; 16] = [
    &label::AUTOSCALE,
    &label::AUTOSCALE_TARGET,
    &label::AUTOSCALE_DOWN_DELAY,
    &label::AUTOSCALE_WARM_UP,
    &label::MAX_CONCURRENCY,
    &label::QUEUE_LENGTH,
    &label::QUEUE_TIMEOUT,
    &label::RETRIES,
    &label::OUTLIER_ERRORS,
    &label::BALANCE_REQUESTS,
    &label::REBALANCE,
    &label::DRAIN_TIMEOUT,
    &label::DRAIN_IDLE_TIMEOUT,
    &label::SCHEDULE_PAUSED,
    &label::ACCEPT_RISKS,
    &label::SILENCE,
];

/// A change of the number of replicas, of how the load is distributed, or of the restrictions of routes. The removal of
/// a restriction is no tuning.
#[derive(Clone)]
pub struct TuningChange {
    pub(super) replicas: Option<u64>,
    /// `None` removes the label.
    labels: BTreeMap<&'static str, Option<String>>,
    restrictions: Vec<Restriction>,
}

impl TuningChange {
    /// Returns the part of a change that is tuning.
    pub fn between(before: &ServiceSpec, after: &ServiceSpec) -> Self {
        let names = LABELS.iter().map(|label| label.name);
        let changed = names.filter(|name| before.labels.get(*name) != after.labels.get(*name));
        Self {
            replicas: after.replicas().filter(|_| before.mode != after.mode),
            labels: changed.map(|name| (name, after.labels.get(name).cloned())).collect(),
            restrictions: Restriction::between(&before.labels, &after.labels),
        }
    }

    /// Returns `true` if the specs differ in nothing but tuning.
    pub fn is_whole_change(before: &ServiceSpec, after: &ServiceSpec) -> bool {
        if before.task.container != after.task.container {
            return false;
        }
        let mut tuned = Self::between(before, after).apply(before);
        if let Some(replicas) = tuned.replicas().and(after.replicas()) {
            tuned.mode = Mode::Replicated { replicas };
        }
        // Managers derive it from the labels.
        tuned.endpoint.shares_middlewares = after.endpoint.shares_middlewares;
        // The docker client rewrites an absent window as 0.
        if let (Some(policy), Some(sent)) = (&mut tuned.task.restart, &after.task.restart)
            && policy.finite_window() == sent.finite_window()
        {
            policy.window = sent.window;
        }
        tuned == *after
    }

    pub fn is_empty(&self) -> bool {
        self.replicas.is_none() && self.labels.is_empty() && !self.restricts_routes()
    }

    pub fn restricts_routes(&self) -> bool {
        !self.restrictions.is_empty()
    }

    pub(super) fn label_names(&self) -> impl Iterator<Item = &str> {
        let restrictions = self.restrictions.iter().map(|restriction| restriction.label.as_str());
        self.labels.keys().copied().chain(restrictions)
    }

    /// Leaves out the changes of all labels but the selected ones.
    pub fn retain_labels(&mut self, is_selected: impl Fn(&str) -> bool) {
        self.labels.retain(|name, _| is_selected(name));
        self.restrictions.retain(|restriction| is_selected(&restriction.label));
    }

    /// Returns a spec with this change, as far as the spec has the replicas, the schedule and the routes.
    pub fn apply(&self, other: &ServiceSpec) -> ServiceSpec {
        let mut spec = other.clone();
        if self.is_empty() {
            return spec;
        }
        spec.labels.edit(|labels| {
            for (name, text) in &self.labels {
                match text {
                    Some(_) if *name == label::SCHEDULE_PAUSED.name && other.schedule().is_none() => None,
                    Some(text) => labels.insert((*name).to_owned(), text.clone()),
                    None => labels.remove(*name),
                };
            }
            self.restrictions.iter().for_each(|restriction| restriction.apply(labels));
        });
        if let Some(own) = spec.replicas() {
            let count = self.replicas.unwrap_or(own);
            let replicas =
                spec.autoscale_bounds().map_or(count, |bounds| count.clamp(bounds.min, bounds.max));
            spec.mode = Mode::Replicated { replicas };
        }
        spec
    }
}
