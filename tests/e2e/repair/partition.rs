//! A network partition that separates one manager and one worker from the rest.

use crate::support::{Lab, Service, eventually, fetch_from_replicas, format_duration};

#[test]
fn minority_accepts_no_writes_and_converges_afterwards() {
    let lab = Lab::start_for_faults("cut", 3, 2);
    let web = Service::create(&lab, "m1", "web", "--replicas 5 --publish 8080:8080 drover/whoami");
    web.wait_until_running(5);
    let leader = lab.leader("m1").unwrap();
    let other = *["m1", "m2", "m3"].iter().find(|host| **host != leader).unwrap();
    let before = lab.all_containers();

    lab.run_lab("partition", &[&leader, "w1"]).success();
    let (_, time) = eventually("the majority has a leader", || lab.write(other, "large"));
    println!("the majority accepted a write {} after the partition", format_duration(time));
    minority_refuses_writes(&lab, &leader);
    web.on_host(other).wait_until("the tasks of the minority are replaced", |tasks| {
        let running: Vec<_> = tasks.iter().filter(|task| task.is_running()).collect();
        running.len() == 5 && running.iter().all(|task| task.node != "w1" && task.node != leader)
    });
    eventually("the majority serves", || fetch_from_replicas(lab.address("w2"), 8080, 5));
    let isolated_containers = lab.containers("w1");
    assert!(
        isolated_containers.iter().all(|(id, pids)| before.get(id) == Some(pids)),
        "the containers of the minority keep running"
    );
    assert!(!isolated_containers.is_empty());

    lab.run_lab("heal", &[]).success();
    let (_, time) = eventually("all managers agree", || {
        let views: Vec<_> =
            ["m1", "m2", "m3"].iter().map(|host| lab.nodes(host)).collect::<Result<_, _>>()?;
        let is_healthy = |(status, manager): &(String, String)| status == "Ready" && manager != "Unreachable";
        let agree = views.windows(2).all(|pair| pair[0] == pair[1]);
        if agree && views[0].values().all(is_healthy) { Ok(()) } else { Err(format!("{views:#?}")) }
    });
    println!("all agreed {} after healing", format_duration(time));
    web.on_host(&leader).wait_until_running(5);
    eventually("no duplicate tasks run", || {
        let all = lab.all_containers();
        if all.len() == 5 { Ok(()) } else { Err(format!("{} containers", all.len())) }
    });
    for host in ["m1", "m2", "m3"] {
        let names = lab.drover(host, "service ls --format '{{.Name}}'").success();
        assert!(names.contains("large") && !names.contains("small"), "{host}: {names}");
    }
}

fn minority_refuses_writes(lab: &Lab, leader: &str) {
    eventually("the old leader steps down", || {
        let output = lab.drover(leader, "service create --detach --name small --replicas 0 drover/whoami");
        assert!(!output.is_success(), "a minority accepted a write");
        if output.stderr.contains("The swarm does not have a leader") { Ok(()) } else { Err(output.stderr) }
    });
    for list in ["node ls", "service ls"] {
        lab.drover(leader, list).fails_with(&["The swarm does not have a leader"]);
    }
}
