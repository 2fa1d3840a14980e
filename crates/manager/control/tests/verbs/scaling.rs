use model::{Mode, Service, ServiceSpec, Timestamp, UpdateState, UpdateStatus};
use orchestrator::revision::{Event, transition};
use store::Change;

use crate::support::{Cluster, spec};

async fn cluster_with(words: &str) -> Cluster {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec(&format!("web cpu=1 {words}"))).await.unwrap();
    cluster
}

async fn autoscale(cluster: &Cluster, replicas: u64) {
    let mut service = cluster.service("web");
    let event = Event::Autoscale { replicas, reason: "load".into(), idle_slots: [].into() };
    service = transition(&cluster.view(), &service, event, Timestamp(0));
    cluster.put(vec![Change::Put(service.into())]).await;
}

/// Changes a service as it was read, and returns the resulting number of replicas.
async fn update(
    cluster: &Cluster,
    mut read: Service,
    change: impl FnOnce(&mut ServiceSpec),
) -> Result<u64, String> {
    change(&mut read.spec);
    cluster
        .control
        .update_service(read.id, read.meta.version, read.spec)
        .await
        .map_err(|error| error.message)?;
    Ok(cluster.service("web").spec.replicas().unwrap())
}

fn scale(replicas: u64) -> impl FnOnce(&mut ServiceSpec) {
    move |spec| spec.mode = Mode::Replicated { replicas }
}

#[tokio::test]
async fn concurrent_update_neither_fails_nor_reverts_decisions() {
    for last in [3, 5, 15] {
        let cluster = cluster_with("drover.autoscale=2..20").await;
        let read = cluster.service("web");
        for replicas in 3..=last {
            autoscale(&cluster, replicas).await;
        }

        assert_eq!(update(&cluster, read, |spec| spec.task.force_update += 1).await, Ok(last));
    }
}

#[tokio::test]
async fn decision_keeps_the_rollback_target_and_a_rollback_keeps_the_count() {
    let cluster = cluster_with("image=good drover.autoscale=2..20").await;
    update(&cluster, cluster.service("web"), |spec| spec.task.container.image = "bad".into()).await.unwrap();
    let read = cluster.service("web");
    autoscale(&cluster, 9).await;

    cluster.control.rollback_service(read.id, read.meta.version).await.unwrap();

    let spec = cluster.service("web").spec;
    assert_eq!((spec.task.container.image.as_str(), spec.replicas()), ("good", Some(9)));
}

#[tokio::test]
async fn count_stays_within_the_bounds() {
    let cluster = cluster_with("x0 publish=80:80 drover.autoscale=0..5").await;
    let web = || cluster.service("web");
    let raise =
        |spec: &mut ServiceSpec| drop(spec.labels.insert(label::AUTOSCALE.name.into(), "3..4".into()));
    assert_eq!(web().spec.replicas(), Some(1));

    let read = web();
    autoscale(&cluster, 2).await;
    assert_eq!(update(&cluster, read, scale(5)).await, Ok(5));
    assert!(update(&cluster, web(), scale(6)).await.unwrap_err().contains("--autoscale none"));
    assert_eq!(update(&cluster, web(), scale(0)).await, Ok(0));
    assert_eq!(update(&cluster, web(), |spec| spec.task.force_update += 1).await, Ok(1));
    assert_eq!(update(&cluster, web(), raise).await, Ok(3));
}

#[tokio::test]
async fn settings_that_cannot_work_are_refused_with_a_remedy() {
    let cluster = Cluster::new().await;
    for (words, remedy) in [
        ("global cpu=1 drover.autoscale=1..3", "--mode replicated"),
        ("drover.autoscale=1..3", "--autoscale-target"),
        ("publish=80:80 drover.autoscale=1..3 drover.autoscale.target=requests=4", "add a route"),
        ("cpu=1 drover.autoscale=1..3 drover.autoscale.target=memory=50%", "--reserve-memory"),
        ("host=80:80 drover.autoscale=0..1", "a minimum of 1"),
        ("drover.balance_requests=80", "overlay network"),
        ("dnsrr drover.balance_requests=80", "--endpoint-mode vip"),
    ] {
        let error = cluster.control.create_service(spec(&format!("web {words}"))).await.unwrap_err();

        assert!(error.message.contains(remedy), "{words}: {error}");
    }
}

#[test]
fn settings_without_effect_are_warned_about() {
    let view = testkit::notation::parse("cluster | node a");
    let warnings = |words| control::spec_warnings(&view, &spec(&format!("web {words}"))).join("\n");

    assert_eq!(warnings("drover.route=http://a.test drover.max_concurrency=4 drover.queue.length=9"), "");
    assert_eq!(warnings("publish=80:80 drover.retries=0"), "");
    assert_eq!(warnings("volume=data drover.autoscale=1..3"), "");
    for (words, expected) in [
        ("drover.retries=0", "without a route, a tcp port"),
        ("drover.autoscale.target=cpu=1", "without --autoscale"),
        ("publish=80:80 drover.max_concurrency=4", "without a route"),
        ("drover.queue.length=9", "without a route"),
        ("volume=data drover.autoscale=1..3 drover.accept_risks=separate-copies", "bound to local volumes"),
    ] {
        assert!(warnings(words).contains(expected), "{words}: {}", warnings(words));
    }
}

fn set_label(name: &str, text: &str) -> impl FnOnce(&mut ServiceSpec) {
    move |spec| drop(spec.labels.insert(name.into(), text.into()))
}

/// Returns a cluster whose service is in this state between the images `good` and `bad`.
async fn cluster_in(state: UpdateState) -> Cluster {
    let cluster = cluster_with("image=good").await;
    update(&cluster, cluster.service("web"), |spec| spec.task.container.image = "bad".into()).await.unwrap();
    let update_status = Some(UpdateStatus {
        state,
        started_at: None,
        completed_at: None,
        message: "".into(),
        image_error: None,
        defaults: None,
    });
    cluster.put(vec![Change::Put(Service { update_status, ..cluster.service("web") }.into())]).await;
    cluster
}

#[tokio::test]
async fn scaling_keeps_the_status_and_the_rollback_target_of_an_unfinished_update() {
    use UpdateState::{Paused, RollbackPaused, RollbackStarted, Updating};
    for state in [Updating, Paused, RollbackStarted, RollbackPaused] {
        let cluster = cluster_in(state).await;
        let web = || cluster.service("web");

        update(&cluster, web(), scale(4)).await.unwrap();
        update(&cluster, web(), set_label(label::AUTOSCALE.name, "3..8")).await.unwrap();
        update(&cluster, web(), scale(6)).await.unwrap();

        let (target, _) = web().rollback_target().unwrap();
        assert_eq!(web().update_status.map(|status| status.state), Some(state));
        assert_eq!((target.task.container.image.as_str(), target.replicas()), ("good", Some(6)));
    }
}

#[tokio::test]
async fn other_writes_reset_the_update_status() {
    let cases: [(_, fn(&mut ServiceSpec)); 3] = [
        (UpdateState::Paused, |_| {}),
        (UpdateState::Paused, |spec| set_label("team", "shop")(spec)),
        (UpdateState::RollbackCompleted, |spec| scale(4)(spec)),
    ];
    for (state, change) in cases {
        let cluster = cluster_in(state).await;

        update(&cluster, cluster.service("web"), change).await.unwrap();

        assert_eq!(cluster.service("web").update_status, None);
    }
}

#[tokio::test]
async fn end_of_autoscaling_leaves_a_replica_unless_the_count_is_changed() {
    for (current, requested, expected) in [(0, 0, 1), (3, 3, 3), (3, 0, 0), (0, 7, 7)] {
        let cluster = cluster_with("publish=80:80 drover.autoscale=0..5").await;
        autoscale(&cluster, current).await;
        let mut read = cluster.service("web");
        read.spec.labels.edit(|labels| labels.remove(label::AUTOSCALE.name));

        assert_eq!(update(&cluster, read, scale(requested)).await, Ok(expected));
    }
}

#[test]
fn target_that_no_replica_can_exceed_is_warned_about() {
    let view = testkit::notation::parse("cluster | node a cpu=1 | node b cpu=2");
    for (target, nano_cpus, expected) in [
        ("cpu=70", 0, Some("largest node")),
        ("cpu=1", 500_000_000, Some("--limit-cpu")),
        ("cpu=95%", 500_000_000, Some("--limit-cpu")),
        ("memory=1G", 0, Some("--limit-memory")),
        ("cpu=1.5,memory=90%,connections=500", 0, None),
    ] {
        let mut spec = spec(&format!("web drover.autoscale=1..3 drover.autoscale.target={target}"));
        spec.task.resources.get_or_insert_default().limits =
            Some(model::Limits { nano_cpus, memory_bytes: 100 << 20, pids: 0 });

        let warnings = control::spec_warnings(&view, &spec).join("\n");

        assert!(expected.map_or(warnings.is_empty(), |text| warnings.contains(text)), "{target}: {warnings}");
    }
}
