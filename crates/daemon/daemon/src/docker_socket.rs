//! `/run/docker.sock`, where the docker client and the stacks of many tools expect the Engine API. It is a symbolic link
//! to the daemon's own socket, which dockerd replaces if it is started later.

use std::io;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixStream;
use std::path::Path;

pub const PATH: &str = "/run/docker.sock";
/// The group of the socket in Docker's packages.
pub const GROUP: &str = "docker";

/// Whether another daemon, such as dockerd or Podman, has the socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dockerd {
    Present,
    Absent,
}

/// Returns `true` for the path of Docker's socket.
pub fn is_path(path: &Path) -> bool {
    path == Path::new(PATH) || path == Path::new("/var/run/docker.sock")
}

/// Finds out whether another daemon has the socket at `path`.
pub fn detect(path: &Path, own_socket: &Path) -> Dockerd {
    let is_taken = match std::fs::symlink_metadata(path).map(|metadata| metadata.file_type()) {
        Ok(kind) if kind.is_symlink() => !is_link_to(path, own_socket),
        // A connection would make systemd start dockerd, so that the kernel's table is read first.
        Ok(kind) if kind.is_socket() => {
            let sockets = std::fs::read("/proc/net/unix").unwrap_or_default();
            has_listener(&String::from_utf8_lossy(&sockets), path) || UnixStream::connect(path).is_ok()
        }
        Ok(_) | Err(_) => false,
    };
    if is_taken { Dockerd::Present } else { Dockerd::Absent }
}

/// Creates the link, in place of a socket without a listener, or of the empty directory that `run -v` creates for a
/// missing source.
pub fn link(path: &Path, own_socket: &Path) -> io::Result<()> {
    match std::fs::symlink_metadata(path) {
        Ok(_) if is_link_to(path, own_socket) => return Ok(()),
        Ok(metadata) if metadata.is_dir() => std::fs::remove_dir(path)?,
        Ok(_) => std::fs::remove_file(path)?,
        Err(_) => {}
    }
    std::os::unix::fs::symlink(own_socket, path)
}

/// Removes the link, if it is there.
pub fn unlink(path: &Path, own_socket: &Path) -> io::Result<()> {
    if is_link_to(path, own_socket) { std::fs::remove_file(path) } else { Ok(()) }
}

fn is_link_to(path: &Path, own_socket: &Path) -> bool {
    std::fs::read_link(path).is_ok_and(|target| target == own_socket)
}

/// Returns `true` if the text of `/proc/net/unix` has a socket at this path.
fn has_listener(sockets: &str, path: &Path) -> bool {
    let mut paths = sockets.lines().filter_map(|line| line.split_whitespace().nth(7)).map(Path::new);
    paths.any(|other| other == path || (is_path(other) && is_path(path)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn socket_of_another_daemon_is_detected_without_a_connection() {
        let dir = tempfile::tempdir().unwrap();
        let (path, own) = (dir.path().join("docker.sock"), dir.path().join("drover.sock"));
        let dockerd = UnixListener::bind(&path).unwrap();
        dockerd.set_nonblocking(true).unwrap();

        assert_eq!(detect(&path, &own), Dockerd::Present);
        assert_eq!(dockerd.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }

    #[test]
    fn remains_are_replaced_by_the_link() {
        let dir = tempfile::tempdir().unwrap();
        let own = dir.path().join("drover.sock");
        let _daemon = UnixListener::bind(&own).unwrap();
        let [missing, stale, directory] = ["missing", "stale", "directory"].map(|name| dir.path().join(name));
        drop(UnixListener::bind(&stale).unwrap());
        std::fs::create_dir(&directory).unwrap();

        for path in [&missing, &stale, &directory, &missing] {
            assert_eq!(detect(path, &own), Dockerd::Absent, "{}", path.display());
            link(path, &own).unwrap();
            UnixStream::connect(path).unwrap();
        }
    }

    #[test]
    fn link_of_another_program_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (path, own) = (dir.path().join("docker.sock"), dir.path().join("drover.sock"));
        std::os::unix::fs::symlink("podman.sock", &path).unwrap();

        unlink(&path, &own).unwrap();

        assert_eq!(detect(&path, &own), Dockerd::Present);
    }
}
