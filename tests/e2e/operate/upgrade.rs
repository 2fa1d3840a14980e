//! Upgrades: the binary is replaced node by node, while containers and published ports stay available.
//!
//! The other binary is this build with another digest. `previous_release` has the upgrades between two releases.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::support::{CommandOutput, Lab, Load, Service, drover, eventually, fetch_from_replicas};

const PORT: u16 = 8080;

#[test]
fn upgrade_and_rollback_lose_no_request_and_restart_no_container() {
    let (lab, other) = (start_lab_with_defaults("upgrade", 3, 1, &drover()), OtherBuild::new());
    lab.drover("m1", "swarm update --autolock").success();
    let workload = Workload::start(&lab);

    // A follower serves the command, and then the leader.
    let output = upgrade(&lab, "m2", &other.path(), "").success();

    let summary = output.lines().last().unwrap();
    assert!(summary.contains(": w1, ") && summary.ends_with(", m2"), "{output}");
    assert_eq!(hosts_running(&lab, &other.path()), ["m1", "m2", "m3", "w1"]);
    upgrade(&lab, "m1", &other.path(), "").prints(&["All selected nodes run this binary already."]);
    lab.drover("m2", "audit").prints(&["node install", &digest(&other.path())]);

    let (leader, _) = eventually("there is a leader", || lab.leader("m1"));
    let previous = binary(&lab, &leader).with_extension("previous");
    upgrade(&lab, &leader, &previous, "").prints(&[&format!("{leader}: back after")]);

    assert_eq!(hosts_running(&lab, &drover()), ["m1", "m2", "m3", "w1"]);
    replace_by_hand(&lab, "w1", &other.path());
    assert_eq!(hosts_running(&lab, &other.path()), ["w1"]);
    workload.assert_undisturbed(&lab);
    lab.drover("m1", "service rm web").success();
    lab.wait_until_clean();
    for host in lab.hosts() {
        let pid = lab.daemon_pid(host).unwrap().to_string();
        eventually("the shims of the former binary are reaped", || {
            let states = CommandOutput::run(Command::new("ps").args(["-o", "state=", "--ppid", &pid])).stdout;
            if states.contains('Z') { Err(states) } else { Ok(()) }
        });
    }
}

#[test]
fn new_cluster_with_a_hold_has_the_previous_format_until_its_release() {
    let lab = Lab::start_with("hold-format", 1, 0, &["--no-init"]);
    lab.drover("m1", &format!("swarm init --hold-format --advertise-addr {}", lab.address("m1"))).success();
    lab.docker("m1", "swarm update --task-history-limit 3").success();
    lab.drover("m1", "info").prints(&["Active: 6", "Held: true"]);

    lab.drover("m1", "swarm update --hold-format=false").prints(&["The active format is 7."]);

    lab.drover("m1", "info").prints(&["Active: 7", "Held: false"]);
}

#[test]
fn upgrade_stops_at_a_node_that_does_not_return() {
    let (lab, other) = (start_lab("upgrade-stop", 1, 2, &drover()), OtherBuild::new());
    // It is valid, but no daemon can start with it.
    configure(&lab, "w1", r#"{"exec-root": "/dev/null/run"}"#);

    let error = upgrade(&lab, "m1", &other.path(), "--allow-quorum-loss --timeout 5s")
        .fails_with(&["w1 is not back after 5 s", "Upgraded: none. Remaining: w2, m1."]);

    wait_until_exited(&lab, "w1");
    assert_eq!(hosts_running(&lab, &drover()), ["m1", "w2"]);
    assert_unchanged(&lab, &["m1", "w2"]);
    upgrade(&lab, "m1", &other.path(), "--allow-quorum-loss").fails_with(&["w1: it", "--exclude"]);
    upgrade(&lab, "m1", &other.path(), "--exclude w1,m1").prints(&["Upgraded to Drover", ": w2"]);

    let go_back = error.lines().find_map(|line| line.trim().strip_suffix(" && systemctl restart drover"));
    lab.sh("w1", go_back.unwrap()).success();
    configure(&lab, "w1", "{}");
    lab.run_lab("start", &["w1"]).success();
    assert_eq!(hosts_running(&lab, &drover()), ["m1", "w1"]);
    eventually("the same command continues", || {
        upgrade(&lab, "m1", &other.path(), "--allow-quorum-loss").into_result()
    });
    assert_eq!(hosts_running(&lab, &other.path()), ["m1", "w1", "w2"]);
    clients_without_the_lock_restart_one_node_at_a_time(&lab);
}

fn clients_without_the_lock_restart_one_node_at_a_time(lab: &Lab) {
    let path = format!("binaries/sha256:{}", digest(&drover()));
    configure(lab, "w1", r#"{"exec-root": "/dev/null/run"}"#);
    post(lab, &format!("nodes/w1/{path}/stage"), &format!("-T {}", drover().display())).prints(&["200"]);

    post(lab, &format!("nodes/w1/{path}/install"), "").success();

    post(lab, &format!("nodes/w2/{path}/install"), "").prints(&["is restarting node w1", "409"]);
}

#[test]
fn upgrade_changes_nothing_unless_it_can_succeed() {
    let (lab, other) = (start_lab("upgrade-refusal", 1, 1, &drover()), OtherBuild::new());
    let refuses = |file: &Path, flags: &str, reason: &str| {
        upgrade(&lab, "m1", file, flags).fails_with(&[reason, "The upgrade was not started."]);
    };
    let mut start = fs::read(drover()).unwrap();
    start.truncate(4096);
    let truncated = other.0.path().join("truncated");
    fs::write(&truncated, &start).unwrap();
    // `e_machine` of RISC-V.
    start[18] = 243;
    let foreign = other.0.path().join("foreign");
    fs::write(&foreign, &start).unwrap();

    refuses(&other.path(), "", "--allow-quorum-loss");
    refuses(&truncated, "--allow-quorum-loss", "w1, m1: the file is truncated");
    refuses(&foreign, "--node w1", "w1: the file is for another processor");
    refuses(Path::new("/bin/true"), "--node w1", "w1: the file is not a binary of Drover");
    upgrade(&lab, "m1", &other.path(), "--node w9").fails_with(&["w9 not found"]);
    upgrade(&lab, "w1", &other.path(), "").fails_with(&["not a swarm manager"]);
    upgrade(&lab, "m1", &other.path(), "--node w1 --dry-run").prints(&["Nothing was changed."]);
    let planned = upgrade(&lab, "m1", &other.path(), "--node w1 --dry-run --format json").success();
    assert_eq!(serde_json::from_str::<serde_json::Value>(&planned).unwrap()["Action"], "upgrade");

    post(&lab, "upgrades/first/lock", "").prints(&["204"]);
    refuses(&other.path(), "--node w1", "another upgrade is in progress");
    for verb in ["stage", "discard", "install"] {
        post(&lab, &format!("nodes/w1/binaries/sha256:{}/{verb}", "0".repeat(64)), "").prints(&["409"]);
    }
    post(&lab, "upgrades/first/unlock", "").prints(&["204"]);

    configure(&lab, "w1", r#"{"data-rot": "/srv"}"#);
    refuses(&other.path(), "--allow-quorum-loss", "data-rot");

    let directory = lab.host_dir("w1").join("bin").display().to_string();
    lab.sh("w1", &format!("mount -o bind,ro {directory} {directory}")).success();
    refuses(&other.path(), "--node w1", "Read-only file system");
    lab.sh("w1", &format!("umount {directory}")).success();

    configure(&lab, "w1", r#"{"remote-upgrade": false}"#);
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    lab.run_lab("start", &["w1"]).success();
    eventually("w1 refuses upgrades", || {
        let error = upgrade(&lab, "m1", &other.path(), "--node w1").fails_with(&[]);
        if error.contains("--remote-upgrade=false") { Ok(()) } else { Err(error) }
    });

    assert_eq!(hosts_running(&lab, &drover()), ["m1", "w1"]);
    assert_unchanged(&lab, &["m1", "w1"]);
}

/// The binary under test with a further byte, in a directory.
pub struct OtherBuild(TempDir);

impl OtherBuild {
    pub fn new() -> Self {
        let build = Self(tempfile::tempdir().unwrap());
        fs::copy(drover(), build.path()).unwrap();
        OpenOptions::new().append(true).open(build.path()).unwrap().write_all(b"\n").unwrap();
        build
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("drover")
    }
}

/// A service with a task on each host, and requests to it from outside of the lab.
pub struct Workload {
    containers: BTreeMap<String, BTreeSet<u32>>,
    /// With a connection per request, and with one connection per host, whose end is a failure.
    loads: [Load; 2],
}

impl Workload {
    pub fn start(lab: &Lab) -> Self {
        let hosts = lab.addresses(&lab.hosts());
        let web = Service::create(lab, "m1", "web", "--mode global --publish 8080:8080 drover/whoami");
        web.wait_until_running(hosts.len());
        for host in &hosts {
            eventually("all tasks answer", || fetch_from_replicas(*host, PORT, hosts.len()));
        }
        let loads = [Load::start(&hosts, PORT), Load::start_keep_alive(&hosts, PORT)];
        Self { containers: lab.all_containers(), loads }
    }

    pub fn assert_undisturbed(self, lab: &Lab) {
        for load in self.loads {
            println!("{}", load.stop().assert_no_failures());
        }
        eventually("the same processes run", || {
            let containers = lab.all_containers();
            if containers == self.containers { Ok(()) } else { Err(format!("{containers:?}")) }
        });
    }
}

/// Starts a lab that also tolerates restarts without an announcement: after a kill, or of the previous release.
pub fn start_lab(test: &str, managers: u8, workers: u8, binary: &Path) -> Lab {
    let lab = start_lab_with_defaults(test, managers, workers, binary);
    // Beside other tests, an unoptimized daemon needs more than the default of three seconds to restart.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    lab
}

fn start_lab_with_defaults(test: &str, managers: u8, workers: u8, binary: &Path) -> Lab {
    let lab = Lab::start_for_faults_with(test, managers, workers, &["--binary", binary.to_str().unwrap()]);
    wait_until_ready(&lab, "m1");
    lab
}

pub fn wait_until_ready(lab: &Lab, manager: &str) {
    eventually("all nodes are ready", || {
        let nodes = lab.nodes(manager)?;
        let is_ready = |(host, (status, role)): (&String, &(String, String))| {
            status == "Ready" && (host.starts_with('w') || role == "Leader" || role == "Reachable")
        };
        if nodes.iter().all(is_ready) { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}

/// Does what the manual says, with a signal and `lab start` in place of systemd.
pub fn replace_by_hand(lab: &Lab, host: &str, file: &Path) {
    let (path, pid) = (binary(lab, host), lab.daemon_pid(host).unwrap());
    let (file, path) = (file.display(), path.display());
    lab.sh(host, &format!("install {file} {path}.new && mv {path}.new {path} && kill -INT {pid}")).success();
    wait_until_exited(lab, host);
    lab.run_lab("start", &[host]).success();
}

pub fn wait_until_exited(lab: &Lab, host: &str) {
    eventually("the daemon has exited", || lab.daemon_pid(host).map_or(Ok(()), |pid| Err(pid.to_string())));
}

pub fn upgrade(lab: &Lab, host: &str, file: &Path, flags: &str) -> CommandOutput {
    let mut command = lab.client(&lab.socket(host));
    CommandOutput::run(command.arg("upgrade").arg(file).args(flags.split_whitespace()))
}

/// Sends a request to `m1`, and prints the body and the status.
fn post(lab: &Lab, path: &str, flags: &str) -> CommandOutput {
    let curl =
        format!("curl -sS -m 120 -X POST -w '%{{http_code}}' --unix-socket {}", lab.socket("m1").display());
    lab.sh("m1", &format!("{curl} {flags} http://d/drover/{path}"))
}

fn configure(lab: &Lab, host: &str, json: &str) {
    fs::write(lab.host_dir(host).join("daemon.json"), json).unwrap();
}

pub fn binary(lab: &Lab, host: &str) -> PathBuf {
    lab.host_dir(host).join("bin/drover")
}

fn digest(file: &Path) -> String {
    CommandOutput::run(Command::new("sha256sum").arg(file)).success()[..64].to_owned()
}

fn is_same(a: &Path, b: &Path) -> bool {
    CommandOutput::run(Command::new("cmp").arg("--silent").args([a, b])).is_success()
}

/// Returns the hosts whose daemon executes a copy of a file.
pub fn hosts_running<'a>(lab: &'a Lab, file: &Path) -> Vec<&'a str> {
    let is_running = |pid: i32| is_same(Path::new(&format!("/proc/{pid}/exe")), file);
    lab.hosts().into_iter().filter(|host| lab.daemon_pid(host).is_some_and(is_running)).collect()
}

/// Asserts that hosts have their first binary, and no other file beside it.
fn assert_unchanged(lab: &Lab, hosts: &[&str]) {
    for host in hosts {
        assert!(is_same(&binary(lab, host), &drover()), "{host}");
        assert_eq!(fs::read_dir(lab.host_dir(host).join("bin")).unwrap().count(), 1, "{host}");
    }
}
