//! Cleanup after every kind of exit.

use std::fs;
use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use container::{Containers, Error, Phase, Removal};
use nix::sys::signal::{Signal as Kernel, kill};
use nix::unistd::Pid;
use tokio::task::JoinSet;

use crate::host::{TEST_TIMEOUT, TestHost, cgroups, config, wait_until};

const MANY: usize = 200;
const AT_ONCE: usize = 20;

fn mounts() -> usize {
    fs::read_to_string("/proc/self/mountinfo").unwrap().lines().count()
}

fn descriptors() -> usize {
    fs::read_dir("/proc/self/fd").unwrap().count()
}

async fn run_and_remove(containers: Containers, spec: container::Spec) -> Result<(), Error> {
    containers.create(&spec).await?;
    containers.start(&spec.id).await?;
    containers.wait(&spec.id).await?;
    containers.remove(&spec.id, Removal::OnlyStopped).await
}

pub fn two_hundred_containers_leave_nothing_behind(host: &TestHost) {
    let containers = host.handle();
    // The first container opens the mount of the shims' binary, which stays open.
    host.runtime.block_on(run_and_remove(containers.clone(), host.script("first", "true"))).unwrap();
    let (mounts_before, descriptors_before) = (mounts(), descriptors());

    host.runtime.block_on(async {
        for batch in 0..MANY / AT_ONCE {
            let mut tasks = JoinSet::new();
            for number in 0..AT_ONCE {
                let spec = host.script(&format!("c{batch}-{number}"), "echo x > /x");
                tasks.spawn(run_and_remove(containers.clone(), spec));
            }
            tasks.join_all().await.into_iter().for_each(Result::unwrap);
        }
    });

    assert!(containers.list().is_empty());
    host.assert_clean();
    wait_until(|| mounts() <= mounts_before);
    wait_until(|| descriptors() <= descriptors_before);
}

pub fn process_that_joined_the_cgroups_ends_with_the_container(host: &TestHost) {
    host.run(&host.script("joined", "sleep 1000"));
    let mut joined = Command::new("sleep").arg("1000").spawn().unwrap();
    for cgroup in cgroups(&format!("{}/joined", host.cgroup_parent())) {
        fs::write(cgroup.join("cgroup.procs"), joined.id().to_string()).unwrap();
    }

    host.runtime.block_on(host.handle().stop("joined", None, Duration::ZERO)).unwrap();
    host.remove("joined");

    wait_until(|| joined.try_wait().unwrap().is_some());
    host.assert_clean();
}

/// Returns the PIDs of all shims of this test, found by their command line.
pub fn shims(host: &TestHost) -> Vec<i32> {
    let dir = host.dir.path().join("root");
    let is_shim = |pid: &i32| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let parts: Vec<String> =
            line.split(|byte| *byte == 0).map(|part| String::from_utf8_lossy(part).into_owned()).collect();
        parts.get(1).is_some_and(|word| word == "shim")
            && parts.iter().any(|part| part.starts_with(dir.to_str().unwrap()))
    };
    let pids = fs::read_dir("/proc").unwrap().flatten().filter_map(|e| e.file_name().to_str()?.parse().ok());
    pids.filter(is_shim).collect()
}

pub fn shim_killed_at_any_moment_of_a_start_leaves_nothing_behind(host: &TestHost) {
    let containers = host.handle();
    for delay in (0..24).map(|step| Duration::from_millis(step / 2)) {
        let spec = host.script("victim", "sleep 1000");
        let handle = containers.clone();
        let starting = host.runtime.spawn(async move {
            handle.create(&spec).await?;
            handle.start("victim").await.map(drop)
        });
        let deadline = std::time::Instant::now() + TEST_TIMEOUT;
        while shims(host).is_empty() && !starting.is_finished() && std::time::Instant::now() < deadline {}
        std::thread::sleep(delay);
        // Forks of the shim have the same command line, and are killed too.
        for shim in shims(host) {
            let _ = kill(Pid::from_raw(shim), Kernel::SIGKILL);
        }
        let _ = host
            .runtime
            .block_on(async { tokio::time::timeout(TEST_TIMEOUT, starting).await })
            .expect("it ends")
            .unwrap();

        host.reopen();

        if host.handle().status("victim").is_ok() {
            host.remove("victim");
        }
        host.assert_clean();
    }
}

/// Runs containers one after another until the test kills this process.
pub fn daemon(dir: &std::path::Path) -> std::process::ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let layer = dir.join("layer");
    let result: Result<(), Error> = runtime.block_on(async {
        let containers = Containers::open(config(dir)).await?;
        for round in 0.. {
            let args = ["sh", "-c", "sleep 0.02"].map(String::from).to_vec();
            let spec = container::Spec {
                id: format!("r{round}"),
                args,
                layers: vec![layer.clone()],
                ..container::Spec::default()
            };
            containers.create(&spec).await?;
            // The parent reads only the first line.
            let _ = writeln!(std::io::stdout(), "created");
            containers.start(&spec.id).await?;
            containers.pause(&spec.id).await?;
            containers.unpause(&spec.id).await?;
            containers.with_rootfs(&spec.id, |_| ()).await?;
            containers.wait(&spec.id).await?;
            containers.with_rootfs(&spec.id, |_| ()).await?;
            containers.remove(&spec.id, Removal::OnlyStopped).await?;
        }
        Ok(())
    });
    eprintln!("the daemon of the test ended: {result:?}");
    std::process::ExitCode::FAILURE
}

pub fn state_of_a_daemon_killed_at_any_moment_is_recovered_or_removed(host: &TestHost) {
    use std::io::{BufRead, BufReader};

    for delay in (0..25).map(|step| Duration::from_millis(step * 4)) {
        let program = std::env::current_exe().unwrap();
        let mut child: Child =
            Command::new(program).arg("daemon").arg(host.dir.path()).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        std::thread::sleep(delay);
        child.kill().unwrap();
        child.wait().unwrap();

        host.reopen();

        for status in host.handle().list() {
            let is_known = matches!(
                status.phase,
                Phase::Created | Phase::Running(_) | Phase::Paused(_) | Phase::Exited(_)
            );
            assert!(is_known, "{status:?}");
            if let Phase::Paused(_) = status.phase {
                host.runtime.block_on(host.handle().unpause(&status.id)).unwrap();
            }
            if !matches!(status.phase, Phase::Created) {
                assert_eq!(host.wait(&status.id).code, 0, "{}", status.id);
            }
            host.remove(&status.id);
        }
        host.assert_clean();
    }
}

pub fn unfinished_container_of_a_killed_daemon_is_not_recovered(host: &TestHost) {
    for _ in 0..25 {
        let program = std::env::current_exe().unwrap();
        let mut child: Child =
            Command::new(program).arg("daemon").arg(host.dir.path()).stdout(Stdio::null()).spawn().unwrap();
        let deadline = std::time::Instant::now() + TEST_TIMEOUT;
        while shims(host).is_empty() && std::time::Instant::now() < deadline {}
        child.kill().unwrap();
        child.wait().unwrap();

        host.reopen();

        for status in host.handle().list() {
            let paths = shim::paths::ContainerPaths {
                dir: host.dir.path().join("root").join(&status.id),
                socket: std::path::PathBuf::new(),
            };
            assert!(!matches!(paths.progress().unwrap(), shim::paths::Progress::Unfinished), "{status:?}");
            host.remove(&status.id);
        }
        host.assert_clean();
    }
}
