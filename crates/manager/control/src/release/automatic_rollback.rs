//! The limits of an automatic rollback: it undoes no later write.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Release, ReleaseState, Revision, Service, ServiceSpec, SpecPart, StepAction};
use orchestrator::AutomaticRollback;
use orchestrator::revision::{Action, Rollback, Step};
use store::View;

use super::edit::is_valid;
use super::step;

/// Reduces the rollback of a stack to the changes of a failed release, and of the superseded ones before it.
pub(super) fn limit(view: &View, failed: &Release, rollback: &mut Rollback) -> AutomaticRollback {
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
    let mut specs = BTreeMap::new();
    rollback.steps.retain_mut(|step| {
        let Some(release) = last_writers.get(step.name.as_str()) else { return false };
        restore_capacity(view, step);
        let spec = match &step.action {
            Action::Create { target } => Some(target.spec.clone()),
            Action::Update { current, target } => Some(with_edits(view, release, current, &target.spec)),
            Action::Remove { .. } => None,
            Action::Cancel { .. } | Action::Keep | Action::Skip => return true,
        };
        let spec = spec.map(|it| crate::risk::with_format(view, &it).into_owned());
        if let (Action::Update { target, .. }, Some(spec)) = (&mut step.action, &spec) {
            Arc::make_mut(target).spec.clone_from(spec);
        }
        specs.insert(step.name.clone(), spec);
        true
    });
    AutomaticRollback::decide(view, &specs)
}

/// Gives a service back the replicas that the failed release has removed, unless a user has scaled it since.
fn restore_capacity(view: &View, step: &mut Step) {
    let Some(current) = view.service_by_name(&step.name) else { return };
    let is_set_by_release = !current.tuning.is_scaled_manually && !current.has_pending_update();
    let Some((before, _)) = current.automatic_rollback_target() else { return };
    if !is_set_by_release || step.runs_once || before.replicas() <= current.spec.replicas() {
        return;
    }
    if let (Action::Keep, Some(latest)) = (&step.action, view.latest_revision(current.id)) {
        let target = Revision { spec: current.spec.clone(), ..Revision::clone(latest) };
        step.action = Action::Update { current: Arc::clone(current), target: target.into() };
    }
    // The earlier number was checked only for the earlier volumes.
    if let Action::Update { target, .. } = &mut step.action
        && target.spec.has_same_tasks(&before)
    {
        Arc::make_mut(target).spec.mode = before.mode;
    }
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
