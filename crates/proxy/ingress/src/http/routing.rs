//! Chooses the service and the first backend for a request to a port with routes.

use std::sync::Arc;
use std::time::Duration;

use crate::telemetry::AccessLogEntry;
use http1::{ClientInfo, ProxyRole};
use load_balancer::{Attempts, PickError, PoolMember, RequestFault, Unit};
use route::Scheme;
use router::{AdmittedRequest, Client, Fields, Reply, Request, RequestHead, Target, Targets};

use super::affinity::Affinity;
use super::{route_outcome, versions};
use crate::port::Port;
use crate::routes::{Routes, RoutesSnapshot, service_name};
use crate::worker_state::WorkerState;

const PERMANENT_REDIRECT: u16 = 308;

/// A request that is forwarded to a service.
pub(super) struct RoutedRequest {
    pub(super) admitted: AdmittedRequest<Port>,
    pub(super) attempts: Attempts,
    pub(super) entry: Option<Box<AccessLogEntry>>,
}

/// A request that the proxy answers itself.
pub(super) struct RefusedRequest {
    pub(super) reply: Reply,
    /// Its route, if it has one.
    pub(super) target: Option<Arc<Target<Port>>>,
}

struct Selection {
    target: Arc<Target<Port>>,
    /// The backend that the client's cookie names.
    sticky: Option<Arc<PoolMember>>,
    /// Without a cookie, the backend that has authenticated the connection.
    pinned: Option<Arc<PoolMember>>,
}

impl RefusedRequest {
    /// Records a redirect to HTTPS as a loop. Call it if TLS has ended at a proxy that is not trusted, and that will
    /// therefore send the same request again.
    pub(super) fn record_redirect_loop(&self, host: &[u8]) {
        let own_origin = [b"https://", host].concat();
        if let Some(target) = &self.target
            && self.reply.fields.first("location").is_some_and(|location| location.starts_with(&own_origin))
        {
            target.upstream.upstream.record_refusal(0, RequestFault::RouteReply(PERMANENT_REDIRECT));
        }
    }

    /// Counts the request for its service, or else for the `port` that has received it.
    pub(super) fn record(&self, port: &Port) {
        let port = self.target.as_ref().map_or(port, |target| &target.upstream);
        port.http_metrics().record(self.reply.status, Duration::ZERO);
    }
}

/// Finds the route of a request that was read in a `role`, and applies it to the head.
pub(super) async fn route(
    head: &mut impl RequestHead,
    caller: ClientInfo,
    role: ProxyRole,
    affinity: &Affinity,
    state: &WorkerState,
) -> Result<RoutedRequest, RefusedRequest> {
    let peer = client_of(caller);
    if http1::is_health_check(head.request(peer).target) {
        return Err(RefusedRequest { reply: state.routes.health.reply(), target: None });
    }
    let client = if role == ProxyRole::BehindProxy {
        let host = head.request(peer).authority.to_vec();
        client_of(state.routes.trust.resolve(head.fields_mut(), caller, &host))
    } else {
        peer
    };
    let connection = if caller.role == ProxyRole::EdgeHttps { Scheme::Https } else { Scheme::Http };
    let selected = select_with_retry(&head.request(client), connection, affinity, &state.routes);
    let (Selection { target, sticky, .. }, mut attempts) = selected.map_err(|reply| {
        let target = redirect_target(&reply, &head.request(client), &state.routes);
        RefusedRequest { reply, target }
    })?;
    if target.route.policy.is_protected() {
        // Authentication takes time, in which strangers must neither occupy replicas nor add any.
        attempts.cancel_counted_reservation();
    }
    let log = state.routes.access_log.get().filter(|_| target.route.policy.logs_access());
    let mut entry =
        log.map(|log| log.begin(service_name(&target.upstream.snapshot().service), &head.request(client)));
    let admitted = route_outcome::admit(&target, head, client, state).await;
    if let (Some(entry), Err(reply)) = (&mut entry, &admitted) {
        entry.status = reply.status;
    }
    let mut admitted = admitted.map_err(|reply| RefusedRequest { reply, target: Some(target) })?;
    if let Some(member) = sticky {
        admitted.set_sticky_task(&member.backend.task);
    }
    Ok(RoutedRequest { admitted, attempts, entry })
}

/// Returns the route with TLS to which the router has redirected a request.
fn redirect_target<F: Fields>(
    reply: &Reply,
    request: &Request<'_, F>,
    routes: &Routes,
) -> Option<Arc<Target<Port>>> {
    if reply.status != PERMANENT_REDIRECT {
        return None;
    }
    routes.snapshot().router.select_among(Scheme::Https, request).ok()?.iter().next().cloned()
}

/// Returns the attempts of a request to a port without routes.
pub(super) fn without_route(
    head: &impl RequestHead,
    caller: ClientInfo,
    affinity: &Affinity,
    port: &Port,
) -> Attempts {
    let mut attempts = affinity.attempts(port);
    versions::prepare(&mut attempts, &head.request(client_of(caller)), &port.upstream);
    attempts
}

fn client_of(caller: ClientInfo) -> Client {
    let scheme = if caller.role.is_https() { Scheme::Https } else { Scheme::Http };
    Client { scheme, address: caller.client.ip() }
}

/// Selects again if there is no backend: another thread may just have replaced the route, or removed the last backend of
/// one of its services.
fn select_with_retry<F: Fields>(
    request: &Request<'_, F>,
    connection: Scheme,
    affinity: &Affinity,
    routes: &Routes,
) -> Result<(Selection, Attempts), Reply> {
    let mut previous = None;
    loop {
        let snapshot = routes.snapshot();
        let selection = select(request, connection, affinity, &snapshot).inspect_err(|reply| {
            if reply.status == 404
                && let Some(upstream) = routes.removed_hosts.upstream(request.authority)
            {
                upstream.record_refusal(
                    versions::hash(&[request.target]),
                    RequestFault::RouteReply(reply.status),
                );
            }
        })?;
        let member = selection.sticky.as_deref().or(selection.pinned.as_deref());
        let mut attempts = member.map_or(Attempts::new(Unit::Request), Attempts::sticky);
        let port = &selection.target.upstream;
        let is_final = || previous.is_some_and(|previous| Arc::ptr_eq(&previous, &routes.snapshot()));
        if attempts.reserve(&port.upstream) != Err(PickError::NoBackend) || is_final() {
            versions::prepare(&mut attempts, request, &port.upstream);
            return Ok((selection, attempts));
        }
        previous = Some(snapshot);
    }
}

fn select<F: Fields>(
    request: &Request<'_, F>,
    connection: Scheme,
    affinity: &Affinity,
    routes: &RoutesSnapshot,
) -> Result<Selection, Reply> {
    if let Some(reply) = routes.certificates.answer_http_challenge(request) {
        return Err(reply);
    }
    let targets = match routes.router.select(request) {
        // TLS has ended at a trusted proxy, so that the cluster needs no route with it.
        Err(reply @ Reply { status: 404 | 421, .. })
            if (request.scheme, connection) == (Scheme::Https, Scheme::Http) =>
        {
            let targets = routes.router.select_among(Scheme::Http, request)?;
            // Such a route only leads to those with TLS, and lacks their restrictions.
            if targets.iter().any(|it| it.redirects_only_http(request) && routes.has_tls_route(&it.upstream))
            {
                return Err(reply);
            }
            targets
        }
        found => found?,
    };
    let selection = select_sticky(targets, request.fields)
        .or_else(|| select_bound(targets, affinity))
        .unwrap_or_else(|| {
            let target = targets.choose(|port| port.upstream.accepts_clients()).clone();
            Selection { target, sticky: None, pinned: None }
        });
    Ok(Selection { target: selection.target.with_bound_sets(request)?, ..selection })
}

fn select_sticky(targets: &Targets<Port>, fields: &impl Fields) -> Option<Selection> {
    /// Nested routes have a cookie each. The limit bounds the searches that a client can cause.
    const COOKIES_MAX: usize = 8;
    targets.iter().find_map(|target| {
        let port = &target.upstream;
        let member = target
            .sticky_tasks(fields)
            .take(COOKIES_MAX)
            .find_map(|task| port.upstream.sticky_member(task))?;
        Some(Selection { target: target.clone(), sticky: Some(member), pinned: None })
    })
}

fn select_bound(targets: &Targets<Port>, affinity: &Affinity) -> Option<Selection> {
    affinity.find_task(|task| {
        targets.iter().find_map(|target| {
            let member = target.upstream.upstream.sticky_member(task)?;
            Some(Selection { target: target.clone(), sticky: None, pinned: Some(member) })
        })
    })
}
