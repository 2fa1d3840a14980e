//! The anonymous volumes that running tasks have written to.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use engine::Engine;

use crate::TASK_LABEL;

/// The size of this part of the report.
const BYTES_MAX: usize = 32 << 10;
/// The pause after a scan, as a multiple of its duration: an image may put many files into a volume.
const PAUSE_FACTOR: u32 = 200;
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// Scans the anonymous volumes.
#[derive(Default)]
pub(super) struct Observer {
    next_scan: Option<Instant>,
}

impl Observer {
    /// Returns the targets by task id, for one task of each service, or `None` if no scan is due.
    pub(super) async fn observe(&mut self, engine: &Engine) -> Option<BTreeMap<String, Vec<String>>> {
        let start = Instant::now();
        if self.next_scan.is_some_and(|next| start < next) {
            return None;
        }
        let mut written = engine.written_anonymous_volumes().await;
        self.next_scan = Some(start + (start.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX));
        written.sort();
        let (mut report, mut services, mut room) = (BTreeMap::new(), BTreeSet::new(), BYTES_MAX);
        for (mut labels, targets) in written {
            let Some(task) = labels.remove(TASK_LABEL) else { continue };
            let bytes = task.len() + targets.iter().map(String::len).sum::<usize>();
            if bytes <= room && services.insert(labels.remove(engine_json::container::SERVICE_LABEL)) {
                room -= bytes;
                report.insert(task, targets);
            }
        }
        Some(report)
    }
}
