//! Jobs that a user or a reboot stops.

use control::{ErrorKind, ReleaseRequest, RollbackTarget, RunningJobs};
use model::ReleaseState::{Cancelled, Failed, Queued, Running, Succeeded, Superseded};
use model::{ContainerStatus, EndCause, ReleaseFailureAction, ReleaseId, Task, TaskState, TaskStatus};

use crate::planned_cluster::PlannedCluster;
use crate::releases::{deployed, release, request, shop, states};

async fn hotfix(cluster: &PlannedCluster, services: &str) -> Result<ReleaseId, control::Error> {
    let request = ReleaseRequest { running_jobs: RunningJobs::Stop, ..request(services) };
    Ok(cluster.manager.control.create_release(request).await?.id)
}

/// Returns a cluster whose second release runs a migration with this image.
async fn migrating(image: &str) -> (PlannedCluster, ReleaseId) {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    let failure_action = Some(ReleaseFailureAction::Rollback);
    let second = ReleaseRequest { failure_action, ..request(&shop(image, "v2")) };
    let id = cluster.manager.control.create_release(second).await.unwrap().id;
    cluster.run(1).await;
    (cluster, id)
}

#[tokio::test]
async fn hotfix_passes_a_migration_that_hangs_and_the_releases_behind_it() {
    for files in [&shop("v4", "v4"), &shop("v1", "v4"), "web image=v4 | -migrate"] {
        let (mut cluster, stuck) = migrating("hangs").await;
        let queued = release(&cluster, &shop("v3", "v3")).await;
        cluster.run(90).await;
        assert_eq!(states(&cluster, [stuck, queued]), [Running, Queued]);

        let fix = hotfix(&cluster, files).await.unwrap();
        cluster.run(20).await;

        assert_eq!(states(&cluster, [stuck, queued, fix]), [Superseded, Superseded, Succeeded], "{files}");
        assert_eq!(cluster.running("web"), "v4");
    }
}

#[tokio::test]
async fn hotfix_passes_a_first_deployment_and_leaves_an_unrelated_job_running() {
    let mut cluster = PlannedCluster::with(&["report job image=hangs"]).await;
    release(&cluster, &shop("hangs", "v1")).await;
    cluster.run(5).await;

    let fix = hotfix(&cluster, &shop("v2", "v1")).await.unwrap();
    cluster.run(20).await;

    assert_eq!(states(&cluster, [fix]), [Succeeded]);
    assert_eq!([cluster.running("web"), cluster.running("report")], ["v1", "hangs"]);
}

#[tokio::test]
async fn unchanged_migration_runs_again_unless_it_completes_while_it_is_stopped() {
    for (image, further_runs, web) in [("hangs", 1, "v1"), ("ignores-stop", 0, "v3")] {
        let (mut cluster, _) = migrating(image).await;
        let version = cluster.manager.service("migrate").requested_version().0;

        hotfix(&cluster, &shop(image, "v3")).await.unwrap();
        cluster.run(20).await;

        assert_eq!(cluster.manager.service("migrate").requested_version().0, version + further_runs);
        assert_eq!(cluster.running("web"), web, "{image}");
    }
}

#[tokio::test]
async fn refused_hotfix_stops_nothing() {
    let (mut cluster, stuck) = migrating("hangs").await;

    let error = hotfix(&cluster, "migrate job image=v3 | web x2000000").await.unwrap_err();
    cluster.run(5).await;

    assert_eq!(error.kind, ErrorKind::Invalid);
    assert_eq!((states(&cluster, [stuck]), &*cluster.running("migrate")), ([Running], "hangs"));
}

#[tokio::test]
async fn job_of_a_cancelled_release_runs_until_it_is_stopped() {
    let (mut cluster, stuck) = migrating("hangs").await;
    cluster.manager.control.cancel_release("shop", stuck).await.unwrap();
    cluster.run(5).await;
    assert_eq!(cluster.running("migrate"), "hangs");

    let stopped = cluster.manager.control.stop_jobs("shop").await.unwrap();
    cluster.run(30).await;

    assert_eq!((stopped, states(&cluster, [stuck])), (vec!["migrate".to_owned()], [Cancelled]));
    assert_eq!([cluster.running("migrate"), cluster.running("web")], ["", "v1"]);
}

#[tokio::test]
async fn remedy_of_a_rollback_that_waits_for_a_new_job_lets_it_succeed() {
    let mut cluster = deployed("web image=v1").await;
    release(&cluster, &shop("hangs", "v2")).await;
    cluster.run(2).await;
    let control = cluster.manager.control.clone();
    control.roll_back(&RollbackTarget::Stack { name: "shop".into(), number: None }, None).await.unwrap();
    cluster.run(20).await;
    let rollback = control.view().unfinished_releases().next().unwrap().clone();

    let remedy = control::release_remedy(&control.view(), &rollback).unwrap();
    control.remove_service("migrate").await.unwrap();
    cluster.run(10).await;

    assert!(remedy.contains("`drover service rm migrate`"), "{remedy}");
    assert_eq!(states(&cluster, [rollback.id]), [Succeeded]);
}

#[tokio::test]
async fn migration_that_may_have_finished_in_a_reboot_is_repeated_only_with_stated_attempts() {
    for (job, pid, exit_code, outcome, web) in [
        ("v2", 0, 0, Failed, "v1"),
        ("v2 restart=failure attempts=1", 0, 0, Succeeded, "v2"),
        ("v2", 0, 143, Succeeded, "v2"),
        ("v2", 7, 0, Succeeded, "v2"),
    ] {
        let (mut cluster, id) = migrating(job).await;
        let view = cluster.manager.view();
        let mut task = Task::clone(view.tasks().find(|task| task.is_job && task.is_live()).unwrap());

        task.apply_status(TaskStatus {
            cause: Some(EndCause::HostShutdown),
            container: Some(ContainerStatus { pid, exit_code }),
            ..TaskStatus::new(TaskState::Failed, task.status.at, "")
        });
        cluster.manager.put(vec![store::Change::Put(task.into())]).await;
        cluster.run(30).await;

        assert_eq!((states(&cluster, [id]), &*cluster.running("web")), ([outcome], web), "{job} {exit_code}");
    }
}
