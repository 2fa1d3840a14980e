//! A local socket through which child processes share the login and the credentials of this one.

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use tokio::net::UnixListener;

use crate::cleanup::{Cleanup, SocketDirectory};
use crate::{DaemonHost, connect, multiplex};

static RELAYS: Mutex<Vec<(DaemonHost, PathBuf)>> = Mutex::new(Vec::new());

/// Returns a Unix socket that leads to a daemon while this process runs.
pub fn local_relay(host: &DaemonHost) -> io::Result<DaemonHost> {
    if matches!(host, DaemonHost::Unix(_)) {
        return Ok(host.clone());
    }
    let mut relays = RELAYS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, path)) = relays.iter().find(|(other, _)| other == host) {
        return Ok(DaemonHost::Unix(path.clone()));
    }
    let directory = SocketDirectory::create()?;
    let path = directory.socket();
    let listener = UnixListener::bind(&path)?;
    tokio::spawn(serve(listener, host.clone(), Cleanup::start(Some(directory), None)?));
    relays.push((host.clone(), path.clone()));
    Ok(DaemonHost::Unix(path))
}

async fn serve(listener: UnixListener, host: DaemonHost, _cleanup: Cleanup) {
    while let Ok((client, _)) = listener.accept().await {
        let host = host.clone();
        tokio::spawn(async move { multiplex::forward(Box::new(client), connect(&host).await?).await });
    }
}
