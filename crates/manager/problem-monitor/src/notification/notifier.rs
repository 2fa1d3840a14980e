//! The controller that sends notifications.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::ProblemState;
use crate::outbox::{Completeness, Notification, Outbox};
use consensus::{Proposer, Status};
use model::WebhookFormat;
use problem::{Kind, Problem, ProblemList, Severity, milliseconds};
use store::View;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::notification::{HttpTransport, Queue, Transport, Webhook};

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

/// The notifier during the life of one manager.
struct Sender {
    notifier: Notifier,
    proposer: Proposer,
    problems: Arc<ProblemState>,
    /// The identity of the webhook to which the queue applies.
    receiver: String,
    queue: Queue,
}

impl Notifier {
    pub fn new(transport: Arc<dyn Transport>) -> Self {
        Self { transport, quorum_outbox: Arc::default() }
    }

    /// Runs on a manager until it is aborted.
    pub async fn run(self, proposer: Proposer, problems: Arc<ProblemState>) {
        problems.transport.send_replace(Some(self.transport.clone()));
        let mut sender =
            Sender { notifier: self, proposer, problems, receiver: String::new(), queue: Queue::default() };
        loop {
            tokio::time::sleep(INTERVAL).await;
            sender.step().await;
            sender.problems.set_delivery_problem(sender.queue.problem());
        }
    }
}

impl Sender {
    async fn step(&mut self) {
        let Some(cluster) = self.proposer.view().cluster().cloned() else { return };
        let list = self.problems.list();
        let Some(webhook) = active_webhook(&self.proposer.view(), list.manager.clone()) else {
            self.queue = Queue::default();
            *self.notifier.quorum_outbox.lock().await = Outbox::default();
            return self.store(&Outbox::default());
        };
        if self.receiver != webhook.identity() {
            (self.receiver, self.queue) = (webhook.identity(), Queue::default());
        }
        let mut due = self.due_of_quorum(&webhook, &list).await;
        if self.proposer.status().is_leader() {
            let is_filtered = cluster.spec.labels.extensions().notifies_only_critical;
            let lowest = if is_filtered { Severity::Critical } else { Severity::Warning };
            due.extend(self.due_as_leader(&webhook, &list, lowest));
        }
        let mut batch = self.queue.select(due, Instant::now());
        // A leader that is cut off or was suspended may already have a successor.
        if batch.iter().any(|it| is_sent_by_leader(&it.problem))
            && !(self.proposer.read_linearizable().await.is_ok() && self.proposer.status().is_leader())
        {
            batch.retain(|it| !is_sent_by_leader(&it.problem));
        }
        if !batch.is_empty() {
            self.deliver(&webhook, batch).await;
        }
    }

    fn due_as_leader(&self, webhook: &Webhook, list: &ProblemList, lowest: Severity) -> Vec<Notification> {
        let (open, minor): (Vec<&Problem>, Vec<&Problem>) =
            list.problems.iter().filter(|it| is_sent_by_leader(it)).partition(|it| it.severity <= lowest);
        let silenced = list.silenced.iter().map(|it| &it.problem);
        let withheld: BTreeSet<&String> = minor.into_iter().chain(silenced).map(|it| &it.id).collect();
        let mut outbox = self.problems.outbox();
        self.observe(&mut outbox, &open, list);
        for id in &withheld {
            outbox.withhold(id);
        }
        self.store(&outbox);
        let mut due = self.due(&outbox, webhook, list);
        due.retain(|it| !withheld.contains(&it.problem.id));
        due
    }

    async fn due_of_quorum(&self, webhook: &Webhook, list: &ProblemList) -> Vec<Notification> {
        let mut outbox = self.notifier.quorum_outbox.lock().await;
        if outbox.is_empty() && !is_first_reachable(list, &self.proposer.status()) {
            return Vec::new();
        }
        let lost = list.problems.iter().find(|problem| problem.is(Kind::QuorumLost));
        self.observe(&mut outbox, lost.as_slice(), list);
        self.due(&outbox, webhook, list)
    }

    fn observe(&self, outbox: &mut Outbox, open: &[&Problem], list: &ProblemList) {
        outbox.observe(open, completeness(list), milliseconds(self.proposer.now()));
        outbox.address_to(&self.receiver, open);
        for id in self.queue.undeliverable().filter(|id| !open.iter().any(|it| it.id == **id)) {
            outbox.forget(id);
        }
    }

    fn due(&self, outbox: &Outbox, webhook: &Webhook, list: &ProblemList) -> Vec<Notification> {
        let now = milliseconds(self.proposer.now());
        let mut due = outbox.due(completeness(list), now);
        if webhook.format == WebhookFormat::Alertmanager {
            let announced = outbox.announced(completeness(list), now);
            due.extend(announced.filter_map(|it| self.queue.repetition(it, Instant::now())));
        }
        due
    }

    async fn deliver(&mut self, webhook: &Webhook, mut batch: Vec<Notification>) {
        let request = webhook.request(&mut batch, milliseconds(self.proposer.now()));
        let result = self.notifier.transport.post(&webhook.url, request).await;
        match &result {
            Ok(()) => {
                self.notifier.quorum_outbox.lock().await.acknowledge(&batch);
                let mut outbox = self.problems.outbox();
                outbox.acknowledge(&batch);
                self.store(&outbox);
            }
            Err(_) if self.queue.has_failures() => {}
            Err(error) => tracing::warn!(%error, "cannot notify the webhook, retrying"),
        }
        self.queue.record(&batch, result, Instant::now());
    }

    fn store(&self, outbox: &Outbox) {
        if self.proposer.status().is_leader() && *outbox != self.problems.outbox() {
            self.problems.set_outbox(outbox.clone());
        }
    }
}

/// Returns the webhook that is notified. That of a rehearsal belongs to production.
fn active_webhook(view: &View, manager: String) -> Option<Webhook> {
    Webhook::of(view.cluster()?, manager).filter(|_| !view.is_rehearsal())
}

fn is_sent_by_leader(problem: &Problem) -> bool {
    let is_notified = !problem.is_advisory() || problem.is(Kind::RecurringCrash);
    is_notified && !problem.is(Kind::QuorumLost) && !problem.is(Kind::WebhookFailing)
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

    #[test]
    fn rehearsal_notifies_no_webhook() {
        for (notation, is_active) in [("node a", true), ("cluster restored=60s", false)] {
            let mut view = testkit::notation::parse(notation);
            let mut cluster = model::Cluster::clone(view.cluster().unwrap());
            cluster.spec.labels.insert(label::WEBHOOK_URL.name.into(), "https://hooks.test/a".into());
            view.apply_unchecked(&store::Change::Put(cluster.into()));

            assert_eq!(active_webhook(&view, String::new()).is_some(), is_active, "{notation}");
        }
    }
}
