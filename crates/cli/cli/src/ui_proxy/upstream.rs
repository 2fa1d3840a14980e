//! Connections to the daemon that currently serves the interface.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::DaemonHost;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio::time::timeout;

pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of idle connections. SSH needs a moment for each new one.
const IDLE_MAX: usize = 8;

type Sender = SendRequest<Incoming>;

/// An error in a request to the daemon.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{host} cannot be reached: {reason}")]
    Connect { host: String, reason: io::Error },
    #[error("the connection to the manager was lost; a change may have taken effect")]
    Request(#[from] hyper::Error),
}

/// The daemon that gets the requests of the browser.
#[derive(Clone)]
pub(crate) struct Upstream(watch::Sender<Arc<Pool>>);

struct Pool {
    host: DaemonHost,
    idle: Mutex<Vec<Sender>>,
}

impl Upstream {
    pub fn new(host: DaemonHost) -> Self {
        Self(watch::Sender::new(Pool::new(host)))
    }

    pub fn host(&self) -> DaemonHost {
        self.0.borrow().host.clone()
    }

    /// Sends further requests to this daemon. Open ones fail, since a host without power would never end them.
    pub fn reconnect(&self, host: DaemonHost) {
        self.0.send_replace(Pool::new(host));
    }

    /// Returns a future that completes with the next [`Self::reconnect`].
    pub fn reconnected(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut pools = self.0.subscribe();
        async move {
            // An error means that the proxy has ended.
            let _ended = pools.changed().await;
        }
    }

    /// Sends a request once, and returns the response as soon as it begins.
    pub async fn send(&self, request: Request<Incoming>) -> Result<Response<Incoming>, Error> {
        let (pool, mut sender) = self.connection().await?;
        let response = sender.send_request(request).await?;
        let mut idle = pool.idle();
        if idle.len() < IDLE_MAX {
            // It is ready again after the end of the response.
            idle.push(sender);
        }
        Ok(response)
    }

    async fn connection(&self) -> Result<(Arc<Pool>, Sender), Error> {
        let mut pools = self.0.subscribe();
        let (pool, connected) = loop {
            let pool = pools.borrow_and_update().clone();
            if let Some(sender) = pool.take_idle() {
                return Ok((pool, sender));
            }
            tokio::select! {
                connected = timeout(CONNECT_TIMEOUT, client::connect(&pool.host)) => break (pool, connected),
                _ = pools.changed() => {}
            }
        };
        let stream = connected
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            .map_err(|reason| Error::Connect { host: pool.host.to_string(), reason })?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(async move {
            tokio::select! {
                _closed = connection.with_upgrades() => {}
                _ = pools.changed() => {}
            }
        });
        Ok((pool, sender))
    }
}

impl Pool {
    fn new(host: DaemonHost) -> Arc<Self> {
        Arc::new(Self { host, idle: Mutex::default() })
    }

    fn take_idle(&self) -> Option<Sender> {
        let mut idle = self.idle();
        idle.retain(|sender| !sender.is_closed());
        let index = idle.iter().position(SendRequest::is_ready)?;
        Some(idle.swap_remove(index))
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Sender>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
