//! Listening sockets of the Engine API: passed by systemd (socket activation), taken over from an earlier daemon, or
//! new.
//!
//! A container that bind-mounts a Unix socket keeps that inode, whatever is created at its path later. So the socket
//! stays the same across restarts of the daemon: a process of its own stores the file descriptor meanwhile, and
//! connections from containers wait in the backlog.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use dataplane::Dataplane;
use docker_api::{Access, Listener};

use crate::config::{ApiConfig, Listen, SOCKET_DEFAULT, Tls, TlsFiles};
use crate::{docker_socket, socket_group, tls_connections};

/// The sockets beside each Unix socket, by the suffix of their names.
const RESTRICTED: [(&str, Access); 2] = [("cluster", Access::Cluster), ("read", Access::ReadOnly)];

/// Sockets in the store that outlives the daemon, by [`name`].
type StoredSockets = BTreeMap<String, Vec<OwnedFd>>;

/// The listening sockets of the Engine API.
pub struct Listeners {
    pub all: Vec<(Listener, Access)>,
    /// The descriptors that systemd passed, which stay open for the binary of an upgrade.
    pub activated: Vec<OwnedFd>,
    /// The Unix sockets that this daemon opened itself, with their ids in the descriptor store.
    unix_sockets: Vec<(PathBuf, String)>,
}

impl Listeners {
    /// Listens on the addresses of the configuration, and takes over the sockets that systemd opened. The store is a
    /// process that holds the sockets while no daemon runs; it is absent if another daemon has it.
    pub async fn open(config: &ApiConfig, store: Option<Dataplane>) -> anyhow::Result<Self> {
        let passed = passed_descriptors();
        let mut activated = activated_sockets(&passed)?;
        let mut stored = match store.clone() {
            Some(store) => tokio::task::spawn_blocking(move || store.stored()).await?.unwrap_or_else(|error| {
                tracing::warn!(%error, "containers that have the API's socket mounted have to be started again");
                StoredSockets::new()
            }),
            None => StoredSockets::new(),
        };
        let (mut listeners, mut to_store) =
            (Self { all: Vec::new(), activated: passed, unix_sockets: Vec::new() }, StoredSockets::new());
        for address in &config.listen {
            if let Some(index) = activated.iter().position(|socket| socket.is_at(address)) {
                listeners.add(activated.remove(index).into_listener()?, config)?;
                continue;
            }
            let listener = match address {
                Listen::Unix(path) => listeners.open_unix(path, &mut stored, &mut to_store)?,
                Listen::Tcp(address) => {
                    let listener = tokio::net::TcpListener::bind(address).await;
                    Listener::Tcp(listener.with_context(|| format!("listen on {address}"))?)
                }
            };
            listeners.add(listener, config)?;
        }
        listeners.open_restricted(config, &mut stored, &mut to_store);
        for socket in activated {
            listeners.add(socket.into_listener()?, config)?;
        }
        listeners.grant_access(config);
        if let Some(store) = store.filter(|_| !to_store.is_empty()) {
            // Nobody has to wait for it: it counts once this daemon ends.
            tokio::task::spawn_blocking(move || {
                if let Err(error) = store.store_exclusively(to_store) {
                    let error = format!("{:#}", anyhow::Error::from(error));
                    tracing::warn!(
                        error,
                        "cannot store the socket of the Engine API: containers that have it mounted lose it when this daemon exits"
                    );
                }
            });
        }
        Ok(listeners)
    }

    /// Adds a listener with full access, or for users who authenticate with certificates of the cluster.
    fn add(&mut self, listener: Listener, config: &ApiConfig) -> anyhow::Result<()> {
        let Listener::Tcp(tcp) = listener else {
            self.all.push((listener, Access::Full));
            return Ok(());
        };
        if matches!(config.tls, Tls::Off | Tls::Files(TlsFiles { client_ca: None, .. })) {
            let address = tcp.local_addr().map(|address| address.to_string()).unwrap_or_default();
            tracing::warn!(%address, "the API is served without authentication: whoever reaches this port is root on this host");
        }
        self.all.push(match &config.tls {
            Tls::Off => (Listener::Tcp(tcp), Access::Full),
            Tls::Cluster => (Listener::Tcp(tcp), Access::User),
            Tls::Files(files) => (
                Listener::Tls(tls_connections::accept_clients(tcp, tls_connections::acceptor(files)?)),
                Access::Full,
            ),
        });
        Ok(())
    }

    /// Sets the group of the Unix sockets, and links the socket of Docker. An error is logged.
    fn grant_access(&self, config: &ApiConfig) {
        if let Some(group) = socket_group::resolve(config) {
            for (path, _) in &self.unix_sockets {
                if let Err(error) = std::os::unix::fs::lchown(path, None, Some(group)) {
                    tracing::warn!(path = %path.display(), %error, "cannot set the group of a socket");
                }
            }
        }
        let (link, socket) = (Path::new(docker_socket::PATH), Path::new(SOCKET_DEFAULT));
        let result = match config.docker_socket {
            true => docker_socket::link(link, socket),
            false if config.listen.contains(&Listen::Unix(socket.into())) => {
                docker_socket::unlink(link, socket)
            }
            false => Ok(()),
        };
        if let Err(error) = result {
            tracing::warn!(path = docker_socket::PATH, %error, "cannot update the link to the API: remove what is at this path");
        }
    }

    /// Opens the sockets for the whole cluster and for reading beside each Unix socket. An error is logged.
    fn open_restricted(
        &mut self,
        config: &ApiConfig,
        stored: &mut StoredSockets,
        to_store: &mut StoredSockets,
    ) {
        for address in &config.listen {
            let Listen::Unix(path) = address else { continue };
            for (suffix, access) in RESTRICTED {
                let path = path_with_suffix(path, suffix);
                match self.open_unix(&path, stored, to_store) {
                    Ok(listener) => self.all.push((listener, access)),
                    Err(error) => {
                        tracing::warn!(error = format!("{error:#}"), "a socket of the API is missing")
                    }
                }
            }
        }
    }

    fn open_unix(
        &mut self,
        path: &Path,
        stored: &mut StoredSockets,
        to_store: &mut StoredSockets,
    ) -> anyhow::Result<Listener> {
        let listener = listen_unix(path, stored)?;
        let name = socket_id(path, path).with_context(|| format!("look at {}", path.display()))?;
        to_store.insert(name.clone(), vec![listener.try_clone()?.into()]);
        self.unix_sockets.push((path.to_owned(), name));
        ActivatedSocket::Unix(listener).into_listener()
    }

    /// Hides the Unix sockets, so that clients on this host fail at once instead of waiting for the next daemon.
    pub fn hide(&self) {
        for (path, id) in &self.unix_sockets {
            // Another daemon may have replaced the socket by its own.
            if socket_id(path, path).is_ok_and(|name| name == *id)
                && let Err(error) = std::fs::rename(path, hidden_path(path))
            {
                tracing::warn!(path = %path.display(), %error, "cannot hide the socket of the Engine API: its clients will wait for the next daemon");
            }
        }
    }
}

/// A listening socket by socket activation: systemd opened it.
enum ActivatedSocket {
    Unix(UnixListener),
    Tcp(std::net::TcpListener),
}

impl ActivatedSocket {
    fn is_at(&self, address: &Listen) -> bool {
        match (self, address) {
            (Self::Unix(listener), Listen::Unix(path)) => {
                listener.local_addr().is_ok_and(|address| address.as_pathname() == Some(path.as_path()))
            }
            (Self::Tcp(listener), Listen::Tcp(address)) => {
                listener.local_addr().is_ok_and(|local_address| local_address.to_string() == *address)
            }
            (Self::Unix(_), Listen::Tcp(_)) | (Self::Tcp(_), Listen::Unix(_)) => false,
        }
    }

    fn into_listener(self) -> anyhow::Result<Listener> {
        Ok(match self {
            Self::Unix(listener) => {
                listener.set_nonblocking(true)?;
                Listener::Unix(tokio::net::UnixListener::from_std(listener)?)
            }
            Self::Tcp(listener) => {
                listener.set_nonblocking(true)?;
                Listener::Tcp(tokio::net::TcpListener::from_std(listener)?)
            }
        })
    }
}

/// Returns the descriptors that systemd opened for this daemon.
fn passed_descriptors() -> Vec<OwnedFd> {
    let [pid, count] = ["LISTEN_PID", "LISTEN_FDS"].map(|name| std::env::var(name).unwrap_or_default());
    network::inherited_sockets(listen_fds(&pid, &count, std::process::id()))
}

/// Returns duplicates of the descriptors of systemd, as sockets.
fn activated_sockets(sockets: &[OwnedFd]) -> anyhow::Result<Vec<ActivatedSocket>> {
    let read = |socket: &OwnedFd| -> anyhow::Result<ActivatedSocket> {
        let listener = UnixListener::from(socket.try_clone()?);
        match listener.local_addr() {
            Ok(_) => Ok(ActivatedSocket::Unix(listener)),
            // It is of another family.
            Err(_) => {
                let listener = std::net::TcpListener::from(OwnedFd::from(listener));
                listener.local_addr().context("use a socket of systemd's: the API needs ListenStream=")?;
                Ok(ActivatedSocket::Tcp(listener))
            }
        }
    };
    sockets.iter().map(read).collect()
}

/// Returns how many sockets are for the process with this id, and not for the one that started it.
fn listen_fds(pid: &str, count: &str, own_pid: u32) -> u16 {
    if pid.parse() == Ok(own_pid) { count.parse().unwrap_or(0) } else { 0 }
}

/// Returns the name by which the socket in a file is stored that is served at a path.
fn socket_id(file: &Path, path: &Path) -> std::io::Result<String> {
    let file = std::fs::symlink_metadata(file)?;
    Ok(format!("{}:{} {}", file.dev(), file.ino(), path.display()))
}

/// Returns all files that the daemon may create for a socket.
pub fn all_paths(socket: &Path) -> impl Iterator<Item = PathBuf> {
    let sockets =
        RESTRICTED.map(|(suffix, _)| path_with_suffix(socket, suffix)).into_iter().chain([socket.to_owned()]);
    sockets.flat_map(|path| [hidden_path(&path), path])
}

/// Returns the path of another socket beside one: `drover-read.sock` beside `drover.sock`.
fn path_with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.strip_suffix(".sock").unwrap_or(&name);
    path.with_file_name(format!("{stem}-{suffix}.sock"))
}

/// Returns the path of a socket while there is no daemon: in the same directory, so that the socket can be renamed.
fn hidden_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!(".{name}.kept"))
}

/// Listens at a path: with the socket that was served there before if it was stored, or with a new one.
fn listen_unix(path: &Path, stored: &mut StoredSockets) -> anyhow::Result<UnixListener> {
    let hidden = hidden_path(path);
    let mut take = |file: &Path| stored.remove(&socket_id(file, path).ok()?)?.pop().map(UnixListener::from);
    if let Some(listener) = take(path) {
        return Ok(listener);
    }
    let hidden_listener = take(&hidden);
    if UnixStream::connect(path).is_ok() {
        bail!(
            "another daemon serves {0}, or will: stop it, or give this one its own --listen; if it is gone for good, \
             remove {0}",
            path.display()
        );
    }
    if let Some(listener) = hidden_listener {
        std::fs::rename(&hidden, path).with_context(|| format!("restore the socket {}", path.display()))?;
        return Ok(listener);
    }
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir).with_context(|| format!("make {}", dir.display()))?;
    }
    for stale_path in [path, &hidden] {
        match std::fs::remove_file(stale_path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(error).with_context(|| format!("remove the old socket {}", stale_path.display()));
            }
            Ok(()) | Err(_) => {}
        }
    }
    let listener = UnixListener::bind(path).with_context(|| format!("listen on {}", path.display()))?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o660))
        .with_context(|| format!("set the mode of {}", path.display()))?;
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what the store has of a socket.
    fn store(listener: &UnixListener, path: &Path) -> StoredSockets {
        [(socket_id(path, path).unwrap(), vec![listener.try_clone().unwrap().into()])].into()
    }

    #[test]
    fn sockets_stay_the_same_from_daemon_to_daemon() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("run/api.sock");
        let first = listen_unix(&path, &mut StoredSockets::new()).unwrap();
        let mounted = dir.path().join("mounted");
        std::fs::hard_link(&path, &mounted).unwrap();
        for is_stopped in [true, false] {
            let mut stored = store(&first, &path);
            if is_stopped {
                Listeners {
                    all: Vec::new(),
                    activated: Vec::new(),
                    unix_sockets: vec![(path.clone(), socket_id(&path, &path).unwrap())],
                }
                .hide();
                assert!(
                    UnixStream::connect(&path).is_err(),
                    "clients of the host hear that there is no daemon"
                );
            }
            let _waits = UnixStream::connect(&mounted).unwrap();

            let second = listen_unix(&path, &mut stored).unwrap();

            second.accept().unwrap();
            let _finds = UnixStream::connect(&path).unwrap();
            second.accept().unwrap();
        }
    }

    #[test]
    fn restricted_sockets_are_beside_the_others() {
        let path = |path: &str| path_with_suffix(Path::new(path), "read").display().to_string();

        assert_eq!(path("/run/drover.sock"), "/run/drover-read.sock");
        assert_eq!(path("/run/api"), "/run/api-read.sock");
    }

    #[test]
    fn sockets_of_others_are_left_and_those_of_nobody_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.sock");
        let other = UnixListener::bind(&path).unwrap();

        let refused = listen_unix(&path, &mut StoredSockets::new()).unwrap_err().to_string();
        drop(other);
        listen_unix(&path, &mut StoredSockets::new()).unwrap();

        assert!(refused.contains("another daemon serves"), "{refused}");
    }

    #[test]
    fn sockets_of_systemd_are_for_the_process_that_it_started() {
        for (pid, count, expected) in [("7", "2", 2), ("8", "2", 0), ("", "", 0), ("7", "x", 0)] {
            assert_eq!(listen_fds(pid, count, 7), expected, "{pid} {count}");
        }
    }
}
