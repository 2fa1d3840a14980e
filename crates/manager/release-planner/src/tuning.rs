//! The tuning in releases: what applies at once, and the numbers of replicas that apply after their success.

use std::sync::Arc;

use model::{Release, ReleaseState, ReleaseStep, Service, ServiceId, TuningChange};
use orchestrator::revision::{self, Author, Event};
use store::{Change, Conflict, View};

use crate::{Error, Transaction, Validator, adjusted_releases, queue, replacement, step};

impl<V: Validator> Transaction<V> {
    /// Applies a release that only tunes the one before it, as `service update` would. Its steps then keep the services.
    pub(crate) fn tune_at_once(&mut self, release: &Release) -> Result<(), Error<V::Error>> {
        let tunings: Option<Vec<_>> =
            release.steps.iter().map(|it| tuning_of(&self.view, release, it)).collect();
        let deployment = format!("tuning of {}", release.id);
        let author = Author { user: release.user.clone(), deployment, ..Author::default() };
        for (id, tuning) in tunings.into_iter().flatten() {
            let view = &self.view;
            let Some(service) = view.service(id) else { continue };
            let mut spec = tuning.apply(service.requested_spec());
            if revision::deferred_replicas(service, &spec).is_some() {
                spec.mode = service.requested_spec().mode.clone();
            }
            // Each write of a job would run it again.
            if spec == *service.requested_spec() || queue::is_unscheduled_job(&spec) {
                continue;
            }
            // What the present version does not allow is left to the step.
            let Ok(mut changes) = self.validator.update_changes(view, release, &author, service, spec) else {
                continue;
            };
            self.validator.authorize(view, release, &changes).map_err(Error::Entry)?;
            revision::record(view, &author, self.now, &mut changes);
            changes.extend(adjusted_releases(view, &author, None, &changes));
            self.apply(changes)?;
        }
        Ok(())
    }

    /// Applies the lower numbers of replicas that a release has deferred, once it has succeeded or needs their room for that.
    pub(crate) fn scale_down_if_due(&mut self, release: &Release) -> Result<(), Conflict> {
        let (view, now) = (&self.view, self.now);
        let is_deferred = |service: &&Arc<Service>| {
            service.tuning.deferred_scale_down.is_some_and(|deferred| deferred.release == Some(release.id))
        };
        let services: Vec<_> = view.services_of_stack(&release.stack).filter(is_deferred).collect();
        let is_due = !services.is_empty()
            && (release.state == ReleaseState::Succeeded
                || !release.state.has_ended() && replacement::needs_room(view, release, &services, now));
        if !is_due {
            return Ok(());
        }
        let scaled =
            services.iter().map(|service| revision::transition(view, service, Event::ScaleDown, now));
        let changes = scaled.map(|service| Change::Put(service.into())).collect();
        self.apply(changes)
    }
}

/// Returns the difference between a step and the last spec that was submitted for its service, if all of it is tuning.
fn tuning_of(view: &View, release: &Release, step: &ReleaseStep) -> Option<(ServiceId, TuningChange)> {
    let service = step::current(view, &release.stack, step)?;
    let spec_in = |release: &Release| {
        let own = release.steps.iter().find(|it| it.name == step.name)?;
        Some(step::with_present_values(view, release, own, own.spec()?, service))
    };
    let mut releases = view.releases_of_stack(&release.stack);
    let before = match releases.rfind(|it| it.steps.iter().any(|other| other.name == step.name)) {
        Some(earlier) => spec_in(earlier)?,
        None => service.requested_spec().clone(),
    };
    let after = spec_in(release)?;
    TuningChange::is_whole_change(&before, &after)
        .then(|| (service.id, TuningChange::between(&before, &after)))
}
