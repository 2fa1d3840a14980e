//! Listening sockets of the Engine API: passed by systemd (socket activation), taken over from an earlier daemon, or
//! new.
//!
//! A container that bind-mounts a Unix socket keeps that inode, whatever is created at its path later. So the socket
//! stays the same across restarts of the daemon: a process of its own stores the file descriptor meanwhile, and
//! connections from containers wait in the backlog. The file is hidden meanwhile, so that clients on the host fail.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use dataplane::{DaemonSockets, Dataplane, SocketFile};
use docker_api::{Access, Listener};

use crate::api_config::{ApiConfig, Listen, SOCKET_DEFAULT, Tls, TlsFiles};
use crate::error::ListenError;
use crate::tcp_endpoint::{TcpEndpoint, TcpService};
use crate::{docker_socket, socket_group, tls_connections};

/// The sockets beside each Unix socket, by the suffix of their names.
const RESTRICTED: [(&str, Access); 2] = [("cluster", Access::Cluster), ("read", Access::ReadOnly)];

/// Sockets in the store that outlives the daemon, by [`SocketFile::name`].
type StoredSockets = BTreeMap<String, Vec<OwnedFd>>;

/// The listening sockets of the Engine API.
#[derive(Default)]
pub struct Listeners {
    pub unix: Vec<(Listener, Access)>,
    pub tcp: Vec<TcpEndpoint>,
    /// The descriptors that systemd passed, which stay open for the binary of an upgrade.
    pub activated: Vec<OwnedFd>,
    /// The Unix sockets that this daemon opened itself.
    unix_sockets: Vec<(SocketFile, OwnedFd)>,
}

/// The process that holds the Unix sockets while no daemon runs.
pub struct SocketStore {
    pub process: Dataplane,
    /// The file that this daemon has locked, by which the process learns of its end.
    pub lock_file: PathBuf,
}

impl Listeners {
    /// Listens on the addresses of the configuration, and takes over the sockets that systemd opened. The store is absent
    /// if another daemon has it.
    pub async fn open(
        config: &ApiConfig,
        activated: Vec<OwnedFd>,
        store: Option<SocketStore>,
    ) -> Result<Self, ListenError> {
        let mut listeners = Self::default();
        listeners.activated = activated;
        let mut activated = activated_sockets(&listeners.activated)?;
        let mut stored = match store.as_ref().map(|store| store.process.clone()) {
            Some(store) => tokio::task::spawn_blocking(move || store.stored()).await.map_err(std::io::Error::from)?.unwrap_or_else(|error| {
                tracing::warn!(%error, "containers that have the API's socket mounted have to be started again");
                StoredSockets::new()
            }),
            None => StoredSockets::new(),
        };
        for address in &config.listen {
            if let Some(index) = activated.iter().position(|socket| socket.is_at(address)) {
                listeners.add_activated(activated.remove(index), config)?;
                continue;
            }
            match address {
                Listen::Unix(path) => listeners.open_unix(path, Access::Full, &mut stored)?,
                Listen::Tcp(address) => {
                    listeners.tcp.push(TcpEndpoint::open(address, tcp_service(config, address)?).await);
                }
            }
        }
        listeners.open_restricted(config, &mut stored);
        for socket in activated {
            listeners.add_activated(socket, config)?;
        }
        listeners.grant_access(config);
        if let Some(store) = store.filter(|_| !listeners.unix_sockets.is_empty()) {
            listeners.store(store)?;
        }
        Ok(listeners)
    }

    /// Passes the Unix sockets to the store, in the background: that counts only once this daemon ends.
    fn store(&self, SocketStore { process, lock_file }: SocketStore) -> std::io::Result<()> {
        let (mut files, mut sockets) = (Vec::new(), StoredSockets::new());
        for (file, socket) in &self.unix_sockets {
            files.push(file.clone());
            sockets.insert(file.name.clone(), vec![socket.try_clone()?]);
        }
        process.hide_without_daemon(DaemonSockets { lock_file, files });
        tokio::task::spawn_blocking(move || {
            if let Err(error) = process.store_exclusively(sockets) {
                let error = format::error_chain(&error);
                tracing::warn!(
                    error,
                    "cannot store the socket of the Engine API: containers that have it mounted lose it when this daemon exits"
                );
            }
        });
        Ok(())
    }

    fn add_activated(&mut self, socket: ActivatedSocket, config: &ApiConfig) -> Result<(), ListenError> {
        match socket {
            ActivatedSocket::Unix(listener) => self.unix.push((unix_listener(listener)?, Access::Full)),
            ActivatedSocket::Tcp(listener) => {
                listener.set_nonblocking(true)?;
                let service = tcp_service(config, &listener.local_addr()?.to_string())?;
                self.tcp
                    .push(TcpEndpoint::with_listener(tokio::net::TcpListener::from_std(listener)?, service));
            }
        }
        Ok(())
    }

    /// Sets the group of the Unix sockets, and links the socket of Docker. An error is logged.
    fn grant_access(&self, config: &ApiConfig) {
        if let Some(group) = socket_group::resolve(config) {
            for (SocketFile { path, .. }, _) in &self.unix_sockets {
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
    fn open_restricted(&mut self, config: &ApiConfig, stored: &mut StoredSockets) {
        for address in &config.listen {
            let Listen::Unix(path) = address else { continue };
            for (suffix, access) in RESTRICTED {
                if let Err(error) = self.open_unix(&path_with_suffix(path, suffix), access, stored) {
                    tracing::warn!(error = format::error_chain(&error), "a socket of the API is missing");
                }
            }
        }
    }

    fn open_unix(
        &mut self,
        path: &Path,
        access: Access,
        stored: &mut StoredSockets,
    ) -> Result<(), ListenError> {
        let listener = listen_unix(path, stored)?;
        let file = SocketFile::at(path).map_err(ListenError::file("look at", path))?;
        self.unix_sockets.push((file, listener.try_clone()?.into()));
        self.unix.push((unix_listener(listener)?, access));
        Ok(())
    }

    /// Hides the Unix sockets, so that clients on this host fail at once instead of waiting for the next daemon.
    pub fn hide(&self) {
        for (file, _) in &self.unix_sockets {
            file.hide();
        }
    }
}

/// Ends the wait of clients after a failed start. The store does the same, unless it is of an earlier release.
impl Drop for Listeners {
    fn drop(&mut self) {
        self.unix_sockets.iter().for_each(|(file, socket)| file.hide_and_disconnect(socket));
    }
}

/// Returns how the API is served at a TCP address, and warns if that is without authentication.
fn tcp_service(config: &ApiConfig, address: &str) -> Result<TcpService, ListenError> {
    if matches!(config.tls, Tls::Off | Tls::Files(TlsFiles { client_ca: None, .. })) {
        tracing::warn!(%address, "the API is served without authentication: whoever reaches this port is root on this host");
    }
    Ok(match &config.tls {
        Tls::Off => TcpService::Plain,
        Tls::Cluster => TcpService::Users,
        Tls::Files(files) => TcpService::Tls(tls_connections::acceptor(files)?),
    })
}

fn unix_listener(listener: UnixListener) -> std::io::Result<Listener> {
    listener.set_nonblocking(true)?;
    Ok(Listener::Unix(tokio::net::UnixListener::from_std(listener)?))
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
}

/// Returns duplicates of the descriptors of systemd, as sockets.
fn activated_sockets(sockets: &[OwnedFd]) -> Result<Vec<ActivatedSocket>, ListenError> {
    let read = |socket: &OwnedFd| -> Result<ActivatedSocket, ListenError> {
        let listener = UnixListener::from(socket.try_clone()?);
        match listener.local_addr() {
            Ok(_) => Ok(ActivatedSocket::Unix(listener)),
            // It is of another family.
            Err(_) => {
                let listener = std::net::TcpListener::from(OwnedFd::from(listener));
                listener.local_addr().map_err(ListenError::NotStream)?;
                Ok(ActivatedSocket::Tcp(listener))
            }
        }
    };
    sockets.iter().map(read).collect()
}

/// Returns all files that the daemon may create for a socket.
pub fn all_paths(socket: &Path) -> impl Iterator<Item = PathBuf> {
    let sockets =
        RESTRICTED.map(|(suffix, _)| path_with_suffix(socket, suffix)).into_iter().chain([socket.to_owned()]);
    sockets.flat_map(|path| [SocketFile::hidden_path(&path), path])
}

/// Returns the path of another socket beside one: `drover-read.sock` beside `drover.sock`.
fn path_with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.strip_suffix(".sock").unwrap_or(&name);
    path.with_file_name(format!("{stem}-{suffix}.sock"))
}

/// Listens at a path: with the socket that was served there before if it was stored, or with a new one.
fn listen_unix(path: &Path, stored: &mut StoredSockets) -> Result<UnixListener, ListenError> {
    let hidden = SocketFile::hidden_path(path);
    let mut take =
        |file: &Path| stored.remove(&SocketFile::name_of(file, path).ok()?)?.pop().map(UnixListener::from);
    if let Some(listener) = take(path) {
        return Ok(listener);
    }
    let hidden_listener = take(&hidden);
    if UnixStream::connect(path).is_ok() {
        return Err(ListenError::InUse(path.to_owned()));
    }
    if let Some(listener) = hidden_listener {
        std::fs::rename(&hidden, path).map_err(ListenError::file("restore the socket", path))?;
        return Ok(listener);
    }
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir).map_err(ListenError::file("make", dir))?;
    }
    for stale_path in [path, &hidden] {
        match std::fs::remove_file(stale_path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(ListenError::file("remove the old socket", stale_path)(error));
            }
            Ok(()) | Err(_) => {}
        }
    }
    let listener = UnixListener::bind(path).map_err(ListenError::file("listen on", path))?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o660))
        .map_err(ListenError::file("set the mode of", path))?;
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what the store has of a socket.
    fn store(listener: &UnixListener, path: &Path) -> StoredSockets {
        [(SocketFile::name_of(path, path).unwrap(), vec![listener.try_clone().unwrap().into()])].into()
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
                assert!(SocketFile::at(&path).unwrap().hide());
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

    #[tokio::test]
    async fn failed_start_hides_the_socket_and_disconnects_its_clients() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.sock");
        let mut listeners = Listeners::default();
        listeners.open_unix(&path, Access::Full, &mut StoredSockets::new()).unwrap();
        let _stored = listeners.unix_sockets[0].1.try_clone().unwrap();
        let mut waiting = UnixStream::connect(&path).unwrap();
        waiting.set_read_timeout(Some(std::time::Duration::from_secs(10))).unwrap();

        drop(listeners);

        assert_eq!(std::io::Read::read(&mut waiting, &mut [0]).unwrap(), 0);
        assert!(UnixStream::connect(&path).is_err());
    }

    #[test]
    fn restricted_sockets_are_beside_the_others() {
        let path = |path: &str| path_with_suffix(Path::new(path), "read").display().to_string();

        assert_eq!(path("/run/drover.sock"), "/run/drover-read.sock");
        assert_eq!(path("/run/api"), "/run/api-read.sock");
    }

    #[test]
    fn live_socket_is_kept_and_stale_socket_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.sock");
        let other = UnixListener::bind(&path).unwrap();

        let refused = listen_unix(&path, &mut StoredSockets::new()).unwrap_err().to_string();
        drop(other);
        listen_unix(&path, &mut StoredSockets::new()).unwrap();

        assert!(refused.contains("another daemon serves"), "{refused}");
    }
}
