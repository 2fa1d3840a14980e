//! Failure detection when a quorum returns after all sessions have ended.

use std::time::{Duration, Instant};

use crate::support::{Lab, Service, eventually};

/// Long enough for agents to lose their sessions and reach their longest backoff.
const OUTAGE: Duration = Duration::from_secs(25);
/// The time that each node then has to reconnect, with three managers.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(15);

#[test]
fn only_the_manager_that_stays_frozen_is_down() {
    let lab = Lab::start_for_faults("quorum-loss", 3, 4);
    let web =
        Service::create(&lab, "m1", "web", "--mode global --constraint node.role==worker drover/whoami");
    web.wait_until_running(4);
    let leader = lab.leader("m1").unwrap();
    let frozen = ["m1", "m2"].into_iter().find(|host| *host != leader).unwrap();
    let tasks = || lab.drover(&leader, "service ps --format '{{.ID}} {{.DesiredState}}' web");
    let before = tasks().success();

    lab.run_lab("pause", &[&leader, frozen]).success();
    std::thread::sleep(OUTAGE);
    let resumed_at = Instant::now();
    // The leader now reads the heartbeats that were sent before the sessions ended.
    lab.run_lab("resume", &[&leader]).success();

    eventually("the frozen manager is down", || {
        let mut nodes = lab.nodes(&leader)?;
        let (state, _) = nodes.remove(frozen).ok_or("it is not listed")?;
        assert!(nodes.values().all(|(state, _)| state == "Ready"), "{nodes:?}");
        if state == "Down" { Ok(()) } else { Err(state) }
    });
    assert!(resumed_at.elapsed() > RECONNECT_TIMEOUT, "down after {:?}", resumed_at.elapsed());
    assert_eq!(eventually("the tasks are listed", || tasks().into_result()).0, before);
    lab.run_lab("resume", &[frozen]).success();
    for message in ["node is down", "node is ready again"] {
        eventually(&format!("a leader logs {message:?}"), || {
            let read = |host| std::fs::read_to_string(lab.host_dir(host).join("daemon.log")).unwrap();
            let logs = ["m1", "m2", "m3"].map(read).concat();
            if logs.contains(&format!("{message} name={frozen:?}")) { Ok(()) } else { Err(logs) }
        });
    }
}
