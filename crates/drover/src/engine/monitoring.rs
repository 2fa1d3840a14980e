//! Metrics and resource usage, for the Engine API.

use std::sync::Arc;

use async_trait::async_trait;
use cluster_monitoring::EventLog;
use docker_api::backend::{Monitoring, Swarm};
use extension_json::UsageReport;
use model::Timestamp;
use node_metrics::UsageQuery;
use prometheus_text::Encoder;
use tokio::sync::watch;

use super::Engine;

#[async_trait]
impl Monitoring for Engine {
    async fn metrics(&self) -> String {
        let mut encoder = self.node_metrics.write(Encoder::default()).await;
        if let Some(control) = self.membership().control {
            let (view, status) = (control.view(), control.proposer().status());
            cluster_monitoring::write_metrics(&mut encoder, &view, &status, &self.state_history);
        }
        if let Some(backups) = &self.backups {
            backups.write_metrics(&mut encoder);
        }
        encoder.finish()
    }

    async fn usage(&self, query: UsageQuery) -> UsageReport {
        let node = self.membership().node.map(|node| node.to_string()).unwrap_or_default();
        self.node_metrics.usage(&node, &query).await
    }

    fn state_history(&self, since: Timestamp) -> Vec<Arc<str>> {
        self.state_history.since(since)
    }

    fn cluster_events(&self) -> &EventLog {
        self.state_history.events()
    }

    fn applied_by_all_nodes(&self) -> Option<watch::Receiver<u64>> {
        self.member.dispatcher().map(|dispatcher| dispatcher.applied_by_all_nodes())
    }
}

impl Engine {
    /// Records the cluster state whenever this host is a manager, forever.
    pub async fn record_state_history(&self) -> std::convert::Infallible {
        /// The interval between checks whether this host has become a manager.
        const MEMBERSHIP_CHECK: std::time::Duration = std::time::Duration::from_secs(1);
        loop {
            if let Some(control) = self.membership().control {
                // An object that is created and removed between two views has no events.
                let views = control.proposer().raft().unthrottled_views();
                self.state_history.record(views, task_runtime::clock::now).await;
            }
            tokio::time::sleep(MEMBERSHIP_CHECK).await;
        }
    }
}
