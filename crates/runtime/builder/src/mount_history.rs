//! Whether cached steps still fit the content of cache mounts. Pure.
//!
//! The build cache has the layer of a step, but not the state of the mounts at that time. After a build of another
//! version, a cached step misleads a later one that uses a mount in two ways:
//!
//! * It has left no files, so that its result was in the mount, and has been overwritten.
//! * Its files differ from those of the other version, but are older than what a tool such as make has built from these.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use image::Digest;

/// Limit for the steps that are remembered, in all and for each mount.
const STEPS_MAX: usize = 10_000;

/// A digest of the text of an instruction and of its base image, and the number of equal ones before it.
type InstructionId = (Digest, usize);

/// A step that has led to the state of a stage.
#[derive(Debug, Clone)]
pub(crate) struct PastStep {
    pub(crate) instruction: InstructionId,
    pub(crate) key: Digest,
    /// `None` if the step has written no content.
    pub(crate) layer: Option<Digest>,
    pub(crate) caches: Vec<PathBuf>,
    pub(crate) is_cached: bool,
}

/// The uses of all cache mounts since the start of the daemon.
#[derive(Debug, Default)]
pub(crate) struct MountHistory {
    mounts: HashMap<PathBuf, LastUse>,
    /// A logical clock, and its value at the execution of each step.
    clock: u64,
    executions: HashMap<Digest, u64>,
}

#[derive(Debug, Default)]
struct LastUse {
    /// The keys of the steps up to the last one that used the mount.
    keys: Vec<Digest>,
    /// The layer of each instruction that users of the mount saw last, and the time of that.
    layers: HashMap<InstructionId, (Option<Digest>, u64)>,
}

impl MountHistory {
    /// Records that mounts are used after these steps.
    pub(crate) fn record(&mut self, caches: &[PathBuf], steps: &[impl AsRef<PastStep>]) {
        let steps = || steps.iter().map(AsRef::as_ref);
        for path in caches {
            let last = self.mounts.entry(path.clone()).or_default();
            last.keys = steps().map(|step| step.key).collect();
            if last.layers.len() > STEPS_MAX {
                last.layers.clear();
            }
            last.layers.extend(steps().map(|step| (step.instruction, (step.layer, self.clock))));
        }
    }

    pub(crate) fn record_execution(&mut self, key: Digest) {
        if self.executions.len() > STEPS_MAX {
            self.executions.clear();
        }
        self.clock += 1;
        self.executions.insert(key, self.clock);
    }

    pub(crate) fn forget(&mut self, path: &Path) {
        self.mounts.remove(path);
    }

    /// Returns the position from which steps have to be repeated before these mounts are used.
    pub(crate) fn first_outdated(&self, caches: &[PathBuf], steps: &[impl AsRef<PastStep>]) -> Option<usize> {
        steps.iter().position(|step| caches.iter().any(|path| self.is_outdated(step.as_ref(), path)))
    }

    fn is_outdated(&self, step: &PastStep, path: &PathBuf) -> bool {
        let last = self.mounts.get(path);
        let is_overwritten = step.layer.is_none()
            && step.caches.contains(path)
            && !last.is_some_and(|last| last.keys.contains(&step.key));
        let seen = last.and_then(|last| last.layers.get(&step.instruction));
        let executed = self.executions.get(&step.key).copied().unwrap_or(0);
        let is_older = seen.is_some_and(|(layer, time)| *layer != step.layer && executed <= *time);
        step.is_cached && (is_overwritten || is_older)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// Returns cached steps such as `copy=1`, which has a layer, and `make=1@a`, which writes only to the mount `a`.
    fn steps(text: &str) -> Vec<Arc<PastStep>> {
        let step = |text: &str| {
            let key = Digest::of(text.as_bytes());
            let caches: Vec<PathBuf> = text.split('@').skip(1).map(PathBuf::from).collect();
            let instruction = (Digest::of(text.split('=').next().unwrap().as_bytes()), 0);
            Arc::new(PastStep {
                instruction,
                key,
                layer: caches.is_empty().then_some(key),
                caches,
                is_cached: true,
            })
        };
        text.split_whitespace().map(step).collect()
    }

    #[test]
    fn step_that_another_target_has_just_executed_is_current() {
        let (mut history, mounts) = (MountHistory::default(), [PathBuf::from("a")]);
        history.record(&mounts, &steps("copy=1"));

        history.record_execution(steps("copy=2")[0].key);

        assert_eq!(history.first_outdated(&mounts, &steps("copy=2")), None);
    }

    #[test]
    fn steps_are_repeated_only_after_another_version_has_used_the_mount() {
        for (last, current, expected) in [
            ("apt=1 copy=1 make=1@a", "apt=1 copy=1 make=1@a", None),
            ("apt=1 copy=2", "apt=1 copy=1", Some(1)),
            ("apt=1 make=2@a", "apt=1 make=1@a", Some(1)),
            ("other=1", "apt=1 copy=1", None),
            ("", "apt=1 make=1@a", Some(1)),
            ("", "fetch=1@b", None),
        ] {
            let (mut history, mounts) = (MountHistory::default(), [PathBuf::from("a")]);
            history.record(&mounts, &steps(last));

            assert_eq!(history.first_outdated(&mounts, &steps(current)), expected, "{current} after {last}");
        }
    }
}
