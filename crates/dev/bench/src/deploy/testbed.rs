//! Five nodes of one orchestrator, and a distant client.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xtask::{image, program, workspace};

use crate::lab_hosts::LabHosts;
use crate::swarm;

pub const MANAGER: &str = "m1";
pub const CLIENT: &str = "w5";
/// A node that runs no replica.
pub const SPARE: &str = "w4";
pub const WORKERS: [&str; 3] = ["w1", "w2", "w3"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Orchestrator {
    Swarm,
    Drover,
}

pub struct Testbed {
    lab: LabHosts,
    orchestrator: Orchestrator,
    /// The commands that precede each line of shell.
    environment: String,
}

impl Testbed {
    pub fn start(drover: &Path, orchestrator: Orchestrator) -> Result<Self> {
        let name = match orchestrator {
            Orchestrator::Swarm => "bench-swarm",
            Orchestrator::Drover => "bench-deploy",
        };
        let lab = LabHosts::up(drover.to_owned(), name, &["--managers", "1", "--workers", "5", "--no-init"])?;
        let (dir, manager) = (lab.directory().join("work"), lab.address(MANAGER)?);
        fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
        let (client, image, path) = match orchestrator {
            Orchestrator::Swarm => ("docker", format!("{manager}:5001/app"), docker_path()?),
            Orchestrator::Drover => ("drover", "app".to_owned(), std::env::var("PATH")?),
        };
        let environment = format!(
            "set -e; cd '{}'; export PATH=\"$PWD/bin:{path}\" DROVER='{}' CLI={client} MANAGER={manager} IMAGE={image} \
             DOCKER_CONFIG=$PWD/docker DOCKER_HOST=unix:///run/docker.sock; unset DOCKER_CONTEXT;",
            dir.display(),
            drover.display()
        );
        let testbed = Self { lab, orchestrator, environment };
        testbed.sh(MANAGER, include_str!("sshd.sh"))?;
        if orchestrator == Orchestrator::Swarm {
            testbed.start_docker()?;
        }
        let settings = match orchestrator {
            Orchestrator::Swarm => "",
            Orchestrator::Drover => "--acme-directory none",
        };
        testbed.sh(MANAGER, &format!("$CLI swarm init {settings} --advertise-addr $MANAGER"))?;
        testbed.sh(MANAGER, "$CLI swarm join-token -q worker >token")?;
        for worker in WORKERS.into_iter().chain([SPARE]) {
            let address = testbed.lab.address(worker)?;
            testbed.sh(
                worker,
                &format!("$CLI swarm join --advertise-addr {address} --token $(cat token) $MANAGER:2377"),
            )?;
        }
        testbed.sh(MANAGER, &format!("$CLI load -i '{}'", image::build("python", false)?.display()))?;
        Ok(testbed)
    }

    fn start_docker(&self) -> Result<()> {
        let storage = json!({"filesystem": {"rootdirectory": self.path("registry")}});
        let http = json!({"addr": format!("{}:5001", self.lab.address(MANAGER)?)});
        self.write(
            "registry.yaml",
            &json!({"version": "0.1", "storage": storage, "http": http}).to_string(),
        )?;
        self.sh(MANAGER, "setsid docker-registry serve registry.yaml >registry.log 2>&1 &")?;
        self.sh(
            MANAGER,
            "mkdir -p docker/cli-plugins; ln -s \"$(command -v docker-buildx)\" docker/cli-plugins",
        )?;
        let dockerd = workspace::root().join("tests/e2e/swarm/swarm_import/dockerd.sh");
        let pulls = "DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=0";
        for host in WORKERS.into_iter().chain([SPARE, MANAGER]) {
            self.sh(host, &format!("{pulls} '{}' --insecure-registry $MANAGER:5001", dockerd.display()))?;
        }
        print!(
            "{}",
            self.sh(MANAGER, "docker version -f 'dockerd {{.Server.Version}}, client {{.Client.Version}}'")?
        );
        Ok(())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.lab.directory().join("work").join(name)
    }

    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        fs::write(self.path(name), text).with_context(|| format!("write {name}"))
    }

    pub fn sh(&self, host: &str, line: &str) -> Result<String> {
        self.lab.sh(host, &format!("{} {line}", self.environment))
    }

    pub fn time(&self, host: &str, line: &str) -> Result<Duration> {
        let started = Instant::now();
        self.sh(host, line)?;
        Ok(started.elapsed())
    }

    pub fn set_availability(&self, nodes: &[&str], availability: &str) -> Result<()> {
        let update = |node| format!("$CLI node update --availability {availability} {node};");
        self.sh(MANAGER, &nodes.iter().map(update).collect::<String>()).map(drop)
    }

    /// Limits the rate at which each node sends, in Mbit/s.
    pub fn limit_links(&self, megabits: u32) -> Result<()> {
        WORKERS.into_iter().chain([SPARE, MANAGER]).try_for_each(|host| self.lab.limit_link(host, megabits))
    }

    /// Starts the client of the application, on its network.
    pub fn start_visitor(&self) -> Result<()> {
        self.write("answers/visitor.py", include_str!("visitor.py"))?;
        let flags = "--detach --no-resolve-image --name visitor --constraint node.role==manager --endpoint-mode dnsrr \
                     --network app_default --mount type=bind,src=$PWD/answers,dst=/answers";
        self.sh(MANAGER, &format!("$CLI service create {flags} python python3 /answers/visitor.py")).map(drop)
    }

    /// Fails unless the replicas run on this many nodes.
    pub fn require_nodes(&self, count: usize) -> Result<()> {
        let nodes =
            self.sh(MANAGER, "$CLI stack ps -f desired-state=running --format '{{.Node}}' app | sort -u")?;
        ensure!(nodes.lines().count() == count, "the replicas run on these nodes:\n{nodes}");
        Ok(())
    }

    /// Sets the distance of the client, and logs in unless it has a login.
    pub fn set_round_trip(&self, time: Duration) -> Result<()> {
        let delay = format!("{}ms", time.as_millis() / 2);
        program::output(self.lab.cluster.lab_command("delay").args([&delay, CLIENT]))?;
        self.lab.enable_segmentation_offload()?;
        // The second session lasts until the new delay applies.
        self.sh(CLIENT, "ssh -E ssh.log $MANAGER true >/dev/null 2>&1; ssh $MANAGER sleep 0.2").map(drop)
    }

    /// Builds and deploys the directory `client`, and returns the time until the last command has ended.
    pub fn deploy(&self, replicas: usize) -> Result<Duration> {
        let commands = match self.orchestrator {
            Orchestrator::Swarm => {
                "docker build --push -t $IMAGE .; timeout 600 docker stack deploy --detach=false"
            }
            Orchestrator::Drover => "timeout 600 drover stack deploy",
        };
        let variables =
            format!("export DOCKER_HOST=ssh://$MANAGER DROVER_HOST=ssh://$MANAGER REPLICAS={replicas}");
        self.time(CLIENT, &format!("cd client; {variables}; {commands} -c compose.yaml app")).with_context(
            || {
                format!(
                    "deploy; the tasks are:\n{}",
                    self.sh(MANAGER, "$CLI stack ps --no-trunc app").unwrap_or_default()
                )
            },
        )
    }
}

/// Returns a `PATH` with dockerd 28, and current releases of docker and buildx.
fn docker_path() -> Result<String> {
    let mut script = workspace::command(workspace::root().join("tests/scripts/with-programs.sh"));
    let output =
        program::output(script.env("PATH", swarm::search_path()?).args(["clients", "printenv", "PATH"]))?;
    output.lines().last().map(str::to_owned).context("find the docker client")
}
