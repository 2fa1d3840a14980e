//! A route of one service, with the state of its policy.

use std::sync::Arc;

use route::{Budget, Host, Middleware, Redirect, Route, Scheme};

use crate::middleware::{Chain, redirect, rewrite};
use crate::router::PathRefusal;
use crate::{AdmittedRequest, AuthTransport, Client, Fields, Reply, Request, RequestHead, host, path};

/// A route and its upstream.
pub struct Target<U> {
    pub route: Route,
    pub upstream: Arc<U>,
    chain: Chain,
    /// The targets with the bound sets of each host, the most specific first. Empty if no set is bound.
    by_host: Vec<(Host, Arc<Target<U>>)>,
}

impl<U> Target<U> {
    pub(crate) fn new(route: Route, upstream: Arc<U>, previous: Option<&Self>) -> Target<U> {
        let hosts = if route.bound_sets.is_empty() { Vec::new() } else { route.distinct_hosts() };
        let with_sets = |host: &Host| {
            let previous = previous.and_then(|it| it.by_host.iter().find(|(known, _)| known == host));
            let target = Target::new(route.on_host(host), upstream.clone(), previous.map(|(_, it)| &**it));
            (host.clone(), Arc::new(target))
        };
        let by_host = hosts.into_iter().map(with_sets).collect();
        Target { chain: Chain::new(&route.policy, previous.map(|it| &it.chain)), route, upstream, by_host }
    }

    /// Returns the target that admits a request: this one, with the sets that are bound to the host of the request.
    pub fn with_bound_sets<F>(self: Arc<Self>, request: &Request<'_, F>) -> Result<Arc<Self>, Reply> {
        if self.by_host.is_empty() {
            return Ok(self);
        }
        let target = self.of_host(request.host()).unwrap_or(&self);
        if target.route.policy.ignores_dot_segments_option() && path::normalize(request.target).is_none() {
            return Err(PathRefusal::DotSegmentsWithForwardAuth.reply());
        }
        Ok(target.clone())
    }

    /// Returns `false` if a set protects the host, since no option applies to a connection that is passed through.
    pub(crate) fn may_pass_through(&self, server_name: &str) -> bool {
        self.of_host(server_name.as_bytes()).is_none_or(|it| !it.route.policy.is_protected())
    }

    fn of_host(&self, name: &[u8]) -> Option<&Arc<Self>> {
        let name = host::normalize(name);
        let name = String::from_utf8_lossy(&name);
        self.by_host.iter().find(|(host, _)| host.includes(&name)).map(|(_, target)| target)
    }

    /// Returns the tasks that the sticky cookies of a request name.
    pub fn sticky_tasks<'f>(&'f self, fields: &'f impl Fields) -> impl Iterator<Item = &'f [u8]> {
        self.route.policy.sticky_cookie.iter().flat_map(|name| {
            let cookies = fields.elements("cookie", b';');
            cookies.filter_map(|cookie| cookie.strip_prefix(name.as_bytes())?.strip_prefix(b"="))
        })
    }

    /// Returns `true` if the route refuses some requests.
    pub(crate) fn is_restricted(&self) -> bool {
        self.restrictions().next().is_some() || self.route.policy.body_limit_bytes().is_some()
    }

    /// Returns `true` if this route forwards requests that the other one refuses, of a `client` with this scheme.
    pub(crate) fn admits_more_than(&self, other: &Self, client: Scheme) -> bool {
        let body_limit = |target: &Self| target.route.policy.body_limit_bytes().unwrap_or(u64::MAX);
        // Behind a proxy that ends TLS, requests pass a redirect to HTTPS.
        (!self.route.is_redirect() || client != self.route.scheme)
            && (self.route.scheme != other.route.scheme
                || other.restrictions().any(|it| !self.route.policy.middlewares.contains(it))
                || body_limit(self) > body_limit(other))
    }

    /// Returns `true` if the route redirects a request with HTTP, and not the same one with HTTPS.
    pub fn redirects_only_http<F>(&self, request: &Request<'_, F>) -> bool {
        let is_redirected = |scheme| {
            let (request, mut budget) = (Request { scheme, ..*request }, Budget::default());
            self.route.policy.middlewares.iter().any(|middleware| {
                let Middleware::Redirect(rule) = middleware else { return false };
                redirect::check(rule, &self.route, &request, &mut budget).is_err()
            })
        };
        is_redirected(Scheme::Http) && !is_redirected(Scheme::Https)
    }

    fn restrictions(&self) -> impl Iterator<Item = &Middleware> {
        self.route.policy.middlewares.iter().filter(|it| {
            it.is_protection()
                || matches!(it, Middleware::RateLimit(_))
                || self.route.scheme == Scheme::Http
                    && matches!(it, Middleware::Redirect(Redirect::Https { .. }))
        })
    }

    /// Returns the first prefix that is removed from a request, and its target without that.
    pub(crate) fn strip_prefix(&self, target: &[u8]) -> Option<(&str, Vec<u8>)> {
        self.route.policy.middlewares.iter().find_map(|middleware| {
            let Middleware::StripPrefix(prefixes) = middleware else { return None };
            rewrite::without_prefix(prefixes, target)
        })
    }

    /// Passes a request through the middlewares, which may change its head.
    pub async fn admit(
        self: &Arc<Self>,
        head: &mut impl RequestHead,
        client: Client,
        transport: &impl AuthTransport,
    ) -> Result<AdmittedRequest<U>, Reply> {
        let effects = self.chain.run(&self.route, head, client, transport).await?;
        Ok(AdmittedRequest::new(self.clone(), effects))
    }
}
