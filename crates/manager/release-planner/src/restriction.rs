//! The restrictions that a release adds to routes. They do not wait for its new versions.

use std::collections::BTreeSet;

use model::{Release, ReleaseOperation, Service, ServiceSpec, Timestamp, TuningChange};
use orchestrator::revision::{Event, TunedSpecs, transition};
use route::{AuthServer, Route};
use store::{Change, Conflict, View};

use crate::{Transaction, Validator, step};

impl<V: Validator> Transaction<V> {
    /// Adds the restrictions in the specs of a submitted release to all specs that are in effect before them.
    pub(crate) fn restrict_earlier_specs(&mut self, release: &Release) -> Result<(), Conflict> {
        let view = self.view.clone();
        let written = release.services.iter().filter(|it| it.action.writes_spec()).filter_map(|it| {
            let service = view.service(it.revision.service)?;
            Some((service, &*service.revisions.pending()?.spec))
        });
        let remaining =
            release.steps.iter().filter_map(|it| step::current(&view, &release.stack, it).zip(it.spec()));
        for (service, wanted) in written.chain(remaining).filter(|(it, _)| !it.spec.mode.is_job()) {
            let added = AddedRestrictions { view: &self.view, release, service, wanted };
            let mut changes = Vec::from_iter(added.service_change(self.now));
            if self.validator.authorize(&self.view, release, &changes).is_ok() {
                changes.extend(added.step_changes());
                self.apply(changes)?;
            }
        }
        Ok(())
    }
}

/// The restrictions of one service.
struct AddedRestrictions<'a> {
    view: &'a View,
    release: &'a Release,
    service: &'a Service,
    wanted: &'a ServiceSpec,
}

impl AddedRestrictions<'_> {
    /// Returns a write that makes no revision: the restrictions belong to that of the release.
    fn service_change(&self, now: Timestamp) -> Option<Change> {
        let service = self.service;
        let [running, requested] =
            [&service.spec, service.requested_spec()].map(|spec| self.restricted(spec));
        if running.is_none() && requested.is_none() {
            return None;
        }
        let specs = TunedSpecs {
            running: running.as_ref().unwrap_or(&service.spec),
            requested: requested.as_ref().unwrap_or(service.requested_spec()),
        };
        let mut next = transition(self.view, service, Event::TuneEarly(specs), now);
        route_resolution::bind(self.view, &mut next);
        Some(Change::Put(next.into()))
    }

    /// Returns the writes of the earlier releases that would open the routes again.
    fn step_changes(&self) -> Vec<Change> {
        let earlier = self.view.releases_of_stack(&self.release.stack).filter(|it| it.id != self.release.id);
        let changes = earlier.filter_map(|release| {
            let at = release.steps.iter().position(|step| step.name == self.wanted.name)?;
            let mut spec = release.steps[at].spec()?.clone();
            spec.endpoint.route_format = route_resolution::label_format(self.view, &spec, Some(self.service));
            let operation = ReleaseOperation::Put(Box::new(self.restricted(&spec)?));
            let mut release = Release::clone(release);
            release.steps[at].operation = operation;
            Some(Change::Put(release.into()))
        });
        changes.collect()
    }

    /// Returns an earlier spec with the restrictions that work there, if there are any.
    fn restricted(&self, earlier: &ServiceSpec) -> Option<ServiceSpec> {
        let changed =
            self.wanted.labels.keys().filter(|it| earlier.labels.get(*it) != self.wanted.labels.get(*it));
        let groups: BTreeSet<&str> = changed.map(|label| group_of(label)).collect();
        let mut spec = earlier.clone();
        for group in groups {
            let mut tuning = TuningChange::between(earlier, self.wanted);
            tuning.retain_labels(|label| group_of(label) == group);
            if !tuning.restricts_routes() {
                continue;
            }
            let mut next = ServiceSpec { mode: spec.mode.clone(), ..tuning.apply(&spec) };
            if next.middlewares() != spec.middlewares() {
                next.endpoint.shares_middlewares =
                    route_resolution::shares_middlewares(self.view, &next, None);
            }
            if next.validate().is_ok() && self.only_restricts(&spec, &next) {
                spec = next;
            }
        }
        (spec != *earlier).then_some(spec)
    }

    /// Returns `false` also for a changed restriction, which may admit more than before.
    fn only_restricts(&self, before: &ServiceSpec, after: &ServiceSpec) -> bool {
        let keeps_definitions =
            before.middlewares().iter().all(|(name, it)| after.middlewares().get(name) == Some(it))
                && (before.middlewares().is_empty()
                    || before.endpoint.shares_middlewares == after.endpoint.shares_middlewares);
        let [before, after] = [before, after].map(|spec| route_resolution::routes(self.view, spec));
        keeps_definitions
            && before.len() == after.len()
            && before.iter().zip(after.iter()).all(|(old, new)| self.only_restricts_route(old, new))
    }

    fn only_restricts_route(&self, old: &Route, new: &Route) -> bool {
        let mut added = route::Policy::clone(&new.policy);
        added.middlewares.retain(|it| !old.policy.middlewares.contains(it));
        // Tuning only extends the list of denied addresses.
        let mut kept = old.policy.middlewares.iter().filter(|it| !matches!(it, route::Middleware::Deny(_)));
        let awaits_server = added.auth_servers().any(|server| self.is_changing(server));
        kept.all(|it| new.policy.middlewares.contains(it))
            && added.middlewares.iter().all(|it| route_resolution::restriction_name(it).is_some())
            && !added.is_closed()
            && !awaits_server
            && route_resolution::auth_problem(self.view, &added).is_none()
    }

    /// Returns `true` if only a version of the server that does not run yet may be able to authenticate.
    fn is_changing(&self, server: &AuthServer) -> bool {
        let AuthServer::Service { name, .. } = server else { return false };
        let Self { view, release, .. } = *self;
        release.services.iter().any(|it| it.name == *name && it.action.writes_spec())
            || release.steps.iter().any(|it| it.name == *name && step::is_change(view, release, it))
            || view.service_by_name(name).is_some_and(|it| it.has_pending_update() || it.is_rolling_out())
    }
}

/// Returns the same text for labels that apply only together.
fn group_of(label: &str) -> &str {
    if label.starts_with("traefik.") {
        return "traefik";
    }
    label.trim_end_matches("_headers").trim_end_matches("_cookies")
}
