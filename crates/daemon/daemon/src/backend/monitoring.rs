//! Metrics and resource usage, for the Engine API.

use std::sync::Arc;

use async_trait::async_trait;
use cluster_monitoring::EventLog;
use docker_api::backend::{Monitoring, Swarm};
use engine_json::extension::{LoadQuery, LoadReport, ResponseQuery, ResponseReport, UsageReport};
use futures_util::stream::BoxStream;
use model::{ServiceId, Timestamp};
use node_metrics::UsageQuery;
use problem_monitor::ProblemState;
use prometheus_text::Encoder;
use tokio::sync::watch;

use super::Daemon;

#[async_trait]
impl Monitoring for Daemon {
    async fn metrics(&self) -> String {
        let mut encoder = self.node_metrics.write(Encoder::default()).await;
        if let Some(control) = self.membership().control {
            let (view, status) = (control.view(), control.proposer().status());
            cluster_monitoring::write_metrics(&mut encoder, &view, &status, self.member.state_history());
            cluster_monitoring::write_problem_metrics(&mut encoder, &self.member.problems().list());
        }
        if let Some(backups) = self.member.backup_status() {
            backups.write_metrics(&mut encoder);
        }
        encoder.finish()
    }

    async fn usage(&self, query: UsageQuery) -> UsageReport {
        let node = self.membership().node.map(|node| node.to_string()).unwrap_or_default();
        self.node_metrics.usage(&node, self.data_root.clone().into(), &query).await
    }

    fn watch_load(&self, query: LoadQuery) -> BoxStream<'static, LoadReport> {
        Box::pin(self.node_metrics.watch_load(query))
    }

    async fn responses(&self, query: ResponseQuery) -> std::io::Result<ResponseReport> {
        self.node_metrics.responses(query).await
    }

    fn describe_load(&self, service: ServiceId) -> Option<String> {
        self.member.autoscaling().describe(service)
    }

    fn problems(&self) -> &ProblemState {
        self.member.problems()
    }

    fn node_report(&self) -> Vec<u8> {
        self.reporter.json()
    }

    fn state_history(&self, since: Timestamp) -> Vec<Arc<str>> {
        self.member.state_history().since(since)
    }

    fn cluster_events(&self) -> &EventLog {
        self.member.state_history().events()
    }

    fn applied_by_all_nodes(&self) -> Option<watch::Receiver<u64>> {
        self.member.dispatcher().map(|dispatcher| dispatcher.applied_by_all_nodes())
    }
}
