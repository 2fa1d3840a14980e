//! Releases together with other commands, and the extent of their failures.

use control::{ReleaseRequest, Rotation};
use model::ReleaseFailureAction::{Pause, Rollback};
use model::ReleaseState::{Failed, Succeeded, Superseded};
use model::{ReleaseId, TaskState};

use crate::planned_cluster::PlannedCluster;
use crate::releases::{deployed, release, request, shop, states};
use crate::users::deployer;

async fn release_with_rollback(cluster: &PlannedCluster, services: &str) -> ReleaseId {
    let request = ReleaseRequest { failure_action: Some(Rollback), ..request(services) };
    cluster.manager.control.create_release(request).await.unwrap().id
}

#[tokio::test]
async fn failure_action_of_the_cluster_is_the_default() {
    for (failure_action, image) in [(None, "v1"), (Some(Pause), "v2")] {
        let mut cluster = deployed("db image=v1 | web after=db image=v1").await;
        let control = &cluster.manager.control;
        let stored = control.view().cluster().cloned().unwrap();
        let mut spec = stored.spec.clone();
        spec.labels.edit(|labels| {
            labels.insert(label::RELEASE_FAILURE_ACTION.name.into(), "rollback".into());
        });
        control.update_cluster(stored.meta.version, spec, Rotation::default()).await.unwrap();

        let failing = ReleaseRequest { failure_action, ..request("db image=v2 | web after=db image=bad") };
        control.create_release(failing).await.unwrap();
        cluster.run(60).await;

        assert_eq!(cluster.running("db"), image);
    }
}

#[tokio::test]
async fn job_that_nothing_awaits_is_retried_after_its_release_has_failed() {
    let mut cluster = PlannedCluster::with(&[]).await;
    let id =
        release(&cluster, "api image=bad restart=none | seed job image=bad restart=failure delay=1s").await;
    cluster.run(6).await;
    assert_eq!(states(&cluster, [id]), [Failed]);
    let before = cluster.manager.view();

    cluster.run(30).await;

    let (view, seed) = (cluster.manager.view(), cluster.manager.service("seed").id);
    assert!(
        view.tasks_of_service(seed)
            .any(|it| before.task(it.id).is_none() && it.status.state == TaskState::Failed)
    );
}

#[tokio::test]
async fn automatic_rollback_undoes_only_its_release_whatever_else_is_written() {
    for (command, expected) in [
        ("deploy new image=v3", "db:v1 new:v3 other:v1 web:v1"),
        ("update web image=bad drover.route=http://a.test", "db:v1 other:v1 web:v1"),
        ("update other image=v3", "db:v1 other:v3 web:v1"),
        ("update db image=v3", "db:v3 other:v1 web:v1"),
        ("rm other", "db:v1 web:v1"),
        ("rm db", "other:v1 web:v1"),
    ] {
        let mut cluster = deployed("db image=v1 | other image=v1 | web image=v1").await;
        let id = release_with_rollback(&cluster, "db image=v2 | other image=v1 | web image=bad").await;
        cluster.run(1).await;

        match command.split_once(' ').unwrap() {
            ("deploy", words) => {
                release(&cluster, words).await;
            }
            ("update", words) => cluster.update(words).await,
            (_, name) => cluster.manager.control.remove_service(name).await.unwrap(),
        }
        cluster.run(60).await;

        let view = cluster.manager.view();
        let names = view.services().map(|it| &it.spec.name);
        let mut running: Vec<_> = names.map(|name| format!("{name}:{}", cluster.running(name))).collect();
        running.sort();
        assert_eq!((states(&cluster, [id]), &*running.join(" ")), ([Failed], expected), "{command}");
    }
}

#[tokio::test]
async fn automatic_rollback_also_undoes_a_superseded_release() {
    let mut cluster = deployed("db image=v1 | web image=v1").await;
    let first = release(&cluster, "db image=v2 | web image=unhealthy").await;
    cluster.run(10).await;

    let second = release_with_rollback(&cluster, "db image=v2 | web image=bad").await;
    cluster.run(60).await;

    assert_eq!(states(&cluster, [first, second]), [Superseded, Failed]);
    assert_eq!(["db", "web"].map(|name| cluster.running(name)), ["v1"; 2]);
}

#[tokio::test]
async fn unchanged_release_is_stored_once_after_a_failure() {
    let mut cluster = deployed("web image=v1").await;
    release_with_rollback(&cluster, "web image=bad").await;
    cluster.run(60).await;

    let ids = [release(&cluster, "web image=v1").await, release(&cluster, "web image=v1").await];

    let view = cluster.manager.view();
    assert_eq!(ids.map(|id| view.release(id).map(|it| it.state)), [Some(Succeeded), None]);
}

#[tokio::test]
async fn removal_ends_queued_releases_only_with_the_last_service() {
    for (removed, outcomes, count) in [
        ("worker", [Succeeded, Succeeded], 2),
        ("migrate", [Failed, Succeeded], 3),
        ("migrate web worker", [Superseded, Superseded], 0),
    ] {
        let file = |image: &str| format!("worker | {}", shop(image, image));
        let mut cluster = deployed(&file("v1")).await;
        let ids = [release(&cluster, &file("v2")).await, release(&cluster, &file("v3")).await];
        let user = deployer(&cluster.manager).await;

        for name in removed.split(' ') {
            cluster.run(1).await;
            user.remove_service(name).await.unwrap();
        }
        cluster.run(50).await;

        assert_eq!(
            (states(&cluster, ids), cluster.manager.view().services().count()),
            (outcomes, count),
            "{removed}"
        );
    }
}

#[tokio::test]
async fn nothing_is_updated_or_pruned_after_the_removal_of_its_migration() {
    for services in ["web MIGRATED image=v2", "-web | site MIGRATED"] {
        let mut cluster = deployed(&shop("v1", "v1")).await;
        let id = release(&cluster, &format!("{services} | migrate job image=v2")).await;
        cluster.run(1).await;

        cluster.manager.control.remove_service("migrate").await.unwrap();
        cluster.run(90).await;

        assert_eq!((states(&cluster, [id]), &*cluster.running("web")), ([Failed], "v1"), "{services}");
    }
}
