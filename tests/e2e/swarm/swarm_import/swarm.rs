//! A swarm of dockerd on the hosts of a lab, beside the daemons of Drover.
//!
//! The kernel of the tests may lack IPVS. Services therefore publish ports in `mode=host`, and use
//! `--endpoint-mode dnsrr` to reach each other. `tests/vm` covers the routing mesh.

use std::path::PathBuf;
use std::thread;

use crate::support::{CommandOutput, Lab, PYTHON, eventually, image_archive, tests_dir};

/// The address of dockerd on each host.
pub const DOCKER_HOST: &str = "unix:///run/docker.sock";
/// The number of errors per dockerd that a failed test prints.
const LOG_LINES: usize = 30;

/// A lab whose hosts are also the nodes of a swarm, with the same roles.
pub struct Swarm {
    pub lab: Lab,
}

impl Swarm {
    /// Starts a swarm and a cluster of Drover.
    pub fn start(test: &str, managers: u8, workers: u8) -> Self {
        let swarm = Self::start_without_cluster(test, managers, workers);
        swarm.init_cluster();
        swarm
    }

    /// Starts a swarm. The daemons of Drover start after it, and are in no cluster.
    pub fn start_without_cluster(test: &str, managers: u8, workers: u8) -> Self {
        Self::start_with(test, managers, workers, |swarm, host| swarm.start_dockerd(host, ""))
    }

    /// Like [`Self::start_without_cluster`], with a function that starts dockerd on a host.
    pub fn start_with(
        test: &str,
        managers: u8,
        workers: u8,
        start_dockerd: impl Fn(&Self, &str) + Sync,
    ) -> Self {
        let swarm = Self { lab: Lab::start_with(test, managers, workers, &["--no-init"]) };
        let (lab, hosts) = (&swarm.lab, swarm.lab.hosts());
        for host in &hosts {
            lab.prepare_for_dockerd(host);
        }
        swarm.on_all_hosts(|host| start_dockerd(&swarm, host));
        let first = lab.address("m1");
        swarm.docker("m1", &format!("swarm init --advertise-addr {first}")).success();
        for host in lab.hosts_except(&["m1"]) {
            let token = swarm.docker("m1", &format!("swarm join-token -q {}", role(host))).success();
            swarm.docker(host, &format!("swarm join --token {} {first}:2377", token.trim())).success();
        }
        for host in &hosts {
            // dockerd creates the ingress network after the command has ended.
            eventually("the swarm uses its data path port", || {
                lab.sh(host, "ss -lun | grep ':4789 '").into_result()
            });
        }
        lab.run_lab("start", &hosts).success();
        swarm
    }

    /// Joins the daemons of Drover to a cluster, on ports that the swarm does not use.
    pub fn init_cluster(&self) {
        let lab = &self.lab;
        let flags = |host| format!("--advertise-addr {}:2378 --listen-addr 0.0.0.0:2378", lab.address(host));
        lab.drover("m1", &format!("swarm init {} --data-path-port 7789", flags("m1"))).success();
        for host in lab.hosts_except(&["m1"]) {
            let token = lab.drover("m1", &format!("swarm join-token -q {}", role(host))).success();
            let join =
                format!("swarm join {} --token {} {}:2378", flags(host), token.trim(), lab.address("m1"));
            lab.drover(host, &join).success();
        }
        eventually("all nodes are ready", || {
            let nodes = lab.nodes("m1")?;
            let ready = nodes.values().filter(|(status, _)| status == "Ready").count();
            if ready == lab.hosts().len() { Ok(()) } else { Err(format!("{nodes:?}")) }
        });
    }

    /// Starts dockerd on a host with further flags, also after a reboot.
    pub fn start_dockerd(&self, host: &str, flags: &str) {
        let script = tests_dir().join("e2e/swarm/swarm_import/dockerd.sh");
        self.lab.run_program(host, script.to_str().unwrap(), flags).success();
    }

    /// Removes a worker from the swarm, and restarts its dockerd.
    ///
    /// If its leave broadcast times out, dockerd keeps port 7946 open. Its next join then succeeds without gossip, and
    /// no other node learns of its tasks.
    pub fn remove_worker(&self, host: &str) {
        self.docker(host, "swarm leave").success();
        self.docker("m1", &format!("node rm --force {host}")).success();
        let stop =
            "pid=$(cat /run/docker.pid) && kill $pid && while [ -e /proc/$pid/exe ]; do sleep 0.1; done";
        self.lab.sh(host, stop).success();
        self.start_dockerd(host, "");
    }

    /// Runs the `docker` client against dockerd. Words are split like in a shell, with single quotes.
    pub fn docker(&self, host: &str, args: &str) -> CommandOutput {
        self.lab.docker(host, &format!("-H {DOCKER_HOST} {args}"))
    }

    /// Runs a shell command in which `docker` uses dockerd, and `drover` uses Drover.
    pub fn sh(&self, host: &str, line: &str) -> CommandOutput {
        self.lab.sh(host, &format!("export DOCKER_HOST={DOCKER_HOST}; {line}"))
    }

    /// Asks Drover's manager about the dockerd of a host, and validates the response against the OpenAPI document.
    /// The output is the body, followed by the status.
    pub fn request(&self, host: &str, method: &str, suffix: &str) -> CommandOutput {
        let (script, path) =
            (tests_dir().join("sdk/checked_request.py"), format!("/drover/nodes/{host}/dockerd{suffix}"));
        self.lab.run("m1", &[PYTHON, "-B", script.to_str().unwrap(), method, &path])
    }

    /// Returns the data root of dockerd.
    pub fn data_root(&self, host: &str) -> PathBuf {
        self.lab.host_dir(host).join("docker")
    }

    /// Loads an image of `tests/images` into dockerd on all hosts.
    pub fn load(&self, image: &str) {
        let load = format!("load -i {}", image_archive(image).display());
        self.on_all_hosts(|host| drop(self.docker(host, &load).prints(&["Loaded image"])));
    }

    /// Waits until a service of the swarm has a number of running tasks.
    pub fn wait_until_running(&self, service: &str, count: usize) {
        let list = format!("service ps --no-trunc --format '{{{{.CurrentState}}}} {{{{.Error}}}}' {service}");
        eventually(&format!("{service} has {count} running tasks in the swarm"), || {
            let tasks = self.docker("m1", &list).into_result()?;
            let running = tasks.lines().filter(|task| task.starts_with("Running")).count();
            if running == count { Ok(()) } else { Err(tasks) }
        });
    }

    fn on_all_hosts(&self, action: impl Fn(&str) + Sync) {
        thread::scope(|scope| {
            for host in self.lab.hosts() {
                scope.spawn(|| action(host));
            }
        });
    }

    /// Kills `swarm import` when it reports a step. If a former command has already taken that step, it must succeed or
    /// reach its monitoring period, and is killed there.
    pub fn kill_at(&self, arguments: &str, step: &str) {
        let script = format!(
            "exec 3< <(exec drover swarm import {arguments})
            while read -r line <&3; do
                if [[ $line == '{step}'* || $line == Checking* ]]; then kill -9 $!; wait $!; exit 0; fi
            done
            wait $!"
        );
        self.lab.run("m1", &["bash", "-c", &script]).success();
    }
}

impl Drop for Swarm {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        // The namespace of a host lacks some kernel parameters, which dockerd reports for each container.
        let is_relevant = |line: &&str| line.contains("level=error") && !line.contains("kernel parameter");
        for host in self.lab.hosts() {
            let log =
                std::fs::read_to_string(self.lab.host_dir(host).join("dockerd.log")).unwrap_or_default();
            let errors: Vec<&str> = log.lines().filter(is_relevant).collect();
            eprintln!(
                "--- dockerd of {host}:\n{}",
                errors[errors.len().saturating_sub(LOG_LINES)..].join("\n")
            );
        }
    }
}

fn role(host: &str) -> &'static str {
    if host.starts_with('m') { "manager" } else { "worker" }
}
