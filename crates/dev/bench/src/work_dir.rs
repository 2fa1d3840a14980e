//! The working directory and the cgroups of a benchmark, and their cleanup.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::json;

use crate::cgroup::Cgroup;
use xtask::program;

/// On disk and not on a tmpfs, so that overlayfs and fsync cost what they cost in production.
const BASE: &str = "/var/tmp";

/// The image's name on both sides.
pub const IMAGE: &str = "bench/whoami:latest";

/// The working directory and the cgroups of a benchmark.
#[derive(Debug, Clone)]
pub struct WorkDir {
    path: PathBuf,
}

impl WorkDir {
    /// Creates a working directory that is named after this process.
    pub fn new() -> Result<Self> {
        let work_dir = Self::at(Path::new(BASE).join(format!("drover-bench-{}", std::process::id())));
        fs::create_dir_all(&work_dir.path).with_context(|| format!("create {}", work_dir.path.display()))?;
        Ok(work_dir)
    }

    /// Uses an existing directory.
    pub fn at(dir: PathBuf) -> Self {
        Self { path: dir }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn cgroup(&self, side: &str) -> Cgroup {
        let name = self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        Cgroup::new(format!("{name}-{side}"))
    }

    /// Returns an image archive whose only file is the binary, as `docker save` writes it.
    pub fn image(&self, drover: &Path) -> Result<Vec<u8>> {
        let dir = self.path.join("image");
        fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
        fs::copy(drover, dir.join("drover")).with_context(|| format!("copy {}", drover.display()))?;
        tar(&dir, "layer.tar", &["drover"])?;
        let sum = program::output(Command::new("sha256sum").arg(dir.join("layer.tar")))?;
        let digest = sum.split(' ').next().unwrap_or_default();
        let config = json!({
            "architecture": if std::env::consts::ARCH == "aarch64" { "arm64" } else { "amd64" },
            "os": "linux",
            "config": { "Entrypoint": ["/drover", "whoami"] },
            "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{digest}")] },
        });
        let manifest = json!([{ "Config": "config.json", "RepoTags": [IMAGE], "Layers": ["layer.tar"] }]);
        for (name, content) in [("config.json", config), ("manifest.json", manifest)] {
            let path = dir.join(name);
            fs::write(&path, content.to_string()).with_context(|| format!("write {}", path.display()))?;
        }
        tar(&dir, "image.tar", &["manifest.json", "config.json", "layer.tar"])?;
        let archive = dir.join("image.tar");
        fs::read(&archive).with_context(|| format!("read {}", archive.display()))
    }

    /// Kills every process, and removes cgroups and directory. Mounts of a side end with its mount namespace.
    pub fn clean_up(&self) -> Result<()> {
        for side in ["swarm", "nomad", "drover"] {
            self.cgroup(side).kill_and_remove()?;
        }
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("remove {}", self.path.display()))
            }
            _gone => Ok(()),
        }
    }
}

fn tar(dir: &Path, archive: &str, files: &[&str]) -> Result<()> {
    program::output(
        Command::new("tar").arg("-C").arg(dir).args(["-cf", archive]).args(files).current_dir(dir),
    )
    .map(drop)
}
