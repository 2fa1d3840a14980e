//! Problems and warnings about the copies of images.

use diagnosis::explanation::{last_copy_warning, missing_copies};
use model::{EndCause, KeeperState, KeptImage};
use problem::node_report::Reports;
use store::{Change, View};
use testkit::notation::{NOW, parse};

const IDLE: &str = "node a | node b | node c down | web x0";

/// Returns a cluster with the states of the keepers a, b and c, given by their initials.
fn cluster(text: &str, states: &str) -> View {
    let mut view = parse(text);
    let service = view.service_by_name("web").expect("the service exists");
    let mut image =
        KeptImage::new(&service.spec.task.container.image, service.id).expect("the name is valid");
    for (node, state) in ["a", "b", "c"].into_iter().zip(states.chars()) {
        let state = match state {
            'W' => KeeperState::Wanted,
            'H' => KeeperState::Held,
            _ => KeeperState::Failed { message: "denied".into(), cause: EndCause::CredentialsRefused },
        };
        image.keepers.insert(testkit::notation::node(node).id, state);
    }
    image.last_holders = image.holders().filter_map(|id| Some(view.node(id)?.name())).collect();
    view.apply_unchecked(&Change::Put(image.into()));
    view
}

#[test]
fn missing_copy_is_a_problem_only_after_a_failure() {
    for (text, states, expected) in [
        (IDLE, "HH", ""),
        (IDLE, "HW", ""),
        (IDLE, "FWH", ""),
        ("node a | web x0", "H", ""),
        (IDLE, "HF", "image-single-copy: only a keeps"),
        (IDLE, "FFH", "is lost; it was last on c"),
        (IDLE, "FF", "image-unavailable"),
        ("node a | web : 1→a rejected cause=image-unavailable", "F", "image-unavailable"),
    ] {
        let found = diagnosis::service_problems::problems(&cluster(text, states), &Reports::new(), NOW);

        let lines: Vec<_> =
            found.iter().map(|it| format!("{}: {}", it.problem.kind, it.problem.cause)).collect();
        assert_eq!(lines.len(), usize::from(!expected.is_empty()), "{states}: {lines:?}");
        assert!(lines.concat().contains(expected), "{states}: {lines:?}");
    }
}

#[test]
fn copy_is_in_progress_only_while_a_live_keeper_has_not_reported() {
    for (text, states, expected) in [
        (IDLE, "HH", None),
        ("node a | web x0", "H", None),
        (IDLE, "HW", Some(true)),
        (IDLE, "HFW", Some(false)),
        (IDLE, "", Some(false)),
    ] {
        let view = cluster(text, states);

        let missing = missing_copies(&view, view.service_by_name("web").unwrap());

        assert_eq!(missing.first().map(|copy| copy.in_progress), expected, "{states}");
    }
}

#[test]
fn removal_of_the_only_holder_has_a_warning() {
    let node = testkit::notation::node("a");

    let warns = ["HW", "HH", "WH"].map(|states| last_copy_warning(&cluster(IDLE, states), &node).is_some());

    assert_eq!(warns, [true, false, false]);
}
