//! Updates the labels that nodes read from task templates, so that a change reaches the tasks that run already.
//!
//! A planning stage does this, since automatic rollbacks change labels too. All other labels of a template stay as they
//! were: placeholders expand them, also in the names of volumes.

use model::{ServiceId, TaskTemplate};
use store::Draft;

use crate::scope::Scope;

/// Copies those labels of a service to all its templates, including the ones whose tasks are being replaced.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId) {
    let Some(service) = draft.view().service(id) else { return };
    let updated = |template: &TaskTemplate| {
        let service_labels = template.service_labels.updated_from(&service.spec.labels)?;
        Some(TaskTemplate { service_labels, ..template.clone() })
    };
    let pending = service.revisions.pending().map(|pending| pending.version);
    let started =
        draft.view().templates_of_service(id).filter(|template| Some(template.id.version) != pending);
    let templates: Vec<_> = started.filter_map(|template| updated(template)).collect();
    for template in templates {
        draft.put(template);
    }
}

/// Gives a slot volume to a service with a database in an anonymous volume, so that it is bound and backed up like any
/// other. Its specs stay as the user wrote them, and nodes move the directories while the tasks run.
pub(crate) fn add_slot_volume(draft: &mut Draft, id: ServiceId, scope: Scope<'_>) {
    let view = draft.view();
    let Some(spec) = view.service(id).map(|service| &service.spec) else { return };
    let needs_volume = view.has_implicit_slot_volume(spec)
        || view.may_add_slot_volume(spec) && scope.tasks(view, id).any(|task| task.has_anonymous_database());
    if !needs_volume {
        return;
    }
    let updated = |template: &TaskTemplate| {
        Some(TaskTemplate { service_labels: template.service_labels.with_slot_volume()?, ..template.clone() })
    };
    let templates: Vec<_> = view.templates_of_service(id).filter_map(|template| updated(template)).collect();
    for template in templates {
        draft.put(template);
    }
}
