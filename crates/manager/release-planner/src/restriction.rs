//! The restrictions that a release adds to routes. They do not wait for its new versions.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Release, ReleaseKind, Service, ServiceSpec, Timestamp, TuningChange};
use orchestrator::revision::{Author, Event, TunedSpecs, transition};
use route::{AuthServer, Route};
use store::{Change, Conflict, View};

use crate::edit::with_later_edits;
use crate::{Transaction, Validator, adjusted_releases, step};

impl<V: Validator> Transaction<V> {
    /// Tunes the services of a submitted release with the restrictions that wait in its specs.
    pub(crate) fn restrict_services(&mut self, release: &Release) -> Result<(), Conflict> {
        let view = self.view.clone();
        let written = release.services.iter().filter(|it| it.action.writes_spec()).filter_map(|it| {
            let service = view.service(it.revision.service)?;
            Some((service, &*service.revisions.pending()?.spec))
        });
        let remaining =
            release.steps.iter().filter_map(|it| step::current(&view, &release.stack, it).zip(it.spec()));
        for (service, wanted) in written.chain(remaining).filter(|(it, _)| !it.spec.mode.is_job()) {
            let added = AddedRestrictions { view: &self.view, release, wanted };
            let Some(next) = added.restricted_service(service, self.now) else { continue };
            // Earlier releases take a write that keeps the requested spec for a scaling to the present count.
            let is_edit = next.requested_spec() != service.requested_spec();
            let mut changes = vec![Change::Put(next.into())];
            if self.validator.authorize(&self.view, release, &changes).is_err() {
                continue;
            }
            if is_edit {
                changes.extend(adjusted_releases(&self.view, &Author::default(), None, &changes));
            }
            self.apply(changes)?;
        }
        Ok(())
    }
}

/// Returns the spec of a step with the restrictions that wait in later releases. The service may have lacked their routes.
pub(crate) fn with_later_restrictions(view: &View, release: &Release, mut spec: ServiceSpec) -> ServiceSpec {
    if spec.mode.is_job() {
        return spec;
    }
    let service = view.service_by_name(&spec.name).map(Arc::as_ref);
    let later = view.releases_of_stack(&release.stack).filter(|it| it.sequence > release.sequence);
    for other in later.filter(|it| it.kind == ReleaseKind::Deploy) {
        let Some(step) = other.steps.iter().find(|it| it.name == spec.name) else { continue };
        let Some(submitted) = step.spec() else { continue };
        let edited = service.map(|service| with_later_edits(view, other, service, submitted));
        let wanted = edited.as_ref().unwrap_or(submitted);
        spec.endpoint.route_format = route_resolution::label_format(view, &spec, service);
        spec = AddedRestrictions { view, release: other, wanted }.restricted(&spec).unwrap_or(spec);
    }
    spec
}

/// The restrictions of one service.
struct AddedRestrictions<'a> {
    view: &'a View,
    release: &'a Release,
    wanted: &'a ServiceSpec,
}

impl AddedRestrictions<'_> {
    /// Returns a service with the restrictions. It has no new revision: they belong to that of the release.
    fn restricted_service(&self, service: &Service, now: Timestamp) -> Option<Service> {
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
        Some(next)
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
