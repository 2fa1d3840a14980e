//! The cluster membership of this host: initializing, joining, resuming after a restart, and leaving.
//!
//! [`Member`] starts the node in its state directory. Each node has a worker, which runs tasks, and some have a
//! manager, which is a part of the control plane. The node follows the role that the cluster assigns: it renews its
//! certificate, and starts or stops the manager while the worker keeps running. `controllers.rs` lists the loops of a
//! manager.
//!
//! It neither schedules tasks nor runs them: that is done by the crates of managers, and by `agent` and `task-runtime`.

mod addresses;
mod autolock;
mod clock;
mod controllers;
mod data_path_port;
mod docker_swarm;
mod environment;
mod error;
mod init;
mod join;
mod leave;
mod manager;
mod reachability;
mod reconnect;
mod restore;
mod role;
mod role_controller;
mod state_dir;
mod status;
mod supervision;
#[cfg(test)]
mod tests;
mod worker;

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::Mutex as StdMutex;
use std::sync::atomic::{AtomicBool, Ordering};

use backup_schedule::ManagerState;
use consensus::Start;
use file_system::FileSystem;
use identity::tcp::Listener;
use identity::{NodeIdentity, Role, Tls};
use model::NodeId;
use tokio::sync::{Mutex, watch};

use addresses::Addresses;
use manager::{Manager, ManagerHandle};
use role_controller::{ManagerStatus, RoleController};
use state_dir::{NodeRecord, StateDir, Stored};
use worker::Worker;

pub use addresses::DataPathAddress;
pub use controllers::ControllerResources;
pub use environment::{BackgroundWork, Disconnect, EnvironmentError, NodeEnvironment, WorkerEnvironment};
pub use error::{AddressError, Error, ErrorKind, NodeError, PortConflict, StateError};
pub use restore::RestoreRequest;
pub use status::{LocalState, Membership};

/// The cluster membership of this host.
pub struct Member {
    host: Arc<dyn NodeEnvironment>,
    resources: ControllerResources,
    state_dir: StateDir,
    /// Locked during a whole change, so that changes are serialized.
    active: Mutex<Option<ActiveNode>>,
    /// The status for readers; set at the end of each change.
    status: StdMutex<MemberStatus>,
    /// Set while the node runs, but the host lacks its address.
    is_address_missing: AtomicBool,
}

thread_safe::declare!(Member { host, resources, state_dir, active, status, is_address_missing });

/// A running node of a cluster.
struct ActiveNode {
    node: NodeId,
    addresses: Addresses,
    worker: Worker,
    /// Has the manager, if there is one.
    role_controller: RoleController,
}

/// The way in which a node starts.
struct StartMode {
    start: Start,
    /// The socket of the manager, if it is already bound.
    listener: Option<Box<dyn Listener>>,
    /// The first log entry of a new cluster, which contains this node.
    initial_cluster: Option<control::InitialCluster>,
    /// Set if the node starts only with a working tunnel.
    is_joining: bool,
}

impl StartMode {
    fn new(start: Start) -> Self {
        Self { start, listener: None, initial_cluster: None, is_joining: false }
    }
}

/// The status of the membership.
#[derive(Clone)]
enum MemberStatus {
    /// The host is not part of a cluster, or its node cannot run.
    Stopped { state: LocalState, error: String },
    /// The node is running.
    Running {
        node: NodeId,
        address: SocketAddr,
        translated_address: Option<IpAddr>,
        managers: watch::Receiver<Vec<String>>,
        manager_nodes: watch::Receiver<dispatcher::ManagerAddresses>,
        manager_status: watch::Receiver<ManagerStatus>,
        connection_error: watch::Receiver<String>,
    },
}

impl MemberStatus {
    fn stopped(state: LocalState, error: &str) -> Self {
        Self::Stopped { state, error: error.to_owned() }
    }
}

impl Member {
    /// Resumes the membership that this host had before, if any. Standalone containers do not depend on it: a failure
    /// is part of the status, and [`supervise`](Self::supervise) retries.
    pub async fn open(
        host: Arc<dyn NodeEnvironment>,
        resources: ControllerResources,
        file_system: Arc<dyn FileSystem>,
        data_root: &Path,
    ) -> Arc<Self> {
        let member = Arc::new(Self {
            state_dir: StateDir::new(file_system, data_root),
            host,
            resources,
            active: Mutex::new(None),
            status: StdMutex::new(MemberStatus::stopped(LocalState::Inactive, "")),
            is_address_missing: AtomicBool::new(false),
        });
        if let Err(error) = member.state_dir.remove_leftovers() {
            tracing::warn!(%error, "cannot remove the state of a former cluster");
        }
        {
            let mut active = member.active.lock().await;
            member.restore(&mut active).await;
        }
        member
    }

    /// Returns the membership of this host.
    pub fn membership(&self) -> Membership {
        match self.status() {
            MemberStatus::Stopped { state, error } => Membership {
                state,
                node: None,
                address: String::new(),
                translated_address: None,
                managers: Vec::new(),
                error,
                control: None,
            },
            MemberStatus::Running {
                node,
                address,
                translated_address,
                managers,
                manager_nodes,
                manager_status,
                connection_error,
            } => {
                let ManagerStatus { role: _, handle, error, has_failed } = manager_status.borrow().clone();
                let error = if self.is_address_missing.load(Ordering::Relaxed) {
                    reconnect::ADDRESS_MISSING.to_owned()
                } else if error.is_empty() && handle.is_none() {
                    reconnect::not_connected(&connection_error.borrow())
                } else {
                    error
                };
                let managers = match &handle {
                    Some(handle) => managers_in_group(handle),
                    None => managers_of_agent(&managers.borrow(), &manager_nodes.borrow(), address),
                };
                Membership {
                    state: if has_failed { LocalState::Error } else { LocalState::Active },
                    node: Some(node),
                    address: address.ip().to_string(),
                    translated_address,
                    managers,
                    error,
                    control: handle.map(|handle| handle.control),
                }
            }
        }
    }

    /// Returns [`Membership::control`] without the cost of the other fields.
    pub fn control(&self) -> Option<control::Control> {
        match &*self.status.lock().expect("no holder of this lock panics") {
            MemberStatus::Stopped { .. } => None,
            MemberStatus::Running { manager_status, .. } => {
                manager_status.borrow().handle.as_ref().map(|handle| handle.control.clone())
            }
        }
    }

    /// Returns the recent changes of the cluster state, which only managers record.
    pub fn state_history(&self) -> &Arc<cluster_monitoring::StateHistory> {
        &self.resources.state_history
    }

    /// Returns the load of autoscaled services, which is known while this host is the leader.
    pub fn autoscaling(&self) -> &autoscaler::Statuses {
        &self.resources.autoscaling
    }

    /// Returns the problems of the cluster, which are known while this host is a manager.
    pub fn problems(&self) -> &Arc<problem_monitor::ProblemState> {
        &self.resources.problems
    }

    /// Returns the access to backup targets, which needs no cluster.
    pub fn backups(&self) -> &backup_schedule::Backups {
        &self.resources.backups
    }

    /// Returns the status of scheduled backups, if there are any and this host is a manager.
    pub fn backup_status(&self) -> Option<backup_schedule::Status> {
        let schedule = self.resources.backups.files()?;
        let Membership { state, error, control, .. } = self.membership();
        schedule.status(match state {
            _ if control.is_some() => ManagerState::Running,
            LocalState::Locked => ManagerState::Locked,
            LocalState::Error if self.state_dir.has_log() => ManagerState::Failed { reason: &error },
            LocalState::Error | LocalState::Inactive | LocalState::Pending | LocalState::Active => {
                return None;
            }
        })
    }

    /// Returns the dispatcher, which has the logs of tasks, if the node is a manager.
    pub fn dispatcher(&self) -> Option<dispatcher::Dispatcher> {
        match self.status() {
            MemberStatus::Stopped { .. } => None,
            MemberStatus::Running { manager_status, .. } => {
                manager_status.borrow().handle.as_ref().map(|handle| handle.dispatcher.clone())
            }
        }
    }

    /// Stops the node; containers keep running.
    pub async fn stop(&self) {
        if let Some(active) = self.active.lock().await.take() {
            active.stop().await;
        }
    }

    /// Stops the node, and asks the managers to keep its tasks until the daemon has restarted. It stops without an answer too.
    pub async fn stop_for_restart(&self) {
        if let Some(active) = self.active.lock().await.take() {
            active.stop_with(Worker::stop_for_restart).await;
        }
    }

    /// Starts the node from its state directory, and sets the status.
    async fn restore(&self, active: &mut Option<ActiveNode>) {
        match self.state_dir.is_locked() {
            Ok(false) => {}
            Ok(true) => {
                tracing::warn!("this manager is locked: use `drover swarm unlock` to start it");
                return self.set_status(MemberStatus::stopped(LocalState::Locked, ""));
            }
            Err(error) => return self.set_error(&error),
        }
        match self.load_and_start().await {
            Ok(Some(started)) => self.activate(active, started),
            Ok(None) => self.set_status(MemberStatus::stopped(LocalState::Inactive, "")),
            Err(error) => self.set_error(&error),
        }
    }

    /// Starts the node in the state directory, if there is one.
    async fn load_and_start(&self) -> Result<Option<ActiveNode>, NodeError> {
        let record = match self.state_dir.read()? {
            Stored::Absent => return Ok(None),
            Stored::Incomplete => {
                tracing::warn!(
                    "the daemon stopped while this host initialized or joined a cluster: it is not part of one"
                );
                self.state_dir.remove().map_err(StateError::RemoveIncomplete)?;
                return Ok(None);
            }
            Stored::Complete(record) => record,
        };
        if let Err(error) = self.state_dir.remove_former_logs(&record) {
            tracing::warn!(%error, "the log of a manager that this node no longer is stays on its disk");
        }
        let identity = NodeIdentity::load(self.state_dir.key_store())?;
        self.start(identity, record, StartMode::new(Start::Resume)).await.map(Some)
    }

    /// Sets the status to an error; the same error is logged once.
    fn set_error(&self, error: &dyn std::error::Error) {
        let error = format::error_chain(error);
        if self.membership().error != error {
            tracing::error!(%error, "this node cannot start; retrying");
        }
        self.set_status(MemberStatus::stopped(LocalState::Error, &error));
    }

    /// Returns an error if this host is part of a cluster already, even if its node cannot run.
    fn check_not_in_cluster(&self, active: Option<&ActiveNode>) -> Result<(), Error> {
        if active.is_none() && self.membership().state == LocalState::Inactive {
            return Ok(());
        }
        Err(Error::AlreadyInCluster)
    }

    /// Starts the worker and, if the node has that role, the manager.
    async fn start(
        &self,
        identity: NodeIdentity,
        record: NodeRecord,
        mode: StartMode,
    ) -> Result<ActiveNode, NodeError> {
        let node: NodeId = identity.node_id().parse().map_err(NodeError::NodeId)?;
        let tls =
            Tls::new(identity).with_own_address(record.addresses.advertise, record.addresses.own_manager());
        // Comes first: other nodes would send traffic to a node whose network lacks its address.
        self.host.set_underlay(record.addresses.data_path).await.map_err(NodeError::Underlay)?;
        let is_joining = mode.is_joining;
        let manager = match tls.identity().role() {
            Role::Worker => Ok(None),
            // The worker does not depend on the log of this host, and the role controller tries again.
            Role::Manager if matches!(mode.start, Start::Resume) => {
                self.start_manager(node, &tls, &record, mode).await
            }
            Role::Manager => Ok(self.start_manager(node, &tls, &record, mode).await?),
        };
        let managers = managers_to_try(tls.identity().role(), &record, &manager, &self.state_dir).await;
        let worker = match Worker::start(&*self.host, &self.state_dir, node, &tls, &record, managers).await {
            Ok(worker) => worker,
            Err(error) => {
                if let Ok(Some(manager)) = manager {
                    // The next attempt needs its port and its log.
                    manager.stop().await;
                }
                return Err(error);
            }
        };
        // Comes before the role controller: a member of the Raft group cannot cancel its join.
        if is_joining && let Err(error) = worker.check_tunnel().await {
            worker.leave().await;
            return Err(error);
        }
        let addresses = record.addresses.clone();
        if let Err(error) = self.state_dir.save_link(addresses.link().as_deref()) {
            tracing::warn!(%error, "the link of this node's address is not kept: the node will not follow another address");
        }
        let (managers, desired_certificate) = (worker.managers.clone(), worker.desired_certificate.clone());
        let options = role_controller::RoleOptions {
            node,
            tls,
            state_dir: self.state_dir.clone(),
            record,
            managers,
            desired_certificate,
            resources: self.resources.clone(),
        };
        Ok(ActiveNode { node, addresses, worker, role_controller: RoleController::start(options, manager) })
    }

    /// Starts the manager. If the node has not joined the Raft group yet, this returns `None`, and the role controller
    /// joins it later.
    async fn start_manager(
        &self,
        node: NodeId,
        tls: &Tls,
        record: &NodeRecord,
        mode: StartMode,
    ) -> Result<Option<Manager>, NodeError> {
        let StartMode { start, listener, initial_cluster, is_joining: _ } = mode;
        if matches!(start, Start::Resume)
            && !consensus::has_joined(self.state_dir.file_system(), &self.state_dir.log_dir(record))?
        {
            return Ok(None);
        }
        let listener = match listener {
            Some(listener) => listener,
            None => listen(&record.addresses).await?,
        };
        let options = manager::ManagerOptions {
            node,
            tls: tls.clone(),
            state_dir: &self.state_dir,
            record,
            listener,
            start,
            resources: self.resources.clone(),
        };
        let manager = Manager::start(options).await?;
        if let Some(initial_cluster) = initial_cluster {
            let first =
                manager.handle.control.proposer().propose(control::initial_changes(initial_cluster)).await;
            if let Err(error) = first {
                manager.stop().await;
                return Err(NodeError::FirstEntry(error));
            }
        }
        Ok(Some(manager))
    }

    /// Stores a started node, and publishes its status.
    fn activate(&self, active: &mut Option<ActiveNode>, started: ActiveNode) {
        let (managers, manager_status) =
            (started.worker.managers.clone(), started.role_controller.watch_status());
        let (address, translated_address) = (started.addresses.advertise, started.addresses.translated());
        let manager_nodes = started.worker.manager_nodes.clone();
        self.set_status(MemberStatus::Running {
            node: started.node,
            address,
            translated_address,
            managers,
            manager_nodes,
            manager_status,
            connection_error: started.worker.connection_error.clone(),
        });
        self.is_address_missing.store(false, Ordering::Relaxed);
        *active = Some(started);
    }

    fn set_status(&self, status: MemberStatus) {
        *self.status.lock().expect("no holder of this lock panics") = status;
    }

    fn status(&self) -> MemberStatus {
        self.status.lock().expect("no holder of this lock panics").clone()
    }
}

impl ActiveNode {
    /// Stops the node; containers keep running.
    async fn stop(self) {
        self.stop_with(Worker::stop).await;
    }

    /// Stops the worker before the manager, which may be needed to commit an announcement.
    async fn stop_with<F: Future<Output = ()>>(self, stop_worker: fn(Worker) -> F) {
        let manager = self.role_controller.stop().await;
        stop_worker(self.worker).await;
        if let Some(manager) = manager {
            manager.stop().await;
        }
    }
}

/// Returns the managers that the agent tries first, as `host:port`.
async fn managers_to_try(
    role: Role,
    record: &NodeRecord,
    manager: &Result<Option<Manager>, NodeError>,
    state_dir: &StateDir,
) -> Vec<String> {
    let mut stored = [record.managers.clone(), state_dir.known_managers()].concat();
    // The manager of the join may be long gone, and an attempt to reach it takes most of the time until this node is down.
    let last_manager = state_dir.last_manager();
    stored.sort_by_key(|address| Some(address) != last_manager.as_ref());
    let own_address = record.addresses.advertise.to_string();
    let mut managers = match manager {
        // It may have been demoted while it was down.
        Ok(Some(manager)) => [vec![own_address], manager.member_addresses().await].concat(),
        Ok(None) if role == Role::Worker => stored,
        // The manager of this node may start later, and be the only one that is left.
        Ok(None) | Err(_) => [stored, vec![own_address]].concat(),
    };
    let mut seen = std::collections::BTreeSet::new();
    managers.retain(|address| seen.insert(address.clone()));
    managers
}

fn managers_in_group(handle: &ManagerHandle) -> Vec<(String, String)> {
    let managers = handle.managers.borrow();
    managers.iter().map(|(node, address)| (node.to_string(), address.clone())).collect()
}

/// Returns the ids and addresses of the managers of a worker. Until the cluster has named them, there are only the
/// addresses through which it joined. The agent may still know this node as a manager, from before a demotion.
fn managers_of_agent(
    addresses: &[String],
    nodes: &dispatcher::ManagerAddresses,
    own_address: SocketAddr,
) -> Vec<(String, String)> {
    let mut managers: Vec<(String, String)> = match nodes.is_empty() {
        true => addresses.iter().map(|address| (String::new(), address.clone())).collect(),
        false => nodes.iter().map(|(node, address)| (node.to_string(), address.clone())).collect(),
    };
    managers.retain(|(_, address)| *address != own_address.to_string());
    managers
}

/// Binds the port of the manager.
async fn listen(addresses: &Addresses) -> Result<Box<dyn Listener>, NodeError> {
    identity::tcp::listen(addresses.listen).await.map_err(|source| match source.kind() {
        std::io::ErrorKind::AddrInUse => NodeError::AddressInUse(addresses.listen),
        _ => NodeError::Listen { address: addresses.listen, source },
    })
}
