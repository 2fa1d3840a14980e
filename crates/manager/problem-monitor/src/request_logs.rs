//! The logs of replicas whose requests fail. The leader reads them, since the proxy that sees the errors may be on
//! another node.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use model::{NodeId, TaskId};
use node_client::NodeClient;
use tokio::sync::watch;
use tokio::time::timeout;

const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const TASKS_MAX: usize = 32;

#[derive(Default)]
pub(crate) struct RequestLogs {
    wanted: watch::Sender<BTreeMap<TaskId, NodeId>>,
    lines: watch::Sender<BTreeMap<TaskId, Vec<String>>>,
}

impl RequestLogs {
    /// Sets the tasks whose logs are needed, and returns those that have been read.
    pub fn request(&self, tasks: BTreeMap<TaskId, NodeId>) -> BTreeMap<TaskId, Vec<String>> {
        let tasks = BTreeMap::from_iter(tasks.into_iter().take(TASKS_MAX));
        let has_changed = *self.wanted.borrow() != tasks;
        if has_changed {
            self.wanted.send_replace(tasks);
        }
        self.lines.borrow().clone()
    }

    pub async fn read_forever(&self, client: &NodeClient) -> Infallible {
        let mut wanted = self.wanted.subscribe();
        loop {
            let tasks = wanted.borrow_and_update().clone();
            let read = |(task, node): (TaskId, NodeId)| async move {
                // Some log drivers keep no log.
                (task, client.log_excerpt(node, task).await.unwrap_or_default())
            };
            let lines = join_all(tasks.into_iter().map(read)).await;
            self.lines.send_replace(lines.into_iter().collect());
            let _ = timeout(REFRESH_INTERVAL, wanted.changed()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_logs_is_bounded() {
        let logs = RequestLogs::default();

        logs.request((1..100).map(|id| (TaskId::from_bits(id), NodeId::from_bits(1))).collect());

        assert_eq!(logs.wanted.borrow().len(), TASKS_MAX);
    }
}
