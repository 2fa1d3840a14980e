//! Releases of stacks: their steps, queue and outcomes.

use control::{ErrorKind, ReleaseRequest, RollbackTarget};
use model::ReleaseState::{self, Cancelled, Failed, Queued, Running, Succeeded, Superseded};
use model::{FormatVersion, NetworkSpec, ReleaseFailureAction, ReleaseId, ReleaseStep};
use orchestrator::revision;

use crate::planned_cluster::PlannedCluster;
use crate::support::{Cluster, spec, spec_in_stack};
use crate::users::deployer;

/// Returns a release of services between `|`. `-NAME` removes one, and `MIGRATED` is a dependency on `migrate`.
/// It pauses after a failure.
pub fn request(services: &str) -> ReleaseRequest {
    let services = services.replace("MIGRATED", "after=migrate:service_completed_successfully");
    let steps = services.split(" | ").map(|words| match words.strip_prefix('-') {
        Some(name) => ReleaseStep::remove(name.to_owned()),
        None => ReleaseStep::put(spec_in_stack(words)),
    });
    let request = ReleaseRequest::new(ReleaseId::from_bits(rand::random()), "shop", steps.collect());
    ReleaseRequest { failure_action: Some(ReleaseFailureAction::Pause), ..request }
}

pub fn shop(migrate: &str, web: &str) -> String {
    format!("web MIGRATED image={web} | migrate job image={migrate}")
}

pub async fn deployed(services: &str) -> PlannedCluster {
    let mut cluster = PlannedCluster::with(&[]).await;
    let id = release(&cluster, services).await;
    cluster.run(20).await;
    assert_eq!(states(&cluster, [id]), [Succeeded]);
    cluster
}

pub async fn release(cluster: &PlannedCluster, services: &str) -> ReleaseId {
    cluster.manager.control.create_release(request(services)).await.unwrap().id
}

pub fn states<const N: usize>(cluster: &PlannedCluster, ids: [ReleaseId; N]) -> [ReleaseState; N] {
    ids.map(|id| cluster.manager.view().release(id).unwrap().state)
}

#[tokio::test]
async fn release_is_one_entry_and_its_repetition_writes_nothing() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    let (control, second) = (cluster.manager.control.clone(), request(&shop("v2", "v2")));
    let index = control.view().index();

    let created = control.create_release(second.clone()).await.unwrap();
    let repeated = control.create_release(second).await.unwrap();

    assert_eq!((control.view().index(), created.number, &repeated), (index + 1, Some(2), &created));
    assert!(cluster.manager.service("web").has_pending_update());
    cluster.run(20).await;
    let index = control.view().index();
    let unchanged = control.create_release(request(&shop("v2", "v2"))).await.unwrap();
    assert_eq!((unchanged.state, control.view().index()), (Succeeded, index));
}

#[tokio::test]
async fn release_of_an_unchanged_paused_service_names_the_command_that_retries() {
    let mut cluster = deployed("web image=v1").await;
    for is_repeated in [false, true] {
        let id = release(&cluster, "web image=bad").await;
        cluster.run(20).await;

        let reason = cluster.manager.view().release(id).unwrap().failure.clone().unwrap().reason;
        assert_eq!(reason.contains("service update --force web"), is_repeated, "{reason}");
    }
}

/// Commits a release with the failure action `rollback`.
pub async fn guarded_release(cluster: &PlannedCluster, services: &str) -> ReleaseId {
    let request =
        ReleaseRequest { failure_action: Some(ReleaseFailureAction::Rollback), ..request(services) };
    cluster.manager.control.create_release(request).await.unwrap().id
}

#[tokio::test]
async fn past_crash_of_an_unchanged_service_fails_no_hotfix() {
    let mut cluster = deployed("web image=v1 | worker image=v1").await;
    let second = release(&cluster, "web image=v2 | worker image=v2").await;
    cluster.run(2).await;
    cluster.crash("worker").await;
    cluster.run(20).await;

    let hotfix = guarded_release(&cluster, "web image=v3 | worker image=v2").await;
    cluster.run(20).await;

    assert_eq!(states(&cluster, [second, hotfix]), [Failed, Succeeded]);
    assert_eq!([cluster.running("web"), cluster.running("worker")], ["v3", "v2"]);
}

#[tokio::test]
async fn repeated_deployment_counts_only_its_own_failures() {
    let mut cluster = PlannedCluster::with(&[]).await;
    let first = release(&cluster, "web image=bad").await;
    cluster.run(60).await;

    let second = release(&cluster, "web image=bad").await;
    cluster.run(24).await;
    let meanwhile = states(&cluster, [first, second]);
    cluster.run(40).await;

    assert_eq!((meanwhile, states(&cluster, [second])), ([Failed, Running], [Failed]));
}

#[tokio::test]
async fn paused_update_of_an_unchanged_service_rolls_back_no_hotfix() {
    let mut cluster = deployed("web image=v1 | worker x2 image=v1").await;
    release(&cluster, "web image=v2 | worker x2 image=bad").await;
    cluster.run(20).await;

    let hotfix = guarded_release(&cluster, "web image=v3 | worker x2 image=bad").await;
    cluster.run(40).await;

    assert_eq!((states(&cluster, [hotfix]), cluster.running("web").as_str()), ([Failed], "v3"));
}

#[tokio::test]
async fn automatic_rollback_restores_what_has_served_just_before() {
    let mut cluster = deployed("web image=v1 | worker image=v1").await;
    release(&cluster, "web image=v2 | worker image=late-crash monitor=20s").await;
    cluster.run(30).await;

    guarded_release(&cluster, "web image=bad | worker image=v3").await;
    cluster.run(40).await;

    assert_eq!([cluster.running("web"), cluster.running("worker")], ["v2", "v1"]);
}

#[tokio::test]
async fn release_that_only_scales_ends_when_its_replicas_have_stayed_up() {
    let mut cluster = deployed("web image=v1").await;

    let id = release(&cluster, "web x3 image=v1").await;

    cluster.run(4).await;
    assert_eq!(states(&cluster, [id]), [Running]);
    cluster.run(3).await;
    assert_eq!(states(&cluster, [id]), [Succeeded]);
}

#[tokio::test]
async fn release_does_not_wait_for_workers_that_end_in_turns_to_run_at_once() {
    let mut cluster = PlannedCluster::with(&[]).await;

    let id = release(&cluster, "worker image=once restart=any monitor=2s").await;
    cluster.run(1).await;
    cluster.update("worker x2 image=once restart=any monitor=2s").await;
    cluster.run(20).await;

    assert_eq!(states(&cluster, [id]), [Succeeded]);
}

#[tokio::test]
async fn mistyped_constraint_stops_no_replica_and_is_rolled_back() {
    let mut cluster = deployed("web image=v1").await;

    let id = guarded_release(&cluster, "web image=v1 where=node.hostname==typo").await;

    cluster.run(590).await;
    assert_eq!((states(&cluster, [id]), cluster.running("web").as_str()), ([Running], "v1"));
    cluster.run(30).await;
    assert_eq!((states(&cluster, [id]), cluster.running("web").as_str()), ([Failed], "v1"));
    assert_eq!(constraint_count(&cluster), 0);
}

/// Returns the number of constraints with which new tasks of `web` are placed.
fn constraint_count(cluster: &PlannedCluster) -> usize {
    let view = cluster.manager.view();
    let template = view.template(cluster.manager.service("web").template_id()).unwrap();
    template.task.placement.iter().flat_map(|it| &it.constraints).count()
}

#[tokio::test]
async fn automatic_rollback_of_a_service_restores_the_constraints_of_its_tasks() {
    let mut cluster = deployed("web image=v1").await;
    cluster.update("web image=v1 where=node.hostname==typo on-failure=rollback").await;
    cluster.run(1).await;
    // This cluster has no scheduler.
    let view = cluster.manager.view();
    let mut successor = model::Task::clone(view.pending_tasks().next().unwrap());
    successor.status.err = "no suitable node".into();
    cluster.manager.put(vec![store::Change::Put(successor.into())]).await;

    cluster.run(310).await;

    assert!(cluster.status("web").starts_with("rollback completed"), "{}", cluster.status("web"));
    assert_eq!((constraint_count(&cluster), cluster.running("web").as_str()), (0, "v1"));
}

#[tokio::test]
async fn scaling_to_the_present_count_keeps_it_and_resumes_nothing() {
    for (image, seconds) in [("v2", 1), ("bad", 20)] {
        let mut cluster = deployed("web image=v1").await;
        let (control, id) = (cluster.manager.control.clone(), cluster.manager.service("web").id);
        control.scale_service(id, 3).await.unwrap();
        cluster.run(10).await;
        release(&cluster, &format!("web image={image}")).await;
        cluster.run(seconds).await;
        let status = cluster.status("web");

        control.scale_service(id, 3).await.unwrap();

        assert_eq!(cluster.status("web"), status);
        cluster.run(40).await;
        assert_eq!(cluster.manager.service("web").spec.replicas(), Some(3), "{image}");
    }
}

#[tokio::test]
async fn first_deployment_that_listens_only_on_loopback_fails() {
    for entry_point in ["publish=8080:80", "drover.route=http://a.test"] {
        let mut cluster = PlannedCluster::with(&[]).await;

        let id = release(&cluster, &format!("web image=loopback {entry_point}")).await;

        cluster.run(50).await;
        assert_eq!(states(&cluster, [id]), [Running], "{entry_point}");
        let (view, web) = (cluster.manager.view(), cluster.manager.service("web"));
        let (since, now) = (model::Timestamp(0), cluster.manager.control.proposer().now());
        let phase = revision::progress(&view, &web, revision::Operation::Update, since, now).phase;
        assert!(matches!(phase, revision::Phase::Verifying(_)), "{phase:?}");
        cluster.run(20).await;
        assert_eq!(states(&cluster, [id]), [Failed], "{entry_point}");
        let reason = cluster.manager.view().release(id).unwrap().failure.clone().unwrap().reason;
        assert!(reason.ends_with("port 80, except on a loopback address"), "{reason}");
    }
}

#[tokio::test]
async fn first_deployment_that_listens_on_none_of_its_targets_fails() {
    for (entry_points, expected) in [
        ("publish=8080:80", Failed),
        ("drover.route=http://a.test", Failed),
        ("publish=8080:80 publish=8081:8000", Succeeded),
        ("", Succeeded),
    ] {
        let mut cluster = PlannedCluster::with(&[]).await;

        let id = release(&cluster, &format!("web image=undeclared-port {entry_points}")).await;

        cluster.run(50).await;
        assert_ne!(states(&cluster, [id]), [Failed], "{entry_points}");
        cluster.run(20).await;
        assert_eq!(states(&cluster, [id]), [expected], "{entry_points}");
        let failure = cluster.manager.view().release(id).unwrap().failure.clone();
        assert!(failure.is_none_or(|it| it.reason.ends_with("port 80, but on port 8000")), "{entry_points}");
    }
}

#[tokio::test]
async fn port_on_loopback_that_was_never_served_fails_no_update() {
    let mut cluster = deployed("worker image=deaf publish=9229:9229").await;

    let id = release(&cluster, "worker image=loopback publish=9229:9229").await;
    cluster.run(90).await;

    assert_eq!(states(&cluster, [id]), [Succeeded]);
}

#[tokio::test]
async fn route_to_a_port_on_which_the_unchanged_replicas_do_not_listen_is_refused() {
    let web = |port: u16| format!("web image=v1 drover.route=http://a.test drover.route.port={port}");
    let cluster = deployed(&web(8000)).await;

    let refusal = cluster.manager.control.create_release(request(&web(800))).await.unwrap_err().message;

    assert!(refusal.contains("listen on port 8000, and not on port 800:"), "{refusal}");
}

#[tokio::test]
async fn update_that_moves_a_port_succeeds_only_if_its_replicas_open_the_new_one() {
    for entry_point in ["publish=8080:", "drover.route=http://a.test drover.route.port="] {
        // The program of `undeclared-port` stays on port 8000.
        for (image, outcome, running) in [("v2", Succeeded, "v2"), ("undeclared-port", Failed, "v1")] {
            let web =
                |image: &str, port: u16| format!("web order=start-first image={image} {entry_point}{port}");
            let mut cluster = deployed(&web("v1", 8000)).await;
            let version = cluster.manager.service("web").spec_version;

            let id = guarded_release(&cluster, &web(image, 9000)).await;

            let moves = cluster.manager.view().port_moves(&cluster.manager.service("web"));
            assert_eq!(moves, [model::PortMove { version, former: 8000, target: 9000 }], "{entry_point}");
            cluster.run(45).await;
            assert_eq!(
                (states(&cluster, [id]), &*cluster.running("web")),
                ([outcome], running),
                "{entry_point}"
            );
            let failure = cluster.manager.view().release(id).unwrap().failure.clone();
            assert!(
                failure.iter().all(|it| it.reason.contains("9000, but still on port 8000")),
                "{failure:?}"
            );
        }
    }
}

#[tokio::test]
async fn task_in_its_start_period_is_progress() {
    let mut cluster = deployed("web image=v1").await;

    let id = guarded_release(&cluster, "web image=unhealthy").await;
    cluster.run(620).await;

    assert_eq!(states(&cluster, [id]), [Running]);
}

#[tokio::test]
async fn refused_release_changes_nothing() {
    let cluster = deployed("db image=v1 | web image=v1").await;
    cluster.manager.control.create_service(spec("bank stack=bank")).await.unwrap();
    let index = cluster.manager.view().index();
    let long_message = ReleaseRequest { message: "x".repeat(4097), ..request("db image=v2") };
    let other_stack = ReleaseRequest { stack: "bank".into(), ..request("db image=v2") };

    for refused in [
        request("db image=v2 | web global"),
        request("-db | bank"),
        request("db | -db"),
        long_message,
        other_stack,
    ] {
        cluster.manager.control.create_release(refused).await.unwrap_err();
    }
    release(&cluster, "-bank").await;

    assert_eq!(cluster.manager.view().index(), index);
}

#[tokio::test]
async fn port_moves_between_services_however_late_it_is_freed() {
    let mut cluster = deployed("new x0 image=v1 | old x0 image=v1 publish=82:80").await;
    cluster.allocate().await;

    let id = release(&cluster, "new x0 image=v1 publish=82:80 | old x0 image=v1").await;
    cluster.run(20).await;
    assert_eq!(states(&cluster, [id]), [Running]);
    for _ in 0..2 {
        cluster.allocate().await;
        cluster.run(10).await;
    }

    assert_eq!(states(&cluster, [id]), [Succeeded]);
    assert_eq!(["new", "old"].map(|name| cluster.manager.service(name).endpoint.ports.len()), [1, 0]);
}

#[tokio::test]
async fn releases_queue_behind_a_running_migration() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    let second = release(&cluster, &shop("v2", "v2")).await;
    let third = release(&cluster, &shop("v3", "v3")).await;
    cluster.run(1).await;
    let fourth = release(&cluster, &shop("v3", "v4")).await;
    cluster.run(1).await;

    assert_eq!(states(&cluster, [second, third, fourth]), [Running, Queued, Queued]);
    assert_eq!(cluster.running("migrate"), "v2");
    cluster.run(50).await;
    assert_eq!(states(&cluster, [second, third, fourth]), [Succeeded; 3]);
    assert_eq!(cluster.running("web"), "v4");
}

#[tokio::test]
async fn nothing_of_a_failed_release_starts_later() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    let id = release(&cluster, &shop("bad", "v2")).await;
    cluster.run(120).await;

    cluster.update("migrate job image=v2").await;
    cluster.run(20).await;

    let failure = cluster.manager.view().release(id).unwrap().failure.clone().unwrap();
    assert_eq!((&*failure.service, &*cluster.running("web")), ("migrate", "v1"));
    let retry = release(&cluster, &shop("v2", "v2")).await;
    cluster.run(20).await;
    assert_eq!((states(&cluster, [id, retry]), &*cluster.running("web")), ([Failed, Succeeded], "v2"));
}

#[tokio::test]
async fn waiting_update_does_not_start_before_the_controller_has_seen_a_failure() {
    let mut cluster = deployed("api image=v1 | db image=v1 | web after=db image=v1").await;
    let id = release(&cluster, "api image=bad | db image=v2 | web after=db image=v2").await;

    cluster.advances_releases = false;
    cluster.run(20).await;
    cluster.advances_releases = true;
    cluster.run(20).await;

    assert_eq!((states(&cluster, [id]), &*cluster.running("web")), ([Failed], "v1"));
}

#[tokio::test]
async fn rollback_action_restores_the_whole_stack() {
    let mut cluster = deployed("db image=v1 | web after=db image=v1 | old image=v1").await;
    let mut failing = request("db image=v2 | web after=db image=bad | new | -old");
    failing.failure_action = Some(ReleaseFailureAction::Rollback);

    let id = cluster.manager.control.create_release(failing).await.unwrap().id;
    cluster.run(60).await;

    let view = cluster.manager.view();
    assert_eq!(states(&cluster, [id, view.release(id).unwrap().rollback.unwrap()]), [Failed, Succeeded]);
    assert_eq!(["db", "web", "old"].map(|name| cluster.running(name)), ["v1"; 3]);
    assert!(view.service_by_name("new").is_none());
}

#[tokio::test]
async fn correction_supersedes_a_release_that_does_not_converge() {
    // The correction arrives during the migration, or after it.
    for seconds in [1, 10] {
        let mut cluster = deployed(&shop("v1", "v1")).await;
        let stuck = release(&cluster, &shop("v2", "unhealthy")).await;
        cluster.run(seconds).await;

        let correction = release(&cluster, &shop("v2", "v3")).await;
        cluster.run(90).await;

        assert_eq!(states(&cluster, [stuck, correction]), [Superseded, Succeeded]);
    }
}

#[tokio::test]
async fn releases_of_the_same_specs_or_of_other_services_supersede_nothing() {
    let mut cluster = PlannedCluster::with(&[]).await;

    let ids = [release(&cluster, "web").await, release(&cluster, "web").await, release(&cluster, "db").await];
    cluster.run(10).await;

    assert_eq!(states(&cluster, ids), [Succeeded; 3]);
}

#[tokio::test]
async fn cancellation_and_rollback_end_running_and_queued_releases() {
    for (command, outcome) in [("cancel", Cancelled), ("rollback", Superseded)] {
        let mut cluster = deployed(&shop("v1", "v1")).await;
        let ids = [release(&cluster, &shop("v2", "v2")).await, release(&cluster, &shop("v3", "v3")).await];
        cluster.run(1).await;
        let control = &cluster.manager.control;

        match command {
            "cancel" => {
                for id in ids {
                    control.cancel_release("shop", id).await.unwrap();
                }
            }
            _ => {
                control
                    .roll_back(&RollbackTarget::Stack { name: "shop".into(), number: None }, None)
                    .await
                    .unwrap();
            }
        }
        cluster.run(30).await;

        assert_eq!((states(&cluster, ids), &*cluster.running("web")), ([outcome; 2], "v1"), "{command}");
    }
}

#[tokio::test]
async fn services_are_pruned_only_after_the_migration() {
    for (image, outcome) in [("v2", Succeeded), ("bad", Failed)] {
        let mut cluster = deployed(&shop("v1", "v1")).await;

        let id = release(&cluster, &format!("-web | site MIGRATED | migrate job image={image}")).await;
        cluster.run(120).await;

        assert_eq!(states(&cluster, [id]), [outcome]);
        assert_eq!(cluster.manager.view().service_by_name("web").is_some(), outcome == Failed);
    }
}

#[tokio::test]
async fn queued_release_keeps_its_network_and_is_authorized_again() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    let (admin, user) = (cluster.manager.control.clone(), deployer(&cluster.manager).await);
    let labels = [(model::STACK_LABEL.to_owned(), "shop".to_owned())].into();
    admin
        .create_network(NetworkSpec { name: "shop_back".into(), labels, ..Default::default() })
        .await
        .unwrap();
    release(&cluster, &shop("v2", "v2")).await;
    let mut api = spec("shop_api stack=shop");
    api.task.networks.push(model::NetworkAttachment {
        target: "shop_back".into(),
        aliases: Vec::new(),
        driver_opts: Default::default(),
    });
    let id = ReleaseId::from_bits(1);
    user.create_release(ReleaseRequest::new(id, "shop", vec![ReleaseStep::put(api)])).await.unwrap();

    let foreign = user.create_release(ReleaseRequest::new(ReleaseId::from_bits(2), "bank", Vec::new())).await;
    let removal = admin.remove_network("shop_back").await;
    admin.remove_user("ci").await.unwrap();
    cluster.run(30).await;

    assert_eq!(foreign.unwrap_err().kind, ErrorKind::PermissionDenied);
    assert_eq!(removal.unwrap_err().kind, ErrorKind::FailedPrecondition);
    assert_eq!(states(&cluster, [id]), [Failed]);
    assert!(admin.view().service_by_name("shop_api").is_none());
}

#[tokio::test]
async fn queue_and_history_are_bounded() {
    let mut cluster = deployed("migrate job image=v1").await;
    let control = cluster.manager.control.clone();
    for number in 0..50 {
        release(&cluster, &format!("idle x0 image=v{number}")).await;
    }
    for number in 2..19 {
        release(&cluster, &format!("migrate job image=v{number}")).await;
    }

    let refusal = control.create_release(request("migrate job image=last")).await.unwrap_err();
    cluster.run(70).await;

    assert_eq!((refusal.kind, control.view().releases().count()), (ErrorKind::FailedPrecondition, 64));
    control.remove_service("migrate").await.unwrap();
    control.remove_service("idle").await.unwrap();
    cluster.run(70).await;
    assert_eq!(control.view().releases().count(), 0);
}

fn large_request(count: usize, size_bytes: usize, image: &str) -> ReleaseRequest {
    let steps = (0..count).map(|number| {
        let mut spec = spec(&format!("s{number} stack=shop image={image}"));
        spec.task.container.env.push(format!("A={}", "x".repeat(size_bytes)));
        ReleaseStep::put(spec)
    });
    ReleaseRequest::new(ReleaseId::from_bits(rand::random()), "shop", steps.collect())
}

fn first_revision() -> RollbackTarget {
    RollbackTarget::Stack { name: "shop".into(), number: Some(1) }
}

#[tokio::test]
async fn large_stack_is_deployed_and_rolled_back_in_one_entry_each_up_to_its_limit() {
    for (count, size_bytes) in [(4, 1_000_000), (400, 10_000)] {
        let cluster = Cluster::with_format(FormatVersion::CURRENT, || testkit::notation::NOW).await;
        let (control, index) = (&cluster.control, cluster.view().index());

        for image in ["v1", "v2"] {
            control.create_release(large_request(count, size_bytes, image)).await.unwrap();
        }
        let rollback = control.roll_back(&first_revision(), None).await.unwrap().unwrap();
        let refusal =
            control.create_release(large_request(count / 4 * 5, size_bytes, "v3")).await.unwrap_err();

        assert_eq!((cluster.view().index(), rollback.services.len()), (index + 3, count));
        assert!(refusal.message.contains("split the stack"), "{refusal}");
    }
}

#[tokio::test]
async fn configs_beyond_the_room_of_an_entry_precede_their_deployment() {
    let cluster = Cluster::with_format(FormatVersion::CURRENT, || testkit::notation::NOW).await;
    let config = |number: u128| {
        let (name, data) = (format!("c{number}"), model::SecretData(vec![b'x'; 500_000]));
        let spec = model::SecretSpec { name, labels: Default::default(), data, is_template: false };
        let (id, kind) = (model::SecretId::from_bits(number), model::SecretKind::Config);
        model::Secret { id, meta: model::Meta::default(), kind, spec }
    };
    let request =
        ReleaseRequest { secrets: (1..=34).map(config).collect(), ..large_request(4, 1_000_000, "v1") };
    let index = cluster.view().index();

    cluster.control.create_release(request).await.unwrap();

    assert_eq!((cluster.view().index(), cluster.view().secrets().count()), (index + 31, 34));
}

#[tokio::test]
async fn service_that_a_queued_release_creates_gets_the_risks_of_its_plan() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    release(&cluster, &shop("v2", "v2")).await;
    let mut queued = request(&format!("db image=v1 | {}", shop("v3", "v3")));
    let finding = model::RiskFinding::new(model::Risk::AbandonedData, "text", "remedy");
    let risks = safety::planned_risks(queued.steps[0].spec().unwrap(), [finding].into_iter());
    queued.steps[0].risks.clone_from(&risks);

    let state = cluster.manager.control.create_release(queued).await.unwrap().state;
    cluster.run(50).await;

    assert_eq!((state, risks.len()), (Queued, 1));
    assert_eq!(cluster.manager.service("db").recorded_risks, risks);
}

#[tokio::test]
async fn rollback_during_an_automatic_one_waits_for_the_restored_replicas() {
    let mut cluster = deployed("web image=v1").await;
    let failed = guarded_release(&cluster, "web image=bad").await;
    while states(&cluster, [failed]) == [Running] {
        cluster.run(1).await;
    }

    let rollback = cluster.manager.control.roll_back(&first_revision(), None).await.unwrap().unwrap();
    cluster.run(20).await;

    assert_eq!((rollback.state, states(&cluster, [rollback.id])), (Running, [Succeeded]));
}

#[tokio::test]
async fn automatic_rollback_does_not_outdate_a_planned_one() {
    let mut cluster = deployed("web image=v1").await;
    guarded_release(&cluster, "web image=bad").await;
    cluster.run(60).await;
    let control = cluster.manager.control.clone();
    assert_eq!(control.plan_rollback(&control.view(), &first_revision()).unwrap().latest, 3);

    control.roll_back(&first_revision(), Some(2)).await.unwrap();
    release(&cluster, "web image=v2").await;
    cluster.run(20).await;

    let refusal = control.roll_back(&first_revision(), Some(2)).await.unwrap_err();
    assert!(refusal.message.contains("was made after the rollback was planned"), "{refusal}");
}

#[tokio::test]
async fn added_restriction_does_not_wait_for_its_version() {
    let web = |words: &str| format!("{words} drover.route=http://a.test");
    for earlier_count in 0..3 {
        let mut cluster = deployed(&shop("v1", &web("v1"))).await;
        for image in ["v2", "v3"].into_iter().take(earlier_count) {
            release(&cluster, &shop(image, &web(image))).await;
        }

        let restricted = web("v4 x2 drover.route.allow=::1 drover.route.forward_auth=http://login:80/");
        release(&cluster, &shop("bad restart=none", &restricted)).await;

        for _ in 0..60 {
            let running = cluster.manager.service("web").spec.clone();
            assert!(running.labels.contains_key(label::ROUTE_ALLOW.name), "{earlier_count}");
            assert!(!running.labels.contains_key(label::ROUTE_FORWARD_AUTH.name));
            assert_eq!(running.replicas(), Some(1));
            cluster.run(1).await;
        }
    }
}

#[tokio::test]
async fn added_restriction_protects_a_route_that_a_queued_release_adds() {
    let admin = "admin image=v1 drover.route=http://a.test";
    for earlier in ["", " | admin image=v1"] {
        let mut cluster = deployed(&format!("{}{earlier}", shop("v1", "v1"))).await;
        release(&cluster, &shop("v2", "v2")).await;
        release(&cluster, &format!("{} | {admin}", shop("v3", "v3"))).await;

        release(&cluster, &format!("{} | {admin} drover.route.allow=::1", shop("v4", "v4"))).await;

        let has = |cluster: &PlannedCluster, name: &str| {
            cluster
                .manager
                .view()
                .service_by_name("admin")
                .is_some_and(|it| it.spec.labels.contains_key(name))
        };
        for _ in 0..60 {
            cluster.run(1).await;
            assert_eq!(has(&cluster, "drover.route"), has(&cluster, label::ROUTE_ALLOW.name), "{earlier}");
        }
        assert!(has(&cluster, "drover.route"), "{earlier}");
    }
}

#[tokio::test]
async fn changed_restriction_waits_for_its_version() {
    let web = |image, range| format!("{image} drover.route=http://a.test drover.route.allow={range}");
    let cluster = deployed(&shop("v1", &web("v1", "::1"))).await;
    let before = cluster.manager.service("web").spec.clone();
    let control =
        cluster.manager.control.clone().with_accepted_risks([model::Risk::RemovedRestriction].into());

    control.create_release(request(&shop("v2", &web("v2", "10.0.0.0/8")))).await.unwrap();

    assert_eq!(cluster.manager.service("web").spec, before);
}

#[tokio::test]
async fn queued_release_keeps_the_tuning_that_follows_it() {
    let web = |image: &str| format!("{image} drover.route=http://a.test");
    let mut cluster = deployed(&shop("v1", &web("v1"))).await;
    release(&cluster, &shop("v2", &web("v2"))).await;
    release(&cluster, &shop("v3", &web("v3"))).await;

    let tuning = "x2 drover.route.allow=::1";
    cluster
        .update(&format!("web after=migrate:service_completed_successfully image={} {tuning}", web("v2")))
        .await;
    cluster.run(60).await;

    assert_eq!(cluster.running("web"), "v3 v3");
    assert!(cluster.manager.service("web").spec.labels.contains_key(label::ROUTE_ALLOW.name));
}

#[tokio::test]
async fn rollback_of_only_a_migration_abandons_it() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    release(&cluster, &shop("bad restart=none", "v1")).await;
    cluster.run(20).await;
    let is_abandoned =
        || revision::is_abandoned(&cluster.manager.view(), &cluster.manager.service("migrate"));
    assert!(!is_abandoned());

    let target = RollbackTarget::Stack { name: "shop".into(), number: None };
    cluster.manager.control.roll_back(&target, None).await.unwrap();

    assert!(is_abandoned());
}

#[tokio::test]
async fn release_that_only_scales_does_not_wait_for_a_migration() {
    for (last, state) in [("v2", Running), ("v3", Queued)] {
        let mut cluster = deployed(&shop("v1", "v1")).await;
        let ids = [
            release(&cluster, &shop("v2", "v2")).await,
            release(&cluster, &shop(last, last)).await,
            release(&cluster, &shop(last, &format!("{last} x2"))).await,
        ];
        cluster.run(1).await;

        assert_eq!((states(&cluster, ids), &*cluster.running("web")), ([Running, state, state], "v1 v1"));
        cluster.run(60).await;
        assert_eq!(
            (states(&cluster, ids), cluster.running("web")),
            ([Succeeded; 3], format!("{last} {last}"))
        );
    }
}
