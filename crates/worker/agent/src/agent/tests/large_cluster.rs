//! The agent in a cluster with a queueing delay.

use tokio::time::Instant;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn nodes(count: u16) -> Vec<AssignmentItem> {
    (1..=count).map(|number| node(NodeId::from_bits(number.into()))).collect()
}

/// Runs an agent with a task among 5,000 nodes, and returns the longest pause between its attempts to open a session.
async fn longest_pause(assigned: &TaskAssignment) -> Duration {
    const MANAGERS: usize = 20;
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    agent.on_assignment(assignment(0, [nodes(5000), items_of(assigned)].concat(), vec![]));
    // An address without a port fails before any I/O, and the first attempt with each manager has no backoff.
    let managers = (0..MANAGERS).map(|number| format!("manager-{number}")).collect();
    let connection = Connection {
        peer_port: 0,
        tls: worker_tls(),
        address: String::new(),
        managers,
        last_manager: watch::Sender::default(),
    };
    let mut errors = agent.connection_error();
    let (stop, stopped) = watch::channel(false);
    let running = tokio::spawn(agent.run(connection, stopped));

    let mut longest = Duration::ZERO;
    // Each failure is published, with an empty text until all managers have failed.
    while errors.borrow_and_update().is_empty() {
        let start = Instant::now();
        errors.changed().await.unwrap();
        longest = longest.max(start.elapsed());
    }
    stop.send_replace(true);
    running.await.unwrap();
    longest
}

#[tokio::test]
async fn queueing_delay_follows_the_nodes_in_the_assignments() {
    let (dir, fake) = (tempfile::tempdir().unwrap(), Arc::new(FakeRuntime::default()));
    let mut agent = open(&dir, &fake).await;
    let removed = nodes(400).iter().map(AssignmentItem::key).collect();
    let messages =
        [assignment(0, nodes(1800), vec![]), assignment(1, vec![], removed), assignment(0, nodes(3), vec![])];

    let delays = messages.map(|message| {
        agent.on_assignment(message);
        agent.latency.queueing_delay()
    });

    assert_eq!(delays, [SECOND * 2, SECOND, Duration::ZERO]);
}

#[tokio::test(start_paused = true)]
async fn attempts_are_spread_over_the_queueing_delay() {
    let pause = longest_pause(&fake::assignment("1→a assigned")).await;

    // The probability that all 19 random pauses are shorter is 1e-19.
    assert!(pause > SECOND && pause <= SECOND * 10, "{pause:?}");
}

#[tokio::test(start_paused = true)]
async fn node_with_a_fenced_task_waits_for_at_most_one_second_of_the_queueing_delay() {
    let mut fenced = fake::assignment("1→a assigned");
    Arc::make_mut(&mut fenced.spec).service_labels.insert("drover.fencing.timeout".into(), "1h".into());

    let pause = longest_pause(&fenced).await;

    assert!(pause <= SECOND, "{pause:?}");
}
