//! The shim as a process of the host: its binary, its signals and its CPU time.

use std::fs;
use std::time::{Duration, Instant};

use container::{Config, Containers, Resources, Spec};
use nix::sys::signal::{Signal, kill};
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::Pid;

use super::prestarted_shim::prestarted_shim;
use crate::host::{TestHost, config, wait_until};

pub fn shim_is_executed_from_a_read_only_mount(host: &TestHost) {
    host.run(&host.script("web", "sleep 1000"));
    let shim = host.shim_of("web");

    let mount = statvfs(format!("/proc/{shim}/exe").as_str()).unwrap();

    assert!(mount.flags().contains(FsFlags::ST_RDONLY));
    let name = |process: &str| fs::read_to_string(format!("/proc/{process}/comm")).unwrap();
    assert_eq!(name(&shim.to_string()), name("self"));
}

pub fn containers_start_after_the_binary_was_replaced(host: &TestHost) {
    let (binary, draft) = (host.dir.path().join("drover"), host.dir.path().join("drover.new"));
    let install = || {
        // Another process copies it: a child of this one could inherit a descriptor that keeps it from being executed.
        let mut copy = std::process::Command::new("cp");
        assert!(copy.arg(std::env::current_exe().unwrap()).arg(&draft).status().unwrap().success());
        fs::rename(&draft, &binary).unwrap();
    };
    install();
    let config = Config { shim: vec![binary.clone().into(), "shim".into()], ..config(host.dir.path()) };
    *host.containers.borrow_mut() = host.runtime.block_on(Containers::open(config)).unwrap();
    // Only the binary that this process runs is prestarted.
    fs::remove_file(&binary).unwrap();
    std::os::unix::fs::symlink(std::env::current_exe().unwrap(), &binary).unwrap();
    host.define(&Spec { init: true, ..host.script("web", "echo runs; sleep 1000") });
    let containers = host.handle();

    let shim = host.runtime.block_on(containers.with_prestarted_shim("web", async {
        let shim = prestarted_shim(host);
        install();
        containers.start("web").await.unwrap();
        shim
    }));
    host.wait_for_log("web", "runs");
    assert_eq!(host.shim_of("web"), shim);

    let output = |id: &str, init| host.output(&Spec { init, ..host.script(id, "echo runs") }).1;
    assert_eq!(output("before", true), "runs\n");

    install();
    assert_eq!(output("replaced", true), "runs\n");

    fs::remove_file(&binary).unwrap();
    assert_eq!(output("removed", false), "runs\n");
}

pub fn terminated_shim_stops_its_container_with_its_signal_and_timeout(host: &TestHost) {
    let script = "trap 'exit 5' USR1; echo ready; while :; do sleep 0.02; done";
    let stop_signal = Some("USR1".parse().unwrap());
    host.run(&Spec { stop_signal, stop_timeout_seconds: Some(-1), ..host.script("willing", script) });
    host.run(&Spec { stop_timeout_seconds: Some(0), ..host.script("deaf", script) });
    host.wait_for_log("willing", "ready");
    let shims = ["willing", "deaf"].map(|id| Pid::from_raw(host.shim_of(id)));
    host.runtime.block_on(host.handle().pause("willing")).unwrap();

    shims.into_iter().for_each(|shim| kill(shim, Signal::SIGTERM).unwrap());

    let exits = ["willing", "deaf"].map(|id| host.wait(id)).map(|exit| (exit.code, exit.error));
    assert_eq!(exits, [(5, None), (137, None)]);
}

pub fn cpu_limit_of_a_container_applies_to_its_logging(host: &TestHost) {
    let resources = Resources { nano_cpus: Some(200_000_000), ..Resources::default() };
    let start = Instant::now();
    host.run(&Spec { resources, ..host.script("loud", &format!("busybox yes {}", "x".repeat(100))) });
    let schedstat = format!("/proc/{}/schedstat", host.shim_of("loud"));
    let cpu_time = || {
        let text = fs::read_to_string(&schedstat).unwrap();
        Duration::from_nanos(text.split(' ').next().unwrap().parse().unwrap())
    };

    wait_until(|| cpu_time() > Duration::from_millis(300));

    // Load only lowers the share.
    assert!(cpu_time() < start.elapsed() * 2 / 5, "{:?} in {:?}", cpu_time(), start.elapsed());
}
