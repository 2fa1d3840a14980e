//! Health checks of the current manager, and the change to a better one.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use client::DaemonHost;
use engine_json::{ApiVersion, Info, SwarmInfo};
use futures_util::stream::{FuturesUnordered, StreamExt};
use http::{Request, header};
use http_body_util::Empty;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::time::{sleep, timeout};

use crate::ui_proxy::upstream::{CONNECT_TIMEOUT, Upstream};

/// With two checks that time out, a silent manager is left within 6 s.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

type Sender = SendRequest<Empty<Bytes>>;

/// The result of a check, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    Unreachable,
    /// It answers, but has no leader or is no manager.
    Reachable,
    Available,
}

/// A daemon that may serve the interface.
struct Candidate {
    host: DaemonHost,
    connection: Option<Sender>,
    /// The other managers, as it has last listed them.
    peers: Option<Vec<IpAddr>>,
}

/// Keeps the upstream on the best manager.
pub(crate) async fn run(upstream: &Upstream) -> Infallible {
    let first = upstream.host();
    if matches!(first, DaemonHost::Unix(_)) {
        // The socket gives no access to other hosts.
        return std::future::pending().await;
    }
    let (mut current, mut others) = (Candidate::new(first.clone()), Vec::new());
    loop {
        let health = current.check(CHECK_TIMEOUT).await;
        if let Some(peers) = current.peers.take() {
            // The first host may be the only one that this computer can reach.
            let hosts = peers.into_iter().filter_map(|ip| first.at(ip)).chain(first.managers());
            update(&mut others, hosts.filter(|host| *host != current.host).collect());
        }
        if health != Health::Available && fail_over(&mut current, &mut others).await {
            upstream.reconnect(current.host.clone());
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Makes these hosts the candidates, and keeps the connections to those that remain.
fn update(candidates: &mut Vec<Candidate>, hosts: Vec<DaemonHost>) {
    candidates.retain(|candidate| hosts.contains(&candidate.host));
    for host in hosts {
        if candidates.iter().all(|candidate| candidate.host != host) {
            candidates.push(Candidate::new(host));
        }
    }
}

/// Exchanges the current manager for a better one, if there is any. Returns `true` if open connections are to be closed.
async fn fail_over(current: &mut Candidate, others: &mut [Candidate]) -> bool {
    let best = find_best(others).await;
    // During an election all managers fail a check, which is no reason to interrupt requests.
    let health = current.check(if best.is_some() { CHECK_TIMEOUT } else { CONNECT_TIMEOUT }).await;
    if let Some((_, index)) = best.filter(|(other, _)| *other > health) {
        std::mem::swap(current, &mut others[index]);
        return true;
    }
    health == Health::Unreachable
}

/// Checks all candidates at once. Returns the first one that is available, or else one that is reachable.
async fn find_best(candidates: &mut [Candidate]) -> Option<(Health, usize)> {
    let mut checks = FuturesUnordered::new();
    for (index, candidate) in candidates.iter_mut().enumerate() {
        checks.push(async move { (candidate.check(CONNECT_TIMEOUT).await, index) });
    }
    let mut best = None;
    while let Some((health, index)) = checks.next().await {
        match health {
            Health::Available => return Some((health, index)),
            Health::Reachable => best = Some((health, index)),
            Health::Unreachable => {}
        }
    }
    best
}

impl Candidate {
    fn new(host: DaemonHost) -> Self {
        Self { host, connection: None, peers: None }
    }

    async fn check(&mut self, limit: Duration) -> Health {
        let mut health = Health::Unreachable;
        let steps = async {
            let mut sender = match self.connection.take().filter(|sender| !sender.is_closed()) {
                Some(sender) => sender,
                None => connect(&self.host).await?,
            };
            // Without a quorum, other requests of users wait and fail.
            get(&mut sender, "/_ping").await?;
            health = Health::Reachable;
            let Info { swarm, .. } = engine_json::decode(&get(&mut sender, "/info").await?).ok()?;
            if swarm.control_available && swarm.error.is_empty() {
                health = Health::Available;
            }
            (self.connection, self.peers) = (Some(sender), peers(&swarm));
            Some(())
        };
        // `health` tells how far it got.
        let _incomplete = timeout(limit, steps).await;
        health
    }
}

async fn connect(host: &DaemonHost) -> Option<Sender> {
    let (sender, connection) = handshake(TokioIo::new(client::connect(host).await.ok()?)).await.ok()?;
    // The task ends when the sender is dropped.
    tokio::spawn(connection);
    Some(sender)
}

/// Returns the body of a successful response.
async fn get(sender: &mut Sender, path: &str) -> Option<Bytes> {
    let request = Request::get(format!("/v{}{path}", ApiVersion::DEFAULT)).header(header::HOST, "drover");
    sender.ready().await.ok()?;
    let response = sender.send_request(request.body(Empty::new()).ok()?).await.ok()?;
    crate::ui_proxy::read(response.status().is_success().then(|| response.into_body())?).await.ok()
}

/// Returns the addresses of the other managers; `None` if the daemon knows no manager.
fn peers(swarm: &SwarmInfo) -> Option<Vec<IpAddr>> {
    let managers = swarm.remote_managers.as_ref().filter(|managers| !managers.is_empty())?;
    let others = managers.iter().filter(|manager| manager.node_id != swarm.node_id);
    Some(others.filter_map(|manager| Some(manager.addr.parse::<SocketAddr>().ok()?.ip())).collect())
}
