//! The restrictions of routes that an automatic rollback keeps.

use model::{FormatVersion, Service, ServiceSpec, SpecPart, SpecVersion, Tuning};
use route_resolution::{Comparison, Exposure};
use store::View;

/// Returns a restored spec with the restrictions in effect, and one with all routes in effect. Either may be invalid.
pub fn restricted_specs(service: &Service, restored: &ServiceSpec) -> [ServiceSpec; 2] {
    let is_of_route = |name: &str| label::split_route(name).is_some() || name.starts_with("traefik.");
    let mut tuning = Tuning::between(restored, &service.spec);
    tuning.retain_labels(is_of_route);
    let mut rerouted = restored.clone();
    rerouted.endpoint.route_format = service.spec.endpoint.route_format;
    for part in SpecPart::between(restored, &service.spec) {
        if matches!(&part, SpecPart::Label(name) if is_of_route(name)) {
            part.copy(&service.spec, &mut rerouted);
        }
    }
    [tuning.apply(restored), rerouted]
}

/// Returns the spec to which a failed update returns, or `None` if none can have the restrictions in effect.
pub(crate) fn rollback_target(view: &View, service: &Service) -> Option<(ServiceSpec, SpecVersion)> {
    let (restored, version) = service.automatic_rollback_target()?;
    if view.format() < FormatVersion::V5 || !opens_routes(view, service, &restored) {
        return Some((restored, version));
    }
    restricted_specs(service, &restored).into_iter().find_map(|mut spec| {
        spec.mode = restored.mode.clone();
        if spec.middlewares() != restored.middlewares() {
            // Other stacks get only definitions that were shared with them in their own spec.
            let is_present = service.spec.shared_middlewares() == Some((spec.stack(), spec.middlewares()));
            spec.endpoint.shares_middlewares = is_present
                || (restored.endpoint.shares_middlewares && service.spec.endpoint.shares_middlewares);
        }
        (spec.validate().is_ok() && !opens_routes(view, service, &spec)).then_some((spec, version))
    })
}

/// Returns `true` if a spec removes or changes a restriction of the service, or of one that uses its middlewares.
fn opens_routes(view: &View, service: &Service, spec: &ServiceSpec) -> bool {
    let (next, _) = route_resolution::preview(view, Service { spec: spec.clone(), ..service.clone() }, 0);
    let dependents = route_resolution::dependents(view, service.spec.middlewares().keys());
    let others = dependents.into_iter().filter(|id| *id != service.id).filter_map(|id| view.service(id));
    others.map(|it| (&it.spec, &it.spec)).chain([(&service.spec, spec)]).any(|(old, new)| {
        let (before, after) = (Exposure::of(view, old), Exposure::of(&next, new));
        let removed = after.removed_restrictions(&before, Comparison::Values);
        removed.iter().any(|gap| gap.restricted.route().is_some())
    })
}
