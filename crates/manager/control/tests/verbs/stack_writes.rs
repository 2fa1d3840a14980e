//! The writes of `docker stack deploy`, which come in any order.

use control::{StackWrites, WriteProgress};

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
    let mut writes = StackWrites::new("shop".into());
    for words in services {
        let control = writes.add(&cluster.manager.control, &spec(&format!("{words} stack=shop"))).unwrap();
        write(&control, words).await;
        control.end_holds(&writes, WriteProgress::Continues).await.unwrap();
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

        cluster.manager.control.end_holds(&writes, progress).await.unwrap();

        for (seconds, expected) in [20, StackWrites::TIMEOUT.as_secs()].into_iter().zip(expected) {
            cluster.run(seconds).await;
            assert_eq!(cluster.running("web"), expected, "{progress:?}");
        }
        assert_eq!(cluster.manager.service("web").hold, None);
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
