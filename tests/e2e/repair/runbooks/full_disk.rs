//! The file system of the only manager fills up.

use super::runbook::Runbook;
use super::{start_daemons, stop_daemons};
use crate::support::{Lab, Service, eventually, fetch};

#[test]
fn manager_recovers_from_a_full_disk() {
    let lab = Lab::start("full-disk", 1, 0);
    let mut page = Runbook::open(&lab, "repair/full-disk");
    let data = lab.host_dir("m1").join("data").display().to_string();
    stop_daemons(&lab, &["m1"]);
    // The mount exists only in the namespace of the host.
    let mount =
        format!("cp -a {data} {data}.copy && mount -t tmpfs data {data} && cp -a {data}.copy/. {data}");
    lab.sh("m1", &mount).success();
    start_daemons(&lab, &["m1"]);
    eventually("the manager leads", || lab.leader("m1"));
    let web = Service::create(&lab, "m1", "web", "--restart-delay 1s --publish 8080:8080 drover/whoami");
    web.wait_until_running(1);
    eventually("the service answers", || fetch(lab.address("m1"), 8080));
    let containers = lab.containers("m1");
    Service::create(&lab, "m1", "old", "drover/whoami").wait_until_running(1);
    lab.drover("m1", "create --name stopped drover/whoami").success();
    lab.sh("m1", "head -c 48M /dev/urandom > /run/large && drover cp /run/large stopped:/").success();

    lab.sh(
        "m1",
        &format!("mount -o remount,size=$(($(df -k --output=used {data} | tail -1) + 1024))k {data}"),
    )
    .success();
    lab.sh("m1", &format!("head -c 8M /dev/zero > {data}/filler")).fails_with(&["No space left on device"]);
    eventually("the node reports its disk", || {
        lab.sh("m1", "drover info 2>&1 | grep 'no new tasks'").into_result()
    });
    lab.drover("m1", "service scale --detach web=2").success();
    web.wait_for_error("insufficient disk space");
    let acknowledged = fill_log(&lab);
    let configs = || lab.drover("m1", "config ls -q").success().lines().count();
    page.follow("Symptom");
    assert_eq!(configs(), acknowledged);
    fetch(lab.address("m1"), 8080).unwrap();

    lab.drover("m1", "service rm old").success();
    eventually("the task of the removed service is gone", || {
        lab.sh("m1", "! drover ps --all | grep -F old.1").into_result()
    });

    page.follow("Command");
    page.follow("Result");
    web.wait_until_running(3);
    assert_eq!(configs(), acknowledged);
    let running = lab.containers("m1");
    assert!(containers.iter().all(|(id, pids)| running.get(id) == Some(pids)), "no container stopped");
}

/// Uses up the space that the log has preallocated, and returns the number of acknowledged changes.
fn fill_log(lab: &Lab) -> usize {
    let create = |number: &usize| {
        lab.sh("m1", &format!("head -c 900k /dev/urandom | drover config create c{number} -")).is_success()
    };
    (0..30).take_while(create).count()
}
