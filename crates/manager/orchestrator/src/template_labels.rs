//! Updates the labels that nodes read from task templates, so that a change reaches the tasks that run already.
//!
//! A planning stage does this, since automatic rollbacks change labels too. All other labels of a template stay as they
//! were: placeholders expand them, also in the names of volumes.

use model::{ServiceId, TaskTemplate};
use store::Draft;

/// Copies those labels of a service to all its templates, including the ones whose tasks are being replaced.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId) {
    let Some(service) = draft.view().service(id) else { return };
    let updated = |template: &TaskTemplate| {
        let service_labels = template.service_labels.updated_from(&service.spec.labels)?;
        Some(TaskTemplate { service_labels, ..template.clone() })
    };
    let pending = service.pending.as_ref().map(|pending| pending.spec_version);
    let started =
        draft.view().templates_of_service(id).filter(|template| Some(template.id.version) != pending);
    let templates: Vec<_> = started.filter_map(|template| updated(template)).collect();
    for template in templates {
        draft.put(template);
    }
}
