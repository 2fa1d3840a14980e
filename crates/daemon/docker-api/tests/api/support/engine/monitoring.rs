//! Fake metrics, and resource usage.

use std::sync::Arc;

use async_trait::async_trait;
use cluster_monitoring::EventLog;
use docker_api::backend::{Monitoring, Swarm};
use engine_json::extension::{
    LoadQuery, LoadReport, ObjectKind, ObjectUsage, ResponseQuery, ResponseReport, UsagePoint, UsageReport,
};
use futures_util::stream::BoxStream;
use model::{ServiceId, Timestamp};
use node_metrics::{SeriesSubject, UsageQuery};
use problem_monitor::ProblemState;
use tokio::sync::watch;

use super::FakeEngine;

#[async_trait]
impl Monitoring for FakeEngine {
    async fn metrics(&self) -> String {
        "node_load1 0.5\n".into()
    }

    /// Returns the usage of two tasks, and a point for each subject with another number of CPUs.
    async fn usage(&self, query: UsageQuery) -> UsageReport {
        let usage = |cpu| UsagePoint { cpu, ..UsagePoint::default() };
        let cpu = query.series_of.map(|subject| match subject {
            SeriesSubject::Node => 1.0,
            SeriesSubject::Task(_) => 2.0,
            SeriesSubject::Service { name, .. } => name.len() as f32,
        });
        let ids = self.membership().node.map(|node| node.to_string()).into_iter();
        let nodes = ids.map(|id| ObjectUsage { kind: ObjectKind::Node, id, usage: usage(1.5) });
        let task = ObjectUsage { kind: ObjectKind::Task, id: "other".into(), usage: usage(0.5) };
        UsageReport {
            objects: nodes.chain([task]).collect(),
            series: cpu.map(|cpu| (7, usage(cpu))).into_iter().collect(),
            ..UsageReport::default()
        }
    }

    fn watch_load(&self, _query: LoadQuery) -> BoxStream<'static, LoadReport> {
        Box::pin(futures_util::stream::iter([LoadReport::default()]))
    }

    async fn responses(&self, _query: ResponseQuery) -> std::io::Result<ResponseReport> {
        Ok(ResponseReport::default())
    }

    fn describe_load(&self, _service: ServiceId) -> Option<String> {
        None
    }

    fn problems(&self) -> &ProblemState {
        &self.problems
    }

    fn node_report(&self) -> Vec<u8> {
        b"{}".to_vec()
    }

    fn state_history(&self, since: Timestamp) -> Vec<Arc<str>> {
        vec![format!("{{\"Time\":{}}}\n", since.0 / 1_000_000).into(), "{\"Time\":9}\n".into()]
    }

    fn cluster_events(&self) -> &EventLog {
        &self.cluster_events
    }

    fn applied_by_all_nodes(&self) -> Option<watch::Receiver<u64>> {
        None
    }
}
