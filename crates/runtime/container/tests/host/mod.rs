//! The environment of a test: directories, a parent cgroup, and a layer with busybox.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use container::{
    Config, Containers, Error, Exit, LogLine, LogQuery, Mount, MountKind, Phase, Process, Removal, Spec,
    Streams,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

pub type Test = harness::Test<TestHost>;

/// Creates a list of tests from their paths.
macro_rules! tests {
    ($($module:ident::$name:ident),* $(,)?) => { &[$((stringify!($name), $module::$name)),*] };
}
pub(crate) use tests;

/// Longer than any operation takes on a loaded machine.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(30);

const APPLETS: &[&str] = &[
    "sh", "cat", "echo", "sleep", "ls", "id", "grep", "touch", "true", "head", "dd", "stat", "stty",
    "readlink", "unshare",
];
/// The name prefix of files on which a network namespace is mounted.
const NETWORK: &str = "net-";

/// Runs the tests whose names contain one of the arguments, or all tests.
pub fn run(tests: &[Test], filters: impl Iterator<Item = OsString>) -> ExitCode {
    if !nix::unistd::geteuid().is_root() {
        eprintln!("these tests make containers: run them as root");
        return ExitCode::FAILURE;
    }
    unshare_mounts();
    let filters: Vec<String> = filters.filter_map(|arg| arg.into_string().ok()).collect();
    harness::run(tests, &filters, |test| {
        let host = TestHost::new();
        test(&host);
        host.close();
    })
}

/// Unshares the mount namespace, so that mounts of other processes do not appear in the mount table.
pub fn unshare_mounts() {
    use nix::mount::{MsFlags, mount};
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS).unwrap();
    let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    mount(None::<&str>, "/", None::<&str>, private, None::<&str>).unwrap();
}

/// The mounts of this process at one time.
pub struct MountTable(String);

impl MountTable {
    pub fn read() -> Self {
        Self(fs::read_to_string("/proc/self/mountinfo").unwrap())
    }

    /// Inherited mounts may be gone, since the kernel detaches them when another test deletes their mount points.
    pub fn assert_nothing_added(&self) {
        for mount in Self::read().0.lines() {
            assert!(self.0.lines().any(|known| known == mount), "a mount was added: {mount}");
        }
    }
}

/// The environment of a test, which is cleaned up when dropped.
pub struct TestHost {
    pub dir: tempfile::TempDir,
    pub runtime: tokio::runtime::Runtime,
    pub containers: std::cell::RefCell<Containers>,
}

impl TestHost {
    fn new() -> TestHost {
        let dir = tempfile::Builder::new().prefix("container-").tempdir().unwrap();
        make_layer(&dir.path().join("layer"));
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let containers = runtime.block_on(Containers::open(config(dir.path()))).unwrap().into();
        TestHost { dir, runtime, containers }
    }

    /// Removes all containers and asserts that nothing is left.
    fn close(self) {
        for status in self.handle().list() {
            self.remove(&status.id);
        }
        self.leave_networks();
        self.assert_clean();
    }

    pub fn handle(&self) -> Containers {
        self.containers.borrow().clone()
    }

    /// Drops the handle with its tasks, as if the daemon was killed.
    pub fn drop_handle(&self) {
        let empty_dir = tempfile::tempdir().unwrap();
        *self.containers.borrow_mut() =
            self.runtime.block_on(Containers::open(config(empty_dir.path()))).unwrap();
    }

    /// Replaces the handle, as if the daemon was restarted.
    pub fn reopen(&self) {
        let containers = self.runtime.block_on(Containers::open(config(self.dir.path()))).unwrap();
        *self.containers.borrow_mut() = containers;
    }

    pub fn layer(&self) -> PathBuf {
        self.dir.path().join("layer")
    }

    /// Returns a spec for a shell script with standard error redirected to standard output, which keeps their order.
    pub fn script(&self, id: &str, script: &str) -> Spec {
        self.shell(id, &format!("exec 2>&1; {script}"))
    }

    /// Returns a spec for a shell script.
    pub fn shell(&self, id: &str, script: &str) -> Spec {
        Spec {
            id: id.into(),
            args: ["sh", "-c", script].map(String::from).to_vec(),
            hostname: "box".into(),
            layers: vec![self.layer()],
            ..Spec::default()
        }
    }

    pub fn run(&self, spec: &Spec) {
        let containers = self.handle();
        self.runtime.block_on(async {
            containers.create(spec).await.unwrap();
            containers.start(&spec.id).await.unwrap();
        });
    }

    pub fn define(&self, spec: &Spec) {
        self.runtime.block_on(self.handle().define(spec)).unwrap();
    }

    pub fn start(&self, id: &str) {
        self.runtime.block_on(self.handle().start(id)).unwrap();
    }

    pub fn wait(&self, id: &str) -> Exit {
        let containers = self.handle();
        self.runtime
            .block_on(async { tokio::time::timeout(TEST_TIMEOUT, containers.wait(id)).await })
            .expect("the container ends in time")
            .unwrap()
    }

    pub fn remove(&self, id: &str) {
        let containers = self.handle();
        self.runtime.block_on(containers.remove(id, Removal::Forced)).unwrap();
    }

    /// Runs a container until it exits; returns its exit status and log.
    pub fn output(&self, spec: &Spec) -> (Exit, String) {
        self.run(spec);
        let exit = self.wait(&spec.id);
        (exit, self.log_text(&spec.id))
    }

    pub fn log_text(&self, id: &str) -> String {
        self.lines(id, LogQuery::default()).into_iter().map(|line| line.line).collect()
    }

    pub fn lines(&self, id: &str, query: LogQuery) -> Vec<LogLine> {
        let containers = self.handle();
        self.runtime.block_on(async {
            let mut log = containers.logs(id, query).unwrap();
            let mut lines = Vec::new();
            while let Some(line) =
                tokio::time::timeout(TEST_TIMEOUT, log.recv()).await.expect("the log ends in time")
            {
                lines.push(line);
            }
            lines
        })
    }

    pub fn pid(&self, id: &str) -> i32 {
        match self.handle().status(id).unwrap().phase {
            Phase::Running(started) => started.pid,
            other => panic!("{id} does not run: {other:?}"),
        }
    }

    /// Starts an exec process.
    pub fn exec(&self, id: &str, exec: &str, process: &Process) -> Result<UnixStream, Error> {
        let containers = self.handle();
        self.runtime
            .block_on(async { timeout(TEST_TIMEOUT, containers.exec(id, exec, process)).await })
            .unwrap()
    }

    /// Waits until an exec process has exited.
    pub fn exec_wait(&self, id: &str, exec: &str) -> i32 {
        let containers = self.handle();
        self.runtime
            .block_on(async { timeout(TEST_TIMEOUT, containers.exec_wait(id, exec)).await })
            .expect("the process ends in time")
            .unwrap()
    }

    /// Runs an exec process until it exits; returns its exit code and output.
    pub fn exec_output(&self, id: &str, exec: &str, process: &Process) -> (i32, String) {
        let mut stream = self.exec(id, exec, process).unwrap();
        let output = self.read(&mut stream);
        (self.exec_wait(id, exec), text_of(&output))
    }

    /// Attaches to the standard streams of a container.
    pub fn attach(&self, id: &str) -> UnixStream {
        let containers = self.handle();
        self.runtime.block_on(containers.attach(id, Streams::ALL)).unwrap()
    }

    pub fn write(&self, stream: &mut UnixStream, text: &str) {
        self.runtime.block_on(stream.write_all(text.as_bytes())).unwrap();
    }

    /// Shuts down the write side (half-close).
    pub fn end_input(&self, stream: &mut UnixStream) {
        self.runtime.block_on(stream.shutdown()).unwrap();
    }

    /// Reads a stream to its end.
    pub fn read(&self, stream: &mut UnixStream) -> Vec<u8> {
        let mut bytes = Vec::new();
        let read =
            self.runtime.block_on(async { timeout(TEST_TIMEOUT, stream.read_to_end(&mut bytes)).await });
        read.expect("the stream ends in time").unwrap();
        bytes
    }

    /// Reads a stream until it contains a text.
    pub fn read_until(&self, stream: &mut UnixStream, expected: &str) -> String {
        let mut bytes = Vec::new();
        let read = self.runtime.block_on(async {
            timeout(TEST_TIMEOUT, async {
                while !String::from_utf8_lossy(&bytes).contains(expected) {
                    assert_ne!(
                        stream.read_buf(&mut bytes).await.unwrap(),
                        0,
                        "the stream ended without {expected:?}"
                    );
                }
            })
            .await
        });
        let received = String::from_utf8_lossy(&bytes).into_owned();
        assert!(read.is_ok(), "{expected:?} did not come, but {received:?}");
        received
    }

    /// Waits until the log contains a text.
    pub fn wait_for_log(&self, id: &str, text: &str) {
        wait_until(|| self.log_text(id).contains(text));
    }

    pub fn shim_of(&self, id: &str) -> i32 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid(id))).unwrap();
        status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap().trim().parse().unwrap()
    }

    /// Creates a network namespace for the duration of the test.
    pub fn network(&self, name: &str) -> PathBuf {
        let path = self.dir.path().join(format!("{NETWORK}{name}"));
        fs::write(&path, "").unwrap();
        // The thread enters the new namespace, so that this process stays in its own.
        let mount_path = path.clone();
        std::thread::spawn(move || {
            use nix::mount::{MsFlags, mount};
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
            let namespace = format!("/proc/self/task/{}/ns/net", nix::unistd::gettid());
            mount(Some(namespace.as_str()), &mount_path, None::<&str>, MsFlags::MS_BIND, None::<&str>)
                .unwrap();
        })
        .join()
        .unwrap();
        path
    }

    fn leave_networks(&self) {
        for entry in fs::read_dir(self.dir.path()).unwrap().flatten() {
            if entry.file_name().to_str().is_some_and(|name| name.starts_with(NETWORK)) {
                let _ = nix::mount::umount2(&entry.path(), nix::mount::MntFlags::MNT_DETACH);
            }
        }
    }

    pub fn cgroup_parent(&self) -> String {
        cgroup_parent(self.dir.path())
    }

    /// Asserts that no files, mounts, cgroups or processes of the test's containers are left.
    pub fn assert_clean(&self) {
        let dir = self.dir.path().to_str().unwrap();
        let count_entries = |name: &str| fs::read_dir(self.dir.path().join(name)).unwrap().count();
        wait_until(|| count_entries("root") == 0 && count_entries("run") == 0);
        assert!(!fs::read_to_string("/proc/self/mountinfo").unwrap().contains(dir), "a mount is left");
        for group in cgroups(&self.cgroup_parent()) {
            let children = fs::read_dir(&group).unwrap().flatten().filter(|e| e.path().is_dir()).count();
            assert_eq!(children, 0, "a cgroup is left in {}", group.display());
        }
        wait_until(|| count_processes_with(dir) == 0);
    }
}

impl Drop for TestHost {
    fn drop(&mut self) {
        // Containers of a failed test would disturb the others.
        for status in self.handle().list() {
            let containers = self.handle();
            let _ = self.runtime.block_on(containers.remove(&status.id, Removal::Forced));
        }
        self.leave_networks();
        for group in cgroups(&self.cgroup_parent()) {
            let _ = fs::remove_dir(group);
        }
    }
}

pub fn config(dir: &Path) -> Config {
    Config {
        root: dir.join("root"),
        run: dir.join("run"),
        // The path of the binary is used, since `/proc/self/exe` refers to a mount namespace that this process has
        // left.
        shim: vec![std::env::current_exe().unwrap().into(), "shim".into()],
        cgroup_parent: cgroup_parent(dir),
    }
}

fn cgroup_parent(dir: &Path) -> String {
    format!("drover-test-{}", dir.file_name().unwrap().to_str().unwrap())
}

/// Returns the directories of a cgroup path in all hierarchies.
pub fn cgroups(path: &str) -> Vec<PathBuf> {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    let mounts = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let dirs = mounts.filter(|row| row[2].starts_with("cgroup")).map(|row| Path::new(row[1]).join(path));
    dirs.filter(|dir| dir.exists()).collect()
}

/// Splits output into Docker's frames: the number of the stream and the text.
pub fn frames(bytes: &[u8]) -> Vec<(u8, String)> {
    let (mut rest, mut frames_read) = (bytes, Vec::new());
    while let [kind, 0, 0, 0, a, b, c, d, after @ ..] = rest {
        let (text, next) = after.split_at(u32::from_be_bytes([*a, *b, *c, *d]) as usize);
        frames_read.push((*kind, String::from_utf8(text.to_vec()).unwrap()));
        rest = next;
    }
    assert!(rest.is_empty(), "a frame is not whole: {rest:?}");
    frames_read
}

/// Returns the text of all frames.
pub fn text_of(bytes: &[u8]) -> String {
    frames(bytes).into_iter().map(|(_, text)| text).collect()
}

/// Returns bind mounts of the host's libraries, since this binary is linked dynamically.
pub fn host_libraries() -> Vec<Mount> {
    let dirs = ["/lib", "/lib64", "/usr/lib"].into_iter().filter(|dir| Path::new(dir).exists());
    let mount = |dir: &str| Mount { target: dir.into(), kind: MountKind::bind(dir), read_only: true };
    dirs.map(mount).collect()
}

/// Waits until a condition is true; panics after the deadline.
pub fn wait_until(mut is_met: impl FnMut() -> bool) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !is_met() {
        assert!(Instant::now() < deadline, "it did not come true in {TEST_TIMEOUT:?}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

pub fn count_processes_with(text: &str) -> usize {
    let own_pid = std::process::id().to_string();
    fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter(|entry| entry.file_name().to_str() != Some(&own_pid))
        .filter_map(|entry| fs::read(entry.path().join("cmdline")).ok())
        .filter(|cmdline| String::from_utf8_lossy(cmdline).contains(text))
        .count()
}

fn make_layer(layer: &Path) {
    for dir in ["bin", "etc", "tmp", "secret"] {
        fs::create_dir_all(layer.join(dir)).unwrap();
    }
    fs::copy(harness::program_path("busybox"), layer.join("bin/busybox")).unwrap();
    for applet in APPLETS {
        symlink("busybox", layer.join("bin").join(applet)).unwrap();
    }
    fs::write(layer.join("bin/broken"), "no program at all").unwrap();
    fs::set_permissions(layer.join("bin/broken"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(layer.join("etc/passwd"), "root:x:0:0::/root:/bin/sh\nweb:x:33:34::/srv:/bin/sh\n").unwrap();
    fs::write(layer.join("etc/group"), "root:x:0:\nweb:x:34:\nlogs:x:44:web\n").unwrap();
}
