//! Collection of network reports from all nodes. The dispatcher does not interpret their content.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use identity::Tls;
use model::NodeId;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

/// The time a node has to check its networks. It measures paths to other nodes, and waits for changes in progress,
/// which take seconds while the kernel removes many namespaces.
const NODE_TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 200 } else { 12_000 });
/// The time a manager has to ask its nodes.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(14);

/// The reports by node, or the reason why there is none.
pub type NetworkReports = BTreeMap<NodeId, Result<Bytes, ReportError>>;

/// The reason for a missing report. The protocol has only its text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ReportError {
    pub message: String,
}

/// The open queries to the agents of this manager.
#[derive(Clone, Default)]
pub(crate) struct NetworkBroker {
    queries: Arc<Mutex<BTreeMap<String, Query>>>,
}

/// A query with unanswered requests. Each node may answer once, so that the queue is bounded.
struct Query {
    report_sender: mpsc::UnboundedSender<pb::NetworkReport>,
    unanswered: BTreeSet<String>,
}

/// Removes an open query when dropped.
struct OpenQuery<'b>(&'b NetworkBroker, String);

impl NetworkBroker {
    /// Sends a query to agents and returns their reports, with an error for each node that did not answer in time.
    pub async fn ask(
        &self,
        query: pb::NetworkQuery,
        agents: BTreeMap<NodeId, mpsc::Sender<pb::ManagerMessage>>,
    ) -> Vec<pb::NetworkReport> {
        let (report_sender, mut report_receiver) = mpsc::unbounded_channel();
        let mut unanswered: BTreeSet<String> = agents.keys().map(NodeId::to_string).collect();
        self.lock().insert(query.id.clone(), Query { report_sender, unanswered: unanswered.clone() });
        let _open = OpenQuery(self, query.id.clone());
        for agent in agents.into_values() {
            let message = pb::manager_message::Kind::Networks(query.clone());
            // If the session's queue is full, the node counts as not answering.
            let _session_busy = agent.try_send(pb::ManagerMessage { kind: Some(message) });
        }
        let mut reports = Vec::new();
        let collect_reports = async {
            while !unanswered.is_empty()
                && let Some(report) = report_receiver.recv().await
            {
                unanswered.remove(&report.node_id);
                reports.push(report);
            }
        };
        let _timeout = tokio::time::timeout(NODE_TIMEOUT, collect_reports).await;
        let error = format!("the node did not answer within {} s", NODE_TIMEOUT.as_secs_f64());
        let timeout_report =
            |node_id| pb::NetworkReport { node_id, error: error.clone(), ..Default::default() };
        reports.extend(unanswered.into_iter().map(timeout_report));
        reports
    }

    /// Accepts the report of an agent; returns `false` if nobody waits for it.
    pub fn answer(&self, report: pb::NetworkReport) -> bool {
        let mut queries = self.lock();
        let Some(query) = queries.get_mut(&report.query_id) else { return false };
        query.unanswered.remove(&report.node_id) && query.report_sender.send(report).is_ok()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Query>> {
        // The table is consistent after each operation, so poisoning can be ignored.
        self.queries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for OpenQuery<'_> {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

/// Asks the nodes of all managers. A successful report takes precedence over an error from another manager.
pub(crate) async fn ask_all_managers(managers: Vec<String>, tls: &Tls, id: String) -> NetworkReports {
    let mut requests = JoinSet::new();
    for address in managers {
        let (tls, query) = (tls.clone(), pb::NetworkQuery { id: id.clone() });
        requests.spawn(async move {
            let mut client = DispatcherClient::new(identity::channel(&address, &tls));
            match tokio::time::timeout(MANAGER_TIMEOUT, client.network_reports(query)).await {
                Ok(Ok(list)) => list.into_inner().reports,
                Ok(Err(status)) => {
                    tracing::debug!(manager = %address, %status, "a manager refused to ask its nodes");
                    Vec::new()
                }
                Err(_) => {
                    tracing::debug!(manager = %address, "a manager did not answer in time");
                    Vec::new()
                }
            }
        });
    }
    let mut reports = NetworkReports::new();
    for report in requests.join_all().await.into_iter().flatten() {
        let Ok(node) = report.node_id.parse() else { continue };
        let result = if report.error.is_empty() {
            Ok(report.report)
        } else {
            Err(ReportError { message: report.error })
        };
        let known_result = reports.entry(node).or_insert_with(|| result.clone());
        if known_result.is_err() {
            *known_result = result;
        }
    }
    reports
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(query: &str, node: u128) -> pb::NetworkReport {
        let (query_id, node_id) = (query.to_owned(), NodeId::from_bits(node).to_string());
        pb::NetworkReport { query_id, node_id, report: Bytes::from_static(b"well"), error: String::new() }
    }

    #[tokio::test]
    async fn responses_are_collected_and_unresponsive_nodes_listed() {
        let broker = NetworkBroker::default();
        let (agent, mut agent_messages) = mpsc::channel(1);
        let (silent_agent, _never_read) = mpsc::channel(1);
        let agents = [(NodeId::from_bits(1), agent), (NodeId::from_bits(2), silent_agent)].into();
        let reports_future = broker.ask(pb::NetworkQuery { id: "q".into() }, agents);
        let answering = async {
            agent_messages.recv().await.unwrap();
            assert!(!broker.answer(report("other", 1)), "there is no such query");
            assert!(!broker.answer(report("q", 9)), "a node that was not asked");
            assert!(broker.answer(report("q", 1)));
            assert!(!broker.answer(report("q", 1)), "it has already answered");
        };

        let (mut reports, ()) = tokio::join!(reports_future, answering);

        reports.sort_by_key(|report| report.error.len());
        let [answered, unanswered] = &reports[..] else { panic!("{reports:?}") };
        assert_eq!(
            (&*answered.report, unanswered.error.as_str()),
            (&b"well"[..], "the node did not answer within 0.2 s")
        );
        assert!(!broker.answer(report("q", 2)), "the query is over");
    }
}
