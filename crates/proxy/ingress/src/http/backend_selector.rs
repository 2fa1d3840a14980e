//! Selects the connections to backends for one HTTP/1 request.

use http1::Request;
use load_balancer::{Attempts, BackendGuard, PickError, PoolMember};
use tokio::net::TcpStream;

use super::connection_pool::{self, Retry};
use super::local_reply::ProxyError;
use crate::client_stream::ClientStream;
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
    pub(super) attempts: Attempts,
    /// The error if no further backend is found.
    problem: ProxyError,
}

impl BackendSelector {
    pub(super) fn new(attempts: Attempts) -> BackendSelector {
        BackendSelector { attempts, problem: ProxyError::NoBackend }
    }

    /// Returns the next connection, or `None` if the client has left the queue.
    pub(super) async fn next(
        &mut self,
        port: &Port,
        request: &Request,
        client: &mut ClientStream,
        state: &WorkerState,
    ) -> Result<Option<BackendConnection>, ProxyError> {
        // The futures are boxed, as they are large and rarely needed.
        loop {
            let counted = match self.attempts.next_backend(&port.upstream) {
                Ok(counted) => counted,
                Err(PickError::NoBackend) => return Err(self.problem),
                Err(PickError::Busy) => tokio::select! {
                    biased;
                    waited = Box::pin(self.attempts.wait(&port.upstream)) => {
                        waited.map_err(|rejection| self.problem.after(rejection))?
                    }
                    () = Box::pin(client.closed()) => return Ok(None),
                },
            };
            if let Some(server) = self.pooled(port, counted.member(), request) {
                return Ok(Some(BackendConnection { counted, server, is_reused: true }));
            }
            let policy = &state.connect_policy;
            match Box::pin(connect_with_failover(port, counted, &mut self.attempts, None, policy)).await {
                Ok((counted, server)) => {
                    shorten_keepalive(&server);
                    return Ok(Some(BackendConnection { counted, server, is_reused: false }));
                }
                Err(error @ ConnectError::Busy) => self.problem = self.problem.after_connect(error),
                Err(error) => return Err(self.problem.after_connect(error)),
            }
        }
    }

    fn pooled(&self, port: &Port, member: &PoolMember, request: &Request) -> Option<TcpStream> {
        // The only retry must not be spent on a stale connection.
        if self.problem == ProxyError::BackendClosed {
            return None;
        }
        let can_retry = request.is_idempotent && self.attempts.can_retry_delivered(member);
        connection_pool::take(
            port.namespace(),
            member,
            if can_retry { Retry::Allowed } else { Retry::Forbidden },
        )
    }

    /// Records that a backend closed the connection before it answered.
    pub(super) fn record_disconnect(
        &mut self,
        connection: &BackendConnection,
        port: &Port,
        state: &WorkerState,
    ) {
        self.problem = ProxyError::BackendClosed;
        if connection.is_reused {
            self.attempts.record_stale_connection(connection.counted.member(), &port.upstream);
        } else {
            connection.counted.record_failure(state.connect_policy.ejection_time);
        }
    }
}
