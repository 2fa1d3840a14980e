//! Drover as one side of the benchmark: one daemon, one shim per container.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use crate::side::{Side, SideConfig};
use crate::work_dir::WorkDir;

pub fn start(work_dir: &WorkDir, program: &Path) -> Result<Side> {
    let dir = work_dir.path().join("drover");
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let socket = dir.join("drover.sock");
    let cgroup = work_dir.cgroup("drover");
    let flags = [
        ("--data-root", dir.join("data").display().to_string()),
        ("--exec-root", dir.join("run").display().to_string()),
        ("--listen", format!("unix://{}", socket.display())),
        ("--cgroup-parent", cgroup.containers()),
        ("--log-level", "error".to_owned()),
    ];
    let daemon = [program.display().to_string(), "daemon".to_owned()].into_iter();
    let daemon = daemon.chain(flags.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value])).collect();
    let (client, host) = (program.display().to_string(), format!("--host=unix://{}", socket.display()));
    let init = vec![client, host, "swarm".to_owned(), "init".to_owned()];
    let programs = vec![program.to_owned()];
    Side::start(
        SideConfig {
            title: "Drover",
            path_name: "drover",
            daemon,
            init,
            socket,
            programs,
            shim: "\0shim\0",
            cgroup,
        },
        work_dir,
    )
}
