//! The number of replicas in a deployment, beside one that a user has set.

use model::ReleaseState::{Failed, Succeeded};

use crate::planned_cluster::PlannedCluster;
use crate::releases::{deployed, guarded_release, release, shop, states};
use crate::support::spec;

fn replicas(cluster: &PlannedCluster) -> u64 {
    cluster.manager.service("web").spec.replicas().unwrap()
}

async fn scaled_to_three() -> PlannedCluster {
    let mut cluster = deployed("web image=v1 | api image=v1").await;
    cluster.update("web image=v1 x3").await;
    cluster.run(10).await;
    cluster
}

#[tokio::test]
async fn release_lowers_a_manual_count_only_after_its_success() {
    for (services, outcome, running) in [
        ("web image=v2 | api image=v1", Succeeded, "v2"),
        ("web image=v1 | api image=v2", Succeeded, "v1"),
        ("web image=bad | api image=v1", Failed, "v1 v1 v1"),
        ("web image=v1 | api image=bad", Failed, "v1 v1 v1"),
    ] {
        let mut cluster = scaled_to_three().await;

        let id = guarded_release(&cluster, services).await;

        cluster
            .run_observed(60, |view| {
                let expected = if view.release(id).unwrap().state == Succeeded { 1 } else { 3 };
                assert_eq!(
                    view.service_by_name("web").unwrap().spec.replicas(),
                    Some(expected),
                    "{services}"
                );
            })
            .await;
        assert_eq!((states(&cluster, [id]), cluster.running("web").as_str()), ([outcome], running));
    }
}

#[tokio::test]
async fn release_that_only_lowers_a_manual_count_says_so_and_applies_at_once() {
    let cluster = scaled_to_three().await;
    let warning = |words| control::scale_down_warning(&cluster.manager.service("web"), &spec(words));
    assert!(
        warning("web x2").unwrap().contains("scaled to 3 replicas, and this deployment lowers that to 2")
    );

    release(&cluster, "web image=v1 x2 | api image=v1").await;

    assert_eq!((replicas(&cluster), warning("web x1")), (2, None));
}

#[tokio::test]
async fn scaling_during_a_release_outlasts_its_success() {
    for count in [3, 4] {
        let mut cluster = scaled_to_three().await;
        let id = release(&cluster, "web image=v2 | api image=v1").await;
        cluster.run(1).await;

        cluster.update(&format!("web image=v2 x{count}")).await;
        cluster.run(60).await;

        assert_eq!((states(&cluster, [id]), replicas(&cluster)), ([Succeeded], count));
    }
}

#[tokio::test]
async fn repeated_release_keeps_a_manual_count_while_its_migration_fails() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    cluster.update("web after=migrate:service_completed_successfully image=v1 x3").await;

    for _ in 0..2 {
        release(&cluster, &shop("bad restart=none", "v2")).await;
        cluster.run(1).await;
    }
    cluster.run(30).await;

    assert_eq!(cluster.running("web"), "v1 v1 v1");
}

#[tokio::test]
async fn deployment_without_a_release_lowers_a_manual_count_after_the_update() {
    for (image, running) in [("v2", "v2"), ("bad", "v1 v1 v1")] {
        let mut cluster = scaled_to_three().await;

        cluster.deploy(&[&format!("web image={image} on-failure=rollback")]).await;

        cluster.run(2).await;
        assert_eq!(replicas(&cluster), 3);
        cluster.run(60).await;
        assert_eq!(cluster.running("web"), running);
    }
}

#[tokio::test]
async fn automatic_rollback_restores_the_replicas_that_its_release_has_removed() {
    for services in ["web image=bad | api image=v1", "web image=v1 | api image=bad"] {
        let mut cluster = deployed("web image=v1 x3 | api image=v1").await;

        guarded_release(&cluster, services).await;

        assert_eq!(replicas(&cluster), 1);
        cluster.run(60).await;
        assert_eq!(cluster.running("web"), "v1 v1 v1", "{services}");
    }
}

#[tokio::test]
async fn zero_replicas_apply_at_once() {
    let cluster = scaled_to_three().await;

    release(&cluster, "web image=v1 x0 | api image=v2").await;

    assert_eq!(replicas(&cluster), 0);
}

#[tokio::test]
async fn correction_of_a_failed_deployment_keeps_the_manual_count() {
    let mut cluster = scaled_to_three().await;
    cluster.deploy(&["web image=bad"]).await;
    cluster.run(20).await;

    cluster.update("web image=v2 x3").await;
    cluster.run(60).await;

    assert_eq!(cluster.running("web"), "v2 v2 v2");
}

#[tokio::test]
async fn version_that_has_room_only_for_the_deployed_count_succeeds() {
    let mut cluster = scaled_to_three().await;

    let id = release(&cluster, "web image=fits-once host=80:80 | api image=v1").await;
    cluster.run(60).await;

    assert_eq!((states(&cluster, [id]), cluster.running("web").as_str()), ([Succeeded], "fits-once"));
}

#[tokio::test]
async fn count_is_lowered_early_only_for_a_service_that_needs_the_room() {
    for (constraint, expected) in [("", 1), ("where=node.hostname==typo", 3)] {
        let mut cluster = scaled_to_three().await;

        let services = format!("web MIGRATED image=v2 | migrate job image=fits-never {constraint}");
        release(&cluster, &services).await;
        cluster.run(5).await;

        let requested = cluster.manager.service("web").requested_spec().replicas();
        assert_eq!((replicas(&cluster), requested), (expected, Some(expected)), "{constraint}");
    }
}

#[tokio::test]
async fn second_release_supersedes_a_deferring_one_only_with_a_change() {
    for (api, first_outcome) in [("v1", Succeeded), ("v2", model::ReleaseState::Superseded)] {
        let mut cluster = scaled_to_three().await;
        let first = release(&cluster, "web image=v2 | api image=v1").await;
        cluster.run(1).await;

        let second = release(&cluster, &format!("web image=v2 | api image={api}")).await;
        cluster.run(60).await;

        assert_eq!((states(&cluster, [first, second]), replicas(&cluster)), ([first_outcome, Succeeded], 1));
    }
}
