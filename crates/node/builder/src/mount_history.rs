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

/// Limit for the layers that are remembered for a mount.
const LAYERS_MAX: usize = 10_000;

/// A step that has led to the state of a stage.
#[derive(Debug, Clone)]
pub(crate) struct PastStep {
    /// Identifies the instruction and those before it, whatever their variables and sources were.
    pub(crate) instruction: Digest,
    pub(crate) key: Digest,
    /// `None` if the step has written no content.
    pub(crate) layer: Option<Digest>,
    pub(crate) caches: Vec<PathBuf>,
    pub(crate) is_cached: bool,
}

/// The uses of all cache mounts since the start of the daemon.
#[derive(Debug, Default)]
pub(crate) struct MountHistory(HashMap<PathBuf, LastUse>);

#[derive(Debug, Default)]
struct LastUse {
    /// The keys of the steps up to the last one that used the mount.
    keys: Vec<Digest>,
    /// The layer of each instruction that users of the mount saw last.
    layers: HashMap<Digest, Option<Digest>>,
}

impl MountHistory {
    /// Records that mounts are used after these steps.
    pub(crate) fn record(&mut self, caches: &[PathBuf], steps: &[impl AsRef<PastStep>]) {
        let steps = || steps.iter().map(AsRef::as_ref);
        for path in caches {
            let last = self.0.entry(path.clone()).or_default();
            last.keys = steps().map(|step| step.key).collect();
            if last.layers.len() > LAYERS_MAX {
                last.layers.clear();
            }
            last.layers.extend(steps().map(|step| (step.instruction, step.layer)));
        }
    }

    pub(crate) fn forget(&mut self, path: &Path) {
        self.0.remove(path);
    }

    /// Returns the position from which steps have to be repeated before these mounts are used.
    pub(crate) fn first_outdated(&self, caches: &[PathBuf], steps: &[impl AsRef<PastStep>]) -> Option<usize> {
        let (mut caches, mut first) = (caches.to_vec(), steps.len());
        loop {
            let is_outdated = |step: &PastStep| caches.iter().any(|path| self.is_outdated(step, path));
            let Some(earlier) = steps[..first].iter().map(AsRef::as_ref).position(is_outdated) else {
                return (first < steps.len()).then_some(first);
            };
            // The repeated steps use their own mounts.
            caches = steps[earlier..first].iter().flat_map(|step| step.as_ref().caches.clone()).collect();
            first = earlier;
        }
    }

    fn is_outdated(&self, step: &PastStep, path: &PathBuf) -> bool {
        let last = self.0.get(path);
        let is_overwritten = step.layer.is_none()
            && step.caches.contains(path)
            && !last.is_some_and(|last| last.keys.contains(&step.key));
        let seen = last.and_then(|last| last.layers.get(&step.instruction));
        step.is_cached && (is_overwritten || seen.is_some_and(|layer| *layer != step.layer))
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
            let instruction = Digest::of(text.split('=').next().unwrap().as_bytes());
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
    fn steps_are_repeated_only_after_another_version_has_used_the_mount() {
        for (last, current, expected) in [
            ("apt=1 copy=1 make=1@a", "apt=1 copy=1 make=1@a", None),
            ("apt=1 copy=2", "apt=1 copy=1", Some(1)),
            ("apt=1 make=2@a", "apt=1 make=1@a", Some(1)),
            ("other=1", "apt=1 copy=1", None),
            ("", "apt=1 make=1@a", Some(1)),
            ("", "fetch=1@b", None),
            ("", "fetch=1@b make=1@a@b", Some(0)),
        ] {
            let (mut history, mounts) = (MountHistory::default(), [PathBuf::from("a")]);
            history.record(&mounts, &steps(last));

            assert_eq!(history.first_outdated(&mounts, &steps(current)), expected, "{current} after {last}");
        }
    }
}
