//! One stream of reports from each node, while there is something to measure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine_json::extension::LoadQuery;
use model::{Node, NodeId, NodeState};
use node_client::NodeClient;
use store::View;
use timing::Backoff;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::observation::{REPORT_AGE_MAX, ReceivedReport};

/// Short, since a request may be waiting on the node.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(100), max: Duration::from_secs(1) };

/// The tasks that read the streams. They end when this is dropped.
pub(crate) struct Streams {
    reader: Reader,
    tasks: JoinSet<()>,
    by_node: BTreeMap<NodeId, AbortHandle>,
    /// The view of the last reconciliation, while there is something to measure.
    view: Option<View>,
}

#[derive(Clone)]
struct Reader {
    client: NodeClient,
    query: Arc<LoadQuery>,
    reports: mpsc::Sender<(NodeId, ReceivedReport)>,
    epoch: Instant,
}

impl Streams {
    pub fn new(client: NodeClient, reports: mpsc::Sender<(NodeId, ReceivedReport)>, epoch: Instant) -> Self {
        let reader = Reader { client, query: Arc::default(), reports, epoch };
        Self { reader, tasks: JoinSet::new(), by_node: BTreeMap::new(), view: None }
    }

    /// Opens and closes streams, so that each node that can answer the query does.
    pub fn reconcile(&mut self, view: &View, query: LoadQuery) {
        let has_services = !query.services.is_empty();
        let is_asked = |node: &Node| node.status.state != NodeState::Down;
        let is_new_query = *self.reader.query != query;
        let has_same_nodes = self.view.as_ref().is_some_and(|last| last.has_same_nodes(view));
        self.view = has_services.then(|| view.clone());
        if is_new_query {
            self.reader.query = Arc::new(query);
        } else if has_same_nodes {
            return;
        }
        let is_obsolete = |id: NodeId| is_new_query || !view.node(id).is_some_and(|node| is_asked(node));
        self.by_node.extract_if(.., |id, _| is_obsolete(*id)).for_each(|(_, task)| task.abort());
        while self.tasks.try_join_next().is_some() {}
        for node in view.nodes().take_while(|_| has_services).filter(|node| is_asked(node)) {
            self.by_node
                .entry(node.id)
                .or_insert_with(|| self.tasks.spawn(self.reader.clone().follow(node.id)));
        }
    }
}

impl Reader {
    async fn follow(self, node: NodeId) {
        let mut backoff = BACKOFF.min;
        while let Err(error) = self.read(node, &mut backoff).await {
            tracing::debug!(%node, %error, "cannot read the load of a node, retrying");
            tokio::time::sleep(backoff.mul_f64(rand::random_range(0.5..1.0))).await;
            backoff = BACKOFF.next(backoff);
        }
    }

    /// Passes reports on until the stream fails or the controller has stopped.
    async fn read(&self, node: NodeId, backoff: &mut Duration) -> Result<(), node_client::Error> {
        let mut stream = self.client.load(node, &self.query, REPORT_AGE_MAX).await?;
        loop {
            let report = stream.next().await?;
            *backoff = BACKOFF.min;
            let received = ReceivedReport { report, query: self.query.clone(), at: self.epoch.elapsed() };
            if self.reports.send((node, received)).await.is_err() {
                return Ok(());
            }
        }
    }
}
