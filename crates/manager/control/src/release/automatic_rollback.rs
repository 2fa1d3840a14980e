//! The limits of an automatic rollback: it undoes no later write, and opens no route or port.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Release, ReleaseState, Service, ServiceSpec, SpecPart, StepAction};
use orchestrator::revision::{Action, Rollback};
use route_resolution::{Comparison, Write};
use store::View;

use super::edit::is_valid;
use super::step;
use crate::risk::opens_routes;

/// Reduces the rollback of a stack to the changes of a failed release, and of the superseded ones before it.
pub(super) fn limit(view: &View, failed: &Release, rollback: &mut Rollback) {
    let releases = || view.releases_of_stack(&failed.stack).map(|it| &**it);
    let superseded = releases().filter(|it| {
        it.state == ReleaseState::Superseded && it.sequence < failed.sequence && it.number > Some(rollback.to)
    });
    let mut last_writers: BTreeMap<&str, &Release> = BTreeMap::new();
    for release in superseded.chain([failed]) {
        let changed = release.services.iter().filter(|it| it.action != StepAction::Keep);
        last_writers.extend(changed.map(|it| (it.name.as_str(), release)));
    }
    last_writers
        .retain(|name, it| !it.takeovers.contains_key(*name) && !failed.takeovers.contains_key(*name));
    // The rollback would take these services over from a later release.
    for later in releases().filter(|it| it.state == ReleaseState::Running && it.sequence > failed.sequence) {
        for step in later.steps.iter().filter(|it| step::is_change(view, later, it)) {
            last_writers.remove(step.name.as_str());
        }
    }
    rollback.steps.retain_mut(|step| {
        let Some(release) = last_writers.get(step.name.as_str()) else { return false };
        let Action::Update { current, target } = &mut step.action else { return true };
        let edited = with_edits(view, release, current, &target.spec);
        let Some(spec) = with_restrictions(view, current, &edited) else { return false };
        Arc::make_mut(target).spec = spec;
        true
    });
    while let Some(name) = opening_step(view, rollback) {
        rollback.steps.retain(|step| step.name != name);
    }
}

/// Returns the name of a step through which the whole rollback adds a risk of exposure.
fn opening_step(view: &View, rollback: &Rollback) -> Option<String> {
    let mut write = Write { view, specs: BTreeMap::new() };
    for step in &rollback.steps {
        if let Action::Create { target } | Action::Update { target, .. } = &step.action {
            write.specs.insert(step.name.as_str(), Some(&target.spec));
        } else if matches!(step.action, Action::Remove { .. }) {
            write.specs.insert(step.name.as_str(), None);
        }
    }
    let names = write.transfers(Comparison::Values).into_iter().flat_map(|it| [it.from, it.to]);
    names.chain(write.with_new_open_entry_points()).find(|it| write.specs.contains_key(it.as_str()))
}

/// Returns a restored spec with the later edits that are valid for it.
fn with_edits(view: &View, release: &Release, service: &Service, restored: &ServiceSpec) -> ServiceSpec {
    let edits = release.edits.iter().filter(|(name, _)| *name == restored.name);
    let parts: Vec<&SpecPart> = edits.map(|(_, part)| part).collect();
    let mut spec = restored.clone();
    // Some labels are valid only together.
    for group in std::iter::once(&parts[..]).chain(parts.chunks(1)) {
        let mut next = spec.clone();
        group.iter().for_each(|part| part.copy(service.requested_spec(), &mut next));
        if is_valid(view, service, &next) {
            spec = next;
        }
    }
    spec
}

/// Returns a restored spec with the restrictions in effect, or with all routes in effect if that is not enough.
fn with_restrictions(view: &View, service: &Service, restored: &ServiceSpec) -> Option<ServiceSpec> {
    orchestrator::restricted_specs(service, restored).into_iter().find(|spec| {
        // The refusal of a stored spec is reported as the failure of the rollback.
        (spec == restored || is_valid(view, service, spec)) && !opens_routes(view, service, spec)
    })
}
