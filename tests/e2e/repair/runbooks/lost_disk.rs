//! Nodes lose their data root, a part of their log, or `place.json`.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use super::runbook::Runbook;
use super::{demote_m2_and_m3, join_token, node_id, start_daemons, stop_daemons};
use crate::support::{Lab, Service, eventually};

/// The size of the change that is damaged.
const CHANGE_BYTES: usize = 100_000;

#[test]
fn nodes_recover_from_lost_and_damaged_files() {
    let lab = Lab::start_for_faults("lost-disk", 3, 0);
    let mut page = Runbook::open(&lab, "repair/lost-disk");
    page.set("TOKEN", join_token(&lab, "manager"));
    let archive = lab.host_dir("m1").join("data.tar").display().to_string();
    page.set("data.tar", &archive);
    let flags = "--constraint node.hostname==m3 --mount source=data,target=/data drover/whoami";
    let db = Service::create(&lab, "m1", "db", flags);
    db.wait_until_running(1);
    lab.sh("m1", &format!("tar -cf {archive} -C /etc hostname")).success();

    lab.run_lab("kill", &["m3"]).success();
    fs::remove_dir_all(lab.host_dir("m3").join("data")).unwrap();
    start_daemons(&lab, &["m3"]);
    page.follow("Empty disk");
    page.follow("Lost volume");
    assert_eq!(lab.sh("m3", "drover volume export data | tar -t | grep -c hostname").success(), "1");
    eventually("the former entry is removed", || {
        let nodes = lab.drover("m3", "node ls -q").into_result()?;
        if nodes.lines().count() == 3 { Ok(()) } else { Err(nodes) }
    });
    db.remove();

    // Restarts of daemons are not to replace tasks.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 1m").success();
    Service::create(&lab, "m1", "web", "--constraint node.hostname==m2 drover/whoami").wait_until_running(1);
    let before = (node_id(&lab, "m2"), lab.containers("m2"));
    damage_log(&lab, "m2");
    page.follow("Damaged log");
    wait_until_manager(&lab, "m2");
    remove_node_record(&lab, "m2");
    page.follow("Missing place.json");
    wait_until_manager(&lab, "m2");
    assert_eq!((node_id(&lab, "m2"), lab.containers("m2")), before);

    demote_m2_and_m3(&lab);
    remove_node_record(&lab, "m1");
    lab.drover("m1", "ps").success();
    lab.drover("m1", "swarm init").fails_with(&["already part of a swarm"]);
    page.follow("Missing place.json on the only manager");
    assert!(state_dir(&lab, "m1").join("place.json").exists());
    damage_log(&lab, "m1");
    page.follow("Damaged log of the only manager");
    let configs = lab.drover("m1", "config ls --format '{{.Name}}'").success();
    assert_eq!(configs, "after-m2\ndamaged-m2", "only the changes from the damage on are lost");
    lab.drover("m1", "service ls").prints(&["web"]);

    remove_node_record(&lab, "m2");
    assert_eq!(lab.containers("m2").len(), 1);
    lab.drover("m2", "swarm leave --force").success();
    assert!(lab.containers("m2").is_empty(), "leaving removes the tasks of a node that cannot start");
}

fn state_dir(lab: &Lab, host: &str) -> PathBuf {
    lab.host_dir(host).join("data/swarm")
}

fn wait_until_manager(lab: &Lab, host: &str) {
    eventually("it has the state of the cluster", || lab.drover(host, "service inspect web").into_result());
}

fn remove_node_record(lab: &Lab, host: &str) {
    stop_daemons(lab, &[host]);
    fs::remove_file(state_dir(lab, host).join("place.json")).unwrap();
    start_daemons(lab, &[host]);
}

/// Makes two changes, and overwrites a part of the first in the log of a manager. Damage of the last one would count as
/// an interrupted write.
fn damage_log(lab: &Lab, host: &str) {
    lab.sh(host, &format!("head -c {CHANGE_BYTES} /dev/urandom | drover config create damaged-{host} -"))
        .success();
    lab.drover(host, &format!("config create after-{host} /etc/hostname")).success();
    lab.drover(host, &format!("config inspect after-{host}")).success();
    stop_daemons(lab, &[host]);
    let files = fs::read_dir(state_dir(lab, host).join("raft")).unwrap().map(|entry| entry.unwrap().path());
    let segments = files.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("log-"));
    let segment = segments.max().unwrap();
    // The rest of the file is preallocated.
    let end = fs::read(&segment).unwrap().iter().rposition(|byte| *byte != 0).unwrap();
    let file = fs::OpenOptions::new().write(true).open(segment).unwrap();
    file.write_all_at(b"overwritten", (end - CHANGE_BYTES / 2) as u64).unwrap();
    start_daemons(lab, &[host]);
}
