//! Services that serve until a successor with another name has taken over their routes and ports.

use std::sync::Arc;

use model::{ReleaseState, Service};

use crate::View;

impl View {
    /// Returns the oldest service of the same stack that has had a route or a port of this one before it. Only a
    /// deployment that removes the older service lets both have it.
    pub fn replaced_service(&self, successor: &Service) -> Option<&Arc<Service>> {
        let spec = &successor.spec;
        let stack = spec.stack()?;
        let mut others = self.services_with_routes_on(spec.routes().iter().map(|route| &route.host));
        others
            .extend(spec.endpoint.ingress_ports().flat_map(|port| self.services_using_port(port.published)));
        others.retain(|other| {
            other.meta.created_at < successor.meta.created_at
                && other.spec.stack() == Some(stack)
                && other.spec.shares_entry_point(spec)
        });
        others.into_iter().min_by_key(|other| other.meta.created_at)
    }

    /// Returns `true` if a running deployment removes this service at its end.
    pub fn is_being_replaced(&self, service: &Service) -> bool {
        let releases = service.spec.stack().into_iter().flat_map(|stack| self.releases_of_stack(stack));
        let running = releases.filter(|release| release.state == ReleaseState::Running);
        running.flat_map(|release| release.final_removals()).any(|step| step.name == service.spec.name)
    }
}
