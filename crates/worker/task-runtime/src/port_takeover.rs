//! Takes a published port over from the program that holds it, once the proxy can serve it.

use std::io;
use std::time::Duration;

use blocking_task::spawn_blocking;
use dataplane::TakeoverError;
use network::Protocol;
use tokio::time::{Instant, sleep};

use crate::Networks;

/// The time that this node may need to learn of a service and its ready tasks.
const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The reason why a port stays with the program that holds it.
#[derive(Debug, thiserror::Error)]
pub enum PortTakeoverError {
    #[error("this host is not a node of a cluster")]
    NoCluster,
    #[error("the firewall drops {description}; accept it with: {command}")]
    Firewall { description: String, command: String },
    #[error("ask the process that serves published ports")]
    Dataplane(#[from] io::Error),
    #[error(transparent)]
    Proxy(#[from] TakeoverError),
    #[error(transparent)]
    Network(#[from] network::Error),
}

impl Networks {
    /// Returns once new TCP connections to a published port reach the proxy.
    pub(crate) async fn take_over_port(&self, port: u16) -> Result<(), PortTakeoverError> {
        use TakeoverError::{NoBackend, NotPublished};
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.try_take_over_port(port).await {
                Err(PortTakeoverError::Dataplane(_) | PortTakeoverError::Proxy(NotPublished | NoBackend))
                    if Instant::now() < deadline =>
                {
                    sleep(RETRY_INTERVAL).await
                }
                result => return result,
            }
        }
    }

    async fn try_take_over_port(&self, port: u16) -> Result<(), PortTakeoverError> {
        // The firewall is checked for the ports of the table, so the port must not arrive after the check.
        let _table = self.has_proxy_table.lock().await;
        // dockerd forwards its ports, so they work although the firewall drops them as input.
        let drops = self.network.firewall_drops().await?;
        if let Some(drop) = drops.into_iter().find(|drop| drop.port == Some((Protocol::Tcp, port))) {
            return Err(PortTakeoverError::Firewall { description: drop.description, command: drop.command });
        }
        let dataplane = self.dataplane.clone();
        Ok(spawn_blocking(move || dataplane.take_over(port)).await.map_err(io::Error::from)???)
    }
}
