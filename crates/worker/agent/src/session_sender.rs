//! The sending side of an open session: queues task statuses and acknowledges assignments.

use std::collections::BTreeMap;

use model::{TaskId, TaskStatus};
use tokio::sync::{mpsc, oneshot};
use tonic::transport::Channel;
use wire::pb;
use wire::pb::agent_message::Kind;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::session;

/// The sending side of an open session. Messages for which the queue has no room are kept and retried.
pub(crate) struct SessionSender {
    outbox: mpsc::Sender<pb::AgentMessage>,
    /// Uses a separate connection for bulk transfers, which would otherwise delay heartbeats.
    bulk: DispatcherClient<Channel>,
    /// Statuses that were not sent yet. A new session starts with all of them.
    unsent: BTreeMap<TaskId, TaskStatus>,
    in_flight: Option<u64>,
    next_report: u64,
    /// The last acknowledged log index.
    applied: u64,
    _session_guard: oneshot::Sender<()>,
}

impl SessionSender {
    /// Creates the sender of a new session, in which every known status has to be reported.
    pub fn new(
        outbox: mpsc::Sender<pb::AgentMessage>,
        bulk: DispatcherClient<Channel>,
        session_guard: oneshot::Sender<()>,
        statuses: BTreeMap<TaskId, TaskStatus>,
    ) -> Self {
        Self {
            outbox,
            bulk,
            unsent: statuses,
            in_flight: None,
            next_report: 1,
            applied: 0,
            _session_guard: session_guard,
        }
    }

    /// Returns a client with a separate connection for bulk transfers.
    pub fn bulk_client(&self) -> DispatcherClient<Channel> {
        self.bulk.clone()
    }

    /// Queues a status.
    pub fn report(&mut self, task: TaskId, status: TaskStatus) {
        self.unsent.insert(task, status);
    }

    /// Requests the renewal of leases. If the queue is full, the next request takes its place.
    pub fn request_lease(&self, sequence: u64) {
        self.try_send(Kind::LeaseRequest(pb::LeaseRequest { sequence }));
    }

    /// Handles the acknowledgement of a batch, after which the next one can be sent.
    pub fn stored(&mut self, sequence: u64) {
        if self.in_flight == Some(sequence) {
            self.in_flight = None;
        }
    }

    /// Sends the queued statuses. Only one batch is in flight at a time; further statuses are collected for the next
    /// one.
    pub fn flush(&mut self, applied: u64) {
        if self.applied != applied && self.try_send(Kind::Applied(pb::Applied { log_index: applied })) {
            self.applied = applied;
        }
        if self.in_flight.is_some() || self.unsent.is_empty() {
            return;
        }
        let sequence = self.next_report;
        let report = |(task, status): (&TaskId, &TaskStatus)| pb::StatusReport {
            task: Some((*task).into()),
            status: Some(status.into()),
        };
        let reports = self.unsent.iter().map(report).collect();
        if self.try_send(Kind::Statuses(pb::StatusReports { sequence, reports })) {
            self.unsent.clear();
            self.in_flight = Some(sequence);
            self.next_report += 1;
        }
    }

    fn try_send(&self, kind: Kind) -> bool {
        self.outbox.try_send(session::message(kind)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use model::{TaskState, Timestamp};

    use super::*;

    fn status(state: TaskState) -> TaskStatus {
        TaskStatus::new(state, Timestamp(0), "")
    }

    fn link(capacity: usize) -> (SessionSender, mpsc::Receiver<pb::AgentMessage>) {
        let (outbox, inbox) = mpsc::channel(capacity);
        // A lazy connection that is never established.
        let channel = tonic::transport::Endpoint::from_static("http://127.0.0.1:1").connect_lazy();
        let statuses = [(TaskId::from_bits(1), status(TaskState::Running))].into();
        let client = DispatcherClient::new(channel);
        (SessionSender::new(outbox, client, oneshot::channel().0, statuses), inbox)
    }

    fn sent(inbox: &mut mpsc::Receiver<pb::AgentMessage>) -> Vec<String> {
        let mut lines = Vec::new();
        while let Ok(message) = inbox.try_recv() {
            lines.push(match message.kind.unwrap() {
                Kind::Statuses(batch) => format!("{} of {}", batch.sequence, batch.reports.len()),
                Kind::Applied(applied) => format!("applied {}", applied.log_index),
                other => panic!("{other:?}"),
            });
        }
        lines
    }

    #[tokio::test]
    async fn one_batch_is_in_flight_while_the_next_accumulates() {
        let (mut link, mut inbox) = link(8);

        link.flush(0);
        link.report(TaskId::from_bits(2), status(TaskState::Ready));
        link.report(TaskId::from_bits(2), status(TaskState::Running));
        link.report(TaskId::from_bits(3), status(TaskState::Running));
        link.flush(0);
        assert_eq!(sent(&mut inbox), ["1 of 1"]);

        link.stored(7);
        link.flush(0);
        assert_eq!(sent(&mut inbox), [""; 0], "another batch was stored");
        link.stored(1);
        link.flush(0);
        link.stored(2);
        link.flush(0);
        assert_eq!(sent(&mut inbox), ["2 of 2"]);
    }

    #[tokio::test]
    async fn message_is_deferred_while_the_channel_is_full() {
        let (mut link, mut inbox) = link(1);

        link.flush(5);
        assert_eq!(sent(&mut inbox), ["applied 5"]);
        link.flush(6);
        assert_eq!(sent(&mut inbox), ["applied 6"]);
        link.flush(6);
        link.flush(7);
        assert_eq!(sent(&mut inbox), ["1 of 1"]);
        link.flush(7);
        assert_eq!(sent(&mut inbox), ["applied 7"]);
    }
}
