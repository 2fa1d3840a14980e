//! The interface between a node and its host.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use agent::Agent;
use dispatcher::ManagerAddresses;
use docker_host::SwarmPorts;
use identity::{GrpcStream, Tls};
use model::{NodeDescription, NodeId};
use tokio::sync::{mpsc, watch};

use super::addresses::DataPathAddress;

/// The containers, images and networks of a host, which exist in a cluster or not.
#[tonic::async_trait]
pub trait NodeEnvironment: Send + Sync {
    /// Returns the description of this host for the first entry of a new cluster's log.
    async fn describe(&self) -> Result<NodeDescription, EnvironmentError>;

    /// Sets the address at which other nodes reach the containers of this host.
    async fn set_underlay(&self, address: IpAddr) -> Result<(), EnvironmentError>;

    /// Returns the ports that are not available if a Docker Swarm runs on this host too.
    fn swarm_ports(&self) -> Option<SwarmPorts> {
        None
    }

    /// Returns the maximum number of containers that are created or started concurrently.
    fn start_concurrency(&self) -> usize;

    /// Returns the receiver of the connections of managers to the Engine API of this host.
    fn api_connections(&self) -> mpsc::Sender<GrpcStream>;

    /// Returns the part of this host that a worker uses. `manager_port` is where the node listens while it is a manager.
    fn for_worker(&self, node: NodeId, manager_port: u16) -> Arc<dyn WorkerEnvironment>;
}

/// The part of a host that exists while it has a worker.
#[tonic::async_trait]
pub trait WorkerEnvironment: Send + Sync {
    /// Returns the runtime of tasks.
    fn runtime(&self) -> Arc<dyn agent::Runtime>;

    /// Returns the TCP port on which nodes serve each other.
    fn peer_port(&self) -> u16;

    /// Connects the other components of the host to the cluster. Returns their work, which runs beside the agent.
    async fn connect(&self, agent: &mut Agent, tls: &Tls, data_path: DataPathAddress) -> BackgroundWork;

    /// Waits until one of the managers answers through the tunnel, if the cluster is encrypted. The agent has to run.
    async fn check_tunnel(&self, managers: watch::Receiver<ManagerAddresses>)
    -> Result<(), EnvironmentError>;

    /// Disconnects the other components, before the agent stops.
    fn disconnect(&self, reason: Disconnect);

    /// Removes the networks of the cluster, after the last task.
    async fn remove_networks(&self);
}

/// An error of the networks of a host. Its type depends on the implementation.
pub type EnvironmentError = Box<dyn std::error::Error + Send + Sync>;

/// Work that runs until it is dropped.
pub type BackgroundWork = Pin<Box<dyn Future<Output = Infallible> + Send>>;

/// The reason why a worker ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disconnect {
    /// The host remains a part of the cluster.
    Stop,
    /// The host leaves the cluster.
    Leave,
}
