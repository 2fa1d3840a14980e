//! The entry point: reads counters, and keeps the usage of the last hour.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use blocking_task::spawn_blocking;
use dataplane::Dataplane;
use engine::{ContainerMetrics, Engine};
use engine_json::extension::{
    DiskSpace, INTERVAL_SECONDS, LoadQuery, LoadReport, ObjectKind, ObjectUsage, ResponseQuery,
    ResponseReport, UsageReport,
};
use futures_util::Stream;
use ingress::PortCounters;
use nix::sys::statvfs::statvfs;
use problem::node_report::Reporter;
use prometheus_text::{DURATION_BOUNDS_SECONDS, Encoder};

use crate::history::{History, UsageQuery, slot};
use crate::layer_sizes::LayerSizes;
use crate::reading::{HostFiles, Reading, Subject, UsageBetween};
use crate::{balancer_metrics, container_metrics, host_metrics, ingress_metrics, standby_metrics};

/// The age up to which a reading counts as current. However many clients ask, counters are read once in this time.
const READING_AGE_MAX: Duration = Duration::from_secs(1);

/// The metrics of a node.
pub struct NodeMetrics {
    engine: Engine,
    dataplane: Dataplane,
    state: Mutex<State>,
    /// Held while counters are read.
    read_lock: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The last reading, and the usage before it.
    current: Option<(Reading, UsageBetween)>,
    /// The last reading for the history.
    recorded: Option<Reading>,
    history: History,
    layer_sizes: LayerSizes,
}

impl NodeMetrics {
    pub fn new(engine: Engine, dataplane: Dataplane) -> Self {
        Self { engine, dataplane, state: Mutex::default(), read_lock: tokio::sync::Mutex::default() }
    }

    /// Writes all metrics of the node.
    pub async fn write(&self, mut encoder: Encoder) -> Encoder {
        let (containers, ports) = (self.containers().await, self.ports().await);
        let dataplane = self.dataplane.clone();
        let layer_sizes = self.state().layer_sizes.latest(&self.engine, &containers);
        let standbys = self.engine.standbys().await;
        let writing = spawn_blocking(move || {
            container_metrics::write(&mut encoder, &containers, &layer_sizes);
            ingress_metrics::write(&mut encoder, &ports);
            // A process that runs and does not answer was reported with the ports.
            balancer_metrics::write(&mut encoder, &dataplane.service_counters().unwrap_or_default());
            standby_metrics::write(&mut encoder, &standbys, engine_json::Time::now());
            host_metrics::write(&mut encoder);
            encoder
        });
        writing.await.expect("writing text does not panic")
    }

    /// Returns the current usage of the node and its tasks, and past usage. `node_id` is the id of this node.
    pub async fn usage(&self, node_id: &str, data_root: PathBuf, query: &UsageQuery) -> UsageReport {
        let disk = spawn_blocking(move || statvfs(&data_root)).await.ok().and_then(Result::ok).map(|disk| {
            disk_space(
                disk.blocks().saturating_sub(disk.blocks_free()),
                disk.blocks_available(),
                disk.fragment_size(),
            )
        });
        self.refresh().await;
        let state = self.state();
        let current = state.current.iter().flat_map(|(_, usage)| &usage.subjects);
        let objects = current.map(|(subject, usage)| {
            let (kind, id) = match subject {
                Subject::Node => (ObjectKind::Node, node_id),
                Subject::Task { task, .. } => (ObjectKind::Task, task.as_str()),
            };
            ObjectUsage { kind, id: id.to_owned(), usage: *usage }
        });
        let series_of = query.series_of.as_ref();
        UsageReport {
            objects: objects.collect(),
            series: series_of.map(|subject| state.history.series(subject)).unwrap_or_default(),
            ingress: series_of.map(|subject| state.history.ingress(subject)).unwrap_or_default(),
            traffic: state.history.last_traffic(),
            recent_traffic: state.history.recent_traffic(),
            disks: disk.map(|disk| (node_id.to_owned(), disk)).into_iter().collect(),
            duration_bounds: DURATION_BOUNDS_SECONDS.to_vec(),
            missing_nodes: Vec::new(),
        }
    }

    /// Measures the load of services until the stream is dropped.
    pub fn watch_load(&self, query: LoadQuery) -> impl Stream<Item = LoadReport> + use<> {
        crate::load::reports(self.engine.clone(), self.dataplane.clone(), query)
    }

    /// Returns the responses that the proxy of this node has received, and starts the probes of the query.
    pub async fn responses(&self, query: ResponseQuery) -> std::io::Result<ResponseReport> {
        crate::responses::report(self.dataplane.clone(), query).await
    }

    /// Records the usage of each interval, and reports the services whose requests have become slow, forever.
    pub async fn sample(&self, reporter: &Reporter) -> std::convert::Infallible {
        loop {
            // Nodes read at the same times, so that their series add up.
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let next = (slot(now.as_secs()) + 1) * INTERVAL_SECONDS;
            tokio::time::sleep(Duration::from_secs(next).saturating_sub(now)).await;
            let reading = self.read().await;
            let mut state = self.state();
            if let Some(previous) = state.recorded.replace(reading.clone()) {
                let usage = reading.since(&previous);
                state.history.add(slot(next) - 1, usage);
                let slow_requests = state.history.slow_requests();
                reporter.update(|report| report.slow_requests = slow_requests);
            }
        }
    }

    /// Reads the counters, unless that has just been done.
    async fn refresh(&self) {
        let _reading = self.read_lock.lock().await;
        let is_current = |state: &State| {
            state.current.as_ref().is_some_and(|(reading, _)| reading.at.elapsed() < READING_AGE_MAX)
        };
        if is_current(&self.state()) {
            return;
        }
        let reading = self.read().await;
        let mut state = self.state();
        let previous =
            state.current.take().map(|(previous, _)| previous).into_iter().chain(state.recorded.clone());
        let previous = previous.max_by_key(|reading| reading.at);
        let usage = previous.map(|previous| reading.since(&previous)).unwrap_or_default();
        state.current = Some((reading, usage));
    }

    async fn read(&self) -> Reading {
        let (containers, ports) = (self.containers().await, self.ports().await);
        Reading::new(&containers, &HostFiles::read(), &ports)
    }

    async fn containers(&self) -> Vec<ContainerMetrics> {
        self.engine.metrics().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the resource usage of containers");
            Vec::new()
        })
    }

    async fn ports(&self) -> Vec<PortCounters> {
        let dataplane = self.dataplane.clone();
        let counters = spawn_blocking(move || dataplane.counters()).await;
        counters.expect("reading a socket does not panic").unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the traffic of published ports");
            Vec::new()
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reserved blocks count neither as used nor as free, so that the used share is that of `df`.
fn disk_space(used_blocks: u64, available_blocks: u64, block_bytes: u64) -> DiskSpace {
    DiskSpace {
        free_bytes: available_blocks * block_bytes,
        total_bytes: (used_blocks + available_blocks) * block_bytes,
    }
}
