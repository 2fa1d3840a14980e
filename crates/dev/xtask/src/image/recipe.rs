//! The recipes in `tests/images`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::{program, workspace};

/// The recipe of an image, one directory of `tests/images`.
pub struct Recipe {
    pub name: String,
    pub dir: PathBuf,
    /// `true` if the image has Debian's base layer.
    pub has_base: bool,
    /// `true` if no test needs the image.
    pub is_benchmark_only: bool,
    /// Debian packages to install.
    pub packages: Vec<String>,
    /// The image configuration (`Entrypoint`, `Env` and so on).
    pub config: Value,
    /// The hash of all files of the recipe.
    pub digest: String,
}

/// Returns the directory of all recipes.
pub fn recipes_dir() -> PathBuf {
    workspace::root().join("tests/images")
}

/// Returns the names of all recipes, sorted.
pub fn all_names() -> Result<Vec<String>> {
    let dir = recipes_dir();
    let entries = std::fs::read_dir(&dir).with_context(|| format!("read {}", dir.display()))?;
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.with_context(|| format!("read {}", dir.display()))?;
        if entry.path().join("recipe.json").exists() {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort();
    Ok(names)
}

impl Recipe {
    /// Reads the recipe of an image.
    pub fn read(name: &str) -> Result<Self> {
        let dir = recipes_dir().join(name);
        let path = dir.join("recipe.json");
        if !path.exists() {
            bail!("there is no recipe {name}; there are {}", all_names()?.join(", "));
        }
        let text = std::fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        let value: Value = serde_json::from_str(&text).with_context(|| format!("read {}", path.display()))?;
        let missing = |key: &str| format!("{} has no {key:?}", path.display());
        let has_base = value["base"].as_bool().with_context(|| missing("base"))?;
        let packages = value["packages"].as_array().with_context(|| missing("packages"))?;
        let packages = packages.iter().filter_map(|package| package.as_str().map(str::to_owned)).collect();
        let is_benchmark_only = value["benchmark_only"] == true;
        let config = value["config"].clone();
        let digest = digest(&dir)?;
        Ok(Self { name: name.to_owned(), dir, has_base, is_benchmark_only, packages, config, digest })
    }
}

/// Returns the hash of a recipe's files, with their names and permissions, and of the script `layer.sh` that all
/// recipes share.
fn digest(recipe: &Path) -> Result<String> {
    let mut list = Command::new("sh");
    let script =
        "tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -c \"$0\" layer.sh | sha256sum";
    let name = recipe.file_name().context("the recipe's directory has no name")?;
    list.args(["-c", script]).arg(name).current_dir(recipes_dir());
    program::output(&mut list)
}
