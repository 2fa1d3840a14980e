//! Labels of Traefik that nothing serves.

use std::time::Duration;

use model::{LabelFormat, Service};
use problem::{Detected, Kind, Object, Remedy, Severity};
use store::View;

/// The time in which the deployment of a stack creates Traefik.
const DELAY: Duration = problem::latency::checked_delay(Duration::from_secs(10));
const CAUSE: &str =
    "its labels of Traefik have no effect: no service runs Traefik, and the cluster does not read them";
const ADVICE: &str =
    "deploy Traefik, or turn on `swarm update --traefik-labels`, and update the service with --force";

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let labelled = Vec::from_iter(view.services().filter(|service| has_unread_labels(service)));
    if labelled.is_empty() || may_be_served(view) {
        return Vec::new();
    }
    let remedy = Remedy::new(ADVICE, "the labels of other services become routes too");
    let problem =
        |object| Detected::new(Kind::RouteIgnored, Severity::Warning, object, CAUSE, remedy.clone());
    labelled.into_iter().map(|service| problem(Object::service(service)).delay(DELAY)).collect()
}

/// Returns a warning for the user who has created or updated such a service.
pub fn ignored_route_warning(view: &View, service: &Service) -> Option<String> {
    (has_unread_labels(service) && !may_be_served(view))
        .then(|| format!("service {}: {CAUSE}; {ADVICE}", service.spec.name))
}

fn has_unread_labels(Service { spec, .. }: &Service) -> bool {
    spec.endpoint.route_format.is_none() && LabelFormat::detect(&spec.labels) == Some(LabelFormat::Traefik)
}

fn may_be_served(view: &View) -> bool {
    view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().accepts_traefik_labels)
        || view.services().any(|service| may_be_traefik(service))
}

/// Returns `true` for its image, but not for `traefik/whoami`, and for any service on the ports of a proxy.
fn may_be_traefik(Service { spec, .. }: &Service) -> bool {
    spec.task.container.image.rsplit('/').next().is_some_and(|name| name.contains("traefik"))
        || spec.endpoint.ports.iter().any(|port| matches!(port.published, 80 | 443))
}
