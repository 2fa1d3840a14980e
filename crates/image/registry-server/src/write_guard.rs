//! The decision on who may write through a TCP port.

use std::net::SocketAddr;

use async_trait::async_trait;

/// The two ends of a TCP connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connection {
    pub client: SocketAddr,
    pub server: SocketAddr,
}

/// The reason why a client may not write. The client gets its message.
pub type Refusal = Box<dyn std::error::Error + Send + Sync>;

/// The check of each TCP request that could change the registry. The mode of a Unix socket protects that instead.
#[async_trait]
pub trait WriteGuard: Send + Sync {
    /// Fails unless the client of a connection may write.
    async fn check(&self, connection: Connection) -> Result<(), Refusal>;
}
