//! The tasks and outcomes of releases that are rolled back.

use control::RollbackTarget;
use model::RevisionOutcome::{self, Failed, Succeeded};
use model::Risk;
use orchestrator::revision::Rollback;
use safety::RiskFacts;

use crate::planned_cluster::PlannedCluster;
use crate::support::spec;

fn web(image: &str) -> String {
    format!("web after=migrate:service_completed_successfully image={image}")
}

async fn roll_back(cluster: &PlannedCluster) {
    let target = RollbackTarget::Stack { name: "shop".into(), number: None };
    cluster.manager.control.roll_back(&target, None).await.unwrap();
}

fn outcomes(cluster: &PlannedCluster, name: &str) -> Vec<RevisionOutcome> {
    let manager = &cluster.manager;
    let revisions = orchestrator::revision::of_service(
        &manager.view(),
        &manager.service(name),
        manager.control.proposer().now(),
    );
    revisions.iter().map(|revision| revision.outcome()).collect()
}

async fn assert_no_migration_runs(cluster: &mut PlannedCluster) {
    for _ in 0..20 {
        cluster.run(1).await;
        assert_eq!(cluster.running("migrate"), "");
    }
}

#[tokio::test]
async fn pending_migration_is_discarded() {
    let mut cluster =
        PlannedCluster::with(&["db image=v1", "migrate job after=db image=v1", &web("v1")]).await;
    cluster.deploy(&["db image=bad", "migrate job after=db image=v2", &web("v2")]).await;
    cluster.run(10).await;

    roll_back(&cluster).await;
    cluster.update("db image=v3").await;

    assert_no_migration_runs(&mut cluster).await;
    assert_eq!(outcomes(&cluster, "migrate"), [Succeeded, Failed, Succeeded]);
    cluster.deploy(&["migrate job after=db image=v2", &web("v2")]).await;
    cluster.run(10).await;
    assert_eq!(cluster.running("web"), "v2");
}

#[tokio::test]
async fn failing_migration_is_not_retried_until_it_is_deployed_again() {
    for mode in ["job", "global-job"] {
        let mut cluster = PlannedCluster::with(&[&format!("migrate {mode} image=v1"), &web("v1")]).await;
        let release = [&*format!("migrate {mode} image=bad"), &*web("v2")];
        cluster.deploy(&release).await;
        cluster.run(5).await;

        roll_back(&cluster).await;

        assert_no_migration_runs(&mut cluster).await;
        cluster.deploy(&release).await;
        cluster.run(10).await;
        assert_eq!(cluster.running("migrate"), "bad");
        cluster.run(40).await;
        // Outside of a release, the job keeps its restart policy.
        assert_eq!(outcomes(&cluster, "migrate"), [Succeeded, Failed, model::RevisionOutcome::Pending]);
    }
}

#[tokio::test]
async fn running_migration_is_not_interrupted() {
    let mut cluster = PlannedCluster::with(&["migrate job image=v1", &web("v1")]).await;
    cluster.deploy(&["migrate job image=v2", &web("v2")]).await;
    cluster.run(1).await;

    roll_back(&cluster).await;
    cluster.run(10).await;

    assert_eq!(outcomes(&cluster, "migrate"), [Succeeded, Succeeded]);
    assert_eq!(cluster.running("web"), "v1");
}

#[tokio::test]
async fn update_behind_a_failed_migration_has_failed() {
    let mut cluster = PlannedCluster::with(&["migrate job image=v1", &web("v1")]).await;
    cluster.deploy(&["migrate job restart=failure attempts=1 image=bad", &web("v2")]).await;
    cluster.run(20).await;
    assert_eq!(outcomes(&cluster, "web"), [Succeeded, Failed]);

    for words in ["migrate job image=v3", &web("v3")] {
        cluster.deploy(&[words]).await;
        cluster.run(1).await;
    }

    assert_eq!(outcomes(&cluster, "web")[1], Failed);
}

#[tokio::test]
async fn scaling_a_job_is_no_revision() {
    let cluster = PlannedCluster::with(&["batch job=1/1"]).await;

    cluster.update("batch job=1/2").await;

    assert_eq!(outcomes(&cluster, "batch"), [Succeeded]);
}

#[tokio::test]
async fn rollback_without_a_configuration_has_the_order_of_updates() {
    for (config, running) in [("", "v2"), ("rollback-parallel=1", "")] {
        let mut cluster =
            PlannedCluster::with(&[&format!("web order=start-first image=unhealthy {config}")]).await;
        cluster.deploy(&["web order=start-first image=v2"]).await;
        cluster.run(20).await;

        let target = RollbackTarget::Stack { name: "shop".into(), number: Some(1) };
        cluster.manager.control.roll_back(&target, None).await.unwrap();
        cluster.run(5).await;

        assert_eq!(cluster.running("web"), running);
    }
}

#[tokio::test]
async fn failed_release_with_one_service_rolled_back_is_no_default_target() {
    let mut cluster = PlannedCluster::with(&["api image=v1", "web image=v1"]).await;
    cluster.deploy(&["api image=v2", "web image=bad"]).await;
    cluster.run(20).await;
    let target = RollbackTarget::Service { name: "web".into(), number: 1 };
    cluster.manager.control.roll_back(&target, None).await.unwrap();
    cluster.run(20).await;
    cluster.deploy(&["api image=v3", "web image=v3"]).await;
    cluster.run(20).await;

    roll_back(&cluster).await;
    cluster.run(20).await;

    assert_eq!([cluster.running("api"), cluster.running("web")], ["v1", "v1"]);
}

#[tokio::test]
async fn revision_is_restored_although_a_later_deployment_of_it_is_pending() {
    let mut cluster = PlannedCluster::with(&["migrate job image=v1", &web("v1")]).await;
    for (migration, image) in [("v2", "v2"), ("bad", "v1")] {
        cluster.deploy(&[&format!("migrate job image={migration}"), &web(image)]).await;
        cluster.run(20).await;
    }

    let target = RollbackTarget::Stack { name: "shop".into(), number: Some(1) };
    cluster.manager.control.roll_back(&target, None).await.unwrap();
    cluster.run(20).await;

    assert_eq!(cluster.running("web"), "v1");
}

const ROUTED: &str = "web drover.route=http://a.test drover.autoscale.target=cpu=1";

#[tokio::test]
async fn rollback_passes_over_tuning_and_keeps_it() {
    let mut cluster = PlannedCluster::with(&[&format!("{ROUTED} image=v1")]).await;
    for words in ["image=v2", "image=v3 drover.retries=0"] {
        cluster.deploy(&[&format!("{ROUTED} {words}")]).await;
        cluster.run(20).await;
    }
    let tuned = format!("{ROUTED} image=v3 drover.retries=0 drover.route.allow=::1");
    for max in 3..=6 {
        cluster.update(&format!("{tuned} x2 drover.autoscale=2..{max}")).await;
        cluster.run(10).await;
    }

    for running in ["v2 v2", "v1 v1"] {
        roll_back(&cluster).await;
        cluster.run(30).await;

        let expected = spec(&format!("{ROUTED} drover.route.allow=::1 drover.autoscale=2..6 stack=shop"));
        assert_eq!(cluster.running("web"), running);
        assert_eq!(cluster.manager.service("web").spec.labels, expected.labels);
    }
}

#[tokio::test]
async fn tuning_does_not_displace_the_previous_release() {
    let mut cluster = PlannedCluster::with(&["web image=v1"]).await;
    for length in [1, 2].repeat(30) {
        cluster.update(&format!("web image=v2 drover.queue.length={length}")).await;
        cluster.run(20).await;
    }

    roll_back(&cluster).await;

    assert_eq!(cluster.manager.service("web").spec.task.container.image, "v1");
}

#[tokio::test]
async fn scaled_service_returns_to_its_previous_release() {
    for tuning in ["x2", "x2 drover.autoscale=2..4"] {
        let mut cluster = PlannedCluster::with(&["web image=v1"]).await;
        // Autoscaling needs the reservation, which the first revision lacks.
        for words in ["", tuning] {
            cluster.update(&format!("web image=v2 cpu=1 {words}")).await;
            cluster.run(20).await;
        }

        let target = RollbackTarget::LastGoodOfService { name: "web".into() };
        cluster.manager.control.roll_back(&target, None).await.unwrap();
        cluster.run(30).await;

        assert_eq!(cluster.running("web"), "v1 v1", "{tuning}");
    }
}

#[tokio::test]
async fn rollback_that_undoes_only_a_scaling_gets_a_note() {
    let mut cluster = PlannedCluster::with(&["web image=v1"]).await;
    for words in ["web image=v2", "web image=v2 x2"] {
        cluster.update(words).await;
        cluster.run(20).await;
    }
    let (control, service) = (&cluster.manager.control, cluster.manager.service("web"));

    let facts = RiskFacts { is_rollback: true, ..RiskFacts::default() };
    let warnings =
        safety::risk_warnings(&control.view(), &service.previous_spec().unwrap().0, &facts).concat();

    assert!(warnings.contains("undoes only the scaling"), "{warnings}");
    let advised = RollbackTarget::Service { name: "web".into(), number: 1 };
    control.plan_rollback(&cluster.manager.view(), &advised).unwrap();
    control.rollback_service(service.id, service.meta.version).await.unwrap();
    assert_eq!(cluster.manager.service("web").spec.replicas(), Some(1));
}

#[tokio::test]
async fn rollback_of_images_has_none_of_the_risks_of_a_whole_one() {
    let mut cluster = PlannedCluster::with(&[&format!("{ROUTED} image=v1 volume=old")]).await;
    cluster.deploy(&[&format!("{ROUTED} image=v2 volume=new drover.route.allow=::1"), "added"]).await;
    cluster.run(20).await;
    let (view, facts) = (cluster.manager.view(), RiskFacts { is_rollback: true, ..RiskFacts::default() });
    let accepted = [Risk::AbandonedData, Risk::RemovedRestriction, Risk::MissingVolume];
    let control = cluster.manager.control.clone().with_accepted_risks(accepted.into());
    let plan = |target| {
        let steps = control.plan_rollback(&view, &target).unwrap().steps;
        let spec = &steps[0].action.target().unwrap().spec;
        let risks = safety::risks(&view, spec, &facts);
        // The node of this cluster reports no volumes.
        let names =
            Risk::join(risks.iter().map(|it| &it.finding.risk).filter(|it| **it != Risk::MissingVolume));
        format!("{} {} [{names}]", steps.len(), spec.task.container.image)
    };

    let whole = plan(RollbackTarget::Stack { name: "shop".into(), number: None });
    let images = plan(RollbackTarget::StackImages { name: "shop".into(), number: None });

    assert_eq!([whole, images], ["2 v1 [abandoned-data,removed-restriction]", "1 v1 []"]);
}

#[tokio::test]
async fn automatic_rollback_leaves_a_service_that_runs_well_on_a_new_volume() {
    let mut cluster = PlannedCluster::with(&["db image=v1 volume=old", "web image=v1 volume=a"]).await;
    cluster.deploy(&["db image=v2 volume=new", "web image=bad volume=b"]).await;
    cluster.run(20).await;
    let (view, now) = (cluster.manager.view(), cluster.manager.control.proposer().now());

    let steps = Rollback::automatic(&view, "shop", 2, now).unwrap().steps;

    assert_eq!(
        Vec::from_iter(steps.iter().map(|it| (&*it.name, it.action.is_change()))),
        [("db", false), ("web", true)]
    );
    assert!(Rollback::automatic(&view, "shop", 1, now).is_none());
}

#[tokio::test]
async fn rollback_neither_stops_an_added_job_nor_repeats_a_finished_service() {
    let mut cluster = PlannedCluster::with(&["seed restart=none monitor=1s image=once1"]).await;
    cluster.deploy(&["seed restart=none monitor=1s image=once2"]).await;
    cluster.run(20).await;
    cluster.deploy(&["migrate job image=v2"]).await;
    cluster.run(1).await;

    let target = RollbackTarget::Stack { name: "shop".into(), number: Some(1) };
    cluster.manager.control.roll_back(&target, None).await.unwrap();
    cluster.run(1).await;

    assert_eq!(cluster.running("migrate"), "v2");
    assert_eq!(cluster.manager.service("seed").spec.task.container.image, "once2");
}

#[tokio::test]
async fn version_with_a_worse_verdict_is_passed_over() {
    for (state, expected) in [(model::VerdictState::Worse, "v1"), (model::VerdictState::Passed, "v2")] {
        let mut cluster = PlannedCluster::with(&["web image=v1"]).await;
        for words in ["web image=v2", "web image=v2 drover.drain.timeout=1s", "web image=v3"] {
            cluster.deploy(&[words]).await;
            cluster.run(20).await;
        }
        let mut service = model::Service::clone(&cluster.manager.service("web"));
        service.request_check.record(model::Verdict { revision: 2, state, ..Default::default() });
        cluster.manager.put(vec![store::Change::Put(service.into())]).await;

        roll_back(&cluster).await;
        cluster.run(20).await;

        assert_eq!(cluster.running("web"), expected);
    }
}

#[tokio::test]
async fn service_rollback_restores_no_rejected_version() {
    let mut cluster = PlannedCluster::with(&["web image=v1"]).await;
    for words in ["web image=bad", "web image=bad cpu=1"] {
        cluster.update(words).await;
        cluster.run(20).await;
        let mut service = model::Service::clone(&cluster.manager.service("web"));
        let (version, state) = (service.spec_version, model::VerdictState::Worse);
        service.request_check.record(model::Verdict {
            version,
            state,
            fails_update: true,
            ..Default::default()
        });
        cluster.manager.put(vec![store::Change::Put(service.into())]).await;
    }

    for is_accepted in [true, false] {
        let service = cluster.manager.service("web");
        let result = cluster.manager.control.rollback_service(service.id, service.meta.version).await;

        assert_eq!(result.is_ok(), is_accepted, "{result:?}");
        assert_eq!(cluster.manager.service("web").spec.task.container.image, "v1");
    }
}
