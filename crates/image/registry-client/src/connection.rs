//! HTTP connections to a registry: the choice between HTTPS and plain HTTP, and authentication.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use http_client::{Tls, Verification, is_loopback, split_port};
use reqwest::header::{AUTHORIZATION, HeaderValue, WWW_AUTHENTICATE};
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};

use crate::auth::Auth;
use crate::certificates;
use crate::challenge::{self, Challenge};
use crate::config::Config;
use crate::error::{Error, RequestContext};
use crate::insecure_registry::Listing;
use crate::local_registry::LocalRegistry;
use crate::rate_limit::RateLimits;
use crate::request_error::{self, RequestError};
use crate::retry::{RetryPolicy, RetryState};
use crate::token::{TokenCache, TokenRequest, TokenResponse};

pub(crate) type BuildRequest<'a> = dyn Fn(&Client) -> RequestBuilder + Sync + 'a;

/// Limit for a response of the token server; tokens have a few kilobytes.
const TOKEN_RESPONSE_BYTES_MAX: usize = 1 << 20;
/// The registry of Docker Hub has another host name than the one in references.
const DOCKER_HUB: (&str, &str) = ("docker.io", "registry-1.docker.io");

/// A connection to a registry, with its authentication state.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) http: Client,
    /// `https://host:port`, without a trailing slash.
    base: String,
    pub(crate) stall_timeout: Duration,
    retry_policy: RetryPolicy,
    pub(crate) rate_limits: RateLimits,
    auth: Auth,
    auth_state: Mutex<AuthState>,
}

#[derive(Debug, Default)]
struct AuthState {
    challenge: Option<Challenge>,
    /// The scopes that the registry required in addition to those of a request.
    extra_scopes: BTreeMap<Vec<String>, Vec<String>>,
    tokens: TokenCache,
    /// The tokens for servers to which the registry redirects, by their origin and the scopes.
    redirect_tokens: TokenCache,
}

/// The server of a connection.
#[derive(Debug)]
pub(crate) struct Endpoint {
    /// `host[:port]`, as in the list of insecure registries and in `certs.d`.
    pub(crate) registry: String,
    base: String,
    /// The base URL for plain HTTP, if HTTPS does not work.
    fallback: Option<String>,
    listing: Listing,
    /// The Unix socket to which all requests go, instead of the host in their URLs.
    socket: Option<PathBuf>,
}

impl Endpoint {
    /// Returns the endpoint of the registry in a reference.
    pub(crate) async fn of_registry(registry: &str, config: &Config) -> Self {
        let host = if registry == DOCKER_HUB.0 { DOCKER_HUB.1 } else { registry };
        let listing = match registry == DOCKER_HUB.0 {
            // As in Docker, no entry of the list makes it insecure.
            true => Listing::NotListed,
            false => Listing::of(registry, &config.insecure_registries).await,
        };
        let allows_http = listing != Listing::NotListed || is_loopback(split_port(host).0);
        let fallback = allows_http.then(|| format!("http://{host}"));
        Self {
            registry: registry.to_owned(),
            base: format!("https://{host}"),
            fallback,
            listing,
            socket: None,
        }
    }

    /// Returns the endpoint of the daemon's own registry, which a reference names as `registry`.
    pub(crate) fn of_local(registry: &str, local: &LocalRegistry) -> Self {
        Self {
            registry: registry.to_owned(),
            base: format!("http://{registry}"),
            fallback: None,
            listing: Listing::NotListed,
            socket: Some(local.socket.clone()),
        }
    }

    /// Returns an endpoint whose scheme is known.
    pub(crate) async fn of_url(registry: &str, url: &str, config: &Config) -> Self {
        let listing = Listing::of(registry, &config.insecure_registries).await;
        Self {
            registry: registry.to_owned(),
            base: url.trim_end_matches('/').to_owned(),
            fallback: None,
            listing,
            socket: None,
        }
    }

    fn client(&self, config: &Config) -> Result<Client, Error> {
        let registry = &self.registry;
        let tls = Tls {
            verification: match self.listing {
                Listing::NotListed => Verification::Required,
                Listing::Listed | Listing::ListedAt(_) => Verification::Skipped,
            },
            trusted: certificates::trusted(registry, config)?,
            client_certificates: certificates::of_client(registry, config)?,
        };
        let mut builder = http_client::builder(&config.proxies, tls);
        if let Listing::ListedAt(addresses) = &self.listing {
            builder = builder.resolve_to_addrs(split_port(registry).0, addresses);
        }
        if let Some(socket) = &self.socket {
            builder = builder.unix_socket(socket.clone());
        }
        builder.build().map_err(|source| Error::Client { registry: registry.clone(), source })
    }
}

impl Connection {
    /// Prepares a connection, without sending a request.
    pub(crate) fn new(
        endpoint: &Endpoint,
        auth: &Auth,
        retry_policy: RetryPolicy,
        config: &Config,
    ) -> Result<Self, Error> {
        Ok(Self {
            http: endpoint.client(config)?,
            base: endpoint.base.clone(),
            stall_timeout: config.stall_timeout,
            retry_policy,
            rate_limits: config.rate_limits.clone(),
            auth: auth.clone(),
            auth_state: Mutex::default(),
        })
    }

    /// Returns a connection to the same server that has neither the credentials nor their tokens.
    pub(crate) fn without_credentials(&self) -> Self {
        Self {
            http: self.http.clone(),
            base: self.base.clone(),
            stall_timeout: self.stall_timeout,
            retry_policy: self.retry_policy,
            rate_limits: self.rate_limits.clone(),
            auth: Auth::default(),
            auth_state: Mutex::new(AuthState { challenge: self.challenge(), ..AuthState::default() }),
        }
    }

    /// Returns `true` if there are credentials of the kind that the registry has asked for.
    pub(crate) fn sends_credentials(&self) -> bool {
        match self.challenge() {
            None => false,
            Some(Challenge::Basic) => !self.auth.username.is_empty(),
            Some(Challenge::Bearer { .. }) => !self.auth.is_anonymous(),
        }
    }

    /// Finds the scheme and the authentication challenge of a registry, with retries.
    pub(crate) async fn open(
        &mut self,
        endpoint: &Endpoint,
        context: &mut RequestContext,
    ) -> Result<(), Error> {
        let mut attempts = self.retry_state();
        loop {
            let Err(failure) = self.select_scheme(endpoint).await else { return Ok(()) };
            // As for Docker and containerd, it is enough if the registry serves repositories.
            if let RequestError::ErrorStatus(response) = &failure
                && matches!(response.status, StatusCode::NOT_FOUND | StatusCode::FORBIDDEN)
            {
                context.lacks_api_root = response.status == StatusCode::NOT_FOUND;
                return Ok(());
            }
            attempts.back_off(context.to_error(failure)).await?;
        }
    }

    pub(crate) fn retry_state(&self) -> RetryState {
        RetryState::new(self.retry_policy)
    }

    /// Tries HTTPS, and then plain HTTP if that is allowed. If both fail, the scheme that the server speaks is kept, and
    /// its error returned.
    async fn select_scheme(&mut self, endpoint: &Endpoint) -> Result<(), RequestError> {
        self.base.clone_from(&endpoint.base);
        let Err(failure) = self.ping().await else { return Ok(()) };
        let Some(fallback) = &endpoint.fallback else { return Err(failure) };
        let speaks_tls = match &failure {
            RequestError::Transport(error) if error.is_connect() => http_client::tls_error(error)
                .is_some_and(|error| !matches!(error, rustls::Error::InvalidMessage(_))),
            RequestError::Stalled(_) => return Err(failure),
            _ => true,
        };
        self.base.clone_from(fallback);
        let result = self.ping().await;
        if result.is_err() && speaks_tls {
            self.base.clone_from(&endpoint.base);
            return Err(failure);
        }
        result
    }

    /// Requests `/v2/`, whose response contains the authentication challenge.
    async fn ping(&self) -> Result<(), RequestError> {
        let response = self.send_with_timeout(self.http.get(self.url("/v2/"))).await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.update_challenge(&response);
            return Ok(());
        }
        request_error::check_status(response, self.stall_timeout).await.map(drop)
    }

    /// Returns the URL of an absolute path.
    pub(crate) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    /// Sends an authenticated request. Retries once if the challenge changed or the token expired.
    pub(crate) async fn send(
        &self,
        scopes: &[String],
        build: impl Fn(&Client) -> RequestBuilder + Sync,
    ) -> Result<Response, RequestError> {
        self.send_boxed(scopes, &build).await
    }

    pub(crate) fn send_boxed<'a>(
        &'a self,
        scopes: &'a [String],
        build: &'a BuildRequest<'a>,
    ) -> BoxFuture<'a, Result<Response, RequestError>> {
        // Boxed, so that the crates of callers get no copies of its code.
        Box::pin(async move {
            let response = self.send_once(scopes, build).await?;
            if response.status() != StatusCode::UNAUTHORIZED {
                return request_error::check_status(response, self.stall_timeout).await;
            }
            let used_scopes = self.with_extra_scopes(scopes);
            let had_token = self.lock_auth_state().tokens.get(&used_scopes, Instant::now()).is_some();
            let has_new_challenge = self.update_challenge(&response);
            let has_new_scopes = self.update_extra_scopes(scopes, &response);
            if !has_new_challenge && !has_new_scopes && !had_token {
                return request_error::check_status(response, self.stall_timeout).await;
            }
            self.lock_auth_state().tokens.remove(&used_scopes);
            request_error::check_status(self.send_once(scopes, build).await?, self.stall_timeout).await
        })
    }

    /// Sends a request. If a download is redirected to a server that asks for a token, it gets an anonymous one.
    async fn send_once(&self, scopes: &[String], build: &BuildRequest<'_>) -> Result<Response, RequestError> {
        let response = self.send_with_timeout(self.authorize(build(&self.http), scopes).await?).await?;
        if response.status() != StatusCode::UNAUTHORIZED || is_same_server(&self.base, response.url()) {
            return Ok(response);
        }
        let mut request = build(&self.http).build().map_err(RequestError::Transport)?;
        let challenge = Challenge::select(challenges(&response)).filter(|_| request.method().is_safe());
        let Some(Challenge::Bearer { realm, service }) = challenge else { return Ok(response) };
        // The repository may have another name there.
        let required = challenge::required_scopes(challenges(&response));
        let scopes = if required.is_empty() { scopes } else { &required };
        let token_request =
            TokenRequest { realm: &realm, service: service.as_deref(), scopes, is_login: false };
        let token = self.redirect_token(response.url(), &token_request).await?;
        request.url_mut().clone_from(response.url());
        self.send_with_timeout(RequestBuilder::from_parts(self.http.clone(), request).bearer_auth(token))
            .await
    }

    async fn redirect_token(&self, target: &Url, request: &TokenRequest<'_>) -> Result<String, RequestError> {
        let key = [&[target.origin().ascii_serialization()], request.scopes].concat();
        let cached = self.lock_auth_state().redirect_tokens.get(&key, Instant::now());
        if let Some(token) = cached {
            return Ok(token);
        }
        let response = self.fetch_token(request, &Auth::default()).await?;
        let token = access_token(&response)?;
        self.lock_auth_state().redirect_tokens.insert(&key, token.clone(), &response, Instant::now());
        Ok(token)
    }

    /// Adds the `Authorization` header that the registry requires, unless the request is for another server.
    pub(crate) async fn authorize(
        &self,
        request: RequestBuilder,
        scopes: &[String],
    ) -> Result<RequestBuilder, RequestError> {
        let (client, request) = request.build_split();
        let request = request.map_err(RequestError::Transport)?;
        let is_for_registry = is_same_server(&self.base, request.url());
        let request = RequestBuilder::from_parts(client, request);
        if !is_for_registry {
            return Ok(request);
        }
        let auth = &self.auth;
        let challenge = self.lock_auth_state().challenge.clone();
        let token = match challenge {
            None => return Ok(request),
            Some(Challenge::Basic) if auth.username.is_empty() => return Ok(request),
            Some(Challenge::Basic) => {
                return Ok(request.basic_auth(&auth.username, Some(&auth.password)));
            }
            Some(Challenge::Bearer { .. }) if !auth.registry_token.is_empty() => auth.registry_token.clone(),
            Some(Challenge::Bearer { realm, service }) => {
                self.token(&TokenRequest {
                    realm: &realm,
                    service: service.as_deref(),
                    scopes: &self.with_extra_scopes(scopes),
                    is_login: false,
                })
                .await?
            }
        };
        let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_invalid| {
            RequestError::InvalidResponse("its token is not a valid header value".to_owned())
        })?;
        value.set_sensitive(true);
        Ok(request.header(AUTHORIZATION, value))
    }

    async fn token(&self, request: &TokenRequest<'_>) -> Result<String, RequestError> {
        let cached = self.lock_auth_state().tokens.get(request.scopes, Instant::now());
        if let Some(token) = cached {
            return Ok(token);
        }
        let response = self.request_token(request).await?;
        let token = access_token(&response)?;
        self.lock_auth_state().tokens.insert(request.scopes, token.clone(), &response, Instant::now());
        Ok(token)
    }

    /// Requests a token from the registry's token server.
    pub(crate) async fn request_token(
        &self,
        request: &TokenRequest<'_>,
    ) -> Result<TokenResponse, RequestError> {
        self.check_encryption(request.realm)?;
        self.fetch_token(request, &self.auth).await
    }

    async fn fetch_token(
        &self,
        request: &TokenRequest<'_>,
        auth: &Auth,
    ) -> Result<TokenResponse, RequestError> {
        let response = self.send_with_timeout(request.build(&self.http, auth)).await?;
        let response = request_error::check_status(response, self.stall_timeout).await?;
        let bytes = request_error::read_body(response, TOKEN_RESPONSE_BYTES_MAX, self.stall_timeout).await?;
        let malformed = |_error| {
            RequestError::InvalidResponse("its token server returned an invalid response".to_owned())
        };
        serde_json::from_slice(&bytes).map_err(malformed)
    }

    /// Refuses a URL in a response to which credentials would be sent in plain text, although the registry uses TLS.
    pub(crate) fn check_encryption(&self, url: &str) -> Result<(), RequestError> {
        let is_downgrade = self.base.starts_with("https:") && !url.starts_with("https:");
        if is_downgrade && !self.auth.is_anonymous() {
            return Err(RequestError::UnencryptedUrl(url.to_owned()));
        }
        Ok(())
    }

    pub(crate) fn challenge(&self) -> Option<Challenge> {
        self.lock_auth_state().challenge.clone()
    }

    /// Stores the challenge of a response. Returns `true` if it differs from the previous one.
    fn update_challenge(&self, response: &Response) -> bool {
        let challenge = Challenge::select(self.challenge_headers(response));
        let mut state = self.lock_auth_state();
        let has_changed = challenge.is_some() && challenge != state.challenge;
        if has_changed {
            state.challenge = challenge;
        }
        has_changed
    }

    /// Stores the scopes that a response requires beside those of its request. Returns `true` if they have changed.
    fn update_extra_scopes(&self, scopes: &[String], response: &Response) -> bool {
        let mut extra = challenge::required_scopes(self.challenge_headers(response));
        extra.retain(|scope| !scopes.contains(scope));
        !extra.is_empty()
            && self.lock_auth_state().extra_scopes.insert(scopes.to_vec(), extra.clone()) != Some(extra)
    }

    fn with_extra_scopes(&self, scopes: &[String]) -> Vec<String> {
        let state = self.lock_auth_state();
        scopes.iter().chain(state.extra_scopes.get(scopes).into_iter().flatten()).cloned().collect()
    }

    /// Returns the challenges of a response. Those of other servers, such as blob stores, are ignored: they could name
    /// any token server, which would get the password.
    fn challenge_headers<'a>(&self, response: &'a Response) -> Vec<&'a str> {
        if !is_same_server(&self.base, response.url()) {
            return Vec::new();
        }
        challenges(response)
    }

    /// Sends a request, and waits for the response headers.
    pub(crate) async fn send_with_timeout(&self, request: RequestBuilder) -> Result<Response, RequestError> {
        let response = tokio::time::timeout(self.stall_timeout, request.send()).await;
        response
            .map_err(|_elapsed| RequestError::Stalled(self.stall_timeout))?
            .map_err(RequestError::Transport)
    }

    /// A poisoned lock is safe to use: each change is a single call.
    fn lock_auth_state(&self) -> MutexGuard<'_, AuthState> {
        self.auth_state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn challenges(response: &Response) -> Vec<&str> {
    response.headers().get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok()).collect()
}

fn access_token(response: &TokenResponse) -> Result<String, RequestError> {
    let missing = || RequestError::InvalidResponse("its token server returned no token".to_owned());
    response.access_token().map(str::to_owned).ok_or_else(missing)
}

/// Returns `host[:port]` of a URL, without credentials and without the default port.
pub(crate) fn host_and_port(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

/// Returns `true` if a URL has the host and port of the registry, or is its default port with TLS instead of without.
fn is_same_server(base: &str, url: &Url) -> bool {
    Url::parse(base).is_ok_and(|base| {
        let is_as_secure = base.scheme() == url.scheme() || url.scheme() == "https";
        is_as_secure && base.host() == url.host() && base.port() == url.port()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_loopback_and_listed_registries_may_use_http() {
        let list = ["registry.lan:5000", "10.0.0.7", "docker.io"].map(|entry| entry.parse().unwrap());
        let config = Config { insecure_registries: list.into(), ..Config::default() };

        for (registries, expected) in [
            ("localhost localhost:5000 127.0.0.1:5000 127.9.9.9 [::1]:5000", true),
            ("registry.lan:5000 10.0.0.7 10.0.0.7:80", true),
            ("registry.lan docker.io localhost.example 127.example 10.0.0.70", false),
        ] {
            for registry in registries.split(' ') {
                let endpoint = Endpoint::of_registry(registry, &config).await;
                assert_eq!(endpoint.fallback.is_some(), expected, "{registry}");
            }
        }
    }

    #[test]
    fn other_hosts_ports_and_plain_http_are_other_servers() {
        for (base, url, expected) in [
            ("https://a.lan", "https://A.lan:443/v2/x", true),
            ("http://a.lan", "https://a.lan/v2/x", true),
            ("https://a.lan", "http://a.lan/v2/x", false),
            ("https://a.lan", "https://a.lan:5000/", false),
            ("https://a.lan", "https://blobs.a.lan/", false),
        ] {
            assert_eq!(is_same_server(base, &url.parse().unwrap()), expected, "{base} {url}");
        }
    }
}
