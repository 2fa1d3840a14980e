//! The difference that an update makes, and its transfer to other specs of the service.

use std::collections::BTreeSet;

use model::{Service, ServiceSpec, SpecPart, TuningChange};
use store::View;

/// An update of the requested spec of a service.
#[derive(Clone, Copy)]
pub(crate) struct SpecEdit<'a> {
    pub service: &'a Service,
    pub after: &'a ServiceSpec,
}

impl SpecEdit<'_> {
    pub fn parts(self) -> BTreeSet<SpecPart> {
        SpecPart::between(self.service.requested_spec(), self.after)
    }

    /// Returns `true` if tasks are replaced at most by force.
    pub fn keeps_tasks(self) -> bool {
        let (before, mut after) = (self.service.requested_spec(), self.after.clone());
        after.task.force_update = before.task.force_update;
        before.has_same_tasks(&after)
    }

    /// Returns `true` for tuning, labels and forced updates.
    pub fn is_mergeable(self) -> bool {
        let before = self.service.requested_spec();
        let mut after = ServiceSpec { labels: before.labels.clone(), ..self.after.clone() };
        after.endpoint.route_format = before.endpoint.route_format;
        let rest = SpecEdit { service: self.service, after: &after };
        rest.keeps_tasks()
            && rest.parts().is_empty()
            && (after.replicas().is_some() || after.mode == before.mode)
    }

    /// Returns the spec of a step with a mergeable edit, unless the edit makes it invalid.
    pub fn merged_into(self, view: &View, spec: &ServiceSpec) -> Option<ServiceSpec> {
        let before = self.service.requested_spec();
        let tuning = TuningChange::between(before, self.after);
        let mut merged = tuning.apply(spec);
        for part in SpecPart::between(&tuning.apply(before), self.after) {
            part.copy(self.after, &mut merged);
        }
        // A write that changes nothing is `service scale` to the present count, as for a pending update.
        let is_forced = before.task.force_update != self.after.task.force_update;
        if !is_forced && self.parts().is_empty() && spec.replicas().and(self.after.replicas()).is_some() {
            merged.mode = self.after.mode.clone();
        }
        (is_valid(view, self.service, &merged) || !is_valid(view, self.service, spec)).then_some(merged)
    }
}

/// Checks a spec of a service without the objects to which it refers, which other steps may yet change.
pub(crate) fn is_valid(view: &View, service: &Service, spec: &ServiceSpec) -> bool {
    let mut spec = spec.clone();
    spec.endpoint.route_format = route_resolution::label_format(view, &spec, Some(service));
    spec.validate().is_ok() && spec.validate_scaling().is_ok()
}
