//! Failures of nodes, managers, disks and backups.

use std::fs;

use serde_json::Value;

use super::application::{cluster_failure, create_database, start_lab};
use super::table::{Table, problems, wait_until_healthy};
use crate::support::{Lab, eventually};

/// Hosts of a lab have no systemd, so that `lab start` stands for this remedy.
const START: &str = "systemctl start drover";
/// Stands for a firewall outside of the node, which does not inspect this hook.
const BLOCK_MANAGER_PORT: &str = "nft 'add table inet blocked; add chain inet blocked outside { type filter hook prerouting priority -10; }; \
                                  add rule inet blocked outside iif != lo tcp dport 2377 drop'";

fn drop_new_connections(port: u16) -> String {
    format!(
        "nft 'add table inet own; add chain inet own input {{ type filter hook input priority 0; }}; \
         add rule inet own input ct state established accept; add rule inet own input iif != lo tcp dport {port} drop'"
    )
}

#[test]
fn failures_of_nodes_and_managers_are_named_and_remedied() {
    let lab = start_lab("problems-nodes", 3, 1);
    create_database(&lab, "w1", "--constraint node.hostname==w1");
    let table = Table::open(&lab);
    let run = |verb: &str, args: &[&str]| drop(lab.run_lab(verb, args).success());

    table.check(&[
        cluster_failure("node down", "node-down", "w1")
            .induce_with(|| run("kill", &["w1"]))
            .says(&["worker is down"])
            .repair(START, || run("start", &["w1"])),
        cluster_failure("daemon of a manager killed", "node-down", "m2")
            .induce_with(|| run("kill", &["--daemon", "m2"]))
            .says(&["2 of 3; a quorum needs 2"])
            .repair(START, || run("start", &["m2"])),
    ]);
    table.check(&[cluster_failure("manager port blocked", "manager-unreachable", "m3")
        .induce_on("m3", BLOCK_MANAGER_PORT)
        .repair("2377/tcp", || drop(lab.sh("m3", "nft delete table inet blocked").success()))]);
    table.check(&[cluster_failure("manager port dropped by the leader's firewall", "firewall-drop", "")
        .induce_on("w1", &drop_new_connections(2377))
        .induce_on("m1", &drop_new_connections(2377))
        .says(&["the firewall of m1 drops", "2377/tcp"])
        .remedy_on("m1", "tcp dport 2377 accept")]);
    table.check(&[cluster_failure("manager port dropped by a follower's firewall", "node-unreported", "")
        .induce_on("m2", &drop_new_connections(2377))
        .repair("drover network doctor", || {
            let doctor = lab.drover("m2", "network doctor").stdout;
            assert!(doctor.contains("tcp dport 2377 accept"), "{doctor}");
            lab.sh("m2", "nft delete table inet own").success();
        })]);
    table.check(&[cluster_failure("port of images dropped by the node's firewall", "firewall-drop", "")
        .induce_on("w1", &drop_new_connections(7946))
        .says(&["for images", "7946/tcp"])
        .remedy_on("w1", "tcp dport 7946 accept")]);
    table.check(&[cluster_failure("lost quorum", "quorum-lost", "")
        .induce_with(|| run("kill", &["m2", "m3"]))
        .says(&["no answer from m2, m3"])
        .repair(START, || run("start", &["m2", "m3"]))]);
    table.check(&[cluster_failure("locked manager", "node-down", "m3")
        .prepare("drover swarm update --autolock=true")
        .induce_with(|| restart_locked(&lab, "m3"))
        .says(&["autolock is on"])
        .remedy_on("m3", "drover swarm unlock")
        .repair("drover swarm unlock", || {
            let key = lab.drover("m1", "swarm unlock-key -q").success();
            lab.sh("m3", &format!("echo {key} | drover swarm unlock")).success();
        })]);
}

fn restart_locked(lab: &Lab, host: &str) {
    eventually("its key is encrypted", || {
        let identity =
            fs::read(lab.host_dir(host).join("data/swarm/identity.pem")).map_err(|it| it.to_string())?;
        if identity.starts_with(b"-----BEGIN") { Err("it is in plain text".to_owned()) } else { Ok(()) }
    });
    lab.run_lab("kill", &["--daemon", host]).success();
    lab.run_lab("start", &[host]).success();
}

#[test]
fn failures_of_disks_and_backups_are_named_and_remedied() {
    let lab = start_lab("problems-disks", 1, 1);
    let data = lab.move_data_root_to_tmpfs("w1");
    create_database(&lab, "w1", "--constraint node.hostname==w1");
    crate::storage::backup_schedule::restart(&lab, &lab.host_dir("m1").join("backups"), "2s");
    let table = Table::open(&lab);
    let remount = |option: &str, column: &str, percent: u32| {
        format!(
            "mount -o remount,{option}=$(($(df -B1 --output={column} {data} | tail -1) * {percent} / 100)) {data}"
        )
    };
    let filled = |title, kind, percent| {
        cluster_failure(title, kind, "w1")
            .induce_on(
                "w1",
                &format!("mount -o remount,size=2g {data} && drover create --name stopped drover/whoami"),
            )
            .induce_on("w1", "head -c 48M /dev/urandom > /run/large && drover cp /run/large stopped:/")
            .induce_on("w1", &remount("size", "used", percent))
            .says(&[&data])
            .remedy_on("w1", "system df")
            .repair("a prune", || {
                drop(lab.sh("w1", "drover system df && drover system prune --force").success())
            })
    };

    table.check(&[
        cluster_failure("backup without its passphrase", "backup-failing", "m1")
            .says(&["no earlier backup"])
            .repair("passphrase file", || write_passphrase(&lab)),
        filled("disk almost full", "disk-low", 108),
    ]);
    table.check(&[filled("full disk", "disk-full", 100)]);
    table.check(&[cluster_failure("no inodes left", "disk-full", "w1")
        .induce_on("w1", &format!("mkdir {data}/many && cd {data}/many && seq 2000 | xargs touch"))
        .induce_on("w1", &remount("nr_inodes", "iused", 100))
        .says(&["100 % of the inodes"])
        .repair("enlarge the file system", || {
            drop(lab.sh("w1", &remount("nr_inodes", "iused", 200)).success())
        })]);
    lab.drover("m1", "why --format json").prints(&["LastBackup"]);
}

#[test]
fn problem_keeps_its_start_on_all_managers_across_elections_and_restarts() {
    let lab = Lab::start_for_faults("problems-leader", 3, 0);
    crate::storage::backup_schedule::restart(&lab, &lab.host_dir("m1").join("backups"), "2s");
    let expected = start_of_backup_problem(&lab, "m1");
    let check = |hosts: &[&str]| {
        for host in hosts {
            assert_eq!(start_of_backup_problem(&lab, host), expected, "{host}");
        }
    };
    check(&lab.hosts());

    let (leader, _) = eventually("there is a leader", || lab.leader("m1"));
    lab.run_lab("kill", &["--daemon", &leader]).success();
    let others = lab.hosts_except(&[&leader]);
    eventually("the former leader is down", || {
        let listed = problems(&lab, others[0])?;
        assert!(listed.iter().any(|problem| problem["Since"] == expected), "{listed:?}");
        listed.iter().any(|problem| problem["Kind"] == "node-down").then_some(()).ok_or(format!("{listed:?}"))
    });
    check(&others);
    lab.run_lab("kill", &["--daemon", others[0], others[1]]).success();
    lab.run_lab("start", &lab.hosts()).success();
    check(&lab.hosts());

    write_passphrase(&lab);
    lab.hosts().iter().for_each(|host| wait_until_healthy(&lab, host));
}

/// Waits for a current list with that problem.
fn start_of_backup_problem(lab: &Lab, host: &str) -> i64 {
    eventually("backups fail", || {
        let output = lab.drover(host, "why --format json");
        let list: Value = serde_json::from_str(&output.stdout).map_err(|_| output.stderr)?;
        let problem = list["Problems"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|problem| problem["Kind"] == "backup-failing");
        problem
            .filter(|_| list["Incomplete"] == "")
            .and_then(|problem| problem["Since"].as_i64())
            .ok_or(output.stdout)
    })
    .0
}

fn write_passphrase(lab: &Lab) {
    fs::write(lab.host_dir("m1").join("passphrase"), "correct horse battery staple").unwrap();
}
