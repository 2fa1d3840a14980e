//! The handle of the proxy: configuration, start, updates and shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::{Arc, Once, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use load_balancer::{HeldServices, Load, RequestOutcomes, Responses, ServiceCounters};
use nix::sys::resource::{Resource, getrlimit};
use tokio::sync::mpsc::unbounded_channel;
use tokio::sync::oneshot;

use crate::connect::ConnectPolicy;
use crate::datagram;
use crate::http;
use crate::ports::Ports;
use crate::table::RoutingChange;
use crate::timeouts::UNLIMITED;
use crate::update_probe::{VersionQuery, probes};
use crate::virtual_ip::{ContainerListener, Containers};
use crate::worker::{Command, WorkerThread};
use crate::worker_pool::WorkerPool;
use crate::worker_state::{SharedState, WorkerState};
use crate::{
    EndpointDelta, ListenError, ListeningSockets, PortCounters, RouteDelta, ServiceChange, Span,
    StartRedirect, Table, TakeoverError, VirtualIpDelta,
};

/// The interval at which ports that could not be opened are retried.
const RETRY: Duration = Duration::from_secs(1);
/// More threads gain nothing that the network card of a single node could carry.
const THREADS_MAX: usize = 8;

/// A function that runs on each worker thread before its first connection.
pub type ThreadStart = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// The configuration of the proxy. Ports may have [`Timeouts`](crate::Timeouts) of their own.
#[derive(Clone)]
pub struct Config {
    /// The number of worker threads, each with listeners of its own.
    pub threads: usize,
    /// Moves a worker thread to the network namespace from which backends can be reached.
    pub on_thread_start: ThreadStart,
    /// The time after which another backend is tried in parallel, if the first has not accepted (RFC 8305,
    /// "Connection Attempt Delay").
    pub attempt_delay: Duration,
    /// The further time that a slow attempt may take while no other succeeds: enough for the kernel to retransmit the
    /// SYN.
    pub attempt_timeout: Duration,
    /// The time for which connecting is retried while all backends refuse: programs that have just started do not
    /// listen yet.
    pub refused_timeout: Duration,
    /// The limit of backends tried for one client: more than one dead node usually has.
    pub attempts_max: usize,
    /// The time for which a backend that failed is ejected: it is used only if no other is available.
    pub ejection_time: Duration,
    /// The limit of what is buffered of a TCP client's data until its backend answers, to retry it on another backend.
    /// Only requests that are safe to repeat are retried.
    pub retry_buffer_bytes_max: usize,
    /// The limit of UDP flows per port; idle ones are evicted for new ones.
    pub flows_max: usize,
    /// The time after which a flow without datagrams ends.
    pub flow_idle: Duration,
    /// The limit of open connections; further clients wait until one ends. Lower if the limit of open files is less
    /// than two for each.
    pub connections_max: usize,
    /// The time that an HTTP client may keep its connection without a request.
    pub idle_timeout: Duration,
    /// The time that the head of a request may take.
    pub head_timeout: Duration,
    /// The time that an HTTP request may take without a byte in either direction.
    pub stall_timeout: Duration,
    /// The same while a request that counts against a limit of concurrency waits for its client to send or to read.
    pub client_stall_timeout: Duration,
}

impl Default for Config {
    fn default() -> Config {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get).min(THREADS_MAX);
        Config {
            threads,
            on_thread_start: Arc::new(|| Ok(())),
            // Several times the round trip of a healthy network, and so short that a client hardly notices a dead
            // node.
            attempt_delay: Duration::from_millis(200),
            attempt_timeout: Duration::from_secs(4),
            refused_timeout: Duration::from_secs(1),
            attempts_max: 5,
            ejection_time: Duration::from_secs(2),
            retry_buffer_bytes_max: 16 * 1024,
            // Each flow holds a socket.
            flows_max: 16 * 1024,
            // The kernel's conntrack keeps unanswered flows for 30 and answered ones for 120 seconds.
            flow_idle: Duration::from_secs(60),
            // Each also has a connection to a backend: twice as many descriptors.
            connections_max: 32 * 1024,
            // Longer than load balancers keep their connections (up to 15 minutes): they have to close first, or their
            // requests may meet a closed connection. Idle connections are evicted if others need the room.
            idle_timeout: Duration::from_secs(60 * 60),
            head_timeout: Duration::from_secs(15),
            // Deadlines belong to the client; TCP keepalive detects peers that have vanished.
            stall_timeout: UNLIMITED,
            // Below the default queue timeout, so that the next request is still waiting.
            client_stall_timeout: Duration::from_secs(20),
        }
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Config {
            threads,
            on_thread_start: _,
            attempt_delay,
            attempt_timeout,
            refused_timeout,
            attempts_max,
            ejection_time,
            retry_buffer_bytes_max,
            flows_max,
            flow_idle,
            connections_max,
            idle_timeout,
            head_timeout,
            stall_timeout,
            client_stall_timeout,
        } = self;
        f.debug_struct("Config")
            .field("threads", threads)
            .field("attempt_delay", attempt_delay)
            .field("attempt_timeout", attempt_timeout)
            .field("refused_timeout", refused_timeout)
            .field("attempts_max", attempts_max)
            .field("ejection_time", ejection_time)
            .field("retry_buffer_bytes_max", retry_buffer_bytes_max)
            .field("flows_max", flows_max)
            .field("flow_idle", flow_idle)
            .field("connections_max", connections_max)
            .field("idle_timeout", idle_timeout)
            .field("head_timeout", head_timeout)
            .field("stall_timeout", stall_timeout)
            .field("client_stall_timeout", client_stall_timeout)
            .finish_non_exhaustive()
    }
}

impl Config {
    /// Returns the configuration and the drain state of one worker.
    fn worker_state(&self, shared: SharedState) -> WorkerState {
        let connect_policy = ConnectPolicy {
            attempt_delay: self.attempt_delay,
            attempt_timeout: self.attempt_timeout,
            refused: self.refused_timeout,
            attempts_max: self.attempts_max,
            ejection_time: self.ejection_time,
            retry_buffer_bytes_max: self.retry_buffer_bytes_max,
        };
        let flows = datagram::FlowLimits {
            flows_max: self.flows_max.div_ceil(self.threads.max(1)),
            idle: self.flow_idle,
            ejection_time: self.ejection_time,
        };
        let limits = http::Timeouts {
            idle: self.idle_timeout,
            head: self.head_timeout,
            stall: self.stall_timeout,
            client_stall: self.client_stall_timeout,
            response: UNLIMITED,
        };
        WorkerState::new(connect_policy, limits, flows, shared)
    }
}

/// The error type for [`Ingress::start`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A worker thread could not be started, or its `on_thread_start` failed.
    #[error("start ingress worker {worker}")]
    Worker { worker: usize, source: io::Error },
    /// The thread that retries ports could not be started.
    #[error("start the ingress retry thread")]
    Retry(#[source] io::Error),
}

/// The running proxy. Dropped without [`Ingress::shutdown`], it closes all connections at once.
#[derive(Debug)]
pub struct Ingress {
    ports: Arc<Ports>,
    containers: Containers,
    workers: Vec<WorkerThread>,
    shared: SharedState,
    /// Wakes the retry thread; closing the channel ends it.
    retry: Option<mpsc::Sender<()>>,
    retrying: Option<JoinHandle<()>>,
    /// The requested number of connections.
    connections_max: usize,
    /// Whether the warning about a lower limit was logged.
    limit_warning: Once,
}

impl Ingress {
    /// Starts the worker threads; no port is open yet.
    ///
    /// Ports are opened in the network namespace of the thread that calls this function or [`Ingress::apply`].
    pub fn start(config: Config) -> Result<Ingress, Error> {
        Ingress::resume(config, Vec::new())
    }

    /// Starts the worker threads with listening sockets inherited from a former process. The first table takes over
    /// those of its ports at once; the others are closed.
    pub fn resume(config: Config, inherited: Vec<ListeningSockets>) -> Result<Ingress, Error> {
        let channels: Vec<_> = (0..config.threads.max(1)).map(|_| unbounded_channel()).collect();
        let pool = channels.iter().map(|(commands, _)| commands.clone()).collect();
        let connections_max = config.connections_max;
        let allowed =
            connections_allowed().map_or(connections_max, |(_, allowed)| allowed.min(connections_max));
        let pool = Arc::new(WorkerPool::new(pool, allowed));
        let shared = SharedState::default();
        let start = |(worker, channel)| {
            let prepare = config.on_thread_start.clone();
            WorkerThread::start(
                worker,
                pool.clone(),
                channel,
                move || prepare(),
                config.worker_state(shared.clone()),
            )
            .map_err(|source| Error::Worker { worker, source })
        };
        let mut workers = Vec::new();
        for channel in channels.into_iter().enumerate() {
            match start(channel) {
                Ok(worker) => workers.push(worker),
                Err(error) => {
                    end(workers);
                    return Err(error);
                }
            }
        }
        let ports =
            Arc::new(Ports::new(workers.iter().map(|worker| worker.commands.clone()).collect(), inherited));
        let (retry, wakes) = mpsc::channel();
        let retried = ports.clone();
        let run = move || retry_ports(&retried, &wakes);
        let retrying =
            std::thread::Builder::new().name("ingress-retry".into()).spawn(run).map_err(Error::Retry)?;
        let (retry, retrying, limit_warning) = (Some(retry), Some(retrying), Once::new());
        Ok(Ingress {
            ports,
            containers: Containers::default(),
            workers,
            shared,
            retry,
            retrying,
            connections_max,
            limit_warning,
        })
    }

    /// Replaces the table: opens and closes ports and sets their backends. Established connections go on.
    ///
    /// Returns the ports that could not be opened. They are retried every second and with the next table. The number
    /// of a closed port is free when this function returns, which may have to wait for the workers.
    pub fn apply(&self, table: Table) -> Vec<ListenError> {
        self.check_connection_limit(&table);
        let Table { ports, routing, local_subnets, policies, virtual_ips } = table;
        self.shared.local_subnets.set(local_subnets);
        let problems = self.ports.registry.services.update(&policies, || {
            self.shared.routes.apply(routing, &self.ports.registry);
            self.containers.destinations.apply(virtual_ips, &self.ports.registry);
            self.ports.apply(ports)
        });
        self.retry_later(problems)
    }

    /// Does the same for single services and certificates, at a cost that does not depend on the others.
    pub fn change_services(&self, change: ServiceChange) -> Vec<ListenError> {
        let (ids, registry) = (change.service_ids(), &self.ports.registry);
        let ServiceChange { before, after } = change;
        self.check_connection_limit(&after);
        let Table { ports, routing, local_subnets: _, policies, virtual_ips } = after;
        let problems = registry.services.update_only(&ids, &policies, || {
            let services = before.routing.services.keys().cloned().collect();
            let certificates = before.routing.certificates.keys().cloned().collect();
            self.shared.routes.change(RoutingChange::new(routing, services, certificates), registry);
            self.containers.destinations.change(&before.virtual_ips, virtual_ips, registry);
            self.ports.change(before.port_keys().collect(), ports)
        });
        self.retry_later(problems)
    }

    fn check_connection_limit(&self, table: &Table) {
        if !table.ports.is_empty() {
            self.limit_warning.call_once(|| log_connection_limit(self.connections_max));
        }
    }

    fn retry_later(&self, problems: Vec<ListenError>) -> Vec<ListenError> {
        if let Some(retry) = self.retry.as_ref().filter(|_| !problems.is_empty()) {
            let _ = retry.send(());
        }
        problems
    }

    /// Adds and removes backends of ports, at a cost that hardly depends on the number of those that stay.
    /// Established connections go on.
    ///
    /// Returns the ports that are not open.
    pub fn apply_deltas(&self, deltas: &[EndpointDelta]) -> Vec<ListenError> {
        self.ports.apply_deltas(deltas)
    }

    /// Does the same for services with routes.
    pub fn apply_route_deltas(&self, deltas: &[RouteDelta]) {
        self.shared.routes.apply_deltas(deltas);
        self.ports.trim();
    }

    /// Does the same for virtual IPs.
    pub fn apply_virtual_ip_deltas(&self, deltas: &[VirtualIpDelta]) {
        self.containers.destinations.apply_deltas(deltas);
        self.ports.trim();
    }

    /// Serves the listener of a container, or changes the networks of a known one. Ids must not be used again.
    pub fn put_container(&self, id: u64, container: ContainerListener) -> io::Result<()> {
        self.containers.put(id, container, &self.workers[id as usize % self.workers.len()])
    }

    /// Closes the listeners of all other containers. Established connections go on.
    pub fn retain_containers(&self, ids: &BTreeSet<u64>) {
        self.containers.retain(ids);
    }

    /// Records that the nodes of tasks are down, after these were removed. Idempotent HTTP requests that wait for one of
    /// them are retried on another backend.
    pub fn mark_lost(&self, tasks: &[String]) {
        self.ports.registry.mark_lost(tasks);
    }

    /// Sets the time from which health checks fail, unless it is set again.
    pub fn set_table_expiry(&self, expiry: std::time::Instant) {
        *self.shared.routes.health.expiry() = Some(expiry);
    }

    /// Serves the new IPv4 connections to a TCP port of the table that another program holds, until the port can be opened
    /// or leaves the table. Does nothing if the port is served already.
    pub fn take_over(&self, port: u16, redirect: StartRedirect) -> Result<(), TakeoverError> {
        self.ports.take_over(port, redirect)
    }

    /// Returns the ports of the last table that are not open.
    pub fn problems(&self) -> Vec<ListenError> {
        self.ports.problems()
    }

    /// Returns the traffic counters of each port, and of each service behind a port with routes.
    pub fn counters(&self) -> Vec<PortCounters> {
        [self.ports.counters(), self.shared.routes.counters()].concat()
    }

    /// Returns the responses of versions by the id of their service, and starts the probes of the queries.
    pub fn responses(&self, queries: &[VersionQuery]) -> BTreeMap<String, Vec<Responses>> {
        for probe in queries.iter().flat_map(|query| probes(query, &self.shared.routes, &self.ports)) {
            // A worker that is shutting down takes no probes.
            let _ = self.workers[0].commands.send(Command::Probe(Box::new(probe)));
        }
        let services = &self.ports.registry.services;
        let responses =
            queries.iter().map(|it| (it.service.clone(), services.responses(&it.service, &it.versions)));
        responses.filter(|(_, versions)| !versions.is_empty()).collect()
    }

    /// Returns the counters of the queue, the ejections and the retries of each service.
    pub fn service_counters(&self) -> Vec<ServiceCounters> {
        self.ports.registry.services.counters()
    }

    /// Returns the outcomes of requests since the last call, by the ids of services.
    pub fn take_outcomes(&self) -> BTreeMap<String, RequestOutcomes> {
        self.ports.registry.services.take_outcomes()
    }

    /// Returns the load of each measured service, by id.
    pub fn load(&self) -> BTreeMap<String, Load> {
        self.ports.registry.services.load()
    }

    /// Returns a handle to wait for clients of services without replicas, while tables are applied.
    pub fn held_services(&self) -> Arc<HeldServices> {
        self.ports.registry.services.held()
    }

    /// Sets the share of HTTP requests that begin a trace, from 0 to 1. Callers decide for their own traces, unless the
    /// share is 0: then there are no traces.
    pub fn set_trace_ratio(&self, ratio: f64) {
        self.shared.tracer.set_ratio(ratio);
    }

    /// Names the file for the requests of routes with an access log. Only the first call has an effect.
    pub fn set_access_log(&self, path: PathBuf) {
        self.shared.routes.access_log.get_or_init(|| Arc::new(crate::telemetry::AccessLog::new(path)));
    }

    /// Removes and returns the spans of traced requests. If they are never taken, the oldest are lost.
    pub fn take_spans(&self) -> Vec<Span> {
        self.shared.tracer.take()
    }

    /// Returns duplicated descriptors of all listening sockets, to hand them over to another process for
    /// [`Ingress::resume`]. The ports stay in use as long as any of them is open.
    pub fn listening_sockets(&self) -> io::Result<Vec<ListeningSockets>> {
        self.ports.listening_sockets()
    }

    /// Returns the number of connections, requests (on HTTP ports) and flows that the proxy has in flight to a task,
    /// whether the task is still in the table or not.
    pub fn in_flight(&self, task: &str) -> usize {
        self.ports.registry.in_flight(task)
    }

    /// Waits until nothing is in flight to a task that is in no table any more, but at most for `deadline`. Returns
    /// what is left.
    ///
    /// The future borrows nothing from the proxy, so that tables can be applied while it is awaited.
    pub fn drained(&self, task: &str, deadline: Duration) -> impl Future<Output = usize> + Send + 'static {
        let (registry, task) = (self.ports.registry.clone(), task.to_owned());
        async move { registry.drained(&task, deadline).await }
    }

    /// Closes all ports at once, drains open connections for at most `grace`, and ends the workers.
    pub async fn shutdown(mut self, grace: Duration) {
        self.end_retrying();
        self.ports.close_sockets();
        self.ports.registry.services.stop_holding();
        let mut finished = Vec::new();
        for worker in &self.workers {
            let (done_sender, receiver) = oneshot::channel();
            if worker.commands.send(Command::Finish(grace, done_sender)).is_ok() {
                finished.push(receiver);
            }
        }
        for receiver in finished {
            // A worker that ended early has no connections left.
            let _ = receiver.await;
        }
    }

    fn end_retrying(&mut self) {
        self.retry = None;
        if let Some(retrying) = self.retrying.take() {
            // The thread holds no lock while it waits, and ends at once.
            let _ = retrying.join();
        }
    }
}

impl Drop for Ingress {
    fn drop(&mut self) {
        self.end_retrying();
        end(std::mem::take(&mut self.workers));
    }
}

/// Returns the limit of open files, if the kernel tells, and how many connections it allows.
fn connections_allowed() -> Option<(u64, usize)> {
    let (files, _) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    // An eighth is for all else that the process has open; a connection needs one for each side.
    Some((files, usize::try_from(files - files / 8).unwrap_or(usize::MAX) / 2))
}

/// Logs if fewer connections are allowed than wanted.
fn log_connection_limit(configured: usize) {
    if let Some((files, connections)) = connections_allowed().filter(|(_, allowed)| *allowed < configured) {
        tracing::warn!(
            connections,
            configured,
            files,
            "the limit of open files allows fewer connections to published ports than configured; raise LimitNOFILE or fs.nr_open"
        );
    }
}

/// Stops workers without a grace period.
fn end(workers: Vec<WorkerThread>) {
    for worker in workers {
        let (done_sender, _) = oneshot::channel();
        let _ = worker.commands.send(Command::Finish(Duration::ZERO, done_sender));
        let _ = worker.thread.join();
    }
}

/// Retries pending ports: starts when woken, and then runs every second until none is pending.
fn retry_ports(ports: &Ports, wakes: &mpsc::Receiver<()>) {
    while wakes.recv().is_ok() {
        loop {
            match wakes.recv_timeout(RETRY) {
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
                Ok(()) => {}
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    if !ports.retry() {
                        break;
                    }
                }
            }
        }
    }
}
