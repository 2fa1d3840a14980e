//! Connections to the daemon, or to another manager while it cannot be reached.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use client::DaemonHost;
use engine_json::{ApiVersion, Info};
use http::{Request, Response, header};
use http_body_util::{Either, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

/// The time after which another manager is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of idle connections. SSH needs a moment for each new one.
const IDLE_MAX: usize = 8;

type Sender = SendRequest<Either<Incoming, Empty<Bytes>>>;

/// An error in a request to the daemon.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Connect(#[from] io::Error),
    #[error("{0}")]
    Request(#[from] hyper::Error),
}

/// The daemon, and the managers that can replace it.
#[derive(Clone)]
pub(crate) struct Upstream(Arc<Mutex<State>>);

struct State {
    /// The daemon that answered last is first.
    hosts: Vec<DaemonHost>,
    idle: Vec<Sender>,
    /// The other managers are known.
    has_managers: bool,
}

impl Upstream {
    pub fn new(host: DaemonHost) -> Self {
        Self(Arc::new(Mutex::new(State { hosts: vec![host], idle: Vec::new(), has_managers: false })))
    }

    /// Sends a request, and returns the response as soon as it begins.
    pub async fn send(&self, request: Request<Incoming>) -> Result<Response<Incoming>, Error> {
        let mut sender = match self.take_idle() {
            Some(sender) => sender,
            None => self.connect().await?,
        };
        let response = sender.send_request(request.map(Either::Left)).await?;
        let mut state = self.state();
        if state.idle.len() < IDLE_MAX {
            // It is ready again after the end of the response.
            state.idle.push(sender);
        }
        Ok(response)
    }

    fn take_idle(&self) -> Option<Sender> {
        let mut state = self.state();
        state.idle.retain(|sender| !sender.is_closed());
        let index = state.idle.iter().position(SendRequest::is_ready)?;
        Some(state.idle.swap_remove(index))
    }

    /// Connects to the first daemon that can be reached.
    async fn connect(&self) -> Result<Sender, Error> {
        let hosts = self.state().hosts.clone();
        let mut failure = io::Error::from(io::ErrorKind::NotConnected);
        for host in hosts {
            let connected = timeout(CONNECT_TIMEOUT, connect(&host)).await;
            match connected.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into())) {
                Ok(mut sender) => {
                    self.prefer(&host);
                    self.learn_managers(&host, &mut sender).await;
                    return Ok(sender);
                }
                Err(error) => failure = io::Error::other(format!("{host}: {error}")),
            }
        }
        Err(failure.into())
    }

    fn prefer(&self, host: &DaemonHost) {
        let mut state = self.state();
        if let Some(index) = state.hosts.iter().position(|known| known == host) {
            state.hosts[..=index].rotate_right(1);
        }
    }

    /// Asks for the other managers, once. Without them, only this daemon is used.
    async fn learn_managers(&self, host: &DaemonHost, sender: &mut Sender) {
        if std::mem::replace(&mut self.state().has_managers, true) {
            return;
        }
        let managers = managers(sender).await.unwrap_or_default();
        let mut state = self.state();
        for other in managers.into_iter().filter_map(|ip| host.at(ip)) {
            if !state.hosts.contains(&other) {
                state.hosts.push(other);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn connect(host: &DaemonHost) -> Result<Sender, Error> {
    let stream = client::connect(host).await?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await?;
    // The task ends with the connection.
    tokio::spawn(connection.with_upgrades());
    Ok(sender)
}

/// Returns the addresses of the cluster's managers.
async fn managers(sender: &mut Sender) -> Option<Vec<IpAddr>> {
    let request = Request::get(format!("/v{}/info", ApiVersion::DEFAULT))
        .header(header::HOST, "drover")
        .body(Either::Right(Empty::new()))
        .ok()?;
    let response = sender.send_request(request).await.ok()?;
    let info: Info = engine_json::decode(&crate::read(response.into_body()).await.ok()?).ok()?;
    sender.ready().await.ok()?;
    let managers = info.swarm.remote_managers.unwrap_or_default();
    let address = |address: &str| address.parse::<SocketAddr>().ok().map(|address| address.ip());
    Some(managers.iter().filter_map(|manager| address(&manager.addr)).collect())
}
