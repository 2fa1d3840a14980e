//! The licences and notices of the third-party code in the binaries.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;

use super::platform::Platform;
use crate::{program, workspace};

const INTRODUCTION: &str = "\
Drover's binaries contain the following software of third parties.

The Rust standard library: MIT OR Apache-2.0, https://github.com/rust-lang/rust
On Linux, the GNU C Library: LGPL-2.1-or-later, https://sources.debian.org/src/glibc/
  It is linked statically. To link another version, build Drover from its sources.
On Linux, the runtime library of GCC: GPL-3.0-or-later WITH GCC-exception-3.1, https://gcc.gnu.org
";
const C_LIBRARY_FILES: [&str; 2] = ["/usr/share/doc/libc6/copyright", "/usr/share/common-licenses/LGPL-2.1"];
const FILE_PREFIXES: [&str; 6] = ["LICENSE", "LICENCE", "UNLICENSE", "COPYING", "COPYRIGHT", "NOTICE"];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    license: Option<String>,
    authors: Vec<String>,
    manifest_path: PathBuf,
}

/// Returns the list of crates, followed by each distinct text with the crates that have it.
pub(super) fn collect(platforms: &[Platform]) -> Result<String> {
    let mut cargo = workspace::cargo();
    cargo.args(["metadata", "--locked", "--format-version=1"]);
    let mut linked = BTreeSet::new();
    for platform in platforms {
        cargo.args(["--filter-platform", platform.target()]);
        linked.extend(platform.crates()?);
    }
    let metadata: Metadata =
        serde_json::from_str(&program::output(&mut cargo)?).context("read what `cargo metadata` printed")?;

    let mut notices = INTRODUCTION.to_owned();
    let mut texts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in C_LIBRARY_FILES {
        texts.entry(read(Path::new(path))?).or_default().insert("GNU C Library".to_owned());
    }
    for Package { name, version, license, authors, manifest_path } in metadata.packages {
        let title = format!("{name} v{version}");
        if !linked.contains(&title) {
            continue;
        }
        let license = license.as_deref().unwrap_or("see below");
        notices += &format!("{title}: {license}, https://crates.io/crates/{name}/{version}\n");
        let files = licence_files(&manifest_path.with_file_name(""))?;
        if files.is_empty() && !authors.is_empty() {
            notices += &format!("  Authors: {}\n", authors.join(", "));
        }
        for path in files {
            texts.entry(read(&path)?).or_default().insert(title.clone());
        }
    }
    let rule = "=".repeat(80);
    for (text, titles) in texts {
        notices += &format!("\n{rule}\n{}\n{rule}\n\n{text}\n", Vec::from_iter(titles).join("\n"));
    }
    Ok(notices)
}

/// Returns the licence files of a crate, including those of the code that it bundles.
fn licence_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.file_type()?.is_dir() {
            files.extend(licence_files(&entry.path())?);
        } else if FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".RS") {
            files.push(entry.path());
        }
    }
    Ok(files)
}

fn read(path: &Path) -> Result<String> {
    let bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
    Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned())
}
