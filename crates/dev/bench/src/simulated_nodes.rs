//! Nodes without containers, as many as a benchmark needs (`crates/worker/agent/examples/simulated_nodes.rs`).

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::binary::{self, absolute_path};
use crate::lab_hosts::LabHosts;
use crate::net::processes::InteractiveProcess;
use xtask::dist;

/// The programs of benchmarks with simulated nodes.
#[derive(Debug, clap::Args)]
pub struct ProgramArguments {
    /// The program that simulates nodes; by default it is built
    #[arg(long, value_name = "FILE")]
    simulator: Option<PathBuf>,
    /// Use an unoptimized build, for a first look
    #[arg(long)]
    quick: bool,
}

/// The paths of the programs.
pub struct Programs {
    pub drover: PathBuf,
    pub simulator: PathBuf,
}

impl ProgramArguments {
    /// Returns the programs, and builds those that are not given.
    pub fn build(&self) -> Result<Programs> {
        self.build_with(&["--package", "agent", "--example", "simulated_nodes"])
    }

    /// Returns the programs like [`Self::build`], with the simulator that these flags of cargo select.
    pub fn build_with(&self, simulator_target: &[&str]) -> Result<Programs> {
        let drover = binary::selected_or_built(dist::Arguments { quick: self.quick })?;
        let simulator = match &self.simulator {
            Some(path) => absolute_path(path)?,
            None if self.quick => dist::build(dist::Profile::Test, simulator_target)?,
            None => dist::build(dist::Profile::Release, simulator_target)?,
        };
        Ok(Programs { drover, simulator })
    }
}

/// Starts simulated nodes on the first manager, and waits until they have joined.
pub fn start(hosts: &LabHosts, simulator: &Path, nodes: u8) -> Result<InteractiveProcess> {
    let address = hosts.address("m1")?;
    let token = hosts.run_on("m1", &["swarm", "join-token", "--quiet", "worker"])?;
    let mut command = hosts.cluster.lab_command("exec");
    command.args(["m1", "--"]).arg(simulator);
    command.args([format!("{address}:2377"), token.trim().to_owned(), nodes.to_string()]);
    let mut nodes = InteractiveProcess::start(command.arg(hosts.directory().join("hosts/m1/data/swarm")))?;
    nodes.read_line()?;
    Ok(nodes)
}
