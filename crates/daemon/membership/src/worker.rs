//! The worker on a node: its agent, over the containers and networks of this host.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use agent::{Agent, Connection, DesiredCertificate};
use dispatcher::ManagerAddresses;
use identity::Tls;
use model::NodeId;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::clock;
use super::environment::{Disconnect, NodeEnvironment, WorkerEnvironment};
use super::error::NodeError;
use super::state_dir::{NodeRecord, StateDir};

/// The pause after the managers could not be saved.
const SAVE_BACKOFF: Duration = Duration::from_secs(5);
/// The longest wait for the registration. Managers accumulate joins for up to 5 s.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(15);

/// A running agent.
pub struct Worker {
    /// The managers that the agent knows, as `host:port`.
    pub managers: watch::Receiver<Vec<String>>,
    /// Those that the cluster has named, by their ids.
    pub manager_nodes: watch::Receiver<ManagerAddresses>,
    /// The certificate that they expect this node to have.
    pub desired_certificate: watch::Receiver<Option<DesiredCertificate>>,
    /// The reasons why the agent has no session.
    pub connection_error: watch::Receiver<String>,
    is_registered: watch::Receiver<bool>,
    tls: Tls,
    host: Arc<dyn WorkerEnvironment>,
    stop: watch::Sender<bool>,
    running: JoinHandle<()>,
}

impl Worker {
    /// Starts the agent, which tries `managers` first, given as `host:port`.
    pub async fn start(
        host: &dyn NodeEnvironment,
        state_dir: &StateDir,
        node: NodeId,
        tls: &Tls,
        record: &NodeRecord,
        managers: Vec<String>,
    ) -> Result<Self, NodeError> {
        let config = agent::Config {
            node,
            dir: state_dir.path().to_owned(),
            file_system: state_dir.file_system().clone(),
            concurrency: host.start_concurrency(),
            clock: clock::now,
            api_connections: host.api_connections(),
        };
        let host = host.for_worker(node, record.addresses.listen.port());
        let mut agent = Agent::open(config, host.runtime()).await.map_err(NodeError::Agent)?;
        let data_path = record.addresses.data_path_address();
        let last_manager = watch::Sender::default();
        let saving_last_manager =
            save_last_manager(state_dir.clone(), managers.first().cloned(), last_manager.subscribe());
        let (address, peer_port) = (data_path.public.to_string(), host.peer_port());
        let connection = Connection { tls: tls.clone(), address, peer_port, managers, last_manager };
        let background_work = host.connect(&mut agent, tls, data_path).await;
        let (stop, stopped) = watch::channel(false);
        let (managers, desired_certificate) = (agent.managers(), agent.desired_certificate());
        let (manager_nodes, connection_error) = (agent.manager_nodes(), agent.connection_error());
        let is_registered = agent.is_registered();
        let saving_managers = save_managers(state_dir.clone(), agent.assigned_managers());
        let running = tokio::spawn(async move {
            tokio::select! {
                () = agent.run(connection, stopped) => {}
                never = background_work => match never {},
                never = saving_managers => match never {},
                never = saving_last_manager => match never {},
            }
        });
        Ok(Self {
            managers,
            manager_nodes,
            desired_certificate,
            connection_error,
            is_registered,
            tls: tls.clone(),
            host,
            stop,
            running,
        })
    }

    /// Waits until the managers list this node with its name, unless the agent reaches none or that takes too long.
    pub fn wait_until_registered(&self) -> impl Future<Output = ()> + use<> {
        let (mut is_registered, mut error) = (self.is_registered.clone(), self.connection_error.clone());
        async move {
            tokio::select! {
                biased;
                _ = async { is_registered.wait_for(|it| *it).await.is_ok() } => {}
                _ = async { error.wait_for(|text| !text.is_empty()).await.is_ok() } => {}
                () = tokio::time::sleep(REGISTRATION_TIMEOUT) => {}
            }
        }
    }

    /// Waits until the tunnel works, if the cluster is encrypted.
    pub async fn check_tunnel(&self) -> Result<(), NodeError> {
        self.host.check_tunnel(self.manager_nodes.clone()).await.map_err(NodeError::Tunnel)
    }

    /// Stops the agent; containers keep running.
    pub async fn stop(self) {
        self.stop_agent(Disconnect::Stop).await;
    }

    /// Stops the agent, and announces that the daemon will return.
    pub async fn stop_for_restart(self) {
        let (tls, managers) = (self.tls.clone(), self.managers.borrow().clone());
        self.stop().await;
        match agent::announce_restart(&tls, &managers).await {
            Ok(()) => tracing::info!("announced the restart to the managers"),
            Err(status) => {
                tracing::warn!(%status, "could not announce the restart: tasks may be replaced meanwhile")
            }
        }
    }

    /// Stops the agent, and removes all its tasks.
    pub async fn leave(self) {
        let host = self.host.clone();
        self.stop_agent(Disconnect::Leave).await;
        remove_tasks(&*host).await;
    }

    /// Removes all tasks of a node that is locked or cannot start.
    pub async fn leave_stopped(host: &dyn NodeEnvironment) {
        // The id may be unreadable, and only new containers need it.
        let host = host.for_worker(NodeId::from_bits(0), model::DaemonPorts::MANAGER_DEFAULT);
        host.disconnect(Disconnect::Leave);
        remove_tasks(&*host).await;
    }

    async fn stop_agent(self, reason: Disconnect) {
        self.host.disconnect(reason);
        self.stop.send_replace(true);
        if let Err(error) = self.running.await {
            tracing::error!(%error, "the agent panicked");
        }
    }
}

/// Removes the containers of all tasks, and the networks of the cluster.
async fn remove_tasks(host: &dyn WorkerEnvironment) {
    let runtime = host.runtime();
    let containers = runtime.list_containers().await.unwrap_or_default();
    containers.iter().for_each(|container| runtime.mark_stopping(container.task));
    // All at once: no agent enforces leases any more, so that none must wait for the grace period of another.
    let mut removals = tokio::task::JoinSet::new();
    for task in containers.into_iter().map(|container| container.task) {
        let runtime = runtime.clone();
        removals.spawn(async move {
            runtime.release(task).await;
            if let Err(error) = runtime.remove(task).await {
                tracing::warn!(%task, %error, "a task's container is not removed");
            }
        });
    }
    while removals.join_next().await.is_some() {}
    runtime.set_bound_volumes(Default::default());
    runtime.set_confined(false);
    runtime.set_max_pauses(Default::default());
    runtime.set_project_sources(Default::default(), Default::default());
    host.remove_networks().await;
}

/// Saves the manager of each session, unless the next start would try it first anyway.
async fn save_last_manager(
    state_dir: StateDir,
    mut first: Option<String>,
    mut last_manager: watch::Receiver<String>,
) -> Infallible {
    while last_manager.changed().await.is_ok() {
        let address = last_manager.borrow_and_update().clone();
        if first.replace(address.clone()).as_ref() == Some(&address) {
            continue;
        }
        let writer = state_dir.clone();
        let saved =
            file_system::unblock(&**state_dir.file_system(), move || writer.save_last_manager(&address));
        if let Err(error) = saved.await {
            tracing::warn!(%error, "cannot save the manager of this session; a restart may try a failed one first");
            first = None;
        }
    }
    std::future::pending().await
}

/// Saves the managers after each change. The agent's journal has them as well, but is not synced: after a power loss, a
/// node would know only the managers through which it joined, which may be gone.
async fn save_managers(state_dir: StateDir, mut managers: watch::Receiver<Vec<String>>) -> Infallible {
    while managers.changed().await.is_ok() {
        let addresses = managers.borrow_and_update().clone();
        if addresses.is_empty() {
            continue;
        }
        let writer = state_dir.clone();
        let saved =
            file_system::unblock(&**state_dir.file_system(), move || writer.save_known_managers(&addresses));
        if let Err(error) = saved.await {
            tracing::warn!(%error, "cannot save the addresses of the managers; retrying");
            tokio::time::sleep(SAVE_BACKOFF).await;
            managers.mark_changed();
        }
    }
    std::future::pending().await
}
