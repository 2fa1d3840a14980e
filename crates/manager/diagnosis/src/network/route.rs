//! Routes that do not work or are unsafe, and their certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use control::{RouteFault, RouteProblem, RouteStatus};
use engine_json::Time;
use model::Service;
use problem::{Detected, Kind, Object, ObjectKind, Remedy, Severity};
use store::View;

/// A deployment changes the services of a URL one after the other.
const DELAY: Duration = Duration::from_secs(3);

pub(crate) fn problems(view: &View, statuses: &[RouteStatus<'_>]) -> Vec<Detected> {
    let served = statuses.iter().filter(|status| !is_stopped(status.service));
    let served: BTreeSet<String> = served.map(|status| status.route.to_string()).collect();
    // The routes of a host share their certificate, and those of a service their tasks.
    let mut by_id: BTreeMap<String, Detected> = BTreeMap::new();
    for status in statuses.iter().filter(|status| !status.problems.is_empty()) {
        let others = status.problems.iter().filter_map(|problem| route_problem(status, problem, &served));
        for detected in certificate_problem(view, status).into_iter().chain(others) {
            let problem = &mut by_id.entry(detected.problem.id.clone()).or_insert(detected).problem;
            problem.evidence.push(format!("{} is a route of {}", status.route, status.service.spec.name));
            problem.related.push(Object::service(status.service));
        }
    }
    for Detected { problem, .. } in by_id.values_mut() {
        problem.related.sort();
        problem.related.dedup();
        problem.related.retain(|object| *object != problem.object);
    }
    by_id.into_values().collect()
}

/// Returns `true` if a service has no replicas, and no request starts one.
pub(crate) fn is_stopped(service: &Service) -> bool {
    service.spec.replicas() == Some(0) && service.spec.autoscale_bounds().is_none()
}

fn route_object(url: &str, service: &Service) -> Object {
    Object { stack: Object::service(service).stack, ..Object::new(ObjectKind::Route, url, url) }
}

fn route_problem(
    status: &RouteStatus<'_>,
    problem: &RouteProblem,
    served: &BTreeSet<String>,
) -> Option<Detected> {
    let (url, service, text) = (status.route.to_string(), status.service, &problem.text);
    let route = route_object(&url, service);
    let detected = match problem.fault {
        RouteFault::NoTask if !served.contains(&url) => {
            let remedy =
                Remedy::advice("if it should answer, scale it up; with --autoscale 0..N, requests start it");
            let cause = format!("its route {url} has no backend, since it is scaled to 0");
            Detected::new(
                Kind::RouteWithoutBackend,
                Severity::Warning,
                Object::service(service),
                cause,
                remedy,
            )
        }
        RouteFault::Closed => {
            let remedy = Remedy::new(
                "create the missing option set or middleware, or make the authentication service available; the route then opens by itself",
                "a replacement may admit more clients",
            );
            Detected::new(Kind::RouteClosed, Severity::Critical, route, text, remedy)
        }
        RouteFault::Conflict => {
            let remedy =
                Remedy::new("remove the route from one of the services", "the other one gets all requests");
            Detected::new(Kind::RouteConflict, Severity::Critical, route, text, remedy)
        }
        RouteFault::Unsafe => {
            let remedy = Remedy::new(
                "give all routes of this URL the same restrictions (docs/traffic/route-options.md, docs/swarm/traefik.md)",
                "clients that rely on the missing protection are refused",
            );
            Detected::new(Kind::RouteUnsafe, Severity::Warning, route, text, remedy)
        }
        // Missing tasks and taken ports are problems of the service.
        RouteFault::NoTask | RouteFault::PortTaken | RouteFault::Certificate(_) => return None,
    };
    Some(detected.delay(DELAY))
}

/// Returns the problem of a route's certificate. A failed order explains an expiry, and so replaces it.
fn certificate_problem(view: &View, status: &RouteStatus<'_>) -> Option<Detected> {
    use control::CertificateFault::{Expired, Expiring, Invalid, NotOrdered, OrderFailed, Staging};

    let find = |fault| status.problems.iter().find(|problem| problem.fault == RouteFault::Certificate(fault));
    let replacement = || {
        let text = "create secrets with a new certificate and its key, and name them in the option certificate of the route";
        Remedy::advice(text)
    };
    let (kind, cause, remedy) = if let Some(failure) = find(OrderFailed) {
        let remedy = crate::network::certificate::order_remedy(view, &status.certificate_name);
        (
            Kind::CertificateOrderFailed,
            format!("the order of its certificate has failed: {}", failure.text),
            remedy,
        )
    } else if find(Staging).is_some() {
        let text = "select the production server with `swarm update --acme-directory`";
        let remedy = Remedy::new(text, "the orders count towards its rate limits");
        (
            Kind::CertificateStaging,
            "no client trusts its certificate, which is from a staging server".to_owned(),
            remedy,
        )
    } else if let Some(invalid) = find(Invalid) {
        (Kind::CertificateInvalid, format!("its certificate cannot be used: {}", invalid.text), replacement())
    } else {
        (Kind::CertificateExpiring, find(Expired).or(find(Expiring))?.text.clone(), replacement())
    };
    let is_valid = status.expires_at.is_some() && find(Expired).is_none();
    let severity = if is_valid { Severity::Warning } else { Severity::Critical };
    let validity = match status.expires_at {
        Some(end) => format!("the certificate is valid until {}", Time::from(end)),
        None => "clients get a self-signed certificate".to_owned(),
    };
    let object = route_object(&format!("https://{}", status.certificate_name), status.service);
    let detected = Detected::new(kind, severity, object, cause, remedy).evidence([validity]);
    Some(detected.evidence(find(NotOrdered).map(|reason| &reason.text)))
}
