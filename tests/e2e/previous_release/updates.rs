//! Updates that the previous release has left unfinished.

use super::PreviousRelease;
use crate::operate::upgrade::{start_lab, upgrade, wait_until_ready};
use crate::support::{Client, drover, eventually};

/// In release 2, `web` waits for a job that needs a label, `api` for one that fails, and the new task of `worker` exits.
const FILE: &str = "
x-app: &app
  image: busybox
  command: httpd -f
  environment: [VERSION=RELEASE]
  stop_signal: SIGKILL
  deploy: {update_config: {monitor: 100ms}}
services:
  slow:
    image: busybox
    command: echo RELEASE
    deploy: {restart_policy: {condition: none}, placement: {constraints: [node.labels.blocks!=RELEASE]}}
  failing:
    image: busybox
    command: test RELEASE != 2
    deploy: {restart_policy: {condition: none}}
  web:
    <<: *app
    depends_on: {slow: {condition: service_completed_successfully}}
  api:
    <<: *app
    depends_on: {failing: {condition: service_completed_successfully}}
  worker:
    <<: *app
    command: [sh, -c, 'test RELEASE != 2 && exec httpd -f']
    deploy: {update_config: {monitor: 5s}}
";

#[test]
fn pending_and_paused_updates_continue_after_an_upgrade() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-updates", 1, 0, &release.binary);
    let previous = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    let current = Client { program: "drover", ..previous };
    let file = tempfile::NamedTempFile::new().unwrap();
    let deploy = |client: Client, version: &str, flag: &str| {
        std::fs::write(file.path(), FILE.replace("RELEASE", version)).unwrap();
        client
            .run(&format!("stack deploy {flag} --resolve-image never -c {} shop", file.path().display()))
            .success();
    };
    let runs = |name: &str, version: u32| {
        current.wait_for_output(&format!("exec shop_{name}.1 env"), &format!("VERSION={version}"));
    };
    let unfinished_updates = || {
        [
            ("web", "shop_slow to complete"),
            ("api", "shop_failing, which has failed"),
            ("worker", "update paused"),
        ]
        .map(|(name, status)| {
            let format = "{{json .UpdateStatus}} {{json .Spec}} {{json .PreviousSpec}}";
            previous.wait_for_output(&format!("service inspect --format '{format}' shop_{name}"), status)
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
    runs("web", 1);
    eventually("the label is removed", || current.run("node update --label-rm blocks m1").into_result());
    runs("web", 2);
    runs("api", 1);
    previous.run("service rollback --detach shop_worker").success();
    runs("worker", 1);
    deploy(current, "3", "--detach=false");
    for name in ["web", "api", "worker"] {
        runs(name, 3);
    }
}
