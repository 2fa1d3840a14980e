//! The order of updates: a new version starts only after its migration has completed.

use crate::support::{Client, Lab, Service, eventually, eventually_prints};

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
            .run(&format!(
                "stack deploy -d --failure-action pause --resolve-image never -c {} shop",
                file.path().display()
            ))
            .success();
    };
    let migrate = |release: &str| {
        let command = format!("node update --label-add release={release} m1");
        eventually("the label of the node", || drover.run(&command).into_result());
    };
    deploy("1");
    migrate("1");
    drover.wait_for_response(8080, "release 1");

    deploy("2");
    docker.run("service inspect --pretty shop_web").prints(&["update waits for shop_migrate to complete"]);
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    migrate("2");
    drover.wait_for_output("service inspect --pretty shop_web", "shop_migrate, which has failed");
    eventually_prints(&["service logs shop_migrate", "deploy again"], || drover.run("service why shop_web"));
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

/// The migration fails in release 2. The docker client writes one of the other services before it in most deployments.
const DOCKER_FILE: &str = "
version: '3.8'
services:
  a: &app
    image: busybox
    command: [sh, -c, 'echo release RELEASE >/index.html; exec httpd -f -h /']
    stop_signal: SIGKILL
    deploy:
      labels: {drover.depends_on: 'shop_migrate:service_completed_successfully'}
      update_config: {monitor: 100ms}
  b: *app
  c: *app
  migrate:
    image: busybox
    command: test RELEASE != 2
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
";

#[test]
fn docker_stack_deploy_updates_no_service_before_its_migration() {
    let lab = Lab::start("docker-order", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    let project = tempfile::tempdir().unwrap();
    let deploy = |file: &str, release: &str| {
        std::fs::write(project.path().join("stack.yml"), file.replace("RELEASE", release)).unwrap();
        let command = "docker stack deploy -d --resolve-image never -c stack.yml shop";
        lab.workstation("m1", project.path(), command)
    };
    let wait_for_all = |command: &str, expected: &str| {
        for name in ["shop_a", "shop_b", "shop_c"] {
            drover.wait_for_output(&command.replace("NAME", name), expected);
        }
    };
    deploy(DOCKER_FILE, "1").success();
    wait_for_all("exec NAME.1 cat /index.html", "release 1");

    // A service that is written before the migration would start release 2, or keep the failure in release 3.
    for next in ["3", "4"] {
        deploy(DOCKER_FILE, "2").success();
        wait_for_all("service inspect --pretty NAME", "shop_migrate, which has failed");
        deploy(DOCKER_FILE, next).success();
        wait_for_all("exec NAME.1 cat /index.html", &format!("release {next}"));
    }

    // Neither a file without the migration nor a single update waits for it.
    deploy(DOCKER_FILE.split_once("  migrate:").unwrap().0, "5").success();
    wait_for_all("exec NAME.1 cat /index.html", "release 5");
    docker.run("service update -d --env-add EDITED=1 shop_a").success();
    drover.wait_for_output("exec shop_a.1 env", "EDITED=1");
}

#[test]
fn docker_commands_exit_with_the_outcome_of_their_own_writes() {
    let lab = Lab::start("docker-outcome", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    let project = tempfile::tempdir().unwrap();
    let sh = |command: &str| lab.workstation("m1", project.path(), &format!("timeout 90 {command}"));
    let deploy = |file: &str, release: &str, flag: &str| {
        let file = file.replace("RELEASE", release).replace("  b: *app\n  c: *app\n", "");
        std::fs::write(project.path().join("stack.yml"), file).unwrap();
        sh(&format!("docker stack deploy {flag} --resolve-image never -c stack.yml shop"))
    };
    let state = || docker.run("service inspect --format {{.UpdateStatus.State}} shop_a").success();

    deploy(DOCKER_FILE, "2", "--detach=false").fails_with(&["job shop_migrate", "is not retried"]);
    deploy(DOCKER_FILE, "1", "--detach=false").success();
    deploy(DOCKER_FILE, "2", "--detach=false").fails_with(&["job shop_migrate", "is not retried"]);

    let hanging = DOCKER_FILE.replace("test RELEASE != 2", "sleep 1000\n    stop_signal: SIGKILL");
    deploy(&hanging, "3", "-d").success();
    drover.wait_for_output("service ps shop_migrate", "Running");
    sh("docker service scale shop_a=2").prints(&["2 out of 2"]);
    assert_eq!(state(), "updating");
    drover.run("stack cancel --stop-jobs shop").prints(&["Stopping job shop_migrate"]);
    drover.wait_for_output("service inspect --pretty shop_a", "shop_migrate, which has failed");

    drover.run("service rollback shop_a").success();
    sh("docker service update --update-monitor 1m --update-failure-action pause --args false shop_a")
        .fails_with(&["update paused"]);
    for replicas in [3, 3, 2] {
        sh(&format!("docker service scale shop_a={replicas}")).success();
        assert_eq!(state(), "paused");
    }
    std::thread::scope(|scope| {
        for replicas in 2..6 {
            scope.spawn(move || sh(&format!("docker service scale -d shop_a={replicas}")).success());
        }
    });
}
