//! Versions that crash, and the targets of their rollbacks.

use model::Risk;
use rand::{Rng, SeedableRng};

use crate::planned_cluster::{PlannedCluster, write};

#[tokio::test]
async fn version_that_crashes_after_three_seconds_replaces_at_most_one_batch() {
    for (order, kept) in [("stop-first", 3), ("start-first", 4)] {
        let mut cluster = PlannedCluster::with(&["web x4 image=v1"]).await;

        cluster.update(&format!("web x4 image=bad order={order}")).await;
        cluster.run(60).await;

        assert_eq!(cluster.running("web").matches("v1").count(), kept, "{order}");
        assert!(cluster.status("web").starts_with("update paused"));
    }
}

#[tokio::test]
async fn crash_after_the_monitoring_period_fails_the_update_that_is_still_running() {
    let mut cluster = PlannedCluster::with(&["web x5 image=v1"]).await;

    cluster.update("web x5 image=late-crash order=start-first on-failure=rollback").await;
    cluster.run(40).await;

    assert_eq!(cluster.running("web"), "v1 v1 v1 v1 v1");
}

#[tokio::test]
async fn version_that_does_not_listen_fails_although_the_only_replica_has_stopped() {
    for image in ["deaf", "deaf-healthy"] {
        let mut cluster = PlannedCluster::with(&["web image=v1 publish=80:80"]).await;

        cluster.update(&format!("web image={image} publish=80:80 on-failure=rollback")).await;
        cluster.run(299).await;
        assert_eq!(
            (cluster.running("web").as_str(), cluster.status("web").as_str()),
            ("", "update in progress")
        );

        cluster.run(2).await;
        assert_eq!(cluster.running("web"), "v1");
        assert!(cluster.status("web").ends_with("does not listen on port 80"), "{}", cluster.status("web"));
    }
}

#[tokio::test]
async fn last_good_version_returns_to_a_checked_service_whose_update_has_paused() {
    for (is_checked, image, expected) in [(true, "bad", "v1"), (true, "deaf", "v1"), (false, "deaf", "")] {
        let web = format!("web publish=80:80 drover.update.check_requests={is_checked}");
        let mut cluster = PlannedCluster::with(&[&format!("{web} image=v1")]).await;

        cluster.update(&format!("{web} image={image}")).await;
        cluster.run(310).await;

        assert_eq!(cluster.running("web"), expected, "{image}");
        assert!(cluster.status("web").starts_with("update paused"));
    }
}

#[tokio::test]
async fn scaling_to_one_replica_does_not_stop_it_for_a_version_that_does_not_listen() {
    let mut cluster = PlannedCluster::with(&["web x2 image=v1 publish=80:80"]).await;
    cluster.update("web x2 image=deaf publish=80:80").await;
    cluster.run(20).await;

    cluster.update("web x1 image=deaf publish=80:80").await;
    cluster.run(20).await;

    assert_eq!(cluster.running("web"), "v1");
}

#[tokio::test]
async fn checked_service_behind_a_frontend_has_to_listen() {
    for (is_checked, expected) in [(true, "undeclared-port"), (false, "deaf-healthy")] {
        let web = format!("web on-failure=rollback drover.update.check_requests={is_checked}");
        let nginx = "nginx publish=80:80 after=web:service_started";
        let mut cluster = PlannedCluster::with(&[&format!("{web} image=undeclared-port"), nginx]).await;

        cluster.update(&format!("{web} image=deaf-healthy")).await;
        cluster.run(302).await;

        assert_eq!(cluster.running("web"), expected);
    }
}

#[tokio::test]
async fn mistyped_constraint_alone_keeps_a_global_service_and_the_placement_for_its_restarts() {
    for (action, expected) in [("pause", "v1"), ("rollback", "v1"), ("continue", "")] {
        let web = format!("web global image=v1 on-failure={action}");
        let mut cluster = PlannedCluster::with(&[&web]).await;

        for _ in 0..2 {
            crate::releases::release(&cluster, &format!("{web} where=node.hostname==typo")).await;
            cluster.run(10).await;

            assert_eq!(cluster.running("web"), expected, "{action}");
            let view = cluster.manager.view();
            let template = view.template(cluster.manager.service("web").template_id()).unwrap();
            let has_constraint =
                template.task.placement.iter().any(|placement| !placement.constraints.is_empty());
            assert_eq!(has_constraint, expected.is_empty(), "{action}");
        }
    }
}

#[tokio::test]
async fn update_of_only_the_constraints_stops_a_global_service() {
    let mut cluster = PlannedCluster::with(&["web global image=v1"]).await;

    cluster.update("web global image=v1 where=node.labels.off==true").await;
    cluster.run(10).await;

    assert_eq!(cluster.running("web"), "");
}

#[tokio::test]
async fn resumed_update_replaces_no_replica_while_its_first_one_fails() {
    let mut cluster = PlannedCluster::with(&["web x3 image=v1"]).await;

    for _ in 0..4 {
        cluster.update("web x3 image=bad").await;
        cluster.run(61).await;

        assert_eq!(cluster.running("web").matches("v1").count(), 2);
    }
}

#[tokio::test]
async fn scaling_during_a_stuck_update_adds_the_last_good_version() {
    let mut cluster = PlannedCluster::with(&["web x2 image=v1"]).await;
    cluster.update("web x2 image=unhealthy").await;
    cluster.run(10).await;

    cluster.update("web x5 image=unhealthy").await;
    cluster.run(10).await;

    assert_eq!(cluster.running("web"), "v1 v1 v1 v1");
}

#[tokio::test]
async fn rollback_is_as_parallel_as_the_update() {
    let settings = "web x8 order=start-first parallel=0";
    let mut cluster = PlannedCluster::with(&[&format!("{settings} image=v1")]).await;
    cluster.update(&format!("{settings} image=v2")).await;
    cluster.run(10).await;

    cluster.roll_back("web").await;
    cluster.run(7).await;

    assert_eq!(cluster.running("web"), ["v1"; 8].join(" "));
}

#[tokio::test]
async fn paused_start_first_update_restores_the_old_version() {
    for (before, after) in [("x0", "x1"), ("x1", "x1"), ("global", "global")] {
        let mut cluster = PlannedCluster::with(&[&format!("web {before} image=v1")]).await;
        cluster.update(&format!("web {after} image=bad order=start-first")).await;
        cluster.run(6).await;
        assert_eq!(cluster.running("web"), "v1");

        cluster.crash("web").await;
        cluster.run(20).await;

        assert_eq!(cluster.running("web"), "v1");
        assert!(cluster.status("web").starts_with("update paused"));
    }
}

#[tokio::test]
async fn only_the_first_batch_waits_for_the_monitoring_period() {
    let mut cluster = PlannedCluster::with(&["web x4 image=v1"]).await;

    cluster.update("web x4 image=v2").await;
    cluster.run(4).await;
    assert_eq!(cluster.running("web"), "v1 v1 v1 v2");

    cluster.run(3).await;
    assert_eq!(cluster.running("web"), "v2 v2 v2 v2");
}

#[tokio::test]
async fn resumed_update_pauses_again_and_keeps_its_rollback_target() {
    for restart in ["any", "none"] {
        let mut cluster = PlannedCluster::with(&["web image=v1"]).await;

        for change in ["", "", "", "max=5", "max=6"] {
            cluster.update(&format!("web image=bad restart={restart} {change}")).await;
            cluster.run(21).await;
            assert!(cluster.status("web").starts_with("update paused"), "{restart} {change}");
        }
        cluster.roll_back("web").await;
        cluster.run(1).await;

        assert_eq!(cluster.running("web"), "v1");
    }
}

#[tokio::test]
async fn only_automatic_rollbacks_skip_versions_that_never_worked() {
    for (second, seconds, expected) in
        [("bad", 10, "v1"), ("unhealthy", 10, "v1"), ("v2", 0, "v1"), ("v2", 10, "v2")]
    {
        let mut cluster = PlannedCluster::with(&["web image=v1"]).await;
        cluster.update(&format!("web image={second}")).await;
        cluster.run(seconds).await;

        cluster.update("web image=bad3 on-failure=rollback").await;
        let (manual, _) = cluster.manager.service("web").rollback_target().unwrap();
        cluster.run(20).await;

        assert_eq!(manual.task.container.image, second);
        assert_eq!(cluster.running("web"), expected, "{second} for {seconds} s");
    }
}

#[tokio::test]
async fn version_whose_update_has_not_ended_is_not_the_last_good_one() {
    let mut cluster = PlannedCluster::with(&["web x4 image=v1"]).await;
    cluster.update("web x4 image=v2 order=start-first").await;
    cluster.run(7).await;
    assert_eq!(cluster.status("web"), "update in progress");

    cluster.update("web x4 image=bad on-failure=rollback").await;
    cluster.run(60).await;

    assert_eq!(cluster.running("web"), "v1 v1 v1 v1");
}

#[tokio::test]
async fn rollback_does_not_skip_a_version_that_has_worked_on_all_data() {
    let mut cluster = PlannedCluster::with(&["db volume=data image=v1"]).await;
    cluster.update("db volume=data image=v2 pause=30s").await;
    cluster.run(10).await;
    assert_eq!(cluster.status("db"), "update in progress");

    cluster.update("db volume=data image=bad on-failure=rollback").await;
    cluster.run(60).await;

    assert_eq!(cluster.running("db"), "v2");
}

#[tokio::test]
async fn crash_after_the_monitoring_period_does_not_pause_a_rollback() {
    let mut cluster = PlannedCluster::with(&["web x5 image=late-crash"]).await;
    cluster.update("web x5 image=v2 order=start-first").await;
    cluster.run(60).await;
    assert_eq!(cluster.running("web"), "v2 v2 v2 v2 v2");

    cluster.roll_back("web").await;
    cluster.run(90).await;

    assert_eq!(cluster.status("web"), "rollback completed");
}

#[tokio::test]
async fn exit_with_zero_fails_an_update_only_if_the_old_task_was_running() {
    for (first, expected) in [("once", "update completed"), ("v1", "update paused")] {
        let mut cluster = PlannedCluster::with(&[&format!("web restart=failure image={first}")]).await;

        cluster.update("web restart=failure image=once2").await;
        cluster.run(20).await;

        assert!(cluster.status("web").starts_with(expected), "{first}");
    }
}

#[tokio::test]
async fn rollback_of_a_failed_update_restores_its_entry_points() {
    let web = "web drover.route=http://a.test drover.route.port=80 drover.route.allow=::1";
    for open in ["publish=9000:80", "drover.routes.b=http://b.test drover.routes.b.port=80"] {
        let earlier = format!("{web} image=v1 {open} drover.accept_risks=open-entry-point");
        let mut cluster = PlannedCluster::with(&[&earlier]).await;

        cluster.update(&format!("{web} image=bad on-failure=rollback")).await;
        cluster.run(40).await;

        let entry_points = control::entry_points(&cluster.manager.view(), &cluster.manager.service("web"));
        assert_eq!((&*cluster.running("web"), entry_points.len()), ("v1", 2), "{open}");
    }
}

#[tokio::test]
async fn rollback_keeps_an_added_host_address() {
    let mut cluster = PlannedCluster::with(&["web image=v1 publish=9000:80"]).await;

    cluster
        .update("web image=bad publish=9000:80 drover.port.80.host_ip=127.0.0.1 on-failure=rollback")
        .await;
    cluster.run(40).await;

    let entry_points = control::entry_points(&cluster.manager.view(), &cluster.manager.service("web"));
    assert!(!entry_points[0].restrictions.is_empty());
    let states = revision_states(&cluster);
    assert!(states.contains("keeps the new restrictions of web"), "{states}");
    assert_eq!(cluster.running("web"), "v1");
}

/// Returns the states of the revisions of `web`, with the reasons of their failures.
fn revision_states(cluster: &PlannedCluster) -> String {
    let (view, id) = (cluster.manager.view(), cluster.manager.service("web").id);
    let states: Vec<_> = view.revisions_of_service(id).map(|it| &it.state).collect();
    format!("{states:?}")
}

/// Lists of addresses, each with those of four clients that it admits.
const ADDRESS_LISTS: [(&str, &str); 4] = [
    ("", "abcd"),
    ("drover.route.allow=10.0.0.0/8", "abc"),
    ("drover.route.allow=10.0.0.0/16", "a"),
    ("drover.route.allow=10.1.0.0/16", "b"),
];

/// Returns a service with a list of addresses, a random target port, and perhaps a published port.
fn exposed(rng: &mut impl Rng, allow: &str) -> String {
    let target = rng.random_range(80..83_u16);
    let published = ["", "publish=9000:90", "publish=9000:91"][rng.random_range(0..3_usize)];
    format!("web drover.route=http://a.test drover.route.port={target} {allow} {published}")
}

#[tokio::test]
async fn rollback_between_random_specs_admits_no_further_client() {
    let mut rng = rand::rngs::StdRng::seed_from_u64(0);
    let entry_points =
        |it: &PlannedCluster| control::entry_points(&it.manager.view(), &it.manager.service("web"));
    let pairs = ADDRESS_LISTS.into_iter().flat_map(|old| ADDRESS_LISTS.map(|new| (old, new)));
    for (old, new) in pairs {
        let (earlier, failed) = (exposed(&mut rng, old.0), exposed(&mut rng, new.0));
        let mut cluster = PlannedCluster::with(&[&format!("{earlier} image=v1")]).await;
        let before = entry_points(&cluster).len();
        let control = cluster.manager.control.clone().with_accepted_risks([Risk::RemovedRestriction].into());
        write(&control, &format!("{failed} image=bad on-failure=rollback")).await;

        cluster.run(40).await;

        let opens = old.1.chars().any(|client| !new.1.contains(client));
        let returns = earlier.contains("publish") && !failed.contains("publish");
        let states = revision_states(&cluster);
        let case = format!("{earlier} | {failed}: {states}");
        let named = ["keeps the new restrictions", " returns"].map(|it| states.contains(it));
        assert_eq!(named, [opens, returns], "{case}");
        let spec = cluster.manager.service("web").spec.clone();
        let allowed = spec.labels.get("drover.route.allow").map(String::as_str);
        let expected = if opens { new.0 } else { old.0 };
        assert_eq!(allowed, expected.strip_prefix("drover.route.allow="), "{case}");
        assert_eq!((&*spec.task.container.image, entry_points(&cluster).len()), ("v1", before), "{case}");
    }
}

#[tokio::test]
async fn rollback_names_at_most_ten_openings() {
    let cluster = PlannedCluster::with(&["web"]).await;
    for (count, end) in [(10, " returns"), (12, ", and 2 more")] {
        let ports = Vec::from_iter((9000..9000 + count).map(|port| format!("publish={port}:{port}")));
        let earlier = crate::support::spec(&format!("web {}", ports.join(" ")));
        let specs = [("web".to_owned(), Some(earlier))].into();

        let note = orchestrator::AutomaticRollback::decide(&cluster.manager.view(), &specs).note;

        assert_eq!(note.matches(" returns").count(), 10, "{note}");
        assert!(note.ends_with(end), "{note}");
    }
}

#[tokio::test]
async fn rollback_after_a_forced_retry_restores_the_version_before_both_attempts() {
    let mut cluster = PlannedCluster::with(&["web x2 image=v1"]).await;
    cluster.update("web x2 image=bad").await;
    cluster.run(20).await;
    let mut web = cluster.manager.service("web");
    web.spec.task.force_update += 1;
    cluster.manager.control.update_service(web.id, web.meta.version, web.spec).await.unwrap();
    cluster.run(20).await;

    cluster.roll_back("web").await;
    cluster.run(20).await;

    assert_eq!(cluster.running("web"), "v1 v1");
}
