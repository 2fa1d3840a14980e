//! The order of updates: a new version starts only after its migration has completed.

use crate::support::{Client, Lab, Service, eventually};

/// The migration needs a node with the label of its release, and fails in release 2. Each release has another port.
const FILE: &str = "
services:
  migrate:
    image: busybox
    command: test RELEASE != 2
    deploy: {restart_policy: {condition: none}, placement: {constraints: [node.labels.release==RELEASE]}}
  web:
    image: busybox
    command: [sh, -c, 'echo release RELEASE >/index.html; exec httpd -f -h / -p 8RELEASE']
    stop_signal: SIGKILL
    ports: ['8080:8RELEASE']
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 100ms}}
";

#[test]
fn old_version_serves_until_a_migration_succeeds_even_across_a_restart_of_the_manager() {
    let lab = Lab::start("update-order", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    let file = tempfile::NamedTempFile::new().unwrap();
    let deploy = |release: &str| {
        std::fs::write(file.path(), FILE.replace("RELEASE", release)).unwrap();
        drover
            .run(&format!("stack deploy -d --resolve-image never -c {} shop", file.path().display()))
            .success();
    };
    let migrate = |release: &str| {
        let command = format!("node update --label-add release={release} m1");
        eventually(30, "the label of the node", || drover.run(&command).into_result());
    };
    deploy("1");
    migrate("1");
    drover.wait_for_response(8080, "release 1");

    deploy("2");
    docker.run("service inspect --pretty shop_web").prints(&["update waits for shop_migrate to complete"]);
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    migrate("2");
    drover.wait_for_output(30, "service inspect --pretty shop_web", "shop_migrate, which has failed");
    drover.run("service why shop_web").prints(&["service logs shop_migrate", "service rollback shop_web"]);
    docker.run("service update --env-add A=1 shop_web").fails_with(&["update paused", "shop_migrate"]);
    docker.run("service scale -d shop_web=2").success();
    Service::named(&lab, "m1", "shop_web").wait_until_running(2);
    drover.run("exec shop_web.2 cat /proc/1/cmdline").prints(&["81"]);
    drover.wait_for_response(8080, "release 1");

    deploy("3");
    migrate("3");
    drover.wait_for_response(8080, "release 3");
    docker.run("service rollback -d shop_web").success();
    drover.wait_for_response(8080, "release 1");
}
