//! The planning stage that binds what was not bound when its service was written.

use std::collections::BTreeSet;

use model::{Service, ServiceId};
use store::{Draft, Env, ServiceExtent, Touched, View};

use crate::binding::{bindings, has_traefik_labels};

/// Binds the names that have got a definition, or that a chain, a pending update or a rollback has added.
pub fn plan(draft: &mut Draft, touched: &Touched, _: &mut Env<'_>) {
    for id in affected_services(draft.view(), touched) {
        let Some(service) = draft.view().service(id).filter(|service| has_traefik_labels(service)) else {
            continue;
        };
        let middleware_bindings = bindings(draft.view(), service);
        if middleware_bindings != service.middleware_bindings {
            draft.put(Service { middleware_bindings, ..Service::clone(service) });
        }
    }
}

/// The removal of a definition adds no binding, so the present definitions suffice.
fn affected_services(view: &View, touched: &Touched) -> BTreeSet<ServiceId> {
    let Touched::Only { services, .. } = touched else {
        return view.services().map(|service| service.id).collect();
    };
    let written = services
        .iter()
        .filter(|(_, extent)| **extent == ServiceExtent::Whole)
        .filter_map(|(id, _)| view.service(*id));
    let specs = written.clone().flat_map(|service| service.active_specs());
    let mut affected = crate::dependents(view, specs.flat_map(|spec| spec.middlewares().keys()));
    affected.extend(written.map(|service| service.id));
    affected
}
