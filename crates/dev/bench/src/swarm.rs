//! Docker Swarm as one side of the benchmark, from Debian's package `docker.io`: dockerd with its containerd, shims
//! and runc.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use serde_json::json;

use crate::side::{Side, SideConfig};
use crate::work_dir::WorkDir;

const DOCKERD: &str = "/usr/sbin/dockerd";
const PROGRAMS: &[&str] = &[
    DOCKERD,
    "/usr/bin/containerd",
    "/usr/bin/containerd-shim-runc-v2",
    "/usr/sbin/runc",
    "/usr/bin/docker-proxy",
];

/// Starts dockerd, which starts its own containerd.
pub fn start(work_dir: &WorkDir) -> Result<Side> {
    if !PathBuf::from(DOCKERD).exists() {
        bail!("{DOCKERD} does not exist: install the package docker.io, or measure Drover only with --alone");
    }
    let dir = work_dir.path().join("swarm");
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let at = |name: &str| dir.join(name).display().to_string();
    let config = dir.join("daemon.json");
    // By default, dockerd would leave a key in /etc/docker.
    fs::write(&config, json!({ "deprecated-key-path": at("key.json") }).to_string())
        .with_context(|| format!("write {}", config.display()))?;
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
    let programs = PROGRAMS.iter().map(PathBuf::from).filter(|path| path.exists()).collect();
    let shim = "containerd-shim";
    Side::start(
        SideConfig { title: "Docker Swarm", path_name: "swarm", daemon, socket, programs, shim, cgroup },
        work_dir,
    )
}
