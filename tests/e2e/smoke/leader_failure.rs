//! Failures of the leader, and of all managers at once.

use std::time::Instant;

use crate::support::{Lab, Load, Service, eventually, fetch, format_duration};

const PORT: u16 = 8080;

#[test]
fn killing_the_leader_loses_no_container_no_request_and_no_write() {
    let lab = Lab::start_for_faults("leader", 3, 2);
    // The first leader has to return before it counts as down. The last step waits for that timeout.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 2s").success();
    let web = Service::create(&lab, "m1", "web", "--replicas 10 --publish 8080:8080 drover/whoami");
    web.wait_until_running(10);
    for host in lab.hosts() {
        eventually(&format!("{host} serves"), || fetch(lab.address(host), PORT));
    }
    let leader = lab.leader("m1").unwrap();
    let other_manager = *["m1", "m2", "m3"].iter().find(|host| **host != leader).unwrap();

    cluster_stays_available(&lab, web, &leader, other_manager);
    acknowledged_writes_survive_a_crash_of_all_managers(&lab, web);
    tasks_of_a_leader_that_stays_down_are_rescheduled(&lab);
}

fn cluster_stays_available(lab: &Lab, web: Service<'_>, leader: &str, other_manager: &str) {
    let before = lab.all_containers();
    let load = Load::start(&lab.addresses(&lab.hosts()), PORT);

    lab.run_lab("kill", &["--daemon", leader]).success();
    let (_, time) = eventually("a write without the old leader", || lab.write(other_manager, "proof"));
    println!("the next write was accepted after {}", format_duration(time));
    web.on_host(other_manager).wait_until_running(10);
    let started = Instant::now();
    lab.run_lab("start", &[leader]).success();
    eventually("the old leader catches up", || {
        lab.drover(leader, "service inspect proof").into_result()?;
        let (other_view, leader_view) = (lab.nodes(other_manager)?, lab.nodes(leader)?);
        let is_healthy = |(status, manager): &(String, String)| status == "Ready" && manager != "Unreachable";
        if other_view == leader_view && leader_view.values().all(is_healthy) {
            Ok(())
        } else {
            Err(format!("{other_view:?} {leader_view:?}"))
        }
    });
    println!("{leader} caught up {} after its start", format_duration(started.elapsed()));
    println!("{}", load.stop().assert_no_failures());
    assert_eq!(lab.all_containers(), before, "no container stopped");
    lab.drover(leader, "service rm proof").success();
}

fn acknowledged_writes_survive_a_crash_of_all_managers(lab: &Lab, web: Service<'_>) {
    let before = lab.all_containers();
    let load = Load::start(&lab.addresses(&lab.hosts()), PORT);
    let names: Vec<String> = (1..=5).map(|n| format!("kept{n}")).collect();
    for name in &names {
        lab.drover("m2", &format!("service create --detach --name {name} --replicas 0 drover/whoami"))
            .success();
    }

    lab.run_lab("kill", &["--daemon", "m1", "m2", "m3"]).success();
    let started = Instant::now();
    lab.run_lab("start", &["m1", "m2", "m3"]).success();
    // A successful write proves that there is a leader. Without one, nothing is listed either.
    eventually("a write after the start of all managers", || lab.write("m3", "later"));
    println!(
        "the next write was accepted {} after the start of all managers",
        format_duration(started.elapsed())
    );
    for host in ["m1", "m2", "m3"] {
        // A lost write never reappears, so waiting cannot hide a loss.
        eventually(&format!("{host} keeps every acknowledged write"), || {
            let services = lab.drover(host, "service ls --format '{{.Name}}'").into_result()?;
            let missing = names.iter().find(|name| !services.lines().any(|line| line == name.as_str()));
            missing.map_or(Ok(()), |name| Err(format!("{name} is missing among {services}")))
        });
    }
    web.wait_until_running(10);
    println!("{}", load.stop().assert_no_failures());
    assert_eq!(lab.all_containers(), before, "no container stopped");
}

/// The containers of a node that is down keep running without control. They are replaced elsewhere, and stopped when
/// the node is back.
fn tasks_of_a_leader_that_stays_down_are_rescheduled(lab: &Lab) {
    let leader = lab.leader("m2").unwrap();
    let other_manager = *["m1", "m2", "m3"].iter().find(|host| **host != leader).unwrap();
    let web = Service::named(lab, other_manager, "web");
    lab.run_lab("kill", &["--daemon", &leader]).success();
    let (_, time) = eventually("the failed manager is reported", || {
        let nodes = lab.nodes(other_manager)?;
        let status = nodes.get(&leader).ok_or("it is not listed")?;
        if status.0 == "Down" && status.1 == "Unreachable" { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    println!("{leader} was reported as down after {}", format_duration(time));
    web.wait_until("ten tasks run elsewhere", |tasks| {
        let running: Vec<_> = tasks.iter().filter(|task| task.is_running()).collect();
        running.len() == 10 && running.iter().all(|task| task.node != leader)
    });
    lab.run_lab("start", &[&leader]).success();
    eventually("no duplicate tasks run", || {
        let count = lab.all_containers().len();
        if count == 10 { Ok(()) } else { Err(format!("{count} containers")) }
    });
    web.wait_until_running(10);
    web.remove();
    lab.wait_until_clean();
}
