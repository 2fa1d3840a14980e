//! The work of an agent that keeps its node serving without a session.

use model::TaskId;
use tokio::sync::watch;
use tonic::service::Routes;
use wire::pb::peer_server;

use super::Agent;
use crate::config::Connection;
use crate::endpoint_overrides::EndpointOverrides;
use crate::peers::{PeerPoller, PeerServer};
use crate::runner::PendingExit;

impl Agent {
    /// Returns a watch that is `true` while the assignments of this node are current.
    pub fn has_session(&self) -> watch::Receiver<bool> {
        self.has_session.subscribe()
    }

    /// Returns the gRPC service for other nodes, which the host serves on [`Connection::peer_port`].
    pub fn peer_routes(&self) -> Routes {
        let server =
            PeerServer { has_session: self.has_session(), local_statuses: self.local_statuses.subscribe() };
        Routes::new(peer_server::PeerServer::new(server))
    }

    pub(super) fn poll_peers(&self, connection: &Connection) -> impl Future<Output = ()> + use<> {
        let poller = PeerPoller {
            own_node: self.config.node,
            tls: connection.tls.clone(),
            port: connection.peer_port,
            networks: self.networks.subscribe(),
            unreachable_nodes: self.runtime.unreachable_nodes(),
            statuses: self.peer_statuses.clone(),
        };
        poller.run(self.has_session())
    }

    pub(super) fn on_pending_exit(&mut self, PendingExit { task, has_quorum }: PendingExit) {
        // The next report of the task ends the exit, so that earlier ones must not follow.
        self.drain_reports();
        if !has_quorum.is_closed() {
            self.exited_tasks.insert(task);
            self.update_local_status(task);
            self.leases.check_quorum(has_quorum);
        }
    }

    pub(super) fn update_local_status(&self, task: TaskId) {
        let has_exited = self.exited_tasks.contains(&task);
        self.local_statuses.send_if_modified(|statuses| statuses.update(task, &self.state, has_exited));
    }

    pub(super) fn current_overrides(&self) -> EndpointOverrides {
        let local = self.local_statuses.borrow();
        let observed = EndpointOverrides {
            restarted: local.restarted.clone(),
            out_of_service: &local.out_of_service | &self.peer_statuses.borrow().out_of_service,
            unreachable_nodes: self.runtime.unreachable_nodes().borrow().clone(),
        };
        if *self.has_session.borrow() { self.overrides.kept_in_session(observed) } else { observed }
    }

    /// Publishes the networks again if the overrides have changed.
    pub(super) fn update_overrides(&mut self) {
        if self.current_overrides() != self.overrides && !self.state.items.is_empty() {
            let log_index = self.networks.borrow().log_index;
            self.publish_networks(log_index);
        }
    }
}
