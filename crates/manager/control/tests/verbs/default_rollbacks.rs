//! Rollbacks whose failure action or target nobody has named.

use std::sync::Arc;

use control::{ReleaseRequest, RollbackTarget};
use model::ReleaseState::{Failed, Running, Succeeded};
use model::{MountReport, ReleaseId, ReleaseOperation, Service, Task, Verdict, VerdictState};
use store::Change;

use crate::planned_cluster::PlannedCluster;
use crate::releases::{deployed, guarded_release, release, request, states};

/// The prefix of the images that the stack has built.
const BUILT: &str = "localhost:5000/stacks/shop/";

/// Returns a release without a failure action. Its services have none either, unless the text names one.
fn plain_request(services: &str) -> ReleaseRequest {
    let mut plain = ReleaseRequest { failure_action: None, ..request(services) };
    for step in plain.steps.iter_mut().filter(|_| !services.contains("on-failure")) {
        if let ReleaseOperation::Put(spec) = &mut step.operation {
            spec.update.get_or_insert_default().failure_action = None;
        }
    }
    plain
}

async fn plain_release(cluster: &mut PlannedCluster, services: &str) -> ReleaseId {
    let id = cluster.manager.control.create_release(plain_request(services)).await.unwrap().id;
    cluster.run(60).await;
    id
}

async fn roll_back(cluster: &mut PlannedCluster, target: RollbackTarget) {
    cluster.manager.control.roll_back(&target, None).await.unwrap();
    cluster.run(60).await;
}

fn stack() -> RollbackTarget {
    RollbackTarget::Stack { name: "shop".into(), number: None }
}

fn web() -> RollbackTarget {
    RollbackTarget::LastGoodOfService { name: "web".into() }
}

fn image(cluster: &PlannedCluster, name: &str) -> String {
    cluster.manager.service(name).spec.task.container.image.clone()
}

/// Lets the node report on the mounts of the tasks of `db`.
async fn report(cluster: &PlannedCluster, mounts: MountReport) {
    let view = cluster.manager.view();
    let changes = view.tasks_of_service(cluster.manager.service("db").id).map(|task| {
        let mut task = Task::clone(task);
        task.status.mounts = Some(Arc::new(mounts.clone()));
        Change::Put(task.into())
    });
    cluster.manager.put(changes.collect()).await;
}

/// Lets `db` fail with another spec, in a release or in an update. Returns the reason.
async fn fail_with_mounts(
    cluster: &mut PlannedCluster,
    is_release: bool,
    words: &str,
    mounts: MountReport,
) -> String {
    let (control, request) = (&cluster.manager.control, plain_request(words));
    if is_release {
        control.create_release(request).await.unwrap();
    } else {
        let (db, spec) = (cluster.manager.service("db"), request.steps[0].spec().unwrap().clone());
        control.update_service(db.id, db.meta.version, spec).await.unwrap();
    }
    cluster.run(2).await;
    cluster.crash("db").await;
    report(cluster, mounts).await;
    cluster.run(60).await;
    cluster.status("db")
}

#[tokio::test]
async fn failed_release_is_rolled_back_as_a_whole_unless_its_service_pauses() {
    for (setting, version) in [("", 1), ("on-failure=pause", 2)] {
        let mut cluster = deployed(&format!("api image={BUILT}api:1 | web after=api image=v1")).await;

        let id = plain_release(
            &mut cluster,
            &format!("api image={BUILT}api:2 | web after=api image=bad {setting}"),
        )
        .await;

        assert_eq!(states(&cluster, [id]), [Failed]);
        assert_eq!(cluster.running("api"), format!("{BUILT}api:{version}"));
    }
}

#[tokio::test]
async fn failed_first_deployment_keeps_its_tasks() {
    let mut cluster = PlannedCluster::with(&[]).await;

    let id = plain_release(&mut cluster, "api image=v1 | web image=fits-never").await;
    cluster.run(600).await;

    let rollback = cluster.manager.view().release(id).unwrap().rollback;
    assert_eq!((states(&cluster, [id]), rollback, &*cluster.running("api")), ([Failed], None, "v1"));
}

#[tokio::test]
async fn stack_that_has_never_succeeded_is_not_rolled_back() {
    let mut cluster = PlannedCluster::with(&[]).await;

    for web in ["bad1", "bad1", "bad2"] {
        let id = plain_release(&mut cluster, &format!("db image=v1 | web after=db image={web}")).await;
        cluster.run(60).await;

        let rollback = cluster.manager.view().release(id).unwrap().rollback;
        assert_eq!((states(&cluster, [id]), rollback, &*image(&cluster, "web")), ([Failed], None, web));
    }
}

#[tokio::test]
async fn healthy_foreign_image_stays_unless_a_failed_service_has_it_too() {
    for (web, expected) in [("v3", "v2"), ("v2", "v1")] {
        let mut cluster = deployed("wiki image=v1 | web after=wiki image=v1").await;
        let request = plain_request(&format!("wiki image=v2 cpu=1 | web after=wiki image={web}"));
        let id = cluster.manager.control.create_release(request).await.unwrap().id;
        while cluster.running("web") != web {
            assert_eq!(states(&cluster, [id]), [Running]);
            cluster.run(1).await;
        }

        let new_resources = cluster.manager.service("wiki").spec.task.resources.clone();
        cluster.crash("web").await;
        cluster.run(60).await;

        let reason = cluster.manager.view().release(id).unwrap().failure.clone().unwrap().reason;
        assert_eq!([cluster.running("wiki"), cluster.running("web")], [expected, "v1"], "{reason}");
        assert_eq!(reason.contains("wiki keeps its new image"), expected == "v2", "{reason}");

        roll_back(&mut cluster, stack()).await;

        assert_eq!([cluster.running("wiki"), cluster.running("web")], [expected, "v1"]);
        assert_eq!(cluster.manager.service("wiki").spec.task.resources == new_resources, expected == "v2");
    }
}

#[tokio::test]
async fn service_that_keeps_its_image_keeps_its_new_dependency() {
    let mut cluster = deployed("wiki image=v1 | web after=wiki image=v1").await;

    let services = "cache image=v1 | extra image=v1 | wiki after=cache image=v2 | web after=wiki image=bad";
    let id = plain_release(&mut cluster, services).await;
    cluster.run(60).await;
    roll_back(&mut cluster, stack()).await;

    assert_eq!(states(&cluster, [id]), [Failed]);
    assert_eq!(["cache", "wiki", "web"].map(|name| cluster.running(name)), ["v1", "v2", "v1"]);
    assert!(cluster.manager.view().service_by_name("extra").is_none());
}

#[tokio::test]
async fn image_behind_a_rejected_service_returns_unless_that_has_new_code() {
    for (new_image, expected) in [("v3".to_owned(), "v1"), (format!("{BUILT}web:3"), "v2")] {
        let mut cluster = deployed("app image=v1 | web after=app image=v1").await;
        let request = plain_request(&format!("app image=v2 | web after=app image={new_image}"));
        let id = cluster.manager.control.create_release(request).await.unwrap().id;
        while cluster.running("web") != new_image {
            assert_eq!(states(&cluster, [id]), [Running]);
            cluster.run(1).await;
        }

        let mut web = Service::clone(&cluster.manager.service("web"));
        web.request_check.record(Verdict {
            started_at: web.update_status.as_ref().and_then(|it| it.started_at).unwrap(),
            revision: web.revisions.active.unwrap(),
            version: web.spec_version,
            state: VerdictState::Worse,
            fails_update: true,
            ..Verdict::default()
        });
        cluster.manager.put(vec![Change::Put(web.into())]).await;
        cluster.run(60).await;

        assert_eq!(states(&cluster, [id]), [Failed]);
        assert_eq!(["app", "web"].map(|name| cluster.running(name)), [expected, "v1"]);
    }
}

#[tokio::test]
async fn only_an_image_that_may_have_converted_data_stays_after_its_failure() {
    let database = MountReport { exclusive: vec!["/data".into()], ..MountReport::default() };
    let sqlite = MountReport { sqlite: vec!["/data".into()], ..MountReport::default() };
    let unchanged = |mounts: &MountReport| MountReport { has_unchanged_databases: true, ..mounts.clone() };
    let built = format!("image={BUILT}db:2");
    for is_release in [true, false] {
        for (change, mounts, expected) in [
            ("image=v2", &database, "v2"),
            ("image=v2", &sqlite, "v2"),
            ("image=v2", &unchanged(&database), "v1"),
            ("image=v2", &unchanged(&sqlite), "v1"),
            ("image=v2", &MountReport::default(), "v1"),
            (built.as_str(), &sqlite, "v1"),
            ("image=v1 cpu=1", &database, "v1"),
        ] {
            let mut cluster = PlannedCluster::with(&[]).await;
            plain_release(&mut cluster, "db image=v1 volume=data").await;

            let words = format!("db volume=data {change}");
            let status = fail_with_mounts(&mut cluster, is_release, &words, mounts.clone()).await;

            assert_eq!(image(&cluster, "db"), expected, "{change}: {status}");
            let outcome = if expected == "v2" { "db keeps its new image" } else { "rollback completed" };
            assert!(status.contains(outcome), "{change}: {status}");
        }
    }
}

#[tokio::test]
async fn kept_image_returns_only_with_a_named_revision() {
    let database = MountReport { exclusive: vec!["/data".into()], ..MountReport::default() };
    let of_db = RollbackTarget::LastGoodOfService { name: "db".into() };
    for (is_release, target) in [(true, stack()), (true, of_db.clone()), (false, stack()), (false, of_db)] {
        let mut cluster = PlannedCluster::with(&[]).await;
        plain_release(&mut cluster, "db image=v1 volume=data").await;
        fail_with_mounts(&mut cluster, is_release, "db image=v2 volume=data", database.clone()).await;

        let plan = cluster.manager.control.plan_rollback(&cluster.manager.view(), &target).unwrap();
        roll_back(&mut cluster, target).await;

        assert_eq!(image(&cluster, "db"), "v2");
        assert!(plan.steps[0].kept_image.as_ref().unwrap().starts_with("db keeps its new image"));

        roll_back(&mut cluster, RollbackTarget::Service { name: "db".into(), number: 1 }).await;

        assert_eq!(image(&cluster, "db"), "v1");
    }
}

#[tokio::test]
async fn kept_image_stays_after_a_rollback_has_returned_to_it() {
    let database = MountReport { exclusive: vec!["/data".into()], ..MountReport::default() };
    let mut cluster = PlannedCluster::with(&[]).await;
    plain_release(&mut cluster, "db image=v1 volume=data | web after=db image=v1").await;
    report(&cluster, database.clone()).await;
    plain_release(&mut cluster, "db image=v2 volume=data | web after=db image=bad").await;
    cluster.run(60).await;
    let unchanged = MountReport { has_unchanged_databases: true, ..database.clone() };
    fail_with_mounts(&mut cluster, true, "db image=v3 volume=data", unchanged).await;
    report(&cluster, database).await;

    roll_back(&mut cluster, stack()).await;

    assert_eq!(image(&cluster, "db"), "v2");
}

#[tokio::test]
async fn rollbacks_name_the_good_deployment_and_then_go_further_back() {
    let mut cluster = deployed("web image=v1").await;
    plain_release(&mut cluster, "web image=v2").await;
    for words in ["web image=bad1", "web image=bad2"] {
        let id = plain_release(&mut cluster, words).await;

        let view = cluster.manager.view();
        let rollback = view.release(view.release(id).unwrap().rollback.unwrap()).unwrap();
        assert_eq!(rollback.kind.restored_number(), Some(2));
    }

    for expected in ["v2", "v1"] {
        roll_back(&mut cluster, stack()).await;

        assert_eq!(cluster.running("web"), expected);
    }
}

#[tokio::test]
async fn rollback_after_an_automatic_one_does_not_go_back_twice() {
    for target in [stack(), web()] {
        let mut cluster = deployed("web image=v1").await;
        plain_release(&mut cluster, "web image=v2").await;
        plain_release(&mut cluster, "web image=bad").await;
        assert_eq!(cluster.running("web"), "v2");

        roll_back(&mut cluster, target).await;

        assert_eq!(cluster.running("web"), "v2");
    }
}

#[tokio::test]
async fn further_rollback_of_a_stack_goes_further_back() {
    let mut cluster = deployed("api image=v1 | web image=v1").await;
    plain_release(&mut cluster, "api image=v2 | web image=v2").await;
    let failed = guarded_release(&cluster, "api image=v3 | web image=bad").await;
    cluster.run(60).await;
    let rollback = cluster.manager.view().release(failed).unwrap().rollback.unwrap();
    assert_eq!(states(&cluster, [rollback]), [Succeeded]);

    for expected in ["v2", "v1"] {
        roll_back(&mut cluster, stack()).await;

        assert_eq!(["api", "web"].map(|name| cluster.running(name)), [expected; 2]);
    }
}

#[tokio::test]
async fn failed_releases_displace_no_good_one() {
    let release = |api: &str, web: &str| format!("api image={BUILT}{api} | web after=api image={web}");
    let mut cluster = deployed(&release("v1", "v1")).await;
    plain_release(&mut cluster, &release("v2", "v2")).await;
    for version in 3..=7 {
        plain_release(&mut cluster, &release(&format!("v{version}"), &format!("bad{version}"))).await;
    }

    for expected in ["v2", "v1"] {
        roll_back(&mut cluster, stack()).await;

        assert_eq!(
            [cluster.running("api"), cluster.running("web")],
            [format!("{BUILT}{expected}"), expected.into()]
        );
    }
}

#[tokio::test]
async fn service_returns_past_all_failed_revisions_and_keeps_its_scaling() {
    let mut cluster = deployed("web image=v1").await;
    for words in ["web image=bad1", "web image=bad2"] {
        release(&cluster, words).await;
        cluster.run(30).await;
    }
    cluster.manager.control.scale_service(cluster.manager.service("web").id, 2).await.unwrap();

    for _ in 0..2 {
        roll_back(&mut cluster, web()).await;

        assert_eq!(cluster.running("web"), "v1 v1");
    }
}

#[tokio::test]
async fn project_volume_is_data_only_once_a_version_has_succeeded_with_it() {
    for (image, is_refused) in [("bad", false), ("v2", true)] {
        let mut cluster = deployed("web image=v1").await;
        release(&cluster, &format!("web image={image} project=1")).await;
        cluster.run(30).await;

        let plan = cluster.manager.control.plan_rollback(&cluster.manager.view(), &stack());

        assert_eq!(plan.is_err(), is_refused, "{plan:?}");
    }
}
