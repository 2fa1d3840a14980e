use control::ErrorKind;

use crate::support::{Cluster, spec};

#[tokio::test]
async fn manual_runs_are_queued_as_far_as_the_overlap_policy_allows() {
    let cluster = Cluster::new().await;
    let cases = [
        ("once", "", 0, "no schedule"),
        ("skip", "drover.schedule=@daily", 1, "has not ended"),
        ("manual", "drover.schedule=@manual", 1, "has not ended"),
        ("due", "drover.schedule=@daily drover.schedule.manual=false", 0, "only when it is due"),
        ("queue", "drover.schedule=@daily drover.schedule.overlap=queue", 10, "full queue"),
    ];

    for (name, labels, accepted, message) in cases {
        cluster.control.create_service(spec(&format!("{name} job {labels}"))).await.unwrap();
        for number in 1..=accepted {
            assert_eq!(cluster.control.run_service(name).await.unwrap().get(), number);
        }
        let error = cluster.control.run_service(name).await.unwrap_err();

        assert_eq!(error.kind, ErrorKind::FailedPrecondition);
        assert!(error.message.contains(message), "{error}");
    }
}

#[tokio::test]
async fn run_conflicts_with_no_update_and_survives_a_rollback() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("dump job drover.schedule=@daily")).await.unwrap();
    let read = cluster.service("dump").meta.version;
    cluster.control.run_service("dump").await.unwrap();
    let status = cluster.service("dump").schedule_status;

    cluster.control.update_service(id, read, spec("dump job drover.schedule=@hourly")).await.unwrap();
    cluster.control.rollback_service(id, cluster.service("dump").meta.version).await.unwrap();

    assert_eq!(cluster.service("dump").schedule_status, status);
}
