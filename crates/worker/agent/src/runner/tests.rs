use std::time::Duration;

use model::TaskState::{self, *};
use proptest::prelude::*;
use tokio::task::JoinHandle;

use super::*;
use crate::fake::{self, FakeRuntime};
use crate::runtime::ContainerPhase;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A task whose runner uses a scripted runtime.
struct Scenario {
    fake: Arc<FakeRuntime>,
    task: TaskId,
    assignments: Option<watch::Sender<TaskAssignment>>,
    reports: mpsc::UnboundedReceiver<StatusReport>,
    applied_by_all: watch::Sender<u64>,
    running: JoinHandle<()>,
}

impl Scenario {
    fn begin(text: &str) -> Self {
        Self::on(Arc::default(), text)
    }

    fn on(fake: Arc<FakeRuntime>, text: &str) -> Self {
        Self::with_assignment(fake, fake::assignment(text))
    }

    fn with_assignment(fake: Arc<FakeRuntime>, assignment: TaskAssignment) -> Self {
        let (task, status) = (assignment.task.id, assignment.task.status.clone());
        let (sender, assignments) = watch::channel(assignment);
        let (report_sender, reports) = mpsc::unbounded_channel();
        let (applied_sender, applied) = watch::channel(1);
        let runner = Runner {
            recovered_cause: None,
            unresponsive_since: None,
            runtime: fake.clone(),
            assignments,
            status,
            starting_at: None,
            local_restarts: Vec::new(),
            reports: report_sender,
            pending_exits: mpsc::unbounded_channel().0,
            peers: watch::channel(Default::default()).1,
            permits: Arc::new(Semaphore::new(1)),
            volume_gate: VolumeGate::default(),
            lease: None,
            applied_by_all: applied,
            networks: watch::channel(NetworkSnapshot { log_index: 1, items: Default::default() }).1,
            clock: || Timestamp(1),
        };
        Self {
            fake,
            task,
            assignments: Some(sender),
            reports,
            applied_by_all: applied_sender,
            running: tokio::spawn(runner.run()),
        }
    }

    fn set_desired_state(&self, desired: TaskState) {
        self.assignments.as_ref().unwrap().send_modify(|assignment| {
            let mut task = (*assignment.task).clone();
            task.desired_state = task.desired_state.max(desired);
            assignment.task = task.into();
        });
    }

    /// Returns the next report as state, message and error.
    async fn next_report(&mut self) -> String {
        let report = tokio::time::timeout(TIMEOUT, self.reports.recv()).await.expect("a report in time");
        let TaskStatus { state, message, err, .. } = report.expect("the runner is there").status;
        let err = if err.is_empty() { String::new() } else { format!(": {err}") };
        format!("{} {message}{err}", state.as_str())
    }

    async fn expect_reports(&mut self, expected: &[&str]) {
        for expected in expected {
            assert_eq!(self.next_report().await, *expected);
        }
    }

    async fn wait_for_call(&self, name: &str) {
        let called = self.fake.wait_until(|fake| fake.calls().contains(&name));
        tokio::time::timeout(TIMEOUT, called).await.unwrap_or_else(|_| panic!("{name} is called"));
    }

    async fn withdraw(mut self) -> Arc<FakeRuntime> {
        self.assignments = None;
        tokio::time::timeout(TIMEOUT, self.running).await.expect("the runner ends").unwrap();
        self.fake
    }
}

const UP_TO_READY: &[&str] = &["accepted accepted", "preparing preparing", "ready prepared"];
const UP_TO_RUNNING: &[&str] =
    &["accepted accepted", "preparing preparing", "ready prepared", "starting starting", "running started"];

async fn restarting(script: impl FnOnce(&mut fake::Script)) -> Scenario {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.expect_reports(UP_TO_RUNNING).await;
    scenario.fake.script(script);
    scenario.fake.script(|script| script.is_restart_requested = true);
    scenario.expect_reports(&["running restarting"]).await;
    scenario
}

#[tokio::test]
async fn restart_keeps_the_task_and_ends_once_it_is_healthy() {
    let mut scenario = restarting(|script| script.is_starting = true).await;
    scenario.wait_for_call("start again").await;
    assert!(scenario.reports.try_recv().is_err());

    scenario.fake.script(|script| script.is_starting = false);

    scenario.expect_reports(&["running started"]).await;
    assert_eq!(scenario.fake.calls(), ["prepare", "start", "stop for restart", "start again"]);
}

#[tokio::test(start_paused = true)]
async fn timeout_of_a_restart_limits_its_drain() {
    let mut scenario = Scenario::begin("1→a assigned ip=back:10.0.1.2");
    scenario.expect_reports(UP_TO_RUNNING).await;

    scenario.fake.script(|script| {
        script.is_busy = true;
        script.restart_timeout_seconds = Some(0);
        script.is_restart_requested = true;
    });

    scenario.expect_reports(&["running restarting", "running started"]).await;
}

#[tokio::test]
async fn restart_fails_the_task_if_the_start_fails() {
    let mut scenario = restarting(|script| script.start_fails = Some("no such file".into())).await;

    scenario.expect_reports(&["failed starting: no such file"]).await;
    assert!(scenario.withdraw().await.is_clean());
}

#[tokio::test]
async fn shutdown_during_a_restart_prevents_the_start() {
    let mut scenario = restarting(|script| script.stop_hangs = true).await;
    scenario.wait_for_call("stop for restart").await;

    scenario.set_desired_state(Shutdown);
    scenario.fake.script(|script| script.stop_hangs = false);

    scenario.expect_reports(&["shutdown shutdown"]).await;
    assert!(!scenario.fake.calls().contains(&"start again"));
}

#[tokio::test]
async fn next_agent_completes_a_restart() {
    let exited = ContainerPhase::Exited(Exit { code: 0, cause: None });
    for phase in [ContainerPhase::Running(42), exited, ContainerPhase::Created] {
        let (runtime, mut assignment) = (Arc::<FakeRuntime>::default(), fake::assignment("1→a running"));
        let task = assignment.task.id;
        let status = &mut Arc::make_mut(&mut assignment.task).status;
        status.check_failure = Some(CheckFailure::Restarting);
        crate::recovery::recover_status(status, Some(crate::TaskContainer { task, phase }), Timestamp(1));
        runtime.put(task, phase);

        let mut scenario = Scenario::with_assignment(runtime, assignment);

        scenario.expect_reports(&["running started"]).await;
        assert_eq!(scenario.fake.phase(task), Some(ContainerPhase::Running(43)), "{phase:?}");
    }
}

#[tokio::test]
async fn container_exit_status_is_reported() {
    let cases = [
        (0, false, "complete finished"),
        (3, false, "failed started: task: non-zero exit (3)"),
        (137, true, "failed started: task: non-zero exit (137): it used more memory than its limit"),
    ];

    for (code, out_of_memory, expected) in cases {
        let mut scenario = Scenario::begin("1→a assigned");
        scenario.expect_reports(UP_TO_RUNNING).await;
        scenario.fake.exit(scenario.task, code, out_of_memory);
        scenario.expect_reports(&[expected]).await;

        assert!(scenario.fake.phase(scenario.task).is_some(), "its log stays until the task is forgotten");
        assert!(scenario.withdraw().await.is_clean());
    }
}

#[tokio::test]
async fn task_desired_to_be_ready_waits_until_it_should_run() {
    let mut scenario = Scenario::begin("1→a assigned to-ready");

    scenario.expect_reports(UP_TO_READY).await;
    assert_eq!(scenario.fake.calls(), ["prepare"]);
    scenario.set_desired_state(Running);

    scenario.expect_reports(&["starting starting", "running started"]).await;
}

#[tokio::test]
async fn prepare_error_rejects_the_task_and_start_error_fails_it() {
    let mut scenario = Scenario::begin("1→a assigned to-ready");
    scenario.fake.script(|script| script.prepare_fails = Some("No such image: img".into()));
    scenario.expect_reports(&["accepted accepted", "preparing preparing"]).await;
    scenario.expect_reports(&["rejected preparing: No such image: img"]).await;
    assert!(scenario.withdraw().await.is_clean());

    let mut scenario = Scenario::begin("1→a assigned");
    scenario.fake.script(|script| script.start_fails = Some("no such file".into()));
    scenario.expect_reports(UP_TO_READY).await;
    scenario.expect_reports(&["starting starting", "failed starting: no such file"]).await;
    assert!(scenario.withdraw().await.is_clean());
}

#[tokio::test]
async fn running_container_is_stopped_and_its_exit_code_reported() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.expect_reports(UP_TO_RUNNING).await;
    scenario.fake.script(|script| script.stop_hangs = true);
    scenario.set_desired_state(Shutdown);
    scenario.wait_for_call("stop").await;
    assert!(scenario.reports.try_recv().is_err(), "nothing is said before it has ended");

    scenario.fake.script(|script| script.stop_hangs = false);

    let report = scenario.reports.recv().await.unwrap();
    let container = report.status.container.unwrap();
    assert_eq!((report.status.state, container.exit_code, container.pid), (Shutdown, 143, 0));
    assert_eq!(
        scenario.fake.phase(scenario.task),
        Some(ContainerPhase::Exited(Exit { code: 143, cause: None }))
    );
    assert!(scenario.withdraw().await.is_clean());
}

/// Returns a running task with an address known to other nodes, whose desired state becomes `Shutdown` at log index 7.
async fn stopping_with_endpoint() -> Scenario {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.expect_reports(UP_TO_RUNNING).await;
    scenario.applied_by_all.send_replace(6);
    scenario.assignments.as_ref().unwrap().send_modify(|assignment| {
        let mut task = (*assignment.task).clone();
        task.desired_state = Shutdown;
        let (network, address) = (model::NetworkId::from_bits(1), [10, 0, 0, 2].into());
        task.addresses = [model::TaskAddress { network, address }].into();
        (assignment.task, assignment.log_index) = (task.into(), 7);
    });
    scenario
}

#[tokio::test(start_paused = true)]
async fn container_stops_after_all_nodes_remove_its_endpoint_and_requests_drain() {
    let mut scenario = stopping_with_endpoint().await;
    scenario.fake.script(|script| script.is_busy = true);
    let early_report = tokio::time::timeout(ENDPOINT_REMOVAL_TIMEOUT / 4, scenario.reports.recv()).await;
    assert!(
        early_report.is_err() && !scenario.fake.calls().contains(&"drained"),
        "not every node has applied the log index"
    );

    scenario.applied_by_all.send_replace(7);
    scenario.wait_for_call("drained").await;
    assert!(!scenario.fake.calls().contains(&"stop"), "a request is in progress");
    scenario.fake.script(|script| script.is_busy = false);

    scenario.expect_reports(&["shutdown shutdown"]).await;
    assert!(scenario.withdraw().await.is_clean());
}

#[tokio::test]
async fn overloaded_task_stays_and_an_unhealthy_one_stops_even_without_managers() {
    let mut scenario = Scenario::begin("1→a assigned ip=back:10.0.1.2");
    scenario.expect_reports(UP_TO_RUNNING).await;

    for (failure, report) in [
        (Some(CheckFailure::Overloaded), "running overloaded"),
        (None, "running started"),
        (Some(CheckFailure::Unhealthy), "running unhealthy"),
    ] {
        assert!(!scenario.fake.calls().contains(&"stop"));
        scenario.fake.script(|script| script.check_failure = failure);
        scenario.expect_reports(&[report]).await;
    }

    let status = scenario.reports.recv().await.unwrap().status;
    assert_eq!((status.state, status.cause, status.check_failure), (Failed, Some(EndCause::Unhealthy), None));
}

#[tokio::test(start_paused = true)]
async fn unresponsive_task_waits_for_the_verdict_of_managers_for_a_limited_time() {
    for (stored, seconds) in
        [(Some(CheckFailure::Unhealthy), 0), (Some(CheckFailure::Unresponsive), 300), (None, 0)]
    {
        let mut scenario = Scenario::begin("1→a assigned");
        scenario.expect_reports(UP_TO_RUNNING).await;
        scenario.fake.script(|script| script.check_failure = Some(CheckFailure::Unresponsive));
        scenario.expect_reports(&["running unresponsive"]).await;
        let start = Instant::now();

        let assignments = scenario.assignments.as_ref().unwrap();
        assignments.send_modify(|it| Arc::make_mut(&mut it.task).status.check_failure = stored);

        let status = scenario.reports.recv().await.unwrap().status;
        assert_eq!(
            (status.check_failure, start.elapsed().as_secs()),
            (Some(CheckFailure::Unhealthy), seconds)
        );
    }
}

#[tokio::test]
async fn unresponsive_node_does_not_block_a_stop_forever() {
    let mut scenario = stopping_with_endpoint().await;

    scenario.expect_reports(&["shutdown shutdown"]).await;

    assert!(scenario.fake.calls().windows(2).any(|calls| calls == ["drained", "stop"]));
}

#[tokio::test]
async fn exited_container_does_not_wait_for_draining() {
    let mut scenario = stopping_with_endpoint().await;

    scenario.fake.exit(scenario.task, 0, false);

    let report = scenario.next_report().await;
    assert!(
        report == "shutdown shutdown" || report == "complete finished",
        "{report}: it depends on what is seen first"
    );
    assert!(!scenario.fake.calls().contains(&"drained"));
}

#[tokio::test]
async fn task_shut_down_before_start_is_never_started() {
    for desired in ["to-shutdown", "to-remove"] {
        let mut scenario = Scenario::begin(&format!("1→a assigned {desired}"));

        scenario.expect_reports(&["shutdown shutdown"]).await;

        assert_eq!(scenario.fake.calls(), [""; 0]);
        assert!(scenario.withdraw().await.is_clean());
    }
}

#[tokio::test]
async fn prepared_container_is_stopped_without_an_exit_code() {
    let mut scenario = Scenario::begin("1→a assigned to-ready");
    scenario.expect_reports(UP_TO_READY).await;

    scenario.set_desired_state(Shutdown);

    let status = scenario.reports.recv().await.unwrap().status;
    assert_eq!((status.state, status.container.unwrap().exit_code), (Shutdown, 0));
    assert!(scenario.withdraw().await.is_clean());
}

#[tokio::test]
async fn stop_cancels_the_image_pull() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.fake.script(|script| script.prepare_hangs = true);
    scenario.expect_reports(&["accepted accepted", "preparing preparing"]).await;
    scenario.wait_for_call("prepare").await;

    scenario.set_desired_state(Shutdown);

    scenario.expect_reports(&["shutdown shutdown"]).await;
    assert!(scenario.withdraw().await.is_clean());
}

#[tokio::test]
async fn container_created_after_the_stop_request_is_stopped() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.fake.script(|script| script.prepare_hangs = true);
    scenario.expect_reports(&["accepted accepted", "preparing preparing"]).await;
    scenario.wait_for_call("prepare").await;

    scenario.set_desired_state(Shutdown);
    tokio::task::yield_now().await;
    scenario.fake.script(|script| script.prepare_hangs = false);

    scenario.expect_reports(&["shutdown shutdown"]).await;
    assert!(!matches!(
        scenario.fake.phase(scenario.task),
        Some(ContainerPhase::Created | ContainerPhase::Running(_))
    ));
    assert!(scenario.withdraw().await.is_clean());
}

#[tokio::test]
async fn unassigned_task_is_stopped_before_it_is_removed() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.expect_reports(UP_TO_RUNNING).await;

    let fake = scenario.withdraw().await;

    let calls = fake.calls();
    let position = |name| calls.iter().position(|call| *call == name).unwrap();
    assert!(position("stop") < position("remove"), "{calls:?}");
    assert!(fake.is_clean());
}

#[tokio::test]
async fn busy_container_is_removed_later() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.expect_reports(UP_TO_RUNNING).await;
    scenario.fake.script(|script| script.removes_fail = 2);

    assert!(scenario.withdraw().await.is_clean());
}

#[tokio::test]
async fn container_that_cannot_be_monitored_is_stopped_and_fails() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.expect_reports(UP_TO_RUNNING).await;

    scenario.fake.script(|script| script.wait_fails = Some("the shim is gone".into()));

    scenario.expect_reports(&["failed started: the shim is gone"]).await;
    assert!(!matches!(scenario.fake.phase(scenario.task), Some(ContainerPhase::Running(_))));
}

#[tokio::test]
async fn task_is_running_once_it_is_healthy() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.fake.script(|script| script.is_starting = true);
    scenario.expect_reports(&UP_TO_RUNNING[..UP_TO_RUNNING.len() - 1]).await;

    scenario.fake.script(|script| script.is_starting = false);

    scenario.expect_reports(&UP_TO_RUNNING[UP_TO_RUNNING.len() - 1..]).await;
}

#[tokio::test]
async fn unhealthy_task_fails_without_reaching_running() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.fake.script(|script| script.is_starting = true);
    scenario.expect_reports(&UP_TO_RUNNING[..UP_TO_RUNNING.len() - 1]).await;

    scenario.fake.script(|script| script.health_error = Some("unhealthy container".into()));

    scenario.expect_reports(&["failed starting: unhealthy container"]).await;
    assert!(!matches!(scenario.fake.phase(scenario.task), Some(ContainerPhase::Running(_))));
}

#[tokio::test]
async fn task_that_exits_before_it_is_healthy_is_never_running() {
    for (code, expected) in [(0, "complete finished"), (3, "failed started: task: non-zero exit (3)")] {
        let mut scenario = Scenario::begin("1→a assigned");
        scenario.fake.script(|script| script.is_starting = true);
        scenario.expect_reports(&UP_TO_RUNNING[..UP_TO_RUNNING.len() - 1]).await;

        scenario.fake.exit(scenario.task, code, false);

        scenario.expect_reports(&[expected]).await;
    }
}

#[tokio::test]
async fn task_can_be_stopped_before_it_is_healthy() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.fake.script(|script| script.is_starting = true);
    scenario.expect_reports(&UP_TO_RUNNING[..UP_TO_RUNNING.len() - 1]).await;

    scenario.set_desired_state(Shutdown);

    scenario.expect_reports(&["shutdown shutdown"]).await;
}

#[tokio::test]
async fn failed_stop_is_reported() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.expect_reports(UP_TO_RUNNING).await;
    scenario.fake.script(|script| script.stop_fails = Some("it does not die".into()));

    scenario.set_desired_state(Shutdown);

    scenario.expect_reports(&["failed shutdown: it does not die"]).await;
}

#[tokio::test]
async fn long_errors_are_truncated() {
    let mut scenario = Scenario::begin("1→a assigned");
    scenario.fake.script(|script| script.prepare_fails = Some("ß".repeat(5000)));
    scenario.expect_reports(&["accepted accepted", "preparing preparing"]).await;

    let report = scenario.reports.recv().await.unwrap();

    assert_eq!(report.status.err.chars().count(), ERR_CHARS_MAX);
}

/// An event of a task, in any order.
#[derive(Debug, Clone, Copy)]
enum RandomEvent {
    SetDesired(TaskState),
    Exit(i32),
    PrepareHangs(bool),
    PrepareFails(bool),
    StartFails(bool),
    StopHangs(bool),
    WaitFails(bool),
    Yield,
}

fn any_event() -> impl Strategy<Value = RandomEvent> {
    prop_oneof![
        prop::sample::select(vec![Ready, Running, Complete, Shutdown, Remove])
            .prop_map(RandomEvent::SetDesired),
        (0..3i32).prop_map(RandomEvent::Exit),
        any::<bool>().prop_map(RandomEvent::PrepareHangs),
        any::<bool>().prop_map(RandomEvent::PrepareFails),
        any::<bool>().prop_map(RandomEvent::StartFails),
        any::<bool>().prop_map(RandomEvent::StopHangs),
        any::<bool>().prop_map(RandomEvent::WaitFails),
        Just(RandomEvent::Yield),
        Just(RandomEvent::Yield),
    ]
}

async fn run_events(events: &[RandomEvent]) {
    let mut scenario = Scenario::begin("1→a assigned to-ready");
    let text = |fails: bool| fails.then(|| "it fails".to_owned());
    for event in events {
        match *event {
            RandomEvent::SetDesired(desired) => scenario.set_desired_state(desired),
            RandomEvent::Exit(code) => scenario.fake.exit(scenario.task, code, false),
            RandomEvent::PrepareHangs(hangs) => scenario.fake.script(|script| script.prepare_hangs = hangs),
            RandomEvent::PrepareFails(fails) => {
                scenario.fake.script(|script| script.prepare_fails = text(fails))
            }
            RandomEvent::StartFails(fails) => scenario.fake.script(|script| script.start_fails = text(fails)),
            RandomEvent::StopHangs(hangs) => scenario.fake.script(|script| script.stop_hangs = hangs),
            RandomEvent::WaitFails(fails) => scenario.fake.script(|script| script.wait_fails = text(fails)),
            RandomEvent::Yield => {
                for _ in 0..8 {
                    tokio::task::yield_now().await;
                }
            }
        }
        tokio::task::yield_now().await;
    }
    scenario.fake.script(|script| {
        script.prepare_hangs = false;
        script.stop_hangs = false;
    });
    let mut states = Vec::new();
    let mut reports = std::mem::replace(&mut scenario.reports, mpsc::unbounded_channel().1);
    let fake = scenario.withdraw().await;
    while let Some(report) = reports.recv().await {
        states.push(report.status.state);
    }
    assert!(states.is_sorted(), "states only grow: {states:?}");
    assert!(states.iter().filter(|state| state.is_terminal()).count() <= 1, "it ends once: {states:?}");
    assert!(fake.is_clean(), "nothing stays behind");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn task_state_is_monotonic_and_nothing_leaks_for_any_event_sequence(
        happenings in prop::collection::vec(any_event(), 0..16),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(run_events(&happenings));
    }
}
