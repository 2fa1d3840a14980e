//! The edits of a service during a release. The release stores which parts they have changed, and the service has the values.

use std::collections::BTreeSet;

use model::{Release, RevisionAction, Service, ServiceSpec, SpecPart, TuningChange};
use orchestrator::revision;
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

    /// Returns `true` for scaling. A write that changes nothing is `service scale` to the present count.
    pub fn sets_replicas(self) -> bool {
        let before = self.service.requested_spec();
        let is_forced = before.task.force_update != self.after.task.force_update;
        self.after.replicas().is_some()
            && (before.mode != self.after.mode || !is_forced && self.parts().is_empty())
    }

    /// Returns what a step would write after a mergeable edit, unless the edit makes that invalid.
    pub fn preview(self, view: &View, release: &Release, spec: &ServiceSpec) -> Option<ServiceSpec> {
        let mut parts = edited_parts(release, &spec.name);
        parts.extend(self.parts());
        let next = with_parts(spec, &parts, self.after, submitted_over(view, release, self.service));
        (is_valid(view, self.service, &next) || !is_valid(view, self.service, spec)).then_some(next)
    }
}

/// Returns the spec of a step with the parts that later writes have changed. Their values are read from the service.
pub(crate) fn with_later_edits(
    view: &View,
    release: &Release,
    service: &Service,
    spec: &ServiceSpec,
) -> ServiceSpec {
    let parts = edited_parts(release, &spec.name);
    if parts.is_empty() {
        return spec.clone();
    }
    with_parts(spec, &parts, &last_request(view, service), submitted_over(view, release, service))
}

pub(crate) fn edited_parts(release: &Release, service: &str) -> BTreeSet<SpecPart> {
    release.edits.iter().filter(|(name, _)| name == service).map(|(_, part)| part.clone()).collect()
}

/// Returns the spec that was last asked for. An automatic rollback since then may have kept only its tuning.
fn last_request(view: &View, service: &Service) -> ServiceSpec {
    let requested = service.requested_spec();
    let mut revisions = view.revisions_of_service(service.id);
    let last = revisions
        .rfind(|it| !matches!(it.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback));
    match last.filter(|it| it.id != revision::requested(view, service)) {
        Some(undone) => TuningChange::between(&undone.spec, requested).apply(&undone.spec),
        None => requested.clone(),
    }
}

/// Returns the spec of the revision that a service had when a release was submitted.
fn submitted_over<'v>(view: &'v View, release: &Release, service: &Service) -> Option<&'v ServiceSpec> {
    view.revisions_of_service(service.id).rfind(|it| it.at < release.meta.created_at).map(|it| &it.spec)
}

/// Returns a spec with parts of the `source`. A restriction applies to the routes that the spec has. A list of them only
/// gets the items that were added since the `base`, so that the spec keeps its own.
fn with_parts(
    spec: &ServiceSpec,
    parts: &BTreeSet<SpecPart>,
    source: &ServiceSpec,
    base: Option<&ServiceSpec>,
) -> ServiceSpec {
    let mut before = source.clone();
    parts.iter().for_each(|part| part.copy(spec, &mut before));
    if let Some(base) = base {
        SpecPart::between(base, source).intersection(parts).for_each(|part| part.copy(base, &mut before));
    }
    let tuning = TuningChange::between(&before, source);
    let mut next = tuning.apply(spec);
    for part in SpecPart::between(&tuning.apply(&before), source) {
        part.copy(source, &mut next);
    }
    next
}

/// Checks a spec of a service without the objects to which it refers, which other steps may yet change.
pub(crate) fn is_valid(view: &View, service: &Service, spec: &ServiceSpec) -> bool {
    let mut spec = spec.clone();
    spec.endpoint.route_format = route_resolution::label_format(view, &spec, Some(service));
    spec.validate().is_ok() && spec.validate_scaling().is_ok()
}
