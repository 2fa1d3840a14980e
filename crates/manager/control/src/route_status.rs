//! The routes of a cluster, and what keeps them from working.

use std::collections::BTreeMap;

use model::{AcmeRefusal, CertificateId, FormatVersion, Protocol, Service, TaskState, Timestamp};
use route::{Host, Route, Scheme};
use store::View;

use crate::route_warning::missing_password;
use crate::routes::{describe_conflict, read_certificate};
use crate::traefik_warning::ServiceRoute;

/// A route with its state.
#[derive(Debug)]
pub struct RouteStatus<'v> {
    pub service: &'v Service,
    pub route: Route,
    /// The end of the validity of its certificate, if it has one.
    pub expires_at: Option<Timestamp>,
    pub problems: Vec<String>,
}

/// Returns all routes, ordered by host and path.
pub fn route_statuses(view: &View, now: Timestamp) -> Vec<RouteStatus<'_>> {
    let mut all: Vec<ServiceRoute<'_>> =
        view.services().flat_map(|service| ServiceRoute::all_of(service)).collect();
    all.sort_by(|ServiceRoute { route: a, .. }, ServiceRoute { route: b, .. }| {
        (&a.host, &a.path, a.scheme).cmp(&(&b.host, &b.path, b.scheme))
    });
    let warnings: Vec<Option<String>> = all.iter().map(|route| route.warning(view, &all)).collect();
    let routes: Vec<(&Service, Route)> = all.into_iter().map(|it| (it.service, it.route)).collect();
    let with_secrets = routes.iter().filter(|(_, route)| !route.certificate_secrets.is_empty());
    let provided: BTreeMap<Host, CertificateState> = with_secrets
        .map(|(service, route)| (route.host.clone(), provided_certificate(view, service, route)))
        .collect();
    let conflicts = conflicts(&routes);
    let versions: BTreeMap<_, _> = view
        .services()
        .filter_map(|service| Some((service.id, service.spec.route_labels()?.format_version())))
        .collect();
    let version_of = |service: &Service| versions.get(&service.id).copied().unwrap_or_default();
    let status = |(((service, route), conflict), warning): (((_, Route), Option<String>), Option<String>)| {
        let CertificateState { expires_at, problem } = match provided.get(&route.host) {
            _ if route.scheme != Scheme::Https => CertificateState::default(),
            Some(state) => state.clone(),
            None => ordered_certificate(view, &route.host, now),
        };
        let has_expired = expires_at.is_some_and(|end| end < now);
        let mut problems: Vec<String> =
            has_expired.then(|| "the certificate has expired".to_owned()).into_iter().collect();
        problems.extend(problem);
        problems.extend(conflict);
        problems.extend(node_problems(view, &route, version_of(service)));
        if route.policy.redirect.is_none() && !has_running_task(view, service) {
            problems.push("no task is running".to_owned());
        }
        problems.extend(warning);
        RouteStatus { service, route, expires_at, problems }
    };
    routes.into_iter().zip(conflicts).zip(warnings).map(status).collect()
}

/// Returns for each route its conflict with another service, which two managers can accept at the same moment, or
/// the password that it lacks.
fn conflicts(routes: &[(&Service, Route)]) -> Vec<Option<String>> {
    let mut by_url: BTreeMap<(&Host, &str), Vec<&(&Service, Route)>> = BTreeMap::new();
    for entry @ (_, route) in routes {
        by_url.entry((&route.host, route.path.path.as_str())).or_default().push(entry);
    }
    let conflict = |(service, route): &(&Service, Route)| {
        // Routes that pass TLS through have no path.
        let paths = [route.path.path.as_str(), ""].into_iter();
        let candidates = paths.filter_map(|path| by_url.get(&(&route.host, path))).flatten();
        let mut others = candidates.filter(|(other, _)| other.id != service.id);
        others.find_map(|(other, existing)| {
            describe_conflict(route, existing, &other.spec.name)
                .or_else(|| missing_password((route, &service.spec.name), (existing, &other.spec.name)))
        })
    };
    routes.iter().map(conflict).collect()
}

/// Returns the hosts of HTTPS routes, each with the end of the validity of its certificate.
pub fn certificate_expiries(view: &View) -> BTreeMap<Host, Option<Timestamp>> {
    let statuses = route_statuses(view, Timestamp::default()).into_iter();
    statuses
        .filter(|status| status.route.scheme == Scheme::Https)
        .map(|status| (status.route.host, status.expires_at))
        .collect()
}

#[derive(Clone, Default)]
struct CertificateState {
    expires_at: Option<Timestamp>,
    problem: Option<String>,
}

fn provided_certificate(view: &View, service: &Service, route: &Route) -> CertificateState {
    let end =
        read_certificate(view, &service.spec, route).map(|read| Timestamp::from_seconds(read.not_after));
    CertificateState {
        expires_at: end.as_ref().ok().copied(),
        problem: end.err().map(|error| error.to_string()),
    }
}

fn ordered_certificate(view: &View, host: &Host, now: Timestamp) -> CertificateState {
    let certificate = view.certificate(CertificateId::of_host(host.as_str()));
    let expires_at = certificate.and_then(|certificate| Some(certificate.issued.as_ref()?.not_after));
    let settings = view.cluster().and_then(|cluster| cluster.spec.labels.extensions().acme.as_ref());
    let refusal = match settings {
        _ if host.is_wildcard() => Some(AcmeRefusal::Wildcard),
        settings => settings.and_then(|settings| settings.directory_for(host.as_str()).err()),
    };
    let problem =
        match (refusal, certificate.and_then(|certificate| certificate.failure.as_ref()), expires_at) {
            (Some(reason), _, None) => Some(format!("self-signed certificate: {reason}")),
            (Some(reason), _, Some(_)) => Some(format!("the certificate is not renewed: {reason}")),
            (None, Some(failure), _) => {
                let minutes = failure.retry_at.duration_since(now).as_secs().div_ceil(60).max(1);
                Some(format!("{} (next attempt within {minutes} min)", failure.message))
            }
            (None, None, None) => Some("ordering a certificate".to_owned()),
            (None, None, Some(_)) => None,
        };
    CertificateState { expires_at, problem }
}

/// Returns the first reasons why nodes do not serve a route.
fn node_problems(view: &View, route: &Route, required: FormatVersion) -> impl Iterator<Item = String> {
    const NODES_MAX: usize = 3;
    let scheme = route.scheme;
    let ready = view.nodes().filter(|node| node.status.state == model::NodeState::Ready);
    let problems = ready.filter_map(move |node| {
        if node.format_version()? < store::Feature::Routes.format_version() {
            return Some(format!("node {} serves no routes: upgrade Drover on it", node.name()));
        }
        if node.format_version()? < required {
            return Some(format!("node {} does not serve this route: upgrade Drover on it", node.name()));
        }
        let mut failures = node.description.as_ref()?.port_failures.iter();
        let failure =
            failures.find(|it| it.protocol == Protocol::Tcp && scheme.listen_ports().contains(&it.port))?;
        Some(format!("node {} cannot listen on port {}: {}", node.name(), failure.port, failure.error))
    });
    problems.take(NODES_MAX)
}

fn has_running_task(view: &View, service: &Service) -> bool {
    view.tasks_of_service(service.id)
        .any(|task| task.status.state == TaskState::Running && !task.desired_state.is_stop())
}
