//! A route of one service, with the state of its policy.

use std::sync::Arc;
use std::time::Instant;

use route::{Redirect, Route};

use crate::basic_auth::BasicAuth;
use crate::rate_limit::RateLimiter;
use crate::router::https_url;
use crate::{AdmittedRequest, Fields, Reply, Request, path};

/// A route and its upstream.
pub struct Target<U> {
    pub route: Route,
    pub upstream: Arc<U>,
    rate_limiter: Option<RateLimiter>,
    basic_auth: Option<BasicAuth>,
}

impl<U> Target<U> {
    pub(crate) fn new(route: Route, upstream: Arc<U>) -> Target<U> {
        let policy = &route.policy;
        let rate_limiter = policy.rate_limit.map(RateLimiter::new);
        let basic_auth = (!policy.users.is_empty()).then(|| BasicAuth::new(&policy.users));
        Target { route, upstream, rate_limiter, basic_auth }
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
        let policy = &self.route.policy;
        !policy.users.is_empty()
            || policy.rate_limit.is_some()
            || policy.body_limit_bytes.is_some()
            || matches!(policy.redirect, Some(Redirect::Https { .. }))
    }

    /// Returns `true` if this route forwards requests that the other one refuses.
    pub(crate) fn admits_more_than(&self, other: &Self) -> bool {
        let (own, others) = (&self.route.policy, &other.route.policy);
        let body_limit = |limit: Option<u64>| limit.unwrap_or(u64::MAX);
        own.redirect.is_none()
            && (self.route.scheme != other.route.scheme
                || matches!(others.redirect, Some(Redirect::Https { .. }))
                || !others.users.is_empty() && own.users != others.users
                || others.rate_limit.is_some() && own.rate_limit != others.rate_limit
                || body_limit(own.body_limit_bytes) > body_limit(others.body_limit_bytes))
    }

    /// Returns the prefix to remove from a request, and its target without that.
    pub(crate) fn strip_prefix(&self, target: &[u8]) -> Option<(&str, Vec<u8>)> {
        let mut prefixes = self.route.policy.strip_prefixes.iter();
        prefixes.find_map(|prefix| {
            Some((prefix.as_str(), path::with_leading_slash(path::strip_prefix(target, prefix)?)))
        })
    }

    /// Applies the policy to a request. The rate limit comes first, since it also protects the passwords.
    pub async fn admit<F: Fields>(
        self: &Arc<Self>,
        request: &Request<'_, F>,
    ) -> Result<AdmittedRequest<U>, Reply> {
        let policy = &self.route.policy;
        if let Some(limiter) = &self.rate_limiter
            && let Err(wait) = limiter.acquire(request.client, Instant::now())
        {
            let seconds = wait.as_secs_f64().ceil().to_string();
            return Err(Reply::new(429, "too many requests\n").with_field("Retry-After", seconds));
        }
        if let Some(redirect) = &policy.redirect {
            return Err(self.redirect(redirect, request));
        }
        if let Some(basic_auth) = &self.basic_auth {
            // Boxed, as the future is large and rarely needed.
            Box::pin(basic_auth.check(request.fields.first("authorization"))).await?;
        }
        if policy.body_limit_bytes.is_some_and(|limit| request.fields.content_length() > Some(limit)) {
            return Err(Reply::body_too_large());
        }
        Ok(AdmittedRequest::new(self.clone(), request))
    }

    /// Both statuses keep the method and the body of the request.
    fn redirect<F>(&self, redirect: &Redirect, request: &Request<'_, F>) -> Reply {
        match redirect {
            Redirect::Https { is_permanent } => {
                Reply::redirect(if *is_permanent { 308 } else { 307 }, https_url(request))
            }
            Redirect::Url(url) => {
                let rest = path::strip_prefix(request.target, &self.route.path.path).unwrap_or_default();
                let rest = if rest.is_empty() || rest.starts_with(b"?") {
                    rest.to_vec()
                } else {
                    path::with_leading_slash(rest)
                };
                Reply::redirect(308, [url.as_bytes(), &rest].concat())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::fields;
    use crate::router::tests::{request, routes};

    #[tokio::test]
    async fn redirect_keeps_the_path_below_the_route_and_never_changes_the_host() {
        let target = Arc::new(Target::new(routes("a/old redirect=https://b").remove(0), Arc::new(())));

        for (url, expected) in [
            ("https://a/old", "https://b"),
            ("https://a/old?x", "https://b?x"),
            ("https://a/old/c?x", "https://b/c?x"),
            ("https://a/old;@c", "https://b/;@c"),
        ] {
            let reply = target.admit(&request(url, &fields(&[]))).await.err().unwrap();

            assert_eq!(reply, Reply::redirect(308, expected.into()), "{url}");
        }
    }
}
