//! Backups of a project that is deployed from a checkout on the server.

use std::fs;

use super::backup_runs::undo_command;
use crate::support::{Client, Lab, eventually, eventually_prints};

const COMPOSE_FILE: &str = "
services:
  web:
    image: busybox
    command: sleep 9999
    stop_signal: SIGKILL
    volumes:
      - {type: bind, source: ./data, target: /data, bind: {x-ship: false}}
      - {type: bind, source: ./db.sqlite, target: /db, bind: {x-ship: false}}
      - ./site.conf:/site.conf:ro
    deploy:
      placement: {constraints: [node.labels.shop == yes]}
  agent: {image: busybox, command: sleep 9999, stop_signal: SIGKILL, volumes: ['/var/tmp:/spool']}
";
const READ: &str = "exec shop_web.1 sh -c 'cat /data/file /db /site.conf; stat -c %u /data/file /db'";
const SAVED: &str = "saved\nsaved\nsite\n33\n33";

#[test]
fn directories_of_a_checkout_are_saved_and_restored() {
    let checkout = tempfile::tempdir_in("/var/tmp").unwrap();
    let project = checkout.path().to_str().unwrap();
    let lab = &Lab::start_with("backup-directories", 1, 1, &["--private-dir", project]);
    let [drover, worker] = ["m1", "w1"].map(|host| Client { lab, host, program: "drover" });
    let sh = |line: &str| lab.sh("m1", &format!("cd {project} && {line}"));
    let (file, target) = (lab.host_dir("m1").join("compose.yaml"), lab.host_dir("m1").join("target"));
    drover.load("busybox");
    worker.load("busybox");
    fs::write(&file, COMPOSE_FILE).unwrap();
    sh(&format!("cp {} . && mkdir data && echo site >site.conf", file.display())).success();
    sh("echo saved | tee data/file >db.sqlite && chown 33 data/file db.sqlite").success();
    drover.run("node update --label-add shop=yes m1").success();
    sh("drover stack deploy --detach=false --resolve-image never --accept-risk host-path shop").success();
    sh(&format!("mkdir {0} && echo 'a passphrase' | drover backup target set {0}", target.display()))
        .success();

    let run = drover.run("backup run shop");

    assert!(run.stderr.contains("warning: /var/tmp of service shop_agent is not saved"), "{run:?}");
    run.prints(&[&format!("Saved {project}/data on m1"), &format!("Saved {project}/db.sqlite on m1")]);
    eventually("the unsaved path is a problem", || {
        let why = drover.run("why");
        if why.stdout.contains("backups leave out /var/tmp") { Ok(()) } else { Err(why.stdout) }
    });

    sh("echo later | tee data/file >db.sqlite").success();
    let restored = drover.run("backup restore shop").success();

    assert!(restored.contains(&format!("stays on node m1 as {project}/data.copy-")), "{restored}");
    assert_eq!(drover.run(READ).success(), SAVED);
    assert_eq!(sh("cat data.copy-*/file db.sqlite.copy-*").success(), "later\nlater");
    assert_eq!(drover.run(&format!("backup cat {project}/db.sqlite")).success(), "saved");
    assert_eq!(sh("drover backup cat ./data/ file").success(), "saved");

    sh(undo_command(&restored)).success();

    assert_eq!(sh("cat data/file db.sqlite data.copy-*/file").success(), "later\nlater\nsaved");

    for mode in ["rw", "ro"] {
        sh(&format!("drover run -d --name user -v $PWD/data:/data:{mode} busybox sleep 999")).success();
        drover.run("backup restore shop --dry-run").prints(&["is in use on node m1 by user"]);
        sh("drover rm --force user").success();
    }
    sh("chattr +i db.sqlite").success();

    let failed = drover.run("backup restore shop");

    sh("chattr -i db.sqlite").success();
    failed.fails_with(&["db.sqlite"]);
    assert_eq!(sh("cat data/file db.sqlite").success(), "later\nlater");

    // The other node has never had the checkout.
    drover.run("node update --label-add shop=yes w1").success();
    let moved = drover.run(&format!("volume restore {project}/data --node w1")).success();

    assert_eq!(drover.run(READ).success(), SAVED);
    drover.run("service ps --filter desired-state=running --format {{.Node}} shop_web").prints(&["w1"]);

    sh(undo_command(&moved)).success();

    eventually_prints(&["later\nlater"], || drover.run("exec shop_web.1 cat /data/file /db"));

    sh("drover backup run shop && mount --bind data data").success();
    drover.run(&format!("volume restore {project}/data --only")).fails_with(&["a file system is mounted at"]);

    sh("umount data && drover stack rm --detach=false shop && rm -r data").success();
    lab.sh("w1", &format!("rm -r {project}/data")).success();

    let restore = format!("first run `drover volume restore {project}/data --at");
    // The directory is gone, then empty, and then a project volume would replace it.
    for change in ["true", "mkdir data", "sed -i '/source: ..data/s/false/true/' compose.yaml"] {
        sh(&format!("{change} && drover stack plan --resolve-image never shop"))
            .fails_with(&["abandoned-data", &restore]);
    }

    lab.sh("w1", &format!("mkdir {project}/data && touch {project}/data/file")).success();
    let bind = format!("first run `drover volume bind {project}/data NODE`");
    sh("drover stack plan --resolve-image never shop").fails_with(&["has files on w1", &bind]);
}
