//! `cargo xtask package`: builds the Debian package and the container image of the daemon.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::json;

use crate::image::archive;
use crate::{dist, program, workspace};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The files that were built.
pub struct Packages {
    pub debian: PathBuf,
    /// An archive for `docker load`.
    pub image: PathBuf,
}

/// Builds the release binary and its packages, and prints their paths.
pub fn run() -> Result<()> {
    let packages = build_release()?;
    println!("{}\n{}", packages.debian.display(), packages.image.display());
    Ok(())
}

pub fn build_release() -> Result<Packages> {
    build(&dist::run(dist::Arguments::default())?, "package", "xz")
}

/// Builds uncompressed packages of the unoptimized binary.
pub fn build_quick() -> Result<Packages> {
    build(&dist::build_drover(dist::Profile::Test)?, "package-quick", "none")
}

fn build(binary: &Path, dir: &str, compression: &str) -> Result<Packages> {
    let dir = workspace::target_dir()?.join(dir);
    if dir.exists() {
        fs::remove_dir_all(&dir).with_context(|| format!("remove {}", dir.display()))?;
    }
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let architecture = archive::architecture();
    let packages = Packages {
        debian: dir.join(debian_name(architecture)),
        image: dir.join(format!("drover-image_{VERSION}_{architecture}.tar")),
    };
    program::run(debian_command(binary, &packages.debian, compression).arg(architecture))?;
    build_image(binary, &dir.join("staging"), &packages.image)?;
    Ok(packages)
}

/// Returns the file name of a Debian package.
pub fn debian_name(architecture: &str) -> String {
    format!("drover_{VERSION}_{architecture}.deb")
}

/// Returns the command that builds a Debian package. The caller adds the architecture, and optionally a file of notices.
pub fn debian_command(binary: &Path, package: &Path, compression: &str) -> Command {
    let mut build = Command::new(workspace::root().join("deploy/debian/build.sh"));
    build.arg(binary).arg(package).args([VERSION, compression]);
    build
}

fn build_image(binary: &Path, staging_dir: &Path, path: &Path) -> Result<()> {
    let root = staging_dir.join("root");
    program::run(Command::new(workspace::root().join("deploy/image/root.sh")).arg(binary).arg(&root))?;
    let config = json!({
        "Entrypoint": ["/usr/bin/entrypoint.sh"],
        "Env": ["PATH=/usr/bin:/bin"],
        // The layers of containers cannot be on the overlayfs of this container.
        "Volumes": {"/var/lib/drover": {}},
        "Labels": {"org.opencontainers.image.title": "Drover", "org.opencontainers.image.version": VERSION},
    });
    archive::write("drover", &config, &[root], staging_dir, path)?;
    fs::remove_dir_all(staging_dir).with_context(|| format!("remove {}", staging_dir.display()))
}
