//! Containers on hosts with only one cgroup version, which a mount namespace simulates.
//!
//! While version 1 is mounted, version 2 has no controllers, so version 2 is tested without them.

use std::ffi::OsString;
use std::fs;
use std::process::{Command, ExitCode};

use nix::mount::{MntFlags, MsFlags, mount, umount2};

use super::{cleanup, isolation, lifecycle, log, namespaces, pause, security, stats};
use crate::host::{Test, TestHost, cgroups, run, tests, unshare_mounts, wait_until};

const ROOT: &str = "/sys/fs/cgroup";

/// Tests that need no controllers.
const OF_VERSION_2: &[Test] = tests![
    log::program_runs_and_its_output_is_logged,
    lifecycle::exit_code_and_signals_are_reported,
    lifecycle::killing_the_shim_kills_its_container,
    lifecycle::container_outlives_its_handle,
    isolation::privileged_container_has_all_capabilities,
    isolation::devices_are_limited,
    security::only_requested_devices_are_available,
    namespaces::cgroup_namespace_can_be_configured,
    pause::paused_container_stops_and_continues,
    pause::pause_survives_a_restart_of_the_daemon,
    pause::paused_container_can_be_stopped_killed_and_removed,
    stats::processes_are_listed_with_the_pids_of_the_host,
    self::stats_agree_with_the_cgroup,
    self::own_cgroup_is_read_only_and_the_root_of_its_namespace,
    self::privileged_container_nests_cgroups_in_its_own_and_leaves_none,
    self::limit_without_its_controller_is_refused,
    cleanup::two_hundred_containers_leave_nothing_behind,
];

/// Tests for hosts with version 1 only.
const OF_VERSION_1: &[Test] = tests![
    log::program_runs_and_its_output_is_logged,
    isolation::limits_are_set_in_the_cgroup,
    isolation::devices_are_limited,
    isolation::out_of_memory_is_reported,
    security::only_requested_devices_are_available,
    pause::paused_container_stops_and_continues,
    pause::pause_survives_a_restart_of_the_daemon,
    pause::paused_container_can_be_stopped_killed_and_removed,
    pause::killing_the_shim_kills_its_paused_container,
    pause::limits_can_be_changed_while_a_container_runs,
    stats::stats_agree_with_the_cgroup,
];

/// Runs this binary again for each simulated host.
pub fn containers_work_with_either_cgroup_version(_: &TestHost) {
    for version in ["unified", "legacy"] {
        let status = Command::new(std::env::current_exe().unwrap()).arg(version).status().unwrap();
        assert!(status.success(), "{version}");
    }
}

/// Unmounts the version 1 hierarchies and runs the tests.
pub fn version_2(filters: impl Iterator<Item = OsString>) -> ExitCode {
    unshare_mounts();
    umount2(ROOT, MntFlags::MNT_DETACH).unwrap();
    mount(Some("cgroup2"), ROOT, Some("cgroup2"), MsFlags::empty(), None::<&str>).unwrap();
    run(OF_VERSION_2, filters)
}

/// Unmounts the version 2 hierarchy and runs the tests.
pub fn version_1(filters: impl Iterator<Item = OsString>) -> ExitCode {
    unshare_mounts();
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    for row in
        mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>()).filter(|row| row[2] == "cgroup2")
    {
        umount2(row[1], MntFlags::MNT_DETACH).unwrap();
    }
    run(OF_VERSION_1, filters)
}

fn stats_agree_with_the_cgroup(host: &TestHost) {
    host.run(&host.script("busy", "sleep 1000 & while :; do :; done"));
    let dirs = cgroups(&format!("{}/busy", host.cgroup_parent()));
    let [dir] = dirs.as_slice() else { panic!("{dirs:?}") };
    let read_usage_ns = || {
        let text = fs::read_to_string(dir.join("cpu.stat")).unwrap();
        let us =
            text.lines().find_map(|line| line.strip_prefix("usage_usec ")).unwrap().parse::<u64>().unwrap();
        us * 1_000
    };
    let stats = || host.runtime.block_on(host.handle().stats("busy")).unwrap();
    wait_until(|| stats().pids.current == 2 && stats().cpu.total_ns > 0);

    let before = read_usage_ns();
    let measured = stats();
    let after = read_usage_ns();

    assert!((before..=after).contains(&measured.cpu.total_ns), "{before} {} {after}", measured.cpu.total_ns);
    assert!(measured.cpu.per_cpu_ns.is_empty() && measured.cpu.online_cpus > 0);
}

fn own_cgroup_is_read_only_and_the_root_of_its_namespace(host: &TestHost) {
    let script = "cat /proc/self/cgroup; test -e /sys/fs/cgroup/cgroup.events && echo own; touch /sys/fs/cgroup/x; echo 0 > /sys/fs/cgroup/cgroup.procs";

    let (_, output) = host.output(&host.script("top", script));

    assert!(output.contains("\n0::/\nown\n"), "{output}");
    assert_eq!(output.matches("Read-only file system").count(), 2, "{output}");
}

fn privileged_container_nests_cgroups_in_its_own_and_leaves_none(host: &TestHost) {
    let script = "cd /sys/fs/cgroup; busybox mkdir -p a/b; echo $$ > a/b/cgroup.procs; grep ^0: /proc/1/cgroup; sleep 1000";
    host.run(&container::Spec { privileged: true, ..host.script("nest", script) });
    host.wait_for_log("nest", "0::/a/b\n");
    assert_eq!(cgroups(&format!("{}/nest/a/b", host.cgroup_parent())).len(), 1);

    host.remove("nest");

    host.assert_clean();
}

fn limit_without_its_controller_is_refused(host: &TestHost) {
    let resources = container::Resources { memory_bytes: Some(64 << 20), ..container::Resources::default() };
    let spec = container::Spec { resources, ..host.script("limited", "true") };

    let error = host.runtime.block_on(host.handle().create(&spec)).unwrap_err().to_string();

    assert!(error.contains("memory.max"), "{error}");
    host.assert_clean();
}
