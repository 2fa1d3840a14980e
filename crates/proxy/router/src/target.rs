//! A route of one service, with the state of its policy.

use std::sync::Arc;

use route::{Budget, Middleware, Redirect, Route, Scheme};

use crate::middleware::{Chain, redirect, rewrite};
use crate::{AdmittedRequest, AuthTransport, Client, Fields, Reply, Request, RequestHead};

/// A route and its upstream.
pub struct Target<U> {
    pub route: Route,
    pub upstream: Arc<U>,
    chain: Chain,
}

impl<U> Target<U> {
    pub(crate) fn new(route: Route, upstream: Arc<U>, previous: Option<&Self>) -> Target<U> {
        Target { chain: Chain::new(&route.policy, previous.map(|it| &it.chain)), route, upstream }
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
