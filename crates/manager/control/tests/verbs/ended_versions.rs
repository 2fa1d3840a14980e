//! Labels and forced updates after a failure or a cancellation.

use control::{Error, ErrorKind, RollbackTarget};
use model::ServiceSpec;

use crate::planned_cluster::PlannedCluster;
use crate::releases::{deployed, release, shop};

fn add_label(spec: &mut ServiceSpec) {
    spec.labels.insert("example.note".into(), "x".into());
}

fn force(spec: &mut ServiceSpec) {
    spec.task.force_update += 1;
}

async fn edit(cluster: &PlannedCluster, name: &str, change: fn(&mut ServiceSpec)) -> Result<(), Error> {
    let service = cluster.manager.service(name);
    let mut spec = service.requested_spec().clone();
    change(&mut spec);
    cluster.manager.control.update_service(service.id, service.meta.version, spec).await
}

#[tokio::test]
async fn neither_a_label_nor_a_forced_update_starts_a_cancelled_version() {
    let mut cluster = deployed(&format!("api x2 image=v1 | {}", shop("v1", "v1"))).await;
    let file = format!("api x2 image=v2 | new MIGRATED image=v2 | {}", shop("v2", "v2"));
    let names = ["api", "new", "web"];
    let id = release(&cluster, &file).await;
    cluster.run(1).await;
    cluster.manager.control.cancel_release("shop", id).await.unwrap();
    cluster.run(20).await;

    for name in names {
        edit(&cluster, name, add_label).await.unwrap();
        assert_eq!(edit(&cluster, name, force).await.unwrap_err().kind, ErrorKind::FailedPrecondition);
        assert!(cluster.manager.service(name).requested_spec().labels.contains_key("example.note"));
    }
    cluster.run(20).await;
    assert_eq!(names.map(|name| cluster.running(name)), ["v1 v2", "", "v1"]);

    release(&cluster, &file).await;
    cluster.run(30).await;
    assert_eq!(names.map(|name| cluster.running(name)), ["v2 v2", "v2", "v2"]);
}

#[tokio::test]
async fn forced_update_retries_after_a_repaired_migration_and_a_label_does_not() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    release(&cluster, &shop("bad restart=none", "v2")).await;
    cluster.run(20).await;
    cluster.update("migrate job image=v2").await;
    cluster.run(20).await;

    for (change, expected) in [(add_label as fn(&mut ServiceSpec), "v1"), (force, "v2")] {
        edit(&cluster, "web", change).await.unwrap();
        cluster.run(20).await;

        assert_eq!(cluster.running("web"), expected);
    }
}

#[tokio::test]
async fn forced_update_repeats_an_abandoned_job_and_a_label_does_not() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    release(&cluster, &shop("bad restart=none", "v1")).await;
    cluster.run(20).await;
    let target = RollbackTarget::Stack { name: "shop".into(), number: None };
    cluster.manager.control.roll_back(&target, None).await.unwrap();

    for (change, expected) in [(add_label as fn(&mut ServiceSpec), ""), (force, "bad")] {
        edit(&cluster, "migrate", change).await.unwrap();
        cluster.run(2).await;

        assert_eq!(cluster.running("migrate"), expected);
    }
}

#[tokio::test]
async fn failed_release_refers_to_the_failed_task() {
    for (migrate, web) in [("bad restart=none", "v2"), ("v1", "bad"), ("v1", "bad on-failure=rollback")] {
        let mut cluster = deployed(&shop("v1", "v1")).await;
        let id = release(&cluster, &shop(migrate, web)).await;

        cluster.run(10).await;

        let view = cluster.manager.view();
        let task = view.release(id).unwrap().failure.as_ref().unwrap().task.unwrap();
        assert!(view.task(task).unwrap().has_failed(), "{migrate}, {web}");
    }
}
