//! The services that authenticate the requests of routes.

use model::{Service, ServiceSpec};
use route::{AuthServer, Policy, Route, Scheme};
use store::View;

use crate::route_status::has_running_task;

/// Returns the reason why the proxy cannot ask an authentication service of a route, which then refuses all requests.
pub(crate) fn problem(view: &View, policy: &Policy) -> Option<String> {
    policy.auth_servers().find_map(|server| {
        let AuthServer::Service { name, port, .. } = server else { return None };
        let cause = match view.service_by_name(name) {
            None => "does not exist: create it, or write its full name in the URL".to_owned(),
            Some(service)
                if !service.spec.routes().iter().any(|it| it.port == *port && it.scheme != Scheme::Tls) =>
            {
                format!("has no route to its port {port}: add one, or correct the port in the URL")
            }
            Some(service)
                if !service.spec.labels.extensions().autoscale.scales_from_zero()
                    && !has_running_task(view, service) =>
            {
                without_task(view, service).to_owned()
            }
            Some(_) => return None,
        };
        Some(format!("closed: the authentication service '{name}' {cause}"))
    })
}

fn without_task(view: &View, service: &Service) -> &'static str {
    let live = || view.tasks_of_service(service.id).filter(|task| task.is_live());
    if live().any(|task| task.is_restarting()) {
        "is restarting: wait until it is ready"
    } else if live().any(|task| task.is_unhealthy()) {
        "is unhealthy: see `drover service why`"
    } else {
        "has no running task: start one"
    }
}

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
