//! Network namespaces kept alive by bind mounts, and threads that run inside them.

use std::fs::{self, File};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};

use crate::Error;

/// The magic number of nsfs; a path without a mounted namespace is on another file system.
const NSFS_MAGIC: i64 = 0x6e73_6673;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// An open network namespace.
#[derive(Debug)]
pub struct NamespaceHandle {
    file: File,
}

impl NamespaceHandle {
    /// Moves the calling thread into the namespace (`setns(2)`).
    ///
    /// The thread stays there until it ends or enters another one; sockets it opened before stay in their
    /// namespace.
    pub fn enter(&self) -> io::Result<()> {
        setns(&self.file, CloneFlags::CLONE_NEWNET).map_err(io::Error::from)
    }

    /// Returns the open file, for a process that is to run inside the namespace.
    pub fn into_file(self) -> File {
        self.file
    }

    /// Returns the calling thread's namespace.
    pub(crate) fn of_this_thread() -> Result<NamespaceHandle, Error> {
        let path = Path::new("/proc/thread-self/ns/net");
        let file = File::open(path).map_err(Error::file("open", path))?;
        Ok(NamespaceHandle { file })
    }

    /// Opens the namespace mounted at `path`; returns `None` if there is none.
    pub(crate) fn open(path: &Path) -> Result<Option<NamespaceHandle>, Error> {
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::file("open", path)(error)),
        };
        let kind =
            nix::sys::statfs::fstatfs(&file).map_err(|errno| Error::file("examine", path)(errno.into()))?;
        // The type of the field depends on libc and architecture.
        #[allow(clippy::unnecessary_cast)]
        let is_namespace = kind.filesystem_type().0 as i64 == NSFS_MAGIC;
        Ok(is_namespace.then_some(NamespaceHandle { file }))
    }

    pub(crate) fn try_clone(&self) -> Result<NamespaceHandle, Error> {
        let file = self.file.try_clone().map_err(Error::kernel("duplicate a namespace's descriptor"))?;
        Ok(NamespaceHandle { file })
    }

    pub(crate) fn fd(&self) -> std::os::fd::BorrowedFd<'_> {
        self.file.as_fd()
    }
}

/// Moves the calling thread into a new network namespace and mounts it at `path`.
///
/// Call it on a short-lived thread, which stays in the namespace.
pub(crate) fn create(path: &Path) -> Result<NamespaceHandle, Error> {
    File::create(path).map_err(Error::file("create", path))?;
    let result = unshare(CloneFlags::CLONE_NEWNET).and_then(|()| {
        mount(Some("/proc/thread-self/ns/net"), path, None::<&str>, MsFlags::MS_BIND, None::<&str>)
    });
    if let Err(errno) = result {
        let _ = fs::remove_file(path);
        return Err(Error::file("mount a network namespace at", path)(errno.into()));
    }
    NamespaceHandle::of_this_thread()
}

/// Unmounts the namespace at `path`, if any; the kernel removes it with its last process and socket.
pub(crate) fn release(path: &Path) -> Result<(), Error> {
    use nix::errno::Errno;
    // A crash may have left several mounts on top of each other.
    loop {
        match umount2(path, MntFlags::MNT_DETACH) {
            Ok(()) => {}
            Err(Errno::EINVAL | Errno::ENOENT) => break,
            Err(errno) => return Err(Error::file("unmount", path)(errno.into())),
        }
    }
    file_system::ignore_not_found(fs::remove_file(path)).map_err(Error::file("remove", path))
}

/// Returns the names of all entries in a directory of namespaces.
pub(crate) fn names(dir: &Path) -> Result<Vec<String>, Error> {
    let entries = fs::read_dir(dir).map_err(Error::file("list", dir))?;
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(Error::file("list", dir))?;
        names.extend(entry.file_name().into_string());
    }
    Ok(names)
}

/// Returns the path of the namespace of `id`, or an error for an id that is not a plain file name.
pub(crate) fn path(dir: &Path, id: &str) -> Result<PathBuf, Error> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    if id.is_empty() || id.len() > 200 || id.starts_with('.') || !id.chars().all(plain) {
        return Err(Error::BadId { id: id.to_owned() });
    }
    Ok(dir.join(id))
}

/// Sets a sysctl of the calling thread's namespace.
pub(crate) fn set_sysctl(name: &str, value: &str) -> Result<(), Error> {
    let path = Path::new("/proc/sys").join(name);
    fs::write(&path, value).map_err(Error::file("set the sysctl", path))
}

/// Returns `true` if a sysctl of the calling thread's namespace exists and has this value.
pub(crate) fn is_sysctl(name: &str, value: &str) -> bool {
    fs::read_to_string(Path::new("/proc/sys").join(name)).is_ok_and(|found| found.trim() == value)
}

/// Sets a sysctl, unless the kernel was built without it.
pub(crate) fn set_sysctl_if_supported(name: &str, value: &str) -> Result<(), Error> {
    match set_sysctl(name, value) {
        Err(Error::File { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Runs `work` inside `namespace` on a new thread and waits for it.
pub(crate) fn run_inside<T: Send>(
    namespace: &NamespaceHandle,
    action: &'static str,
    operation: impl FnOnce() -> Result<T, Error> + Send,
) -> Result<T, Error> {
    let run = || namespace.enter().map_err(Error::kernel("enter a namespace")).and_then(|()| operation());
    std::thread::scope(|scope| scope.spawn(run).join().unwrap_or(Err(Error::Thread { action })))
}

/// Runs `work` inside `namespace` on a new thread, without blocking the async runtime.
///
/// A new thread, as a pooled one must never stay in another namespace. Dropping the future does not cancel
/// the work, so nothing is left incomplete.
pub(crate) async fn run_on_thread<T: Send + 'static>(
    namespace: &NamespaceHandle,
    action: &'static str,
    operation: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let namespace = namespace.try_clone()?;
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let run = move || {
        let result =
            namespace.enter().map_err(Error::kernel("enter the host's namespace")).and_then(|()| operation());
        let _ = sender.send(result);
    };
    std::thread::Builder::new().name("network".into()).spawn(run).map_err(Error::kernel("start a thread"))?;
    receiver.await.unwrap_or(Err(Error::Thread { action }))
}

/// Connects to an address from the network namespace at a path, such as `/proc/1/ns/net`.
pub async fn connect_from(namespace: &Path, address: SocketAddr) -> Result<tokio::net::TcpStream, Error> {
    let handle = NamespaceHandle::open(namespace)?;
    let missing = || Error::file("find a network namespace at", namespace)(io::ErrorKind::NotFound.into());
    let handle = handle.ok_or_else(missing)?;
    let stream = run_on_thread(&handle, "connect", move || {
        let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
        let stream = stream.map_err(Error::kernel(format!("connect to {address}")))?;
        stream.set_nonblocking(true).map_err(Error::kernel("configure a socket"))?;
        Ok(stream)
    });
    tokio::net::TcpStream::from_std(stream.await?).map_err(Error::kernel("use a socket"))
}

/// Runs a test on a thread with a new network namespace, which commands of [`run_command`] share.
#[cfg(test)]
pub(crate) fn run_in_new<T: Send>(test: impl FnOnce() -> T + Send) -> T {
    let run = || {
        unshare(CloneFlags::CLONE_NEWNET).expect("root can create network namespaces");
        test()
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Runs a shell command in the calling thread's namespace, and returns its output.
#[cfg(test)]
pub(crate) fn run_command(command: &str) -> String {
    let output = std::process::Command::new("sh").args(["-ec", command]).output().unwrap();
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_with_path_traversal_are_refused() {
        let dir = Path::new("/run/x");
        for id in ["", ".", "..", "../x", "a/b", ".hidden", "a b", "ä", &"x".repeat(201)] {
            assert!(matches!(path(dir, id), Err(Error::BadId { .. })), "{id:?}");
        }
        assert_eq!(path(dir, "web.1-a_b").unwrap(), Path::new("/run/x/web.1-a_b"));
    }
}
