//! Hosts, simulated by network namespaces.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use xtask::program;

/// A named network namespace. It is deleted when dropped, and ends with its last process.
pub struct Host {
    name: String,
}

impl Host {
    /// Creates a host that is tuned for many short connections.
    pub fn new(name: &str) -> Result<Self> {
        program::run(Command::new("ip").args(["netns", "add", name]))?;
        let host = Self { name: name.to_owned() };
        // With BBR, the pacing of the kernel and not the proxy would determine how long a large body takes.
        host.shell(
            "ip link set lo up; sysctl -qw net.ipv4.ip_forward=1 net.ipv4.tcp_congestion_control=reno",
        )?;
        tune_for_short_connections(&host.path())?;
        Ok(host)
    }

    /// Returns the path of the namespace.
    pub fn path(&self) -> PathBuf {
        Path::new("/run/netns").join(&self.name)
    }

    /// Runs a shell command in the namespace.
    pub fn shell(&self, line: &str) -> Result<String> {
        shell(&self.path(), line)
    }

    /// Returns a command that runs in the namespace.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        command_in_namespace(&self.path(), program)
    }

    /// Connects two hosts by a veth pair. Each end gets a name and an address.
    pub fn connect(&self, (link, address): (&str, &str), other: &Self, remote: (&str, &str)) -> Result<()> {
        let (remote_link, remote_address) = remote;
        let remote_name = &other.name;
        self.shell(&format!("ip link add {link} type veth peer name {remote_link} netns {remote_name}"))?;
        self.shell(&format!("ip addr add {address} dev {link}; ip link set {link} up"))?;
        other.shell(&format!(
            "ip addr add {remote_address} dev {remote_link}; ip link set {remote_link} up"
        ))?;
        Ok(())
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = program::run(Command::new("ip").args(["netns", "delete", &self.name]));
    }
}

/// Tunes a namespace for many short connections: nearly all ports are ephemeral, and conntrack drops entries in
/// TIME_WAIT after a second.
pub fn tune_for_short_connections(namespace: &Path) -> Result<()> {
    shell(
        namespace,
        "sysctl -qw net.ipv4.ip_local_port_range='10000 65535'; \
         sysctl -qw net.netfilter.nf_conntrack_tcp_timeout_time_wait=1 2>/dev/null || true",
    )
    .map(drop)
}

/// Runs a shell command in a network namespace.
pub fn shell(namespace: &Path, line: &str) -> Result<String> {
    program::output(command_in_namespace(namespace, "sh").args(["-ec", line]))
}

/// Returns a command that runs in a network namespace.
pub fn command_in_namespace(namespace: &Path, program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", namespace.display())).arg(program);
    command
}
