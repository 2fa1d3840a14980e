use std::time::Duration;

use identity::Tls;
use model::{NetworkId, TaskState, TaskStatus, Timestamp};
use testkit::notation;
use wire::assignment::{AssignedNode, AssignmentItem, ItemKey};

use super::*;
use crate::fake::{self, FakeRuntime};
use crate::runtime::ContainerPhase;

mod large_cluster;
mod volumes;

const TIMEOUT: Duration = Duration::from_secs(10);
const NODE: NodeId = NodeId::from_bits(1);

fn config(dir: &tempfile::TempDir) -> Config {
    let api_connections = tokio::sync::mpsc::channel(1).0;
    Config {
        node: NODE,
        file_system: file_system::real(),
        dir: dir.path().to_owned(),
        concurrency: 4,
        clock: || Timestamp(5),
        api_connections,
    }
}

async fn open(dir: &tempfile::TempDir, fake: &Arc<FakeRuntime>) -> Agent {
    Agent::open(config(dir), fake.clone()).await.unwrap()
}

fn items_of(assigned: &TaskAssignment) -> Vec<AssignmentItem> {
    vec![AssignmentItem::Task(assigned.task.clone()), AssignmentItem::TaskTemplate(assigned.spec.clone())]
}

fn assignment(sequence: u64, put: Vec<AssignmentItem>, removed: Vec<ItemKey>) -> Assignment {
    Assignment { sequence, log_index: 1, put, removed }
}

fn node(id: NodeId) -> AssignmentItem {
    let bound_volumes = Default::default();
    let node = AssignedNode {
        id,
        address: None,
        number: None,
        manager_address: None,
        bound_volumes,
        max_pause_ms: Default::default(),
        project_sources: Default::default(),
        accepted_conflicts: Default::default(),
        trusted_proxies: Default::default(),
        proxy_subnet: None,
        health: Default::default(),
        data_path: Default::default(),
    };
    AssignmentItem::Node(node)
}

fn worker_tls() -> Tls {
    let root = identity::RootCa::generate(std::time::SystemTime::now()).unwrap();
    let request = identity::SigningRequest::generate().unwrap();
    let subject = identity::Subject { node_id: "n", role: identity::Role::Worker, cluster_id: "c" };
    let certificate = root
        .issue(&request.request_pem, subject, identity::VALIDITY_DEFAULT, std::time::SystemTime::now())
        .unwrap();
    Tls::new(
        identity::NodeIdentity::from_pem(&certificate, &request.key_pem, root.certificate_pem()).unwrap(),
    )
}

/// Runs the agent's loop until the condition holds.
async fn run_until(agent: &mut Agent, condition: impl Fn(&Agent) -> bool) {
    let work = async {
        while !condition(agent) {
            tokio::select! {
                Some(report) = agent.reports.1.recv() => agent.on_report(report),
                Some(ended) = agent.runners.join_next() => agent.on_runner_exit(ended),
                () = tokio::time::sleep(Duration::from_millis(5)) => {}
            }
        }
    };
    tokio::time::timeout(TIMEOUT, work).await.expect("the claim holds in time");
}

fn state(agent: &Agent, assigned: &TaskAssignment) -> Option<TaskState> {
    agent.state.statuses.get(&assigned.task.id).map(|status: &TaskStatus| status.state)
}

#[tokio::test]
async fn nodes_of_the_cluster_follow_the_session_and_never_the_journal() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let ids = [1, 2, 3].map(NodeId::from_bits);
    let known = |agent: &Agent| ids.map(|id| agent.cluster_nodes().borrow().contains(&id.to_string()));

    agent.on_assignment(assignment(0, vec![node(ids[0]), node(ids[1])], vec![]));
    agent.on_assignment(assignment(1, vec![node(ids[2])], vec![ItemKey::Node(ids[1])]));
    assert_eq!(known(&agent), [true, false, true]);
    agent.on_assignment(assignment(0, vec![node(ids[0])], vec![]));
    assert_eq!(known(&agent), [true, false, false]);
    agent.journal.write(&agent.state).unwrap();
    let mut restarted = open(&dir, &fake).await;
    restarted.restore();

    assert!(restarted.state.items.contains_key(&ItemKey::Node(ids[0])));
    assert_eq!(known(&restarted), [false; 3]);
}

#[test]
fn message_affects_only_its_tasks_unless_it_changes_what_tasks_share() {
    let assigned = fake::assignment("1→a assigned");
    let (id, mut items) = (assigned.task.id, wire::assignment::AssignmentItems::new());
    let put = |sequence| assignment(sequence, items_of(&assigned), vec![]);
    let remove = |key| assignment(1, vec![], vec![key]);

    assert_eq!(affected_tasks(&put(0), &items), None);
    assert_eq!(affected_tasks(&put(1), &items), Some([id].into()));
    put(1).apply(&mut items);
    assert_eq!(affected_tasks(&put(2), &items), None, "other tasks may have this template");
    assert_eq!(affected_tasks(&remove(ItemKey::Task(id)), &items), Some([id].into()));
    assert_eq!(affected_tasks(&remove(ItemKey::Routes(assigned.task.service)), &items), Some([].into()));
    assert_eq!(affected_tasks(&remove(ItemKey::Secret(model::SecretId::from_bits(1))), &items), None);
}

#[tokio::test]
async fn job_is_not_run_again_from_an_outdated_journal() {
    for outdated in ["0→a assigned to-ready", "0→a assigned to-complete"] {
        let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
        let mut journal = AgentState::default();
        assignment(0, items_of(&fake::assignment(outdated)), vec![]).apply(&mut journal.items);
        open(&dir, &fake).await.journal.write(&Arc::new(journal)).unwrap();
        let mut agent = open(&dir, &fake).await;
        let current = fake::assignment("0→a running to-complete");

        agent.restore();
        assert!(agent.runners.is_empty(), "{outdated}");
        agent.on_assignment(assignment(0, items_of(&current), vec![]));

        run_until(&mut agent, |agent| state(agent, &current) == Some(TaskState::Failed)).await;
        assert!(!fake.calls().contains(&"start"));
    }
}

#[tokio::test]
async fn task_whose_runner_panics_fails_and_is_cleaned_up() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let assigned = fake::assignment("1→a assigned");
    fake.script(|script| script.prepare_panics = true);

    agent.on_assignment(assignment(0, items_of(&assigned), vec![]));
    run_until(&mut agent, |agent| state(agent, &assigned) == Some(TaskState::Failed)).await;

    assert!(agent.state.statuses[&assigned.task.id].err.contains("the agent panicked"));
    assert!(fake.is_clean());
    agent.on_assignment(assignment(1, items_of(&assigned), vec![]));
    assert!(agent.runners.is_empty(), "it is not retried");
}

#[tokio::test]
async fn reassigned_task_waits_for_removal_of_its_former_container() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let assigned = fake::assignment("1→a assigned");
    agent.on_assignment(assignment(0, items_of(&assigned), vec![]));
    run_until(&mut agent, |agent| state(agent, &assigned) == Some(TaskState::Running)).await;
    fake.script(|script| script.remove_hangs = true);

    agent.on_assignment(assignment(1, vec![], vec![ItemKey::Task(assigned.task.id)]));
    // The agent has not read the last report of the former runner when the task comes back.
    while !fake.calls().contains(&"remove") {
        tokio::task::yield_now().await;
    }
    agent.on_assignment(assignment(2, items_of(&assigned), vec![]));
    assert_eq!(fake.calls().iter().filter(|call| **call == "prepare").count(), 1);
    fake.script(|script| script.remove_hangs = false);

    run_until(&mut agent, |_| fake.calls().iter().filter(|call| **call == "prepare").count() == 2).await;
    run_until(&mut agent, |agent| state(agent, &assigned) == Some(TaskState::Running)).await;
}

#[tokio::test]
async fn unknown_containers_are_removed_on_a_complete_assignment_set() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let (known, unknown) = (fake::assignment("1→a running"), TaskId::from_bits(99));
    fake.put(known.task.id, ContainerPhase::Running(7));
    fake.put(unknown, ContainerPhase::Running(8));
    let mut agent = open(&dir, &fake).await;

    // Without its spec the task has no runner yet, but its container must not be removed.
    agent.on_assignment(assignment(0, vec![AssignmentItem::Task(known.task.clone())], vec![]));
    run_until(&mut agent, |_| fake.phase(unknown).is_none()).await;

    assert_eq!(fake.phase(known.task.id), Some(ContainerPhase::Running(7)));
    agent.on_assignment(assignment(1, items_of(&known), vec![]));
    run_until(&mut agent, |agent| state(agent, &known) == Some(TaskState::Running)).await;
    assert!(!fake.calls().contains(&"prepare"), "its container was taken over");
}

#[tokio::test]
async fn unreported_running_container_is_recovered_into_the_task_status() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let assigned = fake::assignment("1→a starting");
    fake.put(assigned.task.id, ContainerPhase::Running(7));
    let mut agent = open(&dir, &fake).await;

    agent.on_assignment(assignment(0, items_of(&assigned), vec![]));

    let status = &agent.state.statuses[&assigned.task.id];
    assert_eq!((status.state, status.container.as_ref().unwrap().pid), (TaskState::Starting, 7));
}

#[tokio::test]
async fn lost_container_is_a_failed_task() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let assigned = fake::assignment("1→a running");

    agent.on_assignment(assignment(0, items_of(&assigned), vec![]));

    let status = &agent.state.statuses[&assigned.task.id];
    assert_eq!(status.state, TaskState::Failed);
    assert_eq!(status.err, "the container is gone: its host was restarted");
}

#[tokio::test]
async fn task_is_stopped_though_its_network_is_not_known_any_more() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let mut assigned = fake::assignment("1→a assigned ip=back:10.0.1.2");
    let id = NetworkId::from_bits(notation::id_bits("back"));
    let subnet = "10.0.1.0/24".parse().unwrap();
    let network = wire::assignment::AssignedNetwork {
        name: "back".into(),
        ..wire::assignment::AssignedNetwork::new(id, 4097, subnet)
    };
    let mut items = items_of(&assigned);
    agent.on_assignment(assignment(0, items.clone(), vec![]));
    assert!(agent.runners.is_empty(), "it waits for its network");
    items.push(AssignmentItem::Network(network));
    agent.on_assignment(assignment(1, items, vec![]));
    run_until(&mut agent, |agent| state(agent, &assigned) == Some(TaskState::Running)).await;

    let mut task = (*assigned.task).clone();
    task.desired_state = TaskState::Shutdown;
    assigned.task = task.into();
    agent.on_assignment(assignment(
        2,
        vec![AssignmentItem::Task(assigned.task.clone())],
        vec![ItemKey::Network(id)],
    ));

    run_until(&mut agent, |agent| state(agent, &assigned) == Some(TaskState::Shutdown)).await;
}

#[tokio::test]
async fn missing_assignment_ends_the_session_and_changes_nothing() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let assigned = fake::assignment("1→a assigned");
    agent.on_assignment(assignment(0, vec![], vec![]));

    agent.on_assignment(assignment(2, items_of(&assigned), vec![]));

    assert!(agent.session.is_none() && agent.state.items.is_empty());
}

/// As on a full disk.
#[tokio::test]
async fn journal_that_could_not_be_written_is_written_later() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let obstacle = dir.path().join("agent.journal");
    std::fs::create_dir(&obstacle).unwrap();
    agent.on_assignment(assignment(0, items_of(&fake::assignment("1→a assigned")), vec![]));
    agent.write_journal();
    let failed = agent.writing.join_next().await.unwrap();
    agent.on_journal_write(failed);
    std::fs::remove_dir(&obstacle).unwrap();

    agent.write_journal();
    assert!(agent.writing.join_next().await.unwrap().unwrap().is_none());

    let (_, written) = Journal::open(file_system::real(), dir.path()).unwrap();
    assert_eq!(written.items.len(), 2);
}

#[tokio::test]
async fn restarted_agent_continues_without_a_manager() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let assigned = fake::assignment("1→a assigned");
    let connection = Connection {
        peer_port: 0,
        tls: worker_tls(),
        address: String::new(),
        managers: Vec::new(),
        last_manager: watch::Sender::default(),
    };
    let mut agent = open(&dir, &fake).await;
    agent.on_assignment(assignment(0, items_of(&assigned), vec![]));
    let (stop, stopped) = watch::channel(false);
    let running = tokio::spawn(agent.run(connection.clone(), stopped));
    tokio::time::timeout(
        TIMEOUT,
        fake.wait_until(|fake| fake.phase(assigned.task.id) == Some(ContainerPhase::Running(42))),
    )
    .await
    .unwrap();
    stop.send_replace(true);
    running.await.unwrap();
    assert_eq!(
        fake.phase(assigned.task.id),
        Some(ContainerPhase::Running(42)),
        "containers go on without the agent"
    );

    let agent = open(&dir, &fake).await;
    assert!(agent.state.statuses[&assigned.task.id].state >= TaskState::Starting);
    let (stop, stopped) = watch::channel(false);
    let running = tokio::spawn(agent.run(connection, stopped));
    fake.exit(assigned.task.id, 0, false);
    tokio::time::timeout(TIMEOUT, fake.wait_until(|fake| fake.calls().contains(&"release"))).await.unwrap();
    stop.send_replace(true);
    running.await.unwrap();

    let (_, memory) = Journal::open(file_system::real(), dir.path()).unwrap();
    assert_eq!(memory.statuses[&assigned.task.id].state, TaskState::Complete);
    assert_eq!(fake.calls().iter().filter(|call| **call == "prepare").count(), 1);
}

#[tokio::test]
async fn uncreated_task_with_a_secret_waits_for_a_manager_after_an_agent_restart() {
    let secret = model::Secret {
        id: model::SecretId::from_bits(3),
        meta: model::Meta::default(),
        kind: model::SecretKind::Secret,
        spec: model::SecretSpec { name: "key".into(), ..model::SecretSpec::default() },
    };
    let mut assigned = fake::assignment("1→a assigned");
    let reference = model::SecretMount {
        kind: secret.kind,
        id: secret.id,
        name: "key".into(),
        target: "key".into(),
        uid: 0,
        gid: 0,
        mode: 0o444,
    };
    Arc::make_mut(&mut assigned.spec).task.container.secrets = vec![reference];
    let mut all_items = items_of(&assigned);
    all_items.push(AssignmentItem::Secret(secret.into()));

    assert_waits_for_a_manager(&assigned, all_items).await;
}

#[tokio::test]
async fn uncreated_task_waits_for_its_registry_login_after_an_agent_restart() {
    let mut assigned = fake::assignment("1→a assigned");
    Arc::make_mut(&mut assigned.spec).registry_logins.push(model::RegistryLogin {
        registry: "docker.io".into(),
        stack: None,
        username: "ci".into(),
        auth: model::RegistryAuth("password".into()),
        updated_at: model::Timestamp(0),
    });

    assert_waits_for_a_manager(&assigned, items_of(&assigned)).await;
}

async fn assert_waits_for_a_manager(assigned: &TaskAssignment, all_items: Vec<AssignmentItem>) {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let items = all_items.iter().map(|item| (item.key(), item.clone())).collect();
    let (journal, _) = Journal::open(file_system::real(), dir.path()).unwrap();
    journal.write(&Arc::new(AgentState { items, ..AgentState::default() })).unwrap();

    let mut agent = open(&dir, &fake).await;
    agent.restore();
    run_until(&mut agent, |agent| state(agent, assigned) == Some(TaskState::Accepted)).await;
    tokio::task::yield_now().await;
    assert!(!fake.calls().contains(&"prepare"), "the journal has no secrets");
    agent.on_assignment(assignment(0, all_items, vec![]));

    run_until(&mut agent, |agent| state(agent, assigned) == Some(TaskState::Running)).await;
}
