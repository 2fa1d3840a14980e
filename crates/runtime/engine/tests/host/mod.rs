//! The environment of a test: directories, a cgroup parent, and an image with busybox.

mod client;
mod names;
mod overlays;

use std::cell::{Ref, RefCell};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::{Duration, Instant};

use container::Containers;
use engine::{Config, Dependencies, DiskUsageQuery, Engine, RemoveOptions, StopOptions};
use engine_json::container::{CreateBody, Inspect};
use image::{ImageStore, ImportOptions};
use local_network::LocalNetworks;
use network::Network;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use volume::Volumes;

pub use client::{Client, texts};
use names::TestDns;
pub use overlays::FakeClusterNetworks;

pub type Test = harness::Test<TestHost>;

/// Much longer than any operation takes on a loaded machine.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);

const APPLETS: &[&str] = &[
    "sh", "cat", "echo", "sleep", "ls", "id", "grep", "touch", "true", "false", "head", "rm", "pwd", "env",
    "stty", "kill", "trap", "test", "mkdir", "dd", "tty",
];
/// An argument that marks the process inside the separate network namespace.
const IN_NAMESPACE: &str = "apart";

/// Runs the tests whose names contain one of the arguments, or all tests, and reports failures.
pub fn run(tests: &[Test]) -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if !args.iter().any(|arg| arg == IN_NAMESPACE) {
        let program = std::env::current_exe().unwrap();
        let status =
            Command::new("unshare").arg("--net").arg(program).arg(IN_NAMESPACE).args(args).status().unwrap();
        return if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
    let filters: Vec<String> = args.into_iter().filter(|arg| *arg != IN_NAMESPACE).collect();
    harness::run(tests, &filters, |test| {
        let host = TestHost::new();
        test(&host);
        host.close();
    })
}

/// The environment of one test. Dropping it removes everything.
pub struct TestHost {
    pub dir: tempfile::TempDir,
    daemon: RefCell<Option<TestDaemon>>,
}

/// The state of the daemon's process.
struct TestDaemon {
    runtime: Runtime,
    engine: Engine,
    parts: Dependencies,
    cluster: Arc<FakeClusterNetworks>,
}

impl TestHost {
    fn new() -> TestHost {
        let dir = tempfile::Builder::new().prefix("engine-").tempdir().unwrap();
        let daemon = TestDaemon::open(dir.path());
        let root = tar_of_busybox(dir.path());
        daemon.runtime.block_on(async {
            let file = tokio::fs::File::open(root).await.unwrap();
            let name = Some("busybox:latest".parse().unwrap());
            let import =
                ImportOptions { name, changes: vec!["CMD [\"sh\"]".to_owned()], ..ImportOptions::default() };
            daemon.parts.images.import(file, import).await.unwrap();
        });
        TestHost { dir, daemon: RefCell::new(Some(daemon)) }
    }

    /// Removes all containers and checks that no resources are left.
    fn close(self) {
        self.remove_all();
        self.assert_clean();
    }

    /// Simulates a crash of the daemon, and starts a new one.
    pub fn restart_daemon(&self) {
        self.kill_daemon();
        self.start_daemon();
    }

    /// Simulates a crash of the daemon.
    pub fn kill_daemon(&self) {
        let TestDaemon { runtime, engine, parts, cluster } = self.daemon.borrow_mut().take().unwrap();
        runtime.shutdown_timeout(TEST_TIMEOUT);
        drop((engine, parts, cluster));
    }

    /// Starts the daemon after it was killed.
    pub fn start_daemon(&self) {
        *self.daemon.borrow_mut() = Some(TestDaemon::open(self.dir.path()));
    }

    pub fn engine(&self) -> Engine {
        self.daemon().engine.clone()
    }

    pub fn dependencies(&self) -> Dependencies {
        self.daemon().parts.clone()
    }

    pub fn cluster(&self) -> Arc<FakeClusterNetworks> {
        self.daemon().cluster.clone()
    }

    /// Runs a future to completion, with a deadline.
    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        let daemon = self.daemon();
        daemon
            .runtime
            .block_on(async { tokio::time::timeout(TEST_TIMEOUT, future).await })
            .expect("it ends in time")
    }

    /// Runs a future in the background.
    pub fn spawn<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.daemon().runtime.spawn(future)
    }

    fn daemon(&self) -> Ref<'_, TestDaemon> {
        Ref::map(self.daemon.borrow(), |daemon| daemon.as_ref().expect("the daemon runs"))
    }

    /// Creates a container. The fields in `more` are merged into a default request.
    pub fn create(&self, name: &str, script: &str, more: Value) -> String {
        self.try_create(name, script, more).unwrap()
    }

    /// Makes a container if that is possible.
    pub fn try_create(&self, name: &str, script: &str, more: Value) -> Result<String, engine::Error> {
        let mut body = json!({
            "Image": "busybox",
            "Cmd": ["sh", "-c", script],
            "HostConfig": { "NetworkMode": "none" },
        });
        merge_json(&mut body, more);
        let body: CreateBody = engine_json::decode(body.to_string().as_bytes()).unwrap();
        Ok(self.block_on(self.engine().create(Some(name), body))?.id)
    }

    pub fn start(&self, name: &str) {
        self.block_on(self.engine().start(name)).unwrap();
    }

    /// Creates and starts a container.
    pub fn run(&self, name: &str, script: &str, more: Value) -> String {
        let id = self.create(name, script, more);
        self.start(name);
        id
    }

    pub fn stop(&self, name: &str) {
        let options = StopOptions { timeout: Some(0), ..StopOptions::default() };
        self.block_on(self.engine().stop(name, options)).unwrap();
    }

    pub fn inspect(&self, name: &str) -> Inspect {
        self.block_on(self.engine().inspect(name, DiskUsageQuery::Skip)).unwrap()
    }

    pub fn remove(&self, name: &str) {
        let options = RemoveOptions { force: true, volumes: true, link: false };
        self.block_on(self.engine().remove(name, options)).unwrap();
    }

    /// Attaches a client to a session.
    pub fn attach_client(&self, session: engine::Session) -> Client<'_> {
        Client::new(self, session)
    }

    /// Returns the complete log of a container.
    pub fn logs(&self, name: &str) -> String {
        let options = engine::LogsOptions { stdout: true, stderr: true, ..engine::LogsOptions::default() };
        let mut bytes = Vec::new();
        let is_raw = self.block_on(async {
            let mut logs = self.engine().logs(name, &options).unwrap();
            while let Some(chunk) = logs.next().await {
                bytes.extend(chunk);
            }
            logs.is_raw()
        });
        if is_raw { String::from_utf8(bytes).unwrap() } else { client::texts(&bytes) }
    }

    /// Waits for a condition, with a deadline.
    pub fn wait_until(&self, condition: &str, mut is_met: impl FnMut() -> bool) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        while !is_met() {
            assert!(Instant::now() < deadline, "it did not come true in {TEST_TIMEOUT:?}: {condition}");
            self.sleep(5);
        }
    }

    /// Sleeps while the daemon continues to work.
    pub fn sleep(&self, ms: u64) {
        self.block_on(async { tokio::time::sleep(Duration::from_millis(ms)).await });
    }

    fn remove_all(&self) {
        for container in self.block_on(self.engine().list(DiskUsageQuery::Skip)) {
            let options = RemoveOptions { force: true, volumes: true, link: false };
            // Containers with `AutoRemove` may already be gone.
            let _ = self.block_on(self.engine().remove(&container.id, options));
        }
    }

    /// Asserts that no resources of this test's containers are left.
    fn assert_clean(&self) {
        let dir = self.dir.path().to_str().unwrap().to_owned();
        let count_entries = |name: &str| fs::read_dir(self.dir.path().join(name)).unwrap().count();
        self.wait_until("no file of a container is left", || {
            count_entries("containers") == 0 && count_entries("run") == 0
        });
        // Containers with `AutoRemove` are removed in the background, and their record last.
        self.wait_until("no record is left", || count_entries("records") == 0);
        assert!(self.dependencies().network.attached().is_empty(), "a network namespace is left");
        assert!(!fs::read_to_string("/proc/self/mountinfo").unwrap().contains(&dir), "a mount is left");
        for group in cgroups(&cgroup_parent(self.dir.path())) {
            let children = fs::read_dir(&group).unwrap().flatten().filter(|e| e.path().is_dir()).count();
            assert_eq!(children, 0, "a cgroup is left in {}", group.display());
        }
    }
}

impl Drop for TestHost {
    fn drop(&mut self) {
        // Also after a failed test: a running container would disturb the others.
        if self.daemon.borrow().is_none() {
            self.start_daemon();
        }
        let _ = catch_unwind(AssertUnwindSafe(|| self.remove_all()));
        let network = self.dependencies().network;
        let _ = self.block_on(network.destroy());
        for group in cgroups(&cgroup_parent(self.dir.path())) {
            let _ = fs::remove_dir(group);
        }
    }
}

impl TestDaemon {
    fn open(dir: &Path) -> TestDaemon {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let (parts, engine, cluster) = runtime.block_on(async {
            let config = container::Config {
                root: dir.join("containers"),
                run: dir.join("run"),
                shim: vec!["/proc/self/exe".into(), "shim".into()],
                cgroup_parent: cgroup_parent(dir),
            };
            let images = image::Config { root: dir.join("images"), ..image::Config::default() };
            let network = Network::open(network::Config::new(dir.join("network"), None)).unwrap();
            let local_networks = LocalNetworks::open(dir.join("networks"), network.clone()).await.unwrap();
            let cluster = Arc::new(FakeClusterNetworks::new(network.clone()));
            let parts = Dependencies {
                containers: Containers::open(config).await.unwrap(),
                images: ImageStore::open(images).await.unwrap(),
                volumes: Volumes::open(&dir.join("volumes")).unwrap(),
                dns: Arc::new(TestDns::new(network.clone())),
                cluster_networks: cluster.clone(),
                network,
                local_networks,
            };
            let engine =
                Engine::open(Config { root: dir.join("records"), ..Config::default() }, parts.clone())
                    .await
                    .unwrap();
            for (id, attached) in parts.network.attached() {
                if let Some(resolver) = attached.resolver {
                    parts.dns.serve_container(&id, resolver.servers).await.unwrap();
                }
            }
            (parts, engine, cluster)
        });
        TestDaemon { runtime, engine, parts, cluster }
    }
}

fn merge_json(base: &mut Value, overlay: Value) {
    match (base, overlay) {
        (Value::Object(base), Value::Object(overlay)) => {
            for (key, value) in overlay {
                merge_json(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (base, overlay) => *base = overlay,
    }
}

fn tar_of_busybox(dir: &Path) -> PathBuf {
    let root = dir.join("root");
    for name in ["bin", "etc", "tmp", "srv", "store"] {
        fs::create_dir_all(root.join(name)).unwrap();
    }
    fs::copy(harness::program_path("busybox"), root.join("bin/busybox")).unwrap();
    for applet in APPLETS {
        symlink("busybox", root.join("bin").join(applet)).unwrap();
    }
    fs::write(root.join("etc/passwd"), "root:x:0:0::/root:/bin/sh\nweb:x:33:34::/srv:/bin/sh\n").unwrap();
    fs::write(root.join("etc/group"), "root:x:0:\nweb:x:34:\n").unwrap();
    fs::write(root.join("store/seed"), "seed\n").unwrap();
    fs::set_permissions(root.join("store"), fs::Permissions::from_mode(0o750)).unwrap();
    chown(root.join("store"), Some(33), Some(34)).unwrap();
    let archive = dir.join("root.tar");
    let status = Command::new("tar").arg("-cf").arg(&archive).arg("-C").arg(&root).arg(".").status();
    assert!(status.unwrap().success());
    archive
}

fn cgroup_parent(dir: &Path) -> String {
    format!("drover-test-{}", dir.file_name().unwrap().to_str().unwrap())
}

/// Returns the directories of a cgroup in all hierarchies.
pub fn cgroups(path: &str) -> Vec<PathBuf> {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    let mounts = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let dirs = mounts.filter(|row| row[2].starts_with("cgroup")).map(|row| Path::new(row[1]).join(path));
    dirs.filter(|dir| dir.exists()).collect()
}
