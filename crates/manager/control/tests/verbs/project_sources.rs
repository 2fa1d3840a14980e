//! The project archive that a volume is to have, during and after releases.

use control::RollbackTarget;
use model::ReleaseState::{Failed, Succeeded};
use model::Risk;

use crate::planned_cluster::PlannedCluster;
use crate::releases::{deployed, guarded_release, release, request, states};

/// Returns the version of the files in the volume.
fn files(cluster: &PlannedCluster) -> String {
    let view = cluster.manager.view();
    view.project_sources(view.services())["shop_files"].rsplit('0').next().unwrap().to_owned()
}

fn shop(version: u8, migrate: &str, web: &str) -> String {
    format!(
        "migrate job image={migrate} project={version} | web MIGRATED image={web} project={version} \
         | worker image=v1 project={version} | db image=v1 project=1/data"
    )
}

#[tokio::test]
async fn migration_gets_the_new_files_and_a_failure_takes_them_back() {
    for is_guarded in [false, true] {
        for (migrate, web, expected) in
            [("v1", "v1", "2"), ("bad restart=none", "v1", "1"), ("v1", "bad", "1")]
        {
            let mut cluster = deployed(&shop(1, "v1", "v1")).await;
            let services = shop(2, migrate, web);

            if is_guarded {
                guarded_release(&cluster, &services).await
            } else {
                release(&cluster, &services).await
            };

            cluster.run(1).await;
            assert_eq!(files(&cluster), "2", "{services}");
            cluster.run(60).await;
            assert_eq!(files(&cluster), expected, "{services}");
        }
    }
}

#[tokio::test]
async fn second_failure_does_not_return_to_the_files_of_the_first() {
    // The ids of the services decide which of them comes first.
    for [bad, good] in [["a", "b"], ["b", "a"]] {
        let mut cluster = deployed("a image=v1 project=1 | b image=v1 project=1").await;

        for version in [2, 3] {
            let services = format!(
                "{bad} image=late-crash monitor=20s project={version} | {good} image=v1 project={version}"
            );
            release(&cluster, &services).await;
            cluster.run(40).await;
        }

        assert_eq!(files(&cluster), "1");
    }
}

#[tokio::test]
async fn files_wait_until_the_release_reaches_a_service_that_mounts_them() {
    let services =
        |version| format!("migrate job image=v{version} | web MIGRATED image=v1 project={version}");
    let mut cluster = deployed(&services(1)).await;

    release(&cluster, &services(2)).await;

    cluster.run(2).await;
    assert_eq!(files(&cluster), "1");
    cluster.run(20).await;
    assert_eq!(files(&cluster), "2");
}

#[tokio::test]
async fn correction_delivers_the_same_files_again() {
    let mut cluster = deployed(&shop(1, "v1", "v1")).await;
    guarded_release(&cluster, &shop(2, "v1", "bad")).await;
    cluster.run(60).await;

    let id = guarded_release(&cluster, &shop(2, "v2", "v2")).await;

    cluster.run(1).await;
    assert_eq!(files(&cluster), "2");
    cluster.run(60).await;
    assert_eq!((states(&cluster, [id]), files(&cluster).as_str()), ([Succeeded], "2"));
}

#[tokio::test]
async fn rollback_of_the_stack_returns_to_the_earlier_files() {
    let mut cluster = deployed(&shop(1, "v1", "v1")).await;
    release(&cluster, &shop(2, "v1", "v1")).await;
    cluster.run(60).await;

    let target = RollbackTarget::Stack { name: "shop".into(), number: None };
    cluster.manager.control.roll_back(&target, None).await.unwrap();
    cluster.run(60).await;

    assert_eq!(files(&cluster), "1");
}

#[tokio::test]
async fn only_an_unproven_update_fails_for_conflicts_that_nobody_has_accepted() {
    let accepts =
        |cluster: &PlannedCluster| cluster.manager.view().accepted_conflicts().get("shop_files").copied();
    for (risks, expected) in [(None, Some(false)), (Some(Risk::FileConflict), Some(true))] {
        let mut cluster = deployed("web image=v1 project=1").await;
        let control = cluster.manager.control.clone().with_accepted_risks(risks.into_iter().collect());

        control.create_release(request("web image=v1 project=2")).await.unwrap();

        cluster.run(1).await;
        assert_eq!(accepts(&cluster), expected);
        cluster.run(60).await;
        assert_eq!(accepts(&cluster), None);
        let target = RollbackTarget::Stack { name: "shop".into(), number: None };
        cluster.manager.control.roll_back(&target, None).await.unwrap();
        cluster.run(1).await;
        assert_eq!((accepts(&cluster), files(&cluster).as_str()), (None, "1"));
    }
}

#[tokio::test]
async fn mount_of_a_path_in_the_volume_chooses_no_files_but_can_reject_them() {
    let mut cluster = deployed("web image=v1 project=1 | nginx image=v1 project=1/conf").await;
    for (nginx, web, expected) in [
        ("image=v1 project=1/conf", 2, "2"),
        ("image=v2 project=1/conf", 2, "2"),
        ("image=bad project=1/conf on-failure=rollback", 2, "2"),
        ("image=bad project=3/conf on-failure=rollback", 3, "2"),
    ] {
        release(&cluster, &format!("web image=v1 project={web} | nginx {nginx}")).await;
        cluster.run(60).await;

        assert_eq!(files(&cluster), expected, "{nginx}");
    }
}

#[tokio::test]
async fn update_of_a_service_that_releases_leave_out_brings_no_old_files_back() {
    let mut cluster = deployed("web image=v1 project=1 | worker image=v1 project=1").await;
    release(&cluster, "web image=v1 project=2").await;
    cluster.run(20).await;

    cluster.update("worker image=v2 project=1").await;
    cluster.run(20).await;

    assert_eq!(files(&cluster), "2");
}

#[tokio::test]
async fn paused_update_restarts_the_earlier_version_with_its_files_unless_the_image_is_new() {
    for (image, is_restored) in [("v1", true), ("v2", false)] {
        let web = "web publish=80:80 drover.update.check_requests=true";
        let mut cluster = PlannedCluster::with(&[&format!("{web} image=v1 project=1")]).await;
        let first = cluster.manager.service("web").spec_version;
        cluster.update(&format!("{web} image={image} project=2")).await;
        cluster.run(2).await;

        cluster.crash("web").await;
        cluster.run(20).await;

        let view = cluster.manager.view();
        let has_first = view.tasks().any(|task| task.is_ready() && task.spec_version == first);
        assert_eq!((has_first, files(&cluster).as_str()), (is_restored, "1"), "{image}");
    }
}

#[tokio::test]
async fn replica_that_runs_with_the_earlier_files_does_not_prove_the_new_ones() {
    let mut cluster = deployed("web image=v1 project=1").await;
    release(&cluster, "web image=v1 project=2").await;
    cluster.run(2).await;
    cluster.crash("web").await;
    cluster.run(30).await;

    let repeated = release(&cluster, "web image=v1 project=2").await;
    cluster.run(30).await;

    assert_eq!((states(&cluster, [repeated]), files(&cluster).as_str()), ([Failed], "1"));
}
