//! The loops of the leader: one fetches reports, the other evaluates them.

use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use node_client::NodeClient;
use problem::latency::{EVALUATION_PAUSE_MIN, FETCH_INTERVAL};
use tokio::time::{Instant, sleep};

use crate::ProblemMonitor;
use crate::evaluation::{Observation, evaluate};
use crate::reports::ReportCache;
use crate::request_logs::RequestLogs;
use crate::tracker::Tracker;

const CONCURRENT_FETCHES: usize = 64;
/// The pause between two evaluations is this multiple of their duration, within bounds, so that large clusters pay little.
const PAUSE_FACTOR: u32 = 60;
const PAUSE_MAX: Duration = Duration::from_secs(4);

struct Leader<'a> {
    monitor: &'a ProblemMonitor,
    elected_at: Instant,
    cache: Mutex<ReportCache>,
    logs: RequestLogs,
}

pub(crate) async fn lead(monitor: &ProblemMonitor, term: u64) -> Infallible {
    let leader =
        Leader { monitor, elected_at: Instant::now(), cache: Mutex::default(), logs: RequestLogs::default() };
    let client = NodeClient::new(monitor.dispatcher.clone());
    tokio::select! {
        never = leader.logs.read_forever(&client) => never,
        never = leader.fetch_reports() => never,
        never = leader.evaluate_repeatedly(term) => never,
    }
}

impl Leader<'_> {
    async fn fetch_reports(&self) -> Infallible {
        let client = &NodeClient::new(self.monitor.dispatcher.clone());
        loop {
            let changed = self.current_cache().take_changed();
            let fetch = |node| async move {
                let result = client.report(node).await;
                self.current_cache().record_fetch(node, result, self.elected_at.elapsed());
            };
            stream::iter(changed).for_each_concurrent(CONCURRENT_FETCHES, fetch).await;
            sleep(FETCH_INTERVAL).await;
        }
    }

    async fn evaluate_repeatedly(&self, term: u64) -> Infallible {
        let ProblemMonitor { proposer, state, file, .. } = self.monitor;
        let mut engine = Box::<diagnosis::Engine>::default();
        let mut tracker = Tracker::resume(&state.snapshot.borrow());
        loop {
            let (view, elapsed) = (proposer.view(), self.elected_at.elapsed());
            let nodes = self.current_cache().coverage(&view, elapsed);
            let logs = self.logs.request(diagnosis::tasks_with_failing_requests(&view, &nodes.reports));
            let observation = Observation {
                nodes,
                traffic: diagnosis::Traffic { logs, saturated: self.monitor.autoscaling.saturated() },
                view,
                excused_nodes: self.monitor.dispatcher.excused_nodes(),
                members: proposer.status().members,
                delivery_problem: state.delivery_problem.borrow().clone(),
                now: proposer.now(),
                elapsed,
            };
            let work = move || (evaluate(&mut engine, &mut tracker, &observation), engine, tracker);
            let list;
            (list, engine, tracker) = file_system::unblock(&*file.file_system, work).await;
            state.update(|snapshot| {
                snapshot.term = term;
                snapshot.reporters = tracker.reporters(list.all());
                snapshot.list = list.clone();
            });
            self.monitor.publish(list);
            sleep(
                ((self.elected_at.elapsed() - elapsed) * PAUSE_FACTOR).clamp(EVALUATION_PAUSE_MIN, PAUSE_MAX),
            )
            .await;
        }
    }

    /// Returns the cache, with the heartbeats up to now.
    fn current_cache(&self) -> MutexGuard<'_, ReportCache> {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        for (node, digest) in self.monitor.dispatcher.take_report_digests() {
            cache.record_heartbeat(node, digest, self.elected_at.elapsed());
        }
        cache
    }
}
