//! Docker Swarm as one side of the benchmark, from Debian's package `docker.io`: dockerd with its containerd, shims
//! and runc.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::json;
use xtask::program;

use crate::side::{Side, SideConfig};
use crate::work_dir::WorkDir;

const DOCKERD: &str = "dockerd";
/// The programs that dockerd runs.
const HELPERS: [&str; 4] = ["containerd", "containerd-shim-runc-v2", "runc", "docker-proxy"];

/// Starts dockerd, which starts its own containerd.
pub fn start(work_dir: &WorkDir) -> Result<Side> {
    let version = program::output(Command::new(DOCKERD).arg("--version"))
        .context("run `make packages-bench`, or measure Drover only with --alone")?;
    let dir = work_dir.path().join("swarm");
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let at = |name: &str| dir.join(name).display().to_string();
    let config = dir.join("daemon.json");
    // By default, dockerd 20.10 would leave a key in /etc/docker. Later releases refuse the setting.
    let has_key = version.contains("version 20.");
    let settings = if has_key { json!({ "deprecated-key-path": at("key.json") }) } else { json!({}) };
    fs::write(&config, settings.to_string()).with_context(|| format!("write {}", config.display()))?;
    let socket = dir.join("docker.sock");
    let cgroup = work_dir.cgroup("swarm");
    let flags = [
        ("--config-file", config.display().to_string()),
        ("--data-root", at("data")),
        ("--exec-root", at("run")),
        ("--pidfile", at("pid")),
        ("--host", format!("unix://{}", socket.display())),
        ("--exec-opt", "native.cgroupdriver=cgroupfs".to_owned()),
        ("--cgroup-parent", format!("/{}", cgroup.containers())),
        ("--log-level", "error".to_owned()),
    ];
    let daemon = [DOCKERD.to_owned()].into_iter();
    let daemon = daemon.chain(flags.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value])).collect();
    let programs = program::output(Command::new("which").args(HELPERS))?.lines().map(PathBuf::from).collect();
    let shim = "containerd-shim";
    let mut side = Side::start(
        SideConfig { title: "Docker Swarm", path_name: "swarm", daemon, socket, programs, shim, cgroup },
        work_dir,
    )?;
    // The dockerd on the PATH may be a script.
    side.config.programs.push(format!("/proc/{}/exe", side.pid()).into());
    Ok(side)
}
