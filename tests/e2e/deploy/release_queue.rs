//! Releases that queue, and are interrupted, cancelled and rolled back.

use std::fs;

use crate::support::{Client, CommandOutput, Lab};

/// The migration runs `$JOB`. Each release has its own version of the secret.
const FILE: &str = "
services:
  migrate:
    image: busybox
    command: [sh, -c, 'echo migration $V; $JOB']
    deploy: {restart_policy: {condition: none}}
  web:
    image: busybox
    command: [httpd, -f, -h, /run/secrets]
    secrets: [{source: page, target: index.html}]
    stop_signal: SIGKILL
    ports: ['8080:80']
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
secrets: {page: {content: 'release $V'}}
";
const DEPLOY: &str = "drover stack deploy --resolve-image never -c compose.yaml shop";

#[test]
fn releases_queue_behind_a_migration_and_have_one_outcome_each() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("compose.yaml"), FILE).unwrap();
    let lab = Lab::start_hiding("release-queue", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let sh = |line: &str| lab.workstation("m1", dir.path(), &format!("export JOB=true; {line}"));
    sh("git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a").success();
    let commit = sh("git rev-parse --short=12 HEAD && echo >>compose.yaml").success();

    // Both create the network and the first version of the secret.
    let deploy = |version: u8| sh(&format!("V={version} {DEPLOY} --detach=false"));
    let outputs = std::thread::scope(|scope| {
        let other = scope.spawn(|| deploy(0));
        [deploy(1), other.join().unwrap()]
    });
    // On a slow machine, the second one arrives after the migration.
    let results = outputs.into_iter().filter(|output| !output.stderr.contains("was superseded"));
    assert!(!results.map(CommandOutput::success).collect::<String>().is_empty());

    sh(&format!("V=2 JOB='until test -e /done; do sleep 0.1; done' {DEPLOY} -d")).success();
    drover.wait_for_output("service logs shop_migrate", "migration 2");
    let interrupted = sh(&format!(
        "V=3 {DEPLOY} --detach=false -m unwanted >output & \
         timeout 60 sh -c 'until grep -qs queued output; do sleep 0.1; done'; kill -INT $!; wait $!"
    ));
    assert_eq!(interrupted.code, Some(130), "{}", interrupted.stderr);
    let resume = interrupted.stderr.split('`').find(|it| it.starts_with("drover stack wait")).unwrap();
    drover.run("stack history shop").prints(&["queued", "unwanted", &format!("{}-dirty", commit.trim())]);
    sh(&resume.replace(" wait ", " cancel ")).success();
    sh(resume).fails_with(&["was cancelled"]);

    sh(&format!("V=4 {DEPLOY} -d")).prints(&["queued", "shop_migrate"]);
    // The job may end before this command does.
    sh("drover exec $(drover ps -q -f name=shop_migrate) touch /done");
    drover.run("stack wait shop 3").success();
    drover.run("stack wait shop").success();
    drover.wait_for_response(8080, "release 4");

    sh(&format!("V=5 JOB=false {DEPLOY} --detach=false --failure-action rollback")).fails_with(&[
        "migration 5",
        "job shop_migrate has failed",
        "rolled back to revision 4",
    ]);
    drover.run("stack wait shop").fails_with(&["job shop_migrate has failed"]);
    drover.run("stack cancel shop").fails_with(&["no queued or running release"]);
    drover.wait_for_response(8080, "release 4");
}
