//! A socket on this host for the SSH agent of the client.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::files::{Workspace, temporary_file_error};
use crate::{Error, Session};

const SOCKET_NAME: &str = "agent.sock";
/// Further connections wait, so that a step cannot use up the file descriptors of the daemon.
const CONNECTIONS_MAX: usize = 64;

/// A listening socket. It is removed on drop, and its connections are closed.
#[derive(Debug)]
pub(crate) struct AgentSocket {
    directory: Workspace,
    _server: AbortOnDropHandle<()>,
}

impl AgentSocket {
    pub(crate) fn listen(session: Arc<dyn Session>, id: &str, below: &Path) -> Result<Self, Error> {
        let directory = Workspace::create(below)?;
        let listener = bind(directory.path()).map_err(temporary_file_error(below))?;
        let server = tokio::spawn(serve(listener, session, id.into()));
        Ok(Self { directory, _server: AbortOnDropHandle::new(server) })
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.directory.path().join(SOCKET_NAME)
    }
}

fn bind(directory: &Path) -> io::Result<UnixListener> {
    // The address of a socket has at most 107 bytes.
    let directory = File::open(directory)?;
    UnixListener::bind(format!("/proc/self/fd/{}/{SOCKET_NAME}", directory.as_raw_fd()))
}

async fn serve(listener: UnixListener, session: Arc<dyn Session>, id: Arc<str>) {
    let mut connections = JoinSet::new();
    while let Ok((connection, _)) = listener.accept().await {
        let (session, id) = (session.clone(), id.clone());
        connections.spawn(async move {
            if let Err(error) = session.forward_ssh_agent(&id, connection).await {
                tracing::debug!(%error, "a connection to the SSH agent of a build has failed");
            }
        });
        if connections.len() == CONNECTIONS_MAX {
            connections.join_next().await;
        }
    }
}
