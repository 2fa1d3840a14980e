//! The server: the containers that it serves, and the zones from which they are answered.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::failed_domains::FailedDomains;
use crate::failed_lookups::{FailedLookup, FailedLookups};
use crate::forward::{self, Timeouts};
use crate::lookup::{Sender, own_address};
use crate::message::{ClientQuery, Transport};
use crate::netns::{EnterNetns, Netns};
use crate::serve::{serve_tcp, serve_udp};
use crate::task_answers::{TASK_TTL_SECONDS, TaskAnswers};
use crate::upstream::ResolvConf;
use crate::{HealthCheck, LookupResult, QueryKind, Upstream, Zone, look_up};

/// The limit of outstanding forwarded queries per container. The resolvers of C libraries send two at a time for each
/// waiting thread.
const FORWARDED_PER_CONTAINER_MAX: usize = 128;
/// The time to live of answers without the address of a task, the same as Docker's.
const TTL_SECONDS: u32 = 600;
/// The name of the host. `/etc/hosts` has it too, but programs such as nginx ask only the server.
const HOST_NAME: &str = "host.docker.internal";

/// The configuration of forwarding.
#[derive(Debug, Clone)]
pub struct Config {
    /// The path of the host's `resolv.conf`.
    pub resolv_conf: PathBuf,
    /// The timeout for one answer of one server, after which the query is sent again or to the next server.
    pub attempt_timeout: Duration,
    /// The timeout for all attempts; clients give up after five seconds.
    pub total_timeout: Duration,
    /// The limit of outstanding forwarded queries.
    pub forwarded_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            resolv_conf: PathBuf::from("/etc/resolv.conf"),
            attempt_timeout: Duration::from_millis(1500),
            total_timeout: Duration::from_millis(4500),
            forwarded_max: 1024,
        }
    }
}

/// The networks and the upstream servers of a container.
#[derive(Debug, Clone)]
pub struct Client {
    /// The ids of the container's networks, in the order in which names are looked up.
    pub networks: Vec<String>,
    /// The stack of a task, whose names come first.
    pub stack: Option<String>,
    /// The servers for names that are in no zone.
    pub upstream: Upstream,
    /// The addresses of a task on overlays.
    pub addresses: Vec<Ipv4Addr>,
    pub health_check: Option<HealthCheck>,
    /// The address at which the container reaches the host.
    pub host_gateway: Option<Ipv4Addr>,
}

impl Client {
    fn zones(&self, all: &BTreeMap<String, Arc<Zone>>) -> Vec<Arc<Zone>> {
        self.networks.iter().filter_map(|network| all.get(network).cloned()).collect()
    }

    fn own_answer(
        &self,
        zones: &[Arc<Zone>],
        question: &ClientQuery,
        sender: Sender,
    ) -> Option<LookupResult> {
        let address = own_address(zones, self.stack.as_deref(), &self.addresses, &question.name, sender)?;
        (question.kind == QueryKind::Address).then(|| LookupResult::Addresses(vec![address]))
    }

    /// Resolves a name in the zones. An alias there takes precedence over the name of the host.
    fn look_up(&self, zones: &[Arc<Zone>], question: &ClientQuery, seed: u64) -> LookupResult {
        let result = look_up(zones, self.stack.as_deref(), &question.name, question.kind, seed);
        let is_host = result == LookupResult::NotFound
            && question.name.trim_end_matches('.').eq_ignore_ascii_case(HOST_NAME);
        match self.host_gateway {
            Some(address) if is_host && question.kind == QueryKind::Address => {
                LookupResult::Addresses(vec![address])
            }
            Some(_) if is_host => LookupResult::NoData,
            Some(_) | None => result,
        }
    }
}

/// A name that only one container resolves: an alias for another name on one of its networks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The id of the network.
    pub network: String,
    pub alias: String,
    pub target: String,
}

/// The error type for [`Server::serve`].
#[derive(Debug, thiserror::Error)]
#[error("serve DNS for container {container}")]
pub struct Error {
    pub container: String,
    pub source: io::Error,
}

/// The DNS server for all containers of the host. Clones share their state; sockets are closed with the last of them.
#[derive(Debug, Clone)]
pub struct Server {
    resolver: Arc<Resolver>,
    serving: Arc<Mutex<BTreeMap<String, ContainerTasks>>>,
}

/// The tasks that serve one container; aborted when dropped.
#[derive(Debug)]
struct ContainerTasks {
    served: Arc<ContainerState>,
    _work: JoinSet<()>,
}

/// The state that all containers share.
#[derive(Debug)]
pub(crate) struct Resolver {
    zones: RwLock<BTreeMap<String, Arc<Zone>>>,
    /// The links by container.
    links: RwLock<BTreeMap<String, Vec<Link>>>,
    resolv_conf: ResolvConf,
    timeouts: Timeouts,
    open: Semaphore,
    failed_lookups: Mutex<FailedLookups>,
    failed_domains: Mutex<FailedDomains>,
    task_answers: Mutex<TaskAnswers>,
    seed: AtomicU64,
}

/// The state of one container.
#[derive(Debug)]
pub(crate) struct ContainerState {
    id: String,
    client: RwLock<Arc<Client>>,
    netns: Netns,
    open: Semaphore,
}

impl Server {
    /// Creates a server without containers.
    pub fn new(config: Config) -> Self {
        let Config { resolv_conf, attempt_timeout, total_timeout, forwarded_max } = config;
        let resolver = Resolver {
            zones: RwLock::default(),
            links: RwLock::default(),
            resolv_conf: ResolvConf::new(resolv_conf),
            timeouts: Timeouts { attempt: attempt_timeout, total: total_timeout },
            open: Semaphore::new(forwarded_max),
            failed_lookups: Mutex::default(),
            failed_domains: Mutex::default(),
            task_answers: Mutex::default(),
            seed: AtomicU64::new(rand::random()),
        };
        Self { resolver: Arc::new(resolver), serving: Arc::default() }
    }

    /// Serves a container on sockets that were opened for it, in place of former ones. Upstream servers that its user
    /// chose are queried from the namespace that `enter` leads to. Must be called within the runtime that is to run
    /// the tasks.
    pub fn serve(
        &self,
        id: &str,
        client: Client,
        (udp, tcp): (UdpSocket, TcpListener),
        enter: EnterNetns,
    ) -> Result<(), Error> {
        let failed = |source| Error { container: id.to_owned(), source };
        let open = || {
            udp.set_nonblocking(true)?;
            tcp.set_nonblocking(true)?;
            Ok((tokio::net::UdpSocket::from_std(udp)?, tokio::net::TcpListener::from_std(tcp)?))
        };
        let (udp, tcp) = open().map_err(failed)?;
        let served = Arc::new(ContainerState {
            id: id.to_owned(),
            client: RwLock::new(Arc::new(client)),
            netns: Netns::Container(enter),
            open: Semaphore::new(FORWARDED_PER_CONTAINER_MAX),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(serve_udp(udp, self.resolver.clone(), served.clone()));
        tasks.spawn(serve_tcp(tcp, self.resolver.clone(), served.clone()));
        self.serving().insert(id.to_owned(), ContainerTasks { served, _work: tasks });
        Ok(())
    }

    /// Changes the networks and upstream servers of a container. Returns `false` if it is not served.
    pub fn replace(&self, id: &str, client: Client) -> bool {
        let serving = self.serving();
        let Some(ContainerTasks { served, .. }) = serving.get(id) else { return false };
        *served.client.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(client);
        true
    }

    /// Replaces the links of a container, which need not be served yet.
    pub fn set_links(&self, id: &str, links: Vec<Link>) {
        let mut all = self.resolver.links.write().unwrap_or_else(PoisonError::into_inner);
        if links.is_empty() {
            all.remove(id);
        } else {
            all.insert(id.to_owned(), links);
        }
    }

    /// Stops serving a container, and removes its links.
    pub fn stop(&self, id: &str) {
        self.set_links(id, Vec::new());
        self.serving().remove(id);
    }

    /// Returns the ids of the containers that are served.
    pub fn served(&self) -> Vec<String> {
        self.serving().keys().cloned().collect()
    }

    /// Returns the names without a domain that containers have recently failed to resolve.
    pub fn failed_lookups(&self) -> Vec<FailedLookup> {
        let mut all = self.resolver.lock_failed_lookups().list(Instant::now());
        all.extend(self.resolver.lock_failed_domains().list(Instant::now()));
        all
    }

    /// Returns the time for which clients may still use an answer with the address of a task.
    pub fn answer_lifetime(&self, address: Ipv4Addr) -> Duration {
        self.resolver
            .task_answers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remaining(address, Instant::now())
    }

    /// Inserts or replaces the names of a network.
    pub fn put_zone(&self, network: &str, zone: Zone) {
        let mut zones = self.resolver.zones.write().unwrap_or_else(PoisonError::into_inner);
        zones.insert(network.to_owned(), Arc::new(zone));
    }

    /// Changes the names of a network in place. Does nothing if the network has no zone.
    pub fn change_zone(&self, network: &str, change: impl FnOnce(&mut Zone)) {
        let mut zones = self.resolver.zones.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(zone) = zones.get_mut(network) {
            // Copies the zone if a lookup is using it (copy on write).
            change(Arc::make_mut(zone));
        }
    }

    /// Removes the names of a network.
    pub fn remove_zone(&self, network: &str) {
        self.resolver.zones.write().unwrap_or_else(PoisonError::into_inner).remove(network);
    }

    pub fn zone(&self, network: &str) -> Option<Arc<Zone>> {
        self.resolver.zones.read().unwrap_or_else(PoisonError::into_inner).get(network).cloned()
    }

    fn serving(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, ContainerTasks>> {
        // Each change is a single step.
        self.serving.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Resolver {
    /// Answers a query from the zones; `None` if it has to be forwarded. `port` is its source port.
    pub(crate) async fn answer_from_zones(
        &self,
        served: &ContainerState,
        question: &ClientQuery,
        transport: Transport,
        port: u16,
    ) -> Option<Vec<u8>> {
        let Some(check) = self.check_with_other_answer(&served.client(), question) else {
            return self.answer(served, question, Sender::Program);
        };
        let is_check =
            tokio::task::spawn_blocking(move || check.has_port(transport, port)).await.unwrap_or(false);
        self.answer(served, question, if is_check { Sender::HealthCheck } else { Sender::Program })
    }

    /// Returns the health check of a client if it gets another answer than the program, since finding the sender is slow.
    fn check_with_other_answer(&self, client: &Client, question: &ClientQuery) -> Option<HealthCheck> {
        let zones = client.zones(&self.zones.read().unwrap_or_else(PoisonError::into_inner));
        let is_own = |sender| client.own_answer(&zones, question, sender).is_some();
        client
            .health_check
            .as_ref()
            .filter(|_| is_own(Sender::HealthCheck) && !is_own(Sender::Program))
            .cloned()
    }

    fn answer(&self, served: &ContainerState, question: &ClientQuery, sender: Sender) -> Option<Vec<u8>> {
        let seed = self.seed.fetch_add(1, Ordering::Relaxed);
        let linked = self.look_up_link(&served.id, question, seed);
        let client = served.client();
        // Held until the answer is recorded, so that whoever removes an address finds all answers with it.
        let all_zones = self.zones.read().unwrap_or_else(PoisonError::into_inner);
        let zones = client.zones(&all_zones);
        let result = linked
            .or_else(|| client.own_answer(&zones, question, sender))
            .unwrap_or_else(|| client.look_up(&zones, question, seed));
        let ttl_seconds = self.record_answer(&zones, &result);
        drop((zones, all_zones));
        question.encode_answer(&result, ttl_seconds).inspect(|_| self.record_success(served, question))
    }

    /// Records an answer if it has the address of a task, and returns its time to live.
    fn record_answer(&self, zones: &[Arc<Zone>], result: &LookupResult) -> u32 {
        let addresses = match result {
            LookupResult::Addresses(addresses) => addresses.clone(),
            LookupResult::Services(records) => records.iter().map(|record| record.address).collect(),
            LookupResult::Ipv6Addresses(_)
            | LookupResult::Name(_)
            | LookupResult::NoData
            | LookupResult::NotFound => Vec::new(),
        };
        if !addresses.iter().any(|address| zones.iter().any(|zone| zone.has_task(*address))) {
            return TTL_SECONDS;
        }
        self.task_answers.lock().unwrap_or_else(PoisonError::into_inner).record(&addresses, Instant::now());
        TASK_TTL_SECONDS
    }

    pub(crate) fn record_success(&self, served: &ContainerState, question: &ClientQuery) {
        self.lock_failed_lookups().record_success(&served.id, &question.name);
        self.lock_failed_domains().record_success(&served.id, &question.name, Instant::now());
    }

    pub(crate) fn record_failure(&self, served: &ContainerState, question: &ClientQuery) {
        // Names that exist commonly lack records of other types.
        if question.kind == QueryKind::Address {
            self.lock_failed_lookups().record_failure(&served.id, &question.name, Instant::now());
            self.lock_failed_domains().record_failure(&served.id, &question.name, Instant::now());
        }
    }

    fn lock_failed_domains(&self) -> std::sync::MutexGuard<'_, FailedDomains> {
        self.failed_domains.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_failed_lookups(&self) -> std::sync::MutexGuard<'_, FailedLookups> {
        // A panic loses one failure at most.
        self.failed_lookups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Resolves the target of a container's link; `None` if the name is no alias, or the target is not on the network.
    fn look_up_link(&self, container: &str, question: &ClientQuery, seed: u64) -> Option<LookupResult> {
        let name = question.name.trim_end_matches('.');
        let links = self.links.read().unwrap_or_else(PoisonError::into_inner);
        links.get(container)?.iter().filter(|link| link.alias.eq_ignore_ascii_case(name)).find_map(|link| {
            let zone =
                self.zones.read().unwrap_or_else(PoisonError::into_inner).get(&link.network).cloned()?;
            Some(look_up(&[zone], None, &link.target, question.kind, seed))
                .filter(|result| *result != LookupResult::NotFound)
        })
    }

    /// Forwards a query. Returns `None` if there is no upstream server, none answers, or too many queries are
    /// outstanding.
    pub(crate) async fn forward(&self, served: &ContainerState, query: &[u8]) -> Option<Vec<u8>> {
        let routes = match &served.client().upstream {
            Upstream::Disabled => return None,
            Upstream::Host => {
                self.resolv_conf.get().into_iter().map(|server| (&Netns::Host, server)).collect()
            }
            Upstream::Servers(servers) => servers.iter().map(|server| (&served.netns, *server)).collect(),
            Upstream::Defaults(servers) => {
                let origin = |server: &SocketAddr| {
                    if server.ip().is_loopback() { &Netns::Host } else { &served.netns }
                };
                servers.iter().map(|server| (origin(server), *server)).collect()
            }
        };
        let _permit = served.open.try_acquire().ok()?;
        let _shared = self.open.try_acquire().ok()?;
        forward::query_servers(routes, query, self.timeouts).await
    }
}

impl ContainerState {
    fn client(&self) -> Arc<Client> {
        self.client.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
