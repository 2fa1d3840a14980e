//! The services that authenticate the requests of routes.

use route::{AuthServer, Policy, Scheme};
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
                "has no running task".to_owned()
            }
            Some(_) => return None,
        };
        Some(format!("closed: the authentication service '{name}' {cause}"))
    })
}
