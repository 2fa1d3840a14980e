//! A cluster of the previous release that does not protect its volumes is upgraded under load.

use std::fs;

use super::PreviousRelease;
use crate::operate::upgrade::{start_lab, upgrade};
use crate::support::{Client, Lab, Load, Service, drover, eventually, fetch_from_replicas};

const PORT: u16 = 8080;
const FAST: &str = "--stop-signal SIGKILL --update-monitor 100ms";
const SITE_FILE: &str = "
services:
  web:
    image: busybox
    command: sleep 999
    stop_signal: SIGKILL
    volumes: ['./html:/html:ro']
    deploy: {mode: global, update_config: {monitor: 100ms}}
";

#[test]
fn volumes_stay_where_they_are_and_are_protected_afterwards() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-volumes", 1, 1, &release.binary);
    let client = Client { lab: &lab, host: "m1", program: "drover" };
    let previous_client = Client { program: release.binary.to_str().unwrap(), ..client };
    create_services(previous_client);
    let deploy_site = create_site(previous_client);
    let containers = lab.all_containers();
    let placement = nodes_by_slot(&lab, "web");
    let load = Load::start_reconnecting(&lab.addresses(&lab.hosts()), PORT);

    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss").success();

    client.wait_for_output("info", "Active: 7");
    client.wait_for_output("volume ls --all-nodes", "db.1.anonymous");
    println!("{}", load.stop().assert_no_failures());
    assert_eq!(lab.all_containers(), containers);

    // The host path with a fallback archive stays a host path, so new tasks see what the host writes there.
    client.run(&deploy_site).success();
    assert_eq!(lab.all_containers(), containers);
    fs::write(lab.host_dir("m1").join("site/html/page"), "renewed").unwrap();
    client.run("service update --force site_web").success();
    for host in lab.hosts() {
        lab.sh(host, "drover exec $(drover ps -q --filter name=site_web | head -n 1) cat /html/page")
            .prints(&["renewed"]);
    }

    // No client knows of what the services have relied on.
    lab.docker("m1", "service update --quiet --force web").success();
    lab.docker("m1", "service update --quiet --force files").success();
    assert_eq!(nodes_by_slot(&lab, "web"), placement);
    client.run("service update --force db").success();
    client.wait_for_output("exec db.1 cat /data/row", "kept");
    client.run("service scale db=2").fails_with(&["risk anonymous-volume"]);
    client.run("node update --availability drain w1").success();
    Service::named(&lab, "m1", "files").wait_until("the replica waits for its directory", |tasks| {
        tasks.iter().any(|task| task.state.starts_with("Pending") && task.error.contains("missing volume"))
    });
}

/// Creates replicas with a volume on each node, others with a host directory on each, and an anonymous database.
fn create_services(client: Client) {
    let lab = client.lab;
    let directory = lab.host_dir("m1").join("files");
    fs::create_dir(&directory).unwrap();
    let directory = directory.display();
    client.load("busybox");
    let create = |args: &str| client.run(&format!("service create --quiet {args}")).success();

    let volume = "--mount source=uploads,target=/uploads";
    create(&format!("--name web --replicas 2 --update-monitor 100ms -p {PORT}:8080 {volume} drover/whoami"));
    let bind =
        format!("--mount type=bind,source={directory},target=/files -l drover.host_directories={directory}");
    create(&format!("--name files --replicas 2 {FAST} {bind} busybox sleep 999"));
    create(&format!(
        "--name db {FAST} --constraint node.role==manager --mount target=/data busybox sleep 999"
    ));
    client.run("exec db.1 sh -c 'echo kept >/data/row; touch /data/PG_VERSION'").success();

    eventually("both replicas answer", || fetch_from_replicas(lab.address("m1"), PORT, 2));
    for service in ["web", "files"] {
        let nodes = nodes_by_slot(lab, service);
        assert!(nodes.iter().any(|it| it.ends_with("m1")) && nodes.iter().any(|it| it.ends_with("w1")));
    }
}

/// Deploys a read-only directory that all nodes have, which becomes a host path with a fallback archive. Returns the command.
fn create_site(client: Client) -> String {
    let directory = client.lab.host_dir("m1").join("site");
    fs::create_dir_all(directory.join("html")).unwrap();
    fs::write(directory.join("html/page"), "deployed").unwrap();
    fs::write(directory.join("compose.yaml"), SITE_FILE).unwrap();
    let directory = directory.display();
    let deploy =
        format!("stack deploy --detach=false --resolve-image changed -c {directory}/compose.yaml site");

    client.run(&deploy).success();

    client.run("service inspect site_web").prints(&["drover.project.fallbacks"]);
    deploy
}

fn nodes_by_slot(lab: &Lab, service: &str) -> Vec<String> {
    let list =
        format!("service ps --filter desired-state=running --format '{{{{.Name}}}} {{{{.Node}}}}' {service}");
    lab.drover("m1", &list).success().lines().map(str::to_owned).collect()
}
