//! The baseline of the container benchmark: namespaces, a root and a program, without image, network, log or daemon.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::super::work_dir::WorkDir;
use super::Arguments;
use super::runs::{Times, measure_runs};
use xtask::program;

/// Measures `true` in new namespaces, started by `unshare`.
pub fn measure(work_dir: &WorkDir, archive: &Path, arguments: &Arguments) -> Result<Times> {
    let root = work_dir.path().join("floor");
    unpack_into(archive, &root)?;
    measure_runs(arguments, || {
        let mut run = Command::new("unshare");
        run.args(["--mount", "--pid", "--fork", "--net", "--uts", "--ipc", "chroot"])
            .arg(&root)
            .arg("/bin/true");
        run.stdin(Stdio::null()).spawn().context("start unshare")
    })
}

/// Returns the time that `tar` takes to unpack the layers of an image.
pub fn measure_unpacking(work_dir: &WorkDir, archive: &Path) -> Result<Duration> {
    let started = Instant::now();
    unpack_into(archive, &work_dir.path().join("floor-unpack"))?;
    Ok(started.elapsed())
}

fn unpack_into(archive: &Path, root: &Path) -> Result<()> {
    fs::create_dir_all(root).with_context(|| format!("create {}", root.display()))?;
    let list = program::output(Command::new("tar").arg("-tf").arg(archive))?;
    for layer in list.lines().filter(|name| name.ends_with(".tar")) {
        let mut unpack = Command::new("sh");
        unpack.args(["-c", "tar -xOf \"$0\" \"$1\" | tar -x -C \"$2\""]).arg(archive).arg(layer).arg(root);
        program::output(&mut unpack)?;
    }
    Ok(())
}
