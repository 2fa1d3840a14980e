//! Reports on the state of this host's networks, requested by managers.

use std::sync::Arc;

use tokio::task::JoinSet;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::runtime::Runtime;

/// The reports in progress.
#[derive(Default)]
pub(crate) struct NetworkReports {
    tasks: JoinSet<()>,
}

impl NetworkReports {
    /// Starts to create and send a report.
    pub fn report(
        &mut self,
        query: pb::NetworkQuery,
        runtime: Arc<dyn Runtime>,
        mut client: DispatcherClient<Channel>,
    ) {
        while self.tasks.try_join_next().is_some() {}
        self.tasks.spawn(async move {
            let (report, error) = match runtime.report_networks().await {
                Ok(report) => (report, String::new()),
                Err(error) => (bytes::Bytes::new(), error.message),
            };
            // The manager knows the node from its certificate.
            let response = pb::NetworkReport { query_id: query.id, node_id: String::new(), report, error };
            if let Err(status) = client.report_networks(response).await {
                tracing::debug!(%status, "the manager did not accept a network report");
            }
        });
    }
}
