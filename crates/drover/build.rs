//! Sets `DROVER_COMMIT` to the commit of the sources, for `drover --version`. A build from a source archive can set that
//! variable itself.

use std::path::Path;
use std::process::Command;

const VARIABLE: &str = "DROVER_COMMIT";

fn main() {
    println!("cargo:rerun-if-env-changed={VARIABLE}");
    let commit = std::env::var(VARIABLE).ok().or_else(checked_out_commit);
    println!("cargo:rustc-env={VARIABLE}={}", commit.as_deref().unwrap_or("unknown"));
}

fn checked_out_commit() -> Option<String> {
    let branch = git(&["symbolic-ref", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        // A missing file would count as changed in every build.
        if let Some(path) = git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=8", "HEAD"])
}

fn git(args: &[&str]) -> Option<String> {
    // Without the directory, git would find any repository in which a source archive was unpacked.
    let output = Command::new("git").arg("--git-dir=../../.git").args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
