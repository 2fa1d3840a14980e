//! The search for the largest size that passes. Pure.

use crate::path_mtu::SMALL_BYTES;

/// The number of parts into which a round divides the remaining sizes. Bisection would take too long between sites.
const PARTS: u32 = 8;
const SEARCHES_MAX: usize = 3;

/// Sends packets of descending sizes, and returns the largest one that is answered.
type Probe<'a> = &'a mut dyn FnMut(&[u32]) -> Option<u32>;

/// Returns the largest size up to `max` that passes. Since packets get lost, a new limit counts only if two searches in
/// a row find it.
pub(crate) fn confirmed(max: u32, mut expected: Option<u32>, probe: Probe<'_>) -> Option<u32> {
    for _ in 0..SEARCHES_MAX {
        let found = search(max, expected.filter(|size| *size < max), probe)?;
        if found == max || expected.replace(found) == Some(found) {
            return Some(found);
        }
    }
    None
}

fn search(max: u32, expected: Option<u32>, probe: Probe<'_>) -> Option<u32> {
    let mut sizes: Vec<u32> = expected.into_iter().flat_map(|size| [size + 1, size]).collect();
    let (mut passed, mut failed) = (SMALL_BYTES, max);
    loop {
        // Each round repeats the largest size, whose probes may only have been lost.
        sizes.insert(0, max);
        sizes.push(SMALL_BYTES);
        sizes.dedup();
        passed = passed.max(probe(&sizes)?);
        failed = sizes.iter().copied().filter(|size| *size > passed).fold(failed, u32::min);
        if passed + 1 >= failed {
            return Some(passed);
        }
        sizes = (1..PARTS).rev().map(|part| passed + (failed - passed) * part / PARTS).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the result and the number of rounds. In the round `lossy`, only the smallest packet arrives.
    fn run(path_mtu: u32, expected: Option<u32>, lossy: u32) -> (Option<u32>, u32) {
        let mut rounds = 0;
        let found = confirmed(9000, expected, &mut |sizes| {
            rounds += 1;
            sizes.iter().copied().find(|size| *size <= if rounds == lossy { SMALL_BYTES } else { path_mtu })
        });
        (found, rounds)
    }

    #[test]
    fn every_path_mtu_is_found_in_few_rounds() {
        for path_mtu in 576..=9100 {
            for expected in [None, Some(1400)] {
                let (found, rounds) = run(path_mtu, expected, 0);

                assert!(
                    found == Some(path_mtu.min(9000)) && rounds <= 7,
                    "{path_mtu}: {found:?} in {rounds}"
                );
            }
        }
    }

    #[test]
    fn unchanged_path_takes_one_round() {
        assert_eq!(run(9000, None, 0), (Some(9000), 1));
        assert_eq!(run(1380, Some(1380), 0), (Some(1380), 1));
        assert_eq!(run(0, None, 0), (None, 1));
    }

    #[test]
    fn lost_packets_do_not_lower_the_result() {
        for (path_mtu, lossy) in
            [1380, 9000].into_iter().flat_map(|mtu| (1..8).map(move |round| (mtu, round)))
        {
            let (found, _) = run(path_mtu, None, lossy);

            assert!(found.is_none_or(|found| found == path_mtu), "{path_mtu}, round {lossy}: {found:?}");
        }
    }
}
