//! Sends the checks of forward authentication. Those for a service are balanced and retried like HTTP/2 requests.

use http::{HeaderMap, Method, Request, Response};
use load_balancer::{Attempts, Unit};
use route::AuthServer;
use router::{AuthError, AuthTransport};

use super::pending_request::PendingRequest;
use super::stream_timer::StreamTimer;
use crate::http::affinity::Affinity;
use crate::worker_state::WorkerState;

impl AuthTransport for WorkerState {
    async fn send(
        &self,
        server: &AuthServer,
        method: Method,
        fields: HeaderMap,
    ) -> Result<Response<Vec<u8>>, AuthError> {
        let (name, port, authority, target) = match server {
            AuthServer::External { url } => {
                return crate::auth_client::send(url.clone(), method, fields).await;
            }
            AuthServer::Service { name, port, authority, target } => (name, *port, authority, target),
        };
        let upstream = self
            .routes
            .upstream_of(name, port)
            .ok_or_else(|| AuthError::NoService { name: name.clone(), port })?;
        let (mut parts, ()) = Request::new(()).into_parts();
        (parts.method, parts.uri, parts.headers) =
            (method, target.parse().map_err(AuthError::transport)?, fields);
        let host = authority.parse().map_err(AuthError::transport)?;
        let mut attempts = Attempts::new(Unit::Request);
        // A connection that the check authenticates ends with it.
        let affinity = Affinity::default();
        let request = PendingRequest::new(&parts, &host, None, &mut attempts, &affinity, None);
        let timer = StreamTimer::start(self.timeouts);
        let served = request.serve(&upstream, self, &timer, self.timeouts.client_stall).await;
        let (response, _backend) = served.map_err(|_| AuthError::NoReplica { name: name.clone() })?;
        crate::auth_client::read_body(response).await
    }
}
