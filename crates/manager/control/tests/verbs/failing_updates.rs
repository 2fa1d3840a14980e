//! Versions that crash, and the targets of their rollbacks.

use model::FormatVersion;
use rand::{Rng, SeedableRng};

use crate::planned_cluster::PlannedCluster;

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
async fn exit_with_zero_fails_an_update_only_if_the_old_task_was_running() {
    for (first, expected) in [("once", "update completed"), ("v1", "update paused")] {
        let mut cluster = PlannedCluster::with(&[&format!("web restart=failure image={first}")]).await;

        cluster.update("web restart=failure image=once2").await;
        cluster.run(20).await;

        assert!(cluster.status("web").starts_with(expected), "{first}");
    }
}

#[tokio::test]
async fn rollback_of_a_failed_update_names_its_removed_restrictions_from_format_5_on() {
    for (format, other, name) in [
        (FormatVersion::V5, "drover.route.port=81", "drover.route.allow"),
        (FormatVersion::V4, "drover.route.port=81", "drover.route.allow"),
    ] {
        let web = "web drover.route=http://a.test";
        let mut cluster = PlannedCluster::with_format(format, &[&format!("{web} image=v1")]).await;

        cluster.update(&format!("{web} x2 image=bad on-failure=rollback {other} {name}=::1")).await;
        cluster.run(40).await;

        let service = cluster.manager.service("web");
        assert_eq!(cluster.running("web"), "v1", "{name}");
        assert!(!service.spec.labels.contains_key(name));
        let states = revision_states(&cluster);
        assert_eq!(states.contains("loses its option allow"), format == FormatVersion::V5, "{states}");
        assert!(!service.spec.labels.contains_key(label::ROUTE_PORT.name));
    }
}

#[tokio::test]
async fn rollback_of_a_failed_update_restores_its_entry_points() {
    let web = "web drover.route=http://a.test drover.route.port=80 drover.route.allow=::1";
    for open in ["publish=9000:80", "drover.routes.b=http://b.test drover.routes.b.port=80"] {
        let mut cluster =
            PlannedCluster::with_format(FormatVersion::V5, &[&format!("{web} image=v1 {open}")]).await;

        cluster.update(&format!("{web} image=bad on-failure=rollback")).await;
        cluster.run(40).await;

        let entry_points = control::entry_points(&cluster.manager.view(), &cluster.manager.service("web"));
        assert_eq!((&*cluster.running("web"), entry_points.len()), ("v1", 2), "{open}");
    }
}

#[tokio::test]
async fn rollback_of_a_failed_update_drops_and_names_a_host_address() {
    let mut cluster = PlannedCluster::with(&["web image=v1 publish=9000:80"]).await;

    cluster
        .update("web image=bad publish=9000:80 drover.port.80.host_ip=127.0.0.1 on-failure=rollback")
        .await;
    cluster.run(40).await;

    let entry_points = control::entry_points(&cluster.manager.view(), &cluster.manager.service("web"));
    assert_eq!(cluster.running("web"), "v1");
    assert!(entry_points[0].restrictions.is_empty());
    let states = revision_states(&cluster);
    assert!(states.contains("removed-restriction"), "{states}");
}

/// Returns the states of the revisions of `web`, with the reasons of their failures.
fn revision_states(cluster: &PlannedCluster) -> String {
    let (view, id) = (cluster.manager.view(), cluster.manager.service("web").id);
    let states: Vec<_> = view.revisions_of_service(id).map(|it| &it.state).collect();
    format!("{states:?}")
}

/// Returns a service with a target port, a list of addresses (none, wide, narrow) and a published port (none, two others).
fn exposed([target, allow, published]: [usize; 3]) -> String {
    let allow = ["", "drover.route.allow=10.0.0.0/8", "drover.route.allow=10.0.0.0/16"][allow];
    let published = ["", "publish=9000:90", "publish=9000:91"][published];
    format!("web drover.route=http://a.test drover.route.port=8{target} {allow} {published}")
}

#[tokio::test]
async fn rollback_between_random_specs_names_what_it_opens() {
    for seed in 0..100 {
        let mut rng = rand::rngs::StdRng::seed_from_u64(seed);
        let [earlier, failed]: [[usize; 3]; 2] = [(); 2].map(|()| [(); 3].map(|()| rng.random_range(0..3)));
        let refuses = rng.random_bool(0.5);
        let cluster = PlannedCluster::with(&[&exposed(failed)]).await;
        let mut draft = store::Draft::new(cluster.manager.view());
        let mut settings = model::Cluster::clone(draft.view().cluster().unwrap());
        settings.spec.labels.insert(label::REFUSE_RISKS.name.into(), refuses.to_string());
        draft.put(settings);
        let specs = |choices| {
            let mut spec = crate::support::spec(&exposed(choices));
            spec.endpoint.route_format = Some(model::LabelFormat::Drover);
            std::collections::BTreeMap::from([("web".to_owned(), Some(spec))])
        };

        let found = orchestrator::AutomaticRollback::decide(draft.view(), &specs(earlier));

        let [_, allow, published] = earlier;
        let (loses, widens) = (allow == 0 && failed[1] != 0, (allow, failed[1]) == (1, 2));
        let returns = published != 0 && failed[2] == 0;
        let named = ["loses", "earlier value", "returns"].map(|it| found.note.contains(it));
        assert_eq!(named, [loses, widens, returns], "{seed}");
        assert_eq!(found.is_refused, refuses && (loses || widens), "{seed}");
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
