//! Specs in the log and in snapshots, and updates that were stored in format 4.

use consensus::Proposer;
use model::{Revision, Service, Timestamp};
use store::{Change, Draft};

use crate::planned_cluster::PlannedCluster;

fn web(image: &str) -> String {
    format!("web after=migrate:service_completed_successfully image={image}")
}

/// Stores the services as format 4 has them, without the numbers of revisions, and checks the snapshots before and after
/// the next pass.
async fn upgrade(cluster: &mut PlannedCluster) {
    let mut changes = Vec::new();
    for service in cluster.manager.view().services() {
        let mut service = Service::clone(service);
        service.revisions.clear_numbers();
        for blocker in service.revisions.wait.iter_mut().flat_map(|wait| &mut wait.blockers) {
            blocker.revision = None;
        }
        changes.push(Change::Put(service.into()));
    }
    cluster.manager.put(changes).await;
    let before = cluster.manager.view();
    cluster.run(1).await;
    for view in [before, cluster.manager.view()] {
        let decoded = wire::snapshot::decode(&wire::snapshot::encode(&view)).unwrap();
        assert!(decoded.objects().eq(view.objects()));
    }
}

fn copies_in_snapshot(cluster: &PlannedCluster, text: &str) -> usize {
    String::from_utf8_lossy(&wire::snapshot::encode(&cluster.manager.view())).matches(text).count()
}

#[tokio::test]
async fn pending_update_of_format_4_follows_its_migration_after_the_upgrade() {
    for (migration, expected) in [("v2", "v2"), ("bad", "v1")] {
        for has_revisions in [true, false] {
            let services = ["migrate job image=v1", &web("v1")];
            let mut cluster = PlannedCluster::with(&services).await;
            cluster.deploy(&[&format!("migrate job restart=none image={migration}"), &web("v2")]).await;
            let view = cluster.manager.view();
            let deleted = view.revisions().filter(|_| !has_revisions);
            cluster
                .manager
                .put(deleted.map(|it| Change::Delete(it.id.into(), it.meta.version)).collect())
                .await;

            upgrade(&mut cluster).await;

            assert_eq!(cluster.status("web"), "update waits for migrate to complete");
            cluster.run(20).await;
            assert_eq!(cluster.running("web"), expected);
            cluster.roll_back("web").await;
            cluster.run(20).await;
            assert_eq!(cluster.running("web"), "v1");
        }
    }
}

#[tokio::test]
async fn paused_update_of_format_4_keeps_its_rollback_target_and_stores_each_spec_once() {
    let mut cluster = PlannedCluster::with(&["web x3 image=good-image"]).await;
    for image in ["bad-first", "bad-second"] {
        cluster.update(&format!("web x3 image={image}")).await;
        cluster.run(20).await;
    }
    let before = cluster.manager.service("web");
    assert!(before.follows_unfinished_update() && cluster.status("web").starts_with("update paused"));

    upgrade(&mut cluster).await;
    cluster.run(20).await;

    let after = cluster.manager.service("web");
    assert_eq!(Service { meta: before.meta, ..after }, before);
    for image in ["good-image", "bad-first", "bad-second"] {
        assert_eq!(copies_in_snapshot(&cluster, image), 2, "the revision and the task template of {image}");
    }
    cluster.update("web x3 image=bad-third on-failure=rollback").await;
    cluster.run(40).await;
    assert_eq!(cluster.running("web"), "good-image good-image good-image");
}

#[tokio::test]
async fn spec_of_a_revision_cannot_be_changed() {
    let cluster = PlannedCluster::with(&["web"]).await;
    let mut revision = Revision::clone(cluster.manager.view().revisions().next().unwrap());
    revision.spec.task.container.image = "other".into();

    let result = cluster.manager.control.proposer().propose(vec![Change::Put(revision.into())]).await;

    assert!(result.unwrap_err().to_string().contains("already exists"));
}

#[tokio::test]
async fn plan_is_not_split_between_a_service_and_its_revision() {
    let manager = PlannedCluster::with(&["a", "b", "c"]).await.manager;
    let (mut draft, padding) = (Draft::new(manager.view()), "x".repeat(10_000));
    for name in ["a", "b", "c"] {
        let service = manager.service(name);
        let revision = Revision::clone(draft.view().latest_revision(service.id).unwrap());
        draft.put(Revision { user: padding.clone(), ..revision });
        draft.put(Service { created_by: padding.clone(), ..service });
    }
    let proposer = Proposer::new(manager.control.proposer().raft().clone(), || Timestamp(1), 38_000);

    proposer.propose_in_parts(draft.into_plan().changes).await.unwrap();

    let view = manager.view();
    assert!(view.services().all(|it| it.meta.version == view.latest_revision(it.id).unwrap().meta.version));
    assert_ne!(manager.service("a").meta.version, manager.service("b").meta.version);
}

#[tokio::test]
async fn rollback_keeps_the_tuning_of_unfinished_updates() {
    let mut cluster = PlannedCluster::with(&["web x2 image=v1"]).await;
    let tuned = "x3 drover.drain.timeout=7s";
    for words in ["image=bad x2", &format!("image=bad {tuned}"), &format!("image=bad-too {tuned}")] {
        cluster.update(&format!("web {words}")).await;
        cluster.run(20).await;
    }
    cluster.update(&format!("web image=bad-too {tuned} drover.retries=0")).await;

    let service = cluster.manager.service("web");

    let (target, _) = service.automatic_rollback_target().unwrap();
    assert_eq!(target, crate::support::spec(&format!("web image=v1 {tuned} drover.retries=0 stack=shop")));
}
