//! The loop of the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::Proposer;
use engine_json::extension::{LoadQuery, LoadReport};
use model::{NodeId, Service, ServiceId, Version};
use node_client::NodeClient;
use orchestrator::revision::{Event, transition};
use store::{Change, View};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::idle::IdleQuery;
use crate::observation::{self, Observer, REPORT_AGE_MAX, ReceivedReport};
use crate::scaler::{Decision, Scaler};
use crate::status::{Status, Statuses};
use crate::streams::Streams;

/// The time between two decisions, except for a service without replicas.
const INTERVAL: Duration = Duration::from_millis(100);
/// The pause after no further replica could be placed. Finding that out takes a planning pass.
const PLACEMENT_BACKOFF: Duration = Duration::from_secs(1);
/// Streams wait while this many reports are queued.
const REPORT_QUEUE_CAPACITY: usize = 1024;

/// Scales services while this manager is the leader. Returns when the manager stops.
pub async fn run(proposer: Proposer, client: NodeClient, statuses: Arc<Statuses>) {
    let mut roles = proposer.statuses();
    loop {
        statuses.replace(BTreeMap::new());
        let is_leader = roles.wait_for(|status| status.is_leader() || status.stopped.is_some()).await;
        if !is_leader.is_ok_and(|status| status.stopped.is_none()) {
            return;
        }
        tokio::select! {
            () = lead(&proposer, client.clone(), &statuses) => return,
            _ = roles.wait_for(|status| !status.is_leader() || status.stopped.is_some()) => {}
        }
    }
}

async fn lead(proposer: &Proposer, client: NodeClient, statuses: &Statuses) {
    let (epoch, mut views) = (Instant::now(), proposer.views());
    let (sender, mut arrivals) = mpsc::channel(REPORT_QUEUE_CAPACITY);
    let mut streams = Streams::new(client.clone(), sender, epoch);
    let (mut services, mut reports) = (Services::default(), BTreeMap::<NodeId, ReceivedReport>::new());
    let mut known_index = None;
    loop {
        views.mark_unchanged();
        let (view, now) = (proposer.view(), epoch.elapsed());
        if known_index.replace(view.index()) != Some(view.index()) {
            services.reconcile(&view, now);
            streams.reconcile(&view, services.query());
            reports.retain(|_, received| now < received.at + REPORT_AGE_MAX);
        }
        let changes = services.decide(
            &Observer { view: &view, reports: &reports, now, log_time: proposer.now() },
            &client,
            statuses,
        );
        drop(view);
        if !changes.is_empty()
            && let Err(error) = proposer.propose_in_parts(changes).await
        {
            tracing::debug!(%error, "cannot scale yet, deciding again");
        }
        let deadline = Instant::now() + INTERVAL;
        while let Ok(Some((node, received))) = tokio::time::timeout_at(deadline, arrivals.recv()).await {
            let is_urgent = has_traffic_at_zero(&proposer.view(), &received.report);
            reports.insert(node, received);
            if is_urgent || Instant::now() >= deadline {
                break;
            }
        }
        if services.0.is_empty() && views.changed().await.is_err() {
            return;
        }
    }
}

/// Returns `true` if the report has traffic for a service without replicas.
fn has_traffic_at_zero(view: &View, report: &LoadReport) -> bool {
    let mut services = report.proxy.iter().flatten().filter_map(|(id, _)| view.service(id.parse().ok()?));
    services.any(|service| service.spec.replicas() == Some(0))
}

/// The autoscaled services. The key changes whenever a user writes the spec, so that a manual `scale` starts the
/// down delay again.
#[derive(Default)]
struct Services(BTreeMap<(ServiceId, Version), AutoscaledService>);

struct AutoscaledService {
    service: Arc<Service>,
    scaler: Scaler,
    unplaceable_until: Duration,
    is_saturated: bool,
    /// Present while a step down waits for it.
    idle_query: Option<IdleQuery>,
}

impl Services {
    fn reconcile(&mut self, view: &View, now: Duration) {
        let mut known = std::mem::take(&mut self.0);
        let autoscaled = view.autoscaled_services().into_iter();
        self.0.extend(autoscaled.cloned().filter_map(|service| {
            let key = (service.id, service.spec_based_on);
            let tracked = match known.remove(&key) {
                Some(tracked) => AutoscaledService { service, ..tracked },
                None => AutoscaledService {
                    scaler: Scaler::new(&service.spec, now)?,
                    service,
                    unplaceable_until: now,
                    is_saturated: false,
                    idle_query: None,
                },
            };
            Some((key, tracked))
        }));
    }

    fn query(&self) -> LoadQuery {
        let services = self.0.values().map(|tracked| &tracked.service);
        LoadQuery { services: services.map(|it| (it.id.to_string(), observation::sources(it))).collect() }
    }

    fn decide(&mut self, observer: &Observer<'_>, client: &NodeClient, published: &Statuses) -> Vec<Change> {
        let (mut changes, mut statuses) = (Vec::new(), BTreeMap::new());
        for tracked in self.0.values_mut() {
            let observation = observer.observe(&tracked.service);
            let decision = tracked.scaler.decide(&observation, observer.now);
            let query = tracked.idle_query.take();
            if let Some(Decision { replicas, reason }) = decision.and_then(|it| tracked.fit(it, observer))
                && let Some(idle_slots) = tracked.idle_slots(replicas, query, observer, client)
            {
                let event = Event::Autoscale { replicas, reason, idle_slots };
                let service = transition(observer.view, &tracked.service, event, observer.log_time);
                changes.push(Change::Put(service.into()));
            }
            tracked.update_saturation();
            let loads = tracked.scaler.loads().collect();
            statuses.insert(
                tracked.service.id,
                Status {
                    loads,
                    is_saturated: tracked.is_saturated,
                    has_traffic: observation.has_traffic,
                    blocker: observation.blocker,
                },
            );
        }
        published.replace(statuses);
        changes
    }
}

impl AutoscaledService {
    /// Saturation begins at a higher load than it ends, so that a load near the maximum does not alternate.
    fn update_saturation(&mut self) {
        let factor = if self.is_saturated { 1.0 } else { 1.25 };
        self.is_saturated = self.service.spec.autoscale_bounds().is_some_and(|bounds| {
            self.scaler.loads().any(|load| load.total > factor * load.target * bounds.max as f64)
        });
    }

    /// Returns the slots to remove first on the way to this number of replicas, or `None` while nodes are being asked.
    fn idle_slots(
        &mut self,
        replicas: u64,
        query: Option<IdleQuery>,
        observer: &Observer<'_>,
        client: &NodeClient,
    ) -> Option<BTreeSet<u32>> {
        if !(1..self.service.spec.replicas()?).contains(&replicas) {
            return Some(BTreeSet::new());
        }
        let mut query = query.unwrap_or_else(|| IdleQuery::start(client, observer.view, self.service.id));
        let slots = query.poll(observer, &self.service);
        self.idle_query = slots.is_none().then_some(query);
        slots
    }

    /// Limits a decision to the replicas that the cluster can place.
    fn fit(&mut self, decision: Decision, observer: &Observer<'_>) -> Option<Decision> {
        let current = self.service.spec.replicas()?;
        if decision.replicas <= current.max(1) {
            return Some(decision);
        }
        if observer.now < self.unplaceable_until {
            return None;
        }
        let limit =
            diagnosis::placement_limit(observer.view, &self.service, decision.replicas, observer.log_time);
        let Some(limit) = limit else { return Some(decision) };
        self.unplaceable_until = observer.now + PLACEMENT_BACKOFF;
        let reason = format!("{}; further replicas cannot be placed", decision.reason);
        (limit.replicas > current).then_some(Decision { replicas: limit.replicas, reason })
    }
}
