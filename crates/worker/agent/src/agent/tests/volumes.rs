//! One writer per volume, and fencing.

use std::sync::atomic::{AtomicI64, Ordering};

use super::*;

/// Returns the assignment of a task of a service in the notation, with this id.
fn task_of(service: &str, id: u128) -> TaskAssignment {
    let view = notation::parse(&format!("{service} : 1→a assigned"));
    let task = model::Task { id: TaskId::from_bits(id), ..(**view.tasks().next().unwrap()).clone() };
    let spec = view.template(task.template_id()).unwrap().clone();
    TaskAssignment { task: task.into(), spec, ..fake::assignment("1→a assigned") }
}

fn to_stop(assigned: &TaskAssignment) -> AssignmentItem {
    AssignmentItem::Task(
        model::Task { desired_state: TaskState::Shutdown, ..(*assigned.task).clone() }.into(),
    )
}

fn err_of(agent: &Agent, assigned: &TaskAssignment) -> String {
    agent.state.statuses.get(&assigned.task.id).map(|status| status.err.to_string()).unwrap_or_default()
}

async fn run(agent: &mut Agent, assigned: &TaskAssignment, sequence: u64) {
    agent.on_assignment(assignment(sequence, items_of(assigned), vec![]));
    run_until(agent, |agent| state(agent, assigned) == Some(TaskState::Running)).await;
}

async fn expect_wait(agent: &mut Agent, fake: &FakeRuntime, new: &TaskAssignment) {
    let reason = "waits until old has stopped, which still uses volume data";
    run_until(agent, |agent| err_of(agent, new) == reason).await;
    assert_eq!(fake.phase(new.task.id), Some(ContainerPhase::Created));
}

#[tokio::test]
async fn task_waits_for_a_writer_that_has_to_stop_or_whose_task_is_gone() {
    let (old, new) = (task_of("db volume=data", 1), task_of("other volume=data", 2));
    for (put, removed) in [(vec![to_stop(&old)], vec![]), (vec![], vec![ItemKey::Task(old.task.id)])] {
        let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
        let mut agent = open(&dir, &fake).await;
        run(&mut agent, &old, 0).await;
        fake.script(|script| script.stop_hangs = true);

        agent.on_assignment(assignment(1, [put, items_of(&new)].concat(), removed));

        expect_wait(&mut agent, &fake, &new).await;
        fake.script(|script| script.stop_hangs = false);
        run_until(&mut agent, |agent| state(agent, &new) == Some(TaskState::Running)).await;
        assert_eq!(err_of(&agent, &new), "");
    }
}

#[tokio::test]
async fn task_waits_for_a_writer_that_the_restarted_agent_does_not_know() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let (unknown, new) = (TaskId::from_bits(1), task_of("db volume=data", 2));
    fake.put(unknown, ContainerPhase::Running(7));
    fake.mount(unknown, new.spec.task.container.mounts[0].clone());
    fake.script(|script| script.remove_hangs = true);
    let mut agent = open(&dir, &fake).await;

    agent.on_assignment(assignment(0, items_of(&new), vec![]));

    expect_wait(&mut agent, &fake, &new).await;
    fake.script(|script| script.remove_hangs = false);
    run_until(&mut agent, |agent| state(agent, &new) == Some(TaskState::Running)).await;
}

#[tokio::test]
async fn task_with_a_bound_volume_is_not_started_from_the_journal_alone() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut assigned = task_of("db volume=data", 1);
    Arc::make_mut(&mut assigned.task).volumes = [model::TaskVolume { name: "data".into(), id: None }].into();
    let items = items_of(&assigned).into_iter().map(|item| (item.key(), item)).collect();
    let (journal, _) = Journal::open(file_system::real(), dir.path()).unwrap();
    journal.write(&Arc::new(AgentState { items, ..AgentState::default() })).unwrap();
    let mut agent = open(&dir, &fake).await;

    agent.restore();

    run_until(&mut agent, |agent| state(agent, &assigned) >= Some(TaskState::Accepted)).await;
    tokio::task::yield_now().await;
    assert!(!fake.calls().contains(&"prepare"), "the task may have ended since the journal was written");
    run(&mut agent, &assigned, 0).await;
}

#[tokio::test]
async fn writer_whose_stop_has_failed_still_counts() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let (old, new) = (task_of("db volume=data", 1), task_of("db volume=data", 2));
    let mut agent = open(&dir, &fake).await;
    run(&mut agent, &old, 0).await;
    fake.script(|script| script.stop_fails = Some("no answer".into()));
    agent.on_assignment(assignment(1, vec![to_stop(&old)], vec![]));
    run_until(&mut agent, |agent| state(agent, &old) == Some(TaskState::Failed)).await;

    agent.on_assignment(assignment(2, items_of(&new), vec![]));

    expect_wait(&mut agent, &fake, &new).await;
}

#[tokio::test]
async fn running_services_share_a_volume_and_stopping_readers_do_not_count() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut reader = task_of("reader volume=data", 1);
    Arc::make_mut(&mut reader.spec).task.container.mounts[0].read_only = true;
    let mut agent = open(&dir, &fake).await;
    run(&mut agent, &reader, 0).await;
    run(&mut agent, &task_of("db volume=data", 2), 1).await;
    fake.script(|script| script.stop_hangs = true);
    agent.on_assignment(assignment(2, vec![to_stop(&reader)], vec![]));

    run(&mut agent, &task_of("backup volume=data", 3), 3).await;

    assert!(matches!(fake.phase(reader.task.id), Some(ContainerPhase::Running(_))));
}

#[tokio::test]
async fn task_with_fencing_runs_only_while_it_has_a_lease() {
    static NOW: AtomicI64 = AtomicI64::new(0);
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let assigned = task_of("db fencing=1m", 1);
    let config = Config { clock: || Timestamp(NOW.load(Ordering::Relaxed)), ..config(&dir) };
    let mut agent = Agent::open(config, fake.clone()).await.unwrap();
    agent.on_assignment(assignment(0, items_of(&assigned), vec![]));
    run_until(&mut agent, |agent| err_of(agent, &assigned).contains("granted its lease")).await;
    let sequence = agent.leases.next_request().await;
    agent.leases.grant(sequence);
    // A restarted agent would not know the task yet.
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(fake.phase(assigned.task.id), Some(ContainerPhase::Created));

    agent.write_journal();
    let written = agent.writing.join_next().await.unwrap();
    agent.on_journal_write(written);
    let sequence = agent.leases.next_request().await;
    agent.leases.grant(sequence);

    run_until(&mut agent, |agent| state(agent, &assigned) == Some(TaskState::Running)).await;
    NOW.store(Timestamp(0).plus(Duration::from_secs(60)).0, Ordering::Relaxed);
    run_until(&mut agent, |agent| state(agent, &assigned) == Some(TaskState::Failed)).await;
    assert_eq!(err_of(&agent, &assigned), "fenced: its node had no contact with the managers for 60 s");
    assert!(matches!(fake.phase(assigned.task.id), Some(ContainerPhase::Exited(_))));
}

#[tokio::test]
async fn restarted_agent_releases_the_volumes_of_a_task_that_ended_before_its_start() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let ended = fake::assignment("1→a shutdown to-shutdown");
    fake.put(ended.task.id, ContainerPhase::Created);
    let mut agent = open(&dir, &fake).await;

    agent.on_assignment(assignment(0, items_of(&ended), vec![]));

    let release = fake.wait_until(|fake| fake.calls().contains(&"release"));
    assert!(tokio::time::timeout(TIMEOUT, release).await.is_ok());
}
