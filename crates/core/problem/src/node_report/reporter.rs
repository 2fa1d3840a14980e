//! The report of this node.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::node_report::NodeReport;

/// The size above which the leader refuses a report.
pub const REPORT_BYTES_MAX: usize = 1 << 20;
/// The digest of a report without observations, which the leader need not fetch.
pub const EMPTY_DIGEST: u64 = 0;

const EMPTY_JSON: &[u8] = b"{}";

/// The current report with its digest. Clones share both.
#[derive(Debug, Clone, Default)]
pub struct Reporter(Arc<Mutex<(NodeReport, u64)>>);

impl Reporter {
    /// Changes the report.
    pub fn update(&self, change: impl FnOnce(&mut NodeReport)) {
        let (report, current_digest) = &mut *self.lock();
        change(report);
        *current_digest = digest(&encode(report));
    }

    /// Returns the digest of [`Self::json`].
    pub fn digest(&self) -> u64 {
        self.lock().1
    }

    /// Returns the encoded report.
    pub fn json(&self) -> Vec<u8> {
        encode(&self.lock().0)
    }

    fn lock(&self) -> MutexGuard<'_, (NodeReport, u64)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn encode(report: &NodeReport) -> Vec<u8> {
    match *report == NodeReport::default() {
        true => EMPTY_JSON.to_vec(),
        false => serde_json::to_vec(report).expect("the keys of a report are text"),
    }
}

/// Returns the digest of an encoded report. It is FNV-1a, since all releases have to agree on it.
pub fn digest(json: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    if json == EMPTY_JSON { EMPTY_DIGEST } else { json.iter().fold(0xcbf2_9ce4_8422_2325, step) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_follows_the_content() {
        let reporter = Reporter::default();

        reporter.update(|report| report.host.is_starting = true);
        let (announced, json) = (reporter.digest(), reporter.json());
        reporter.update(|report| report.host.is_starting = false);

        assert_ne!(announced, EMPTY_DIGEST);
        assert_eq!(announced, digest(&json));
        assert_eq!(reporter.digest(), EMPTY_DIGEST);
        assert_eq!(digest(b"a"), 0xaf63_dc4c_8601_ec8c);
    }
}
