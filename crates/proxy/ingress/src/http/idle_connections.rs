//! Idle keep-alive connections of clients. An idle connection has neither a task nor a registration in tokio's
//! reactor, which take several times the memory of the connection's own state: thousands of clients are idle at a
//! time. One epoll instance per worker watches them all, and a connection gets a task again with its next byte.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::TcpStream;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;

use crate::coarse_timer::Timer;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::affinity::Affinity;
use super::session;
use crate::accept::ConnectionGuard;
use crate::worker_state::WorkerState;

/// The number of connections that are resumed before other tasks run.
const TAKEN_MAX: usize = 64;

thread_local! {
    static IDLE_CONNECTIONS: RefCell<IdleConnections> = RefCell::default();
}

/// The idle connections of a worker.
#[derive(Default)]
struct IdleConnections {
    /// Reports the connections that have become readable; created with the first one.
    epoll: Option<Epoll>,
    clients: BTreeMap<RawFd, IdleConnection>,
}

/// A connection that waits for its next request.
pub(super) struct IdleConnection {
    pub(super) stream: TcpStream,
    pub(super) caller: http1::ClientInfo,
    /// The client is known to speak HTTP/1.
    pub(super) is_http1: bool,
    pub(super) affinity: Affinity,
    pub(super) timer: Timer,
    pub(super) guard: ConnectionGuard,
}

/// Keeps a connection until it becomes readable, or its timeout has passed.
pub(super) fn insert(connection: IdleConnection, state: &Arc<WorkerState>) {
    if let Err(error) = IDLE_CONNECTIONS.with_borrow_mut(|connections| connections.insert(connection, state))
    {
        tracing::warn!(%error, "closed an idle client connection that could not be watched");
    }
}

/// Closes the connections whose timeout has passed or whose port is closing, unless they have just become readable.
pub(crate) fn close_expired() {
    let is_alive = |connection: &IdleConnection| {
        let has_ended = connection.timer.is_expired() || connection.guard.port_guard.port().is_closing();
        !has_ended || connection.stream.peek(&mut [0]).is_ok()
    };
    IDLE_CONNECTIONS
        .with_borrow_mut(|connections| connections.clients.retain(|_, connection| is_alive(connection)));
}

/// Closes all connections.
pub(super) fn clear() {
    IDLE_CONNECTIONS.take();
}

impl IdleConnections {
    fn insert(&mut self, connection: IdleConnection, state: &Arc<WorkerState>) -> io::Result<()> {
        let epoll = match &mut self.epoll {
            Some(epoll) => epoll,
            none => none.insert(open(state)?),
        };
        let descriptor = connection.stream.as_raw_fd();
        // Data that arrived before the registration is reported as well.
        epoll.add(&connection.stream, EpollEvent::new(EpollFlags::EPOLLIN, descriptor as u64))?;
        self.clients.insert(descriptor, connection);
        Ok(())
    }

    /// Removes and returns the connections that became readable or were closed. The flag is `true` if there may be
    /// more.
    fn take(&mut self) -> (Vec<IdleConnection>, bool) {
        let Some(epoll) = &self.epoll else { return (Vec::new(), false) };
        let mut events = [EpollEvent::empty(); TAKEN_MAX];
        let count = epoll.wait(&mut events, EpollTimeout::ZERO).unwrap_or(0);
        let take = |event: &EpollEvent| {
            let connection = self.clients.remove(&(event.data() as RawFd))?;
            epoll.delete(&connection.stream).ok().map(|()| connection)
        };
        (events[..count].iter().filter_map(take).collect(), count == TAKEN_MAX)
    }
}

/// Creates the epoll instance, and spawns the task that watches it.
fn open(state: &Arc<WorkerState>) -> io::Result<Epoll> {
    let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
    #[expect(
        deprecated,
        reason = "its successor is unsafe for types that change their descriptor; this one never does"
    )]
    let readiness = AsyncFd::with_interest(epoll.0.try_clone()?, Interest::READABLE)?;
    // The task ends with the runtime.
    tokio::spawn(resume_ready(readiness, state.clone()));
    Ok(epoll)
}

/// Resumes the connections that have become readable.
async fn resume_ready(readiness: AsyncFd<OwnedFd>, state: Arc<WorkerState>) {
    while let Ok(mut ready) = readiness.readable().await {
        let (ready_connections, has_more) = IDLE_CONNECTIONS.with_borrow_mut(IdleConnections::take);
        if !has_more {
            ready.clear_ready();
        }
        ready_connections.into_iter().for_each(|connection| session::resume(connection, &state));
    }
}
