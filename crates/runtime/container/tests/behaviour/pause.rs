//! Pause and resume.

use std::time::Duration;

use container::{Error, Phase, Removal, Signal, Spec};

use crate::host::{TestHost, cgroups, wait_until};

/// Runs a container that prints dots, and returns a function that counts them.
fn start_counting(host: &TestHost, id: &str) -> impl Fn() -> usize {
    let script =
        "trap 'echo asked; exit 7' TERM; trap 'echo heard' USR1; while :; do echo .; sleep 0.01; done";
    host.run(&host.script(id, script));
    host.wait_for_log(id, ".");
    move || host.log_text(id).matches('.').count()
}

fn is_paused(host: &TestHost, id: &str) -> bool {
    matches!(host.handle().status(id).unwrap().phase, Phase::Paused(_))
}

pub fn paused_container_stops_and_continues(host: &TestHost) {
    let count = start_counting(host, "still");
    let containers = host.handle();

    host.runtime.block_on(containers.pause("still")).unwrap();

    assert!(is_paused(host, "still"));
    // The shim still records what the container wrote before.
    let mut before = count();
    wait_until(|| {
        std::thread::sleep(Duration::from_millis(100));
        std::mem::replace(&mut before, count()) == before
    });
    let result = host.runtime.block_on(containers.pause("still"));
    assert!(matches!(result, Err(Error::Paused { .. })), "{result:?}");
    let result = host.runtime.block_on(containers.start("still"));
    assert!(matches!(result, Err(Error::Paused { .. })), "{result:?}");

    host.runtime.block_on(containers.unpause("still")).unwrap();

    assert!(!is_paused(host, "still"));
    wait_until(|| count() > before);
    let result = host.runtime.block_on(containers.unpause("still"));
    assert!(matches!(result, Err(Error::NotPaused { .. })), "{result:?}");
}

pub fn pause_survives_a_restart_of_the_daemon(host: &TestHost) {
    drop(start_counting(host, "still"));
    host.runtime.block_on(host.handle().pause("still")).unwrap();

    host.reopen();

    assert!(is_paused(host, "still"));
    host.runtime.block_on(host.handle().unpause("still")).unwrap();
    assert!(!is_paused(host, "still"));
}

pub fn signals_are_delivered_when_the_container_is_unpaused(host: &TestHost) {
    drop(start_counting(host, "still"));
    let containers = host.handle();
    host.runtime.block_on(containers.pause("still")).unwrap();

    host.runtime.block_on(containers.signal("still", "USR1".parse().unwrap())).unwrap();

    assert!(is_paused(host, "still") && !host.log_text("still").contains("heard"));
    host.runtime.block_on(containers.unpause("still")).unwrap();
    host.wait_for_log("still", "heard");
}

pub fn paused_container_can_be_stopped_killed_and_removed(host: &TestHost) {
    let containers = host.handle();
    let start_paused = |id: &str| {
        drop(start_counting(host, id));
        host.runtime.block_on(containers.pause(id)).unwrap();
    };
    start_paused("asked");
    let exit = host.runtime.block_on(containers.stop("asked", None, Duration::from_secs(20))).unwrap();
    assert_eq!((exit.code, host.log_text("asked").contains("asked")), (7, true));

    start_paused("killed");
    host.runtime.block_on(containers.signal("killed", Signal::KILL)).unwrap();
    assert_eq!(host.wait("killed").code, 137);

    start_paused("removed");
    let result = host.runtime.block_on(containers.remove("removed", Removal::OnlyStopped));
    assert!(matches!(result, Err(Error::Running { .. })), "{result:?}");
    host.remove("removed");
}

pub fn only_running_containers_can_be_paused(host: &TestHost) {
    host.output(&host.script("over", "true"));

    let result = host.runtime.block_on(host.handle().pause("over"));

    assert!(matches!(result, Err(Error::NotRunning { .. })), "{result:?}");
}

pub fn killing_the_shim_kills_its_paused_container(host: &TestHost) {
    drop(start_counting(host, "still"));
    let shim = host.shim_of("still");
    host.runtime.block_on(host.handle().pause("still")).unwrap();

    nix::sys::signal::kill(nix::unistd::Pid::from_raw(shim), nix::sys::signal::SIGKILL).unwrap();

    assert_eq!(host.wait("still").code, 137);
    wait_until(|| cgroups(&format!("{}/still", host.cgroup_parent())).is_empty());
}

pub fn limits_can_be_changed_while_a_container_runs(host: &TestHost) {
    use container::Resources;

    let small = Resources { memory_bytes: Some(32 << 20), pids: Some(30), ..Resources::default() };
    let spec = Spec { resources: small.clone(), ..host.script("growing", "sleep 1000") };
    host.run(&spec);
    let containers = host.handle();
    let read = |name: &str| {
        let dirs = cgroups(&format!("{}/growing", host.cgroup_parent()));
        let found = dirs.iter().find_map(|dir| std::fs::read_to_string(dir.join(name)).ok());
        found.unwrap().trim().to_owned()
    };
    let update = |resources: Resources| host.runtime.block_on(containers.update("growing", resources));

    let large = Resources {
        memory_bytes: Some(256 << 20),
        nano_cpus: Some(250_000_000),
        cpu_shares: Some(77),
        ..Resources::default()
    };
    update(large.clone()).unwrap();
    assert_eq!(read("memory.limit_in_bytes"), (256 << 20).to_string());
    assert_eq!(read("memory.memsw.limit_in_bytes"), (512 << 20).to_string());
    assert_eq!(
        (read("pids.max").as_str(), read("cpu.cfs_quota_us").as_str(), read("cpu.shares").as_str()),
        ("max", "25000", "77")
    );

    update(small.clone()).unwrap();
    assert_eq!(read("memory.memsw.limit_in_bytes"), (64 << 20).to_string());
    assert_eq!((read("cpu.cfs_quota_us").as_str(), read("cpu.shares").as_str()), ("-1", "1024"));

    let impossible =
        Resources { cpuset_cpus: Some("4000".into()), memory_bytes: Some(48 << 20), ..Resources::default() };
    let error = update(impossible).unwrap_err().to_string();
    assert!(error.contains("cpuset.cpus"), "{error}");
    assert_eq!(read("memory.limit_in_bytes"), (32 << 20).to_string());

    host.reopen();
    assert_eq!(host.handle().spec("growing").unwrap().resources, small);
}
