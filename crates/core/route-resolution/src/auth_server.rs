//! The services that authenticate the requests of routes.

use model::Service;
use route::{AuthServer, Policy, Scheme};
use store::View;

/// Returns the reason why the proxy cannot ask an authentication service of a route, which then refuses all requests.
pub fn auth_problem(view: &View, policy: &Policy) -> Option<String> {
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

/// Returns `true` if a task of a service can get requests.
pub fn has_running_task(view: &View, service: &Service) -> bool {
    view.tasks_of_service(service.id).any(|task| task.is_in_service() && !task.desired_state.is_stop())
}
