//! The sources of bind mounts on a node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use engine_json::{NodePathsRequest, PathKind, PathStatus, PathStorage};
use futures_util::future::join_all;
use model::{NodeId, NodeState};
use store::PathOwners;
use tokio::time::{Instant, timeout};

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a node that has just failed can delay the placement of a task.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(3);
const ANSWER_AGE_MAX: Duration = Duration::from_secs(3);

/// The recent answers of the nodes by host path, for the scheduler, which cannot wait for a call.
pub struct HostPathCache {
    client: NodeClient,
    answers: Arc<Mutex<BTreeMap<String, Option<Answer>>>>,
}

struct Answer {
    at: Instant,
    owners: PathOwners,
}

impl HostPathCache {
    pub fn new(client: NodeClient) -> Self {
        Self { client, answers: Arc::default() }
    }

    /// Returns the nodes that have a path. Without a recent answer, it asks them in the background and returns `None`.
    pub fn find(&self, path: &str) -> Option<PathOwners> {
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = answers.get(path).filter(|it| is_current(it.as_ref())) {
            return known.as_ref().map(|answer| answer.owners.clone());
        }
        answers.retain(|_, answer| is_current(answer.as_ref()));
        answers.insert(path.to_owned(), None);
        let (client, answers, path) = (self.client.clone(), self.answers.clone(), path.to_owned());
        tokio::spawn(async move {
            let owners = client.path_owners(&path).await;
            let answer = Answer { at: Instant::now(), owners };
            answers.lock().unwrap_or_else(PoisonError::into_inner).insert(path, Some(answer));
        });
        None
    }
}

/// A question that is still open counts as current.
fn is_current(answer: Option<&Answer>) -> bool {
    answer.is_none_or(|answer| answer.at.elapsed() < ANSWER_AGE_MAX)
}

impl NodeClient {
    async fn path_owners(&self, path: &str) -> PathOwners {
        let mut owners = PathOwners::default();
        let Ok(view) = self.view() else { return owners };
        let ask = |node: NodeId| async move {
            let answer = timeout(PLACEMENT_TIMEOUT, self.host_paths(node, vec![path.to_owned()])).await;
            Some((node, answer.ok()?.ok()?.remove(path)?))
        };
        let nodes = view.nodes().filter(|node| node.status.state != NodeState::Down);
        let calls = Vec::from_iter(nodes.map(|node| ask(node.id)));
        for (node, status) in join_all(calls).await.into_iter().flatten() {
            if !matches!(status.kind, PathKind::Missing | PathKind::Unknown) {
                owners.with_path.insert(node);
            }
            let has_files = status.has_content || status.storage == PathStorage::Network;
            if status.kind == PathKind::Directory && has_files {
                owners.with_files.insert(node);
            }
        }
        owners
    }

    /// Asks a node what it has at these paths.
    pub async fn host_paths(
        &self,
        node: NodeId,
        paths: Vec<String>,
    ) -> Result<BTreeMap<String, PathStatus>, Error> {
        self.post(node, "/drover/host-paths/node", &NodePathsRequest { paths }, TIMEOUT).await
    }
}
