//! Takeovers without a command. They discard acknowledged writes, so a cluster has to turn them on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use control::{ClientState, Control, OperationClient};
use model::{
    CutoverStep, Mount, NodeState, Role, Standby, StandbyId, Timestamp, VolumeAction, fencing_delay,
};
use node_client::{NodeClient, VolumeClient};
use store::View;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The time before the nodes are asked again about a standby that has not taken over.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// With fewer, the loss of a server may be the loss of the quorum.
const MANAGERS_MIN: usize = 3;
const FAILURES_MAX: usize = 3;
const FAILURE_WINDOW: Duration = Duration::from_secs(24 * 3600);

/// The reason why a standby does not take over by itself.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum TakeoverError {
    #[error("automatic takeover is off")]
    Off,
    #[error("the cluster has fewer than {MANAGERS_MIN} managers")]
    TooFewManagers,
    #[error("the node has not been down for the delay")]
    NotDownLongEnough,
    #[error("no service writes the volumes")]
    Unused,
    #[error("service {0} has no fencing")]
    NoFencing(String),
    #[error("a task that writes volume {0} may still run")]
    NotFenced(String),
    #[error("{FAILURES_MAX} attempts have failed within a day")]
    TooManyFailures,
    #[error("the standby is missing, or a backup is newer")]
    NotNewest,
    #[error("the standby was too old when its source went down")]
    TooOld,
    #[error(transparent)]
    Failed(#[from] control::Error),
}

/// What this manager remembers of a standby whose source is unavailable.
#[derive(Default)]
struct Attempts {
    asked_at: Option<Timestamp>,
    /// A failed promotion leaves no operation in the log.
    failed_at: Vec<Timestamp>,
    error: Option<TakeoverError>,
}

/// Lets standbys take over from nodes that are down, while this manager is the leader.
pub async fn run_automatic_takeovers(control: Control, client: NodeClient) {
    let (nodes, mut all) = (VolumeClient(client), BTreeMap::<StandbyId, Attempts>::new());
    while control.proposer().status().stopped.is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
        if !control.proposer().status().is_leader() || settings(&control.view()).is_none() {
            continue;
        }
        let standbys = control::standbys_of_unavailable_copies(&control.view());
        all.retain(|id, _| standbys.iter().any(|standby| standby.id == *id));
        for standby in standbys {
            let attempts = all.entry(standby.id).or_default();
            if let Err(error) = attempt(&control, &nodes, &standby, attempts).await
                && attempts.error.as_ref() != Some(&error)
            {
                tracing::info!(volumes = ?standby.volumes.keys(), %error, "the standby does not take over");
                attempts.error = Some(error);
            }
        }
    }
}

async fn attempt(
    control: &Control,
    nodes: &VolumeClient,
    standby: &Arc<Standby>,
    attempts: &mut Attempts,
) -> Result<(), TakeoverError> {
    let now = control.proposer().now();
    if attempts.asked_at.is_some_and(|time| now < time.plus(RETRY_INTERVAL)) {
        return Ok(());
    }
    check(&control.view(), standby, &attempts.failed_at, now)?;
    attempts.asked_at = Some(now);
    let takeover = nodes.plan_takeover(control, standby).await?.ok_or(TakeoverError::NotNewest)?;
    // The node may have returned and failed again while the others were asked.
    let oldest_allowed = check(&control.view(), standby, &attempts.failed_at, now)?;
    if takeover.instants.values().any(|instant| *instant < oldest_allowed) {
        return Err(TakeoverError::TooOld);
    }
    tracing::warn!("switching to {}", takeover.describe(&control.view(), now));
    // Without a waiting client, the outcome stays unreported, and `drover why` shows it.
    let client = OperationClient { progress: &|_: CutoverStep| {}, state: &|| ClientState::Gone };
    if let Err(error) = nodes.take_over(control, &takeover, client).await {
        attempts.failed_at.push(now);
        return Err(error.into());
    }
    Ok(())
}

/// Returns the delay and the maximum age.
fn settings(view: &View) -> Option<(Duration, Duration)> {
    let extensions = view.cluster()?.spec.labels.extensions();
    extensions.standby_takeover_after.zip(extensions.standby_takeover_max_age)
}

/// Checks all that needs no call to a node. Returns the earliest time of which the standby may have the data.
fn check(
    view: &View,
    standby: &Standby,
    failed_at: &[Timestamp],
    now: Timestamp,
) -> Result<Timestamp, TakeoverError> {
    let (delay, age_max) = settings(view).ok_or(TakeoverError::Off)?;
    if view.nodes().filter(|node| node.role == Role::Manager).count() < MANAGERS_MIN {
        return Err(TakeoverError::TooFewManagers);
    }
    // A later change of the node only prolongs the delay, and makes the standby seem older.
    let source = view.node(standby.source).filter(|node| node.status.state == NodeState::Down);
    let down_at = source.map(|node| node.meta.updated_at).filter(|time| time.plus(delay) <= now);
    let down_at = down_at.ok_or(TakeoverError::NotDownLongEnough)?;
    check_fenced(view, standby, now)?;
    let is_recent = |time: &Timestamp| now < time.plus(FAILURE_WINDOW);
    let stored = stored_failures(view, standby);
    let counts = [failed_at, stored.as_slice()].map(|times| times.iter().copied().filter(is_recent).count());
    if counts.iter().any(|count| *count >= FAILURES_MAX) {
        return Err(TakeoverError::TooManyFailures);
    }
    Ok(Timestamp(down_at.0.saturating_sub(Timestamp(0).plus(age_max).0)))
}

/// Checks that all writers have fencing, and have certainly ended by the rule of the scheduler.
fn check_fenced(view: &View, standby: &Standby, now: Timestamp) -> Result<(), TakeoverError> {
    let mut has_writer = false;
    for name in standby.volumes.keys() {
        // A source with a placeholder may be any volume.
        let writes =
            |mount: &Mount| !mount.read_only && (mount.source == *name || mount.source.contains("{{"));
        let bound = view.volume_binding(name).and_then(|binding| binding.copies.get(&standby.source));
        let users = bound.into_iter().flat_map(|copy| copy.replicas.keys());
        for service in users.filter_map(|user| view.service_by_name(user)) {
            if service.spec.mounts().any(writes) {
                has_writer = true;
                if service.spec.labels.extensions().task.fencing_timeout.is_none() {
                    return Err(TakeoverError::NoFencing(service.spec.name.clone()));
                }
            }
        }
        for task in view.tasks_on_node(standby.source).filter(|task| task.may_be_running()) {
            let template = view.template(task.template_id());
            let is_writer = template
                .map_or_else(|| task.volumes.iter().any(|it| it.name == *name), |it| it.mounts().any(writes));
            let delay = template.and_then(|it| fencing_delay(it)).filter(|_| task.desired_state.is_stop());
            if is_writer && delay.is_none_or(|delay| now < task.meta.updated_at.plus(delay)) {
                return Err(TakeoverError::NotFenced(name.clone()));
            }
        }
    }
    if has_writer { Ok(()) } else { Err(TakeoverError::Unused) }
}

/// Returns the ends of the failed takeovers of these volumes, which include those of earlier leaders.
fn stored_failures(view: &View, standby: &Standby) -> Vec<Timestamp> {
    let failed = view.volume_operations().filter(|operation| {
        operation.failure().is_some()
            && matches!(&operation.action, VolumeAction::Restore(restore) if restore.is_takeover())
            && operation.action.volume_names().iter().any(|name| standby.volumes.contains_key(*name))
    });
    failed.filter_map(|operation| Some(operation.outcome.as_ref()?.ended_at)).collect()
}

#[cfg(test)]
mod tests {
    use model::{Cluster, Meta, StandbyCopy, VolumeId};
    use store::Change;
    use testkit::notation::{self, NOW, parse};

    use super::*;

    const MANAGERS: &str = "node s manager | node t manager | node u manager";
    const FENCED: &str = "db volume=data fencing=30s : 1→a running to-shutdown";

    /// Checks at a number of seconds after the last change of the node `a` and its tasks, with a delay of 10 s.
    fn outcome(clauses: &str, seconds: u64, failures: usize) -> Result<(), TakeoverError> {
        let mut view = parse(&format!("node a down volume=data:x | bound data a:x=db.1 | {clauses}"));
        let mut cluster = Cluster::clone(view.cluster().unwrap());
        let labels = [("drover.standbys.takeover_after", "10s"), ("drover.standbys.takeover_max_age", "1m")];
        cluster.spec.labels =
            labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        view.apply_unchecked(&Change::Put(cluster.into()));
        let (source, id) = (notation::node("a").id, VolumeId::from_bits(1));
        let mut changes = vec![Change::Put(model::Node::clone(view.node(source).unwrap()).into())];
        changes.extend(view.tasks().map(|task| Change::Put(model::Task::clone(task).into())));
        view.apply(view.index() + 1, NOW, changes).unwrap();
        let standby = Standby {
            id: StandbyId::from_bits(1),
            meta: Meta::default(),
            source,
            node: notation::node("s").id,
            volumes: [("data".to_owned(), StandbyCopy { source_id: id, id })].into(),
            completed_at: Some(NOW),
            is_diverged: false,
            failure: None,
        };
        let oldest_allowed =
            check(&view, &standby, &vec![NOW; failures], NOW.plus(Duration::from_secs(seconds)))?;
        assert_eq!(oldest_allowed.plus(Duration::from_secs(60)), NOW);
        Ok(())
    }

    #[test]
    fn standby_takes_over_by_itself_only_once_all_writers_are_fenced() {
        let not_fenced = || Err(TakeoverError::NotFenced("data".to_owned()));
        for (nodes, services, seconds, failures, expected) in [
            (MANAGERS, FENCED, 100, 2, Ok(())),
            (MANAGERS, FENCED, 100, 3, Err(TakeoverError::TooManyFailures)),
            (MANAGERS, FENCED, 100_000, 3, Ok(())),
            (MANAGERS, FENCED, 5, 0, Err(TakeoverError::NotDownLongEnough)),
            (MANAGERS, FENCED, 20, 0, not_fenced()),
            (MANAGERS, "db volume=data fencing=30s : 1→a running", 100, 0, not_fenced()),
            (
                MANAGERS,
                "db volume=data : 1→a running to-shutdown",
                100,
                0,
                Err(TakeoverError::NoFencing("db".into())),
            ),
            (MANAGERS, "db volume-ro=data : 1→a running", 100, 0, Err(TakeoverError::Unused)),
            ("node s manager | node t manager", FENCED, 100, 0, Err(TakeoverError::TooFewManagers)),
        ] {
            let clauses = format!("{nodes} | {services}");

            assert_eq!(outcome(&clauses, seconds, failures), expected, "{clauses} after {seconds} s");
        }
    }
}
