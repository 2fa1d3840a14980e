//! The restrictions of routes and ports that an automatic rollback keeps.

use model::{FormatVersion, Service, ServiceSpec, SpecPart, SpecVersion, Tuning};
use route_resolution::{Comparison, Write, rollback_opens};
use store::View;

/// Returns a restored spec with the restrictions in effect, and one with all routes in effect. Each is followed by
/// one that also has the published ports in effect. Any of them may be invalid.
pub fn restricted_specs(service: &Service, restored: &ServiceSpec) -> [ServiceSpec; 4] {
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
    let restricted = tuning.apply(restored);
    let [first, second] = [&restricted, &rerouted].map(|it| with_ports_of(&service.spec, it));
    [restricted, first, rerouted, second]
}

fn with_ports_of(present: &ServiceSpec, restored: &ServiceSpec) -> ServiceSpec {
    let mut spec = restored.clone();
    spec.endpoint.ports.clone_from(&present.endpoint.ports);
    for part in SpecPart::between(restored, present) {
        if matches!(&part, SpecPart::Label(name) if label::split_port(name).is_some()) {
            part.copy(present, &mut spec);
        }
    }
    spec
}

/// Returns the spec to which a failed update returns, or `None` if none can have the restrictions in effect.
pub(crate) fn rollback_target(view: &View, service: &Service) -> Option<(ServiceSpec, SpecVersion)> {
    let (restored, version) = service.automatic_rollback_target()?;
    if view.format() < FormatVersion::V5 || !adds_risk(view, service, &restored) {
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
        (spec.validate().is_ok() && !adds_risk(view, service, &spec)).then_some((spec, version))
    })
}

fn adds_risk(view: &View, service: &Service, spec: &ServiceSpec) -> bool {
    rollback_opens(view, service, spec) || !Write::of(view, spec).transfers(Comparison::Values).is_empty()
}
