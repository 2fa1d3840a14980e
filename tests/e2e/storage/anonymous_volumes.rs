//! The data of anonymous volumes is retained, or stays with its slot.

use std::fs;

use crate::support::{Client, Lab, Service, eventually};

const PROGRAM: &str =
    "sh -c 'trap \"echo end >>/data/log; exit\" TERM; echo start >>/data/log; sleep 999 & wait'";

#[test]
fn written_volume_outlives_its_service_and_a_slot_takes_over_the_present_data() {
    let lab = Lab::start("anonymous", 1, 0);
    let drover = |args: &str| lab.drover("m1", args);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    drover("create --name base --volume /data --volume /unused busybox true").success();
    drover("commit base localhost/db").success();
    drover("rm --volumes base").success();
    let flags = format!("--no-resolve-image --update-monitor 1s localhost/db {PROGRAM}");
    let [old, db] = ["old", "db"].map(|name| Service::create(&lab, "m1", name, &flags));
    let wait_for_rows = |args: &str, count: usize| {
        let (rows, _) = eventually(args, || {
            let rows = drover(args).stdout;
            if rows.lines().count() == count { Ok(rows) } else { Err(rows) }
        });
        rows
    };
    let log = lab.host_dir("m1").join("data/volumes/db.1.anonymous/_data/data/log");
    wait_for_rows("volume ls --retained --quiet", 2);

    old.remove();
    for (change, predecessors) in [
        ("update --anonymous-volumes slot", 1),
        ("update --force", 2),
        // The service keeps its slot volume without the setting.
        ("update --force --label-rm drover.anonymous_volumes", 3),
    ] {
        db.wait_until_running(1);
        drover(&format!("service {change} --detach db")).success();
        let expected = "start\nend\n".repeat(predecessors) + "start";
        eventually(&format!("the new task has its log after {change}"), || {
            let text = drover("exec db cat /data/log").into_result()?;
            if text == expected { Ok(()) } else { Err(text) }
        });
    }
    assert_eq!(fs::read_to_string(log).unwrap().matches("start").count(), 4);
    db.remove();

    assert!(wait_for_rows("volume ls --quiet", 2).contains("db.1.anonymous"));
    drover("volume prune --force").success();
    drover("volume ls --retained").prints(&["old.1", "/data"]);
    let name = wait_for_rows("volume ls --retained --quiet", 1);
    drover(&format!("run --rm --volume {}:/data busybox cat /data/log", name.trim())).prints(&["start"]);
}
