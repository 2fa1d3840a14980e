//! The routes that the role `deploy` may add.

use model::{GrantKind, ServiceSpec};
use route::{Host, Route};

use crate::scope::Scope;
use crate::{Denied, grants, refuse, registries};

/// Refuses new routes that could take requests of other stacks, and the certificates of these. Secrets outside of all
/// stacks are shared for this purpose, in which the user cannot read them.
pub(crate) fn check(
    scope: Scope<'_>,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Denied> {
    scope.view.route_secrets(spec).try_for_each(|(_, secret)| scope.check_shared(&secret.spec.labels))?;
    let (routes, present) = (spec.routes(), current.map(ServiceSpec::routes).unwrap_or_default());
    if routes.is_empty() || routes == present {
        return Ok(());
    }
    // In Traefik's order, such a route would also precede those that other stacks add later.
    let takes_any_host = |route: &&Route| route.priority.is_some() && route.host.as_str() == Host::ANY;
    let is_present = |route: &Route| {
        present.iter().any(|old| old.has_same_requests(route) && old.priority >= route.priority)
    };
    if let Some(route) =
        routes.iter().filter(takes_any_host).find(|route| scope.is_restricted() && !is_present(route))
    {
        return refuse(format!("has the route {route} for all hosts: add Host() to its rule"));
    }
    let added = routes.iter().filter(|route| !present.iter().any(|old| old.has_same_requests(route)));
    check_registries(scope, &added.collect::<Vec<_>>())?;
    let others = scope.view.services_with_routes_on(routes.iter().map(|route| &route.host));
    let specs = others.iter().flat_map(|service| service.active_specs());
    for other in specs.filter(|other| !scope.includes(&other.labels)) {
        for taken in other.routes().iter() {
            let is_new = |route: &Route| {
                !present.iter().any(|old| {
                    old.has_same_requests(route) && (old.may_precede(taken) || !route.may_precede(taken))
                })
            };
            if let Some(route) = routes.iter().find(|route| {
                conflicts(route, taken) && is_new(route) && !grants::allows_route(scope, route, taken)
            }) {
                return refuse(format!(
                    "has the route {route}, whose host belongs to the service {}{}",
                    other.name,
                    grants::hint(GrantKind::Host, route.host.as_str())
                ));
            }
        }
    }
    Ok(())
}

/// Refuses routes that could answer for the registry of another stack's image.
fn check_registries(scope: Scope<'_>, routes: &[&Route]) -> Result<(), Denied> {
    let registries = registries::of_other_stacks(scope);
    for registry in registries.iter().filter(|it| [route::HTTP_PORT, route::HTTPS_PORT].contains(&it.port)) {
        let answers = |route: &&&Route| match route.host.as_str().strip_prefix('*') {
            Some(suffix) => registry.is_on_nodes && registry.host.ends_with(suffix),
            None => route.host.as_str() == registry.host,
        };
        if let Some(route) = routes.iter().find(answers) {
            let images = &registry.images;
            return refuse(format!(
                "has the route {route}, from whose host nodes pull {images}; choose another host"
            ));
        }
    }
    Ok(())
}

fn conflicts(route: &Route, taken: &Route) -> bool {
    // A route for all other hosts reserves none of them.
    route.host == taken.host
        || route.host.overlaps(&taken.host) && taken.conditions.iter().any(|it| it.selects_host(&route.host))
        || taken.host.as_str() != Host::ANY && (route.host.overlaps(&taken.host) || route.may_precede(taken))
}
