//! The ids of runs; pure.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use model::Timestamp;

use crate::Manifest;

/// The ids of backups and runs have 12 hexadecimal digits. The first is a letter, so that no prefix is a duration.
const IDS: Range<u64> = 0xa000_0000_0000..0x1_0000_0000_0000;
/// The multiplier of Fibonacci hashing.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
/// The longest time between two backups of a run, for manifests that do not name theirs.
const GAP_MAX: Duration = Duration::from_secs(15 * 60);

pub(crate) fn format_id(bits: u64) -> String {
    format!("{:x}", IDS.start + bits % (IDS.end - IDS.start))
}

/// Returns the id of a run. The log has the time of its request, so that every leader gets the same id.
pub(crate) fn id(requested_at: Timestamp) -> String {
    format_id(requested_at.0.cast_unsigned().wrapping_mul(GOLDEN_RATIO) >> 16)
}

/// Gives runs to the manifests of format 5, which have none. Such a run has the id of its first backup, saves each
/// repository once, and ends with the state. The manifests are ordered by their instants.
pub(crate) fn migrate(manifests: &mut [Manifest]) {
    let mut previous: Option<Manifest> = None;
    let mut saved = BTreeSet::new();
    for manifest in manifests.iter_mut().filter(|it| it.run.is_empty()) {
        let repositories = Vec::from_iter(manifest.volumes().iter().map(|it| it.repository.clone()));
        let continued = previous.filter(|previous| {
            previous.state().is_none()
                && previous.cluster == manifest.cluster
                && manifest.instant.since(previous.instant) <= GAP_MAX
                && repositories.iter().all(|it| !saved.contains(it))
        });
        if continued.is_none() {
            saved.clear();
        }
        saved.extend(repositories);
        manifest.run = continued.map_or_else(|| manifest.id.clone(), |it| it.run);
        previous = Some(manifest.clone());
    }
}

#[cfg(test)]
mod tests {
    use engine_json::Time;

    use super::*;
    use crate::samples::manifest;

    #[test]
    fn id_starts_with_a_letter_and_differs_for_each_request() {
        let ids = BTreeSet::from_iter((0..1000).map(|seconds| id(Timestamp::from_seconds(seconds))));

        assert_eq!(ids.len(), 1000);
        assert!(ids.iter().all(|id| id.len() == 12 && id.starts_with(char::is_alphabetic)), "{ids:?}");
    }

    #[test]
    fn manifests_without_a_run_are_grouped() {
        let backups = [
            ("a", 1, "db/1"),
            ("b", 2, "files/1"),
            ("c", 3, "state"),
            ("d", 4, "db/2"),
            ("e", 5, "db/3"),
            ("f", 6, "files/2"),
            ("g", 30, "state"),
            ("h@new", 31, "db/4"),
        ];
        let mut manifests = backups.map(|(id, minutes, content)| Manifest {
            instant: Time::from(Timestamp::from_seconds(minutes * 60)),
            ..manifest(&format!("{id} 03-01T00 {content}"))
        });

        migrate(&mut manifests);

        assert_eq!(manifests.map(|it| it.run), ["a", "a", "a", "d", "e", "e", "g", "new"]);
    }
}
