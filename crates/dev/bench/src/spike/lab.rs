//! The cluster of the benchmark, its services and its clients.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::engine_client::EngineClient;
use crate::lab_hosts::LabHosts;
use crate::net::hosts::command_in_namespace;
use xtask::demo::wait_for;
use xtask::open_loop::{Load, Recording};
use xtask::program;

/// The time until a replica listens.
pub const START_TIME: Duration = Duration::from_secs(2);
/// The requests that a replica serves per second, one at a time.
pub const CAPACITY: u32 = 50;
pub const REPLICA_PORT: u16 = 8080;
/// The overlay network of the clients.
pub const NETWORK: &str = "back";
/// The network namespace of clients outside the cluster.
pub const OUTSIDE: &str = "/proc/self/ns/net";
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// A manager and two workers. Each runs a task of the service `client`, whose network namespace programs can enter.
pub struct Lab {
    pub hosts: LabHosts,
}

impl Lab {
    pub fn up(drover: PathBuf) -> Result<Self> {
        let lab =
            Self { hosts: LabHosts::up(drover, "bench-spike", &["--managers", "1", "--workers", "2"])? };
        lab.run(&format!("network create --driver overlay {NETWORK}"))?;
        lab.run(&format!(
            "service create --detach --name client --mode global --network {NETWORK} drover/whoami"
        ))?;
        lab.hosts.cluster.wait_for_replicas("m1", "client", lab.hosts.cluster.hosts.len(), |_| true)?;
        Ok(lab)
    }

    /// Runs a `drover` command on the manager, and returns its output.
    pub fn run(&self, line: &str) -> Result<String> {
        self.hosts.run_on("m1", &line.split_whitespace().collect::<Vec<_>>())
    }

    pub fn api(&self) -> Result<EngineClient> {
        Ok(EngineClient::new(self.hosts.sh("m1", "echo ${DOCKER_HOST#unix://}")?.trim().into()))
    }

    /// Creates a service of the measured program.
    pub fn create(&self, name: &str, flags: &str, program_flags: &str) -> Result<()> {
        let times =
            format!("--start-delay {}ms --request-time {}ms", START_TIME.as_millis(), 1000 / CAPACITY);
        self.run(&format!("service create --name {name} {flags} drover/whoami {times} {program_flags}"))
            .map(drop)
    }

    /// Removes services, and waits for the end of their replicas, which would disturb the next measurement.
    pub fn remove(&self, names: &str) -> Result<()> {
        self.run(&format!("service rm {names}"))?;
        let cluster = &self.hosts.cluster;
        let only_clients = || Ok((cluster.replica_pids()?.len() <= cluster.hosts.len()).then_some(()));
        wait_for("the end of the replicas", TIMEOUT, only_clients).map(drop)
    }

    /// Returns the addresses at which the nodes serve routes.
    pub fn route_addresses(&self) -> Vec<SocketAddr> {
        self.hosts.cluster.hosts.values().map(|host| SocketAddr::from((*host, 80))).collect()
    }

    /// Returns the network namespace of a host's client.
    pub fn client_namespace(&self, host: &str) -> Result<PathBuf> {
        let inspect = "drover inspect --format '{{.State.Pid}}' $(drover ps --quiet --filter name=client)";
        Ok(format!("/proc/{}/ns/net", self.hosts.sh(host, inspect)?.trim()).into())
    }

    /// Returns the addresses of a service's tasks in [`NETWORK`].
    pub fn task_addresses(&self, service: &str, port: u16) -> Result<Vec<SocketAddr>> {
        let tasks = self.api()?.tasks(service)?;
        let attachments = tasks.iter().filter_map(|task| task["NetworksAttachments"].as_array()).flatten();
        attachments
            .filter(|attachment| attachment["Network"]["Spec"]["Name"] == NETWORK)
            .map(|attachment| socket_address(attachment["Addresses"][0].as_str().unwrap_or_default(), port))
            .collect()
    }
}

/// Returns the flags that route the path `/NAME` to a service.
pub fn route_flags(name: &str) -> String {
    format!("--route http://localhost/{name} --label drover.route.port={REPLICA_PORT}")
}

/// Combines an address in CIDR notation with a port.
pub fn socket_address(cidr: &str, port: u16) -> Result<SocketAddr> {
    let address = cidr.split('/').next().unwrap_or_default().parse::<IpAddr>();
    Ok((address.with_context(|| format!("read the address {cidr:?}"))?, port).into())
}

/// Sends a load from a network namespace.
pub fn send(load: &Load, namespace: impl AsRef<Path>) -> Result<Recording> {
    // The usual limit of 1,024 open files is too low.
    let mut command = command_in_namespace(namespace.as_ref(), "prlimit");
    command.arg("--nofile=4096").arg(std::env::current_exe().context("find this program")?);
    let output = program::output(command.args(["role", "load", &serde_json::to_string(load)?]))?;
    serde_json::from_str(&output).context("read the result of a load")
}
