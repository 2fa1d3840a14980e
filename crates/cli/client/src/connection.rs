//! Connections to a daemon, over each kind of address.

use std::io;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

use crate::{DaemonHost, ssh, tls};

/// How long a host may take to accept a connection, if there is no alternative to it.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A byte stream in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A connection to a daemon.
pub type Connection = Box<dyn Stream>;

/// Connects to a daemon.
pub async fn connect(host: &DaemonHost) -> io::Result<Connection> {
    connect_within(host, CONNECT_TIMEOUT).await
}

/// Connects to a daemon. The limit does not include the prompts of ssh.
pub(crate) fn connect_within(host: &DaemonHost, limit: Duration) -> BoxFuture<'_, io::Result<Connection>> {
    Box::pin(async move {
        let connection: Connection = match host {
            DaemonHost::Unix(path) => Box::new(UnixStream::connect(path).await?),
            DaemonHost::Tcp(address) => {
                Box::new(tokio::time::timeout(limit, TcpStream::connect(address)).await??)
            }
            DaemonHost::Tls { address, certificates } => {
                Box::new(tokio::time::timeout(limit, tls::connect(address, certificates)).await??)
            }
            DaemonHost::Ssh(host) => ssh::connect(host, limit).await?,
            DaemonHost::Cluster(managers) => managers.connect().await?,
        };
        Ok(connection)
    })
}
