//! The transfer of the restrictions of a failed version to the spec that its rollback restores.

use model::{ServiceSpec, TuningChange};
use route::AuthServer;
use store::View;

use super::Specs;

/// Returns an earlier spec with the restrictions of its running service, unless they cannot work after the whole rollback.
pub(super) fn add(view: &View, earlier: &ServiceSpec, rollback: &Specs) -> Option<ServiceSpec> {
    let failed = &view.service_by_name(&earlier.name)?.spec;
    let mut change = TuningChange::between(earlier, failed);
    change.retain_labels(|name| label::split_route(name).is_some() || name.starts_with("traefik."));
    let restricted = ServiceSpec { mode: earlier.mode.clone(), ..change.apply(earlier) };
    let spec = with_host_addresses(restricted, failed);
    let is_removed = |server: &AuthServer| matches!(server, AuthServer::Service { name, .. } if rollback.get(name).is_some_and(Option::is_none));
    let routes = route_resolution::routes(view, &spec);
    let loses_server = routes.iter().any(|route| route.policy.auth_servers().any(is_removed));
    (!loses_server && spec.validate().is_ok()).then_some(spec)
}

/// Returns a spec whose ports have the host addresses that another one gives to the same targets.
fn with_host_addresses(mut spec: ServiceSpec, failed: &ServiceSpec) -> ServiceSpec {
    for port in &mut spec.endpoint.ports {
        let name = label::PORT_HOST_IP.for_port(port.target);
        if let Some(addresses) = failed.labels.get(&name) {
            spec.labels.insert(name, addresses.clone());
            port.host_ips.clear();
        }
    }
    spec.with_host_ips()
}
