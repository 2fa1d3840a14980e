use std::sync::atomic::Ordering;

use dispatcher::LogOptions;
use model::{TaskId, TaskState};
use wire::pb::LogRecord;

use crate::cluster::{Cluster, TIMEOUT, node_id, start_agent};

/// Creates a cluster whose only manager reads logs through its own address.
async fn cluster() -> (Cluster, crate::cluster::Server) {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    cluster.managers.send_replace([(node_id("m1"), server.address.clone())].into());
    (cluster, server)
}

fn log_options(follow: bool) -> LogOptions {
    LogOptions { follow, stdout: true, stderr: true, ..LogOptions::default() }
}

async fn next_record(records: &mut tokio::sync::mpsc::Receiver<LogRecord>) -> Option<LogRecord> {
    tokio::time::timeout(TIMEOUT, records.recv()).await.expect("a record in time")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn task_log_is_streamed_from_its_node_to_the_end() {
    let (cluster, server) = cluster().await;
    let _worker = cluster.start_worker("w1", &[&server]).await;
    cluster.propose_notation("web : 1→w1 assigned").await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    let task = cluster.tasks()[0].id;

    let mut records = cluster.dispatcher.logs(vec![task], log_options(false));

    let mut lines = Vec::new();
    while let Some(record) = next_record(&mut records).await {
        assert_eq!(record.task_id, task.to_string());
        lines.push((record.stream, record.line.to_vec()));
    }
    assert_eq!(lines, [(1, b"one\n".to_vec()), (1, b"two\n".to_vec())]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followed_log_continues_until_its_reader_is_dropped() {
    let (cluster, server) = cluster().await;
    let worker = cluster.start_worker("w1", &[&server]).await;
    cluster.propose_notation("web : 1→w1 assigned").await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    let task = cluster.tasks()[0].id;

    let mut records = cluster.dispatcher.logs(vec![task], log_options(true));
    while next_record(&mut records).await.expect("it goes on").line != "two\n" {}
    assert!(records.try_recv().is_err(), "it waits for more");
    drop(records);

    // The agent is free for another query, and for its work.
    let mut again = cluster.dispatcher.logs(vec![task], log_options(false));
    while next_record(&mut again).await.is_some() {}
    cluster.set_desired_state(task, TaskState::Shutdown).await;
    cluster.wait_for_task_state(1, TaskState::Shutdown).await;
    drop(worker);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followed_log_resumes_when_its_node_reconnects() {
    let (cluster, server) = cluster().await;
    let worker = cluster.start_worker("w1", &[&server]).await;
    let _other = cluster.start_worker("w2", &[&server]).await;
    cluster.propose_notation("web : 1→w1 assigned, 2→w2 assigned").await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    cluster.wait_for_task_state(2, TaskState::Running).await;
    let tasks = cluster.tasks().iter().map(|task| task.id).collect();
    let mut records = cluster.dispatcher.logs(tasks, log_options(true));
    for _both_nodes in 0..2 {
        while next_record(&mut records).await.expect("it goes on").line != "two\n" {}
    }

    let (host, dir) = worker.stop().await;
    host.logged_lines.store(3, Ordering::Relaxed);
    let addresses = vec![server.address.clone()];
    let _worker = start_agent(node_id("w1"), cluster.identity("w1"), addresses, host, dir).await;

    assert_eq!(next_record(&mut records).await.unwrap().line, "three\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnected_node_is_named_in_the_error() {
    let (cluster, _server) = cluster().await;
    cluster.add_worker_node("w1").await;
    cluster.propose_notation("web : 1→w1 running").await;
    let task: TaskId = cluster.tasks()[0].id;

    let mut records = cluster.dispatcher.logs(vec![task], log_options(false));

    let record = next_record(&mut records).await.unwrap();
    let text = String::from_utf8(record.line.to_vec()).unwrap();
    assert_eq!((record.stream, record.task_id), (3, task.to_string()));
    assert_eq!(
        text,
        format!("incomplete log stream: node {} is not connected to any manager\n", node_id("w1"))
    );
    assert!(next_record(&mut records).await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_container_log_is_reported() {
    let (cluster, server) = cluster().await;
    let worker = cluster.start_worker("w1", &[&server]).await;
    cluster.propose_notation("web : 1→w1 assigned").await;
    cluster.wait_for_task_state(1, TaskState::Running).await;
    let task = cluster.tasks()[0].id;
    worker.host.containers().clear();

    let mut records = cluster.dispatcher.logs(vec![task], log_options(false));

    let mut texts = Vec::new();
    while let Some(record) = next_record(&mut records).await {
        if record.stream == 3 {
            texts.push(String::from_utf8(record.line.to_vec()).unwrap());
        }
    }
    assert_eq!(texts, ["Error grabbing logs: no such container\n"]);
}
