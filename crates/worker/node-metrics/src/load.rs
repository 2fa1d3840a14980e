//! The stream of load reports for the autoscaler. Nothing is measured without a reader.

mod proxy;
mod tasks;

use std::collections::BTreeSet;
use std::time::Duration;

use blocking_task::spawn_blocking;
use dataplane::Dataplane;
use engine::Engine;
use engine_json::extension::{LOAD_HEARTBEAT, LoadQuery, LoadReport};
use futures_util::{Stream, stream};
use tokio::time::Instant;

use proxy::ProxySampler;
use tasks::TaskSampler;

/// The time between two readings of the proxy, with and without traffic.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_INTERVAL: Duration = Duration::from_millis(250);
/// The same for tasks, whose files and sockets cost more to read.
const TASK_INTERVAL: Duration = Duration::from_millis(500);

struct Reporter {
    engine: Engine,
    dataplane: Dataplane,
    query: LoadQuery,
    proxy: ProxySampler,
    tasks: TaskSampler,
    /// The services whose clients wait without any replica.
    held: BTreeSet<String>,
    report: LoadReport,
    tasks_due_at: Instant,
    sent_at: Option<Instant>,
}

/// Returns a report at once, after each change, and as a heartbeat.
pub(crate) fn reports(
    engine: Engine,
    dataplane: Dataplane,
    query: LoadQuery,
) -> impl Stream<Item = LoadReport> {
    let reporter = Reporter {
        engine,
        dataplane,
        query,
        proxy: ProxySampler::default(),
        tasks: TaskSampler::default(),
        held: BTreeSet::new(),
        report: LoadReport::default(),
        tasks_due_at: Instant::now(),
        sent_at: None,
    };
    stream::unfold(reporter, |mut reporter| async move { Some((reporter.next().await, reporter)) })
}

impl Reporter {
    async fn next(&mut self) -> LoadReport {
        let sent = self.report.clone();
        loop {
            if self.sent_at.is_some() {
                self.wait().await;
            }
            self.measure().await;
            if self.report != sent || self.sent_at.is_none_or(|at| at.elapsed() >= LOAD_HEARTBEAT) {
                self.sent_at = Some(Instant::now());
                return self.report.clone();
            }
        }
    }

    /// Waits for the next reading, which is due at once for the first client of a service without replicas.
    async fn wait(&mut self) {
        let Some(loads) = &self.report.proxy else { return tokio::time::sleep(IDLE_INTERVAL).await };
        let interval = if loads.is_empty() { IDLE_INTERVAL } else { BUSY_INTERVAL };
        let (dataplane, known) = (self.dataplane.clone(), self.held.clone());
        match spawn_blocking(move || dataplane.wait_for_held(&known, interval)).await {
            Ok(Ok(held)) => self.held = held,
            Ok(Err(_)) | Err(_) => tokio::time::sleep(interval).await,
        }
    }

    async fn measure(&mut self) {
        if self.query.services.values().any(|sources| sources.proxy) {
            let dataplane = self.dataplane.clone();
            let counters = spawn_blocking(move || dataplane.load()).await.ok().and_then(Result::ok);
            self.report.proxy = counters.map(|counters| self.proxy.measure(counters));
        }
        let reads_tasks = self.query.services.values().any(|sources| sources.has_task_source());
        if reads_tasks && Instant::now() >= self.tasks_due_at {
            self.report.tasks = self.tasks.measure(&self.engine, &self.query).await;
            self.tasks_due_at = Instant::now() + TASK_INTERVAL;
        }
    }
}
