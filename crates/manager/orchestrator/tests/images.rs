//! Updates that wait for their images.

use model::{EndCause, KeeperState, KeptImage, Platform, Service, SpecVersion, UpdateState};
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

/// Plans with the states of the keepers a, b and c, given by their initials; `X` holds an image of another platform.
/// Returns the state of the update, and the number of stopped tasks.
fn plan(cluster: &mut TestCluster, states: &str) -> (UpdateState, usize) {
    let service = web(cluster);
    let name = &service.spec.task.container.image;
    let stored = cluster.view.kept_image(name).map(|image| KeptImage::clone(image));
    let mut image = stored.or(KeptImage::new(name, service.id)).expect("the name is valid");
    for (node, state) in ["a", "b", "c"].into_iter().zip(states.chars()) {
        image.foreign_holders.extend((state == 'X').then(|| testkit::notation::node(node).id));
        let state = match state {
            'W' => KeeperState::Wanted,
            'H' | 'X' => KeeperState::Held,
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
        ("", "new", "", UpdateState::Updating, 0),
        ("", "sha256:0123", "FF", UpdateState::Paused, 0),
        ("", "0123456789ab", "HF", UpdateState::Paused, 0),
        ("", "0123456789ab", "HW", UpdateState::Updating, 0),
        ("", "0123456789ab", "HH", UpdateState::Updating, 1),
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
            &mut store::Env { silent_since: &silent_since, ..store::Env::new(env.now, env.next_id) },
        );
    });

    assert!(cluster.view.tasks().all(|task| !task.desired_state.is_stop()));
    assert_eq!(plan(&mut cluster, "WH"), (UpdateState::Updating, 1));
}

#[test]
fn image_of_another_platform_fails_the_update_even_if_its_builder_holds_it() {
    for (words, states, state) in [
        ("", "", UpdateState::Paused),
        ("global", "H", UpdateState::Paused),
        ("on-failure=rollback", "H", UpdateState::RollbackStarted),
    ] {
        let mut cluster = updating(words, "new");
        let mut service = web(&cluster);
        let platform = Platform { os: "linux".into(), architecture: "s390x".into() };
        service.spec.task.placement.get_or_insert_default().platforms = vec![platform];
        cluster.edit(|draft| draft.put(service));

        assert_eq!(plan(&mut cluster, states), (state, 0), "{words}");
    }
}

#[test]
fn new_constraints_of_a_global_service_wait_for_the_image() {
    for (states, stopped) in [("WW", 0), ("FF", 0), ("HH", 2)] {
        let mut cluster = updating("global", "new");
        let mut service = web(&cluster);
        service.spec.task.placement.get_or_insert_default().constraints = vec!["node.hostname==b".into()];
        cluster.edit(|draft| draft.put(service));

        assert_eq!(plan(&mut cluster, states).1, stopped, "{states}");
    }
}

#[test]
fn task_restarts_with_its_version_while_the_image_is_missing() {
    for (service, states) in [
        ("global v2 previous=v1 status=paused : 0→a failed v1", "FF"),
        ("global v2 previous=v1 status=updating/10s : 0→a failed v1, 0→b running v1", "WW"),
        ("x2 v2 previous=v1 status=updating/10s : 1→a failed v1, 2→b running v1", "WW"),
    ] {
        let mut cluster = TestCluster::parse(&format!("node a | node b pause | web {service}"));
        let before = cluster.view.tasks().count();

        plan(&mut cluster, states);

        let versions: Vec<_> = cluster.view.tasks().map(|task| task.spec_version).collect();
        assert_eq!(versions, vec![SpecVersion(1); before + 1], "{service}");
    }
}

#[test]
fn update_needs_its_image_for_each_architecture_that_runs_the_service() {
    for (states, state, stopped) in [
        ("HWW", UpdateState::Updating, 0),
        ("HFF", UpdateState::Paused, 0),
        ("HXX", UpdateState::Paused, 0),
        ("WHH", UpdateState::Updating, 0),
        ("FHW", UpdateState::Updating, 1),
        ("XHW", UpdateState::Updating, 1),
    ] {
        let mut cluster =
            TestCluster::parse("node a arch=aarch64 | node b | node c | web v2 previous=v1 : 1→b running v1");

        assert_eq!(plan(&mut cluster, states), (state, stopped), "{states}");
    }
}

#[test]
fn last_task_restarts_with_its_version_while_the_update_waits() {
    for status in ["", "status=updating/10s"] {
        let mut cluster =
            TestCluster::parse(&format!("node a | node b | web v2 previous=v1 {status} : 1→a failed v1"));
        let mut service = web(&cluster);
        service.spec.task.container.image = "new".into();
        cluster.edit(|draft| draft.put(service));

        assert_eq!(plan(&mut cluster, "WW").0, UpdateState::Updating);
        assert_eq!(plan(&mut cluster, "FF").0, UpdateState::Paused);

        let versions: Vec<_> = cluster.view.tasks().map(|task| task.spec_version).collect();
        assert_eq!(versions, [SpecVersion(1); 2], "{status}");
    }
}
