use control::{Control, Error, RollbackTarget};
use model::{RegistryAuth, Timestamp};
use orchestrator::revision::Author;
use store::{Draft, Env, Touched};

use crate::planned_cluster::PlannedCluster;
use crate::support::{Cluster, spec};

fn deployment(cluster: &Cluster) -> Control {
    let deployment = cluster.view().index().to_string();
    cluster.control.clone().with_author(Author {
        user: "ci".into(),
        deployment,
        is_deployment: true,
        ..Author::default()
    })
}

async fn write(control: Control, spec: model::ServiceSpec) {
    match control.view().service_by_name(&spec.name) {
        Some(service) => control.update_service(service.id, service.meta.version, spec).await.unwrap(),
        None => drop(control.create_service(spec).await.unwrap()),
    }
}

/// Writes services concurrently. Since no tasks run, only those without replicas succeed.
async fn deploy(cluster: &Cluster, services: &str) {
    let control = deployment(cluster);
    let writes = services.split('|').map(|words| write(control.clone(), spec(&format!("{words} stack=s"))));
    writes.collect::<tokio::task::JoinSet<_>>().join_all().await;
}

async fn roll_back(cluster: &Cluster, number: Option<u32>) -> Result<String, Error> {
    cluster.control.roll_back(&RollbackTarget::Stack { name: "s".into(), number }, None).await?;
    let view = cluster.view();
    let mut images: Vec<_> = view.services().map(|it| it.spec.task.container.image.as_str()).collect();
    images.sort_unstable();
    Ok(images.join(" "))
}

async fn run_stage(cluster: &Cluster) {
    let mut draft = Draft::new(cluster.view());
    orchestrator::revision::plan(
        &mut draft,
        &Touched::Everything,
        &mut Env::new(Timestamp(1_000), &mut || 0),
    );
    cluster.put(draft.into_plan().changes).await;
}

fn history(cluster: &Cluster, name: &str) -> Vec<String> {
    let revisions =
        orchestrator::revision::of_service(&cluster.view(), &cluster.service(name), Timestamp(1_000));
    revisions
        .iter()
        .map(|it| format!("{} {} {:?} {:?}", it.id.number, it.user, it.action, it.outcome()))
        .collect()
}

#[tokio::test]
async fn ten_revisions_are_kept_and_scaling_displaces_none() {
    let cluster = Cluster::new().await;
    deploy(&cluster, "db x0 image=db | web x0 image=v1").await;

    for number in 2..=12 {
        deploy(&cluster, &format!("web x0 image=v{number}")).await;
        run_stage(&cluster).await;
        deploy(&cluster, &format!("web x{number} image=v{number}")).await;
    }

    assert_eq!((history(&cluster, "web").len(), cluster.view().revisions().count()), (10, 11));
    assert!(roll_back(&cluster, Some(2)).await.unwrap_err().message.contains("has no revision 2"));
    assert_eq!(roll_back(&cluster, Some(3)).await.unwrap(), "db v3");
    assert_eq!(cluster.service("web").spec.replicas(), Some(12));
}

#[tokio::test]
async fn concurrent_writes_of_a_deployment_are_one_revision() {
    let cluster = Cluster::new().await;

    for image in ["a", "b"] {
        let services: Vec<_> = (0..200).map(|number| format!("s{number} x0 image={image}")).collect();
        deploy(&cluster, &services.join("|")).await;
    }

    assert_eq!(orchestrator::revision::stack_numbers(&cluster.view(), "s").recent, 1..=2);
    assert_eq!(cluster.view().revisions_of_stack("s", 2..=2).count(), 200);
}

#[tokio::test]
async fn repeated_rollbacks_go_further_back_over_revisions_that_have_succeeded() {
    let cluster = Cluster::new().await;
    for words in ["x0 image=v1", "x1 image=v2", "x0 image=v3", "x1 image=v4", "x0 image=v5"] {
        deploy(&cluster, &format!("web {words}")).await;
    }
    let target = RollbackTarget::Stack { name: "s".into(), number: None };

    assert!(
        cluster
            .control
            .roll_back(&target, Some(4))
            .await
            .unwrap_err()
            .message
            .contains("revision 5 was made")
    );
    assert_eq!(roll_back(&cluster, None).await.unwrap(), "v3");
    assert_eq!(roll_back(&cluster, None).await.unwrap(), "v1");
    assert!(
        roll_back(&cluster, None)
            .await
            .unwrap_err()
            .message
            .contains("before the one that was last deployed or restored")
    );
}

#[tokio::test]
async fn pruned_service_returns_with_its_port_and_credentials_until_the_stack_is_removed() {
    let cluster = Cluster::new().await;
    let auth = Some(RegistryAuth("renewed".into()));
    deploy(&cluster, "old x0 image=old publish=80:8080").await;
    cluster.control.clone().with_registry_auth(auth.clone()).renew_registry_auth("old").await.unwrap();
    deployment(&cluster).remove_service("old").await.unwrap();
    run_stage(&cluster).await;
    deploy(&cluster, "new x0 image=new publish=80:8080").await;

    assert_eq!(roll_back(&cluster, Some(1)).await.unwrap(), "old");
    assert_eq!(cluster.view().template(cluster.service("old").template_id()).unwrap().registry_auth, auth);

    cluster.control.remove_service("old").await.unwrap();
    run_stage(&cluster).await;
    assert_eq!(cluster.view().revisions().count(), 0);
}

#[tokio::test]
async fn automatic_rollback_is_a_revision_and_fails_its_predecessor() {
    let mut planned = PlannedCluster::with(&[]).await;
    for services in ["web image=v1 | api image=a1", "web image=bad on-failure=rollback | api image=a2"] {
        deploy(&planned.manager, services).await;
        planned.run(30).await;
    }

    let cluster = &planned.manager;
    assert_eq!(history(cluster, "web")[1..], ["2 ci Update Failed", "3  AutomaticRollback Succeeded"]);
    assert_eq!(cluster.service("web").revisions.active, Some(3));
    deploy(cluster, "web x0 image=v3 | api x0 image=a3").await;
    assert_eq!(roll_back(cluster, None).await.unwrap(), "a1 v1", "a2 belongs to the failed release");
}

#[tokio::test]
async fn large_service_has_revisions() {
    let cluster = Cluster::new().await;

    for letter in ["a", "b"] {
        let mut spec = spec("web x0 stack=s");
        spec.task.container.args = vec![letter.repeat(100_000); 3];
        write(deployment(&cluster), spec).await;
    }

    assert_eq!((cluster.service("web").spec_version.0, cluster.view().revisions().count()), (2, 2));
}

#[tokio::test]
async fn failures_never_displace_the_last_success() {
    let cluster = Cluster::new().await;
    deploy(&cluster, "web x0 image=v1 | api x0 image=a1").await;
    let target = RollbackTarget::Stack { name: "s".into(), number: None };

    for number in 2..=60 {
        deploy(&cluster, &format!("web x1 image=v{number} | api x0 image=a{number}")).await;

        let plan = cluster.control.plan_rollback(&cluster.view(), &target).ok();
        let restored = plan.iter().flat_map(|plan| &plan.steps).filter_map(|step| step.action.target());
        let images: Vec<_> = restored.map(|revision| revision.spec.task.container.image.as_str()).collect();
        assert_eq!(images.join(" "), "a1 v1", "{number}");
    }

    assert_eq!(cluster.view().revisions().count(), 104);
}

#[tokio::test]
async fn rest_of_an_expired_failure_is_no_rollback_target() {
    let cluster = Cluster::new().await;
    deploy(&cluster, "web x0 image=v1 | api x0 image=a1").await;

    for number in 2..=60 {
        let api = if number == 5 { "| api x0 image=a5" } else { "" };
        deploy(&cluster, &format!("web x1 image=v{number} {api}")).await;
    }

    assert!(roll_back(&cluster, Some(5)).await.unwrap_err().message.contains("has no revision 5"));
    assert_eq!(roll_back(&cluster, None).await.unwrap(), "a1 v1");
}
