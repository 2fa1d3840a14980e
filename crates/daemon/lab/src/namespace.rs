//! Creates namespaces, pins them to files, and enters them.
//!
//! A namespace exists as long as something refers to it. Here that is a bind mount, as with `ip netns`, so that a
//! host outlives all of its processes and can be entered with `nsenter`.

use std::fs::{self, File};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, CpuSet, sched_setaffinity, setns, unshare};
use nix::unistd::{gettid, sethostname};

use crate::egress::resolv_conf;
use crate::error::{Error, Result};
use crate::host::LabHost;

/// The source of all mounts of a lab, by which they are recognized.
const MOUNT_SOURCE: &str = "drover-lab";

/// The name of the directory of pinned namespaces, in the lab's directory.
pub(crate) const NAMESPACES_DIR: &str = "ns";

/// The kinds of namespaces that each host has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NamespaceKind {
    Net,
    Mount,
    Uts,
}

impl NamespaceKind {
    /// The mount namespace is pinned first, so that its refusal leaves no other pin.
    const ALL: [Self; 3] = [Self::Mount, Self::Net, Self::Uts];

    fn file(self) -> &'static str {
        match self {
            Self::Net => "net",
            Self::Mount => "mnt",
            Self::Uts => "uts",
        }
    }

    fn flag(self) -> CloneFlags {
        match self {
            Self::Net => CloneFlags::CLONE_NEWNET,
            Self::Mount => CloneFlags::CLONE_NEWNS,
            Self::Uts => CloneFlags::CLONE_NEWUTS,
        }
    }
}

/// The directory in which a lab's namespaces are pinned.
#[derive(Debug, Clone)]
pub(crate) struct PinnedNamespaces {
    dir: PathBuf,
}

impl PinnedNamespaces {
    pub(crate) fn of(lab: &Path) -> Self {
        Self { dir: lab.join(NAMESPACES_DIR) }
    }

    /// Returns the path of the bind mount of a namespace.
    pub(crate) fn path(&self, owner: &str, kind: NamespaceKind) -> PathBuf {
        self.dir.join(format!("{owner}.{}", kind.file()))
    }

    /// Returns `true` if all namespaces of a host are pinned.
    pub(crate) fn has_host(&self, host: &str) -> bool {
        NamespaceKind::ALL.into_iter().all(|kind| self.inode(host, kind).is_some())
    }

    /// Fails if the caller runs on a host, where the pins are unmounted, so that all hosts appear to be down.
    pub(crate) fn check_visible(&self) -> Result<()> {
        let mounts = lab_mounts()?;
        let is_mounted = |dir: &Path| dir.canonicalize().is_ok_and(|dir| mounts.contains(&dir));
        if is_mounted(Path::new("/run")) && !is_mounted(&self.dir) { Err(Error::InsideHost) } else { Ok(()) }
    }

    /// Returns the inode of a pinned namespace, as shown in `/proc/PID/ns`.
    pub(crate) fn inode(&self, owner: &str, kind: NamespaceKind) -> Option<u64> {
        let pin = fs::metadata(self.path(owner, kind)).ok()?;
        let dir = fs::metadata(&self.dir).ok()?;
        // Without its mount, the file is a regular file on the file system of the directory.
        (pin.dev() != dir.dev()).then_some(pin.ino())
    }

    /// Mounts a private tmpfs on the directory. The kernel refuses to bind a mount namespace below a mount with
    /// shared propagation.
    pub(crate) fn mount(&self) -> Result<()> {
        fs::create_dir_all(&self.dir).map_err(Error::file("create directory", &self.dir))?;
        let none = None::<&str>;
        mount(Some(MOUNT_SOURCE), &self.dir, Some("tmpfs"), MsFlags::empty(), Some("size=1m,mode=700"))
            .map_err(Error::system(format!("mount tmpfs on {}", self.dir.display())))?;
        mount(none, &self.dir, none, MsFlags::MS_PRIVATE, none)
            .map_err(Error::system(format!("make mount {} private", self.dir.display())))
    }

    /// Unpins all namespaces, and returns the errors.
    pub(crate) fn unmount(&self) -> Vec<Error> {
        let mut errors = Vec::new();
        // Stacked mounts are unmounted one by one. EINVAL means that none is left.
        loop {
            match umount2(&self.dir, MntFlags::MNT_DETACH) {
                Ok(()) => {}
                Err(nix::errno::Errno::EINVAL | nix::errno::Errno::ENOENT) => break,
                Err(error) => {
                    errors.push(Error::system(format!("unmount {}", self.dir.display()))(error));
                    break;
                }
            }
        }
        errors
    }

    /// Creates and pins a network namespace that belongs to no host.
    pub(crate) fn create_network_namespace(&self, owner: &str) -> Result<()> {
        self.create(owner, &[NamespaceKind::Net], None, || Ok(()))
    }

    /// Creates and pins the namespaces of a host.
    pub(crate) fn create_host_namespaces(&self, host: &LabHost) -> Result<()> {
        let create =
            |cpu: Option<usize>| self.create(&host.name, &NamespaceKind::ALL, cpu, || configure_host(host));
        let result = create(None);
        // The kernel pins a mount namespace only in one with a lower id. Linux 6.18 takes these ids from a range for
        // each CPU, so that only the CPU that has numbered the caller's namespace is sure to give a higher one.
        let is_refused = matches!(result, Err(Error::System { source: nix::errno::Errno::EINVAL, .. }));
        if is_refused && (0..CpuSet::count()).any(|cpu| create(Some(cpu)).is_ok()) {
            return Ok(());
        }
        result
    }

    /// Unpins the namespaces of a host, and returns the errors. The kernel destroys them with the last reference.
    pub(crate) fn unpin_host(&self, host: &str) -> Vec<Error> {
        NamespaceKind::ALL.into_iter().filter_map(|kind| unpin(&self.path(host, kind)).err()).collect()
    }

    fn create(
        &self,
        owner: &str,
        kinds: &[NamespaceKind],
        cpu: Option<usize>,
        configure: impl FnOnce() -> Result<()> + Send,
    ) -> Result<()> {
        let flags = kinds.iter().fold(CloneFlags::empty(), |flags, kind| flags | kind.flag());
        let (report, reported) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        thread::scope(|scope| {
            scope.spawn(move || {
                let result = cpu
                    .map_or(Ok(()), move_to_cpu)
                    .and_then(|()| unshare(flags))
                    .map_err(Error::system(format!("create namespaces for {owner}")))
                    .and_then(|()| configure())
                    .map(|()| gettid());
                let _ = report.send(result);
                // The thread keeps the namespaces alive until they are pinned.
                let _ = released.recv();
            });
            let thread = reported.recv().expect("the thread reports before it ends")?;
            for kind in kinds {
                let source = PathBuf::from(format!("/proc/self/task/{thread}/ns/{}", kind.file()));
                pin(&source, &self.path(owner, *kind))?;
            }
            drop(release);
            Ok(())
        })
    }

    /// Runs a function in a network namespace, on a new thread.
    pub(crate) fn run_in_network_namespace<T: Send>(
        &self,
        owner: &str,
        work: impl FnOnce() -> Result<T> + Send,
    ) -> Result<T> {
        self.run_in(owner, &[NamespaceKind::Net], work)
    }

    /// Runs a function in all namespaces of a host, on a new thread.
    pub(crate) fn run_in_host<T: Send>(
        &self,
        host: &str,
        work: impl FnOnce() -> Result<T> + Send,
    ) -> Result<T> {
        // The mount namespace is entered last, because the pins are not visible in it.
        self.run_in(host, &[NamespaceKind::Net, NamespaceKind::Uts, NamespaceKind::Mount], work)
    }

    /// Moves the calling thread to a namespace.
    pub(crate) fn enter(&self, owner: &str, kind: NamespaceKind) -> Result<()> {
        let path = self.path(owner, kind);
        let file = File::open(&path).map_err(Error::file("open", &path))?;
        setns(file.as_fd(), kind.flag()).map_err(Error::system(format!("enter {}", path.display())))
    }

    fn run_in<T: Send>(
        &self,
        owner: &str,
        kinds: &[NamespaceKind],
        work: impl FnOnce() -> Result<T> + Send,
    ) -> Result<T> {
        thread::scope(|scope| {
            let thread = scope.spawn(|| {
                // Threads share their root directory, and the kernel refuses to change the mount namespace of a
                // thread that shares it.
                unshare(CloneFlags::CLONE_FS).map_err(Error::system("unshare a thread's root directory"))?;
                kinds.iter().try_for_each(|kind| self.enter(owner, *kind))?;
                work()
            });
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

fn move_to_cpu(cpu: usize) -> nix::Result<()> {
    let mut set = CpuSet::new();
    set.set(cpu)?;
    sched_setaffinity(gettid(), &set)
}

fn pin(source: &Path, target: &Path) -> Result<()> {
    File::create(target).map_err(Error::file("create", target))?;
    mount(Some(source), target, None::<&str>, MsFlags::MS_BIND, None::<&str>).map_err(Error::system(format!(
        "pin {} to {}",
        source.display(),
        target.display()
    )))
}

fn unpin(path: &Path) -> Result<()> {
    match umount2(path, MntFlags::MNT_DETACH) {
        Ok(()) | Err(nix::errno::Errno::EINVAL | nix::errno::Errno::ENOENT) => {}
        Err(error) => return Err(Error::system(format!("unmount {}", path.display()))(error)),
    }
    file_system::ignore_not_found(fs::remove_file(path)).map_err(Error::file("remove", path))
}

/// Configures the new namespaces of the calling thread: mount propagation, a `/run` of its own, private directories, name
/// resolution and the hostname.
fn configure_host(host: &LabHost) -> Result<()> {
    let none = None::<&str>;
    // Read while the machine's `/run` is visible.
    let resolver = host.gateway.map(resolv_conf::for_host);
    // Slave and not private propagation: an unmount outside has to apply here too, or the mount would stay alive.
    mount(none, "/", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)
        .map_err(Error::system("detach the host's mounts from the machine's"))?;
    // Shared within the host, as on a real machine: what a daemon unmounts is also unmounted in its child processes.
    mount(none, "/", none, MsFlags::MS_SHARED | MsFlags::MS_REC, none)
        .map_err(Error::system("share the host's mounts with its containers"))?;
    unmount_pinned_namespaces()?;
    mount(
        Some(MOUNT_SOURCE),
        "/run",
        Some("tmpfs"),
        MsFlags::MS_NOSUID | MsFlags::MS_NODEV,
        Some("mode=755"),
    )
    .map_err(Error::system("mount tmpfs on the host's /run"))?;
    // The daemons would take the dockerd of the machine for a stopped one of their host, and avoid its ports.
    if let Some(docker) = docker_host::DockerHost::installed() {
        mount(Some(MOUNT_SOURCE), &docker.network_directory(), Some("tmpfs"), MsFlags::MS_RDONLY, none)
            .map_err(Error::system("hide the networks of the machine's dockerd"))?;
    }
    // They would also take its files for those of their host, and give them to bind mounts.
    let docker_root = Path::new("/var/lib/docker");
    let is_used = host.private_dirs.iter().chain([&host.folder]).any(|dir| dir.starts_with(docker_root));
    if docker_root.is_dir() && !docker_root.is_symlink() && !is_used {
        mount(Some(MOUNT_SOURCE), docker_root, Some("tmpfs"), MsFlags::empty(), Some("mode=755"))
            .map_err(Error::system("hide the files of the machine's dockerd"))?;
    }
    for dir in &host.private_dirs {
        let source = host.backing_path(dir);
        mount(Some(&source), dir, none, MsFlags::MS_BIND, none).map_err(Error::system(format!(
            "bind {} to {}",
            source.display(),
            dir.display()
        )))?;
    }
    let names = host.folder.join("hosts");
    mount(Some(&names), "/etc/hosts", none, MsFlags::MS_BIND, none)
        .map_err(Error::system(format!("bind {} to /etc/hosts", names.display())))?;
    resolver.as_deref().map_or(Ok(()), resolv_conf::install)?;
    sethostname(&host.name).map_err(Error::system(format!("set the hostname {}", host.name)))
}

/// Unmounts the pinned namespaces of other hosts in the calling thread's mount namespace, which would keep them alive
/// after they are unpinned outside.
fn unmount_pinned_namespaces() -> Result<()> {
    for target in lab_mounts()?.iter().rev() {
        // It may have been unmounted with its directory.
        let _ = umount2(target, MntFlags::MNT_DETACH);
    }
    Ok(())
}

/// Returns the pinned namespaces and the other mounts of labs that the calling thread sees.
fn lab_mounts() -> Result<Vec<PathBuf>> {
    let path = Path::new("/proc/thread-self/mountinfo");
    let text = fs::read_to_string(path).map_err(Error::file("read", path))?;
    Ok(text.lines().filter_map(pinned_namespace_target).map(PathBuf::from).collect())
}

/// Returns the target of a line of `mountinfo` if it is a pinned namespace or a directory of pins.
fn pinned_namespace_target(line: &str) -> Option<String> {
    let (mount, file_system) = line.split_once(" - ")?;
    let target = mount.split(' ').nth(4)?;
    let mut fields = file_system.split(' ');
    let (kind, source) = (fields.next()?, fields.next()?);
    (kind == "nsfs" || source == MOUNT_SOURCE).then(|| unescape(target))
}

/// Decodes the octal escapes of whitespace and backslashes in `mountinfo`.
fn unescape(text: &str) -> String {
    text.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_mounts_are_distinguished_from_other_mounts() {
        let pin = "61 27 0:4 net:[4026532] /x\\040y/ns/m1.net rw shared:1 - nsfs nsfs rw";
        let dir = "60 27 0:9 / /x/ns rw - tmpfs drover-lab rw,size=1024k";
        let other = "59 27 0:9 / /dev/shm rw - tmpfs tmpfs rw";

        assert_eq!(pinned_namespace_target(pin), Some("/x y/ns/m1.net".to_owned()));
        assert_eq!(pinned_namespace_target(dir), Some("/x/ns".to_owned()));
        assert_eq!(pinned_namespace_target(other), None);
    }
}
