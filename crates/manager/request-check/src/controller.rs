//! The loop of the leader.

use std::sync::Arc;
use std::time::Duration;

use consensus::Proposer;
use engine_json::extension::{ResponseQuery, ServiceResponseQuery};
use futures_util::future::join_all;
use model::{NodeState, Service, Verdict};
use node_client::NodeClient;
use store::{Change, View};
use tokio::time::Instant;

use crate::decision;
use crate::evidence::{Reports, last_good_version};

/// The pause between two polls during an update. It grows with the cluster, which bounds the calls per second.
const INTERVAL: Duration = Duration::from_millis(200);
const INTERVAL_PER_NODE: Duration = Duration::from_millis(5);
/// A service whose update has its result is part of one in so many polls.
const POLLS_PER_OBSERVATION: usize = 15;
/// The time for which results wait for nodes that do not answer, as after a change of the leader.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// Stores verdicts while this manager is the leader. Returns when the manager stops.
pub async fn run(proposer: Proposer, client: NodeClient) {
    let mut roles = proposer.statuses();
    loop {
        let is_leader = roles.wait_for(|status| status.is_leader() || status.stopped.is_some()).await;
        if !is_leader.is_ok_and(|status| status.stopped.is_none()) {
            return;
        }
        let controller =
            Controller { proposer: &proposer, client: &client, poll_count: 0, incomplete_since: None };
        tokio::select! {
            () = controller.lead() => return,
            _ = roles.wait_for(|status| !status.is_leader() || status.stopped.is_some()) => {}
        }
    }
}

struct Controller<'a> {
    proposer: &'a Proposer,
    client: &'a NodeClient,
    poll_count: usize,
    incomplete_since: Option<Instant>,
}

type Observed = (Arc<Service>, Verdict);

impl Controller<'_> {
    async fn lead(mut self) {
        let mut views = self.proposer.views();
        for turn in (0..POLLS_PER_OBSERVATION).cycle() {
            views.mark_unchanged();
            let (view, now) = (self.proposer.view(), self.proposer.now());
            let mut observed: Vec<Observed> = view
                .services()
                .filter_map(|service| {
                    decision::observed(&view, service, now).map(|it| (Arc::clone(service), it))
                })
                .collect();
            let is_idle = observed.is_empty();
            observed.retain(|(_, verdict)| is_polled(verdict, turn));
            if !observed.is_empty() {
                let reports = self.poll(&view, &observed).await;
                join_all(observed.iter().map(|it| self.store(&view, it, &reports))).await;
            }
            let interval = interval(view.nodes().count());
            drop(view);
            tokio::time::sleep(interval).await;
            if is_idle {
                self.incomplete_since = None;
                if views.changed().await.is_err() {
                    return;
                }
            }
        }
    }

    /// Asks all nodes for their samples. They take turns in sending the probes.
    async fn poll(&mut self, view: &View, observed: &[Observed]) -> Reports {
        let nodes: Vec<_> =
            view.nodes().filter(|node| node.status.state != NodeState::Down).map(|node| node.id).collect();
        self.poll_count += 1;
        let mut probing = ResponseQuery { services: observed.iter().map(query).collect() };
        for (service, _) in observed {
            for other in
                orchestrator::http_frontends(view, service).into_iter().chain(view.replaced_service(service))
            {
                // One that is observed itself is asked for its current version already.
                let mut versions = vec![last_good_version(other).0, other.spec_version.0];
                versions.dedup();
                let query = ServiceResponseQuery { versions, probes: Vec::new() };
                probing.services.entry(other.id.to_string()).or_insert(query);
            }
            if let Some(replaced) = view.replaced_service(service)
                && service.is_updating()
            {
                let probes = &service.spec.labels.extensions().update_probes;
                probing
                    .services
                    .entry(replaced.id.to_string())
                    .and_modify(|query| query.probes.clone_from(probes));
            }
        }
        let mut plain = probing.clone();
        plain.services.values_mut().for_each(|service| service.probes.clear());
        let (proposer, client, mut calls) = (self.proposer, self.client, Vec::new());
        for (index, &node) in nodes.iter().enumerate() {
            let query = if index == self.poll_count % nodes.len() { &probing } else { &plain };
            calls.push(async move {
                let result = client.responses(node, query).await;
                let report = result.inspect_err(
                    |error| tracing::debug!(%node, %error, "cannot read the responses of a node"),
                );
                report.ok().map(|report| (proposer.now(), report))
            });
        }
        let received: Vec<_> = join_all(calls).await.into_iter().flatten().collect();
        self.incomplete_since =
            (received.len() < nodes.len()).then(|| self.incomplete_since.unwrap_or_else(Instant::now));
        let is_incomplete = self.incomplete_since.is_some_and(|since| since.elapsed() < SILENCE_TIMEOUT);
        Reports { received, is_incomplete }
    }

    /// Each service has an entry of its own, so that a conflict delays no other.
    async fn store(&self, view: &View, (service, verdict): &Observed, reports: &Reports) {
        let Some(next) = decision::decide(view, service, *verdict, reports, self.proposer.now()) else {
            return;
        };
        let mut service = Service::clone(service);
        service.request_check.record(next);
        if let Err(error) = self.proposer.propose(vec![Change::Put(service.into())]).await {
            tracing::debug!(%error, "cannot store a verdict yet, deciding again");
        }
    }
}

fn interval(node_count: usize) -> Duration {
    INTERVAL.max(INTERVAL_PER_NODE * node_count as u32)
}

fn is_polled(verdict: &Verdict, turn: usize) -> bool {
    turn == 0 || verdict.state.is_pending()
}

fn query((service, verdict): &Observed) -> (String, ServiceResponseQuery) {
    let is_probed = verdict.state.is_pending() || verdict.is_failing;
    let probes = if is_probed { service.spec.labels.extensions().update_probes.clone() } else { Vec::new() };
    (
        service.id.to_string(),
        ServiceResponseQuery { versions: vec![verdict.baseline.0, verdict.version.0], probes },
    )
}

#[cfg(test)]
mod tests {
    use model::VerdictState::{Collecting, Due, Worse};

    use super::*;

    #[test]
    fn path_is_probed_at_most_five_times_per_second_and_after_the_result_only_while_requests_fail() {
        let view = testkit::notation::parse("web drover.balance_requests=80 drover.update.probes=/");
        let service = view.service_by_name("web").unwrap();
        for (node_count, state, is_failing, per_minute) in [
            (1, Collecting, false, 300),
            (40, Due, true, 300),
            (200, Collecting, false, 60),
            (3, Worse, true, 20),
            (3, Worse, false, 0),
        ] {
            let observed = (Arc::clone(service), Verdict { state, is_failing, ..Verdict::default() });
            let turns =
                (0..POLLS_PER_OBSERVATION).cycle().take(60_000 / interval(node_count).as_millis() as usize);

            let polls = turns.filter(|turn| is_polled(&observed.1, *turn)).count();

            assert_eq!(polls * query(&observed).1.probes.len(), per_minute, "{node_count} {state:?}");
        }
    }
}
