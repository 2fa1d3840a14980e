//! Builds the images of the end-to-end tests: real servers from Debian's packages, as archives for `docker load`.
//!
//! An image is a directory in `tests/images`: `recipe.json` names the packages and the image configuration, `root`
//! contains files to add, and `setup.sh` completes the root file system. A built image is cached until its recipe
//! changes.

pub mod archive;
mod recipe;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::{program, workspace};
use recipe::Recipe;

/// The Debian release of the packages.
const SUITE: &str = "bookworm";
/// Files that no test needs. They are a third of the base's files.
const EXCLUDED_PATHS: &[&str] =
    &["/usr/share/man/*", "/usr/share/doc/*", "/usr/share/locale/*", "/usr/share/info/*"];

/// Flags of the image build.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Directories of tests/images; by default all that tests need
    names: Vec<String>,
    /// Rebuild images that are up to date
    #[arg(long)]
    force: bool,
}

/// Builds images, and prints the paths of their archives.
pub fn run(arguments: Arguments) -> Result<()> {
    let names = if arguments.names.is_empty() { names_for_tests()? } else { arguments.names };
    for name in &names {
        let path = build(name, arguments.force).with_context(|| format!("build image {name}"))?;
        println!("{}", path.display());
    }
    Ok(())
}

fn names_for_tests() -> Result<Vec<String>> {
    let mut names = Vec::new();
    for name in recipe::all_names()? {
        if !Recipe::read(&name)?.is_benchmark_only {
            names.push(name);
        }
    }
    Ok(names)
}

/// Builds an image if it is missing or its recipe has changed, and returns the path of its archive.
pub fn build(name: &str, force: bool) -> Result<PathBuf> {
    let recipe = Recipe::read(name)?;
    let dir = workspace::target_dir()?.join("images");
    std::fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let (path, recipe_file) = (dir.join(format!("{name}.tar")), dir.join(format!("{name}.recipe")));
    let is_current =
        path.exists() && std::fs::read_to_string(&recipe_file).is_ok_and(|digest| digest == recipe.digest);
    if is_current && !force {
        return Ok(path);
    }
    crate::demo::require_root()?;
    eprintln!("building image {name}");
    // Named after this process, so that concurrent builds of the same image do not interfere.
    let staging_dir = dir.join(format!(".{name}.{}", std::process::id()));
    let result = assemble(&recipe, &dir, &staging_dir, &path);
    let cleared = std::fs::remove_dir_all(&staging_dir);
    result?;
    cleared.with_context(|| format!("remove {}", staging_dir.display()))?;
    std::fs::write(&recipe_file, &recipe.digest)
        .with_context(|| format!("write {}", recipe_file.display()))?;
    Ok(path)
}

fn assemble(recipe: &Recipe, dir: &Path, staging_dir: &Path, path: &Path) -> Result<()> {
    std::fs::create_dir_all(staging_dir).with_context(|| format!("create {}", staging_dir.display()))?;
    let base = match recipe.has_base {
        true => build_base(dir)?,
        false => {
            let empty = staging_dir.join("empty");
            std::fs::create_dir(&empty).with_context(|| format!("create {}", empty.display()))?;
            empty
        }
    };
    let layer = staging_dir.join("layer");
    let mut script = Command::new("unshare");
    script.args(["--mount", "--propagation", "private", "--fork", "--kill-child"]);
    script.arg(recipe::recipes_dir().join("layer.sh")).arg(&recipe.dir).arg(&base).arg(&layer);
    script.args(&recipe.packages);
    program::output(&mut script)?;
    let layers = if recipe.has_base { vec![base, layer] } else { vec![layer] };
    archive::write(&recipe.name, &recipe.config, &layers, staging_dir, path)
}

/// Returns the directory of the base layer, Debian's smallest root file system with apt. It is built once.
fn build_base(dir: &Path) -> Result<PathBuf> {
    let base = dir.join("base");
    if base.exists() {
        return Ok(base);
    }
    eprintln!("building the base image, Debian {SUITE}");
    let staging_dir = dir.join(format!(".base.{}", std::process::id()));
    let mut bootstrap = Command::new("mmdebstrap");
    bootstrap.args(["--quiet", "--variant=minbase", "--format=directory"]);
    bootstrap.args(EXCLUDED_PATHS.iter().map(|path| format!("--dpkgopt=path-exclude={path}")));
    bootstrap.arg(SUITE).arg(&staging_dir);
    let result = program::output(&mut bootstrap).map(drop);
    // Another process may have built it at the same time. Its result is equivalent.
    let renamed = result.and_then(|()| Ok(std::fs::rename(&staging_dir, &base)?));
    if renamed.is_err() {
        let _ = std::fs::remove_dir_all(&staging_dir);
    }
    match renamed {
        Err(error) if !base.exists() => bail!(error.context("build the base image")),
        Ok(()) | Err(_) => Ok(base),
    }
}
