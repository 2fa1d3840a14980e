//! Connections to the ports of containers.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use tokio::net::TcpStream;

use crate::{Engine, Error, ErrorKind};

impl Engine {
    /// Connects to a TCP port of a container, as one of its own processes would do with localhost.
    pub async fn connect_to_port(&self, name: &str, port: u16) -> Result<TcpStream, Error> {
        let entry = self.entry(name)?;
        self.check_running(&entry)?;
        let pids = self.containers().pids(&entry.id).await?;
        let pid = pids.first().ok_or_else(|| Error::conflict(format!("container {name} has no process")))?;
        let namespace = PathBuf::from(format!("/proc/{pid}/ns/net"));
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let connected = network::connect_from(&namespace, address).await;
        let refused =
            |error| Error::new(ErrorKind::Unavailable, format!("port {port} of container {name}: {error}"));
        connected.map_err(refused)
    }
}
