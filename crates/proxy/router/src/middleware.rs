//! Passes a request through the middlewares of its route, and the response back.

mod cors;
pub(crate) mod forward_auth;
mod headers;
pub(crate) mod redirect;
pub(crate) mod rewrite;

use std::sync::Arc;
use std::time::{Duration, Instant};

use route::{AddressRange, Budget, Middleware, Policy, Redirect, Route, Scheme};

use crate::basic_auth::BasicAuth;
use crate::rate_limit::RateLimiter;
use crate::{AuthTransport, Client, FieldList, Fields, Reply, Request, RequestHead, compression};
use forward_auth::Authenticator;

/// The state of each middleware of a route.
pub(crate) struct Chain(Vec<State>);

enum State {
    Stateless,
    RateLimit(Arc<RateLimiter>),
    BasicAuth(Box<BasicAuth>),
    ForwardAuth(Box<Authenticator>),
}

/// What middlewares have decided about the forwarding of one request, and about its response.
#[derive(Default)]
pub(crate) struct Effects {
    pub(crate) is_https: bool,
    pub(crate) compresses: bool,
    pub(crate) accepts_gzip: bool,
    pub(crate) response_timeout: Duration,
    pub(crate) stream_idle_timeout: Option<Duration>,
    /// The fields of the response that depend on the request, each with the index of their middleware.
    fields: Vec<(usize, FieldList)>,
}

/// A request on its way through the middlewares.
struct Context<'c, H> {
    route: &'c Route,
    head: &'c mut H,
    client: Client,
    budget: Budget,
    effects: Effects,
    /// The whole path was removed as a prefix, and `/` stands for it.
    has_empty_path: bool,
    /// `X-Replaced-Path` is from an earlier middleware, and not from the client.
    owns_replaced_path: bool,
    /// The target before it was changed. It is kept only for routes that redirect.
    sent_target: Option<Vec<u8>>,
    /// The index of the current middleware.
    index: usize,
}

impl Chain {
    /// Rate limits that the `previous` chain of the route has too keep their counts.
    pub(crate) fn new(policy: &Policy, previous: Option<&Chain>) -> Chain {
        let states = previous.into_iter().flat_map(|chain| &chain.0);
        let mut limiters: Vec<_> = states
            .filter_map(|it| if let State::RateLimit(limiter) = it { Some(limiter) } else { None })
            .collect();
        let state = |middleware: &Middleware| match middleware {
            Middleware::RateLimit(limit) => {
                State::RateLimit(match limiters.iter().position(|it| it.limit == *limit) {
                    Some(index) => limiters.remove(index).clone(),
                    None => RateLimiter::new(*limit).into(),
                })
            }
            Middleware::BasicAuth(auth) => {
                State::BasicAuth(BasicAuth::new(&auth.users, auth.realm.as_deref()).into())
            }
            Middleware::ForwardAuth(auth) => State::ForwardAuth(Authenticator::new(auth).into()),
            _ => State::Stateless,
        };
        Chain(policy.middlewares.iter().map(state).collect())
    }

    pub(crate) async fn run(
        &self,
        route: &Route,
        head: &mut impl RequestHead,
        client: Client,
        transport: &impl AuthTransport,
    ) -> Result<Effects, Reply> {
        let effects = Effects { is_https: client.scheme == Scheme::Https, ..Effects::default() };
        if route.policy.is_closed() {
            let mut reply =
                Reply::new(503, "this route is closed, because some of its options are missing\n");
            effects.filter_response(&route.policy.middlewares, &mut reply.fields);
            return Err(reply);
        }
        let mut context = Context {
            route,
            head,
            client,
            budget: Budget::default(),
            effects,
            has_empty_path: false,
            owns_replaced_path: false,
            sent_target: None,
            index: 0,
        };
        for (middleware, state) in route.policy.middlewares.iter().zip(&self.0) {
            // The futures are boxed, as they are large and rarely needed.
            let result = match (middleware, state) {
                (_, State::RateLimit(limiter)) => limit_rate(limiter, client),
                (Middleware::BasicAuth(options), State::BasicAuth(auth)) => {
                    Box::pin(context.check_password(options, auth)).await
                }
                (_, State::ForwardAuth(authenticator)) => {
                    Box::pin(authenticator.check(&mut context, transport)).await
                }
                (_, State::Stateless | State::BasicAuth(_)) => context.apply(middleware),
            };
            if let Err(mut reply) = result {
                context
                    .effects
                    .filter_response(&route.policy.middlewares[..context.index], &mut reply.fields);
                return Err(reply);
            }
            context.index += 1;
        }
        Ok(context.effects)
    }
}

impl<H: RequestHead> Context<'_, H> {
    /// Applies a middleware without state.
    fn apply(&mut self, middleware: &Middleware) -> Result<(), Reply> {
        let Context { route, head, client, budget, effects, sent_target, index, .. } = self;
        let request = || head.request(*client);
        let has_client = |ranges: &[AddressRange]| ranges.iter().any(|range| range.contains(client.address));
        let forbidden = || Reply::new(403, "this route does not admit your address\n");
        match middleware {
            Middleware::Allow(ranges) if !has_client(ranges) => return Err(forbidden()),
            Middleware::Deny(ranges) if has_client(ranges) => return Err(forbidden()),
            Middleware::BodyLimit(bytes) if request().fields.content_length() > Some(*bytes) => {
                return Err(Reply::body_too_large());
            }
            Middleware::Redirect(redirect @ Redirect::Url(_)) => {
                // A rewritten path may no longer be below that of the route.
                let target = sent_target.as_deref().unwrap_or(request().target);
                redirect::check(redirect, route, &Request { target, ..request() }, budget)?;
            }
            Middleware::Redirect(redirect) => redirect::check(redirect, route, &request(), budget)?,
            Middleware::Status(status) => return Err(Reply::new(*status, "")),
            Middleware::StripPrefix(prefixes) => self.strip_prefix(prefixes)?,
            Middleware::Rewrite(rewrite) => self.rewrite(rewrite)?,
            Middleware::RequestHeaders(headers) => headers::change_request(headers, *head)?,
            Middleware::Cors(cors) => effects.fields.push((*index, cors::check(cors, &request(), budget)?)),
            Middleware::Compress => {
                let request = request();
                effects.compresses = true;
                effects.accepts_gzip = request.method != b"HEAD" && compression::is_accepted(request.fields);
            }
            Middleware::ResponseTimeout(timeout) => effects.response_timeout = *timeout,
            Middleware::StreamIdleTimeout(timeout) => effects.stream_idle_timeout = Some(*timeout),
            Middleware::Reference(_)
            | Middleware::RateLimit(_)
            | Middleware::BasicAuth(_)
            | Middleware::ForwardAuth(_) => {
                unreachable!("the chain applies these itself")
            }
            Middleware::Allow(_)
            | Middleware::Deny(_)
            | Middleware::BodyLimit(_)
            | Middleware::ResponseHeaders(_)
            | Middleware::HttpsResponseHeaders(_)
            | Middleware::Hsts(_)
            | Middleware::AllowDotSegments
            | Middleware::AccessLog => {}
        }
        Ok(())
    }

    async fn check_password(&mut self, options: &route::BasicAuth, auth: &BasicAuth) -> Result<(), Reply> {
        let fields = self.head.fields_mut();
        let user = auth.check(fields.first("authorization")).await?;
        if options.removes_header {
            fields.remove("authorization");
        }
        if let Some(header) = options.user_header.as_ref().filter(|name| !headers::is_reserved(name.as_str()))
        {
            headers::remove_from_request(fields, |name| headers::is_spelling_of(name, header.as_str()));
            fields.append(header.as_str(), user.as_bytes());
        }
        Ok(())
    }
}

fn limit_rate(limiter: &RateLimiter, client: Client) -> Result<(), Reply> {
    limiter.acquire(client.address, Instant::now()).map_err(|wait| {
        Reply::new(429, "too many requests\n")
            .with_field("Retry-After", wait.as_secs_f64().ceil().to_string())
    })
}

impl Effects {
    /// Changes the fields of a response by the middlewares that its request has `passed`.
    pub(crate) fn filter_response(&self, passed: &[Middleware], fields: &mut impl Fields) {
        const HSTS: &str = "Strict-Transport-Security";
        // The route's own option precedes those of its sets.
        let first_hsts = || passed.iter().position(|it| matches!(it, Middleware::Hsts(_)));
        for (index, middleware) in passed.iter().enumerate().rev() {
            let prepared = self.fields.iter().find(|(own, _)| *own == index).map(|(_, fields)| fields);
            match (middleware, prepared) {
                (Middleware::ResponseHeaders(headers), _) => headers::change_response(headers, fields),
                (Middleware::HttpsResponseHeaders(headers), _) if self.is_https => {
                    headers::change_response(headers, fields)
                }
                (Middleware::Hsts(seconds), _)
                    if self.is_https && first_hsts() == Some(index) && fields.first(HSTS).is_none() =>
                {
                    fields.append(HSTS, format!("max-age={seconds}").as_bytes());
                }
                (Middleware::Cors(cors), Some(prepared)) => cors::change_response(cors, prepared, fields),
                (_, Some(prepared)) => fields.append_all(prepared),
                (_, None) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests;
