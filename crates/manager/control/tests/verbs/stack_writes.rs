//! The writes of `docker stack deploy`, which come in any order.

use control::{StackWrites, WriteProgress};
use model::Risk;
use orchestrator::revision::STACK_IMAGE_LABEL;
use safety::RiskFacts;

use crate::planned_cluster::{PlannedCluster, write};
use crate::support::spec;

fn migrate(image: &str) -> String {
    format!("migrate job restart=none image={image}")
}

fn web(image: &str) -> String {
    format!("web after=migrate:service_completed_successfully image={image}")
}

/// Writes services, with a second after each.
async fn deploy(cluster: &mut PlannedCluster, services: &[&str]) -> StackWrites {
    resume(cluster, StackWrites::new("shop".into()), services).await
}

async fn resume(cluster: &mut PlannedCluster, mut writes: StackWrites, services: &[&str]) -> StackWrites {
    for words in services {
        let control = writes.add(&cluster.manager.control, &spec(&format!("{words} stack=shop"))).unwrap();
        write(&control, words).await;
        control.end_client_waits(&writes, WriteProgress::Continues).await.unwrap();
        cluster.run(1).await;
    }
    writes
}

#[tokio::test]
async fn updates_and_first_starts_wait_for_their_migration_in_any_order_of_writes() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("v1")]).await;

        for (migration, expected) in [("bad", ["v1", ""]), ("v2", ["v2", "v2"])] {
            let services = [migrate(migration), web("v2"), "added after=web image=v2".to_owned()];
            deploy(&mut cluster, &order.map(|at| services[at].as_str())).await;
            cluster.run(20).await;

            assert_eq!(["web", "added"].map(|name| cluster.running(name)), expected, "{order:?}");
        }
    }
}

#[tokio::test]
async fn held_update_starts_only_if_its_client_ends_normally_and_in_time() {
    for (progress, expected) in [
        (WriteProgress::Ended, ["v2 v2", "v2 v2"]),
        (WriteProgress::Continues, ["v1 v1", "v1 v1"]),
        (WriteProgress::Failed, ["v1 v1", "v1 v1"]),
    ] {
        let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("v1")]).await;
        let writes = deploy(&mut cluster, &[&web("v2")]).await;
        cluster.update(&web("v2 x2")).await;
        assert_eq!(cluster.status("web"), "update waits for migrate to be deployed");

        cluster.manager.control.end_client_waits(&writes, progress).await.unwrap();

        for (seconds, expected) in [20, StackWrites::TIMEOUT.as_secs()].into_iter().zip(expected) {
            cluster.run(seconds).await;
            assert_eq!(cluster.running("web"), expected, "{progress:?}");
        }
        assert_eq!(cluster.manager.service("web").revisions.wait.and_then(|wait| wait.deployment), None);
        assert_eq!(
            cluster.status("web").contains("its deployment stopped"),
            progress != WriteProgress::Ended
        );

        deploy(&mut cluster, &[&web("v2 x2"), &migrate("v2")]).await;
        cluster.run(30).await;
        assert_eq!(cluster.running("web"), "v2 v2", "{progress:?}");
    }
}

#[tokio::test]
async fn running_migration_ends_before_the_next_one_starts() {
    let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("v1")]).await;
    deploy(&mut cluster, &[&web("v2"), &migrate("v2")]).await;

    deploy(&mut cluster, &[&migrate("v3"), &web("v3")]).await;

    assert_eq!(cluster.status("migrate"), "update waits for migrate to end its current run");
    let mut states = Vec::new();
    for _ in 0..20 {
        states.push(["migrate", "web"].map(|name| cluster.running(name)).join(","));
        cluster.run(1).await;
    }
    states.dedup();
    assert_eq!(states, ["v2,v1", "v3,v1", ",v3"]);
}

#[tokio::test]
async fn service_update_stops_a_migration_that_does_not_end() {
    let mut cluster = PlannedCluster::with(&[&migrate("unhealthy"), &web("v1")]).await;
    deploy(&mut cluster, &[&web("v2"), &migrate("v2")]).await;
    cluster.run(20).await;
    assert_eq!(cluster.running("web"), "");

    cluster.update(&migrate("v2")).await;
    cluster.run(20).await;

    assert_eq!(cluster.running("web"), "v2");
}

#[tokio::test]
async fn nothing_starts_after_the_removal_or_rollback_of_its_unfinished_migration() {
    for is_removed in [true, false] {
        let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("v1")]).await;
        let [early, late] = ["early", "late"].map(|name| web("v2").replace("web", name));
        let writes = deploy(&mut cluster, &[&early, &migrate("v2")]).await;

        if is_removed {
            cluster.manager.control.remove_service("migrate").await.unwrap();
        } else {
            cluster.roll_back("migrate").await;
            // The rollback is then no longer the latest revision.
            write_labeled(&cluster.manager.control, &migrate("v1")).await;
        }
        resume(&mut cluster, writes, &[&web("v2"), &late]).await;
        cluster.run(100).await;
        assert_eq!(
            ["web", "early", "late"].map(|name| cluster.running(name)),
            ["v1", "", ""],
            "{is_removed}"
        );

        deploy(&mut cluster, &[&migrate("v2"), &web("v2"), &early, &late]).await;
        cluster.run(20).await;
        assert_eq!(["web", "early", "late"].map(|name| cluster.running(name)), ["v2"; 3], "{is_removed}");
    }
}

/// Writes a service with the label of `docker stack deploy`.
async fn write_labeled(control: &control::Control, words: &str) {
    let mut spec = spec(&format!("{words} stack=shop"));
    spec.labels.insert(STACK_IMAGE_LABEL.into(), spec.task.container.image.clone());
    match control.view().service_by_name(&spec.name) {
        Some(service) => control.update_service(service.id, service.meta.version, spec).await.unwrap(),
        None => drop(control.create_service(spec).await.unwrap()),
    }
}

fn has_skipped_migration(cluster: &PlannedCluster) -> bool {
    let web = cluster.manager.service("web");
    let risks = safety::risks(&cluster.manager.view(), web.requested_spec(), &RiskFacts::default());
    risks.iter().any(|it| it.finding.risk == Risk::SkippedMigration)
}

#[tokio::test]
async fn new_image_waits_for_the_write_of_its_migration_on_any_connection_and_is_then_cancelled() {
    for (is_recognized, migration, expected) in
        [(false, Some("v2"), "v2"), (false, Some("bad"), "v1"), (false, None, "v1"), (true, None, "v1")]
    {
        let mut cluster = PlannedCluster::with(&[]).await;
        let control = cluster.manager.control.clone();
        write_labeled(&control, &migrate("v1")).await;
        write_labeled(&control, &web("v1")).await;
        cluster.run(20).await;

        let mut writes = StackWrites::new("shop".into());
        let recognized = writes.add(&control, &spec("web stack=shop")).filter(|_| is_recognized);
        write_labeled(recognized.as_ref().unwrap_or(&control), &web("v2")).await;
        control.end_client_waits(&writes, WriteProgress::Ended).await.unwrap();
        cluster.run(50).await;
        assert_eq!(cluster.status("web"), "update waits for migrate to be deployed");
        if let Some(image) = migration {
            write_labeled(&control, &migrate(image)).await;
        }
        cluster.run(30).await;

        assert_eq!(cluster.running("web"), expected, "{is_recognized} {migration:?}");
        assert_eq!(has_skipped_migration(&cluster), migration.is_none());
        write_labeled(&control, &migrate("v2")).await;
        assert!(!has_skipped_migration(&cluster));
    }
}
