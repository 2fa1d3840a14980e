//! `stack deploy` of compose files: the stack of the demo, a broken release, and a risky one.

use std::fs;

use crate::support::{
    CommandOutput, Lab, eventually, eventually_prints, fetch, fetch_from_replicas, tests_dir,
};

const PORT: u16 = 8081;

const WITH_PROBES: &str = "
x-drover-release: {failure_action: rollback}
services:
  web:
    image: drover/whoami
    command: [ARGUMENT]
    ports: [{published: 8081, target: 8080, app_protocol: http}]
    deploy:
      update_config: {order: start-first, probes: [/], monitor: MONITOR}
      rollback_config: {monitor: 100ms}
";

const WITH_TWO_WRITERS: &str = "
services:
  db:
    image: drover/whoami
    volumes: [data:/var/lib/mysql]
    deploy:
      replicas: 2
      update_config: {monitor: 100ms}
volumes:
  data:
";

#[test]
fn stack_of_the_demo_serves_keeps_its_containers_when_repeated_and_is_removed() {
    let lab = Lab::start("demo-stack", 1, 1);
    let compose = fs::read_to_string(tests_dir().join("../examples/shop/compose.yaml")).unwrap();

    deploy(&lab, &compose, "").prints(&["Stack shop converged"]);

    for host in lab.hosts() {
        eventually(&format!("{host} serves"), || fetch_from_replicas(lab.address(host), PORT, 2));
    }
    // One of the two replicas is on another node than `api`.
    for replica in ["shop_web.1", "shop_web.2"] {
        let request = format!("exec {replica} /drover whoami --get http://api:8080");
        eventually_prints(&["service: shop_api"], || lab.drover("m1", &request));
    }
    let containers = lab.all_containers();

    deploy(&lab, &compose, "").prints(&["Keeping services"]);

    assert!(lab.all_containers().keys().eq(containers.keys()), "a container was replaced");

    lab.drover("m1", "stack rm --detach=false shop").success();

    assert_eq!(lab.drover("m1", "service ls -q").success(), "");
    lab.wait_until_clean();
}

#[test]
fn release_that_answers_with_errors_is_rolled_back() {
    let lab = Lab::start("broken-release", 1, 0);
    let working = WITH_PROBES.replace("ARGUMENT", "--port=8080").replace("MONITOR", "100ms");
    // The verdict ends this period early.
    let broken = WITH_PROBES.replace("ARGUMENT", "--fail-slot=1").replace("MONITOR", "2m");
    deploy(&lab, &working, "").success();
    eventually("the first version answers", || fetch(lab.address("m1"), PORT));

    let release = deploy(&lab, &broken, "");

    let report = release.fails_with(&["request check of shop_web: worse", "was rolled back to revision 1"]);
    let before_verdict = report.split("request check of").next().unwrap();
    assert!(before_verdict.contains("Visitors "), "{report}");
    assert!(report.contains("Visitors are served by revision 1"), "{report}");
    eventually("the first version answers again", || fetch(lab.address("m1"), PORT));
}

#[test]
fn stack_with_a_risk_is_refused_until_the_risk_is_accepted() {
    let lab = Lab::start("risky-stack", 1, 0);

    let refused = deploy(&lab, WITH_TWO_WRITERS, "");

    let text = refused.fails_with(&["risk two-writers", "keep one replica"]);
    assert!(!text.contains("--accept-risk"), "{text}");
    assert_eq!(lab.drover("m1", "service ls -q").success(), "");
    deploy(&lab, WITH_TWO_WRITERS, "--accept-risk two-writers").prints(&["Stack shop converged"]);
}

#[test]
fn image_from_the_registry_of_the_cluster_is_no_risk() {
    let lab = Lab::start("own-registry", 1, 0);
    let compose = "services: {web: {image: 'localhost:5000/web:1', deploy: {replicas: 0}}}";

    deploy(&lab, compose, "--resolve-image never").prints(&["Stack shop converged"]);
}

/// Deploys the text of a compose file as the stack `shop`, and waits for the outcome.
fn deploy(lab: &Lab, compose: &str, flags: &str) -> CommandOutput {
    let file = lab.host_dir("m1").join("compose.yaml");
    fs::write(&file, compose).unwrap();
    lab.drover("m1", &format!("stack deploy --detach=false {flags} -c {} shop", file.display()))
}
