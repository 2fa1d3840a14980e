//! Warnings about services that share a URL by weight, of which only some ask for a password.

use model::ServiceSpec;
use route::Route;
use store::View;

use crate::routes::label_format;

/// Returns the warnings about the routes of a spec that is about to be stored.
pub(crate) fn route_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let mut spec = spec.clone();
    spec.endpoint.route_format = label_format(view, &spec, None);
    let routes = spec.routes();
    let weighted: Vec<&Route> = routes.iter().filter(|route| route.weight.is_some()).collect();
    let mut warnings = Vec::new();
    if weighted.is_empty() {
        return warnings;
    }
    for other in view.services().map(|other| &other.spec).filter(|other| other.name != spec.name) {
        for existing in other.routes().iter() {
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
    let is_shared =
        (open.scheme, &open.host, &open.path) == (protected.scheme, &protected.host, &protected.path);
    (is_shared && open.policy.users.is_empty() && !protected.policy.users.is_empty()).then(|| {
        format!(
            "unsafe: service '{name}' serves {open} without the password of '{other}': give both basic_auth"
        )
    })
}
