//! The routes of a cluster, and what keeps them from working.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use model::{Certificate, CertificateId, Protocol, Service, Timestamp};
use route::{Host, Route, Scheme};
use route_resolution::{Resolution, auth_problem, has_running_task};
use safety::unprotected_share;
use store::View;

use crate::certificate_source::WITHHELD;
use crate::routes::{describe_conflict, read_certificate};
use crate::{CertificateFault, CertificateSource, CertificateSources, RouteFault, RouteProblem, traefik};

/// A certificate expires soon within this time, or in the last fifth of its validity if that is shorter.
const EXPIRY_WARNING: Duration = Duration::from_secs(14 * 24 * 3600);

/// A route with its state.
#[derive(Debug)]
pub struct RouteStatus<'v> {
    pub service: &'v Service,
    pub route: Route,
    /// The host or the pattern to which its certificate belongs.
    pub certificate_name: String,
    /// The end of the validity of its certificate, if it has one.
    pub expires_at: Option<Timestamp>,
    pub problems: Vec<RouteProblem>,
    /// Set if no replica has opened its port. That becomes a problem of the service after a time for starting.
    pub is_port_closed: bool,
}

/// Returns all routes, ordered by host and path.
pub fn route_statuses<'v>(view: &'v View, now: Timestamp) -> Vec<RouteStatus<'v>> {
    let mut routes: Vec<(&Service, Route)> = Vec::new();
    for service in view.services() {
        let resolved = route_resolution::routes(view, &service.spec);
        routes.extend(resolved.iter().map(|route| (&**service, route.clone())));
    }
    routes.sort_by(|(_, a), (_, b)| (&a.host, &a.path, a.scheme).cmp(&(&b.host, &b.path, b.scheme)));
    let provided = provided_certificates(view, &routes);
    let sources = CertificateSources::new(view, now);
    let conflicts = conflicts(&routes);
    let mut of_nodes: BTreeMap<_, Vec<RouteProblem>> = BTreeMap::new();
    let status = |((service, route), conflict): ((&'v Service, Route), Option<RouteProblem>)| {
        let served = sources.served(route.host.as_str());
        let name = match sources.source(route.host.as_str()) {
            CertificateSource::Provided(pattern) => served.map_or(pattern, |it| &it.host),
            CertificateSource::Ordered(name) => name,
        };
        let certificate_name = name.to_owned();
        let CertificateState { validity, problem } = match provided.get(name) {
            _ if route.scheme != Scheme::Https => CertificateState::default(),
            Some(state) => state.clone(),
            None => ordered_certificate(view, &sources, name, served, now),
        };
        let expiry = validity.as_ref().and_then(|validity| expiry(validity, now));
        let mut problems: Vec<RouteProblem> = [expiry, problem, conflict].into_iter().flatten().collect();
        let entry = of_nodes.entry(route.scheme);
        problems.extend_from_slice(entry.or_insert_with(|| node_problems(view, route.scheme)));
        problems
            .extend(closure(view, service, &route).map(|text| RouteProblem::new(RouteFault::Closed, text)));
        if !route.is_redirect() && !has_running_task(view, service) {
            problems.push(RouteProblem::new(RouteFault::NoTask, "no task is running"));
        }
        let warning = traefik::warning(view, &service.spec);
        problems.extend(warning.map(|text| RouteProblem::new(RouteFault::Unsafe, text)));
        RouteStatus {
            is_port_closed: !route.is_redirect() && is_port_closed(view, service, route.port),
            service,
            route,
            certificate_name,
            expires_at: validity.map(|validity| validity.end),
            problems,
        }
    };
    routes.into_iter().zip(conflicts).map(status).collect()
}

/// Returns the reason why a resolved route refuses all requests.
fn closure(view: &View, service: &Service, route: &Route) -> Option<String> {
    match route.policy.is_closed() {
        true => Some(format!("closed: {}", Resolution::of(view, &service.spec).failure(route)?)),
        false if route.bound_sets.is_empty() => auth_problem(view, &route.policy),
        false => route.distinct_hosts().into_iter().find_map(|host| closure_on_host(view, route, host)),
    }
}

/// Does the same for one of its hosts, with the sets that are bound to that.
fn closure_on_host(view: &View, route: &Route, host: &Host) -> Option<String> {
    let policy = route.on_host(host).policy;
    if policy.is_closed() {
        return Some(format!(
            "closed: the option sets that are bound to {host} are missing, or too large for this route"
        ));
    }
    if route.scheme == Scheme::Tls && policy.is_protected() {
        return Some(format!(
            "closed: an option set protects {host}, and cannot apply to TLS passthrough: use https://"
        ));
    }
    auth_problem(view, &policy)
}

/// Returns for each route its conflict with another service, which two managers can accept at the same moment, or
/// the password that it lacks.
fn conflicts(routes: &[(&Service, Route)]) -> Vec<Option<RouteProblem>> {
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
            if let Some(text) = describe_conflict(route, existing, &other.spec.name) {
                return Some(RouteProblem::new(RouteFault::Conflict, text));
            }
            let [own, others] = [route, existing].map(|it| it.on_host(&it.host));
            let risk = unprotected_share((&own, &service.spec.name), (&others, &other.spec.name))?;
            Some(RouteProblem::new(RouteFault::Unsafe, format!("unsafe: {}: {}", risk.text, risk.remedy)))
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
    validity: Option<Range<Timestamp>>,
    problem: Option<RouteProblem>,
}

fn expiry(&Range { start, end }: &Range<Timestamp>, now: Timestamp) -> Option<RouteProblem> {
    if end < now {
        return Some(RouteProblem::of_certificate(CertificateFault::Expired, "the certificate has expired"));
    }
    let is_soon = end.duration_since(now) < EXPIRY_WARNING.min(end.duration_since(start) / 5);
    is_soon.then(|| RouteProblem::of_certificate(CertificateFault::Expiring, "the certificate expires soon"))
}

/// Returns the certificates in secrets. One that many hosts share is parsed once.
fn provided_certificates(view: &View, routes: &[(&Service, Route)]) -> BTreeMap<String, CertificateState> {
    let (mut by_secrets, mut by_host) = (BTreeMap::new(), BTreeMap::new());
    for (service, route) in routes.iter().filter(|(_, route)| !route.certificate_secrets.is_empty()) {
        let names = route.certificate_secrets.iter();
        let secrets: Vec<_> =
            names.map(|name| (name, view.route_secret(&service.spec, name).map(|it| it.id))).collect();
        let state = by_secrets.entry(secrets).or_insert_with(|| provided_certificate(view, service, route));
        by_host.insert(route.host.to_string(), state.clone());
    }
    by_host
}

fn provided_certificate(view: &View, service: &Service, route: &Route) -> CertificateState {
    let (read, time) = (read_certificate(view, &service.spec, route), Timestamp::from_seconds);
    CertificateState {
        validity: read.as_ref().ok().map(|read| time(read.not_before)..time(read.not_after)),
        problem: read
            .err()
            .map(|error| RouteProblem::of_certificate(CertificateFault::Invalid, error.to_string())),
    }
}

/// Returns the validity of the served certificate, and the problem of the orders for a name.
fn ordered_certificate(
    view: &View,
    sources: &CertificateSources<'_>,
    name: &str,
    served: Option<&Certificate>,
    now: Timestamp,
) -> CertificateState {
    let certificate = view.certificate(CertificateId::of_host(name));
    let issued = served.and_then(|certificate| certificate.issued.as_ref());
    let refusal = view.acme_settings().and_then(|settings| settings.directory_for(name).err());
    let not_ordered = |text| RouteProblem::of_certificate(CertificateFault::NotOrdered, text);
    let problem = match (refusal, certificate.and_then(|certificate| certificate.failure.as_ref()), issued) {
        (Some(_), _, None) if name == Host::ANY => {
            Some(not_ordered("self-signed certificate for hosts that no other certificate covers".to_owned()))
        }
        (Some(reason), _, None) => Some(not_ordered(format!("self-signed certificate: {reason}"))),
        (Some(reason), _, Some(_)) if served.is_some_and(|it| it.is_renewal_requested) => {
            let text =
                format!("the certificate is still served after `route revoke` or `route renew`: {reason}");
            Some(RouteProblem::of_certificate(CertificateFault::OrderFailed, text))
        }
        (Some(reason), _, Some(_)) => Some(not_ordered(format!("the certificate is not renewed: {reason}"))),
        (None, ..) if sources.is_withheld(name) => {
            Some(not_ordered(format!("no certificate is ordered: {WITHHELD}")))
        }
        (None, Some(failure), _) => Some(RouteProblem {
            retry_in: Some(failure.retry_at.duration_since(now)),
            ..RouteProblem::of_certificate(CertificateFault::OrderFailed, &failure.message)
        }),
        (None, None, None) => {
            Some(RouteProblem::of_certificate(CertificateFault::Ordering, "ordering a certificate"))
        }
        (None, None, Some(issued)) => issued.is_staging().then(|| {
            RouteProblem::of_certificate(CertificateFault::Staging, "certificate of a staging server")
        }),
    };
    CertificateState { validity: issued.map(|issued| issued.not_before..issued.not_after), problem }
}

/// Returns the first reasons why nodes do not serve a route.
fn node_problems(view: &View, scheme: Scheme) -> Vec<RouteProblem> {
    const NODES_MAX: usize = 3;
    let ready = view.nodes().filter(|node| node.status.state == model::NodeState::Ready);
    let problems = ready.filter_map(move |node| {
        let mut failures = node.description.as_ref()?.port_failures.iter();
        let failure =
            failures.find(|it| it.protocol == Protocol::Tcp && scheme.listen_ports().contains(&it.port))?;
        let text = format!("node {} cannot listen on port {}: {}", node.name(), failure.port, failure.error);
        Some(RouteProblem::new(RouteFault::PortTaken, text))
    });
    problems.take(NODES_MAX).collect()
}

/// Returns `true` if the sockets of all tasks in service are observed, and none has opened a port.
fn is_port_closed(view: &View, service: &Service, port: u16) -> bool {
    let mut tasks = view.tasks_of_service(service.id).filter(|task| task.is_in_service());
    tasks.all(|task| task.status.listeners.as_ref().is_some_and(|it| it.open.iter().all(|open| open != port)))
}
