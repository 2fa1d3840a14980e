use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use identity::{Role, RootCa};
use model::{NodeState, TaskState, Timestamp};

use crate::cluster::{Cluster, node_id, now, start_agent, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn task_progresses_from_assignment_to_removal() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let worker = cluster.start_worker("w1", &[&server]).await;
    cluster.propose_notation("web : 1→w1 assigned to-ready").await;

    cluster.wait_for_task_state(1, TaskState::Ready).await;
    let task = cluster.tasks()[0].id;
    cluster.set_desired_state(task, TaskState::Running).await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    let container = cluster.tasks()[0].status.container.unwrap();
    cluster.set_desired_state(task, TaskState::Shutdown).await;
    cluster.wait_for_task_state(1, TaskState::Shutdown).await;
    assert_eq!(worker.host.containers().len(), 1, "its log stays");
    cluster.delete_task(task).await;
    wait_until("the container is gone", || worker.host.containers().is_empty()).await;

    assert_eq!(container.pid, 42);
    let node = cluster.node("w1");
    assert_eq!(node.description.unwrap().hostname, "host");
    assert_eq!(node.status.address, Some("127.0.0.9".parse().unwrap()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_reports_the_issuer_of_each_of_its_certificates() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let (tls, dir) = (cluster.add_worker_node("w1").await, tempfile::tempdir().unwrap());
    let _worker =
        start_agent(node_id("w1"), tls.clone(), vec![server.address.clone()], Arc::default(), dir).await;
    let reported_tls = || cluster.node("w1").description.map(|description| description.tls_info);
    let first = control::tls_info(cluster.view().cluster().unwrap());
    wait_until("the first is known", || reported_tls().as_ref() == Some(&first)).await;

    let new_root = RootCa::generate(SystemTime::now()).unwrap();
    tls.replace((*test_manager::tls(&new_root, node_id("w1"), Role::Worker).identity()).clone());

    wait_until("the other is known", || {
        reported_tls().is_some_and(|info| info.trust_root_pem == new_root.certificate_pem())
    })
    .await;
    assert_ne!(reported_tls().unwrap().issuer_public_key, first.issuer_public_key);
}

/// A clock that skips the pauses of a busy machine, after which a leader would restart failure detection.
fn clock_without_pauses() -> Timestamp {
    static LAST_READING: Mutex<Option<(Instant, Timestamp)>> = Mutex::new(None);
    let mut last = LAST_READING.lock().unwrap();
    let time = last.map_or_else(now, |(at, time)| time.plus(at.elapsed().min(Duration::from_millis(300))));
    *last = Some((Instant::now(), time));
    time
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_heartbeats_is_down_and_ready_when_it_reconnects() {
    let cluster = Cluster::bootstrap_with_clock(clock_without_pauses).await;
    // Nodes from before the first check get the longer timeout of a failover.
    let silent_since = cluster.dispatcher.silence_lookup();
    wait_until("the leader detects failures", || silent_since(node_id("w1")).is_none()).await;
    let server = cluster.serve().await;
    let worker = cluster.start_worker("w1", &[&server]).await;
    cluster.wait_for_node_state("w1", NodeState::Ready).await;

    let (host, dir) = worker.stop().await;
    cluster.wait_for_node_state("w1", NodeState::Down).await;
    let message = cluster.node("w1").status.message;
    assert!(message.starts_with("heartbeat failure: nothing heard for 3."), "{message}");

    let _worker =
        start_agent(node_id("w1"), cluster.identity("w1"), vec![server.address.clone()], host, dir).await;
    cluster.wait_for_node_state("w1", NodeState::Ready).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_switches_managers_and_receives_missed_changes() {
    let cluster = Cluster::bootstrap().await;
    let (first, second) = (cluster.serve().await, cluster.serve().await);
    let worker = cluster.start_worker("w1", &[&first, &second]).await;
    cluster.propose_notation("web : 1→w1 assigned, 2→w1 assigned").await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    cluster.wait_for_task_state(2, TaskState::Running).await;
    let tasks = cluster.tasks();

    let stop = tokio::spawn(first.stop());
    cluster.delete_task(tasks[0].id).await;
    stop.await.unwrap();

    wait_until("the forgotten task is gone", || !worker.host.containers().contains_key(&tasks[0].id)).await;
    cluster.set_desired_state(tasks[1].id, TaskState::Shutdown).await;
    cluster.wait_for_task_state(1, TaskState::Shutdown).await;
    assert_eq!(worker.host.created_count.load(Ordering::Relaxed), 2, "nothing was made twice");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_switches_to_a_manager_that_it_has_learned_of() {
    let cluster = Cluster::bootstrap().await;
    let (first, second) = (cluster.serve().await, cluster.serve().await);
    let _worker = cluster.start_worker("w1", &[&first]).await;
    cluster.wait_for_node_state("w1", NodeState::Ready).await;

    cluster.managers.send_replace([(node_id("m1"), second.address.clone())].into());
    cluster.propose_notation("web : 1→w1 assigned").await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    first.stop().await;

    cluster.set_desired_state(cluster.tasks()[0].id, TaskState::Shutdown).await;
    cluster.wait_for_task_state(1, TaskState::Shutdown).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn managers_of_the_journal_are_tried_but_not_reported_as_assigned() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let addresses = [server.address.clone()];
    cluster.managers.send_replace([(node_id("m1"), server.address.clone())].into());
    let worker = cluster.start_worker("w1", &[&server]).await;
    wait_until("the manager is assigned", || *worker.assigned_managers.borrow() == addresses).await;
    let (host, dir) = worker.stop().await;
    server.stop().await;

    let worker = start_agent(node_id("w1"), cluster.identity("w1"), Vec::new(), host, dir).await;

    wait_until("the manager is tried", || *worker.managers.borrow() == addresses).await;
    assert!(!worker.assigned_managers.has_changed().unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_agent_adopts_its_containers() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let worker = cluster.start_worker("w1", &[&server]).await;
    cluster.propose_notation("web : 1→w1 assigned").await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    let task = cluster.tasks()[0].id;

    let (host, dir) = worker.stop().await;
    assert!(host.runs(task));
    let worker =
        start_agent(node_id("w1"), cluster.identity("w1"), vec![server.address.clone()], host, dir).await;
    cluster.set_desired_state(task, TaskState::Shutdown).await;

    cluster.wait_for_task_state(1, TaskState::Shutdown).await;
    assert_eq!(worker.host.created_count.load(Ordering::Relaxed), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_was_suspended_marks_no_node_as_down() {
    static CLOCK_OFFSET: AtomicI64 = AtomicI64::new(0);
    let cluster =
        Cluster::bootstrap_with_clock(|| Timestamp(now().0 + CLOCK_OFFSET.load(Ordering::Relaxed))).await;
    let server = cluster.serve().await;
    let _worker = cluster.start_worker("w1", &[&server]).await;
    cluster.wait_for_node_state("w1", NodeState::Ready).await;
    let mut views = cluster.control.proposer().views();

    // As if the host had been suspended for a minute.
    CLOCK_OFFSET.store(60_000_000_000, Ordering::Relaxed);
    let down = views
        .wait_for(|view| view.node(node_id("w1")).is_some_and(|node| node.status.state == NodeState::Down));

    assert!(tokio::time::timeout(Duration::from_secs(2), down).await.is_err(), "it beats all the time");
}
