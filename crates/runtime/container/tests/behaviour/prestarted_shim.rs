//! Shims that are executed before the start of their container.

use container::{Phase, Secrets};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;

use super::cleanup::shims;
use crate::host::{TestHost, cgroups, wait_until};

fn has_cgroups(host: &TestHost) -> bool {
    !cgroups(&format!("{}/web", host.cgroup_parent())).is_empty()
}

/// Waits until the prestarted shim has begun to create cgroups, and returns its PID.
pub(super) fn prestarted_shim(host: &TestHost) -> i32 {
    wait_until(|| has_cgroups(host));
    shims(host)[0]
}

pub fn prestarted_shim_runs_the_spec_that_is_written_after_its_execution(host: &TestHost) {
    host.define(&host.script("web", "echo old"));
    let (containers, spec) = (host.handle(), host.script("web", "echo new; sleep 1000"));

    let shim = host.runtime.block_on(containers.with_prestarted_shim("web", async {
        let shim = prestarted_shim(host);
        containers.start_with_secrets(spec, Secrets::default()).await.unwrap();
        shim
    }));

    host.wait_for_log("web", "new");
    assert_eq!(host.shim_of("web"), shim);
}

pub fn unused_prestarted_shim_leaves_nothing_behind(host: &TestHost) {
    host.define(&host.script("web", "true"));

    host.runtime.block_on(host.handle().with_prestarted_shim("web", async { prestarted_shim(host) }));

    assert!(shims(host).is_empty() && !has_cgroups(host));
    host.reopen();
    assert_eq!(host.handle().status("web").unwrap().phase, Phase::Created);
}

pub fn killed_prestarted_shim_is_replaced(host: &TestHost) {
    host.define(&host.script("web", "exit 3"));
    let containers = host.handle();

    host.runtime.block_on(containers.with_prestarted_shim("web", async {
        let shim = Pid::from_raw(prestarted_shim(host));
        kill(shim, Signal::SIGKILL).unwrap();
        waitid(Id::Pid(shim), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT).unwrap();
        containers.start("web").await.unwrap();
    }));

    assert_eq!(host.wait("web").code, 3);
}

pub fn prestarted_shim_cleans_up_when_its_daemon_is_gone(host: &TestHost) {
    host.define(&host.script("web", "true"));
    let containers = host.handle();

    host.runtime.block_on(async {
        tokio::select! {
            biased;
            () = containers.with_prestarted_shim("web", std::future::pending::<()>()) => {}
            _ = async { prestarted_shim(host) } => {}
        }
    });
    drop(containers);
    host.drop_handle();
    host.reopen();

    wait_until(|| shims(host).is_empty());
    assert!(!has_cgroups(host));
    assert_eq!(host.handle().status("web").unwrap().phase, Phase::Created);
}
