//! A task does not start beside its predecessor: on the node of a volume, and with fencing on any node.

use std::path::Path;
use std::{fs, thread};

use crate::support::{Client, Lab, Service, eventually};

/// Like a database, the program takes its time to stop: until the file `release` exists, which it then removes.
const SLOW_STOP: &str = "'trap \"touch /data/stopping; until rm /data/release; do sleep 0.1; done; \
    echo end >>/data/log; exit\" TERM; echo start >>/data/log; sleep 999 & wait'";

#[test]
fn replacement_waits_for_the_writer_of_its_volume_whatever_replaced_it() {
    let lab = Lab::start_for_faults("writers", 1, 1);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let mount = "--mount type=volume,source=data,target=/data";
    let flags =
        format!("--constraint node.role==worker --stop-grace-period 1h {mount} busybox sh -c {SLOW_STOP}");
    let service = Service::create(&lab, "m1", "db", &flags);
    let data = lab.host_dir("w1").join("data/volumes/data/_data");
    let mut expected = "start\n".to_owned();
    wait_for_log(&data, &expected);
    let stop_daemon = || {
        lab.run_lab("kill", &["--daemon", "w1"]).success();
        service.wait_for_error("not available for new tasks");
        // Without an update, the task would be kept.
        lab.drover("m1", "service update --detach --force db").success();
        lab.run_lab("start", &["w1"]).success();
    };
    let scale = || {
        lab.docker("m1", "service scale -d db=0").success();
        eventually("the task has to stop", || {
            let tasks = service.tasks()?;
            if tasks.iter().any(|task| task.is_running()) { Err(format!("{tasks:?}")) } else { Ok(()) }
        });
        lab.docker("m1", "service scale -d db=1").success();
    };
    let create_again = || {
        service.remove();
        Service::create(&lab, "m1", "db", &flags);
    };

    for replace in [&stop_daemon as &dyn Fn(), &scale, &create_again] {
        service.wait_until_running(1);
        replace();

        service.wait_for_error("has stopped, which still uses volume data");
        lab.drover("m1", "service why db").prints(&["on w1, it waits until db.1."]);
        assert_eq!(read_log(&data), expected);
        fs::write(data.join("release"), "").unwrap();
        expected += "end\nstart\n";
        wait_for_log(&data, &expected);
    }
    standalone_container_waits_too(&lab, &data);

    lab.docker("m1", "service scale -d db=1").success();
    wait_for_log(&data, &(expected + "end\nstart\n"));
    node_that_leaves_stops_its_tasks_together(&lab, &data);
}

/// Only the writer of a local volume gets its grace period, and no other task has to wait for that. The others write to
/// a volume with mount options, which their replacements may use already.
fn node_that_leaves_stops_its_tasks_together(lab: &Lab, data: &Path) {
    lab.docker("w1", "volume create --opt type=tmpfs --opt device=tmpfs share").success();
    let others = "--replicas 4 --constraint node.role==worker --stop-grace-period 1h \
                  --mount type=volume,source=share,target=/data busybox sleep 999";
    Service::create(lab, "m1", "others", others).wait_until_running(4);

    thread::scope(|scope| {
        let leaving = scope.spawn(|| lab.drover("w1", "swarm leave").success());
        eventually("only the writer runs", || {
            let names = lab.docker("w1", "ps --format {{.Names}}").into_result()?;
            if names.lines().count() == 1 && names.starts_with("db.1.") { Ok(()) } else { Err(names) }
        });
        assert!(!lab.sh("w1", "timeout 1 drover start reader").is_success());
        fs::write(data.join("release"), "").unwrap();
        leaving.join().unwrap();
    });

    assert!(read_log(data).ends_with("end\n"));
}

fn standalone_container_waits_too(lab: &Lab, data: &Path) {
    lab.docker("w1", "create --name reader -v data:/data:ro busybox tail -n 1 /data/log").success();
    Service::named(lab, "m1", "db").wait_until_running(1);
    fs::remove_file(data.join("stopping")).unwrap();
    lab.docker("m1", "service scale -d db=0").success();
    eventually("the task is being stopped", || {
        fs::read(data.join("stopping")).map_err(|error| error.to_string())
    });

    assert!(!lab.sh("w1", "timeout 2 drover start reader").is_success());
    fs::write(data.join("release"), "").unwrap();

    eventually("it has run after the task", || {
        let log = lab.docker("w1", "logs reader").into_result()?;
        if log == "end" { Ok(()) } else { Err(log) }
    });
}

#[test]
fn task_with_fencing_ends_on_a_node_that_is_cut_off_before_its_replacement_starts() {
    let lab = Lab::start_for_faults("fencing", 1, 1);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let shared = lab.host_dir("m1").join("shared");
    fs::create_dir(&shared).unwrap();
    let options = format!("volume-opt=type=none,volume-opt=o=bind,volume-opt=device={}", shared.display());
    // It ignores SIGTERM, and writes until it is killed.
    let program = "sh -c 'while :; do echo $NODE >>/data/log; sleep 0.1; done'";
    let flags = format!(
        "--fencing-timeout 12s --stop-grace-period 1s --env NODE={{{{.Node.Hostname}}}} \
         --mount type=volume,source=shared,target=/data,{options} busybox {program}"
    );
    lab.drover("m1", "node update --availability pause m1").success();
    let service = Service::create(&lab, "m1", "db", &flags);
    service.wait_until_running(1);
    lab.drover("m1", "node update --availability active m1").success();

    lab.run_lab("partition", &["w1"]).success();
    service.wait_for_error("waits until db.1 on w1 has stopped");
    // A restart of the daemon must not extend the lease.
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    lab.run_lab("start", &["w1"]).success();

    let (log, _) = eventually("the replacement writes", || {
        Some(read_log(&shared)).filter(|log| log.matches("m1").count() >= 5).ok_or("too few lines".into())
    });
    let mut writers: Vec<&str> = log.lines().collect();
    writers.dedup();
    assert_eq!(writers, ["w1", "m1"]);
    lab.run_lab("heal", &[]).success();
    service.wait_for_error("fenced: its node had no contact with the managers for 12 s");
}

fn read_log(dir: &Path) -> String {
    fs::read_to_string(dir.join("log")).unwrap_or_default()
}

fn wait_for_log(dir: &Path, expected: &str) {
    eventually("each start follows an end", || {
        let log = read_log(dir);
        if log == expected { Ok(()) } else { Err(log) }
    });
}
