//! `cargo xtask release`: writes the files of a release to one directory, which any web server can publish.

mod notices;
mod platform;

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use clap::ValueEnum;

use crate::{dist, package, program, workspace};
use platform::Platform;

const NOTICES: &str = "THIRD-PARTY-NOTICES";

/// Flags of the release.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Build only for this platform; can be repeated
    #[arg(long, value_name = "PLATFORM")]
    only: Vec<Platform>,
    #[command(flatten)]
    build: dist::Arguments,
}

/// Builds the release, and prints its directory.
pub fn run(arguments: &Arguments) -> Result<()> {
    let platforms =
        if arguments.only.is_empty() { Platform::value_variants() } else { arguments.only.as_slice() };
    let (name, compression) =
        if arguments.build.quick { ("release-artifacts-quick", "none") } else { ("release-artifacts", "xz") };
    let dir = workspace::target_dir()?.join(name);
    // Installed clients read the previous release until this one is complete.
    let staging = dir.with_extension("new");
    remove(&staging)?;
    fs::create_dir_all(&staging).with_context(|| format!("create {}", staging.display()))?;
    let notices_path = staging.join(NOTICES);
    fs::write(&notices_path, notices::collect(platforms)?).context("write the notices")?;
    for platform in platforms {
        let binary = staging.join(platform.file_name());
        copy(&platform.build(&arguments.build)?, &binary)?;
        if let Some(architecture) = platform.debian_architecture() {
            let path = staging.join(package::debian_name(architecture));
            program::run(
                package::debian_command(&binary, &path, compression).arg(architecture).arg(&notices_path),
            )?;
        }
    }
    complete(&staging)?;
    remove(&dir)?;
    fs::rename(&staging, &dir).with_context(|| format!("create {}", dir.display()))?;
    println!("{}", dir.display());
    Ok(())
}

/// Adds the install script, the licence, and the checksums of all files.
fn complete(dir: &Path) -> Result<()> {
    copy(&workspace::root().join("deploy/install.sh"), &dir.join("install.sh"))?;
    copy(&workspace::root().join("LICENSE"), &dir.join("LICENSE"))?;
    let checksums = program::output(Command::new("sh").args(["-c", "sha256sum -- *"]).current_dir(dir))?;
    fs::write(dir.join("SHA256SUMS"), checksums).context("write the checksums")
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::copy(from, to).map(drop).with_context(|| format!("copy {} to {}", from.display(), to.display()))
}

fn remove(dir: &Path) -> Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir).with_context(|| format!("remove {}", dir.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn install_script_installs_only_what_matches_the_checksums() {
        let (release, prefix) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (release, prefix) = (release.path(), prefix.path().join("a b"));
        let write_binaries = |version: &str| {
            for platform in Platform::value_variants() {
                fs::write(release.join(platform.file_name()), format!("#!/bin/sh\necho {version}\n"))
                    .unwrap();
            }
        };
        let install = || {
            program::output(
                Command::new("sh").args(["install.sh", ".", "--prefix"]).arg(&prefix).current_dir(release),
            )
        };
        write_binaries("first");
        fs::write(release.join(NOTICES), "").unwrap();
        complete(release).unwrap();

        install().unwrap();
        write_binaries("damaged");
        let error = install().unwrap_err().to_string();

        assert!(error.contains("does not match its checksum"), "{error}");
        assert_eq!(program::output(&mut Command::new(prefix.join("bin/drover"))).unwrap(), "first\n");
        let source = fs::read_to_string(prefix.join("share/drover/source")).unwrap();
        assert_eq!(Path::new(source.trim_end()), release.canonicalize().unwrap());
    }

    #[test]
    fn client_for_macos_needs_no_framework_of_the_sdk() {
        let crates = Platform::DarwinArm64.crates().unwrap();

        assert!(crates.iter().any(|name| name.starts_with("ring ")));
        // Like ring, zstd brings its own C source.
        assert_eq!(crates.iter().find(|name| name.contains("-sys ") && !name.starts_with("zstd-sys ")), None);
    }
}
