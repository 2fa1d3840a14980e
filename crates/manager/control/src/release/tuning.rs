//! The tuning of a service for which a release has a remaining step.

use model::{Release, ReleaseOperation, Service, ServiceSpec, Tuning};
use store::{Change, Object, View};

use crate::{routes, scaling};

/// Returns the writes of the releases that would otherwise undo the tuning in the changes of a service.
pub(crate) fn tune_remaining_steps(view: &View, service: &Service, changes: &[Change]) -> Vec<Change> {
    let written = changes.iter().find_map(|change| {
        if let Change::Put(Object::Service(written)) = change { Some(written) } else { None }
    });
    let Some((written, stack)) = written.zip(service.requested_spec().stack()) else { return Vec::new() };
    let tuning = Tuning::between(service.requested_spec(), written.requested_spec());
    let is_valid = |spec: &ServiceSpec| {
        let mut spec = spec.clone();
        spec.endpoint.route_format = routes::label_format(view, &spec, Some(service));
        spec.validate().is_ok() && scaling::check(&spec).is_ok()
    };
    let tuned = view.releases_of_stack(stack).filter_map(|release| {
        let at = release.steps.iter().position(|step| step.name == service.spec.name)?;
        let before = release.steps[at].spec()?;
        let spec = Some(tuning.apply(before)).filter(|spec| spec != before && is_valid(spec))?;
        let mut release = Release::clone(release);
        release.steps[at].operation = ReleaseOperation::Put(Box::new(spec));
        Some(Change::Put(release.into()))
    });
    tuned.collect()
}
