//! Problems and warnings about the copies of images.

use diagnosis::{last_copy_warning, missing_copies};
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
fn missing_copy_is_a_problem_with_its_reason() {
    for (text, states, expected) in [
        (IDLE, "HH", ""),
        ("node a | node b | node c arch=aarch64 | web x0", "HHH", ""),
        ("node a | node b | node c arch=aarch64 | web x0", "HHF", "for arm64 cannot be pulled"),
        ("node a | node b | node c arch=aarch64 | web x0", "HFH", "for amd64, since the second copy"),
        (IDLE, "HW", "has not finished"),
        ("node a | node b down | web x0", "H", "the other nodes are down"),
        ("node a down | node b drain | web x0", "H", "is lost; it was last on a"),
        (IDLE, "FWH", ""),
        ("node a | web x0", "H", ""),
        (IDLE, "HF", "image-single-copy: only a keeps"),
        (IDLE, "FFH", "is lost; it was last on c"),
        (IDLE, "FF", "image-unavailable"),
        ("node a | web : 1→a rejected cause=image-unavailable", "F", "image-unavailable"),
    ] {
        let mut found = diagnosis::problems(&cluster(text, states), &Reports::new(), NOW);
        found.retain(|it| !it.problem.is(problem::Kind::NodeDown) && !it.problem.is_advisory());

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

#[test]
fn lost_image_of_a_good_revision_is_a_problem() {
    let mut view = parse(IDLE);
    let service = view.service_by_name("web").unwrap();
    let mut revision = model::Revision {
        id: model::RevisionId { service: service.id, number: 1 },
        meta: model::Meta::default(),
        stack_number: 0,
        at: NOW,
        user: String::new(),
        deployment: String::new(),
        action: model::RevisionAction::Create,
        restored_stack_number: None,
        state: model::RevisionState::Succeeded,
        spec: model::ServiceSpec::clone(&service.spec),
        registry_auth: None,
        served_ports: Default::default(),
    };
    revision.spec.task.container.image = "old:1".into();
    let image = KeptImage { last_holders: vec!["c".into()], ..KeptImage::new("old:1", service.id).unwrap() };
    view.apply_unchecked(&Change::Put(revision.into()));
    view.apply_unchecked(&Change::Put(image.into()));

    let found = diagnosis::problems(&view, &Reports::new(), NOW);

    assert_eq!(found[0].problem.cause, "its earlier image old:1 is lost; it was last on c");
}

#[test]
fn update_that_has_paused_for_its_image_says_how_to_continue() {
    for (states, cause) in
        [("FF", "denied"), ("HH", "is available now"), ("WW", "is paused: node a cannot get image")]
    {
        let mut view = cluster("node a | node b | web v2 previous=v1 status=paused : 1→a running v1", states);
        let mut service = model::Service::clone(view.service_by_name("web").unwrap());
        testkit::notation::previous_spec_mut(&mut service).task.container.image = "old".into();
        service.update_status.as_mut().unwrap().image_error = Some("node a cannot get image".into());
        view.apply_unchecked(&Change::Put(service.into()));

        let found = diagnosis::problems(&view, &Reports::new(), NOW);

        let problem = &found.iter().find(|it| it.problem.kind == "update-paused").unwrap().problem;
        assert!(problem.cause.ends_with(cause), "{}", problem.cause);
        assert!(problem.remedy.text.contains("`service update` continues"), "{states}");
    }
}
