//! Docker Swarm as one side of the benchmark: dockerd 28 with its containerd, shims and runc.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use xtask::{program, workspace};

use crate::side::{Side, SideConfig};
use crate::work_dir::WorkDir;

/// dockerd and the programs that it runs.
const PROGRAMS: [&str; 5] = ["dockerd", "containerd", "containerd-shim-runc-v2", "runc", "docker-proxy"];

/// Returns the directory of the programs, which the first call on a machine unpacks.
fn directory() -> Result<PathBuf> {
    let mut script = workspace::command(workspace::root().join("tests/scripts/current-dockerd.sh"));
    Ok(program::output(script.args(["printenv", "DROVER_CURRENT_DOCKERD"]))?.trim_end().into())
}

/// Returns a `PATH` on which these programs precede those of the machine.
pub fn search_path() -> Result<String> {
    Ok(format!("{}:{}", directory()?.display(), std::env::var("PATH").context("read the PATH")?))
}

pub fn start(work_dir: &WorkDir) -> Result<Side> {
    start_dockerd(work_dir, "Docker Swarm", "swarm")
}

/// Starts dockerd, which starts its own containerd.
pub fn start_dockerd(work_dir: &WorkDir, title: &'static str, path_name: &'static str) -> Result<Side> {
    let directory = directory()?;
    print!("{}", program::output(Command::new(directory.join("dockerd")).arg("--version"))?);
    let dir = work_dir.path().join(path_name);
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let at = |name: &str| dir.join(name).display().to_string();
    let config = dir.join("daemon.json");
    fs::write(&config, "{}").with_context(|| format!("write {}", config.display()))?;
    let socket = dir.join("docker.sock");
    let cgroup = work_dir.cgroup(path_name);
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
    let path = format!("PATH={}", search_path()?);
    // Otherwise each task first asks a registry for an image that the node has.
    let daemon =
        ["env", &path, "DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1", "dockerd"].map(str::to_owned).into_iter();
    let daemon = daemon.chain(flags.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value])).collect();
    let programs = PROGRAMS.map(|name| directory.join(name)).into();
    let shim = "containerd-shim";
    let host = format!("--host=unix://{}", socket.display());
    let init = ["docker", &host, "swarm", "init"].map(str::to_owned).into();
    Side::start(SideConfig { title, path_name, daemon, init, socket, programs, shim, cgroup }, work_dir)
}
