//! The sizes of the writable layers of containers. Measuring one visits each of its files, so no scrape waits for it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use engine::{ContainerMetrics, Engine};
use tokio::task::JoinSet;

const PAUSE_MIN: Duration = Duration::from_secs(60);
/// The pause as a multiple of the time of a measurement, which thus takes 1 % of a core however many files there are.
const PAUSE_FACTOR: u32 = 100;

/// Bytes by the id of the container.
pub(crate) type Sizes = BTreeMap<String, u64>;

#[derive(Default)]
pub(crate) struct LayerSizes {
    sizes: Sizes,
    due_at: Option<Instant>,
    measurement: JoinSet<(Sizes, Instant)>,
}

impl LayerSizes {
    /// Returns the latest sizes, and starts a measurement if one is due.
    pub fn latest(&mut self, engine: &Engine, containers: &[ContainerMetrics]) -> Sizes {
        if let Some(Ok((sizes, due_at))) = self.measurement.try_join_next() {
            (self.sizes, self.due_at) = (sizes, Some(due_at));
        }
        if self.measurement.is_empty() && self.due_at.is_none_or(|time| time <= Instant::now()) {
            let ids = containers.iter().map(|container| container.id.clone()).collect();
            self.measurement.spawn(measure(engine.clone(), ids));
        }
        self.sizes.clone()
    }
}

/// Returns the sizes, and the time for the next measurement.
async fn measure(engine: Engine, ids: Vec<String>) -> (Sizes, Instant) {
    let (started, mut sizes) = (Instant::now(), Sizes::new());
    for id in ids {
        // The container may have been removed.
        if let Ok(bytes) = engine.writable_bytes(&id).await {
            sizes.insert(id, bytes);
        }
    }
    (sizes, started + PAUSE_MIN.max(started.elapsed() * PAUSE_FACTOR))
}
