//! Follows `docs/swarm/migrating-from-swarm.md`.

use std::fs;

use super::Swarm;
use super::swarm::DOCKER_HOST;
use crate::repair::runbooks::runbook::Runbook;
use crate::support::{eventually, fetch};

/// `db` serves the number of its starts, which it counts in its volume, and its secret. `web` forwards requests to it.
const SHOP: &str = r#"
version: "3.8"
services:
  db:
    image: busybox
    init: true
    working_dir: /data
    command:
      - sh
      - -c
      - |
        echo >>starts
        echo "state: $$(wc -l <starts) $$(cat /run/secrets/password)" >index.html
        exec httpd -f
    volumes: ["data:/data"]
    secrets: [password]
    deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.labels.disk==ssd]}}
  web:
    image: busybox
    init: true
    command: nc -ll -p 80 -e nc db 80
    ports: [{published: 8080, target: 80, mode: host}]
    deploy: {mode: global, endpoint_mode: dnsrr}
volumes: {data: {}}
secrets: {password: {file: password}}
"#;

const SITE: &str = r#"
version: "3.8"
services:
  web:
    image: busybox
    init: true
    command: [sh, -c, "echo state: site >index.html; exec httpd -f"]
    ports: ["8081:80"]
"#;

#[test]
fn commands_of_the_migration_guide_print_what_it_shows() {
    let swarm = Swarm::start_without_cluster("guide", 1, 1);
    let lab = &swarm.lab;
    deploy_stacks(&swarm);
    let mut page = Runbook::open(lab, "swarm/migrating-from-swarm");
    page.set("192.0.2.11", lab.address("m1"));
    page.set("docker swarm", format!("docker -H {DOCKER_HOST} swarm"));
    page.set("shop.yaml", lab.host_dir("m1").join("exported.yaml").display());

    page.follow("Create a cluster beside the swarm");
    lab.drover("m1", "swarm update --dispatcher-heartbeat 10s").success();
    page.set("TOKEN", lab.drover("m1", "swarm join-token -q worker").success());
    for (section, port, state) in [
        ("Join the other hosts", 8080, "1 sesame"),
        ("Read the plan", 8080, "1 sesame"),
        ("Prepare", 8080, "1 sesame"),
        ("Switch a group", 8080, "2 sesame"),
        ("Revert a group", 8080, "3 sesame"),
        ("Switch without an outage", 8081, "site"),
        ("Finish", 8080, "4 sesame"),
        ("Deploy again", 8080, "4 sesame"),
    ] {
        page.follow(section);

        eventually(section, || {
            let fields = fetch(lab.address("m1"), port)?;
            if fields.get("state").is_some_and(|found| found == state) {
                Ok(())
            } else {
                Err(format!("{fields:?}"))
            }
        });
    }
}

fn deploy_stacks(swarm: &Swarm) {
    let dir = swarm.lab.host_dir("m1");
    swarm.load("busybox");
    eventually("w1 has its label", || {
        swarm.docker("m1", "node update --label-add disk=ssd w1").into_result()
    });
    fs::write(dir.join("password"), "sesame").unwrap();
    for (stack, text) in [("shop", SHOP), ("site", SITE)] {
        let file = dir.join(format!("{stack}.yaml"));
        fs::write(&file, text).unwrap();
        swarm
            .docker("m1", &format!("stack deploy --resolve-image never -c {} {stack}", file.display()))
            .success();
    }
    for (service, tasks) in [("shop_db", 1), ("shop_web", 2), ("site_web", 1)] {
        swarm.wait_until_running(service, tasks);
    }
}
