//! The warnings about the forward authentication of routes.

use model::ServiceSpec;
use route::{AuthServer, Route};
use store::View;

/// Returns a warning about the forward authentication of a resolved route, whose spec is about to be stored.
pub(crate) fn warning(view: &View, spec: &ServiceSpec, route: &Route) -> Option<String> {
    // The same deployment may yet create these.
    let is_own = |name: &str| {
        name == spec.name || spec.stack().is_some_and(|stack| name.starts_with(&format!("{stack}_")))
    };
    let missing = route.policy.auth_servers().find_map(|server| {
        let AuthServer::Service { name, .. } = server else { return None };
        (!is_own(name) && view.service_by_name(name).is_none()).then_some(name)
    });
    if let Some(name) = missing {
        return Some(format!(
            "the route {route} is closed while the authentication service '{name}' does not exist: create it, or write \
             its full name in the URL"
        ));
    }
    route.policy.ignores_dot_segments_option().then(|| {
        format!("dot_segments has no effect on the route {route}, which also has forward_auth: check its option sets")
    })
}
