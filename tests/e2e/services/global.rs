//! Global services: one task on each eligible node, also when nodes change.

use std::collections::BTreeSet;

use crate::support::{Client, Lab, Service, eventually, eventually_prints};

#[test]
fn global_service_runs_one_task_on_each_node_with_matching_labels() {
    let lab = Lab::start("global", 1, 2);
    let [drover, docker] = Client::both(&lab, "m1");
    let web = Service::create(&lab, "m1", "web", "--mode global --publish 8080:8080 drover/whoami");
    wait_until_running_on(web, &["m1", "w1", "w2"]);
    eventually_prints(&["web global 3/3"], || {
        docker.run("service ls --format '{{.Name}} {{.Mode}} {{.Replicas}}'")
    });

    docker.run("node update --availability drain w2").success();
    wait_until_running_on(web, &["m1", "w1"]);
    docker.run("node update --availability active w2").success();
    wait_until_running_on(web, &["m1", "w1", "w2"]);
    docker.run("node update --availability pause w1").success();
    drover.run("service update --detach --env-add COLOUR=blue --update-monitor 200ms web").success();
    eventually("the update is completed on all available nodes", || {
        let state = docker.run("service inspect web --format '{{.UpdateStatus.State}}'").into_result()?;
        if state == "completed" { Ok(()) } else { Err(state) }
    });
    wait_until_running_on(web, &["m1", "w1", "w2"]);
    docker.run("node update --availability active w1").success();

    drover.run("node update --label-add disk=ssd w1").success();
    drover.run("service update --detach --constraint-add node.labels.disk==ssd web").success();
    wait_until_running_on(web, &["w1"]);
    docker.run("node update --label-add disk=ssd w2").success();
    wait_until_running_on(web, &["w1", "w2"]);
    drover.run("node update --label-rm disk w1").success();
    wait_until_running_on(web, &["w2"]);

    for client in [drover, docker] {
        client.run("service scale web=3").fails_with(&["scale can only be used with replicated"]);
        client.run("service create --mode global --replicas 2 drover/whoami").fails_with(&["replicas"]);
    }
    web.remove();
    lab.wait_until_clean();
}

/// Waits until exactly one task runs on each of these hosts, and none elsewhere.
#[track_caller]
fn wait_until_running_on(web: Service<'_>, hosts: &[&str]) {
    web.wait_until(&format!("one task on each of {hosts:?}"), |tasks| {
        let running: Vec<&str> = tasks
            .iter()
            .filter(|task| task.state.starts_with("Running "))
            .map(|task| task.node.as_str())
            .collect();
        running.len() == hosts.len()
            && running.iter().copied().collect::<BTreeSet<_>>() == hosts.iter().copied().collect()
    });
}

#[test]
fn global_service_without_an_eligible_node_reports_the_reason_and_ends_the_wait() {
    let lab = Lab::start("noeligible", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.wait_for_output("node ls", "Ready");
    let reason = "has no node.labels.type, and node.labels.type==front is asked for";
    let flags = "--constraint node.labels.type==front --no-resolve-image drover/whoami";

    let created = drover.run(&format!("service create --name front --mode global {flags}"));
    let updated = [drover, docker].map(|client| client.run("service update --force front"));

    for output in updated.iter().chain([&created]) {
        assert!(output.is_success() && output.stderr.contains(reason), "{output:?}");
    }
    eventually_prints(&["0 of 0 run", reason, "label or add a node"], || drover.run("service why front"));
    drover.run(&format!("service create --mode global-job {flags}")).fails_with(&["no node is eligible"]);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("compose.yml");
    let deploy = "{mode: global, placement: {constraints: [node.labels.type==front]}}";
    std::fs::write(&file, format!("services: {{agent: {{image: drover/whoami, deploy: {deploy}}}}}"))
        .unwrap();
    drover.run(&format!("stack deploy --detach=false -c {} idle", file.display())).prints(&["converged"]);
}
