//! Updates that wait for dependencies.

use model::{NodeState, RevisionOutcome, Timestamp};
use orchestrator::revision::{Event, transition};
use store::Change;

use crate::planned_cluster::{PlannedCluster, write};
use crate::support::spec;

fn migrate(image: &str) -> String {
    format!("migrate job restart=failure attempts=1 image={image}")
}

fn web(words: &str) -> String {
    format!("web after=migrate:service_completed_successfully {words}")
}

async fn failed_release() -> PlannedCluster {
    let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("image=v1 publish=81:80")]).await;
    cluster.deploy(&[&migrate("bad"), &web("image=v2 publish=82:90")]).await;
    cluster.run(6).await;
    assert_eq!(cluster.status("web"), "update waits for migrate to complete");
    cluster.run(10).await;
    assert_eq!(cluster.status("web"), "update paused: it waits for migrate, which has failed");
    cluster
}

#[tokio::test]
async fn updates_follow_chains_and_diamonds_through_unchanged_services() {
    let mut cluster = PlannedCluster::with(&[
        &migrate("v1"),
        &web("image=v1"),
        "cache after=web",
        "edge after=cache image=v1",
        "top after=edge,web image=v1",
    ])
    .await;
    let mut states = Vec::new();

    cluster
        .deploy(&[
            &migrate("v2"),
            &web("image=v2"),
            "edge after=cache image=v2",
            "top after=edge,web image=v2",
        ])
        .await;
    for _ in 0..20 {
        cluster.run(1).await;
        states.push(["migrate", "web", "edge", "top"].map(|name| cluster.running(name)).join(","));
    }

    states.dedup();
    assert_eq!(states, ["v2,v1,v1,v1", ",v2,v1,v1", ",v2,v2,v1", ",v2,v2,v2"]);
}

#[tokio::test]
async fn restarts_and_scaling_use_the_old_version_after_a_failure() {
    let mut cluster = failed_release().await;

    cluster.crash("web").await;
    cluster.update(&web("image=v2 publish=82:90 x2")).await;
    cluster.run(10).await;
    assert_eq!(cluster.running("web"), "v1 v1");

    cluster
        .update(&web("image=v2 publish=82:90 x2 drover.autoscale=1..5 drover.autoscale.target=cpu=1"))
        .await;
    let mut scaled = cluster.manager.service("web");
    let event = Event::Autoscale { replicas: 3, reason: String::new(), idle_slots: [].into() };
    scaled = transition(&cluster.manager.view(), &scaled, event, Timestamp(0));
    cluster.manager.put(vec![Change::Put(scaled.into())]).await;
    cluster.run(1).await;
    assert_eq!(cluster.running("web"), "v1 v1 v1");

    cluster
        .deploy(&[
            &migrate("v2"),
            &web("image=v2 publish=82:90 x3 drover.autoscale=1..5 drover.autoscale.target=cpu=1"),
        ])
        .await;
    cluster.run(20).await;
    assert_eq!(cluster.running("web"), "v2 v2 v2");
}

#[tokio::test]
async fn pending_update_holds_the_old_and_the_new_ports() {
    let cluster = failed_release().await;

    assert_eq!(cluster.manager.service("web").spec.endpoint, spec("web publish=81:80").endpoint);
    for words in ["other publish=81:80", "other publish=82:90"] {
        let error = cluster.manager.control.create_service(spec(words)).await.unwrap_err();
        assert!(error.message.contains("in use by service 'web'"), "{error}");
    }
}

#[tokio::test]
async fn superseded_pending_version_never_runs_and_is_no_rollback_target() {
    let mut cluster = failed_release().await;

    cluster.deploy(&[&migrate("v3"), &web("image=bad on-failure=rollback")]).await;
    cluster.run(30).await;

    assert_eq!(cluster.running("web"), "v1");
    assert_eq!(cluster.status("web"), "rollback completed");
}

#[tokio::test]
async fn removal_or_rollback_of_a_failed_job_starts_no_update() {
    let mut cluster = failed_release().await;

    cluster.roll_back("migrate").await;
    cluster.run(10).await;
    assert_eq!(cluster.status("web"), "update paused: it waits for migrate, which was rolled back");

    cluster.manager.control.remove_service("migrate").await.unwrap();
    cluster.run(100).await;
    assert_eq!(cluster.running("web"), "v1");

    cluster.deploy(&["web image=v2"]).await;
    cluster.run(1).await;
    assert_eq!(cluster.running("web"), "v2");
}

#[tokio::test]
async fn rollback_cancels_a_pending_update_and_allows_a_hotfix_but_no_deployment() {
    let mut cluster = failed_release().await;

    cluster.update(&web("image=edited")).await;
    cluster.run(1).await;
    assert_eq!(cluster.running("web"), "v1");

    cluster.roll_back("web").await;
    cluster.run(1).await;
    assert_eq!(cluster.status("web"), "rollback completed");
    assert_eq!(cluster.manager.service("web").previous_spec(), None);

    cluster.update(&web("image=hotfix")).await;
    cluster.run(10).await;
    cluster.deploy(&[&web("image=v2")]).await;
    cluster.run(10).await;
    assert_eq!(cluster.running("web"), "hotfix");
}

#[tokio::test]
async fn failed_update_of_a_dependency_blocks_even_a_late_write_of_its_deployment() {
    for (action, state) in [("pause", "whose update is paused"), ("rollback", "which was rolled back")] {
        let mut cluster = PlannedCluster::with(&["db image=v1", "web after=db image=v1"]).await;
        let deployment = cluster.deployment();

        write(&deployment, &format!("db image=bad order=start-first on-failure={action}")).await;
        cluster.run(10).await;
        write(&deployment, "web after=db image=v2").await;
        cluster.run(10).await;
        assert_eq!(cluster.status("web"), format!("update paused: it waits for db, {state}"));

        cluster.deploy(&["db image=v1", "web after=db image=v2"]).await;
        cluster.run(20).await;
        assert_eq!(cluster.running("web"), "v2");
    }
}

#[tokio::test]
async fn unhealthy_dependency_delays_only_the_update_that_adds_it() {
    let mut cluster =
        PlannedCluster::with(&["db image=unhealthy", "old after=db image=v1", "new image=v1"]).await;

    cluster.deploy(&["old after=db:service_healthy image=v2", "new after=db:service_healthy image=v2"]).await;
    cluster.run(10).await;

    assert_eq!(cluster.running("old"), "v2");
    assert_eq!(cluster.status("new"), "update waits for db to be healthy");
}

#[tokio::test]
async fn scheduled_dependency_delays_nothing() {
    let mut cluster = PlannedCluster::with(&["migrate job drover.schedule=@yearly", &web("image=v1")]).await;

    cluster.deploy(&["migrate job drover.schedule=@yearly image=v2", &web("image=v2")]).await;
    cluster.run(1).await;

    assert_eq!(cluster.running("web"), "v2");
}

#[tokio::test]
async fn first_start_waits_for_a_job_behind_a_running_service() {
    let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("image=v1")]).await;

    cluster.deploy(&[&migrate("v2"), "edge after=web image=v2"]).await;
    cluster.run(2).await;
    assert_eq!(cluster.running("edge"), "");

    cluster.run(3).await;
    assert_eq!(cluster.running("edge"), "v2");
}

#[tokio::test]
async fn updates_in_a_cycle_do_not_wait_for_each_other() {
    let mut cluster =
        PlannedCluster::with(&[&migrate("v1"), &web("image=v1"), "peer after=web image=v1"]).await;

    cluster
        .deploy(&[
            &migrate("v2"),
            "peer after=web image=v2",
            "web after=peer,migrate:service_completed_successfully image=v2",
        ])
        .await;
    cluster.run(20).await;

    assert_eq!(cluster.running("web"), "v2");
    assert_eq!(cluster.running("peer"), "v2");
}

/// Returns a cluster one second after the deployment of `api` with these words, and of a service that waits for it.
async fn api_release(words: &str) -> PlannedCluster {
    let mut cluster = PlannedCluster::with(&["api image=v1", "web after=api image=v1"]).await;
    cluster.deploy(&[&format!("api {words}"), "web after=api image=v2"]).await;
    cluster.run(1).await;
    cluster
}

#[tokio::test]
async fn only_the_success_of_a_new_version_starts_an_update() {
    for (action, seconds, edits) in [
        ("rollback", 20, ["image=v1 x3", "image=v1 drover.retries=1"]),
        ("pause", 20, ["image=v1", "image=v1 x2"]),
        ("pause", 0, ["image=bad on-failure=pause x0", "image=bad on-failure=pause"]),
        ("continue", 20, ["image=bad on-failure=continue x2", "image=bad x0"]),
    ] {
        let mut cluster = api_release(&format!("image=bad on-failure={action}")).await;
        cluster.run(seconds).await;

        for (number, edit) in edits.iter().enumerate() {
            cluster.update(&format!("api {edit}")).await;
            cluster.run(20).await;
            cluster.update(&format!("web after=api image=edit{number}")).await;
            cluster.run(1).await;
            assert_eq!(cluster.running("web"), "v1", "{action}, {edit}");
        }

        cluster.update("api image=v3").await;
        cluster.update("web after=api image=edited").await;
        cluster.run(20).await;
        assert_eq!(cluster.running("web"), "edited", "{action}");
    }
}

#[tokio::test]
async fn job_that_is_scaled_to_zero_or_runs_its_old_version_starts_no_update() {
    let mut cluster = failed_release().await;
    let mut job = cluster.manager.service("migrate");

    job.spec.mode = model::Mode::ReplicatedJob { max_concurrent: 1, total_completions: 0 };
    cluster.manager.control.update_service(job.id, job.meta.version, job.spec).await.unwrap();
    cluster.run(10).await;
    assert_eq!(cluster.status("web"), "update paused: it waits for migrate, which has failed");
    assert_ne!(cluster.manager.view().latest_revision(job.id).unwrap().outcome(), RevisionOutcome::Succeeded);

    cluster.update(&migrate("v1")).await;
    cluster.run(10).await;
    assert_eq!(cluster.status("web"), "update paused: it waits for migrate, which was rolled back");
}

#[tokio::test]
async fn monitoring_period_does_not_pass_while_the_node_is_silent() {
    for order in ["stop-first", "start-first"] {
        for (image, expected) in [("bad", "v1"), ("v2", "v2")] {
            let mut cluster = api_release(&format!("image={image} order={order} on-failure=rollback")).await;

            cluster.run_silently(8).await;
            cluster.run(10).await;

            assert_eq!([cluster.running("api"), cluster.running("web")], [expected; 2], "{order}");
        }
    }
}

#[tokio::test]
async fn first_revision_does_not_succeed_while_the_node_is_silent() {
    let mut cluster = PlannedCluster::with(&[]).await;
    cluster.deploy(&["api image=bad"]).await;
    cluster.run(1).await;

    cluster.run_silently(8).await;

    assert_eq!(cluster.manager.view().revisions().next().unwrap().outcome(), RevisionOutcome::Pending);
}

#[tokio::test]
async fn task_on_a_node_that_is_down_does_not_complete_its_update() {
    let mut cluster = api_release("image=v2").await;

    cluster.set_node_state(NodeState::Down).await;
    cluster.run(20).await;
    assert_eq!(cluster.status("api"), "update in progress");

    cluster.set_node_state(NodeState::Ready).await;
    cluster.run(20).await;
    assert_eq!(cluster.running("web"), "v2");
}

#[tokio::test]
async fn job_on_a_node_that_is_down_has_not_failed() {
    let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("image=v1")]).await;
    cluster.deploy(&["migrate job restart=none image=v2", &web("image=v2")]).await;
    cluster.run(1).await;

    cluster.set_node_state(NodeState::Down).await;
    cluster.run(10).await;

    assert_eq!(cluster.status("web"), "update waits for migrate to complete");
}

#[tokio::test]
async fn release_stays_failed_although_its_lost_job_completes() {
    let mut cluster = PlannedCluster::with(&[&migrate("v1"), &web("image=v1")]).await;
    cluster.deploy(&[&migrate("v2"), &web("image=v2")]).await;
    cluster.run(1).await;

    for state in [NodeState::Down, NodeState::Ready] {
        cluster.set_node_state(state).await;
        cluster.run(70).await;
        assert_eq!(cluster.status("web"), "update paused: it waits for migrate, which has failed");
    }

    cluster.deploy(&[&web("image=v2")]).await;
    cluster.run(20).await;
    assert_eq!(cluster.running("web"), "v2");
}

#[tokio::test]
async fn new_version_of_a_job_starts_after_the_old_one_has_stopped() {
    let mut cluster = PlannedCluster::with(&[]).await;
    cluster.deploy(&[&migrate("slow-stop")]).await;
    cluster.run(1).await;

    cluster.deploy(&[&migrate("v2")]).await;
    cluster.run(1).await;
    assert!(!cluster.running("migrate").contains("v2"));

    cluster.run(2).await;
    assert_eq!(cluster.running("migrate"), "v2");
}

#[tokio::test]
async fn scaling_down_during_a_paused_update_keeps_the_working_version() {
    let mut cluster = PlannedCluster::with(&["web x3 parallel=1 image=v1"]).await;
    cluster.update("web x3 parallel=1 image=bad").await;
    cluster.run(10).await;
    assert_eq!(cluster.running("web"), "bad v1 v1");

    cluster.update("web x2 parallel=1 image=bad").await;
    cluster.run(1).await;

    assert_eq!(cluster.running("web"), "v1 v1");
}
