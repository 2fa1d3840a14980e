//! Tuning while releases wait: it applies at once, and their remaining steps keep it.

use model::{Release, ReleaseOperation, ReleaseStep, Service, ServiceId, ServiceSpec, Tuning};
use orchestrator::revision::{self, Author};
use store::{Change, Object, View};

use super::transaction::Transaction;
use super::{queue, step};
use crate::{Error, routes, scaling};

impl Transaction {
    /// Applies a release that only tunes the one before it, as `service update` would. Its steps then keep the services.
    pub(super) fn tune_at_once(&mut self, release: &Release) -> Result<(), Error> {
        let tunings: Option<Vec<_>> =
            release.steps.iter().map(|it| tuning_of(&self.view, &release.stack, it)).collect();
        let deployment = format!("tuning of {}", release.id);
        let author = Author { user: release.user.clone(), deployment, ..Author::default() };
        let control = self.control_of(release).with_author(author.clone());
        for (id, tuning) in tunings.into_iter().flatten() {
            let view = &self.view;
            let Some(service) = view.service(id) else { continue };
            let spec = tuning.apply(service.requested_spec());
            // Each write of a job would run it again.
            if spec == *service.requested_spec() || queue::is_unscheduled_job(&spec) {
                continue;
            }
            // What the present version does not allow is left to the step.
            let Ok(mut changes) = control.update_changes(view, service, service.meta.version, spec) else {
                continue;
            };
            changes.extend(tune_remaining_steps(view, service, &changes));
            control.proposer.authorize_changes(view, &changes)?;
            revision::record(view, &author, self.now, &mut changes);
            self.apply(changes)?;
        }
        Ok(())
    }
}

/// Returns the difference between a step and the last spec that was submitted for its service, if all of it is tuning.
fn tuning_of(view: &View, stack: &str, step: &ReleaseStep) -> Option<(ServiceId, Tuning)> {
    let service = step::current(view, stack, step)?;
    let spec_of = |it: &ReleaseStep| it.spec().map(|spec| step::with_present_values(it, spec, service));
    let before = match view.releases_of_stack(stack).flat_map(|it| &it.steps).rfind(|it| it.name == step.name)
    {
        Some(earlier) => spec_of(earlier)?,
        None => service.requested_spec().clone(),
    };
    let after = spec_of(step)?;
    Tuning::is_whole_change(&before, &after).then(|| (service.id, Tuning::between(&before, &after)))
}

/// Returns the writes of the releases that would otherwise undo the tuning or labels in the changes of a service.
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
        let tuned = tuning.apply(before);
        let labelled =
            with_label_changes(&tuned, &tuning.apply(service.requested_spec()), written.requested_spec());
        let spec = [labelled, tuned].into_iter().find(|spec| spec != before && is_valid(spec))?;
        let mut release = Release::clone(release);
        release.steps[at].operation = ReleaseOperation::Put(Box::new(spec));
        Some(Change::Put(release.into()))
    });
    tuned.collect()
}

/// Returns a spec with the changes of labels between two others.
fn with_label_changes(spec: &ServiceSpec, before: &ServiceSpec, after: &ServiceSpec) -> ServiceSpec {
    let mut spec = spec.clone();
    spec.labels.edit(|labels| {
        labels.retain(|key, _| after.labels.contains_key(key) || !before.labels.contains_key(key));
        let changed = after.labels.iter().filter(|&(key, value)| before.labels.get(key) != Some(value));
        labels.extend(changed.map(|(key, value)| (key.clone(), value.clone())));
    });
    spec
}
