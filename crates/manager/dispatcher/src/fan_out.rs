//! The loop that computes assignments for all sessions of this manager, and wakes only those that they concern.

use std::collections::BTreeMap;

use model::NodeId;
use store::View;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use wire::pb;

use crate::applied_index::AppliedIndexes;
use crate::assignment::{ManagerAddresses, Publisher, Update};
use crate::pacing::{self, Pacing};
use crate::progress::SessionId;
use crate::session;

/// The number of events that a session may lag behind. Beyond it, its subscription ends.
const EVENT_QUEUE_CAPACITY: usize = 256;

/// What a session has to pass on to its agent, in this order.
#[derive(Debug)]
pub(crate) enum Event {
    /// The first one of a subscription has the complete set.
    Assignment {
        log_index: u64,
        update: Update,
    },
    /// It may equal the previous one.
    Welcome(Box<pb::Welcome>),
    LeaseGrant {
        sequence: u64,
    },
    NodeRemoved,
}

/// A request of a session, which waits until the state has reached its log index.
struct Request {
    session: SessionId,
    log_index: u64,
    kind: RequestKind,
}

enum RequestKind {
    Subscribe(mpsc::Sender<Event>),
    GrantLease { sequence: u64 },
    Unsubscribe,
}

#[derive(Clone)]
pub(crate) struct FanOutHandle(mpsc::UnboundedSender<Request>);

pub(crate) struct FanOut {
    requests: mpsc::UnboundedReceiver<Request>,
    waiting: Vec<Request>,
    publisher: Publisher,
    /// A node has two sessions while a broken connection has not timed out.
    sessions: BTreeMap<SessionId, mpsc::Sender<Event>>,
    applied_indexes: AppliedIndexes,
}

impl FanOutHandle {
    /// Returns the events of a session, from this log index or a later one. They end if the session lags behind.
    /// Returns `None` if the manager is stopping.
    pub fn subscribe(&self, session: SessionId, log_index: u64) -> Option<mpsc::Receiver<Event>> {
        let (sender, events) = mpsc::channel(EVENT_QUEUE_CAPACITY);
        self.0
            .send(Request { session, log_index, kind: RequestKind::Subscribe(sender) })
            .ok()
            .map(|()| events)
    }

    /// Queues a grant behind the assignments up to this log index.
    pub fn grant_lease(&self, session: SessionId, log_index: u64, sequence: u64) {
        let _stopping =
            self.0.send(Request { session, log_index, kind: RequestKind::GrantLease { sequence } });
    }

    pub fn unsubscribe(&self, session: SessionId) {
        let _stopping = self.0.send(Request { session, log_index: 0, kind: RequestKind::Unsubscribe });
    }
}

impl FanOut {
    pub fn new(applied_indexes: AppliedIndexes) -> (FanOutHandle, Self) {
        let (sender, requests) = mpsc::unbounded_channel();
        let (waiting, publisher, sessions) = Default::default();
        (FanOutHandle(sender), Self { requests, waiting, publisher, sessions, applied_indexes })
    }

    /// Runs until the manager stops.
    pub async fn run(
        mut self,
        mut views: watch::Receiver<View>,
        mut managers: watch::Receiver<ManagerAddresses>,
    ) {
        let mut pacing = Pacing::new(Instant::now());
        let mut deadline = Instant::now();
        loop {
            let view = views.borrow_and_update().clone();
            let addresses = managers.borrow_and_update().clone();
            let messages = self.round(view, addresses);
            let pause = pacing.record(messages, self.sessions.len(), Instant::now());
            deadline = deadline.max(Instant::now() + pacing::debounce_limit(messages));
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            tokio::select! {
                changed = views.changed() => if changed.is_err() { return },
                changed = managers.changed() => if changed.is_err() { return },
                Some(request) = self.requests.recv() => self.waiting.push(request),
            }
            self.debounce(&views, deadline).await;
        }
    }

    /// Waits while many nodes or tasks are added, unless a node with tasks needs a lease or its complete assignments.
    async fn debounce(&mut self, views: &watch::Receiver<View>, deadline: Instant) {
        let mut checked = self.publisher.view().clone();
        while Instant::now() < deadline {
            self.waiting.extend(std::iter::from_fn(|| self.requests.try_recv().ok()));
            let view = views.borrow().clone();
            let is_urgent =
                self.waiting.iter().any(|request| view.tasks_on_node(request.session.node).next().is_some());
            match pacing::debounce(self.publisher.view(), &checked, &view) {
                Some(pause) if !is_urgent && Instant::now() + pause < deadline => {
                    tokio::time::sleep(pause).await
                }
                Some(_) | None => return,
            }
            checked = view;
        }
    }

    /// Publishes a state, answers the requests that it satisfies, and returns the number of differences sent.
    fn round(&mut self, view: View, managers: ManagerAddresses) -> usize {
        let log_index = view.index();
        let mut messages = 0;
        for (node, update) in self.publisher.advance(view, managers) {
            messages += usize::from(!update.parts.is_empty());
            let sessions = self.sessions_of(node);
            for (update, session) in std::iter::repeat_n(update, sessions.len()).zip(sessions) {
                self.send_update(session, update);
            }
        }
        self.applied_indexes.update(|progress| progress.all_sent(log_index));
        self.waiting.extend(std::iter::from_fn(|| self.requests.try_recv().ok()));
        let due: Vec<_> = self.waiting.extract_if(.., |request| request.log_index <= log_index).collect();
        for Request { session, log_index: _, kind } in due {
            match kind {
                RequestKind::Subscribe(events) if events.is_closed() => {}
                RequestKind::Subscribe(events) => {
                    self.sessions.insert(session, events);
                    let update = self.publisher.subscribe(session.node);
                    self.send_update(session, update);
                }
                RequestKind::GrantLease { sequence } => self.send(session, Event::LeaseGrant { sequence }),
                RequestKind::Unsubscribe => self.remove(session),
            }
        }
        messages
    }

    fn send_update(&mut self, session: SessionId, update: Update) {
        let view = self.publisher.view();
        let log_index = view.index();
        if update.affects_networks {
            self.applied_indexes.update(|progress| progress.assignment_sent(session, log_index));
        }
        if update.affects_welcome {
            let welcome = view.node(session.node).map(|_| Box::new(session::welcome(session.node, view)));
            self.send(session, welcome.map_or(Event::NodeRemoved, Event::Welcome));
        }
        if !update.parts.is_empty() {
            self.send(session, Event::Assignment { log_index, update });
        }
    }

    fn send(&mut self, session: SessionId, event: Event) {
        if self.sessions.get(&session).is_some_and(|events| events.try_send(event).is_err()) {
            self.remove(session);
        }
    }

    fn remove(&mut self, session: SessionId) {
        self.applied_indexes.update(|progress| progress.unsubscribed(session));
        self.sessions.remove(&session);
        if self.sessions_of(session.node).is_empty() {
            self.publisher.unsubscribe(session.node);
        }
    }

    fn sessions_of(&self, node: NodeId) -> Vec<SessionId> {
        let range = SessionId { node, number: 0 }..=SessionId { node, number: u64::MAX };
        self.sessions.range(range).map(|(session, _)| *session).collect()
    }
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    fn start(view: &View) -> (FanOutHandle, FanOut, [SessionId; 2]) {
        let applied_indexes = AppliedIndexes::default();
        let mut nodes = view.node_ids();
        let sessions = [(); 2].map(|()| applied_indexes.update(|it| it.open(nodes.next().unwrap())));
        let (handle, fan_out) = FanOut::new(applied_indexes);
        (handle, fan_out, sessions)
    }

    fn drain(events: &mut mpsc::Receiver<Event>) -> Vec<Event> {
        std::iter::from_fn(|| events.try_recv().ok()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn joins_accumulate_for_at_most_five_seconds_unless_a_lease_is_requested() {
        let mut view = notation::parse("node a | node b | web : 1→a running, 2→b running");
        let (handle, mut fan_out, [session, _]) = start(&view);
        fan_out.round(view.clone(), ManagerAddresses::new());
        view.apply_unchecked(&store::Change::Put(notation::node("c").into()));
        let (_sender, views) = watch::channel(view);
        let mut debounce_ms = async || {
            let start = Instant::now();
            fan_out.debounce(&views, start + pacing::debounce_limit(5000)).await;
            start.elapsed().as_millis()
        };

        assert!((4800..=5000).contains(&debounce_ms().await));
        handle.grant_lease(session, 0, 1);
        assert_eq!(debounce_ms().await, 0);
    }

    #[test]
    fn stalled_session_loses_its_subscription_gets_no_lease_and_delays_no_other() {
        let view = notation::parse("node a | node b");
        let (handle, mut fan_out, sessions) = start(&view);
        let [mut stalled, mut other] = sessions.map(|session| handle.subscribe(session, 0).unwrap());

        for round in 0..=EVENT_QUEUE_CAPACITY {
            fan_out.round(view.clone(), [(sessions[1].node, round.to_string())].into());
            assert!(matches!(drain(&mut other).last(), Some(Event::Assignment { .. })));
        }
        assert_eq!(drain(&mut stalled).len(), EVENT_QUEUE_CAPACITY);
        assert!(stalled.is_closed());

        handle.grant_lease(sessions[0], 0, 1);
        let mut renewed = handle.subscribe(sessions[0], 0).unwrap();
        fan_out.round(view, ManagerAddresses::new());
        assert!(matches!(drain(&mut renewed)[..], [Event::Welcome(_), Event::Assignment { .. }]));
    }

    #[test]
    fn subscriptions_and_grants_wait_for_their_log_index() {
        let view = notation::parse("node a | node b");
        let (handle, mut fan_out, [current, ahead]) = start(&view);
        let mut of_current = handle.subscribe(current, view.index()).unwrap();
        let mut of_ahead = handle.subscribe(ahead, view.index() + 1).unwrap();
        handle.grant_lease(current, view.index(), 1);
        handle.grant_lease(current, view.index() + 1, 2);

        fan_out.round(view, ManagerAddresses::new());

        let events = drain(&mut of_current);
        assert!(
            matches!(events[..], [_, Event::Assignment { .. }, Event::LeaseGrant { sequence: 1 }]),
            "{events:?}"
        );
        assert!(drain(&mut of_ahead).is_empty());
    }
}
