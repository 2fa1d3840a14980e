use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use consensus::{ClusterState, Config, Raft, Start};
use identity::{NodeIdentity, RootCa, SigningRequest, Subject, Tls, VALIDITY_DEFAULT};
use model::{NodeId, NodeState, ServiceId};
use store::{Change, Object, ServiceExtent};
use tempfile::TempDir;
use testkit::notation;
use tokio::task::JoinHandle;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(20);

fn now() -> Timestamp {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp(i64::try_from(elapsed.as_nanos()).unwrap())
}

/// Returns a single manager with short election timeouts.
async fn manager(batch_bytes_max: usize) -> (TempDir, Proposer) {
    let dir = tempfile::tempdir().unwrap();
    let root = RootCa::generate(SystemTime::now()).unwrap();
    let request = SigningRequest::generate().unwrap();
    let subject = Subject { node_id: "m1", role: identity::Role::Manager, cluster_id: "cluster" };
    let certificate = root.issue(&request.request_pem, subject, VALIDITY_DEFAULT, SystemTime::now()).unwrap();
    let tls =
        Tls::new(NodeIdentity::from_pem(&certificate, &request.key_pem, root.certificate_pem()).unwrap());
    let config = Config {
        dir: dir.path().join("raft"),
        raft_id: 1,
        node_id: "m1".into(),
        address: "127.0.0.1:1".into(),
        tick: Duration::from_millis(10),
        ..Config::default()
    };
    let raft = Raft::start(config, ClusterState::default(), Start::Bootstrap, tls).await.unwrap();
    let mut status = raft.status();
    let led = tokio::time::timeout(TIMEOUT, status.wait_for(|status| status.is_leader())).await;
    drop(led.expect("a manager alone leads soon").unwrap());
    (dir, Proposer::new(raft, now, batch_bytes_max))
}

/// The touched objects of each pass.
type Passes = Arc<Mutex<Vec<Touched>>>;

fn lead(
    proposer: &Proposer,
    plan: impl Fn(&View, &Touched, &mut Env<'_>) -> Plan + Send + Sync + 'static,
) -> (Passes, JoinHandle<()>) {
    let passes = Passes::default();
    let recorded_passes = passes.clone();
    let plan = move |view: &View, touched: &Touched, env: &mut Env<'_>| {
        recorded_passes.lock().unwrap().push(touched.clone());
        plan(view, touched, env)
    };
    let leader = PlanningLoop { proposer: proposer.clone(), plan };
    (passes, tokio::spawn(async move { leader.run().await }))
}

fn count(passes: &Passes) -> usize {
    passes.lock().unwrap().len()
}

async fn wait_until(description: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "{description} in time");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the number of passes during a period without changes.
async fn count_idle_passes(passes: &Passes) -> usize {
    let before = count(passes);
    // The absence of an event can only be checked by waiting.
    tokio::time::sleep(Duration::from_millis(300)).await;
    count(passes) - before
}

/// Asserts that passes go on during a period without changes, with at least this pause on average.
async fn assert_paced(passes: &Passes, pause: Duration) {
    let (began, before) = (Instant::now(), count(passes));
    count_idle_passes(passes).await;
    wait_until("a further pass", || count(passes) > before).await;
    let further = u32::try_from(count(passes) - before).unwrap();
    assert!(pause * further.saturating_sub(2) <= began.elapsed(), "{further} in {:?}", began.elapsed());
}

fn node(name: &str) -> Object {
    let mut node = notation::node(name);
    node.meta = model::Meta::default();
    node.into()
}

fn wake_plan(time: Timestamp, at: &Touched) -> Plan {
    let mut plan = Plan::default();
    plan.wakeups.add(time, at.clone());
    plan
}

fn put(object: impl Into<Object>) -> Plan {
    Plan { changes: vec![Change::Put(object.into())], ..Plan::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_pass_is_full_and_later_passes_are_incremental() {
    let (_dir, proposer) = manager(1 << 20).await;
    let (passes, _running) = lead(&proposer, |_, _, _| Plan::default());
    wait_until("a first pass", || count(&passes) == 1).await;

    proposer.propose(vec![Change::Put(node("a"))]).await.unwrap();
    wait_until("a second pass", || count(&passes) == 2).await;

    let mut expected = Touched::empty();
    expected.add(&node("a"));
    assert_eq!(*passes.lock().unwrap(), [Touched::Everything, expected]);
    assert_eq!(count_idle_passes(&passes).await, 0, "the loop is idle when nothing changes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn own_write_triggers_one_further_pass() {
    let (_dir, proposer) = manager(1 << 20).await;
    let make_a = |view: &View, _: &Touched, _: &mut Env<'_>| match view.node_count() {
        0 => put(node("a")),
        _ => Plan::default(),
    };
    let (passes, _running) = lead(&proposer, make_a);

    wait_until("the node", || proposer.view().node_count() == 1).await;
    wait_until("a second pass", || count(&passes) == 2).await;

    assert_eq!(count_idle_passes(&passes).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wakeup_triggers_one_pass() {
    static DUE: OnceLock<Timestamp> = OnceLock::new();
    let (_dir, proposer) = manager(1 << 20).await;
    let service = Touched::for_service(ServiceId::from_bits(7), ServiceExtent::Whole);
    let requested_service = service.clone();
    let (passes, _running) = lead(&proposer, move |_, _, env| {
        let due = *DUE.get_or_init(|| env.now.plus(Duration::from_millis(200)));
        match env.now < due {
            true => wake_plan(due, &requested_service),
            false => Plan::default(),
        }
    });

    wait_until("a second pass", || count(&passes) == 2).await;

    assert!(now() >= *DUE.get().unwrap());
    assert_eq!(passes.lock().unwrap()[1], service);
    assert_eq!(count_idle_passes(&passes).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wakeup_in_the_past_does_not_cause_a_busy_loop() {
    let (_dir, proposer) = manager(1 << 20).await;
    let (passes, _running) = lead(&proposer, |_, _, _| wake_plan(Timestamp(1), &Touched::Everything));
    wait_until("a first pass", || count(&passes) > 0).await;

    assert_paced(&passes, Duration::from_millis(8)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_plan_is_recomputed_immediately() {
    let (_dir, proposer) = manager(1 << 20).await;
    proposer.propose(vec![Change::Put(node("a"))]).await.unwrap();
    let conflict_count = std::sync::atomic::AtomicU32::new(0);
    let (passes, _running) = lead(&proposer, move |view, _, _| {
        let id = NodeId::from_bits(notation::id_bits("a"));
        let mut node = (**view.node(id).unwrap()).clone();
        if node.status.state == NodeState::Down {
            return Plan::default();
        }
        node.status.state = NodeState::Down;
        if conflict_count.fetch_add(1, std::sync::atomic::Ordering::Relaxed) < 3 {
            node.meta.version = model::Version(1_000_000);
        }
        put(node)
    });

    wait_until("the plan in force", || {
        proposer.view().nodes().all(|node| node.status.state == NodeState::Down)
    })
    .await;

    wait_until("the last pass", || count(&passes) == 5).await;
    assert_eq!(count_idle_passes(&passes).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_that_always_conflicts_does_not_fill_the_log() {
    let (_dir, proposer) = manager(1 << 20).await;
    let (passes, _running) = lead(&proposer, |_, _, _| {
        let mut stale_node = notation::node("a");
        stale_node.meta.version = model::Version(1_000_000);
        put(stale_node)
    });
    wait_until("the first conflicts", || count(&passes) > IMMEDIATE_RETRIES_MAX as usize).await;

    assert_paced(&passes, Duration::from_millis(100)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_refused_by_the_log_is_retried_after_a_delay() {
    let (_dir, proposer) = manager(8 << 20).await;
    let began = Instant::now();
    let try_count = std::sync::atomic::AtomicU32::new(0);
    let (passes, _running) = lead(&proposer, move |view, _, _| {
        if view.node_count() > 0 {
            return Plan::default();
        }
        let mut created_node = notation::node("a");
        created_node.meta = model::Meta::default();
        if try_count.fetch_add(1, std::sync::atomic::Ordering::Relaxed) < 2 {
            // More than the size limit of an entry.
            created_node.spec.labels.insert("big".into(), "x".repeat(consensus::ENTRY_BYTES_MAX));
        }
        put(created_node)
    });

    wait_until("the node", || proposer.view().node_count() == 1).await;

    assert!(began.elapsed() >= RETRY_BACKOFF * 2, "{:?}", began.elapsed());
    wait_until("the last pass", || count(&passes) == 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planner_stops_when_consensus_stops() {
    let (_dir, proposer) = manager(1 << 20).await;
    let (passes, running) = lead(&proposer, |_, _, _| Plan::default());
    wait_until("a first pass", || count(&passes) == 1).await;

    proposer.raft().shutdown().await;

    tokio::time::timeout(TIMEOUT, running).await.expect("the loop ends").unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_stages_assign_a_service_to_a_node() {
    let (_dir, proposer) = manager(1 << 20).await;
    let running = tokio::spawn(run(proposer.clone(), |_| None, |_| Some(store::PathOwners::default())));
    let create = |object: Object| Change::Put(object.with_meta(model::Meta::default()));
    let view = notation::parse("node a | web x3");

    proposer.propose(view.objects().map(create).collect()).await.unwrap();

    wait_until("three tasks on the node", || {
        let view = proposer.view();
        view.tasks_on_node(NodeId::from_bits(notation::id_bits("a"))).count() == 3
    })
    .await;
    proposer.raft().shutdown().await;
    tokio::time::timeout(TIMEOUT, running).await.expect("the loop ends").unwrap();
}

#[test]
fn full_pass_follows_a_clock_that_was_set_back() {
    let (mut schedule, view) = (Schedule::default(), View::default());
    schedule.update(Timestamp::from_seconds(1_000_000), &Touched::Everything, Wakeups::default());

    let now = Timestamp(0);

    assert_eq!(schedule.time_to_next(now), FULL_PASS_PERIOD);
    assert_eq!(schedule.touched(Some(&view), &view, now), Touched::Everything);
}

#[tokio::test]
async fn concurrent_write_of_a_node_stops_other_numbers_only_if_it_has_a_number() {
    for (concurrent, expected) in [(None, Some(2)), (Some(2), None)] {
        let (_dir, proposer) = manager(1 << 20).await;
        let write = |name, number| {
            let node = notation::node(name);
            let meta = proposer.view().node(node.id).map(|stored| stored.meta).unwrap_or_default();
            Change::Put(model::Node { meta, number, ..node }.into())
        };
        proposer.propose(vec![write("a", None), write("b", None)]).await.unwrap();
        let changes = vec![write("a", Some(1)), write("b", Some(2))];
        proposer.propose(vec![write("a", concurrent)]).await.unwrap();

        let result = PlanningLoop { proposer: proposer.clone(), plan: stages::plan }.propose(changes).await;

        let numbers = ["a", "b"].map(|name| proposer.view().node(notation::node(name).id).unwrap().number);
        assert_eq!((result.is_ok(), numbers), (expected.is_some(), [concurrent, expected]));
    }
}
