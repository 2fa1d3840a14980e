//! Files of the kernel that are hidden from a container, or read-only in it.

use std::fs::File;
use std::io;
use std::path::Path;

use crate::detached_mount::{Depth, DetachedMount, flags};
use crate::error::SetupError;
use crate::prepared_mount::open;

/// Makes existing paths read-only.
pub(crate) fn make_read_only(paths: &[&str]) -> Result<(), SetupError> {
    let guard = |path: &str| {
        let Some(target) = open_existing(path)? else { return Ok(()) };
        let tree = DetachedMount::of(&target, Depth::Whole)?;
        let restricted = flags::READ_ONLY | flags::NO_SUID | flags::NO_DEV | flags::NO_EXEC;
        tree.set_attributes(restricted, Depth::Top)?;
        tree.attach(&target)
    };
    paths.iter().try_for_each(|path| {
        guard(path).map_err(|error| SetupError::io(format!("make {path} read-only"), error))
    })
}

/// Hides existing files behind `/dev/null`, and existing directories behind an empty one.
pub(crate) fn mask(paths: &[&str]) -> Result<(), SetupError> {
    // The first directory is hidden by a new tmpfs, and the others by further mounts of it.
    let mut empty: Option<File> = None;
    let mut hide = |path: &str| {
        let Some(target) = open_existing(path)? else { return Ok(()) };
        if !target.metadata()?.is_dir() {
            return DetachedMount::of(&open(Path::new("/dev/null"))?, Depth::Top)?.attach(&target);
        }
        match &empty {
            Some(dir) => DetachedMount::of(dir, Depth::Top)?.attach(&target),
            None => {
                DetachedMount::tmpfs(&[], flags::READ_ONLY)?.attach(&target)?;
                empty = Some(open(Path::new(path))?);
                Ok(())
            }
        }
    };
    paths
        .iter()
        .try_for_each(|path| hide(path).map_err(|error| SetupError::io(format!("mask {path}"), error)))
}

/// Returns the directories with the thermal throttling counters of the CPUs in `cpus`; virtual machines have none.
pub(crate) fn thermal_counters(cpus: &Path) -> Vec<String> {
    let paths = (0..).map(|number| cpus.join(format!("cpu{number}"))).take_while(|cpu| cpu.exists());
    let paths = paths.map(|cpu| cpu.join("thermal_throttle"));
    // The first CPU is always online, and has the counters if any has.
    let has_counters = cpus.join("cpu0/thermal_throttle").exists();
    paths.take_while(|_| has_counters).map(|path| path.display().to_string()).collect()
}

fn open_existing(path: &str) -> io::Result<Option<File>> {
    match open(Path::new(path)) {
        Ok(file) => Ok(Some(file)),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thermal_counters_of_all_cpus_are_found() {
        let cpus = tempfile::tempdir().unwrap();
        let create = |path: &str| std::fs::create_dir_all(cpus.path().join(path)).unwrap();
        ["cpu0", "cpu1", "cpufreq"].into_iter().for_each(create);
        assert_eq!(thermal_counters(cpus.path()), [""; 0]);

        create("cpu0/thermal_throttle");

        let expected = [0, 1].map(|number| format!("{}/cpu{number}/thermal_throttle", cpus.path().display()));
        assert_eq!(thermal_counters(cpus.path()), expected);
    }
}
