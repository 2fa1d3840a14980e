//! Named risks, from a deployment to their acceptance.

use std::fs;

use crate::support::{Client, Lab};

const STACK: &str = "
services:
  db:
    image: drover/whoami
    volumes: ['data:/var/lib/mysql']
    deploy: {replicas: 2, update_config: {monitor: 100ms}}
volumes: {data: {}}";
const SAFE: &str = "services: {db: {volumes: ['data:/var/lib/mysql:ro']}}";
const BUILD: &str = "services: {app: {build: ., image: localhost/app}}";

#[test]
fn risk_is_refused_on_request_and_otherwise_a_problem_until_it_is_accepted() {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("compose.yaml", STACK),
        ("safe.yaml", SAFE),
        ("build.yaml", BUILD),
        ("Dockerfile", "FROM scratch\nCOPY build.yaml /"),
    ] {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let lab = Lab::start_hiding("risks", 1, 0, &[dir.path()]);
    let [drover, docker] = Client::both(&lab, "m1");
    let deploy = |flags: &str| {
        let line = format!("drover stack deploy -d --resolve-image never -c compose.yaml shop {flags}");
        lab.workstation("m1", dir.path(), &line)
    };

    deploy("--refuse-risks --build -c build.yaml").fails_with(&["nothing was changed", "risk two-writers"]);
    assert_eq!(drover.run("service ls -q").success(), "");
    assert_eq!(drover.run("images -q localhost/app").success(), "");
    assert!(!drover.run("network ls").success().contains("shop_default"));

    let plan = "drover stack plan --build --refuse-risks -c build.yaml shop";
    lab.workstation("m1", dir.path(), plan).success();
    assert_ne!(drover.run("images -q localhost/app").success(), "");

    let output = deploy("2>&1").prints(&["Creating service shop_db", "risk two-writers"]);
    assert!(output.trim_end().ends_with("--accept-risk two-writers"), "{output}");
    drover.wait_for_output("why", "risk two-writers");
    let curl = format!("curl -sSf --unix-socket {} http://localhost/metrics", lab.socket("m1").display());
    let metrics = lab.sh("m1", &curl).prints(&["drover_problems_complete"]);
    assert!(!metrics.contains("kind=\"risk\""), "{metrics}");

    deploy("--accept-risk two-writers").success();
    drover.wait_for_output("why", "No problems.");
    deploy("--refuse-risks").prints(&["Keeping service shop_db"]);

    let create = "service create -d --no-resolve-image --replicas 2 --mount source={{.Service.Name}},target=/var/lib/mysql";
    drover.run(&format!("{create} --name reverted drover/whoami")).success();
    drover.run("service update -d --replicas 1 reverted").success();
    let old = "drover stack deploy --detach=false --resolve-image never -c compose.yaml old";
    lab.workstation("m1", dir.path(), old).success();
    lab.workstation("m1", dir.path(), &format!("{old} -c safe.yaml")).success();
    drover.run("swarm update --refuse-risks").success();
    docker.run(&format!("{create} drover/whoami")).fails_with(&["risk two-writers", "refuses risks"]);
    docker.run(&format!("{create} --label drover.accept_risks=two-writers drover/whoami")).success();

    drover
        .run("service rollback -d --refuse-risks reverted")
        .fails_with(&["risk two-writers", "risks are refused"]);
    drover.run("service rollback -d reverted").fails_with(&["risk two-writers", "refuses risks"]);
    drover.run("service rollback -d --accept-risk two-writers reverted").success();
    drover.run("stack rollback -d --to 1 old").fails_with(&["risk two-writers", "refuses risks"]);
    drover.run("stack rollback -d --to 1 --accept-risk two-writers old").prints(&["update service old_db"]);
}
