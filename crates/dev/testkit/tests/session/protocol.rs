//! The session protocol, as seen by a client that controls each message, also invalid ones.

use std::time::Duration;

use identity::Tls;
use model::{FormatVersion, TaskId, TaskState, TaskStatus, Timestamp};
use store::Change;
use testkit::notation;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};
use wire::assignment::{Assignment, AssignmentItem, AssignmentItems, ItemKey};
use wire::pb;
use wire::pb::agent_message::Kind as Up;
use wire::pb::dispatcher_client::DispatcherClient;
use wire::pb::manager_message::Kind as Down;

use crate::cluster::{Cluster, Server, TIMEOUT, node_id, wait_until};

/// A session whose messages are sent and received individually.
struct RawSession {
    sender: mpsc::Sender<pb::AgentMessage>,
    receiver: Streaming<pb::ManagerMessage>,
}

impl RawSession {
    async fn open(server: &Server, tls: &Tls) -> Result<Self, Status> {
        Self::open_with_format(server, tls, FormatVersion::CURRENT).await
    }

    async fn open_with_format(server: &Server, tls: &Tls, version: FormatVersion) -> Result<Self, Status> {
        let mut client = DispatcherClient::new(identity::channel(&server.address, tls));
        let (up, sending) = mpsc::channel(16);
        let description =
            notation::node(&format!("host format={version}")).description.as_deref().map(Into::into);
        let hello = Up::Hello(pb::Hello { description, address: String::new() });
        up.try_send(pb::AgentMessage { kind: Some(hello) }).unwrap();
        let down = client.session(ReceiverStream::new(sending)).await?.into_inner();
        Ok(Self { sender: up, receiver: down })
    }

    async fn send(&self, kind: Up) {
        self.sender.send(pb::AgentMessage { kind: Some(kind) }).await.unwrap();
    }

    async fn receive(&mut self) -> Result<Down, Status> {
        let received =
            tokio::time::timeout(TIMEOUT, self.receiver.message()).await.expect("an answer in time")?;
        received.and_then(|message| message.kind).ok_or_else(|| Status::aborted("the session is over"))
    }

    /// Returns the next welcome, which the manager sends again when its content changes.
    async fn next_welcome(&mut self) -> pb::Welcome {
        loop {
            if let Down::Welcome(welcome) = self.receive().await.unwrap() {
                return welcome;
            }
        }
    }

    async fn next_assignment(&mut self) -> Assignment {
        loop {
            if let Down::Assignment(assignment) = self.receive().await.unwrap() {
                return assignment.try_into().unwrap();
            }
        }
    }

    /// Waits for the assignment that includes this log index. An agent acknowledges only what it has received.
    async fn wait_for_assignment(&mut self, log_index: u64) {
        while self.next_assignment().await.log_index < log_index {}
    }

    /// Waits for the first assignment, and for both writes of the node that follow a hello in any order: its state, and
    /// its description with its address.
    async fn wait_until_registered(&mut self, cluster: &Cluster, name: &str) {
        self.next_assignment().await;
        wait_until("the node is ready and described", || {
            let node = cluster.node(name);
            node.status.state == model::NodeState::Ready && node.description.is_some()
        })
        .await;
    }

    /// Returns the status with which the manager ends the session.
    async fn wait_end(&mut self) -> Status {
        loop {
            if let Err(status) = self.receive().await {
                return status;
            }
        }
    }

    /// Returns the next log index that all live nodes have applied, if the manager sends one in time.
    async fn next_applied_index(&mut self, timeout: Duration) -> Option<u64> {
        let next_index = async {
            loop {
                if let Down::AppliedByAll(applied) = self.receive().await.unwrap() {
                    return applied.log_index;
                }
            }
        };
        tokio::time::timeout(timeout, next_index).await.ok()
    }

    /// Reports task states, and waits until they are stored.
    async fn report(&mut self, reports: Vec<(TaskId, TaskState)>) {
        let report = |(task, state): (TaskId, TaskState)| pb::StatusReport {
            task: Some(task.into()),
            status: Some((&status(state)).into()),
        };
        let reports = reports.into_iter().map(report).collect();
        self.send(Up::Statuses(pb::StatusReports { sequence: 1, reports })).await;
        while !matches!(self.receive().await.unwrap(), Down::Stored(stored) if stored.sequence == 1) {}
    }
}

/// A clock with which nodes stay ready, although a [`RawSession`] sends no periodic heartbeats.
fn stopped_clock() -> Timestamp {
    Timestamp::from_seconds(1_000_000)
}

fn status(state: TaskState) -> TaskStatus {
    TaskStatus::new(state, Timestamp(9), "told")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_on_tasks_of_other_nodes_and_earlier_states_are_ignored() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let (one, other) = (cluster.add_worker_node("w1").await, cluster.add_worker_node("w2").await);
    cluster.propose_notation("web : 1→w1 starting, 2→w1 starting").await;
    let tasks = cluster.tasks();

    let mut other_session = RawSession::open(&server, &other).await.unwrap();
    other_session.report(vec![(tasks[0].id, TaskState::Failed)]).await;
    assert_eq!(cluster.tasks()[0], tasks[0]);
    let mut owner = RawSession::open(&server, &one).await.unwrap();
    owner.report(vec![(tasks[0].id, TaskState::Accepted), (tasks[1].id, TaskState::Running)]).await;

    assert_eq!(cluster.tasks()[0], tasks[0]);
    assert_eq!(cluster.tasks()[1].status, status(TaskState::Running));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_on_tasks_of_other_nodes_do_not_displace_valid_ones() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let (one, other) = (cluster.add_worker_node("w1").await, cluster.add_worker_node("w2").await);
    let slots: Vec<String> = (1..=20).map(|slot| format!("{slot}→w1 assigned")).collect();
    cluster.propose_notation(&format!("web : {}", slots.join(", "))).await;
    let tasks: Vec<TaskId> = cluster.tasks().iter().map(|task| task.id).collect();
    let mut other_session = RawSession::open(&server, &other).await.unwrap();
    let task_ids = tasks.clone();
    let invalid_reports = tokio::spawn(async move {
        loop {
            other_session.report(task_ids.iter().map(|task| (*task, TaskState::Preparing)).collect()).await;
        }
    });

    let mut owner = RawSession::open(&server, &one).await.unwrap();
    for task in &tasks {
        owner.report(vec![(*task, TaskState::Running)]).await;
    }

    invalid_reports.abort();
    let running = cluster.tasks().iter().filter(|task| task.status.state == TaskState::Running).count();
    assert_eq!(running, tasks.len(), "what is confirmed to the owner is stored");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statuses_are_split_into_several_log_entries() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_worker_node("w1").await;
    cluster.propose_notation("web : 1→w1 assigned").await;
    let first = cluster.tasks()[0].clone();
    let changes = (0..12_000u128).map(|at| {
        let mut task = (*first).clone();
        task.id = TaskId::from_bits(at);
        task.meta = model::Meta::default();
        Change::Put(task.into())
    });
    cluster.put(changes.collect()).await;

    let mut session = RawSession::open(&server, &tls).await.unwrap();
    session.report((0..12_000).map(|at| (TaskId::from_bits(at), TaskState::Running)).collect()).await;

    let running = cluster.tasks().iter().filter(|task| task.status.state == TaskState::Running).count();
    assert_eq!(running, 12_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn report_larger_than_a_log_entry_does_not_block_others() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_worker_node("w1").await;
    cluster.propose_notation("web : 1→w1 assigned, 2→w1 assigned").await;
    let tasks = cluster.tasks();
    let mut session = RawSession::open(&server, &tls).await.unwrap();
    let large = TaskStatus { err: "x".repeat(3 << 20).into(), ..status(TaskState::Failed) };
    let report = pb::StatusReport { task: Some(tasks[0].id.into()), status: Some((&large).into()) };

    session.send(Up::Statuses(pb::StatusReports { sequence: 7, reports: vec![report] })).await;
    session.report(vec![(tasks[1].id, TaskState::Running)]).await;

    assert_eq!(cluster.tasks()[0].status.state, TaskState::Assigned);
    assert_eq!(cluster.tasks()[1].status.state, TaskState::Running);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_of_a_removed_node_is_closed_and_no_new_one_is_accepted() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_worker_node("w1").await;
    let mut session = RawSession::open(&server, &tls).await.unwrap();
    assert!(matches!(session.receive().await, Ok(Down::Welcome(_))));

    cluster.control.remove_node(&node_id("w1").to_string(), true).await.unwrap();

    let end_status = session.wait_end().await;
    assert_eq!(
        (end_status.code(), end_status.message()),
        (Code::PermissionDenied, "this node was removed from the cluster")
    );
    let again = RawSession::open(&server, &tls).await.err().unwrap();
    assert_eq!(again.code(), Code::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_below_the_active_format_gets_no_session() {
    let cluster = Cluster::bootstrap().await;
    let (server, tls) = (cluster.serve().await, cluster.add_worker_node("w1").await);

    let refusal = RawSession::open_with_format(&server, &tls, FormatVersion::PREVIOUS).await.err().unwrap();

    assert_eq!(
        refusal.message(),
        "the active format of the cluster is 7, and this node supports up to 6: upgrade Drover on it"
    );
    RawSession::open(&server, &tls).await.unwrap().next_assignment().await;
}

fn task(number: u64) -> model::Task {
    let view = notation::parse("web : 1→w1 assigned");
    let mut task = (**view.tasks().next().unwrap()).clone();
    task.id = TaskId::from_bits(u128::from(number));
    task.meta = model::Meta::default();
    task
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deltas_follow_the_complete_set_without_a_gap() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_worker_node("w1").await;
    let mut session = RawSession::open(&server, &tls).await.unwrap();
    assert!(matches!(session.receive().await, Ok(Down::Welcome(_))));

    for sequence in 0..5 {
        let Down::Assignment(assignment) = session.receive().await.unwrap() else {
            panic!("an assignment comes")
        };
        assert_eq!(assignment.sequence, sequence);
        cluster.put(vec![Change::Put(task(sequence).into())]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_node_delays_no_other_and_catches_up_with_a_complete_set() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let mut stalled = RawSession::open(&server, &cluster.add_worker_node("w1").await).await.unwrap();
    let mut other = RawSession::open(&server, &cluster.add_worker_node("w2").await).await.unwrap();
    stalled.next_assignment().await;
    cluster
        .propose_notation(
            "net back subnet=10.0.1.0/24 vni=4097 | web : 1→w1 running ip=back:10.0.1.2, 2→w2 running ip=back:10.0.1.3",
        )
        .await;

    let mut log_index = 0;
    for round in 0..340 {
        let mut network = (**cluster.view().network_by_name("back").unwrap()).clone();
        // The first rounds fill the flow control window.
        let padding = "x".repeat(if round < 60 { 100_000 } else { 0 });
        network.spec.labels.insert("round".into(), format!("{round}{padding}"));
        log_index = cluster.control.proposer().propose(vec![Change::Put(network.into())]).await.unwrap();
        other.wait_for_assignment(log_index).await;
    }

    let mut last = stalled.next_assignment().await;
    while last.log_index < log_index {
        last = stalled.next_assignment().await;
    }
    assert_eq!(last.sequence, 0);
    let is_latest = |item: &AssignmentItem| matches!(item, AssignmentItem::Network(network) if network.labels.values().any(|round| round == "339"));
    assert!(last.put.iter().any(is_latest));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_root_certificates_are_sent_in_the_session() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_worker_node("w1").await;
    let mut session = RawSession::open(&server, &tls).await.unwrap();
    let first = session.next_welcome().await;
    let found = (**cluster.view().cluster().unwrap()).clone();
    let spec = model::ClusterSpec { ca_force_rotate: 1, ..found.spec };

    cluster.control.update_cluster(found.meta.version, spec, control::Rotation::default()).await.unwrap();

    let again = session.next_welcome().await;
    assert_eq!(first.trusted_roots_pem, tls.identity().root_pem());
    assert_eq!(again.trusted_roots_pem, cluster.view().cluster().unwrap().trusted_roots_pem());
    assert_ne!(first, again);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_heartbeat_period_is_sent_in_the_session() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_worker_node("w1").await;
    let mut session = RawSession::open(&server, &tls).await.unwrap();
    let first = session.next_welcome().await;
    let found = (**cluster.view().cluster().unwrap()).clone();
    let mut spec = found.spec.clone();
    spec.heartbeat_period = Duration::from_secs(5);

    cluster.control.update_cluster(found.meta.version, spec, control::Rotation::default()).await.unwrap();

    let again = session.next_welcome().await;
    assert_eq!((first.heartbeat_period_ms, again.heartbeat_period_ms), (1000, 5000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manager_whose_log_has_stopped_ends_its_sessions() {
    let cluster = Cluster::bootstrap().await;
    let server = cluster.serve().await;
    let tls = cluster.add_worker_node("w1").await;
    let mut session = RawSession::open(&server, &tls).await.unwrap();

    cluster.control.proposer().raft().shutdown().await;

    let end_status = session.wait_end().await;
    assert_eq!((end_status.code(), end_status.message()), (Code::Unavailable, "this manager has stopped"));
    assert_eq!(RawSession::open(&server, &tls).await.err().unwrap().code(), Code::Unavailable);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_may_stop_a_task_once_all_ready_nodes_have_applied_the_log_index() {
    let cluster = Cluster::bootstrap_with_clock(stopped_clock).await;
    let (server, other) = (cluster.serve().await, cluster.serve().await);
    let managers = [(node_id("m1"), server.address.clone()), (node_id("m2"), other.address.clone())];
    cluster.managers.send_replace(managers.into());
    let (one, two) = (cluster.add_worker_node("w1").await, cluster.add_worker_node("w2").await);
    cluster.propose_notation("web : 1→w1 running").await;
    let mut owner_session = RawSession::open(&server, &one).await.unwrap();
    let mut other_session = RawSession::open(&other, &two).await.unwrap();
    owner_session.wait_until_registered(&cluster, "w1").await;
    other_session.wait_until_registered(&cluster, "w2").await;

    // A changed address, which all nodes have to apply, in the same log entry.
    let mut task = (*cluster.tasks()[0]).clone();
    task.desired_state = TaskState::Shutdown;
    let mut node = cluster.node("w1");
    node.status.address = Some("192.0.2.77".parse().unwrap());
    cluster.put(vec![Change::Put(task.into()), Change::Put(node.into())]).await;
    let log_index = cluster.view().index();
    owner_session.wait_for_assignment(log_index).await;
    other_session.wait_for_assignment(log_index).await;

    owner_session.send(Up::Applied(pb::Applied { log_index })).await;
    assert_eq!(
        owner_session.next_applied_index(Duration::from_millis(300)).await,
        None,
        "the other has not said so"
    );
    other_session.send(Up::Applied(pb::Applied { log_index })).await;
    assert!(owner_session.next_applied_index(TIMEOUT).await.is_some_and(|applied| applied >= log_index));
    assert_eq!(
        other_session.next_applied_index(Duration::from_millis(100)).await,
        None,
        "it has nothing to stop"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_stop_does_not_delay_an_earlier_one() {
    let cluster = Cluster::bootstrap_with_clock(stopped_clock).await;
    let server = cluster.serve().await;
    let (one, two) = (cluster.add_worker_node("w1").await, cluster.add_worker_node("w2").await);
    cluster.propose_notation("web : 1→w1 running, 2→w1 running").await;
    let mut owner_session = RawSession::open(&server, &one).await.unwrap();
    let mut other_session = RawSession::open(&server, &two).await.unwrap();
    owner_session.wait_until_registered(&cluster, "w1").await;
    other_session.wait_until_registered(&cluster, "w2").await;
    let mut log_indexes = Vec::new();
    for (at, task) in cluster.tasks().into_iter().enumerate() {
        let mut task = (*task).clone();
        task.desired_state = TaskState::Shutdown;
        let mut node = cluster.node("w1");
        node.status.address = Some([192, 0, 2, 70 + at as u8].into());
        cluster.put(vec![Change::Put(task.into()), Change::Put(node.into())]).await;
        log_indexes.push(cluster.view().index());
        // The manager sends each change in its own message.
        owner_session.wait_for_assignment(log_indexes[at]).await;
        other_session.wait_for_assignment(log_indexes[at]).await;
    }

    owner_session.send(Up::Applied(pb::Applied { log_index: log_indexes[1] })).await;
    other_session.send(Up::Applied(pb::Applied { log_index: log_indexes[0] })).await;

    let applied = owner_session.next_applied_index(TIMEOUT).await;
    assert!(
        applied.is_some_and(|applied| (log_indexes[0]..log_indexes[1]).contains(&applied)),
        "{applied:?} {log_indexes:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_is_granted_only_after_earlier_orders_to_stop() {
    let cluster = Cluster::bootstrap().await;
    let (server, tls) = (cluster.serve().await, cluster.add_worker_node("w1").await);
    let slots: Vec<String> = (1..=20).map(|slot| format!("{slot}→w1 running")).collect();
    cluster.propose_notation(&format!("web : {}", slots.join(", "))).await;
    let mut session = RawSession::open(&server, &tls).await.unwrap();
    let mut items = AssignmentItems::default();

    for (task, sequence) in cluster.tasks().iter().zip(1..) {
        cluster.set_desired_state(task.id, TaskState::Shutdown).await;
        session.send(Up::LeaseRequest(pb::LeaseRequest { sequence })).await;

        loop {
            match session.receive().await.unwrap() {
                Down::Assignment(assignment) => Assignment::try_from(assignment).unwrap().apply(&mut items),
                Down::LeaseGrant(grant) => break assert_eq!(grant.sequence, sequence),
                _ => {}
            }
        }
        let known = items.get(&ItemKey::Task(task.id));
        assert!(
            matches!(known, Some(AssignmentItem::Task(task)) if task.desired_state.is_stop()),
            "{known:?}"
        );
    }
}
