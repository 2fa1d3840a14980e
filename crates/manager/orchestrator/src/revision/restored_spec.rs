//! What a rollback keeps of the present spec of a service.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    LoadSignal, Mount, MountKind, Revision, RevisionAction, RevisionOutcome, SecretKind, SecretMount,
    Service, ServiceSpec, TuningChange,
};
use store::View;

use crate::revision::history::is_same_revision;

/// The label in which deployments record the image as their files name it.
pub const STACK_IMAGE_LABEL: &str = "com.docker.stack.image";

/// Returns `true` if a revision only tunes its predecessor. After a failure, it is a new attempt.
pub(crate) fn is_tuning(view: &View, revision: &Revision) -> bool {
    let predecessor =
        view.revisions_of_service(revision.id.service).rfind(|it| it.id.number < revision.id.number);
    revision.action == RevisionAction::Update
        && predecessor.is_some_and(|it| {
            it.outcome() != RevisionOutcome::Failed
                && is_same_release(&it.spec, &revision.spec)
                // It may undo tuning whose revisions have expired.
                && (it.id.number + 1 < revision.id.number || !is_same_revision(&it.spec, &revision.spec))
        })
}

/// Returns `true` if a revision of a stack only tunes services.
pub(crate) fn is_stack_tuning(view: &View, stack: &str, number: u32) -> bool {
    let mut changes = view.revisions_of_stack(stack, number..=number).peekable();
    changes.peek().is_some() && changes.all(|revision| is_tuning(view, revision))
}

pub(super) fn is_same_release(before: &ServiceSpec, after: &ServiceSpec) -> bool {
    before.task.container == after.task.container
        && is_same_revision(&TuningChange::between(before, after).apply(before), after)
}

/// Returns the spec of a revision with the present capacity, and with the tuning that was no part of a later release.
pub(super) fn with_tuning(view: &View, target: &Revision, service: &Service) -> ServiceSpec {
    let mut released = released_labels(view, target, service);
    released.remove(label::ACCEPT_RISKS.name);
    if target.spec.autoscale_bounds().and(service.spec.autoscale_bounds()).is_some() {
        released.remove(label::AUTOSCALE.name);
    }
    let mut tuning = TuningChange::between(&target.spec, &service.spec);
    tuning.retain_labels(|name| !released.contains(name));
    let mut spec = tuning.apply(&target.spec);
    if lacks_load_target(&spec) {
        spec.labels.edit(|labels| labels.retain(|name, _| !name.starts_with(label::AUTOSCALE.name)));
    }
    keep_adopted_volumes(view, &mut spec);
    spec
}

/// Lets an earlier spec mount the volumes that have adopted its host paths, whose files are outdated.
pub(crate) fn keep_adopted_volumes(view: &View, spec: &mut ServiceSpec) {
    for binding in view.volume_bindings() {
        let Some(adoption) = binding.adoption.as_ref().filter(|it| it.completed_at.is_some()) else {
            continue;
        };
        // The stack may have returned to the host path on purpose.
        let mut services = view.services_of_stack(&adoption.stack);
        if services.any(|it| it.requested_spec().mounts().any(|mount| mount.source == binding.name)) {
            adoption.redirect(&binding.name, spec);
            name_first_archive(view, &binding.name, spec);
        }
    }
}

/// A spec from before the first delivery names no archive, and would take no files back. That delivery has replaced no
/// adopted file, so its archive stands for them.
fn name_first_archive(view: &View, volume: &str, spec: &mut ServiceSpec) {
    let Some(service) = view.service_by_name(&spec.name) else { return };
    let lacks_archive = |mount: &Mount| mount.project_source() == Some(model::EMPTY_PROJECT_SOURCE);
    for mount in spec.task.container.mounts.iter_mut().filter(|it| it.source == volume && lacks_archive(it)) {
        let good =
            view.revisions_of_service(service.id).filter(|it| it.state == model::RevisionState::Succeeded);
        let first = good
            .flat_map(|revision| revision.spec.mounts())
            .find(|it| it.source == volume && it.target == mount.target && !lacks_archive(it))
            .and_then(Mount::project_source);
        if let (Some(archive), MountKind::Volume(options)) = (first, &mut mount.kind) {
            options.labels.insert(label::PROJECT_SOURCE.name.to_owned(), archive.to_owned());
        }
    }
}

/// Returns the labels whose last change since a revision was part of a release.
fn released_labels<'a>(view: &'a View, target: &'a Revision, service: &'a Service) -> BTreeSet<&'a str> {
    let all = || view.revisions_of_service(service.id);
    let is_later =
        |it: &&Arc<Revision>| it.id.service != target.id.service || it.id.number > target.id.number;
    let (mut released, mut before) = (BTreeSet::new(), &target.spec);
    for revision in all().filter(is_later) {
        let only_tunes = is_tuning(view, revision)
            && revision.spec.stack().is_none_or(|stack| is_stack_tuning(view, stack, revision.stack_number));
        let is_rollback =
            matches!(revision.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback);
        for name in changed_labels(before, &revision.spec) {
            // A value that first appears in a rollback is tuning that this one has kept.
            let mut earlier = all().take_while(|it| it.id != revision.id);
            if only_tunes
                || is_rollback && earlier.all(|it| it.spec.labels.get(name) != revision.spec.labels.get(name))
            {
                released.remove(name);
            } else {
                released.insert(name);
            }
        }
        before = &revision.spec;
    }
    // The tuning of an unfinished revision is only in its service.
    &released - &changed_labels(before, service.requested_spec())
}

fn changed_labels<'a>(before: &'a ServiceSpec, after: &'a ServiceSpec) -> BTreeSet<&'a str> {
    let names = before.labels.keys().chain(after.labels.keys()).map(String::as_str);
    names.filter(|name| before.labels.get(*name) != after.labels.get(*name)).collect()
}

/// Returns `true` if autoscaling needs a reservation or a route that the spec does not have.
fn lacks_load_target(spec: &ServiceSpec) -> bool {
    let Some(bounds) = spec.autoscale_bounds() else { return false };
    let Ok(targets) = spec.load_targets() else { return true };
    targets.is_empty() && bounds.max > bounds.min.max(1)
        || targets.contains_key(&LoadSignal::Requests) && !spec.has_proxied_requests()
}

/// Returns a spec with the images of another one. Mounts correspond by their targets.
pub fn with_images(present: &ServiceSpec, target: &ServiceSpec) -> ServiceSpec {
    let mut spec = present.clone();
    spec.task.container.image.clone_from(&target.task.container.image);
    // Files of the project may have credentials, like variables.
    let is_image = |mount: &Mount| {
        matches!(mount.kind, MountKind::Image { .. }) && model::ProjectArchive::parse(&mount.source).is_none()
    };
    for mount in spec.task.container.mounts.iter_mut().filter(|mount| is_image(mount)) {
        if let Some(earlier) = target.mounts().find(|it| is_image(it) && it.target == mount.target) {
            mount.clone_from(earlier);
        }
    }
    if let Some(placement) = &mut spec.task.placement {
        placement.platforms = target.task.placement.iter().flat_map(|it| it.platforms.clone()).collect();
    }
    if let Some(name) = target.labels.get(STACK_IMAGE_LABEL) {
        spec.labels.insert(STACK_IMAGE_LABEL.to_owned(), name.clone());
    }
    spec
}

/// Returns the writable volumes and host paths of the present spec that another one does not mount.
pub fn replaced_mounts<'a>(present: &'a ServiceSpec, restored: &ServiceSpec) -> Vec<&'a Mount> {
    let subpath = |mount: &Mount| mount.named_volume().map(|volume| volume.subpath.clone());
    let is_replaced = |mount: &&Mount| {
        // A host path that is only removed may be a socket or a device.
        let is_moved_bind = matches!(mount.kind, MountKind::Bind(_))
            && !mount.read_only
            && restored.mounts().any(|it| it.target == mount.target);
        (mount.is_persistent_writable_volume() || is_moved_bind)
            && restored.mounts().all(|it| it.source != mount.source || subpath(it) != subpath(mount))
    };
    present.mounts().filter(is_replaced).collect()
}

/// Returns each secret that a restored spec replaces, with its replacement: that at the same path, or else any that returns.
pub fn replaced_secrets<'a>(
    present: &'a ServiceSpec,
    restored: &'a ServiceSpec,
) -> Vec<(&'a SecretMount, &'a SecretMount)> {
    let only_in = |spec: &'a ServiceSpec, other: &ServiceSpec| -> Vec<&'a SecretMount> {
        let secrets = spec.task.container.secrets.iter().filter(|it| it.kind == SecretKind::Secret);
        secrets.filter(|secret| other.task.container.secrets.iter().all(|it| it.id != secret.id)).collect()
    };
    let returning = only_in(restored, present);
    let pair = |secret: &'a SecretMount| {
        Some((secret, *returning.iter().min_by_key(|it| it.path() != secret.path())?))
    };
    only_in(present, restored).into_iter().filter_map(pair).collect()
}
