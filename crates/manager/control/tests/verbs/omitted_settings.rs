//! The failure action of a service that names none, and omitted settings at format 6.

use control::ReleaseRequest;
use model::{FormatVersion, ReleaseFailureAction, ReleaseId, ReleaseStep};

use crate::planned_cluster::PlannedCluster;
use crate::support::spec_in_stack;

#[tokio::test]
async fn failed_update_is_rolled_back_if_an_earlier_version_has_worked() {
    for (format, first, outcome) in [
        (FormatVersion::V7, "v1", "rollback completed"),
        (FormatVersion::V7, "bad-start", "update paused"),
        (FormatVersion::V6, "v1", "update paused"),
    ] {
        let mut cluster =
            PlannedCluster::with_format(format, &[&format!("web defaults image={first}")]).await;

        cluster.update("web defaults image=bad").await;
        cluster.run(20).await;

        assert!(cluster.status("web").starts_with(outcome), "{format} {first}: {}", cluster.status("web"));
    }
}

#[tokio::test]
async fn update_of_a_release_with_the_action_pause_stays_paused() {
    let mut cluster = PlannedCluster::with(&["web defaults image=v1"]).await;
    let steps = vec![ReleaseStep::put(spec_in_stack("web defaults image=bad"))];
    let mut request = ReleaseRequest::new(ReleaseId::from_bits(1), "shop", steps);
    request.failure_action = Some(ReleaseFailureAction::Pause);

    cluster.manager.control.create_release(request).await.unwrap();
    cluster.run(20).await;

    assert!(cluster.status("web").starts_with("update paused"), "{}", cluster.status("web"));
}

#[tokio::test]
async fn format_6_stores_an_order_and_only_a_named_pause() {
    for (words, stored) in [("defaults", "defaults order=stop-first"), ("defaults on-failure=pause", "")] {
        let mut cluster = PlannedCluster::with_format(FormatVersion::V6, &["web defaults image=v1"]).await;

        cluster.update(&format!("web monitor=2s image=v2 {words}")).await;
        cluster.run(1).await;

        let service = cluster.manager.service("web");
        assert_eq!(service.spec.update, spec_in_stack(format!("web monitor=2s {stored}").trim()).update);
        assert_eq!(service.update_status.unwrap().defaults, None);
    }
}

#[tokio::test]
async fn crashes_from_before_a_new_attempt_do_not_fail_it() {
    let mut cluster = PlannedCluster::with(&["web image=bad"]).await;
    cluster.run(60).await;
    while cluster.running("web").is_empty() {
        cluster.run(1).await;
    }
    let id = cluster.manager.service("web").id;
    let failed = cluster.manager.view().latest_revision(id).unwrap().id;

    cluster.deploy(&["web image=bad"]).await;
    cluster.run(4).await;

    let attempt = cluster.manager.view().latest_revision(id).unwrap().clone();
    assert!(attempt.id != failed && !attempt.state.is_failure(), "{:?}", attempt.state);
}
