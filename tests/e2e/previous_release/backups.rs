//! Backups that the previous release has written to a target.

use std::fs;

use super::PreviousRelease;
use crate::operate::upgrade::{start_lab, upgrade};
use crate::support::{Client, drover};

const COMPOSE_FILE: &str = "
services:
  db: &idle {image: busybox, command: sleep 9999, stop_signal: SIGKILL, volumes: ['data:/data']}
  web: {<<: *idle, volumes: ['uploads:/data']}
volumes: {data: {}, uploads: {}}
";

#[test]
fn backups_are_listed_and_restored_by_their_ids() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-backups", 1, 0, &release.binary);
    let previous = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    let current = Client { program: "drover", ..previous };
    let (dir, target) = (lab.host_dir("m1"), lab.host_dir("m1").join("target"));
    let write = |text: &str| {
        for service in ["db", "web"] {
            previous.run(&format!("exec shop_{service}.1 sh -c 'echo {text} >/data/file'")).success();
        }
    };
    let read = || {
        ["db", "web"].map(|service| current.run(&format!("exec shop_{service}.1 cat /data/file")).success())
    };
    previous.load("busybox");
    fs::write(dir.join("compose.yaml"), COMPOSE_FILE).unwrap();
    fs::write(dir.join("passphrase"), "a passphrase").unwrap();
    fs::create_dir(&target).unwrap();
    let (dir, target) = (dir.display(), target.display());
    previous
        .run(&format!("stack deploy --detach=false --resolve-image never -c {dir}/compose.yaml shop"))
        .success();
    previous.run(&format!("backup target set --passphrase-file {dir}/passphrase {target}")).success();
    previous.wait_for_output("backup ls --format {{.Status}} shop", "ok\nok");
    write("saved");
    previous.run("backup run shop").success();
    let ids = previous.run("backup ls --format {{.ID}} shop").success();

    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss").success();
    let is_raised = "info --format '{{eq .Swarm.Cluster.Format.Active .Swarm.Cluster.Format.Supported}}'";
    current.wait_for_output(is_raised, "true");
    write("later");
    current.run("backup run shop").success();

    let (of_data, of_uploads) = ids.split_once('\n').unwrap();
    current.run("backup ls --all").prints(&[of_data, of_uploads]);
    previous.run(&format!("volume restore shop_uploads --at {of_uploads}")).success();
    assert_eq!(read(), ["later", "saved"]);
    write("later");
    current.run(&format!("backup restore shop --at {of_data}")).success();
    assert_eq!(read(), ["saved", "saved"]);
}
