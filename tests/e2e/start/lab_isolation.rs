//! Labs are isolated from each other, and removed completely.

use std::fs;
use std::process::Command;

use crate::support::{CommandOutput, Lab, Service, eventually, fetch};

#[test]
fn labs_are_isolated_and_removed_completely() {
    let one = Lab::start("one", 1, 1);
    let two = Lab::start("two", 1, 1);
    let twice = CommandOutput::run(two.lab_command("up").args(["--managers", "1", "--workers", "1"]));
    twice.fails_with(&[two.name(), "take it down first"]);
    for lab in [&one, &two] {
        Service::create(lab, "m1", "web", "--replicas 2 --publish 8080:8080 drover/whoami")
            .wait_until_running(2);
    }
    for lab in [&one, &two] {
        eventually("the lab's own hosts respond", || fetch(lab.address("w1"), 8080));
    }
    assert_ne!(one.address("m1"), two.address("m1"));
    for command in ["pause w1", "start w1", "partition w1"] {
        two.drover("m1", &format!("lab {command} --name {}", two.name()))
            .fails_with(&["outside of `lab exec`"]);
    }

    one.down();
    let output = CommandOutput::run(&mut one.lab_command("ps"));
    output.fails_with(&[one.name()]);
    eventually("the other lab keeps running", || fetch(two.address("w1"), 8080));
    everything_is_killed(&two);
    assert!(!leftovers(two.name()).is_empty(), "there are resources to remove");
    two.down();
    for lab in [&one, &two] {
        eventually("nothing remains of the lab", || {
            let remaining = leftovers(lab.name());
            if remaining.is_empty() { Ok(()) } else { Err(remaining.join("\n")) }
        });
    }

    let again = Lab::start("one", 1, 1);
    eventually("a new lab of the same name is empty", || {
        let nodes = again.nodes("m1")?;
        if nodes.values().filter(|(status, _)| status == "Ready").count() == 2 {
            Ok(())
        } else {
            Err(format!("{nodes:?}"))
        }
    });
    assert_eq!(again.drover("m1", "service ls -q").success(), "");
}

/// Kills all processes of a lab at once. Their mounts, links and cgroups remain for `down`.
fn everything_is_killed(lab: &Lab) {
    let cgroup_prefix = format!("drover-{}-", lab.name());
    for pid in pids() {
        let cgroup = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        if cgroup.contains(&cgroup_prefix) {
            Command::new("kill").args(["-KILL", &pid.to_string()]).status().unwrap();
        }
    }
}

fn pids() -> Vec<u32> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// Returns everything on the machine that belongs to a lab: mounts, cgroups, links, nftables tables, directories and
/// processes.
pub fn leftovers(lab: &str) -> Vec<String> {
    let mut all = Vec::new();
    let mut add = |kind: &str, text: &str| {
        all.extend(text.lines().filter(|line| line.contains(lab)).map(|line| format!("{kind} {line}")));
    };
    let run = |program: &str, args: &[&str]| {
        let output = Command::new(program).args(args).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    add("mount", &fs::read_to_string("/proc/self/mounts").unwrap());
    add("cgroup", &run("find", &["/sys/fs/cgroup", "-type", "d"]));
    add("link", &run("ip", &["-o", "link"]));
    add("tables", &run("nft", &["list", "ruleset"]));
    add("folder", &run("find", &["/var/lib/drover-lab", "/run", "/tmp", "-maxdepth", "1"]));
    for pid in pids() {
        // A zombie process has no namespace any more.
        let Ok(namespace) = fs::read_link(format!("/proc/{pid}/ns/net")) else { continue };
        let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        let command_line = read("cmdline").replace('\0', " ");
        add(
            "process",
            &format!("{} {command_line} {}", namespace.display(), read("cgroup").replace('\n', " ")),
        );
    }
    all
}
