//! The containers and published ports of a simulated host. Each operation takes a random time.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use agent::{
    Agent, ContainerPhase, Exit, LogOptions, LogStream, NetworkChange, NetworkState, RestartOptions,
    RestartRequest, Restarter, RuntimeError, StartedContainer, TaskAssignment, TaskContainer,
};
use identity::{GrpcStream, Tls};
use membership::{BackgroundWork, DataPathAddress, Disconnect, EnvironmentError, WorkerEnvironment};
use model::{CheckFailure, EndCause, FormatVersion, Listeners, NodeDescription, NodeId, Plugin, TaskId};
use problem_monitor::ProblemState;
use rand::Rng;
use tokio::sync::{Notify, mpsc, watch};
use wire::assignment::AssignedImage;

use crate::endpoints::Programs;
use crate::host::HostId;
use crate::images::NodeImages;
use crate::tunnel::TunnelHandle;
use crate::{engine_api, history, invariants, network, schedules, volume};

/// The longest time for which the container of a job runs.
const JOB_MILLIS_MAX: u64 = 300;
/// The time between two results of the probes of the data path.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);

pub struct FakeRuntime {
    host: HostId,
    state: Mutex<State>,
    exited: Notify,
    restart_requested: Notify,
    unreachable_nodes: watch::Sender<BTreeSet<IpAddr>>,
    pub programs: Programs,
}

#[derive(Default)]
struct State {
    containers: BTreeMap<TaskId, ContainerPhase>,
    /// The tasks whose containers exit by themselves.
    jobs: BTreeSet<TaskId>,
    restart_requests: BTreeSet<TaskId>,
    /// The tasks whose programs exit at once after their next restart.
    failing_starts: BTreeSet<TaskId>,
    /// The identity with which the latest worker was started.
    tls: Option<Tls>,
    rejected_service: Option<&'static str>,
    tunnel: Option<TunnelHandle>,
    /// The problems on the latest daemon.
    problems: Arc<ProblemState>,
    /// The version that the node reports, if it is not the current one.
    format_version: Option<FormatVersion>,
}

impl FakeRuntime {
    pub fn new(host: HostId) -> Self {
        Self {
            host,
            state: Mutex::default(),
            exited: Notify::new(),
            restart_requested: Notify::new(),
            unreachable_nodes: watch::Sender::default(),
            programs: Programs::default(),
        }
    }

    /// Returns the tasks whose containers run.
    pub fn running_tasks(&self) -> BTreeSet<TaskId> {
        let state = self.state();
        let running =
            state.containers.iter().filter(|(_, phase)| matches!(phase, ContainerPhase::Running(_)));
        running.map(|(task, _)| *task).collect()
    }

    pub fn set_problems(&self, problems: Arc<ProblemState>) {
        self.state().problems = problems;
    }

    pub fn set_format_version(&self, version: FormatVersion) {
        self.state().format_version = Some(version);
    }

    pub fn tls(&self) -> Option<Tls> {
        self.state().tls.clone()
    }

    pub fn images(&self) -> NodeImages {
        NodeImages { host: self.host, tls: self.tls().expect("the worker is connected") }
    }

    /// Lets the program of a container exit.
    pub fn exit(&self, task: TaskId, code: i32) -> Exit {
        self.end(task, Exit { code, cause: Some(EndCause::Exit) })
    }

    /// Does what `restart` does for the container of a task without volumes.
    pub fn request_restart(&self, task: TaskId) {
        self.state().restart_requests.insert(task);
        self.restart_requested.notify_waiters();
    }

    pub fn fail_next_restart(&self, task: TaskId) {
        self.state().failing_starts.insert(task);
    }

    /// Stops all containers as the shutdown of a host does. Their programs exit with 0.
    pub fn shut_down(&self) {
        for task in self.running_tasks() {
            self.end(task, Exit { code: 0, cause: Some(EndCause::HostShutdown) });
        }
    }

    /// Makes the tasks of this service fail on this host.
    pub fn reject(&self, service: &'static str) {
        self.state().rejected_service = Some(service);
    }

    fn end(&self, task: TaskId, exit: Exit) -> Exit {
        match self.state().containers.get_mut(&task) {
            Some(ContainerPhase::Exited(earlier)) => return *earlier,
            Some(phase) => *phase = ContainerPhase::Exited(exit),
            None => {}
        }
        volume::with(|volumes| volumes.exit(self.host, task));
        self.exited.notify_waiters();
        exit
    }

    pub fn power_off(&self) {
        self.state().containers.clear();
        volume::with(|volumes| volumes.host(self.host).power_off());
        volume::with(|volumes| volumes.host_directories.power_off(self.host));
        self.change_backends(BTreeSet::clear);
    }

    async fn probe_forever(self: Arc<Self>) -> Infallible {
        loop {
            self.unreachable_nodes.send_replace(network::with(|network| network.unreachable_from(self.host)));
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }

    fn change_backends(&self, change: impl FnOnce(&mut BTreeSet<TaskId>)) {
        history::with(|history| change(history.backends.entry(self.host).or_default()));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("a panic ends the run")
    }
}

pub async fn delay(millis_max: u64) {
    let millis = rand::rng().random_range(0..=millis_max);
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

#[tonic::async_trait]
impl Restarter for FakeRuntime {
    async fn next_request(&self, task: TaskId) -> RestartRequest {
        loop {
            let requested = self.restart_requested.notified();
            if self.state().restart_requests.remove(&task) {
                return RestartRequest { options: RestartOptions::default(), reply: Box::new(|_| {}) };
            }
            requested.await;
        }
    }

    async fn stop_for_restart(&self, task: TaskId, _options: RestartOptions) -> Result<(), RuntimeError> {
        let exit = Exit { code: 143, cause: Some(EndCause::User) };
        self.state().containers.insert(task, ContainerPhase::Exited(exit));
        self.programs.stop_listening(task);
        Ok(())
    }

    async fn start_again(&self, assignment: &TaskAssignment) -> Result<u32, RuntimeError> {
        delay(500).await;
        if self.state().failing_starts.remove(&assignment.task.id) {
            return Ok(2);
        }
        self.state().containers.insert(assignment.task.id, ContainerPhase::Running(2));
        Ok(2)
    }
}

#[tonic::async_trait]
impl agent::Runtime for FakeRuntime {
    fn restarter(&self) -> Option<&dyn Restarter> {
        Some(self)
    }

    async fn prepare(&self, assignment: &TaskAssignment) -> Result<(), RuntimeError> {
        delay(50).await;
        self.images().pull_for_task(&assignment.spec.task.container.image).await?;
        if self.state().rejected_service == Some(&assignment.spec.service_name) {
            return Err(RuntimeError::with_cause(EndCause::MissingBindSource, "this host lacks a path"));
        }
        volume::with(|volumes| volumes.prepare(self.host, assignment))?;
        if assignment.task.run.is_some() || assignment.spec.service_name == volume::workload::JOB {
            self.state().jobs.insert(assignment.task.id);
        }
        self.state().containers.entry(assignment.task.id).or_insert(ContainerPhase::Created);
        Ok(())
    }

    async fn keep_image(&self, image: &AssignedImage) -> Result<agent::HeldImage, RuntimeError> {
        self.images().keep(image).await
    }

    async fn wait_for_image_removal(&self, id: &str) {
        self.images().wait_for_removal(id).await;
    }

    async fn start(&self, task: TaskId) -> Result<StartedContainer, RuntimeError> {
        delay(10).await;
        match self.state().containers.get_mut(&task) {
            Some(phase @ ContainerPhase::Created) => {
                volume::with(|volumes| volumes.start(self.host, task));
                schedules::observe_start(task);
                *phase = ContainerPhase::Running(1);
            }
            Some(ContainerPhase::Running(_)) => {}
            Some(ContainerPhase::Exited(_)) | None => {
                return Err(RuntimeError::new("the container has ended"));
            }
        }
        Ok(StartedContainer { pid: 1, ports: Vec::new() })
    }

    async fn wait_until_ready(&self, _task: TaskId) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn listeners(&self, assignment: &TaskAssignment) -> Option<Listeners> {
        self.programs.listeners(assignment)
    }

    async fn wait_for_listener(&self, assignment: &TaskAssignment, last: &Listeners) -> Option<Listeners> {
        Some(self.programs.wait_for_listener(assignment, last).await)
    }

    async fn wait_for_check(&self, task: TaskId, last: Option<CheckFailure>) -> Option<CheckFailure> {
        self.programs.wait_for_check(task, last).await
    }

    fn dns_answer_lifetime(&self, address: std::net::Ipv4Addr) -> Duration {
        self.programs.dns_answer_lifetime(address)
    }

    async fn wait(&self, task: TaskId) -> Result<Exit, RuntimeError> {
        if self.state().jobs.contains(&task) {
            delay(JOB_MILLIS_MAX).await;
            if self.running_tasks().contains(&task) {
                self.exit(task, 0);
            }
        }
        loop {
            let exited = self.exited.notified();
            match self.state().containers.get(&task) {
                Some(ContainerPhase::Exited(exit)) => return Ok(*exit),
                Some(ContainerPhase::Created | ContainerPhase::Running(_)) => {}
                None => return Err(RuntimeError::new("no such container")),
            }
            exited.await;
        }
    }

    async fn drain(&self, assignment: &TaskAssignment, _scope: &agent::DrainScope) {
        invariants::check_drained(assignment.task.id);
    }

    async fn stop(&self, assignment: &TaskAssignment) -> Result<Exit, RuntimeError> {
        // If the daemon ends meanwhile, a slow container keeps running.
        let grace_period = assignment.spec.task.container.stop_grace_period.unwrap_or_default();
        let is_slow = !assignment.spec.task.container.mounts.is_empty()
            && self.running_tasks().contains(&assignment.task.id)
            && rand::rng().random_ratio(1, 3);
        delay(if is_slow { grace_period.as_millis() as u64 } else { 50 }).await;
        Ok(self.end(assignment.task.id, Exit { code: 143, cause: Some(EndCause::User) }))
    }

    async fn release(&self, _task: TaskId) {}

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.state().containers.remove(&task);
        volume::with(|volumes| volumes.host(self.host).unmount(task));
        Ok(())
    }

    async fn list_containers(&self) -> Result<Vec<TaskContainer>, RuntimeError> {
        Ok(self.state().containers.iter().map(|(&task, &phase)| TaskContainer { task, phase }).collect())
    }

    async fn mount_report(&self, task: TaskId) -> Option<model::MountReport> {
        volume::with(|volumes| volumes.host(self.host).mount_report(task))
    }

    async fn examine_host_directories(
        &self,
        assignment: &TaskAssignment,
        last: Option<&model::MountReport>,
    ) -> Vec<agent::DirectoryContents> {
        volume::with(|volumes| volumes.host_directories.examine(self.host, assignment, last))
    }

    async fn wait_for_host_directories(
        &self,
        assignment: &TaskAssignment,
        last: Option<&model::MountReport>,
    ) -> Vec<agent::DirectoryContents> {
        volume::host_directory::wait_for_change(self.host, assignment, last).await
    }

    async fn missing_directory(&self, assignment: &TaskAssignment) -> Option<String> {
        volume::with(|volumes| volumes.host_directories.missing(self.host, assignment))
    }

    async fn volume_users(
        &self,
        assignment: &TaskAssignment,
    ) -> Result<Vec<agent::VolumeUser>, RuntimeError> {
        Ok(volume::with(|volumes| volumes.host(self.host).running_users(assignment)))
    }

    async fn logs(&self, _task: TaskId, _options: LogOptions) -> Result<LogStream, RuntimeError> {
        Ok(Box::pin(tokio_stream::empty()))
    }

    async fn apply_networks(&self, state: NetworkState) -> Result<(), RuntimeError> {
        delay(30).await;
        self.state().tunnel.iter().for_each(|tunnel| tunnel.apply(&state));
        let tasks = state.ports.iter().flat_map(|port| serving_tasks(&port.backends));
        self.change_backends(|backends| *backends = tasks.collect());
        Ok(())
    }

    async fn change_networks(&self, change: NetworkChange) -> Result<(), RuntimeError> {
        delay(30).await;
        self.state().tunnel.iter().for_each(|tunnel| tunnel.replace_peers(&change.tunnel_peers));
        self.change_backends(|backends| {
            if let Some(agent::ServiceChange { before, after }) = &change.services {
                for backend in before.ports.iter().flat_map(|port| &port.backends) {
                    backends.remove(&backend.task);
                }
                backends.extend(after.ports.iter().flat_map(|port| serving_tasks(&port.backends)));
            }
            for delta in change.ports.values() {
                backends.retain(|task| delta.removed.iter().all(|backend| backend.task != *task));
                backends.extend(serving_tasks(&delta.added));
            }
        });
        Ok(())
    }

    fn description(&self) -> NodeDescription {
        let node = testkit::notation::node(&self.host.to_string());
        let mut description = *node.description.expect("the notation describes nodes");
        let version = self.state().format_version.unwrap_or(FormatVersion::CURRENT);
        description.engine.plugins = vec![Plugin::format(version)];
        description
    }

    fn unreachable_nodes(&self) -> watch::Receiver<BTreeSet<IpAddr>> {
        self.unreachable_nodes.subscribe()
    }

    fn tunnel_status(&self) -> watch::Receiver<Option<model::TunnelStatus>> {
        self.state().tunnel.as_ref().expect("the worker is connected").status.subscribe()
    }

    fn volumes(&self) -> watch::Receiver<model::VolumeInventory> {
        volume::with(|volumes| volumes.host(self.host).inventory())
    }
}

/// A simulated host, as its node sees it.
#[derive(Clone)]
pub struct FakeHost(pub Arc<FakeRuntime>);

#[tonic::async_trait]
impl membership::NodeEnvironment for FakeHost {
    async fn describe(&self) -> Result<NodeDescription, EnvironmentError> {
        Ok(agent::Runtime::description(&*self.0))
    }

    async fn set_underlay(&self, _address: IpAddr) -> Result<(), EnvironmentError> {
        Ok(())
    }

    fn start_concurrency(&self) -> usize {
        4
    }

    fn api_connections(&self) -> mpsc::Sender<GrpcStream> {
        engine_api::serve(self.0.host, self.0.state().problems.clone())
    }

    fn for_worker(&self, _node: NodeId, _manager_port: u16) -> Arc<dyn WorkerEnvironment> {
        Arc::new(self.clone())
    }
}

#[tonic::async_trait]
impl WorkerEnvironment for FakeHost {
    fn runtime(&self) -> Arc<dyn agent::Runtime> {
        self.0.clone()
    }

    fn peer_port(&self) -> u16 {
        model::DaemonPorts::CONTENT
    }

    async fn connect(&self, agent: &mut Agent, tls: &Tls, data_path: DataPathAddress) -> BackgroundWork {
        let node = tls.identity().node_id().parse().expect("a certificate names a node");
        let mut checker = invariants::AssignmentChecker::new(node);
        let host = self.0.host;
        volume::with(|volumes| volumes.add_node(node, host));
        agent.observe_assignments(Box::new(move |log_index, items| {
            checker.check(log_index, items);
            volume::with(|volumes| volumes.observe_assignments(host, items));
        }));
        self.0.state().tls = Some(tls.clone());
        self.0.state().tunnel = Some(TunnelHandle::new(node));
        let address = SocketAddr::new(data_path.local, self.peer_port());
        let listener = identity::tcp::listen(address).await.expect("the previous worker has ended");
        let serving = identity::serve(listener, tls.clone(), agent.peer_routes(), std::future::pending());
        let probing = self.0.clone().probe_forever();
        Box::pin(async move {
            tokio::select! {
                never = probing => never,
                result = serving => panic!("the node no longer serves its peers: {result:?}"),
            }
        })
    }

    /// Simulated tunnels carry no packets.
    async fn check_tunnel(
        &self,
        _managers: watch::Receiver<BTreeMap<NodeId, String>>,
    ) -> Result<(), EnvironmentError> {
        Ok(())
    }

    fn disconnect(&self, _reason: Disconnect) {}

    async fn remove_networks(&self) {
        self.0.change_backends(BTreeSet::clear);
    }
}

/// Returns the tasks that get TCP connections.
fn serving_tasks(backends: &[agent::Backend]) -> impl Iterator<Item = TaskId> {
    backends.iter().filter(|backend| !backend.is_fallback).map(|backend| backend.task)
}
