//! The daemon's handle: keeps the desired configuration, and a process that has it.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use std::{fmt, thread};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::socket::{getsockopt, sockopt};
use nix::sys::wait::waitpid;
use nix::unistd::Pid;
use timing::Backoff;

use crate::message::{self, Key, Peer, Reply, Request, Startup, Status};
use crate::{SUBCOMMAND, public_key};

const TIMEOUT: Duration = Duration::from_secs(10);
const RESTART_BACKOFF: Backoff = Backoff { min: Duration::from_millis(50), max: Duration::from_secs(5) };

/// How the process is started and found.
#[derive(Debug, Clone)]
pub struct Config {
    /// An executable that calls [`main`](crate::main) for [`SUBCOMMAND`].
    pub program: PathBuf,
    /// The id of its build. A process of another build is replaced.
    pub build: String,
    /// The control socket, in a directory that exists.
    pub socket: PathBuf,
    /// The name of the TUN link.
    pub link: String,
}

/// A failed operation on the process.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("start the WireGuard process")]
    Start(#[source] io::Error),
    #[error("read the status of the WireGuard process")]
    Status(#[source] io::Error),
    #[error("stop the WireGuard process")]
    Stop(#[source] io::Error),
    #[error("WireGuard has no key and port yet")]
    NotConfigured,
}

/// A handle on the process, which keeps running when the handle is dropped.
///
/// All methods block. The process runs in the network namespace of the calling thread.
#[derive(Clone)]
pub struct WireGuard(Arc<Mutex<State>>);

struct State {
    config: Config,
    desired: Option<Desired>,
    /// The configured and the learned endpoint of the peers for which they differed in the last status.
    learned: BTreeMap<Key, (Option<SocketAddr>, SocketAddr)>,
    is_monitored: bool,
}

struct Desired {
    private_key: Key,
    port: u16,
    peers: BTreeMap<Key, Peer>,
    peers_by_address: BTreeMap<Ipv4Addr, Key>,
}

impl WireGuard {
    pub fn new(config: Config) -> Self {
        Self(Arc::new(Mutex::new(State {
            config,
            desired: None,
            learned: BTreeMap::new(),
            is_monitored: false,
        })))
    }

    /// Applies a whole configuration, and creates the link if it is missing. Sessions survive, unless the key, the port
    /// or the build differs from that of the running process.
    ///
    /// From now on, a process that ends or fails to start is started again.
    pub fn configure(&self, private_key: &Key, port: u16, peers: &[Peer]) -> Result<(), Error> {
        let mut state = self.state();
        let desired = Desired {
            private_key: *private_key,
            port,
            peers: BTreeMap::new(),
            peers_by_address: BTreeMap::new(),
        };
        state.desired.insert(desired).update_peers(&[], peers);
        let result = state.reconcile();
        if !state.is_monitored {
            let (shared, socket) = (Arc::downgrade(&self.0), state.config.socket.clone());
            let builder = thread::Builder::new().name("wireguard-watch".into());
            builder.spawn(move || monitor(&shared, &socket)).map_err(Error::Start)?;
            state.is_monitored = true;
        }
        result
    }

    /// Removes peers, and then adds or changes others.
    pub fn update_peers(&self, removed: &[Key], set: &[Peer]) -> Result<(), Error> {
        let mut state = self.state();
        state.desired.as_mut().ok_or(Error::NotConfigured)?.update_peers(removed, set);
        state.send_update(removed.to_vec(), set.to_vec())
    }

    /// Returns the state of the process, and remembers its learned endpoints for a restart. After
    /// [`WireGuard::configure`], a process that hangs is replaced.
    pub fn status(&self) -> Result<Status, Error> {
        let mut state = self.state();
        let result = state.status();
        if state.desired.is_some()
            && result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
        {
            state.replace_process()?;
        }
        result.map(|(_, status)| status).map_err(Error::Status)
    }

    /// Ends the process, if there is one. The link stays.
    pub fn stop(&self) -> Result<(), Error> {
        let mut state = self.state();
        state.desired = None;
        state.learned.clear();
        terminate(&state.config.socket).map_err(Error::Stop)?;
        let _none_left = std::fs::remove_file(&state.config.socket);
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for WireGuard {
    /// Leaves out the private key.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("WireGuard").finish_non_exhaustive()
    }
}

impl Desired {
    fn update_peers(&mut self, removed: &[Key], set: &[Peer]) {
        removed.iter().for_each(|key| self.remove_peer(key));
        for peer in set {
            let key = peer.public_key;
            self.remove_peer(&key);
            if let Some(former) = peer.address.and_then(|address| self.peers_by_address.insert(address, key))
            {
                self.peers.entry(former).and_modify(|former| former.address = None);
            }
            self.peers.insert(key, *peer);
        }
    }

    fn remove_peer(&mut self, key: &Key) {
        if let Some(address) = self.peers.remove(key).and_then(|peer| peer.address) {
            self.peers_by_address.remove(&address);
        }
    }
}

impl State {
    /// Returns the build and the status of the process.
    fn status(&mut self) -> io::Result<(String, Status)> {
        let Reply { build, status } = call(&self.config.socket, &Request::Status)?;
        let status = status.ok_or(io::ErrorKind::InvalidData)?;
        self.learned.clear();
        for status in &status.peers {
            if let Some(endpoint) = status.endpoint.filter(|_| status.endpoint != status.peer.endpoint) {
                self.learned.insert(status.peer.public_key, (status.peer.endpoint, endpoint));
            }
        }
        Ok((build, status))
    }

    fn reconcile(&mut self) -> Result<(), Error> {
        let running = self.status().ok();
        let desired = self.desired.as_ref().ok_or(Error::NotConfigured)?;
        let usable = running.filter(|(build, status)| {
            *build == self.config.build
                && status.port == desired.port
                && status.public_key == public_key(&desired.private_key)
        });
        let Some((_, status)) = usable else { return self.replace_process() };
        let keys = status.peers.iter().map(|status| status.peer.public_key);
        let removed = keys.filter(|key| !desired.peers.contains_key(key)).collect();
        self.send_update(removed, desired.peers.values().copied().collect())
    }

    /// Replaces a process that does not confirm the update, since it might still accept a removed peer.
    fn send_update(&self, removed: Vec<Key>, set: Vec<Peer>) -> Result<(), Error> {
        call(&self.config.socket, &Request::UpdatePeers { removed, set })
            .map(drop)
            .or_else(|_| self.replace_process())
    }

    fn replace_process(&self) -> Result<(), Error> {
        let desired = self.desired.as_ref().ok_or(Error::NotConfigured)?;
        let Config { program, build, socket, link } = self.config.clone();
        let learned = self.learned.iter().filter_map(|(key, (configured, learned))| {
            (desired.peers.get(key)?.endpoint == *configured).then_some((*key, *learned))
        });
        let startup = Startup {
            build,
            socket,
            link,
            private_key: desired.private_key,
            port: desired.port,
            peers: desired.peers.values().copied().collect(),
            learned_endpoints: learned.collect(),
        };
        terminate(&startup.socket).map_err(Error::Stop)?;
        spawn(&program, &startup).map_err(Error::Start)?;
        tracing::info!(link = startup.link, port = startup.port, "started WireGuard in user space");
        Ok(())
    }
}

/// Restarts the process whenever it ends, until the handle is stopped or dropped.
fn monitor(shared: &Weak<Mutex<State>>, socket: &Path) {
    let mut pause = RESTART_BACKOFF.min;
    loop {
        let _ended = UnixStream::connect(socket).and_then(wait_for_exit);
        thread::sleep(pause);
        let Some(handle) = shared.upgrade().map(WireGuard) else { return };
        let mut state = handle.state();
        if state.desired.is_none() {
            state.is_monitored = false;
            return;
        }
        pause = match state.reconcile() {
            Ok(()) => RESTART_BACKOFF.min,
            Err(error) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "traffic to other nodes is dropped");
                RESTART_BACKOFF.next(pause)
            }
        };
    }
}

/// Starts a process, and waits until it has the link and the port.
fn spawn(program: &Path, startup: &Startup) -> io::Result<()> {
    let (stream, remote) = UnixStream::pair()?;
    let (mut stream, remote) = (with_timeouts(stream)?, OwnedFd::from(remote));
    // In a process group of its own, so that a signal from the terminal ends the daemon alone.
    let mut child = Command::new(program)
        .arg(SUBCOMMAND)
        .stdin(remote.try_clone()?)
        .stdout(remote)
        .process_group(0)
        .spawn()?;
    let error = match message::send(&mut stream, startup)
        .and_then(|()| message::receive::<Option<String>>(&mut stream))
    {
        Ok(None) => {
            return thread::Builder::new()
                .name("wireguard-wait".into())
                .spawn(move || child.wait())
                .map(drop);
        }
        Ok(Some(text)) => io::Error::other(text),
        Err(error) => error,
    };
    let _ended = child.kill().and_then(|()| child.wait());
    Err(error)
}

/// Kills the process that listens on a socket. It has nothing to save, and a signal works for any build and state.
fn terminate(socket: &Path) -> io::Result<()> {
    let stream = match UnixStream::connect(socket) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) => {
            return Ok(());
        }
        result => with_timeouts(result?)?,
    };
    let pid = match getsockopt(&stream, sockopt::PeerCredentials)?.pid() {
        0 => return Err(io::Error::other("it runs in another PID namespace")),
        pid => Pid::from_raw(pid),
    };
    match kill(pid, Signal::SIGKILL) {
        Ok(()) | Err(Errno::ESRCH) => wait_for_exit(stream)?,
        Err(error) => return Err(error.into()),
    }
    // A daemon that has executed a new binary is still the parent, but has no thread that waits.
    let _no_child = waitpid(pid, None);
    Ok(())
}

/// Waits on a control connection, which stays silent without a request.
fn wait_for_exit(mut stream: UnixStream) -> io::Result<()> {
    match stream.read_to_end(&mut Vec::new()) {
        Err(error) if error.kind() != io::ErrorKind::ConnectionReset => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn call(socket: &Path, request: &Request) -> io::Result<Reply> {
    let mut stream = with_timeouts(UnixStream::connect(socket)?)?;
    message::send(&mut stream, request)?;
    message::receive(&mut stream)
}

fn with_timeouts(stream: UnixStream) -> io::Result<UnixStream> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}
