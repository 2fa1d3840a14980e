//! Drains, reboots and silent nodes with all stages.

use model::{BlockReason, EndCause, TaskState};
use store::{Env, Touched, Wakeups};
use testkit::{TestCluster, apply_event, notation};

use crate::{plan_as_leader, plan_as_new_leader};

/// A cluster whose leader plans after each event.
struct Cluster(TestCluster, Wakeups);

impl Cluster {
    fn new(notation: &str) -> Self {
        let mut cluster = Self(TestCluster::parse(notation), Wakeups::default());
        plan_as_leader(&mut cluster.0, &Default::default(), &mut cluster.1);
        cluster
    }

    /// Applies the events of a scenario, and returns the tasks that should run, each with its desired state.
    fn after(&mut self, events: &str) -> String {
        for event in events.split(", ") {
            let before = self.0.view.clone();
            apply_event(&mut self.0, "pass 0.001s");
            apply_event(&mut self.0, event);
            plan_as_leader(&mut self.0, &before, &mut self.1);
        }
        let live = self.0.view.tasks().filter(|task| task.is_live()).map(|task| {
            let node = task.node.map_or_else(String::new, |node| notation::name_from_id_bits(node.bits()));
            let service = notation::name_from_id_bits(task.service.bits());
            format!("{service}→{node} {}/{}", task.status.state.as_str(), task.desired_state.as_str())
        });
        let mut live = Vec::from_iter(live);
        live.sort();
        live.join(", ")
    }
}

const JOB: &str = "node a | node b | sums job : 0→a running to-complete";
const RELEASE: &str = "web after=sums:service_completed_successfully where=node.hostname==b";

#[test]
fn only_failures_of_the_task_use_attempts_with_any_history_limit() {
    for limit in [0, 1, 5] {
        let mut cluster = Cluster::new(&format!(
            "cluster history={limit} | node a | db restart=failure attempts=2 delay=0s : 1→a running"
        ));

        for failure in 0..3 {
            for maintenance in [
                "node a drain, db.1→a shutdown, node a",
                "db.1 failed cause=host-shutdown",
                "db.1 failed cause=user",
            ]
            .repeat(3)
            {
                assert_eq!(cluster.after(maintenance), "db→a assigned/running", "{maintenance}");
                cluster.after("db.1 running");
            }

            assert_eq!(cluster.after("db.1 failed cause=exit").is_empty(), failure == 2);
        }
        assert!(cluster.0.view.tasks().count() <= 5);
    }
}

#[test]
fn replica_that_is_moved_to_nodes_without_its_path_keeps_its_attempts() {
    const REJECTION: &str = "db.1 rejected cause=missing-bind-source";
    let cluster = || Cluster::new("node a | node b | db bind=/srv attempts=2 delay=0s : 1→a running");
    for maintenance in [
        "node a drain, db.1→a shutdown",
        "node a drain graceful, db.1→a shutdown",
        "node a down, db.1→a failed cause=host-shutdown",
    ] {
        let mut cluster = cluster();
        cluster.after(&format!("node b drain, db.1 failed, db.1 running, node b, {maintenance}"));

        for _ in 0..9 {
            assert_eq!(cluster.after(REJECTION), "db→b assigned/running", "{maintenance}");
        }

        assert_eq!(cluster.after(&format!("node a, {REJECTION}")), "db→a assigned/running");
        assert_eq!([(); 2].map(|()| cluster.after("db.1 running, db.1 failed").is_empty()), [false, true]);
    }
    assert_eq!(cluster().after(&format!("db.1 failed, {REJECTION}, {REJECTION}")), "");
}

#[test]
fn reboot_has_no_restart_delay_and_fails_no_update() {
    let mut cluster = Cluster::new("node a | db v2 delay=3600s : 1→a running v1");
    cluster.0.change_tasks(|task| task.is_stopping(), |task| task.status.state = TaskState::Shutdown);
    plan_as_new_leader(&mut cluster.0, &Default::default());

    assert_eq!(cluster.after("db.1 running, db.1 failed cause=host-shutdown"), "db→a assigned/running");

    assert!(cluster.0.view.services().all(|db| db.has_update_in_progress()));
}

#[test]
fn stopped_task_names_the_user_or_the_cluster() {
    for (event, cause) in
        [("service db v2 where=node.hostname==b", EndCause::User), ("node a drain", EndCause::Cluster)]
    {
        let mut cluster = Cluster::new("node a | node b | db : 1→a running");

        cluster.after(&format!("{event}, db.1→a shutdown"));

        assert_eq!(Vec::from_iter(cluster.0.view.tasks().filter_map(|task| task.end_cause())), [cause]);
    }
}

#[test]
fn task_that_nothing_has_replaced_is_kept_when_its_node_returns() {
    for service in ["db : 1", "db restart=none : 1", "db global : 0", "db volume=data : 1"] {
        let mut cluster = Cluster::new(&format!("node a | {service}→a running"));

        assert!(!cluster.after("node a down, pass 3600s").contains("→a"), "{service}");

        assert_eq!(cluster.after("node a"), "db→a running/running", "{service}");
        assert_eq!(cluster.0.view.tasks().count(), 1);
    }
}

#[test]
fn task_is_not_kept_after_a_replacement_an_update_or_a_drain_or_with_fencing() {
    let cases = [
        ("", "node b, db.1→b running, node a", "db→b running/running"),
        (
            "bind=/srv",
            "node b, db.1→b running, db.1→b failed, pass 5s, node b down, node a",
            "db→a assigned/running",
        ),
        ("", "service db v2, node a", "db→a assigned/running"),
        ("", "node a drain", "db→ pending/running"),
        ("fencing=30s", "node a", "db→ pending/running"),
    ];
    for (settings, events, expected) in cases {
        let mut cluster = Cluster::new(&format!("node a | db {settings} : 1→a running"));

        assert_eq!(cluster.after(&format!("node a down, {events}")), expected, "{events}");

        assert!(!cluster.0.view.tasks().any(|task| task.has_provisional_stop()), "{events}");
    }
}

#[test]
fn neither_task_of_a_slot_runs_until_a_returned_node_has_reported() {
    let mut cluster = Cluster::new("node a down | db : 1→a running");
    apply_event(&mut cluster.0, "pass 1s");
    apply_event(&mut cluster.0, "node a");
    let (mut draft, mut next_id) = (store::Draft::new(cluster.0.view.clone()), || 1);
    let mut env = Env { silent_since: &|_| Some(notation::NOW), ..Env::new(cluster.0.now, &mut next_id) };

    crate::STAGES.iter().for_each(|stage| stage(&mut draft, &Touched::Everything, &mut env));

    assert!(draft.view().tasks().all(|task| task.has_provisional_stop() || task.node.is_none()));
}

#[test]
fn job_is_repeated_only_after_its_node_has_been_down_for_a_minute() {
    let mut cluster = Cluster::new(JOB);

    assert_eq!(
        cluster.after("node a down, pass 59s, node a, node a down, pass 59s"),
        "sums→a running/complete"
    );
    assert_eq!(cluster.after("pass 1s, sums.0→b ready"), "sums→b ready/complete");
    assert_eq!(Cluster::new(&JOB.replace("job", "job restart=none")).after("node a down, pass 60s"), "");
}

#[test]
fn attempt_and_new_version_wait_for_a_task_that_may_still_run() {
    let mut drained = Cluster::new(JOB);
    assert_eq!(drained.after("node a drain, sums.0→b ready, pass 3600s"), "sums→b ready/ready");
    assert_eq!(drained.after("sums.0→a shutdown"), "sums→b ready/complete");

    let mut updated = Cluster::new(JOB);
    assert_eq!(
        updated.after("node a down, service sums job v2, sums.0→b ready, pass 59s"),
        "sums→b ready/ready"
    );
    assert_eq!(updated.after("pass 1s"), "sums→b ready/complete");

    let mut returned = Cluster::new(JOB);
    assert_eq!(
        returned.after("node a down, pass 60s, service sums job v2, node a, sums.0→b ready"),
        "sums→b ready/ready"
    );
}

#[test]
fn job_that_has_not_started_leaves_a_lost_node_at_once() {
    let mut cluster = Cluster::new("node a | node b | sums job restart=none : 0→a preparing to-ready");

    assert_eq!(cluster.after("node a down, sums.0→b ready"), "sums→b ready/complete");
}

#[test]
fn lost_job_fails_the_release_that_waits_for_it() {
    let mut cluster = Cluster::new(&format!("{JOB} | {RELEASE}"));

    assert_eq!(cluster.after("node a down, pass 60s"), "web→b assigned/ready");

    let web = cluster.0.view.service_by_name("web").unwrap();
    assert_eq!(
        orchestrator::start_blockers(&cluster.0.view, web, cluster.0.now)[0].reason,
        BlockReason::Failed
    );
    assert_eq!(cluster.after("sums.0 failed cause=host-shutdown, node a"), "web→b assigned/ready");
}

#[test]
fn replica_leaves_a_node_on_which_it_keeps_failing() {
    for (limit, settings, pause) in [(0, "", 0), (1, "spread=node.labels.rack", 0), (5, "", 0), (5, "", 400)]
    {
        let mut cluster = Cluster::new(&format!(
            "cluster history={limit} | node a label.rack=1 | node b label.rack=2 | web x2 delay=0s {settings} : 1→a assigned, 2→b running"
        ));

        let is_on_a = [(); 5].map(|()| cluster.after(&format!("pass {pause}s, web.1 failed")).contains("→a"));

        assert_eq!(is_on_a, [true, true, true, true, false], "{limit} {settings} {pause}");
    }
}

#[test]
fn restarting_node_gets_a_task_only_if_no_other_one_can() {
    let cluster = "node a restarting | node b | web x2 | db where=node.hostname==a";

    assert_eq!(
        Cluster::new(cluster).after("pass 0s"),
        "db→a assigned/running, web→b assigned/running, web→b assigned/running"
    );
}

#[test]
fn graceful_drain_keeps_a_replica_until_its_replacement_runs() {
    let mut cluster = Cluster::new("node a | node b | web delay=0s : 1→a running");

    let events = "node a drain graceful, web.1→b failed, pass 3600s";
    assert_eq!(cluster.after(events), "web→a running/running, web→b assigned/running");

    assert_eq!(cluster.after("web.1→b running, pass 4s"), "web→a running/running, web→b running/running");
    assert_eq!(cluster.after("pass 1s"), "web→b running/running");
}

#[test]
fn graceful_drain_keeps_a_replica_whose_replacements_have_used_all_attempts() {
    let mut cluster = Cluster::new("node a drain graceful | node b | web attempts=1 delay=0s : 1→a running");

    assert_eq!(cluster.after("web.1→b failed, web.1→b failed"), "web→a running/running");

    assert_eq!(
        cluster.after("node a, node a drain graceful"),
        "web→a running/running, web→b assigned/running"
    );
    assert_eq!(cluster.after("web.1→b failed, node a drain"), "web→b assigned/ready");
}

#[test]
fn cancelled_graceful_drain_leaves_one_task() {
    let mut cluster = Cluster::new("node a drain graceful | node b | web : 1→a running");

    assert_eq!(cluster.after("node a"), "web→a running/running");
}

#[test]
fn graceful_drain_stops_a_replica_with_data_or_without_another_node() {
    let with_data = "node a drain graceful | node b | db bind=/srv : 1→a running";
    assert_eq!(Cluster::new(with_data).after("pass 0s"), "db→b assigned/ready");

    assert_eq!(
        Cluster::new("node a drain graceful | web : 1→a running").after("pass 5s"),
        "web→ pending/running"
    );
}

#[test]
fn replica_with_a_bound_volume_serves_until_the_end_of_the_delay() {
    for (drain, expected) in [("graceful delay=60s", true), ("graceful", false), ("delay=60s", false)] {
        let mut cluster =
            Cluster::new("node a volume=data:x | node b | bound data a:x=db.1 | db volume=data");
        let serving = cluster.after("db.1 running");

        let during = cluster.after(&format!("node a volume=data:x drain {drain}, pass 59s"));

        assert_eq!((serving.as_str(), during == serving), ("db→a running/running", expected), "{drain}");
        assert_ne!(cluster.after("pass 1s"), serving);
    }
}

#[test]
fn graceful_drain_lets_jobs_end_and_stops_global_services_last() {
    let mut cluster = Cluster::new(
        "node a drain graceful | sums job : 0→a running to-complete | logs global : 0→a running",
    );
    assert_eq!(cluster.after("pass 3600s"), "logs→a running/running, sums→a running/complete");

    apply_event(&mut cluster.0, "sums.0 complete");

    assert_eq!(cluster.after("pass 1s"), "");
}

#[test]
fn graceful_drain_keeps_a_database_until_its_jobs_have_ended() {
    for job in ["sums job : 0→a", "sums job drover.depends_on=db : 0→b"] {
        let mut cluster = Cluster::new(&format!(
            "node a | node b | db bind=/srv : 1→a running | {job} running to-complete"
        ));
        assert!(
            cluster.after("node a drain graceful, pass 3600s").starts_with("db→a running/running"),
            "{job}"
        );

        apply_event(&mut cluster.0, "sums.0 complete");

        assert_eq!(cluster.after("pass 1s"), "db→b assigned/ready");
    }
}

#[test]
fn awaited_job_is_not_repeated_after_the_removal_of_its_node_or_a_loss_during_its_stop() {
    let [mut removed, mut lost] = [(); 2].map(|()| Cluster::new(&format!("{JOB} | {RELEASE}")));
    apply_event(&mut removed.0, "sums.0 orphaned");

    assert_eq!(removed.after("remove node a"), "web→b assigned/ready");
    assert_eq!(
        lost.after("node a drain, sums.0→b ready, node a drain down, pass 60s"),
        "web→b assigned/ready"
    );
}

#[test]
fn abandoned_job_is_kept_only_if_it_has_started() {
    for (state, is_kept) in [("running", true), ("ready", false)] {
        let mut cluster = Cluster::new(&format!("{} | {RELEASE}", JOB.replace("running", state)));

        assert_eq!(cluster.after("node a down, pass 60s, node a").contains("sums"), is_kept);
    }
}

#[test]
fn last_attempt_takes_another_node() {
    let mut cluster =
        Cluster::new("node a | node b | web x2 attempts=2 delay=0s : 1→a assigned, 2→b running");

    assert_eq!([(); 2].map(|()| cluster.after("web.1 failed").contains("→a")), [true, false]);
}

#[test]
fn replacements_that_cannot_start_neither_end_a_task_nor_use_its_attempts() {
    let mut cluster = Cluster::new("node a down | node b | db attempts=1 delay=0s : 1→a running");
    assert_eq!(cluster.after("db.1→b rejected, db.1→b rejected"), "");

    assert_eq!(cluster.after("node a"), "db→a running/running");

    assert_eq!(cluster.0.view.tasks().count(), 1);
}

#[test]
fn graceful_drain_keeps_a_database_during_the_moves_and_updates_of_its_users() {
    for web in ["web : 1→a running", "web v2 order=start-first drover.depends_on=db : 1→b running v1"] {
        let mut cluster = Cluster::new(&format!("node a | node b | db bind=/srv : 1→a running | {web}"));
        assert!(cluster.after("node a drain graceful, pass 100s, web.1 running").contains("db→a"), "{web}");

        for _ in 0..2 {
            apply_event(&mut cluster.0, "pass 5s");
            let plan = cluster.0.plan_stages(crate::STAGES, &Touched::Everything);
            cluster.0.apply(&plan);
        }

        assert_eq!(notation::live_task(&cluster.0.view, "db", 1).desired_state, TaskState::Ready, "{web}");
    }
}

#[test]
fn graceful_drain_moves_the_working_version_of_a_paused_update() {
    let mut cluster = Cluster::new(
        "node a drain graceful | node b | web v2 status=paused order=start-first delay=0s : 1→a running v1, 1→b starting made=9s",
    );

    assert_eq!(cluster.after("web.1→b failed, web.1→b running, pass 5s"), "web→b running/running");

    assert_eq!(notation::live_task(&cluster.0.view, "web", 1).spec_version.0, 1);
}

#[test]
fn job_waits_for_a_drained_dependency_but_not_for_a_failing_one() {
    for (db, desired) in
        [("1 pending", "ready"), ("1 pending restarts=1", "complete"), ("1→a running", "complete")]
    {
        let mut cluster = Cluster::new(&format!("node a | db : {db} | sums job drover.depends_on=db"));

        assert!(cluster.after("sums.0 ready").ends_with(desired), "{db}");
    }
}

#[test]
fn stateless_task_is_kept_if_its_replacements_have_crashed() {
    let mut cluster = Cluster::new("node a down | node b | web attempts=1 delay=0s : 1→a running");

    assert_eq!(
        cluster.after("web.1→b running, web.1→b failed, web.1→b failed, node a"),
        "web→a running/running"
    );
}

#[test]
fn update_does_not_stop_a_database_that_a_drain_keeps() {
    let mut cluster = Cluster::new(
        "node a drain graceful | node b | db bind=/srv : 1→a running | sums job : 0→a running to-complete",
    );

    assert_eq!(cluster.after("service db bind=/srv v2"), "db→a running/running, sums→a running/complete");
}

#[test]
fn drain_does_not_wait_for_an_update_that_needs_its_node() {
    let web =
        "web v2 status=updating drover.depends_on=db : 1→a shutdown to-shutdown v1, 1 pending made=9s err=no";
    let mut cluster = Cluster::new(&format!("node a drain graceful | db bind=/srv : 1→a running | {web}"));

    assert!(!cluster.after("pass 1s").contains("db→a"));
}

#[test]
fn new_task_of_an_update_leaves_a_drained_node_while_the_old_one_serves() {
    for drain in ["node a drain", "node a drain graceful"] {
        let mut cluster = Cluster::new(
            "node a | node b | web v2 status=updating order=start-first : 1→b running v1, 1→a starting made=9s",
        );

        assert_eq!(cluster.after(drain), "web→b assigned/running, web→b running/running");
    }
}
