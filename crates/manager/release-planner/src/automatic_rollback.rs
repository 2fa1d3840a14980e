//! The limits of an automatic rollback: it undoes no later write, removes no restriction and, by default, downgrades no data.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{
    FailureAction, Release, ReleaseFailureAction, ReleaseState, Revision, RevisionState, Service,
    ServiceSpec, SpecPart, StepAction,
};
use orchestrator::revision::{Action, Rollback, Step};
use orchestrator::{AutomaticRollback, kept_image_note, spec_with_kept_image};
use store::View;

use crate::edit::{edited_parts, is_valid};
use crate::step;

/// Returns `true` if a failed release stays as it is. The `pause` of the failed service takes precedence over the default.
pub(crate) fn pauses(view: &View, failed: &Release) -> bool {
    let culprit = failed
        .services
        .iter()
        .find(|it| failed.failure.as_ref().is_some_and(|failure| failure.service == it.name));
    let config = culprit.and_then(|it| view.revision(it.revision)?.spec.update.as_ref());
    let is_service_paused = config.is_some_and(|it| it.failure_action == Some(FailureAction::Pause));
    failed.failure_action == ReleaseFailureAction::Pause || failed.is_default_action && is_service_paused
}

/// Reduces the rollback of a stack to the changes of a failed release, and of the superseded ones before it.
pub(crate) fn limit(view: &View, failed: &Release, rollback: &mut Rollback) -> AutomaticRollback {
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
    let (mut specs, mut kept, mut kept_images) = (BTreeMap::new(), Vec::new(), String::new());
    rollback.steps.retain_mut(|step| {
        let Some(release) = last_writers.get(step.name.as_str()) else { return false };
        restore_capacity(view, step);
        let spec = match &step.action {
            Action::Create { target } => Some(target.spec.clone()),
            Action::Update { current, target } => {
                let mut spec = with_edits(view, release, current, &target.spec);
                if failed.is_default_action
                    && let Some(note) = kept_image_note(view, current, &spec, Some(failed))
                {
                    kept.push(step.name.clone());
                    kept_images.push_str(&note);
                    spec = spec_with_kept_image(view, current, &spec);
                    if has_outcome_with(view, current, &spec) {
                        return false;
                    }
                }
                Some(spec)
            }
            Action::Remove { .. } => None,
            Action::Cancel { .. } | Action::Keep | Action::Skip => return true,
        };
        specs.insert(step.name.clone(), spec.map(|it| route_resolution::with_format(view, &it).into_owned()));
        true
    });
    rollback.keep_dependencies(view, &kept);
    specs.retain(|name, _| rollback.steps.iter().any(|step| step.name == *name));
    let mut decision = AutomaticRollback::decide(view, &specs);
    for step in &mut rollback.steps {
        if let (Action::Update { target, .. } | Action::Create { target }, Some(Some(spec))) =
            (&mut step.action, decision.specs.get(&step.name))
        {
            Arc::make_mut(target).spec.clone_from(spec);
        }
    }
    decision.note.insert_str(0, &kept_images);
    decision
}

/// Returns `true` if a service has succeeded or failed with a spec. An update that was only cancelled has to be resumed.
fn has_outcome_with(view: &View, service: &Service, spec: &ServiceSpec) -> bool {
    let state = view.latest_revision(service.id).map(|it| &it.state);
    *spec == service.spec && matches!(state, Some(RevisionState::Succeeded | RevisionState::Failed(_)))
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
    let parts: Vec<SpecPart> = edited_parts(release, &restored.name).into_iter().collect();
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
