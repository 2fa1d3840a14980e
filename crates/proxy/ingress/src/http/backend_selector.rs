//! Selects the connections to backends for one HTTP/1 request.

use load_balancer::{Attempts, BackendGuard, PickError, PoolMember, Replay};
use tokio::net::TcpStream;

use super::client::ClientConnection;
use super::connection_pool::{self, Retry, Scope};
use super::local_reply::ProxyError;
use crate::connect::{ConnectError, connect_with_failover, shorten_keepalive};
use crate::port::Port;
use crate::worker_state::WorkerState;

/// A connection to the backend that serves a request.
pub(super) struct BackendConnection {
    pub(super) counted: BackendGuard,
    pub(super) server: TcpStream,
    /// It has served other requests before.
    pub(super) is_reused: bool,
}

/// Selects connections for a request, one after another.
pub(super) struct BackendSelector {
    pub(super) attempts: Attempts,
    /// The error if no further backend is found.
    pub(super) problem: ProxyError,
}

impl BackendSelector {
    pub(super) fn new(attempts: Attempts) -> BackendSelector {
        BackendSelector { attempts, problem: ProxyError::NoBackend }
    }

    /// Returns the next connection, or `None` if the client has left the queue.
    pub(super) async fn next(
        &mut self,
        port: &Port,
        replay: Replay,
        client: &mut ClientConnection,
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
                    () = Box::pin(client.stream.closed()) => return Ok(None),
                },
            };
            if let Some(server) = self.pooled(client.affinity.scope(port), counted.member(), replay) {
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

    fn pooled(&self, scope: Scope, member: &PoolMember, replay: Replay) -> Option<TcpStream> {
        // The only retry must not be spent on a stale connection.
        if self.attempts.is_retry() {
            return None;
        }
        let can_retry = self.attempts.would_retry(replay, member);
        connection_pool::take(scope, member, if can_retry { Retry::Allowed } else { Retry::Forbidden })
    }
}
