//! The route that streams the cluster state and its changes.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use cluster_monitoring::{Summaries, changes, snapshot};
use consensus::Status;
use engine_json::Time;
use engine_json::extension::WatchEvent;
use futures_util::stream::{self, StreamExt};
use http::StatusCode;
use problem::ProblemList;
use store::View;
use tokio::sync::watch;
use tokio::time::Instant;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult};
use crate::respond;

const CONTENT_TYPE: &str = "application/x-ndjson";
/// The minimum time between two messages. Changes in between are combined, so that an update of thousands of tasks costs
/// little, and a single change is sent at once.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The time after which a message is sent without any change, so that both sides notice a broken connection.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Public), "/drover/watch", watch_state)
}

/// Streams the present state and further changes, or responds with the past ones if there is a time `since`.
async fn watch_state(app: App, query: Query) -> RouteResult {
    if let Some(since) = query.time("since")? {
        // On a worker, this explains that it has no history.
        let _control = app.control()?;
        let backend = app.backend.clone();
        let lines = tokio::task::spawn_blocking(move || backend.state_history(since.into()));
        let lines = lines.await.expect("serializing the history does not panic");
        let lines =
            stream::iter(lines).map(|line| Ok::<_, Infallible>(Bytes::copy_from_slice(line.as_bytes())));
        return Ok(respond::typed(StatusCode::OK, CONTENT_TYPE, Body::from_stream(lines)));
    }
    let control = app.control()?;
    let mut views = control.proposer().views();
    let view = views.borrow_and_update().clone();
    let mut statuses = control.proposer().statuses();
    let leader = leader(&statuses.borrow_and_update());
    let mut applied = app.backend.applied_by_all_nodes().unwrap_or_else(|| watch::channel(0).1);
    let applied_version = *applied.borrow_and_update();
    let mut problems = app.backend.problems().subscribe();
    let first_problems = ProblemList::clone(&problems.borrow_and_update());
    let mut first = WatchEvent {
        problems: Some(first_problems),
        leader: leader.clone(),
        applied_version: Some(applied_version),
        ..snapshot(&view, milliseconds())
    };
    let mut summaries = Summaries::default();
    summaries.add_to(&mut first, &view);
    let reader = StateReader {
        summaries,
        views,
        view,
        statuses,
        leader,
        applied,
        problems,
        sent_at: Instant::now(),
        first: Some(first),
    };
    Ok(respond::stream(CONTENT_TYPE, stream::unfold(reader, next)))
}

/// A reader of the cluster state, with what was sent last.
struct StateReader {
    summaries: Summaries,
    views: watch::Receiver<View>,
    view: View,
    statuses: watch::Receiver<Status>,
    leader: Option<String>,
    applied: watch::Receiver<u64>,
    problems: watch::Receiver<Arc<ProblemList>>,
    sent_at: Instant,
    first: Option<WatchEvent>,
}

/// Returns the next message; `None` once this host is no longer a manager.
async fn next(mut reader: StateReader) -> Option<(Bytes, StateReader)> {
    let event = match reader.first.take() {
        Some(first) => first,
        None => reader.next_change().await?,
    };
    reader.sent_at = Instant::now();
    let mut line = serde_json::to_vec(&event).expect("strings and numbers are always JSON");
    line.push(b'\n');
    Some((line.into(), reader))
}

impl StateReader {
    async fn next_change(&mut self) -> Option<WatchEvent> {
        let keep_alive = self.sent_at + KEEP_ALIVE;
        loop {
            tokio::select! {
                changed = self.views.changed() => changed.ok()?,
                Ok(()) = self.statuses.changed() => {}
                // The wait marks the value as seen, but it is yet to be sent.
                Ok(()) = self.applied.changed() => self.applied.mark_changed(),
                Ok(()) = self.problems.changed() => self.problems.mark_changed(),
                () = tokio::time::sleep_until(keep_alive) => {}
            }
            tokio::time::sleep_until(self.sent_at + INTERVAL_MIN).await;
            let event = self.collect_changes();
            if !event.is_empty() || Instant::now() >= keep_alive {
                return Some(event);
            }
        }
    }

    fn collect_changes(&mut self) -> WatchEvent {
        let view = self.views.borrow_and_update().clone();
        let mut event = changes(&self.view, &view, milliseconds());
        self.view = view;
        let leader = leader(&self.statuses.borrow_and_update());
        if leader != self.leader {
            // An empty id means that there is none.
            event.leader = Some(leader.clone().unwrap_or_default());
            self.leader = leader;
        }
        if self.problems.has_changed().unwrap_or(false) {
            event.problems = Some(ProblemList::clone(&self.problems.borrow_and_update()));
        }
        if self.applied.has_changed().unwrap_or(false) {
            event.applied_version = Some(*self.applied.borrow_and_update());
        }
        self.summaries.add_to(&mut event, &self.view);
        event
    }
}

fn leader(status: &Status) -> Option<String> {
    status.leader.as_ref().map(|leader| leader.node_id.clone())
}

fn milliseconds() -> i64 {
    Time::now().nanoseconds() / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn applied_version_and_problems_are_sent_when_nothing_else_changes() {
        let (_views, views) = watch::channel(View::default());
        let (_statuses, statuses) = watch::channel(Status {
            raft_id: 1,
            role: consensus::Role::Follower,
            term: 1,
            leader: None,
            applied: 0,
            members: [].into(),
            removed: [].into(),
            stopped: None,
        });
        let (applied_by_all, applied) = watch::channel(0);
        let (list, problems) = watch::channel(Arc::default());
        let (view, sent_at) = (View::default(), Instant::now());
        let mut reader = StateReader {
            summaries: Summaries::default(),
            views,
            view,
            statuses,
            leader: None,
            applied,
            problems,
            sent_at,
            first: None,
        };

        applied_by_all.send_replace(7);

        assert_eq!(reader.next_change().await.unwrap().applied_version, Some(7));
        list.send_replace(Arc::new(ProblemList { is_quorum_lost: true, ..ProblemList::default() }));
        assert!(reader.next_change().await.unwrap().problems.unwrap().is_quorum_lost);
    }
}
