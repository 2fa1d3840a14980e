//! `volume move`, with interruptions and concurrent changes after each call to a node.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use control::{ClientState, Error, MoveRequest, OperationClient};
use model::CutoverStep;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::volume_nodes::{NAME, Nodes, id};

const CLIENT: OperationClient<'_> = OperationClient { progress: &|_| {}, state: &|| ClientState::Waiting };

/// Nodes with a running controller.
async fn start(words: &str) -> (Arc<Nodes>, JoinHandle<()>) {
    let nodes = Arc::new(Nodes::new(words).await);
    (nodes.clone(), start_controller(&nodes))
}

fn start_controller(nodes: &Arc<Nodes>) -> JoinHandle<()> {
    tokio::spawn(nodes.cluster.control.clone().run_operation_controller(nodes.clone(), nodes.clone()))
}

/// Returns a cluster in which `db.1` is bound to the copy on node `a`.
async fn bound() -> (Arc<Nodes>, JoinHandle<()>) {
    let (nodes, controller) = start("node a volume=data | node b | node c").await;
    nodes.place(1, "a").await;
    (nodes, controller)
}

fn request(from: &str, to: &str) -> MoveRequest {
    MoveRequest { name: NAME.into(), node: to.into(), from: from.into() }
}

async fn move_from(nodes: &Nodes, from: &str, to: &str) -> Result<(), Error> {
    nodes.cluster.control.move_volume(&request(from, to), CLIENT).await.map(drop)
}

async fn move_to(nodes: &Nodes, to: &str) -> Result<(), Error> {
    move_from(nodes, "", to).await
}

/// Returns the calls of a move that nothing disturbs.
async fn calls() -> Vec<&'static str> {
    let (nodes, _) = bound().await;
    move_to(&nodes, "b").await.unwrap();
    nodes.calls.lock().unwrap().clone()
}

async fn number_of(call: &str) -> usize {
    calls().await.iter().position(|other| *other == call).unwrap()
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

/// Lets a move to node `b` fail at a call, without a way to clean up.
async fn fail(nodes: &Nodes, call: usize) {
    *nodes.fails_from.lock().unwrap() = Some(call);
    move_to(nodes, "b").await.unwrap_err();
    *nodes.fails_from.lock().unwrap() = None;
}

#[tokio::test]
async fn move_needs_the_image_and_falls_back_only_before_it_has_copied() {
    for (target, rounds, fallbacks, expected) in [
        ("b", 0, &[][..], "a=a db.1"),
        ("b", 0, &["c".to_owned()], "c=a db.1"),
        ("b", 2, &["c".to_owned()], "a=a db.1"),
        ("small", 0, &["b".to_owned(), "c".to_owned()], "c=a db.1"),
    ] {
        let (nodes, _) = start("node a volume=data | node b | node c | node small").await;
        nodes.place(1, "a").await;
        *nodes.lacks_image.lock().unwrap() = Some((id("b"), rounds));

        let moved =
            nodes.cluster.control.move_volume_with_fallbacks(&request("a", target), fallbacks, CLIENT).await;

        assert_eq!(nodes.describe(), expected, "{target} {rounds} {fallbacks:?}");
        assert_eq!(moved.is_ok(), expected.starts_with('c'));
        assert_eq!(nodes.calls.lock().unwrap().contains(&"export"), moved.is_ok());
    }
}

#[tokio::test]
async fn next_controller_finishes_a_move_from_any_step() {
    let mut moves = tokio::task::JoinSet::new();
    for call in 0..calls().await.len() {
        moves.spawn(async move {
            let (nodes, controller) = bound().await;
            let replace_controller = async {
                controller.abort();
                assert!(controller.await.unwrap_err().is_cancelled());
                assert_eq!(nodes.describe().matches("=a db.1").count(), 1, "call {call}");
                start_controller(&nodes);
            };

            move_during(&nodes, call, replace_controller).await.unwrap();

            assert_eq!(nodes.describe(), "b=a db.1", "call {call}");
            assert!(nodes.binding().unwrap().obsolete.is_empty(), "call {call}");
        });
    }
    moves.join_all().await;
}

#[tokio::test]
async fn failed_move_leaves_a_bound_copy_and_is_finished_by_its_repetition() {
    for (call, from) in (0..calls().await.len()).zip(["", "a"].into_iter().cycle()) {
        let (nodes, _) = bound().await;

        fail(&nodes, call).await;
        let failed = nodes.describe();
        move_from(&nodes, from, "b").await.unwrap();

        assert_eq!(failed.matches("=a db.1").count(), 1, "call {call}: {failed}");
        assert_eq!(nodes.describe(), "b=a db.1", "call {call}");
        assert!(nodes.binding().unwrap().obsolete.is_empty(), "call {call}");
    }
}

#[tokio::test]
async fn repetition_copies_what_was_written_since_the_failure() {
    let (nodes, _) = bound().await;
    fail(&nodes, number_of("import").await).await;
    nodes.write("a", "newer");

    move_to(&nodes, "b").await.unwrap();

    assert_eq!(nodes.describe(), "b=newer db.1");
}

#[tokio::test]
async fn leftover_is_kept_if_the_bound_copy_is_lost() {
    for (call, lost, expected) in [("import", "a", "b=a"), ("before remove", "b", "a=a")] {
        let (nodes, _) = bound().await;
        fail(&nodes, number_of(call).await).await;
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
        let (nodes, _) = bound().await;
        fail(&nodes, number_of(call).await).await;
        nodes.replace(node, "other").await;

        let result = move_to(&nodes, "b").await;

        assert_eq!((result.is_ok(), nodes.describe().as_str()), (node == "a", expected));
    }
}

#[tokio::test]
async fn second_move_waits_for_the_first() {
    let (nodes, _) = bound().await;
    *nodes.pause_at.lock().unwrap() = Some(number_of("export").await);
    let resume = |step: CutoverStep| {
        if step.action.starts_with("waiting") {
            nodes.resume.notify_one();
        }
    };
    let second = async {
        nodes.paused.notified().await;
        let client = OperationClient { progress: &resume, ..CLIENT };
        nodes.cluster.control.move_volume(&request("", "c"), client).await.map(drop)
    };

    let results = tokio::join!(move_to(&nodes, "b"), second);

    assert_eq!((results, nodes.describe().as_str()), ((Ok(()), Ok(())), "c=a db.1"));
}

#[tokio::test]
async fn cancelled_operation_is_undone_unless_it_is_committed() {
    for (call, expected) in [("import", "a=a db.1"), ("before remove", "b=a db.1")] {
        let (nodes, _) = bound().await;
        let call = number_of(call).await;
        *nodes.pause_at.lock().unwrap() = Some(call);
        let state = || {
            if nodes.calls.lock().unwrap().len() > call {
                ClientState::Cancelled
            } else {
                ClientState::Waiting
            }
        };
        let (request, client) = (request("", "b"), OperationClient { state: &state, ..CLIENT });
        let resume = async {
            let mut views = nodes.cluster.control.proposer().views();
            let is_committed = |it: &Arc<model::VolumeOperation>| it.is_cancelled && !it.is_reversible();
            views.wait_for(|view| view.volume_operations().any(is_committed)).await.map(drop).unwrap();
            nodes.resume.notify_one();
            std::future::pending().await
        };

        let result = tokio::select! {
            result = nodes.cluster.control.move_volume(&request, client) => result,
            never = resume => never,
        };

        assert_eq!((result.is_ok(), nodes.describe().as_str()), (expected == "b=a db.1", expected));
        assert!(nodes.binding().unwrap().cutover.is_none());
    }
}

#[tokio::test]
async fn data_written_by_a_container_to_the_original_is_never_removed() {
    for (call, expected) in [("export", "a=newer db.1"), ("before remove", "a=newer | b=a db.1")] {
        let (nodes, _) = bound().await;

        let write = async { nodes.write("a", "newer") };
        let error = move_during(&nodes, number_of(call).await, write).await.unwrap_err();

        assert_eq!(nodes.describe(), expected, "{error}");
        assert!(nodes.binding().unwrap().obsolete.is_empty(), "a repetition would remove it");
    }
}

#[tokio::test]
async fn unbound_volume_has_a_binding_only_while_it_is_moved() {
    let (nodes, _) = start("node a volume=data | node b").await;

    let is_bound = async { assert!(nodes.binding().unwrap().copies.contains_key(&id("a"))) };
    move_during(&nodes, number_of("export").await, is_bound).await.unwrap();

    assert_eq!((nodes.describe().as_str(), nodes.binding()), ("b=a", None));
}

#[tokio::test]
async fn source_is_the_bound_copy_and_otherwise_has_to_be_chosen() {
    let (nodes, _) = start("node a volume=data | node b volume=data | node c | node d").await;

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
    let (nodes, _) = start("node a volume=data | node b volume=data").await;
    nodes.place(1, "a").await;
    nodes.place(2, "b").await;

    let refused = move_from(&nodes, "a", "b").await.unwrap_err();

    assert!(refused.message.ends_with("on node b (db.2): choose another node"), "{refused}");
}

#[tokio::test]
async fn original_with_a_reader_stays_recorded_and_is_removed_afterwards() {
    let (nodes, _) = bound().await;
    *nodes.read_until.lock().unwrap() = Some(Instant::now() + Duration::from_secs(3600));
    let end_reader = async {
        assert!(nodes.binding().unwrap().obsolete.contains_key(&id("a")));
        *nodes.read_until.lock().unwrap() = None;
    };

    move_during(&nodes, number_of("before remove").await + 1, end_reader).await.unwrap();

    assert_eq!(nodes.describe(), "b=a db.1");
}

#[tokio::test]
async fn command_gets_the_steps_from_the_log() {
    let ((nodes, _), actions) = (bound().await, Mutex::new(Vec::<String>::new()));
    *nodes.pause_at.lock().unwrap() = Some(number_of("precopy").await);
    let report = |step: CutoverStep| {
        actions.lock().unwrap().push(step.action);
        nodes.resume.notify_one();
    };

    let client = OperationClient { progress: &report, ..CLIENT };
    nodes.cluster.control.move_volume(&request("", "b"), client).await.unwrap();

    let actions = actions.lock().unwrap();
    assert_eq!([&actions[0], actions.last().unwrap()], ["copying", "removing the original"]);
}
