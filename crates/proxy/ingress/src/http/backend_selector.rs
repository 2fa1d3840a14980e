//! Selects the connections to backends for one HTTP/1 request.

use http1::Request;
use load_balancer::{BackendGuard, TriedBackends};
use tokio::net::TcpStream;

use super::connection_pool::{self, Retry};
use super::local_reply::ProxyError;
use crate::connect::{ConnectError, connect_with_failover, shorten_keepalive};
use crate::port::Port;
use crate::worker_state::WorkerState;

/// A connection to the backend that serves a request.
pub(super) struct BackendConnection {
    pub(super) counted: BackendGuard,
    pub(super) server: TcpStream,
    /// It has served other requests before.
    is_reused: bool,
}

/// Selects connections for a request, one after another.
pub(super) struct BackendSelector {
    first: Option<BackendGuard>,
    tried: TriedBackends,
    /// A backend accepted the request and closed the connection without a response.
    has_broken: bool,
    /// A pooled connection was closed by its backend, so that others are probably stale too.
    is_pool_stale: bool,
}

impl BackendSelector {
    /// Creates a selector that begins with a backend, if one was chosen already.
    pub(super) fn new(first: Option<BackendGuard>) -> BackendSelector {
        BackendSelector { first, tried: TriedBackends::default(), has_broken: false, is_pool_stale: false }
    }

    pub(super) async fn next(
        &mut self,
        port: &Port,
        request: &Request,
        state: &WorkerState,
    ) -> Result<BackendConnection, ProxyError> {
        let is_first = self.tried.is_empty();
        let Some(counted) = port.pick_after(self.first.take(), &mut self.tried) else {
            // A request on a pooled connection may have been delivered too, which 503 would deny.
            return Err(match (self.has_broken || self.is_pool_stale, is_first) {
                (true, _) => ProxyError::BackendClosed,
                (false, true) => ProxyError::NoBackend,
                (false, false) => ProxyError::Unreachable,
            });
        };
        let repeat = if request.is_idempotent { Retry::Allowed } else { Retry::Forbidden };
        if !self.is_pool_stale
            && let Some(server) = connection_pool::take(counted.member(), repeat)
        {
            return Ok(BackendConnection { counted, server, is_reused: true });
        }
        // Boxed, as the future is large and rarely needed.
        match Box::pin(connect_with_failover(
            port,
            Some(counted),
            &mut self.tried,
            None,
            &state.connect_policy,
        ))
        .await
        {
            Ok((counted, server)) => {
                shorten_keepalive(&server);
                Ok(BackendConnection { counted, server, is_reused: false })
            }
            Err(_) if self.has_broken => Err(ProxyError::BackendClosed),
            Err(ConnectError::TimedOut) => Err(ProxyError::BackendTimeout),
            Err(ConnectError::Refused | ConnectError::NoBackend) => Err(ProxyError::Unreachable),
        }
    }

    /// Records that a backend closed the connection before it answered.
    pub(super) fn record_disconnect(&mut self, connection: &BackendConnection, state: &WorkerState) {
        if connection.is_reused {
            // It may have closed an idle connection, which says nothing about a new one.
            self.is_pool_stale = true;
            self.tried.forget(connection.counted.member().id);
        } else {
            self.has_broken = true;
            connection.counted.record_failure(state.connect_policy.ejection_time);
        }
    }
}
