//! Warnings about services that share a URL by weight, of which only some restrict access.

use model::ServiceSpec;
use route::{LabelFormat, Middleware, Route};
use store::View;

use crate::routes::label_format;

/// Returns the warnings about the routes of a spec that is about to be stored.
pub(crate) fn route_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let mut spec = spec.clone();
    spec.endpoint.route_format = label_format(view, &spec, None);
    let routes = route_resolution::routes(view, &spec);
    let weighted: Vec<&Route> = routes.iter().filter(|route| route.weight.is_some()).collect();
    let mut warnings = Vec::new();
    if spec.endpoint.route_format == Some(LabelFormat::StrictTraefik) {
        warnings.extend(route::traefik_warnings(&spec.labels));
    }
    if weighted.is_empty() {
        return warnings;
    }
    let others = view.services_with_routes_on(weighted.iter().map(|route| &route.host));
    for other in others.iter().map(|other| &other.spec).filter(|other| other.name != spec.name) {
        for existing in route_resolution::routes(view, other).iter() {
            for &route in &weighted {
                let (own, others) = ((route, &*spec.name), (existing, &*other.name));
                warnings.extend(missing_password(own, others).or_else(|| missing_password(others, own)));
            }
        }
    }
    warnings
}

/// Returns a warning if the first route gets a share of the requests that the second one protects. Each comes with the
/// name of its service.
pub(crate) fn missing_password(
    (open, name): (&Route, &str),
    (protected, other): (&Route, &str),
) -> Option<String> {
    let is_shared = open.has_same_requests(protected) && open.priority == protected.priority;
    let is_missing = |kind: &_| !protections(open).any(|own| own == *kind);
    let (what, option) = protections(protected).find(is_missing).filter(|_| is_shared)?;
    Some(format!(
        "unsafe: service '{name}' serves {open} without the {what} of '{other}': give both {option}"
    ))
}

/// Returns the kinds of protection of a route, each with its option.
fn protections(route: &Route) -> impl Iterator<Item = (&'static str, &'static str)> {
    route.policy.middlewares.iter().filter(|it| it.is_protection()).map(|it| match it {
        Middleware::BasicAuth(_) => ("password", "basic_auth"),
        Middleware::ForwardAuth(_) => ("authentication", "forward_auth"),
        Middleware::Allow(_) => ("address list", "allow"),
        Middleware::Deny(_) => ("address list", "deny"),
        _ => ("options", "the same ones"),
    })
}
