//! Forward authentication: a server gets the head of each request, and admits it with a status of 2xx. Any other response
//! goes to the client.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use http::{HeaderMap, Method, Response};
use route::{AuthServer, Budget, BudgetExceeded, ForwardAuth, Middleware, Route};
use tokio::sync::Semaphore;

use super::Context;
use super::headers::{is_reserved, is_spelling_of, remove_from_request};
use crate::{FieldList, Fields, Reply, Request, RequestHead, percent};

const TIMEOUT: Duration = Duration::from_secs(30);
/// The limit of concurrent checks for one route, each of which may need a connection. Further ones wait.
const CHECKS_MAX: usize = 512;
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Marks the checks that are sent to a URL, which may lead back to the same route.
const LOOP_MARKER: &str = "Drover-Forward-Auth";
/// The description of a request by nginx, which some servers prefer to ours.
const NGINX_FIELDS: [&str; 3] = ["X-Original-URL", "X-Original-URI", "X-Original-Method"];

/// The way to authentication servers.
pub trait AuthTransport {
    /// Sends a request without a body.
    fn send(
        &self,
        server: &AuthServer,
        method: Method,
        fields: HeaderMap,
    ) -> impl Future<Output = Result<Response<Vec<u8>>, AuthError>> + Send;
}

/// The reason why an authentication server has not decided.
#[derive(Debug, thiserror::Error)]
pub enum AuthError {
    #[error("no service {name} has a route to port {port}")]
    NoService { name: String, port: u16 },
    #[error("no replica of {name} has answered")]
    NoReplica { name: String },
    #[error("no response within {TIMEOUT:?}")]
    TimedOut,
    #[error("the server has switched protocols")]
    Upgraded,
    #[error("the body of the response exceeds maxResponseBodySize")]
    BodyTooLarge,
    #[error(transparent)]
    Transport(Box<dyn Error + Send + Sync>),
}

impl AuthError {
    pub fn transport(error: impl Error + Send + Sync + 'static) -> Self {
        Self::Transport(Box::new(error))
    }
}

pub(super) struct Authenticator {
    options: ForwardAuth,
    pub(super) timeout: Duration,
    permits: Semaphore,
    logged_at: Mutex<Option<Instant>>,
}

impl Authenticator {
    pub(super) fn new(options: &ForwardAuth) -> Self {
        Self {
            options: options.clone(),
            timeout: TIMEOUT,
            permits: Semaphore::new(CHECKS_MAX),
            logged_at: Mutex::default(),
        }
    }

    pub(super) async fn check(
        &self,
        context: &mut Context<'_, impl RequestHead>,
        transport: &impl AuthTransport,
    ) -> Result<(), Reply> {
        let earlier = &context.route.policy.middlewares[..context.index];
        let (method, fields) = describe(&self.options, earlier, &context.head.request(context.client))?;
        let asking = async {
            let _permit = self.permits.acquire().await;
            transport.send(&self.options.server, method, fields).await
        };
        let answer = tokio::time::timeout(self.timeout, asking).await.unwrap_or(Err(AuthError::TimedOut));
        let (parts, body) = answer.map_err(|error| self.fail(context.route, &error))?.into_parts();
        if parts.status.is_informational() {
            return Err(self.fail(context.route, &AuthError::Upgraded));
        }
        if self.options.body_limit_bytes.is_some_and(|limit| body.len() > limit) {
            return Err(self.fail(context.route, &AuthError::BodyTooLarge));
        }
        let mut fields = FieldList::default();
        fields.append_all(&parts.headers);
        fields.retain(|name| !is_reserved(name));
        if !parts.status.is_success() {
            return Err(Reply { status: parts.status.as_u16(), fields, body });
        }
        context.effects.fields.push((context.index, cookies(&self.options, &fields)));
        Ok(copy_identity(&self.options, fields, context.head.fields_mut(), &mut context.budget)?)
    }

    fn fail(&self, route: &Route, error: &AuthError) -> Reply {
        let mut logged_at = self.logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            *logged_at = Some(Instant::now());
            tracing::warn!(%route, error = error as &dyn Error, "forward authentication has failed");
        }
        Reply::new(500, "the authentication server of this route is not available\n")
    }
}

/// Returns the method and the fields with which the server is asked about a request.
fn describe<F: Fields>(
    options: &ForwardAuth,
    earlier: &[Middleware],
    request: &Request<'_, F>,
) -> Result<(Method, HeaderMap), Reply> {
    if request.fields.first(LOOP_MARKER).is_some() {
        return Err(Reply::new(508, "the authentication server is itself behind forward authentication\n"));
    }
    let client = request.client.to_canonical().to_string();
    let target = percent::normalize(request.target);
    // Servers decide by these. A trusted proxy may have passed on those of a client.
    let description = [
        ("X-Forwarded-Method", request.method),
        ("X-Forwarded-Proto", request.scheme.as_str().as_bytes()),
        ("X-Forwarded-Host", request.authority),
        ("X-Forwarded-Uri", &target),
        ("X-Forwarded-For", client.as_bytes()),
    ];
    let trusted = if options.trusts_custom_headers { earlier } else { &[] };
    let description = description.map(|(name, own)| (name, custom_value(trusted, name).unwrap_or(own)));
    let is_sent = |name: &str| {
        let listed = &options.request_headers;
        (listed.is_empty() || listed.iter().any(|it| name.eq_ignore_ascii_case(it.as_str())))
            && !is_reserved(name)
            && !description
                .iter()
                .map(|(own, _)| own)
                .chain(&NGINX_FIELDS)
                .any(|own| is_spelling_of(name, own))
    };
    let mut fields = HeaderMap::new();
    for (name, value) in request.fields.iter().filter(|(name, _)| is_sent(name)).chain(description) {
        Fields::append(&mut fields, name, value);
    }
    // HTTP/2 splits the cookies, which HTTP/1 does not allow.
    if Fields::values(&fields, "cookie").nth(1).is_some() {
        let cookies = Fields::values(&fields, "cookie").collect::<Vec<_>>().join(&b"; "[..]);
        fields.set("Cookie", &cookies);
    }
    if matches!(options.server, AuthServer::External { .. }) {
        fields.set(LOOP_MARKER, b"1");
    }
    let method = Method::from_bytes(request.method).ok().filter(|_| options.preserves_method);
    Ok((method.unwrap_or(Method::GET), fields))
}

/// Returns the value that some middlewares give to a header of each request.
fn custom_value<'m>(middlewares: &'m [Middleware], name: &str) -> Option<&'m [u8]> {
    let lists = middlewares
        .iter()
        .filter_map(|it| if let Middleware::RequestHeaders(headers) = it { Some(headers) } else { None });
    let header = lists.flatten().rfind(|header| header.name().eq_ignore_ascii_case(name))?;
    Some(header.value().as_bytes()).filter(|value| !value.is_empty())
}

/// Replaces the headers that the server may set, whether or not it has.
fn copy_identity(
    options: &ForwardAuth,
    mut answer: FieldList,
    request: &mut impl Fields,
    budget: &mut Budget,
) -> Result<(), BudgetExceeded> {
    let listed = || options.response_headers.iter().map(|name| name.as_str());
    let mut matching = BTreeSet::new();
    if let Some(pattern) = &options.response_header_pattern {
        for (name, _) in answer.iter().chain(request.iter()) {
            for spelling in [name, &with_separator(name, "-"), &with_separator(name, "_")] {
                if pattern.is_match_within(&capitalize(spelling), budget)? {
                    matching.insert(with_separator(name, "-"));
                }
            }
        }
    }
    let is_identity = |name: &str| {
        listed().any(|own| is_spelling_of(name, own))
            || !matching.is_empty() && matching.contains(&with_separator(name, "-"))
    };
    remove_from_request(request, is_identity);
    answer.retain(is_identity);
    request.append_all(&answer);
    Ok(())
}

fn with_separator(name: &str, separator: &str) -> String {
    name.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), separator)
}

/// Returns a name in the form `X-Some-Name`.
fn capitalize(name: &str) -> String {
    let letters = "-".chars().chain(name.chars()).zip(name.chars());
    letters
        .map(|(before, c)| if before == '-' { c.to_ascii_uppercase() } else { c.to_ascii_lowercase() })
        .collect()
}

/// Returns the cookies of the server that an admitted client gets.
fn cookies(options: &ForwardAuth, answer: &FieldList) -> FieldList {
    let mut cookies = FieldList::default();
    for cookie in answer.values("set-cookie") {
        let name = cookie.split(|byte| *byte == b'=').next();
        if options.cookies.iter().any(|listed| name == Some(listed.as_bytes())) {
            cookies.append("Set-Cookie", cookie);
        }
    }
    cookies
}
