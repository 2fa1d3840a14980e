//! A daemon that announces its restart keeps its tasks. SIGINT is what `systemctl restart` sends.

use crate::operate::upgrade::{Workload, wait_until_exited, wait_until_ready};
use crate::support::{Lab, Service, eventually_within};

const RESTARTING: &str = "ready:its daemon is restarting.";
const RETURNED: &str = "ready:.";
/// The time in which a node that stays away must be down, also on a busy machine.
const STATUS_SECONDS_MAX: u64 = 90;

#[test]
fn restarting_worker_and_leader_keep_their_tasks_while_a_stopped_node_goes_down() {
    let lab = Lab::start_for_faults("planned-restart", 3, 2);
    let leader = lab.leader("m1").unwrap();
    let observer = lab.hosts_except(&[&leader])[0];
    let web = Service::create(&lab, observer, "web", "--mode global drover/whoami");
    let (mut tasks, _) = web.wait_until_running(5);

    signal(&lab, "w1", "INT");
    signal(&lab, &leader, "INT");
    signal(&lab, "w2", "TERM");

    // The other two have been silent for longer than w2.
    wait_for_status(&lab, observer, "w2", "down:heartbeat failure");
    for host in ["w1", &leader] {
        assert_eq!(status(&lab, observer, host).unwrap(), RESTARTING);
    }
    lab.run_lab("start", &["w1", &leader]).success();
    for host in ["w1", &leader] {
        wait_for_status(&lab, observer, host, RETURNED);
    }
    tasks.retain(|task| task.node != "w2");
    let current = web.tasks().unwrap();
    assert!(
        tasks.iter().all(|task| current.iter().any(|it| it.id == task.id && it.is_running())),
        "{current:?}"
    );
}

#[test]
fn single_manager_restarts_and_a_worker_that_stays_away_is_down_at_its_deadline() {
    let lab = Lab::start_for_faults("restart-deadline", 1, 1);
    let workload = Workload::start(&lab);

    signal(&lab, "m1", "INT");
    // No manager answers this announcement.
    signal(&lab, "w1", "INT");
    lab.run_lab("start", &["m1", "w1"]).success();

    wait_until_ready(&lab, "m1");
    wait_for_status(&lab, "m1", "m1", RETURNED);
    workload.assert_undisturbed(&lab);
    let log = |host| std::fs::read_to_string(lab.host_dir(host).join("daemon.log")).unwrap();
    assert!(log("m1").contains("announced the restart"));
    assert!(log("w1").contains("could not announce the restart"));

    signal(&lab, "w1", "INT");

    wait_for_status(&lab, "m1", "w1", RESTARTING);
    wait_for_status(&lab, "m1", "w1", "down:not back from a planned restart");
}

fn signal(lab: &Lab, host: &str, name: &str) {
    lab.sh(host, &format!("kill -{name} {}", lab.daemon_pid(host).unwrap())).success();
    wait_until_exited(lab, host);
}

fn status(lab: &Lab, manager: &str, host: &str) -> Result<String, String> {
    let command =
        ["drover", "node", "inspect", "--format", "{{.Status.State}}:{{or .Status.Message \"\"}}.", host];
    Ok(lab.run(manager, &command).into_result()?.trim().to_owned())
}

fn wait_for_status(lab: &Lab, manager: &str, host: &str, start: &str) {
    eventually_within(STATUS_SECONDS_MAX, &format!("{host} is {start}"), || {
        let status = status(lab, manager, host)?;
        if status.starts_with(start) { Ok(()) } else { Err(status) }
    });
}
