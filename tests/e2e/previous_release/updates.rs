//! Updates that the previous release has left unfinished.

use super::PreviousRelease;
use crate::operate::upgrade::{start_lab, upgrade, wait_until_ready};
use crate::support::{Client, drover, eventually};

const HEADER: &str = "
x-app: &app
  image: busybox
  command: httpd -f
  environment: [VERSION=RELEASE]
  stop_signal: SIGKILL
  deploy: {update_config: {monitor: 100ms}}
services:";

/// In release 2, the job needs a label.
const WAITING: &str = "
  job:
    image: busybox
    command: echo RELEASE
    deploy: {restart_policy: {condition: none}, placement: {constraints: [node.labels.blocks!=RELEASE]}}
  app:
    <<: *app
    depends_on: {job: {condition: service_completed_successfully}}
";

/// In release 2, the job fails.
const FAILED: &str = "
  job:
    image: busybox
    command: test RELEASE != 2
    deploy: {restart_policy: {condition: none}}
  app:
    <<: *app
    depends_on: {job: {condition: service_completed_successfully}}
";

/// In release 2, the new task exits.
const PAUSED: &str = "
  app:
    <<: *app
    command: [sh, -c, 'test RELEASE != 2 && exec httpd -f']
    deploy: {update_config: {monitor: 5s}}
";

/// Each case has a stack of its own, since a failure ends all updates of its release.
const STACKS: [(&str, &str); 3] = [("waiting", WAITING), ("failed", FAILED), ("paused", PAUSED)];

#[test]
fn pending_and_paused_updates_continue_after_an_upgrade() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-updates", 1, 0, &release.binary);
    let previous = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    let current = Client { program: "drover", ..previous };
    let file = tempfile::NamedTempFile::new().unwrap();
    let deploy = |client: Client, version: &str, flag: &str| {
        for (stack, services) in STACKS {
            std::fs::write(file.path(), [HEADER, services].concat().replace("RELEASE", version)).unwrap();
            let path = file.path().display();
            client.run(&format!("stack deploy {flag} --resolve-image never -c {path} {stack}")).success();
        }
    };
    let runs = |name: &str, version: u32| {
        current.wait_for_output(&format!("exec {name}_app.1 env"), &format!("VERSION={version}"));
    };
    let unfinished_updates = || {
        [
            ("waiting", "waiting_job to complete"),
            ("failed", "failed_job, which has failed"),
            ("paused", "update paused"),
        ]
        .map(|(name, status)| {
            // The settings of updates are left out, since the upgrade changes their defaults.
            let [spec, previous_spec] = [".Spec", ".PreviousSpec"].map(|spec| {
                let fields = ["Labels", "Mode", "TaskTemplate", "EndpointSpec"];
                fields.map(|field| ["{{json ", spec, ".", field, "}}"].concat()).concat()
            });
            let format = ["{{json .UpdateStatus}}", &spec, &previous_spec].join(" ");
            previous.wait_for_output(&format!("service inspect --format '{format}' {name}_app"), status)
        })
    };
    previous.load("busybox");
    previous.run("node update --label-add blocks=2 m1").success();
    deploy(previous, "1", "--detach=false");
    deploy(previous, "2", "--detach");
    let before = unfinished_updates();

    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss").success();
    let is_raised = "info --format '{{eq .Swarm.Cluster.Format.Active .Swarm.Cluster.Format.Supported}}'";
    current.wait_for_output(is_raised, "true");
    // The log is read again, with entries of both releases.
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    wait_until_ready(&lab, "m1");

    assert_eq!(unfinished_updates(), before);
    runs("waiting", 1);
    eventually("the label is removed", || current.run("node update --label-rm blocks m1").into_result());
    runs("waiting", 2);
    runs("failed", 1);
    previous.run("service rollback --detach paused_app").success();
    runs("paused", 1);
    deploy(current, "3", "--detach=false");
    for (name, _) in STACKS {
        runs(name, 3);
    }
}

/// In release 2, the job runs until it finds a file.
const RUNNING: &str = "
  job:
    image: busybox
    command: [sh, -c, 'while test RELEASE = 2 -a ! -e /done; do sleep 1; done']
    deploy: {restart_policy: {condition: none}}
  app:
    <<: *app
    depends_on: {job: {condition: service_completed_successfully}}
";

#[test]
fn queued_release_continues_after_an_upgrade_and_keeps_a_scaling() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-queue", 1, 0, &release.binary);
    let previous = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    let current = Client { program: "drover", ..previous };
    let file = tempfile::NamedTempFile::new().unwrap();
    let deploy = |version: &str, flag: &str| {
        std::fs::write(file.path(), [HEADER, RUNNING].concat().replace("RELEASE", version)).unwrap();
        let path = file.path().display();
        previous.run(&format!("stack deploy {flag} --resolve-image never -c {path} shop")).success();
    };
    previous.load("busybox");
    deploy("1", "--detach=false");
    deploy("2", "--detach");
    previous.wait_for_output("service ps shop_job", "Running");
    deploy("3", "--detach");
    previous.run("service scale --detach shop_app=2").success();
    previous.wait_for_output("stack history shop", "queued");

    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss").success();

    current.wait_for_output("stack history shop", "queued");
    current.wait_for_output("exec shop_app.2 env", "VERSION=1");
    let job = current.run("ps --quiet --filter name=shop_job").success();
    current.run(&format!("exec --detach {} touch /done", job.trim())).success();
    previous.run("stack wait shop").success();
    current.wait_for_output("exec shop_app.2 env", "VERSION=3");
}
