//! The controller that sends notifications.

use std::sync::Arc;
use std::time::Duration;

use crate::ProblemState;
use crate::outbox::{Completeness, Notification, Outbox};
use consensus::{Proposer, Status};
use model::ClusterId;
use problem::{Kind, Problem, ProblemList, milliseconds};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::notification::retry::Retry;
use crate::notification::{HttpTransport, Transport, message};

/// The pause between two steps, which is also the rate that chat servers allow.
const INTERVAL: Duration = Duration::from_secs(1);

/// Sends notifications: those of a lost quorum from a remaining manager, all others from the leader. Clones share the same state.
#[derive(Clone)]
pub struct Notifier {
    transport: Arc<dyn Transport>,
    /// It outlives the manager, which `swarm init --force-new-cluster` restarts.
    quorum_outbox: Arc<Mutex<Outbox>>,
}

impl Default for Notifier {
    fn default() -> Self {
        Self::new(Arc::new(HttpTransport::default()))
    }
}

struct Webhook {
    cluster: ClusterId,
    url: String,
}

/// The notifier during the life of one manager.
struct Sender {
    notifier: Notifier,
    proposer: Proposer,
    problems: Arc<ProblemState>,
    retry: Option<Retry>,
}

impl Notifier {
    pub fn new(transport: Arc<dyn Transport>) -> Self {
        Self { transport, quorum_outbox: Arc::default() }
    }

    /// Runs on a manager until it is aborted.
    pub async fn run(self, proposer: Proposer, problems: Arc<ProblemState>) {
        let mut sender = Sender { notifier: self, proposer, problems, retry: None };
        loop {
            tokio::time::sleep(INTERVAL).await;
            sender.step().await;
            sender.problems.set_delivery_problem(sender.retry.as_ref().and_then(Retry::problem));
        }
    }
}

impl Sender {
    async fn step(&mut self) {
        let Some(cluster) = self.proposer.view().cluster().cloned() else { return };
        let Some(url) = cluster.spec.labels.extensions().webhook_url.clone() else {
            self.retry = None;
            *self.notifier.quorum_outbox.lock().await = Outbox::default();
            return self.store(&Outbox::default());
        };
        self.retry.take_if(|retry| retry.url != url);
        let webhook = Webhook { cluster: cluster.id, url };
        let mut is_done = self.notify_of_quorum(&webhook).await;
        if self.proposer.status().is_leader() {
            is_done &= self.notify_as_leader(&webhook).await;
        }
        // Another leader may have delivered what failed here.
        self.retry.take_if(|_| is_done);
    }

    /// Returns `false` if notifications have to be retried.
    async fn notify_as_leader(&mut self, webhook: &Webhook) -> bool {
        let (list, now) = (self.problems.list(), milliseconds(self.proposer.now()));
        let open: Vec<_> = list.problems.iter().filter(|problem| is_sent_by_leader(problem)).collect();
        let mut outbox = self.problems.outbox();
        outbox.observe(&open, completeness(&list), now);
        outbox.address_to(&webhook.url, &open);
        self.store(&outbox);
        let due = outbox.due(completeness(&list), now);
        if due.is_empty() {
            return true;
        }
        // A leader that is cut off or was suspended may already have a successor.
        let is_leader = self.proposer.read_linearizable().await.is_ok() && self.proposer.status().is_leader();
        if !is_leader || !self.deliver(webhook, &list, &due).await {
            return false;
        }
        outbox.acknowledge(&due);
        self.store(&outbox);
        true
    }

    /// Returns `false` if notifications have to be retried.
    async fn notify_of_quorum(&mut self, webhook: &Webhook) -> bool {
        let (list, now) = (self.problems.list(), milliseconds(self.proposer.now()));
        let lost = list.problems.iter().find(|problem| problem.is(Kind::QuorumLost));
        let due = {
            let mut outbox = self.notifier.quorum_outbox.lock().await;
            if outbox.is_empty() && !is_first_reachable(&list, &self.proposer.status()) {
                return true;
            }
            outbox.observe(lost.as_slice(), completeness(&list), now);
            outbox.address_to(&webhook.url, lost.as_slice());
            outbox.due(completeness(&list), now)
        };
        let is_done = due.is_empty() || self.deliver(webhook, &list, &due).await;
        if is_done {
            self.notifier.quorum_outbox.lock().await.acknowledge(&due);
        }
        is_done
    }

    /// Sends a request unless it has to wait for a retry, and returns `true` if the receiver has accepted it.
    async fn deliver(&mut self, webhook: &Webhook, list: &ProblemList, due: &[Notification]) -> bool {
        if self.retry.as_ref().is_some_and(|retry| Instant::now() < retry.due_at) {
            return false;
        }
        let body = message::body(webhook.cluster, &list.manager, due);
        let previous = self.retry.take();
        let Err(error) = self.notifier.transport.post(&webhook.url, body).await else { return true };
        if previous.is_none() {
            tracing::warn!(%error, "cannot notify the webhook, retrying");
        }
        self.retry = Some(Retry::after(previous, &webhook.url, error, Instant::now()));
        false
    }

    fn store(&self, outbox: &Outbox) {
        if self.proposer.status().is_leader() && *outbox != self.problems.outbox() {
            self.problems.set_outbox(outbox.clone());
        }
    }
}

fn is_sent_by_leader(problem: &Problem) -> bool {
    !problem.is_risk() && !problem.is(Kind::QuorumLost) && !problem.is(Kind::WebhookFailing)
}

fn completeness(list: &ProblemList) -> Completeness {
    if list.is_complete() { Completeness::Complete } else { Completeness::Partial }
}

/// Returns `true` for one of the managers that reach each other.
fn is_first_reachable(list: &ProblemList, status: &Status) -> bool {
    let Some(own) = status.members.iter().find(|member| member.raft_id == status.raft_id) else {
        return false;
    };
    !list.managers.iter().any(|manager| manager.is_reachable && manager.id < own.node_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn risks_are_not_notified() {
        for (kind, is_sent) in [("node-down", true), ("risk", false)] {
            assert_eq!(
                is_sent_by_leader(&Problem { kind: kind.into(), ..Problem::default() }),
                is_sent,
                "{kind}"
            );
        }
    }
}
