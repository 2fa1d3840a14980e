//! Power failure of a worker under load: its replicas are replaced, and none runs twice when it returns.

use std::time::Instant;

use crate::support::{Lab, Load, Service, eventually, fetch_from_replicas, format_duration};

const PORT: u16 = 8080;

#[test]
fn replicas_of_a_failed_host_are_replaced_and_never_duplicated() {
    let lab = Lab::start_for_faults("worker", 3, 2);
    // With the default, a busy machine can take other nodes down too.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 2s").success();
    let web = Service::create(&lab, "m1", "web", "--replicas 10 --publish 8080:8080 drover/whoami");
    let (before, _) = web.wait_until_running(10);
    let lost_tasks = before.iter().filter(|task| task.node == "w2").count();
    assert!(lost_tasks > 0, "{before:?}");
    let live_addresses = lab.addresses(&lab.hosts_except(&["w2"]));
    let load = Load::start(&live_addresses, PORT);

    let started = Instant::now();
    lab.run_lab("kill", &["w2"]).success();
    let (after, _) = web.wait_until("ten tasks run without w2", |tasks| {
        let running: Vec<_> = tasks.iter().filter(|task| task.is_running()).collect();
        running.len() == 10 && running.iter().all(|task| task.node != "w2")
    });
    println!("{lost_tasks} replicas of w2 came back elsewhere after {}", format_duration(started.elapsed()));
    println!("meanwhile: {}", load.stop());
    assert!(
        before.iter().filter(|task| task.node != "w2").all(|task| after.contains(task)
            || after.iter().any(|later| later.id == task.id && later.is_running())),
        "the other replicas kept running"
    );
    for address in &live_addresses {
        eventually("all replicas answer", || fetch_from_replicas(*address, PORT, 10));
    }
    let second_load = Load::start(&live_addresses, PORT);
    eventually("two hundred requests", || {
        if second_load.requests() >= 200 { Ok(()) } else { Err(second_load.requests().to_string()) }
    });
    println!("afterwards: {}", second_load.stop().assert_no_failures());

    restarted_host_rejoins_without_its_old_containers(&lab, web);
}

fn restarted_host_rejoins_without_its_old_containers(lab: &Lab, web: Service<'_>) {
    let started = Instant::now();
    lab.run_lab("start", &["w2"]).success();
    eventually("w2 is ready again", || {
        let nodes = lab.nodes("m1")?;
        if nodes.get("w2").is_some_and(|node| node.0 == "Ready") { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    println!("w2 was ready {} after its start", format_duration(started.elapsed()));
    web.wait_until_running(10);
    eventually("w2 runs none of its old containers", || {
        let remaining = lab.container_resources("w2");
        if remaining.is_empty() { Ok(()) } else { Err(remaining.join("\n")) }
    });
    assert_eq!(lab.all_containers().len(), 10, "no duplicate tasks run");
    eventually("all replicas answer through w2", || fetch_from_replicas(lab.address("w2"), PORT, 10));
    web.remove();
    lab.wait_until_clean();
}
