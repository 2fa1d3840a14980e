//! Releases that rename a service with visitors.

use model::ReleaseState::{Failed, Succeeded};

use crate::releases::{deployed, release, states};

const ENTRY_POINTS: [&str; 2] = ["publish=8080:80", "drover.route=http://a.test drover.route.port=80"];

#[tokio::test]
async fn renamed_service_is_removed_only_after_its_successor_has_succeeded() {
    for entry_point in ENTRY_POINTS {
        for (image, seconds, outcome) in [("v2", 10, Succeeded), ("bad", 10, Failed), ("deaf", 301, Failed)] {
            let mut cluster = deployed(&format!("web image=v1 {entry_point}")).await;

            let id = release(&cluster, &format!("-web | app image={image} {entry_point}")).await;
            cluster.run(2).await;
            assert_eq!(cluster.running("web"), "v1");

            cluster.run(seconds).await;
            assert_eq!(states(&cluster, [id]), [outcome], "{entry_point} {image}");
            assert_eq!(cluster.manager.view().service_by_name("web").is_some(), outcome == Failed);
        }
    }
}

#[tokio::test]
async fn failed_rename_can_be_scaled_repeated_and_corrected() {
    for entry_point in ENTRY_POINTS {
        let mut cluster = deployed(&format!("web image=v1 {entry_point}")).await;
        cluster.allocate().await;

        for (image, outcome) in [("bad", Failed), ("bad", Failed), ("v2", Succeeded)] {
            cluster.update(&format!("web x2 image=v1 {entry_point}")).await;
            let id = release(&cluster, &format!("-web | app image={image} {entry_point}")).await;
            cluster.allocate().await;
            cluster.run(20).await;

            assert_eq!(states(&cluster, [id]), [outcome], "{entry_point} {image}");
            assert_eq!(cluster.manager.view().service_by_name("web").is_some(), outcome == Failed);
        }
    }
}

#[tokio::test]
async fn only_a_service_with_visitors_that_may_run_twice_is_removed_last() {
    for (stack, is_last) in [
        ("web | nginx publish=8080:80 after=web:service_started", true),
        ("web x2 publish=8080:80 volume=uploads", true),
        ("web publish=8080:80 volume=data", false),
        ("web publish=8080:80 volume=data order=start-first", true),
        ("web publish=8080:80 host=90:90", false),
        ("web", false),
    ] {
        let cluster = deployed(stack).await;

        release(&cluster, &format!("-web | {}", stack.replace("web", "app"))).await;

        assert_eq!(cluster.manager.view().service_by_name("web").is_some(), is_last, "{stack}");
    }
}

#[tokio::test]
async fn successor_that_lacks_room_replaces_no_service_before_it_has_succeeded() {
    for (successor, seconds, outcome) in [
        ("image=fits-once", 20, Succeeded),
        ("image=bad-fits-once", 20, Failed),
        ("image=fits-never where=node.hostname==typo", 610, Failed),
    ] {
        let mut cluster = deployed("web x2 image=v1 publish=8080:80").await;

        let id = release(&cluster, &format!("-web | app x2 {successor} publish=8080:80")).await;
        cluster.run(seconds).await;

        assert_eq!(states(&cluster, [id]), [outcome], "{successor}");
        assert_eq!(cluster.manager.view().service_by_name("web").is_some(), outcome == Failed, "{successor}");
    }
}

#[tokio::test]
async fn good_successor_of_a_failed_release_is_abandoned_until_the_next_one() {
    let route = ENTRY_POINTS[1];
    let mut cluster = deployed(&format!("web image=v1 {route} | api image=v1")).await;
    let is_abandoned =
        |manager: &crate::support::Cluster| manager.view().is_abandoned_successor(&manager.service("app"));

    for (api, outcome) in [("late-crash monitor=10s", Failed), ("v2", Succeeded)] {
        let id = release(&cluster, &format!("-web | app image=v2 {route} | api image={api}")).await;
        assert!(!is_abandoned(&cluster.manager));
        cluster.run(30).await;

        assert_eq!((states(&cluster, [id]), is_abandoned(&cluster.manager)), ([outcome], outcome == Failed));
    }
}
