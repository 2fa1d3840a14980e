//! `cluster create` and `node add`, over SSH from a workstation, on the servers of `tests/empty-hosts`.

mod host_settings;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::time::Instant;

use crate::start::manual;
use crate::support::{
    CommandOutput, Lab, Pebble, S3Target, add_name, drover, eventually, eventually_prints, format_duration,
    image_archive, tests_dir,
};

const WORKSTATION: &str = "w1";
const SERVERS: [&str; 4] = ["m1", "m2", "m3", "m4"];
/// The directories in which an installation may write.
const WRITTEN_DIRS: [&str; 7] = ["/usr/local/bin", "/etc", "/var/lib", "/var/log", "/run", "/root", "/tmp"];
/// The time limit of a command, which may build and distribute images on a slow machine.
const COMMAND_SECONDS_MAX: &str = "400";

struct Setup {
    pebble: Pebble,
    lab: Lab,
    project: tempfile::TempDir,
}

impl Setup {
    fn start() -> Self {
        let lab = Lab::start_with("provision", 4, 1, &["--no-daemons"]);
        let mut up = Command::new(tests_dir().join("empty-hosts/up.sh"));
        CommandOutput::run(up.arg(lab.name()).env("DROVER_BIN", drover())).success();
        add_name(&lab, "notes.test", lab.address("m2"));
        Self { pebble: Pebble::start(&lab, WORKSTATION, 86_400), lab, project: manual::copy_example() }
    }

    /// Runs a shell command on the workstation, in the directory of the project.
    fn sh(&self, line: &str) -> CommandOutput {
        let mut command = Command::new(self.lab.host_dir(WORKSTATION).join("workstation"));
        command.args(["timeout", "--kill-after=5", COMMAND_SECONDS_MAX, "bash", "-ec", line]);
        CommandOutput::run(command.current_dir(self.project.path()))
    }

    /// Runs a shell command without single quotes on a server.
    fn ssh(&self, host: &str, line: &str) -> CommandOutput {
        self.sh(&format!("ssh root@{host} '{line}'"))
    }

    fn create_command(&self) -> String {
        // On a busy machine, a node that unpacks an image can miss heartbeats of a second.
        let flags = format!("--yes --dispatcher-heartbeat 5s {}", self.pebble.flags);
        format!("drover cluster create {flags} prod root@m1 root@m2 root@m3")
    }

    /// Returns the command that sends a request to the application through a server, and verifies its certificate.
    fn curl_command(&self, host: &str) -> String {
        format!("curl -sSf -m 30 --cacert {} --connect-to ::{host}: https://notes.test", self.pebble.root())
    }

    fn wait_for_output(&self, line: &str, expected: &str) {
        eventually_prints(&[expected], || self.sh(line));
    }
}

#[test]
fn servers_become_a_cluster_that_serves_the_tutorial_over_https() {
    let setup = Setup::start();

    servers_are_empty_and_isolated(&setup);
    refusals_name_their_host_and_change_nothing(&setup);
    interrupted_creation_is_completed(&setup);
    application_is_served_over_https(&setup);
    added_node_serves_the_application(&setup);
    repetition_erases_nothing(&setup);
    first_manager_is_retired(&setup);
}

#[test]
fn single_server_becomes_a_cluster_and_keeps_it_at_a_repetition() {
    let setup = Setup::start();
    servers_are_empty_and_isolated(&setup);
    let create = setup.create_command().replace(" root@m2 root@m3", "");
    setup.lab.sh("m1", "ip address add 192.0.2.1/32 dev eth0").success();
    setup.sh(&create).prints(&["Cluster prod is ready", "drover route dns add", "A 192.0.2.1  (m1)"]);
    let node = setup.sh("drover node ls -q").success();
    setup.sh("drover node inspect m1").prints(&[r#""drover.public_addresses": "192.0.2.1""#]);

    setup.sh(&create).prints(&["Nothing to change on the hosts."]);

    assert_eq!(setup.ssh("m1", "drover info --format {{.Swarm.NodeID}}").success(), node);
}

#[test]
fn lost_server_is_replaced_with_the_tutorial_from_a_target() {
    let setup = Setup::start();
    servers_are_empty_and_isolated(&setup);
    let target = S3Target::start(&setup.lab, WORKSTATION);
    let curl = |host: &str| format!("curl -sSf -m 30 -H 'Host: notes.localhost' http://{host}");
    setup.sh(&setup.create_command().replace(" root@m2 root@m3", "")).success();
    deploy_application(&setup);
    setup.wait_for_output(&curl("m1"), "Notes");
    setup.sh(&format!("{} -d 'Buy milk'", curl("m1"))).prints(&["Saved note 1"]);
    setup.sh(&format!("drover backup target set {}", target.arguments())).success();
    setup.sh("drover backup run").prints(&["Saved notes_data on m1"]);
    setup.lab.run_lab("kill", &["m1"]).success();

    let restore = format!("drover cluster create --yes prod --restore {} root@m2", target.arguments());
    setup.sh(&restore).prints(&["Cluster prod has its nodes", "The restore is complete."]);

    setup.wait_for_output(&curl("m2"), "1. Buy milk");
    assert_eq!(setup.sh("drover node ls --format {{.Hostname}}").success(), "m2");
}

/// Without this isolation, the test would install Drover on the machine.
fn servers_are_empty_and_isolated(setup: &Setup) {
    let mut seen = Vec::from_iter(
        WRITTEN_DIRS.iter().flat_map(fs::metadata).map(|dir| format!("{}:{}", dir.dev(), dir.ino())),
    );
    for host in SERVERS {
        let inodes = setup.ssh(host, &format!("stat -L -c %d:%i {}", WRITTEN_DIRS.join(" "))).success();
        assert_eq!(inodes.lines().count(), WRITTEN_DIRS.len());
        for (dir, inode) in WRITTEN_DIRS.into_iter().zip(inodes.lines().map(str::to_owned)) {
            assert!(!seen.contains(&inode), "{host} shares {dir} with the machine or another server");
            seen.push(inode);
        }
        let contents =
            "uname -n; type -P drover docker sudo; find /usr/local/bin /var/lib /run -name \"drover*\"";
        assert_eq!(setup.ssh(host, contents).success(), host);
    }
}

fn refusals_name_their_host_and_change_nothing(setup: &Setup) {
    // `programs` has the unpacked sshd, and is read-only.
    let list = "find /usr/local /etc /var/lib /root /guest /tmp -name programs -prune \
                -o -printf \"%p %m\\n\" -type f -exec cksum {} + | sort";
    let files = || SERVERS.map(|host| setup.ssh(host, list).success());
    let before = files();
    let assert_refused = |command: &str, host: &str, reason: &str| {
        let errors = setup.sh(command).fails_with(&[&format!("{host}: {reason}"), "Nothing was changed."]);
        assert_eq!(errors.matches(reason).count(), 1, "{errors}");
        eventually("the servers have their former files", || {
            let after = files();
            if after == before { Ok(()) } else { Err(format!("{before:?} became {after:?}")) }
        });
    };

    assert_refused(&setup.create_command().replace("root@m2", "guest@m2"), "m2", "sudo is missing");

    let chain = "chain input { type filter hook input priority 0; tcp dport 7946 drop; }";
    setup.lab.run("m3", &["nft", &format!("table inet provider {{ {chain}; }}")]).success();
    let reason = format!("7946/tcp at {} is not reachable", setup.lab.address("m3"));
    assert_refused(&setup.create_command(), "m3", &reason);
    setup.lab.sh("m3", "nft delete table inet provider").success();
}

fn interrupted_creation_is_completed(setup: &Setup) {
    let create = setup.create_command();
    let cluster_id = "drover info --format {{.Swarm.Cluster.ID}}";
    // As with Ctrl-C, ssh gets the signal too.
    let interrupt = format!(
        r#"setsid sh -c 'echo $$; exec {create}' | {{
            read -r group
            while read -r line; do
                echo "$line"
                case $line in '['*'m2: join'*) kill -INT -- -$group ;; esac
            done
        }}
        exit ${{PIPESTATUS[0]}}"#
    );
    let started = Instant::now();

    let interrupted = setup.sh(&interrupt);
    assert!(!interrupted.is_success() && interrupted.stdout.contains("] root@m2: join"), "{interrupted:?}");
    let first_id = setup.ssh("m1", cluster_id).success();
    setup.sh(&create).prints(&["Cluster prod is ready"]);

    println!("cluster create, interrupted and repeated: {}", format_duration(started.elapsed()));
    assert_eq!(setup.sh(cluster_id).success(), first_id);
    let managers = "drover node ls --filter role=manager --format '{{.Hostname}} {{.Status}}' | sort";
    assert_eq!(setup.sh(managers).success(), "m1 Ready\nm2 Ready\nm3 Ready");
    setup.lab.sh("m3", "ip link show dwg0").success();
}

fn deploy_application(setup: &Setup) {
    for (image, public_name) in manual::IMAGES {
        let archive = image_archive(image);
        setup
            .sh(&format!("drover load -i '{}'; drover tag {image} {public_name}", archive.display()))
            .success();
    }
    setup.sh("openssl rand -hex 16 | drover secret create db-password -").success();
    setup.sh("drover stack deploy --build --detach=false -c compose.yaml notes").success();
}

fn application_is_served_over_https(setup: &Setup) {
    setup.sh("sed -i s,http://notes.localhost,https://notes.test, compose.yaml").success();

    deploy_application(setup);

    setup.wait_for_output(&setup.curl_command("m1"), "Notes");
    setup.sh(&format!("{} -d 'Buy milk'", setup.curl_command("m1"))).prints(&["Saved note 1"]);
    for host in ["m2", "m3"] {
        setup.wait_for_output(&setup.curl_command(host), "1. Buy milk");
    }
}

fn added_node_serves_the_application(setup: &Setup) {
    setup.sh("drover node add --yes root@m4").prints(&["m4: join as a worker"]);

    setup.wait_for_output(&setup.curl_command("m4"), "1. Buy milk");
}

fn repetition_erases_nothing(setup: &Setup) {
    let ids = || setup.sh("drover node ls -q; drover service ls -q; drover service ps -q notes_db").success();
    let before = ids();

    for command in [setup.create_command().as_str(), "drover node add --yes root@m4"] {
        setup.sh(command).prints(&["Nothing to change on the hosts."]);
    }
    setup.sh("drover cluster create --yes other root@m1").fails_with(&["m1: is in another cluster"]);

    assert_eq!(ids(), before);
    setup.sh(&setup.curl_command("m1")).prints(&["1. Buy milk"]);
}

fn first_manager_is_retired(setup: &Setup) {
    // To a single address, a context would add the other managers.
    let address = setup.lab.address("m1");
    setup.sh(&format!("drover context create first ssh://root@m1 ssh://root@{address}")).success();
    setup.sh("drover context update prod ssh://root@m1 ssh://root@m1").success();

    let output = setup.sh("drover node retire --yes --balancer-delay 0s m1");

    for warning in ["context first knows only this manager", "the firewall rules stay on m2, m3, m4;"] {
        assert!(output.stderr.contains(warning), "{output:?}");
    }
    output.prints(&["Node m1 is retired."]);
    assert!(!setup.sh("drover context inspect prod").success().contains("root@m1"));
    assert_eq!(setup.sh("drover node ls --format {{.Hostname}} | sort").success(), "m2\nm3\nm4");
    setup.ssh("m1", "drover info").prints(&["Swarm: inactive"]);
    setup.wait_for_output(&setup.curl_command("m2"), "1. Buy milk");
}
