//! Services that serve until a successor with another name has taken over their routes and ports.

use std::sync::Arc;

use model::{ReleaseState, Service};

use crate::View;

impl View {
    /// Returns the oldest service of the same stack that has had a route or a port of this one before it. Only a
    /// deployment that removes the older service lets both have it.
    pub fn replaced_service(&self, successor: &Service) -> Option<&Arc<Service>> {
        let oldest = self
            .services_sharing_entry_point(successor)
            .into_iter()
            .min_by_key(|other| other.meta.created_at);
        oldest.filter(|other| other.meta.created_at < successor.meta.created_at)
    }

    /// Returns the other services of the same stack that have a route or a port of this one.
    pub fn services_sharing_entry_point(&self, Service { id, spec, .. }: &Service) -> Vec<&Arc<Service>> {
        let Some(stack) = spec.stack() else { return Vec::new() };
        let mut others = self.services_with_routes_on(spec.routes().iter().map(|route| &route.host));
        others
            .extend(spec.endpoint.ingress_ports().flat_map(|port| self.services_using_port(port.published)));
        others.retain(|other| {
            other.id != *id && other.spec.stack() == Some(stack) && other.spec.shares_entry_point(spec)
        });
        others
    }

    /// Returns `true` if the deployment that has created a successor has ended, and the replaced service still serves.
    pub fn is_abandoned_successor(&self, service: &Service) -> bool {
        let first_revision = self.revisions_of_service(service.id).next();
        let release = first_revision.and_then(|revision| self.release_of(revision));
        release.is_some_and(|release| release.state != ReleaseState::Succeeded)
            && self
                .replaced_service(service)
                .is_some_and(|old| self.has_ready_task(old) && !self.is_being_replaced(old))
    }

    /// Returns `true` if a replica of a service is ready, and is not told to stop.
    pub fn has_ready_task(&self, service: &Service) -> bool {
        self.tasks_of_service(service.id).any(|task| task.is_live() && task.is_ready())
    }

    /// Returns `true` if a running deployment removes this service at its end.
    pub fn is_being_replaced(&self, service: &Service) -> bool {
        let releases = service.spec.stack().into_iter().flat_map(|stack| self.releases_of_stack(stack));
        let running = releases.filter(|release| release.state == ReleaseState::Running);
        running.flat_map(|release| release.final_removals()).any(|step| step.name == service.spec.name)
    }
}
