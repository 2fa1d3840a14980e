//! Image archives in the format of `docker save`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::program;

/// Writes the archive of an image with these layers, lowest first. The file is replaced atomically.
pub fn write(name: &str, config: &Value, layers: &[PathBuf], staging_dir: &Path, path: &Path) -> Result<()> {
    let dir = staging_dir.join("archive");
    fs::create_dir(&dir).with_context(|| format!("create {}", dir.display()))?;
    let mut names = Vec::new();
    let mut ids = Vec::new();
    for layer in layers {
        let id = pack(layer, &dir)?;
        names.push(format!("{id}.tar"));
        ids.push(format!("sha256:{id}"));
    }
    let history: Vec<_> =
        layers.iter().map(|_| json!({"created": created(), "created_by": "cargo xtask image"})).collect();
    let config = json!({
        "architecture": architecture(),
        "os": "linux",
        "created": created(),
        "config": config,
        "rootfs": {"type": "layers", "diff_ids": ids},
        "history": history,
    });
    fs::write(dir.join("config.json"), config.to_string()).context("write the configuration")?;
    let config = format!("{}.json", sha256(&dir.join("config.json"))?);
    fs::rename(dir.join("config.json"), dir.join(&config)).context("name the configuration")?;
    let manifest = json!([{"Config": config, "RepoTags": [format!("{name}:latest")], "Layers": names}]);
    fs::write(dir.join("manifest.json"), manifest.to_string()).context("write the manifest")?;
    let staged_archive = staging_dir.join("image.tar");
    program::output(Command::new("tar").arg("-C").arg(&dir).arg("-cf").arg(&staged_archive).arg("."))?;
    fs::rename(&staged_archive, path).with_context(|| format!("write {}", path.display()))
}

/// Packs a layer, and returns its SHA-256 digest, by which its file is named.
fn pack(layer: &Path, dir: &Path) -> Result<String> {
    let tar = dir.join("layer.tar");
    let mut pack = Command::new("tar");
    pack.args(["--numeric-owner", "--sort=name", "-C"]).arg(layer).arg("-cf").arg(&tar).arg(".");
    program::output(&mut pack)?;
    let id = sha256(&tar)?;
    fs::rename(&tar, dir.join(format!("{id}.tar"))).context("name the layer")?;
    Ok(id)
}

fn sha256(path: &Path) -> Result<String> {
    let text = program::output(Command::new("sha256sum").arg(path))?;
    Ok(text.split_whitespace().next().context("sha256sum prints a hash")?.to_owned())
}

/// Returns the creation time of all images. It is constant, so that builds of one recipe differ only in their
/// packages.
fn created() -> &'static str {
    "2025-01-01T00:00:00Z"
}

/// Returns the architecture by Go's name, as image configurations have it.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
