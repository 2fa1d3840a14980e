//! TCP addresses of the Engine API and of the metrics. One that cannot be opened, as after the host's address has changed,
//! is reported and retried: the daemon has to serve the commands that repair the node.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use docker_api::{Access, Listener};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

use crate::backend::Daemon;
use crate::tls_connections;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What is served at a TCP address.
#[derive(Clone)]
pub enum TcpService {
    /// The API with full access, without TLS.
    Plain,
    /// The API for users with certificates of the cluster.
    Users,
    /// The API with full access, over TLS with the certificates of the operator.
    Tls(TlsAcceptor),
    Metrics,
}

/// A TCP address, and the result of the first attempt to listen on it.
pub struct TcpEndpoint {
    address: String,
    service: TcpService,
    listener: io::Result<TcpListener>,
}

/// The warnings for addresses on which the daemon does not listen yet, by address.
#[derive(Debug, Default)]
pub struct MissingAddresses(Mutex<BTreeMap<String, String>>);

impl TcpEndpoint {
    /// Tries to listen on `HOST:PORT`.
    pub async fn open(address: &str, service: TcpService) -> Self {
        Self { address: address.to_owned(), service, listener: TcpListener::bind(address).await }
    }

    pub fn with_listener(listener: TcpListener, service: TcpService) -> Self {
        let address = listener.local_addr().map(|address| address.to_string()).unwrap_or_default();
        Self { address, service, listener: Ok(listener) }
    }

    /// Reports a missing address at once, and returns the task that serves the address until the daemon stops.
    pub fn serve(self, daemon: Arc<Daemon>, mut stopped: watch::Receiver<bool>) -> impl Future<Output = ()> {
        let Self { address, service, listener } = self;
        if let Err(error) = &listener {
            daemon.missing_addresses.report(&address, &service, error);
        }
        async move {
            let listener = match listener {
                Ok(listener) => listener,
                Err(_reported) => tokio::select! {
                    listener = daemon.missing_addresses.retry(&address, &service) => listener,
                    _ = stopped.wait_for(|is_over| *is_over) => return,
                },
            };
            let (listener, access) = match service {
                TcpService::Plain => (Listener::Tcp(listener), Access::Full),
                TcpService::Users => {
                    (Listener::Users(tls_connections::accept_users(listener, daemon.clone())), Access::User)
                }
                TcpService::Tls(acceptor) => {
                    (Listener::Tls(tls_connections::accept_clients(listener, acceptor)), Access::Full)
                }
                TcpService::Metrics => (Listener::Tcp(listener), Access::Metrics),
            };
            docker_api::serve(listener, access, daemon, stopped).await;
        }
    }
}

impl MissingAddresses {
    /// Returns the warnings for `docker info`.
    pub fn warnings(&self) -> Vec<String> {
        self.lock().values().cloned().collect()
    }

    async fn retry(&self, address: &str, service: &TcpService) -> TcpListener {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            match TcpListener::bind(address).await {
                Ok(listener) => {
                    self.lock().remove(address);
                    tracing::info!(address, "listening on an address that was missing");
                    return listener;
                }
                Err(error) => self.report(address, service, &error),
            }
        }
    }

    /// Records a failure, and logs it unless it is known.
    fn report(&self, address: &str, service: &TcpService, error: &io::Error) {
        let warning = describe(address, service, error);
        if self.lock().insert(address.to_owned(), warning.clone()).as_ref() != Some(&warning) {
            tracing::warn!("{warning}");
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        // Every change is a single step.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn describe(address: &str, service: &TcpService, error: &io::Error) -> String {
    let flag = match service {
        TcpService::Plain | TcpService::Users | TcpService::Tls(_) => "--listen",
        TcpService::Metrics => "--metrics-addr",
    };
    let remedy = match error.kind() {
        io::ErrorKind::AddrInUse => "stop the program that has the port",
        _ => "give this host the address",
    };
    format!("cannot listen on {address}: {error}. The daemon keeps trying: {remedy}, or change {flag}")
}
