//! Metrics and resource usage.

use std::sync::Arc;

use async_trait::async_trait;
use cluster_monitoring::EventLog;
use engine_json::extension::{LoadQuery, LoadReport, ResponseQuery, ResponseReport, UsageReport};
use futures_util::stream::BoxStream;
use model::{ServiceId, Timestamp};
use node_metrics::UsageQuery;
use problem_monitor::ProblemState;
use tokio::sync::watch;

/// Metrics and resource usage of this node, and the history of the cluster state.
#[async_trait]
pub trait Monitoring: Send + Sync + 'static {
    /// Returns all metrics in the text format of Prometheus.
    async fn metrics(&self) -> String;

    /// Returns the resource usage of this node and its tasks.
    async fn usage(&self, query: UsageQuery) -> UsageReport;

    /// Measures the load of services on this node, until the stream is dropped.
    fn watch_load(&self, query: LoadQuery) -> BoxStream<'static, LoadReport>;

    /// Returns the responses that the proxy of this node has received, and starts the probes of the query.
    async fn responses(&self, query: ResponseQuery) -> std::io::Result<ResponseReport>;

    /// Returns the load of an autoscaled service on all nodes, if this host is the leader.
    fn describe_load(&self, service: ServiceId) -> Option<String>;

    /// Returns the problems of the cluster, which are known while this host is a manager.
    fn problems(&self) -> &ProblemState;

    /// Returns the report of this node, as JSON.
    fn node_report(&self) -> Vec<u8>;

    /// Returns the changes of the cluster state since a time, as lines with one `WatchEvent` each.
    fn state_history(&self, since: Timestamp) -> Vec<Arc<str>>;

    /// Returns the events of the cluster's objects, which are recorded while this host is a manager.
    fn cluster_events(&self) -> &EventLog;

    /// Returns a watch on the log index up to which all nodes have applied network changes; `None` on workers.
    fn applied_by_all_nodes(&self) -> Option<watch::Receiver<u64>>;
}
