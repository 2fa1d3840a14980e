//! The manager of a node: log, certificate authority, dispatcher, and controllers.

use std::time::Duration;

use consensus::{ClusterState, Proposer, Raft, Role, Start, StopReason};
use content_tracker::ContentTracker;
use control::{Admission, Attachments, Control, ImageRegistry, ImageTags};
use dispatcher::{Dispatcher, ManagerAddresses};
use identity::tcp::Listener;
use identity::{CaServer, NodeIdentity, ServerOptions, Tls};
use model::NodeId;
use store::View;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::service::Routes;

use super::autolock::LogState;
use super::clock;
use super::controllers::{self, ControllerResources};
use super::data_path_port::WithDataPathPort;
use super::error::NodeError;
use super::state_dir::{NodeRecord, StateDir};

/// Timeout for a manager to find its own node in the log after a start.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the removal of a manager from the Raft group.
const REMOVAL_DEADLINE: Duration = Duration::from_secs(5);

/// A running manager.
pub struct Manager {
    pub handle: ManagerHandle,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

/// The services of a running manager for other components.
#[derive(Clone)]
pub struct ManagerHandle {
    /// The operations of users on the cluster.
    pub control: Control,
    /// The sessions of agents, and access to their logs.
    pub dispatcher: Dispatcher,
    /// The addresses of all managers.
    pub managers: watch::Receiver<ManagerAddresses>,
}

/// The parameters of a manager.
pub struct ManagerOptions<'a> {
    pub node: NodeId,
    pub tls: Tls,
    /// The directory that contains the log.
    pub state_dir: &'a StateDir,
    /// The record with the node's address and its number of demotions.
    pub record: &'a NodeRecord,
    pub listener: Box<dyn Listener>,
    /// The way in which the manager joins the Raft group.
    pub start: Start,
    pub resources: ControllerResources,
}

/// Returns the present Raft id of a node.
pub fn raft_id(node: NodeId, record: &NodeRecord) -> u64 {
    consensus::raft_id(node, record.stepped_down)
}

impl Manager {
    /// Starts the log, the controllers and the gRPC services.
    pub async fn start(options: ManagerOptions<'_>) -> Result<Self, NodeError> {
        // A simulation has only one thread.
        let is_blocking = options.state_dir.file_system().is_blocking();
        let runtime = is_blocking.then(consensus::raft_runtime).transpose().map_err(NodeError::StartLog)?;
        let config = consensus::Config {
            dir: options.state_dir.log_dir(options.record),
            key_store: options.state_dir.key_store().clone(),
            raft_id: raft_id(options.node, options.record),
            node_id: options.node.to_string(),
            address: options.record.addresses.advertise.to_string(),
            raft_runtime: runtime.clone(),
            ..consensus::Config::default()
        };
        let has_joined = consensus::has_joined(options.state_dir.file_system(), &config.dir)?;
        let log_state = if has_joined { LogState::Existing } else { LogState::New };
        let batch_bytes_max = config.batch_bytes_max;
        let state = ClusterState::default();
        let log_clock = state.clock();
        let raft = Raft::start(config, state, options.start, options.tls.clone())
            .await
            .map_err(NodeError::StartLog)?;
        let proposer = Proposer::new(raft, clock::now, batch_bytes_max).with_log_clock(log_clock);
        let (stop, stopped) = watch::channel(false);
        let (managers_in, managers) = watch::channel(ManagerAddresses::new());
        let (dispatcher, dispatching) =
            Dispatcher::new(clock::now, proposer.clone(), options.tls.clone(), managers.clone());
        let mut routes = Routes::builder();
        routes.add_service(proposer.service());
        let service = CaServer::service(Admission::new(proposer.clone()));
        routes.add_service(WithDataPathPort { service, proposer: proposer.clone() });
        routes.add_service(dispatcher.service());
        routes.add_service(Attachments::new(proposer.clone()).service());
        routes.add_service(ImageRegistry::new(proposer.clone()).service());
        routes.add_service(ImageTags::new(proposer.clone()).service());
        let (content_tracker, tracking_content) = ContentTracker::new(proposer.clone(), options.tls.clone());
        routes.add_service(content_tracker.service());
        let control = Control::new(proposer, clock::now);
        let mut tasks = controllers::start(controllers::Context {
            control: control.clone(),
            dispatcher: dispatcher.clone(),
            resources: options.resources,
            state_dir: options.state_dir.clone(),
            record: options.record.clone(),
            log_state,
            managers: managers_in,
            dispatcher_loop: Some(Box::pin(dispatching)),
            content_tracker_loop: Some(Box::pin(tracking_content)),
        });
        if let Some(runtime) = &runtime {
            dispatcher.monitor_overload(&mut tasks, runtime);
        }
        let server_options = ServerOptions { raft_runtime: runtime, ..ServerOptions::default() };
        tasks.spawn(serve(options.listener, options.tls, routes.routes(), server_options, stopped));
        let handle = ManagerHandle { control, dispatcher, managers };
        Ok(Self { handle, stop, tasks })
    }

    /// Waits until this manager is a voter and knows the leader. From then on the cluster can lose the manager that
    /// admitted it, and the agent finds its own node in the log.
    pub async fn wait_until_voter(&self) -> Result<(), NodeError> {
        let mut statuses = self.handle.raft().status();
        let status = statuses.wait_for(|status| match status.role {
            Role::Leader | Role::Follower | Role::Candidate => status.leader.is_some(),
            Role::Learner => false,
            Role::Removed => true,
        });
        let status = status.await.map_err(NodeError::LogStopped)?;
        if status.role == Role::Removed {
            return Err(NodeError::RemovedWhileJoining);
        }
        Ok(())
    }

    /// Issues a certificate to this node with the root key in the log, without another manager.
    pub async fn certify_self(&self, node: NodeId) -> Result<NodeIdentity, NodeError> {
        let mut views = self.handle.control.proposer().views();
        // After a start, entries of the log are still being applied.
        let node_view = views.wait_for(|view| view.node(node).is_some());
        let node_view = self.handle.raft().latency().timeout(LOG_TIMEOUT, node_view).await;
        let view = node_view.map_err(NodeError::NotInLog)?.map_err(NodeError::LogStopped)?.clone();
        let role = match view.node(node).map(|node| node.role) {
            Some(model::Role::Manager) => identity::Role::Manager,
            Some(model::Role::Worker) | None => identity::Role::Worker,
        };
        let authority = control::authority_from_view(&view).map_err(NodeError::Authority)?;
        Ok(authority.certify_self(&node.to_string(), role)?)
    }

    /// Returns the addresses of the members of the Raft group, as the log has them.
    pub async fn member_addresses(&self) -> Vec<String> {
        let mut statuses = self.handle.raft().status();
        let is_known = |status: &consensus::Status| !status.members.is_empty() || status.stopped.is_some();
        let _either_way = tokio::time::timeout(LOG_TIMEOUT, statuses.wait_for(is_known)).await.is_ok();
        statuses.borrow().members.iter().map(|member| member.address.clone()).collect()
    }

    /// Returns `true` if this manager is a voter.
    pub fn is_voter(&self) -> bool {
        let status = self.handle.raft().status();
        let status = status.borrow();
        status.members.iter().any(|member| member.raft_id == status.raft_id && member.is_voter())
    }

    /// Returns `true` if this manager was removed from the Raft group.
    pub fn is_removed(&self) -> bool {
        self.handle.raft().status().borrow().role == Role::Removed
    }

    /// Returns the reason why the log has stopped, if it has.
    pub fn failure(&self) -> Option<StopReason> {
        self.handle.raft().status().borrow().stopped.clone()
    }

    /// Waits until the log has stopped, or this manager was removed from the Raft group.
    pub async fn wait_until_stopped(&self) {
        let mut statuses = self.handle.raft().status();
        let has_ended = |status: &consensus::Status| status.role == Role::Removed || status.stopped.is_some();
        // The sender lives as long as the handle of the log, which `self` holds.
        let _status = statuses.wait_for(has_ended).await;
    }

    /// Removes this manager from the Raft group, so that it does not count for the quorum.
    pub async fn leave_group(&self) {
        let raft = self.handle.raft();
        let raft_id = {
            let status = raft.status();
            let status = status.borrow();
            if status.members.len() < 2 {
                return;
            }
            status.raft_id
        };
        match raft.latency().timeout(REMOVAL_DEADLINE, raft.remove_member(raft_id)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the other managers still count this one"),
            Err(_) => tracing::warn!("the other managers did not answer in time and still count this one"),
        }
    }

    /// Stops all components. Everything acknowledged is on disk. Returns the reason why the log has stopped.
    pub async fn stop(mut self) -> Option<StopReason> {
        self.stop.send_replace(true);
        // The server completes running calls for a moment; controllers have nothing to complete.
        let _either = tokio::time::timeout(Duration::from_millis(500), self.tasks.join_next()).await;
        self.tasks.shutdown().await;
        self.handle.raft().shutdown().await;
        self.failure()
    }
}

impl ManagerHandle {
    /// Returns the log's handle.
    pub fn raft(&self) -> &Raft<View> {
        self.control.proposer().raft()
    }
}

async fn serve(
    listener: Box<dyn Listener>,
    tls: Tls,
    routes: Routes,
    options: ServerOptions,
    mut stopped: watch::Receiver<bool>,
) {
    let stop = async move {
        // A dropped sender also means stop.
        let _gone = stopped.wait_for(|stop| *stop).await;
    };
    if let Err(error) = identity::serve_with_options(listener, tls, routes, stop, options).await {
        tracing::error!(%error, "this manager no longer serves other nodes");
    }
}
