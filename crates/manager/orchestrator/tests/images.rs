//! Updates that wait for their images.

use model::{EndCause, KeeperState, KeptImage, Service, UpdateState};
use testkit::TestCluster;

/// Returns a cluster whose two tasks have the image `img`, and are to get this one.
fn updating(words: &str, image: &str) -> TestCluster {
    let (first, second) = if words.contains("global") { (0, 0) } else { (1, 2) };
    let mut cluster = TestCluster::parse(&format!(
        "node a | node b | node c down | web x2 v2 previous=v1 {words} : {first}→a running v1, {second}→b running v1"
    ));
    let mut service = web(&cluster);
    service.spec.task.container.image = image.into();
    cluster.edit(|draft| draft.put(service));
    cluster
}

fn web(cluster: &TestCluster) -> Service {
    Service::clone(cluster.view.service_by_name("web").expect("the service exists"))
}

/// Plans with the states of the keepers a, b and c, given by their initials. Returns the state of the update, and the
/// number of stopped tasks.
fn plan(cluster: &mut TestCluster, states: &str) -> (UpdateState, usize) {
    let service = web(cluster);
    let name = &service.spec.task.container.image;
    let stored = cluster.view.kept_image(name).map(|image| KeptImage::clone(image));
    let mut image = stored.or(KeptImage::new(name, service.id)).expect("the name is valid");
    for (node, state) in ["a", "b", "c"].into_iter().zip(states.chars()) {
        let state = match state {
            'W' => KeeperState::Wanted,
            'H' => KeeperState::Held,
            _ => KeeperState::Failed { message: "denied".into(), cause: EndCause::CredentialsRefused },
        };
        image.keepers.insert(testkit::notation::node(node).id, state);
    }
    cluster.edit(|draft| draft.put(image));
    cluster.run_stage(orchestrator::plan);
    let stopped = cluster.view.tasks().filter(|task| task.desired_state.is_stop()).count();
    (web(cluster).update_status.expect("the update has started").state, stopped)
}

#[test]
fn update_stops_no_task_before_a_keeper_holds_its_image() {
    for (words, image, states, state, stopped) in [
        ("", "new", "WW", UpdateState::Updating, 0),
        ("", "new", "FW", UpdateState::Updating, 0),
        ("", "new", "WWH", UpdateState::Updating, 0),
        ("", "new", "FH", UpdateState::Updating, 1),
        ("", "new", "", UpdateState::Updating, 1),
        ("", "img:latest", "FF", UpdateState::Paused, 0),
        ("", "img:latest", "WW", UpdateState::Updating, 0),
        ("", "img:latest", "WH", UpdateState::Updating, 1),
        ("global", "new", "WW", UpdateState::Updating, 0),
        ("global", "new", "HW", UpdateState::Updating, 1),
        ("status=rollback_started/10s", "new", "WW", UpdateState::RollbackStarted, 0),
    ] {
        assert_eq!(plan(&mut updating(words, image), states), (state, stopped), "{words} {image} {states}");
    }
}

#[test]
fn update_without_its_image_ends_by_its_failure_action_with_all_old_tasks() {
    for (words, state) in [
        ("", UpdateState::Paused),
        ("global", UpdateState::Paused),
        ("ratio=0.5", UpdateState::Paused),
        ("on-failure=rollback", UpdateState::RollbackStarted),
        ("status=rollback_started/10s", UpdateState::RollbackPaused),
        ("on-failure=continue", UpdateState::Completed),
        ("ratio=1", UpdateState::Completed),
    ] {
        let mut cluster = updating(words, "new");

        assert_eq!(plan(&mut cluster, "FFW"), (state, 0), "{words}");
        let message = web(&cluster).update_status.unwrap().message;
        assert!(message.ends_with("cannot get image new: denied"), "{message}");
    }
}

#[test]
fn update_that_has_completed_without_its_image_keeps_its_parallelism() {
    let mut cluster = updating("on-failure=continue parallel=1", "new");
    plan(&mut cluster, "FF");

    assert_eq!(plan(&mut cluster, "HF"), (UpdateState::Updating, 1));
}

#[test]
fn rollback_for_a_lost_image_lasts_a_second_and_names_the_last_holders() {
    let name = format!("new@sha256:{}", "1".repeat(64));
    let mut cluster = updating("on-failure=rollback", &name);
    let image =
        KeptImage { last_holders: vec!["c".into()], ..KeptImage::new(&name, web(&cluster).id).unwrap() };
    cluster.edit(|draft| draft.put(image));
    assert_eq!(plan(&mut cluster, "FFH"), (UpdateState::RollbackStarted, 0));

    cluster.advance_clock(std::time::Duration::from_secs(1));
    cluster.run_stage(orchestrator::plan);

    let status = web(&cluster).update_status.unwrap();
    assert_eq!(status.state, UpdateState::RollbackCompleted);
    assert!(status.message.ends_with("denied; it was last on c"), "{}", status.message);
}

#[test]
fn update_does_not_rely_on_silent_holders() {
    let mut cluster = updating("", "new");
    let mut image = KeptImage::new("new", web(&cluster).id).unwrap();
    image.keepers.insert(testkit::notation::node("b").id, KeeperState::Held);
    cluster.edit(|draft| draft.put(image));

    cluster.run_stage(|draft, touched, env| {
        let silent_since = |_| Some(testkit::notation::NOW);
        orchestrator::plan(
            draft,
            touched,
            &mut store::Env { now: env.now, next_id: env.next_id, silent_since: &silent_since },
        );
    });

    assert!(cluster.view.tasks().all(|task| !task.desired_state.is_stop()));
    assert_eq!(plan(&mut cluster, "WH"), (UpdateState::Updating, 1));
}
