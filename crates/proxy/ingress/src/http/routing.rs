//! Chooses the service and the first backend for a request to a port with routes.

use std::sync::Arc;

use http1::ProxyRole;
use load_balancer::{Attempts, PickError, PoolMember, Unit};
use route::Scheme;
use router::{AdmittedRequest, Fields, Reply, Request, Target, Targets};

use crate::port::Port;
use crate::routes::{Routes, RoutesSnapshot};

/// The field that tells a backend which prefix was removed from the path.
pub(super) const FORWARDED_PREFIX: &str = "X-Forwarded-Prefix";

/// A request that is forwarded to a service.
pub(super) struct RoutedRequest {
    pub(super) admitted: AdmittedRequest<Port>,
    pub(super) attempts: Attempts,
}

/// A request that the proxy answers itself.
pub(super) struct RefusedRequest {
    pub(super) reply: Reply,
    /// The upstream of its route, if it has one.
    pub(super) upstream: Option<Arc<Port>>,
}

struct Selection {
    target: Arc<Target<Port>>,
    /// The backend that the client's cookie names.
    sticky: Option<Arc<PoolMember>>,
}

pub(super) fn scheme(role: ProxyRole) -> Scheme {
    if role == ProxyRole::EdgeHttps { Scheme::Https } else { Scheme::Http }
}

pub(super) async fn route<F: Fields>(
    request: &Request<'_, F>,
    routes: &Routes,
) -> Result<RoutedRequest, RefusedRequest> {
    let (Selection { target, sticky }, mut attempts) =
        select_with_retry(request, routes).map_err(|reply| RefusedRequest { reply, upstream: None })?;
    if !target.route.policy.users.is_empty() {
        // Checking a password takes time, in which wrong ones must neither occupy replicas nor add any.
        attempts.cancel_counted_reservation();
    }
    let admitted = target.admit(request).await;
    let mut admitted =
        admitted.map_err(|reply| RefusedRequest { reply, upstream: Some(target.upstream.clone()) })?;
    if let Some(member) = sticky {
        admitted.set_sticky_task(&member.backend.task);
    }
    Ok(RoutedRequest { admitted, attempts })
}

/// Selects again if there is no backend: another thread may just have replaced the route, or removed the last backend of
/// one of its services.
fn select_with_retry<F: Fields>(
    request: &Request<'_, F>,
    routes: &Routes,
) -> Result<(Selection, Attempts), Reply> {
    let mut previous = None;
    loop {
        let snapshot = routes.snapshot();
        let selection = select(request, &snapshot)?;
        let mut attempts = selection.sticky.as_deref().map_or(Attempts::new(Unit::Request), Attempts::sticky);
        let port = &selection.target.upstream;
        let is_final = || previous.is_some_and(|previous| Arc::ptr_eq(&previous, &routes.snapshot()));
        if attempts.reserve(&port.upstream) != Err(PickError::NoBackend) || is_final() {
            return Ok((selection, attempts));
        }
        previous = Some(snapshot);
    }
}

fn select<F: Fields>(request: &Request<'_, F>, routes: &RoutesSnapshot) -> Result<Selection, Reply> {
    if let Some(reply) = routes.certificates.answer_http_challenge(request) {
        return Err(reply);
    }
    let targets = routes.router.select(request)?;
    Ok(select_sticky(targets, request.fields).unwrap_or_else(|| {
        let target = targets.choose(|port| port.upstream.accepts_clients()).clone();
        Selection { target, sticky: None }
    }))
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
        Some(Selection { target: target.clone(), sticky: Some(member) })
    })
}
