//! `volume move`, with interruptions and concurrent changes after each call to a node.

use std::sync::Mutex;
use std::time::Duration;

use control::{CutoverStep, Error, MoveRequest};
use tokio::time::Instant;

use crate::volume_nodes::{NAME, Nodes, id};

/// Returns a cluster in which `db.1` is bound to the copy on node `a`.
async fn bound() -> Nodes {
    let nodes = Nodes::new("node a volume=data | node b | node c").await;
    nodes.place(1, "a").await;
    nodes
}

async fn move_from(nodes: &Nodes, from: &str, to: &str) -> Result<(), Error> {
    let request = MoveRequest { name: NAME.into(), node: to.into(), from: from.into() };
    nodes.cluster.control.move_volume(nodes, &request, &|_| {}).await
}

async fn move_to(nodes: &Nodes, to: &str) -> Result<(), Error> {
    move_from(nodes, "", to).await
}

/// Returns the calls of a move that nothing disturbs.
async fn calls() -> Vec<&'static str> {
    let nodes = bound().await;
    move_to(&nodes, "b").await.unwrap();
    nodes.calls.into_inner().unwrap()
}

async fn number_of(call: &str) -> usize {
    calls().await.iter().position(|other| *other == call).unwrap()
}

/// Starts a move to node `b`, and ends it after a call.
async fn interrupt(nodes: &Nodes, call: usize) {
    *nodes.pause_at.lock().unwrap() = Some(call);
    tokio::select! {
        result = move_to(nodes, "b") => panic!("the move has ended before call {call}: {result:?}"),
        () = nodes.paused.notified() => {}
    }
}

/// Moves the volume to node `b`, and runs `other` after a call.
async fn move_during(nodes: &Nodes, call: usize, other: impl Future<Output = ()>) -> Result<(), Error> {
    *nodes.pause_at.lock().unwrap() = Some(call);
    let other = async {
        nodes.paused.notified().await;
        other.await;
        nodes.resume.notify_one();
    };
    tokio::join!(move_to(nodes, "b"), other).0
}

#[tokio::test]
async fn interrupted_move_leaves_a_bound_copy_and_is_finished_by_its_repetition() {
    for (call, from) in (0..calls().await.len()).zip(["", "a"].into_iter().cycle()) {
        let nodes = bound().await;

        interrupt(&nodes, call).await;
        let interrupted = nodes.describe();
        move_from(&nodes, from, "b").await.unwrap();

        assert_eq!(interrupted.matches("=a db.1").count(), 1, "call {call}: {interrupted}");
        assert_eq!(nodes.describe(), "b=a db.1", "call {call}");
        assert!(nodes.binding().unwrap().obsolete.is_empty(), "call {call}");
    }
}

#[tokio::test]
async fn repetition_copies_what_was_written_since_the_interruption() {
    let nodes = bound().await;
    interrupt(&nodes, number_of("import").await).await;
    nodes.write("a", "newer");

    move_to(&nodes, "b").await.unwrap();

    assert_eq!(nodes.describe(), "b=newer db.1");
}

#[tokio::test]
async fn leftover_is_kept_if_the_bound_copy_is_lost() {
    for (call, lost, expected) in [("import", "a", "b=a"), ("before remove", "b", "a=a")] {
        let nodes = bound().await;
        interrupt(&nodes, number_of(call).await).await;
        nodes.lose(lost).await;

        let error = move_to(&nodes, "b").await.unwrap_err();

        assert!(error.message.contains("`drover volume bind data NODE`"), "{error}");
        assert_eq!(nodes.describe(), expected);
    }
}

#[tokio::test]
async fn same_named_volume_that_replaced_a_leftover_is_kept() {
    for (call, node, expected) in
        [("import", "b", "a=a db.1 | b=other"), ("before remove", "a", "a=other | b=a db.1")]
    {
        let nodes = bound().await;
        interrupt(&nodes, number_of(call).await).await;
        nodes.replace(node, "other").await;

        let result = move_to(&nodes, "b").await;

        assert_eq!((result.is_ok(), nodes.describe().as_str()), (node == "a", expected));
    }
}

#[tokio::test]
async fn two_concurrent_moves_leave_one_bound_copy() {
    for call in 0..calls().await.len() {
        for second in ["b", "c"] {
            let nodes = bound().await;

            let _first = move_during(&nodes, call, async { move_to(&nodes, second).await.unwrap() }).await;
            let copies = nodes.describe();

            assert!(copies.contains(&format!("{second}=a db.1")), "call {call}: {copies}");
        }
    }
}

#[tokio::test]
async fn placement_during_the_copy_cancels_the_move() {
    let nodes = bound().await;

    let error = move_during(&nodes, number_of("export").await, nodes.place(1, "a")).await.unwrap_err();

    assert!(error.message.contains("was used while it was copied, and stays on node a"), "{error}");
    assert_eq!(nodes.describe(), "a=a db.1");
    assert!(nodes.binding().unwrap().obsolete.is_empty());
}

#[tokio::test]
async fn data_written_by_a_container_to_the_original_is_never_removed() {
    for (call, expected) in [("export", "a=newer db.1"), ("before remove", "a=newer | b=a db.1")] {
        let nodes = bound().await;

        let write = async { nodes.write("a", "newer") };
        let error = move_during(&nodes, number_of(call).await, write).await.unwrap_err();

        assert_eq!(nodes.describe(), expected, "{error}");
        assert!(nodes.binding().unwrap().obsolete.is_empty(), "a repetition would remove it");
    }
}

#[tokio::test]
async fn task_without_a_container_prevents_the_move() {
    let nodes = Nodes::new("node a volume=data | node b | db volume=data : 1→a assigned").await;
    nodes.place(1, "a").await;

    let error = move_to(&nodes, "b").await.unwrap_err();

    assert!(error.message.starts_with("volume data is in use on node a by db.1."), "{error}");
}

#[tokio::test]
async fn unbound_volume_has_a_binding_only_while_it_is_moved() {
    let nodes = Nodes::new("node a volume=data | node b").await;

    let is_bound = async { assert!(nodes.binding().unwrap().copies.contains_key(&id("a"))) };
    move_during(&nodes, number_of("export").await, is_bound).await.unwrap();

    assert_eq!((nodes.describe().as_str(), nodes.binding()), ("b=a", None));
}

#[tokio::test]
async fn source_is_the_bound_copy_and_otherwise_has_to_be_chosen() {
    let nodes = Nodes::new("node a volume=data | node b volume=data | node c | node d").await;

    let ambiguous = move_to(&nodes, "c").await.unwrap_err();
    move_from(&nodes, "b", "c").await.unwrap();
    assert_eq!((nodes.describe().as_str(), nodes.binding()), ("a=a | c=b", None));
    nodes.place(1, "a").await;
    let namesake = move_to(&nodes, "c").await.unwrap_err();
    move_to(&nodes, "d").await.unwrap();

    assert!(ambiguous.message.ends_with("choose one of a, b with --from"), "{ambiguous}");
    assert!(namesake.message.starts_with("node c already has a volume data"), "{namesake}");
    assert_eq!(nodes.describe(), "c=b | d=a db.1");
}

#[tokio::test]
async fn bound_copy_of_another_replica_is_not_to_be_removed() {
    let nodes = Nodes::new("node a volume=data | node b volume=data").await;
    nodes.place(1, "a").await;
    nodes.place(2, "b").await;

    let refused = move_from(&nodes, "a", "b").await.unwrap_err();

    assert!(refused.message.ends_with("on node b (db.2): choose another node"), "{refused}");
}

#[tokio::test]
async fn original_with_a_reader_stays_recorded_and_is_removed_afterwards() {
    let nodes = bound().await;
    *nodes.read_until.lock().unwrap() = Some(Instant::now() + Duration::from_secs(3600));
    let end_reader = async {
        assert!(nodes.binding().unwrap().obsolete.contains_key(&id("a")));
        *nodes.read_until.lock().unwrap() = None;
    };

    move_during(&nodes, number_of("before remove").await + 1, end_reader).await.unwrap();

    assert_eq!(nodes.describe(), "b=a db.1");
}

#[tokio::test]
async fn move_of_a_stopped_volume_reports_its_steps() {
    let (nodes, actions) = (bound().await, Mutex::new(Vec::<String>::new()));
    let request = MoveRequest { name: NAME.into(), node: "b".into(), from: String::new() };
    let report = |step: CutoverStep| actions.lock().unwrap().push(step.action);

    nodes.cluster.control.move_volume(&nodes, &request, &report).await.unwrap();

    assert_eq!(*actions.lock().unwrap(), ["copying", "removing the original"]);
}
