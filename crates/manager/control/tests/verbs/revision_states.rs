//! The states of revisions, their finality, and the references to them.

use model::{FailureCause, RevisionState};
use orchestrator::revision;

use crate::planned_cluster::PlannedCluster;

fn web(words: &str) -> String {
    format!("web after=migrate:service_completed_successfully {words}")
}

fn state(cluster: &PlannedCluster, name: &str) -> RevisionState {
    cluster.manager.view().latest_revision(cluster.manager.service(name).id).unwrap().state.clone()
}

fn needs_retry(cluster: &PlannedCluster, name: &str) -> bool {
    revision::needs_retry(
        &cluster.manager.view(),
        &cluster.manager.service(name),
        cluster.manager.control.proposer().now(),
    )
}

async fn cancel(cluster: &PlannedCluster, name: &str) {
    let manager = &cluster.manager;
    let id = revision::requested(&manager.view(), &manager.service(name));
    let changes = || revision::cancel(&manager.view(), id, manager.control.proposer().now());
    manager.put(changes()).await;
    assert!(changes().is_empty());
}

async fn runs_within_a_minute(cluster: &mut PlannedCluster, name: &str) -> bool {
    for _ in 0..60 {
        cluster.run(1).await;
        if !cluster.running(name).is_empty() {
            return true;
        }
    }
    false
}

/// Returns the active, pending, previous and last good revision of `web`.
fn numbers(cluster: &PlannedCluster) -> [Option<u32>; 4] {
    let revisions = cluster.manager.service("web").revisions;
    let number = |revision: Option<&model::RevisionRef>| revision?.number;
    [
        revisions.active,
        number(revisions.pending()),
        number(revisions.previous.as_ref()),
        number(revisions.last_good.as_ref()),
    ]
}

#[tokio::test]
async fn failed_migration_is_not_retried_and_its_dependent_never_starts_by_itself() {
    let mut cluster = PlannedCluster::with(&[]).await;
    for (migration, image) in [("v1", "image=v1"), ("bad", "image=v2")] {
        cluster.deploy(&[&format!("migrate job restart=none image={migration}"), &web(image)]).await;
        cluster.run(60).await;
    }
    assert!(!runs_within_a_minute(&mut cluster, "migrate").await);
    assert!(needs_retry(&cluster, "migrate") && needs_retry(&cluster, "web"));

    cluster.update("migrate job image=v2").await;
    cluster.run(20).await;
    cluster.update(&web("image=v2 x2")).await;
    cluster.run(20).await;
    assert_eq!(cluster.running("web"), "v1 v1");
    assert_eq!(numbers(&cluster), [Some(1), Some(2), None, None]);

    cluster.deploy(&[&web("image=v2 x2")]).await;
    cluster.run(20).await;
    assert_eq!(cluster.running("web"), "v2 v2");
    assert_eq!(numbers(&cluster), [Some(3), None, Some(1), None]);
}

#[tokio::test]
async fn five_failures_fail_a_replica_and_only_a_cancelled_job_stops_restarting() {
    for (mode, cause, restarts_after_cancellation) in
        [("x1", Some(FailureCause::Tasks), true), ("job", None, false)]
    {
        let mut cluster = PlannedCluster::with(&[&format!("app {mode} image=bad")]).await;
        assert_eq!(state(&cluster, "app"), RevisionState::RollingOut);

        cluster.run(40).await;
        assert_eq!(state(&cluster, "app").cause(), cause);
        assert!(runs_within_a_minute(&mut cluster, "app").await);

        cancel(&cluster, "app").await;
        cluster.run(5).await;
        assert_eq!(runs_within_a_minute(&mut cluster, "app").await, restarts_after_cancellation);
    }
}

#[tokio::test]
async fn release_stops_a_migration_after_five_failures_unless_it_has_its_own_limit() {
    for (policy, is_retried) in [("restart=failure attempts=100", true), ("restart=failure", false)] {
        let mut cluster = PlannedCluster::with(&[]).await;
        crate::releases::release(&cluster, &format!("migrate job image=bad {policy} | web MIGRATED")).await;

        cluster.run(90).await;

        assert_eq!(runs_within_a_minute(&mut cluster, "migrate").await, is_retried);
    }
}

#[tokio::test]
async fn migration_outside_of_a_release_is_retried_while_its_dependent_waits() {
    let mut cluster = PlannedCluster::with(&[]).await;
    for (migration, image) in [("v1", "image=v1"), ("bad", "image=v2")] {
        cluster.deploy(&[&format!("migrate job image={migration}"), &web(image)]).await;
        cluster.run(60).await;
    }

    assert!(runs_within_a_minute(&mut cluster, "migrate").await);
    assert!(!cluster.manager.service("web").pending_update().unwrap().has_failed());
}

#[tokio::test]
async fn version_that_has_recovered_succeeds_as_a_new_attempt() {
    let mut cluster = PlannedCluster::with(&[]).await;
    cluster.deploy(&["app image=v1"]).await;
    for _ in 0..5 {
        assert!(runs_within_a_minute(&mut cluster, "app").await);
        cluster.crash("app").await;
    }
    cluster.run(30).await;
    assert!(state(&cluster, "app").is_failure() && needs_retry(&cluster, "app"));

    cluster.deploy(&["app image=v1"]).await;
    cluster.run(1).await;

    assert_eq!(state(&cluster, "app"), RevisionState::Succeeded);
    assert_eq!(cluster.manager.service("app").spec_version.0, 1);
}

#[tokio::test]
async fn cancelled_revisions_continue_only_when_they_are_deployed_again() {
    let mut cluster =
        PlannedCluster::with(&["migrate job image=v1", &web("image=v1"), "api x2 image=v1"]).await;
    let release = [&*web("image=v2"), "api x2 image=v2", "new after=web image=v2"];
    let names = ["web", "api", "new"];
    cluster.deploy(&["migrate job image=v2"]).await;
    cluster.deploy(&release).await;
    cluster.run(1).await;

    for name in names {
        cancel(&cluster, name).await;
    }
    cluster.run(30).await;
    assert_eq!(names.map(|name| cluster.running(name)), ["v1", "v1 v2", ""]);
    assert!(names.iter().all(|name| needs_retry(&cluster, name)));

    cluster.deploy(&release).await;
    cluster.run(30).await;
    assert_eq!(names.map(|name| cluster.running(name)), ["v2", "v2 v2", "v2"]);
    assert!(names.iter().all(|name| state(&cluster, name) == RevisionState::Succeeded));
}

#[tokio::test]
async fn tuning_applies_to_the_running_and_the_pending_spec_and_is_no_attempt() {
    let route = "drover.route=shop.example.com drover.route.port=80";
    let cluster = PlannedCluster::with(&["migrate job image=v1", &web(&format!("image=v1 {route}"))]).await;
    cluster.deploy(&["migrate job image=unhealthy", &web(&format!("image=v2 {route}"))]).await;

    cluster.update(&web(&format!("image=v2 {route} x3 drover.route.allow=10.0.0.0/8"))).await;

    let service = cluster.manager.service("web");
    for spec in service.active_specs() {
        assert!(spec.replicas() == Some(3) && spec.labels.contains_key("drover.route.allow"));
    }
    assert_eq!(
        (service.revisions.pending().unwrap().number, state(&cluster, "web")),
        (Some(2), RevisionState::Waiting)
    );
}

#[tokio::test]
async fn revision_of_the_running_spec_outlasts_the_limit() {
    let cluster = PlannedCluster::with(&["migrate job image=v1", &web("image=v1")]).await;
    cluster.deploy(&["migrate job image=unhealthy"]).await;

    for number in 2..60 {
        cluster.deploy(&[&web(&format!("image=v{number}"))]).await;
    }

    let (view, id) = (cluster.manager.view(), cluster.manager.service("web").id);
    let numbers: Vec<_> = view.revisions_of_service(id).map(|it| it.id.number).collect();
    assert_eq!((numbers[0], numbers.len()), (1, 52));
}

#[tokio::test]
async fn global_job_without_a_node_fails_only_if_another_service_needs_it() {
    let mut cluster = PlannedCluster::with(&[]).await;
    cluster.set_node_state(model::NodeState::Down).await;

    cluster.deploy(&["cleanup global-job", "migrate global-job", &web("image=v1")]).await;
    cluster.run(1).await;

    assert_eq!(state(&cluster, "cleanup"), RevisionState::Succeeded);
    assert!(state(&cluster, "migrate").is_failure());
}
