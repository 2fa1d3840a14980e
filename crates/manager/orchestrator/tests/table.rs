//! Decisions of the orchestrator in small clusters, as a table of cases.

use testkit::{check, scenario};

#[track_caller]
fn plans(cluster: &str, expected: &str) {
    check(orchestrator::plan, cluster, expected);
}

#[track_caller]
fn runs(cluster: &str, steps: &[(&str, &str)]) {
    scenario(orchestrator::plan, cluster, steps);
}

mod scaling {
    use super::plans;

    #[test]
    fn service_gets_its_replicas_numbered_from_one() {
        plans("web x3", "+web.1 running | +web.2 running | +web.3 running");
    }

    #[test]
    fn converged_service_is_unchanged() {
        plans("node a | web x2 : 1→a running, 2→a starting", "");
        plans("web x2 : 1 new, 2 pending", "");
        plans("web x0", "");
    }

    #[test]
    fn scaling_up_takes_the_lowest_free_slots() {
        plans("node a | web x4 : 2→a running, 4→a running", "+web.1 running | +web.3 running");
    }

    #[test]
    fn dead_slot_is_refilled_or_deleted() {
        plans("node a | web x2 : 1→a failed to-shutdown, 2→a running", "+web.1 running");
        plans("node a | web x1 : 1→a failed to-shutdown, 2→a running", "-web.1→a");
    }

    #[test]
    fn scaling_to_zero_removes_every_task() {
        plans(
            "node a | web x0 : 1→a running, 2 pending, 3→a failed",
            "web.1→a to-remove | -web.2 | -web.3→a",
        );
    }

    #[test]
    fn scale_down_starts_with_the_most_loaded_nodes() {
        plans("node a | node b | web x2 : 1→a running, 2→a running, 3→b running", "web.2→a to-remove");
    }

    #[test]
    fn scale_down_removes_unassigned_tasks_first() {
        plans("node a | web x2 : 1 pending, 2→a running, 3→a running", "-web.1");
    }

    #[test]
    fn scale_down_removes_non_running_tasks_first() {
        plans("node a | node b | web x2 : 1→b starting, 2→a running, 3→a running", "web.1→b to-remove");
        plans("node a | web x2 : 1→a starting, 2→a running, 3→a running", "web.1→a to-remove");
    }

    #[test]
    fn scale_down_breaks_ties_by_highest_slot() {
        plans(
            "node a | node b | node c | web x1 : 1→a running, 2→b running, 3→c running",
            "web.2→b to-remove | web.3→c to-remove",
        );
    }

    #[test]
    fn scale_down_removes_slots_with_two_tasks_first() {
        plans(
            "node a | node b | web x1 order=start-first on-failure=continue v2 status=updating : \
             1→a running v1, 1→b starting v2 made=5s, 2→a running v2",
            "web completed | web.1→a to-remove | web.1→b to-remove",
        );
    }

    #[test]
    fn history_is_deleted_with_its_slot() {
        plans(
            "node a | web x1 : 1→a running, 2→a running, 2→a failed to-shutdown",
            "web.2→a to-remove | -web.2→a",
        );
    }
}

mod removal {
    use super::plans;

    #[test]
    fn tasks_of_a_removed_service_are_to_be_removed() {
        plans("node a | gone web : 1→a running", "web.1→a to-remove");
    }

    #[test]
    fn tasks_that_never_ran_or_ended_are_deleted_with_their_spec() {
        plans(
            "node a | gone web : 1 pending, 2→a failed, 3→a complete",
            "-web.1 | -web.2→a | -web.3→a | -web v1",
        );
    }

    #[test]
    fn stopping_task_is_waited_for() {
        plans("node a | gone web : 1→a running to-remove", "");
        plans("node a | gone web : 1→a shutdown to-remove", "-web.1→a | -web v1");
    }

    #[test]
    fn task_that_was_assigned_during_the_removal_of_its_node_is_orphaned() {
        plans("node b | web : 1→a assigned to-shutdown, 1→b running", "web.1→a orphaned");
    }

    #[test]
    fn task_whose_node_is_gone_is_not_waited_for() {
        plans("gone web : 1→a running to-remove", "-web.1→a | -web v1");
    }

    #[test]
    fn task_on_a_node_that_is_down_is_waited_for() {
        plans("node a down | gone web : 1→a running to-remove", "");
    }

    #[test]
    fn orphans_are_deleted() {
        plans("gone web : 1→a orphaned to-remove", "-web.1→a | -web v1");
    }
}

mod restarting {
    use super::{plans, runs};

    #[test]
    fn failed_task_is_replaced_in_its_slot_after_the_delay() {
        runs(
            "node a | web x2 : 1→a running, 2→a failed 0s",
            &[
                ("", "web.2→a to-shutdown | +web.2 ready"),
                ("pass 4.9s", ""),
                ("pass 0.1s", "web.2 to-running"),
            ],
        );
    }

    #[test]
    fn restart_condition_any_replaces_every_ended_task() {
        for end in ["complete", "failed", "rejected"] {
            plans(&format!("node a | web : 1→a {end}"), "web.1→a to-shutdown | +web.1 ready");
        }
    }

    #[test]
    fn clean_exit_is_not_replaced_under_on_failure() {
        plans("node a | web restart=failure : 1→a complete", "web.1→a to-shutdown");
        plans("node a | web restart=failure : 1→a failed", "web.1→a to-shutdown | +web.1 ready");
        plans("node a | web restart=failure : 1→a complete to-shutdown", "");
    }

    #[test]
    fn restart_condition_none_replaces_no_task_and_keeps_the_slot() {
        plans("node a | web x2 restart=none : 1→a failed", "web.1→a to-shutdown | +web.2 running");
        plans("node a | web x2 restart=none : 1→a failed to-shutdown, 2→a running", "");
    }

    #[test]
    fn restart_delay_of_the_policy_is_applied() {
        runs(
            "node a | web delay=60s : 1→a failed 0s",
            &[("", "web.1→a to-shutdown | +web.1 ready"), ("pass 59s", ""), ("pass 1s", "web.1 to-running")],
        );
        runs("node a | web delay=0s : 1→a failed 0s", &[("", "web.1→a to-shutdown | +web.1 running")]);
    }

    #[test]
    fn task_rejected_within_its_delay_is_replaced_only_after_it() {
        runs(
            "node a | web : 1→a failed 0s",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("pass 1s, web.1 @a rejected", ""),
                ("pass 3.9s", ""),
                ("pass 0.1s", "web.1→a to-shutdown | +web.1 ready"),
            ],
        );
    }

    #[test]
    fn attempts_are_counted_per_slot() {
        plans(
            "node a | web x2 attempts=2 : 1→a failed 0s, 1→a failed to-shutdown made=4000s, \
             1→a failed to-shutdown made=5000s, 2→a failed",
            "web.1→a to-shutdown | web.2→a to-shutdown | +web.2 ready",
        );
    }

    #[test]
    fn attempts_before_the_window_do_not_count() {
        let cluster = |created: &str| {
            format!(
                "node a | web attempts=1 window=100s : 1→a failed 0s made={created}, 1→a failed to-shutdown made=900s"
            )
        };
        plans(&cluster("50s"), "web.1→a to-shutdown");
        plans(&cluster("150s"), "web.1→a to-shutdown | +web.1 ready | -web.1→a");
    }

    #[test]
    fn attempts_run_out_in_a_window_that_is_shorter_than_their_delays() {
        for window in ["1s", "2s", "3s"] {
            runs(
                &format!("node a | web attempts=2 delay=2s window={window} : 1→a running"),
                &[
                    ("web.1 failed", "web.1→a to-shutdown | +web.1 ready"),
                    ("pass 2s", "web.1 to-running"),
                    ("pass 0.1s, web.1 @a failed", "web.1→a to-shutdown | +web.1 ready"),
                    ("pass 2s", "web.1 to-running"),
                    ("pass 0.1s, web.1 @a failed", "web.1→a to-shutdown"),
                    ("pass 100s", ""),
                ],
            );
        }
    }

    #[test]
    fn attempts_run_out_during_a_paused_update() {
        for (order, old) in [("stop-first", "shutdown to-shutdown"), ("start-first", "running")] {
            runs(
                &format!(
                    "node a | node b | web v2 status=paused order={order} attempts=1 delay=2s : \
                     1→b {old} v1, 1→a running v2 made=9s"
                ),
                &[
                    ("web.1 failed", "web.1→a to-shutdown | +web.1 ready v2"),
                    ("pass 2s", "web.1 to-running"),
                    ("pass 0.1s, web.1 @a failed", "web.1→a to-shutdown"),
                    ("pass 100s", ""),
                ],
            );
        }
    }

    #[test]
    fn attempts_of_another_version_do_not_count() {
        plans(
            "node a | web v2 attempts=1 : 1→a failed v2, 1→a failed v1 to-shutdown made=4000s, \
             1→a failed v1 to-shutdown made=5000s",
            "web.1→a to-shutdown | +web.1 ready v2 | -web.1→a | -web.1→a | -web v1",
        );
    }

    #[test]
    fn failed_task_of_an_old_version_is_replaced_by_the_current_one() {
        plans("node a | web v2 status=paused : 1→a failed v1 0s", "web.1→a to-shutdown | +web.1 running v2");
    }
}

mod losing_nodes {
    use super::{plans, runs};

    #[test]
    fn tasks_of_a_node_that_is_down_are_replaced_at_once() {
        plans(
            "node a | node b down | web x2 : 1→a running, 2→b running",
            "web.2→b to-shutdown | +web.2 running",
        );
    }

    #[test]
    fn tasks_of_a_removed_node_are_replaced_at_once() {
        plans("web : 1→a running", "web.1→a to-shutdown orphaned | +web.1 running");
        plans("web : 1→a orphaned", "web.1→a to-shutdown | +web.1 running");
    }

    #[test]
    fn drained_nodes_task_is_stopped_before_its_replacement_starts() {
        runs(
            "node a drain | web : 1→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("pass 3s", ""),
                ("web.1→a shutdown", "web.1 to-running"),
            ],
        );
    }

    #[test]
    fn task_that_does_not_stop_is_awaited_until_it_has() {
        runs(
            "node a drain | web : 1→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("pass 3600s", ""),
                ("web.1→a shutdown", "web.1 to-running"),
            ],
        );
    }

    #[test]
    fn stopping_task_is_not_awaited_after_its_node_is_down() {
        runs(
            "node a drain | web : 1→a running",
            &[("", "web.1→a to-shutdown | +web.1 ready"), ("node a drain down", "web.1 to-running")],
        );
        runs(
            "node a drain | web : 1→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("remove node a", "web.1 to-running | web.1→a orphaned"),
            ],
        );
    }

    #[test]
    fn paused_and_briefly_unresponsive_nodes_keep_their_tasks() {
        for node_state in ["pause", "unknown", "disconnected"] {
            plans(&format!("node a {node_state} | web : 1→a running"), "");
        }
    }

    #[test]
    fn lost_task_without_restart_is_not_replaced() {
        plans("node a down | web restart=none : 1→a running", "web.1→a to-shutdown");
    }

    #[test]
    fn tasks_are_not_rebalanced_to_a_recovered_node() {
        runs(
            "node a | node b down | web x1 : 1→b running",
            &[
                ("", "web.1→b to-shutdown | +web.1 running"),
                ("web.1 @a running", ""),
                ("node b", ""),
                ("web.1→b shutdown", ""),
            ],
        );
    }
}

mod moving {
    use super::{plans, runs};

    #[test]
    fn drained_node_empties_slot_by_slot() {
        runs(
            "node a drain | node b | web x2 : 1→a running, 2→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("web.1 @b ready, web.1→a shutdown", "web.1→b to-running"),
                ("web.1→b running", "web.2→a to-shutdown | +web.2 ready"),
            ],
        );
    }

    #[test]
    fn drain_batch_is_the_larger_of_update_parallelism_and_a_tenth_of_the_replicas() {
        let tasks =
            |count: u32| (1..=count).map(|slot| format!("{slot}→a running")).collect::<Vec<_>>().join(", ");
        let moved_tasks = |count: u32| {
            (1..=count)
                .map(|slot| format!("web.{slot}→a to-shutdown | +web.{slot} ready"))
                .collect::<Vec<_>>()
        };
        for (settings, moving_count) in [("", 2), ("parallel=1", 2), ("parallel=3", 3), ("parallel=0", 20)] {
            let cluster = format!("node a drain | node b | web x20 {settings} : {}", tasks(20));
            plans(&cluster, &moved_tasks(moving_count).join(" | "));
        }
    }

    #[test]
    fn start_first_stops_the_old_task_after_its_replacement_runs() {
        runs(
            "node a drain | node b | web order=start-first : 1→a running",
            &[
                ("", "+web.1 running"),
                ("web.1 @b failed", "web.1→b to-shutdown | +web.1 ready"),
                ("pass 5s", "web.1 to-running"),
                ("web.1 @b running", "web.1→a to-shutdown"),
            ],
        );
    }

    #[test]
    fn drained_node_empties_although_no_other_node_is_eligible() {
        runs(
            "node a drain | web x3 : 1→a running, 2→a running, 3→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("web.1→a shutdown", "web.1 to-running"),
                ("pass 5s", "web.2→a to-shutdown | +web.2 ready | web.3→a to-shutdown | +web.3 ready"),
            ],
        );
    }

    #[test]
    fn drained_node_empties_although_its_tasks_fail_elsewhere() {
        runs(
            "node a drain | node b | web x2 : 1→a running, 2→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("web.1 @b ready, web.1→a shutdown", "web.1→b to-running"),
                ("web.1→b failed", "web.1→b to-shutdown | +web.1 ready | web.2→a to-shutdown | +web.2 ready"),
            ],
        );
    }

    #[test]
    fn node_label_change_moves_tasks_that_require_the_label() {
        runs(
            "node a label.disk=ssd | node b label.disk=ssd | web x2 where=node.labels.disk==ssd : 1→a running, 2→b running",
            &[
                ("", ""),
                ("node a label.disk=hdd", "web.1→a to-shutdown | +web.1 ready"),
                ("web.1 @b ready, web.1→a shutdown", "web.1→b to-running"),
            ],
        );
        plans("node a pause | web where=node.labels.disk==ssd : 1→a running", "");
    }

    #[test]
    fn task_leaves_the_address_that_a_service_asks_for() {
        let dns = "dns x0 on=x drover.virtual_ips=x=10.0.1.3 vip=x:10.0.1.9";
        let web = "web x2 on=x : 1→a running ip=x:10.0.1.3, 2→a running ip=x:10.0.1.4";

        plans(
            &format!("node a | net x subnet=10.0.1.0/24 vni=4097 | {dns} | {web}"),
            "web.1→a to-shutdown | +web.1 ready",
        );
    }

    #[test]
    fn misplaced_tasks_stay_if_the_first_of_them_finds_no_node() {
        runs(
            "node a | web x2 where=node.labels.disk==ssd : 1→a running, 2→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("web.1→a shutdown", "web.1 to-running"),
                ("pass 1000s", ""),
            ],
        );
    }

    #[test]
    fn placement_change_moves_only_tasks_that_violate_it() {
        runs(
            "node a label.disk=ssd | node b | web x2 : 1→a running, 2→b running",
            &[("service web x2 where=node.labels.disk==ssd", "web.2→b to-shutdown | +web.2 ready")],
        );
    }

    #[test]
    fn newest_tasks_are_evicted_from_an_overcommitted_node() {
        plans(
            "node a cpu=2 | web x3 cpu=1 : 1→a running made=30s, 2→a running made=10s, 3→a running made=20s",
            "web.2→a to-shutdown | +web.2 ready",
        );
        runs(
            "node a cpu=4 | node b | web x3 cpu=1 : 1→a running made=30s, 2→a running made=20s, 3→a running made=10s",
            &[
                ("node a cpu=1", "web.2→a to-shutdown | +web.2 ready | web.3→a to-shutdown | +web.3 ready"),
                ("web.2 @b ready, web.2→a shutdown", "web.2→b to-running"),
            ],
        );
        plans(
            "node a gpu=1 | ml x2 gpu=1 : 1→a running, 2→a running to-shutdown, 2 pending to-ready made=1s",
            "",
        );
        plans(
            "node a cpu=1 | agent global cpu=1 : 0→a running made=10s | web cpu=1 : 1→a running made=20s",
            "agent.0→a to-shutdown | +agent.0→a ready",
        );
    }
}

mod updating {
    use super::{plans, runs};

    #[test]
    fn one_slot_at_a_time_is_stopped_and_replaced() {
        runs(
            "node a | web x2 v2 : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | web.1→a to-shutdown | +web.1 ready v2"),
                ("web.1 @a ready", ""),
                ("web.1→a ready", ""),
                ("pass 1s", ""),
            ],
        );
    }

    #[test]
    fn old_task_serves_until_its_successor_has_its_project_files() {
        let service = "web on-failure=rollback";
        for (outcome, expected) in [
            ("web.1→b ready", "web.1→a to-shutdown"),
            ("web.1→b rejected", "web v1 rollback_completed | web.1→b to-shutdown"),
        ] {
            runs(
                &format!("node a | node b | {service} project=1 : 1→a running"),
                &[
                    (&format!("service {service} project=2 v2"), "web updating | +web.1 ready v2"),
                    ("web.1 @b preparing, pass 60s", ""),
                    (outcome, expected),
                ],
            );
        }
    }

    #[test]
    fn replacement_starts_when_the_old_task_has_stopped() {
        runs(
            "node a | node b | web x2 v2 : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | web.1→a to-shutdown | +web.1 ready v2"),
                ("web.1 @b ready", ""),
                ("web.1→a shutdown", "web.1→b to-running"),
                ("web.1→b running, pass 4.9s", ""),
                ("pass 0.1s", "web.2→a to-shutdown | +web.2 ready v2"),
                ("web.2 @b ready, web.2→a shutdown", "web.2→b to-running"),
                ("web.2→b running", ""),
                ("pass 4.9s", ""),
                ("pass 0.1s", "web completed"),
            ],
        );
    }

    #[test]
    fn start_first_keeps_the_old_task_until_the_new_one_has_lived_for_as_long_as_it_is_watched() {
        for (monitor, before, remaining) in [("", "4.9s", "0.1s"), ("monitor=20s", "19s", "1s")] {
            runs(
                &format!("node a | node b | web v2 {monitor} order=start-first : 1→a running v1"),
                &[
                    ("", "web updating | +web.1 running v2"),
                    ("web.1 @b starting", ""),
                    ("web.1→b running", ""),
                    (&format!("pass {before}"), ""),
                    (&format!("pass {remaining}"), "web.1→a to-shutdown | web completed"),
                ],
            );
        }
    }

    #[test]
    fn new_task_that_exits_early_does_not_stop_the_old_task() {
        let service = "web on-failure=rollback order=start-first";
        runs(
            &format!("node a | node b | {service} : 1→a running"),
            &[
                (&format!("service {service} v2"), "web updating | +web.1 running v2"),
                ("web.1 @b running", ""),
                ("pass 1s, web.1→b failed", "web v1 rollback_completed | web.1→b to-shutdown"),
                ("pass 100s", ""),
            ],
        );
        runs(
            "node a | node b | web v2 order=start-first : 1→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b running", ""),
                ("pass 1s, web.1→b failed", "web paused | web.1→b to-shutdown | +web.1 ready v2"),
                ("pass 5s", "web.1 to-running"),
                ("web.1 @b running", ""),
                ("pass 5s", "web.1→a to-shutdown"),
            ],
        );
    }

    #[test]
    fn slot_with_two_tasks_counts_once() {
        runs(
            "node a | node b | web x3 v2 parallel=2 pause=10s on-failure=continue order=start-first : \
             1→a running v1, 2→a running v1, 3→a running v1",
            &[
                ("", "web updating | +web.1 running v2 | +web.2 running v2"),
                ("web.2 @b failed", "web.2→b to-shutdown | +web.2 ready v2"),
                ("pass 9s, web.1 @b running", "web.2 to-running"),
                ("pass 1s", "+web.3 running v2"),
            ],
        );
    }

    #[test]
    fn old_task_that_is_not_running_is_not_kept_as_a_standby() {
        plans(
            "node a | node b | web v2 status=updating order=start-first : 1→a starting v1, 1→b running v2 made=4s 1s",
            "web.1→a to-shutdown",
        );
    }

    #[test]
    fn parallelism_counts_slots() {
        plans(
            "node a | web x5 v2 parallel=2 : \
             1→a running v1, 2→a running v1, 3→a running v1, 4→a running v1, 5→a running v1",
            "web updating | web.1→a to-shutdown | web.2→a to-shutdown | +web.1 ready v2 | +web.2 ready v2",
        );
    }

    #[test]
    fn parallelism_of_zero_updates_all_slots_at_once() {
        plans(
            "node a | web x2 v2 parallel=0 : 1→a running v1, 2→a running v1",
            "web updating | web.1→a to-shutdown | web.2→a to-shutdown | +web.1 ready v2 | +web.2 ready v2",
        );
    }

    #[test]
    fn next_slot_waits_for_the_delay() {
        runs(
            "node a | node b | web x2 v2 pause=10s order=start-first : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b running", ""),
                ("pass 5s", "web.1→a to-shutdown"),
                ("pass 4.9s", ""),
                ("pass 0.1s", "+web.2 running v2"),
                ("web.2 @b running", ""),
                ("pass 5s", "web.2→a to-shutdown"),
                ("pass 5.9s", ""),
                ("pass 0.1s", "web completed"),
            ],
        );
    }

    #[test]
    fn update_waits_indefinitely_for_a_pending_task() {
        runs(
            "node a | web x2 v2 order=start-first : 1→a running v1, 2→a running v1",
            &[("", "web updating | +web.1 running v2"), ("pass 100000s", "")],
        );
    }

    #[test]
    fn failing_task_pauses_the_update() {
        runs(
            "node a | node b | web x2 v2 order=start-first : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b failed", "web paused | web.1→b to-shutdown | +web.1 ready v2"),
                ("pass 100s", "web.1 to-running"),
            ],
        );
    }

    #[test]
    fn paused_update_stays_paused_until_the_next_update() {
        plans("node a | web x2 v2 status=paused : 1→a running v2, 2→a running v1", "");
        runs(
            "node a | web x2 v2 status=paused : 1→a running v2, 2→a running v1",
            &[("service web x2 v3", "web updating | web.1→a to-shutdown | +web.1 ready v3 ")],
        );
    }

    #[test]
    fn repeated_failures_of_one_replica_count_once() {
        runs(
            "node a | node b | node c | web x2 v2 ratio=0.5 order=start-first : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b failed", "web.1→b to-shutdown | +web.1 ready v2 | +web.2 running v2"),
                ("pass 5s", "web.1 to-running"),
                ("web.1 @c failed", "web.1→c to-shutdown | +web.1 ready v2"),
            ],
        );
    }

    #[test]
    fn failures_up_to_the_ratio_are_accepted() {
        runs(
            "node a | node b | web x2 v2 ratio=0.5 order=start-first : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b failed", "web.1→b to-shutdown | +web.1 ready v2 | +web.2 running v2"),
                ("web.2 @b failed", "web paused | web.2→b to-shutdown | +web.2 ready v2"),
            ],
        );
    }

    #[test]
    fn only_an_exit_with_0_after_the_monitor_period_does_not_fail_the_update() {
        let cluster =
            "node a | node b | web x2 v2 monitor=20s order=start-first : 1→a running v1, 2→a running v1";
        runs(
            cluster,
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b running", ""),
                ("pass 20s, web.1→b failed", "web paused | web.1→b to-shutdown | +web.1 ready v2"),
            ],
        );
        for (end, changes) in [
            ("complete", "web.1→b to-shutdown | +web.1 ready v2"),
            ("failed", "web paused | web.1→b to-shutdown | +web.1 running"),
        ] {
            runs(
                cluster,
                &[
                    ("", "web updating | +web.1 running v2"),
                    ("web.1 @b running", ""),
                    ("pass 20s", "web.1→a to-shutdown | +web.2 running v2"),
                    (&format!("pass 1s, web.1→b {end}"), changes),
                ],
            );
        }
    }

    #[test]
    fn old_task_that_fails_is_no_failure_of_the_update() {
        runs(
            "node a | node b | web x3 v2 order=start-first : 1→a running v1, 2→a running v1, 3→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.2 failed", "web.2→a to-shutdown | +web.2 ready"),
                ("web.1 @b running", ""),
                ("pass 5s", "web.1→a to-shutdown | +web.2 running v2 | web.2 to-running"),
            ],
        );
    }

    #[test]
    fn failure_action_continue_ignores_failures() {
        runs(
            "node a | node b | web x2 v2 on-failure=continue order=start-first : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b failed", "web.1→b to-shutdown | +web.1 ready v2 | +web.2 running v2"),
                ("web.2 @b running", ""),
                ("pass 5s", "web.2→a to-shutdown | web.1 to-running | web completed"),
            ],
        );
    }

    #[test]
    fn failing_update_is_rolled_back_if_configured() {
        runs(
            "node a | node b | web x2 on-failure=rollback rollback-parallel=1 order=start-first : 1→a running, 2→a running",
            &[
                (
                    "service web x2 v2 on-failure=rollback order=start-first",
                    "web updating | +web.1 running v2",
                ),
                ("web.1 @b running", ""),
                ("pass 5s", "web.1→a to-shutdown | +web.2 running v2"),
                (
                    "web.1→a shutdown, web.2 @b failed",
                    "web v1 rollback_started | web.2→b to-shutdown | web.1→b to-shutdown | +web.1 ready",
                ),
                ("web.1→b shutdown", "web.1 to-running"),
                ("web.1 @a running", ""),
                ("pass 5s", "web rollback_completed"),
            ],
        );
    }

    #[test]
    fn failing_rollback_is_paused() {
        plans(
            "node a | web x2 status=rollback_started/10s : 1→a failed made=5s 0s, 1→a shutdown v2 to-shutdown, 2→a running",
            "web rollback_paused | web.1→a to-shutdown | +web.1 ready",
        );
    }

    #[test]
    fn autoscaled_service_grows_with_the_previous_version_while_its_update_is_paused() {
        plans(
            "node a | web x2 v2 previous=v1 status=paused drover.autoscale=1..5 : 1→a running v1",
            "+web.2 running",
        );
    }

    #[test]
    fn service_grows_with_the_serving_version_after_two_failures() {
        for state in ["paused", "rollback_paused"] {
            plans(
                &format!("node a | web x2 v3 previous=v2 status={state} : 1→a running v1"),
                "+web.2 running",
            );
        }
    }

    #[test]
    fn automatic_rollback_keeps_the_replicas_of_an_autoscaled_service() {
        let mut cluster = testkit::TestCluster::parse(
            "node a | web drover.autoscale=1..5 previous=v1 x3 v2 status=updating/10s on-failure=rollback : 1→a failed made=5s 0s, 1→a shutdown v1 to-shutdown",
        );

        cluster.run_stage(orchestrator::plan);

        let web = cluster.view.service_by_name("web").expect("it exists");
        assert_eq!((web.spec_version.0, web.spec.replicas()), (1, Some(3)));
    }

    #[test]
    fn rollback_without_an_earlier_spec_pauses() {
        plans(
            "node a | web v2 status=updating/10s on-failure=rollback : 1→a failed made=5s 0s, 1→a shutdown v1 to-shutdown",
            "web paused | web.1→a to-shutdown | +web.1 ready v2",
        );
    }

    #[test]
    fn any_task_exit_within_the_monitor_period_is_a_failure() {
        for end in ["complete", "failed", "rejected"] {
            runs(
                "node a | node b | web v2 order=start-first : 1→a running v1",
                &[
                    ("", "web updating | +web.1 running v2"),
                    (&format!("web.1 @b {end}"), "web paused | web.1→b to-shutdown | +web.1 ready v2"),
                ],
            );
        }
    }

    #[test]
    fn rollback_uses_the_rollback_config() {
        plans(
            "node a | web x5 v1 status=rollback_started parallel=2 rollback-parallel=3 : \
             1→a running v2, 2→a running v2, 3→a running v2, 4→a running v2, 5→a running v2",
            "web.1→a to-shutdown | web.2→a to-shutdown | web.3→a to-shutdown | +web.1 ready | +web.2 ready | +web.3 ready",
        );
    }

    #[test]
    fn slot_with_a_current_task_shuts_down_its_outdated_task() {
        plans("node a | node b | web v2 : 1→a running v1, 1→b starting v2 made=5s", "web.1→a to-shutdown");
    }

    #[test]
    fn scaling_does_not_update() {
        plans("node a | web x2 v2 : 1→a running", "+web.2 running v2");
    }

    #[test]
    fn slots_that_are_new_do_not_hold_up_the_update_of_the_others() {
        runs(
            "node a | node b | web x2 v2 : 1→a running v1",
            &[
                ("", "+web.2 running v2 | web updating | web.1→a to-shutdown | +web.1 ready v2"),
                ("web.1→a shutdown", "web.1 to-running"),
                ("web.1 @a running", ""),
                ("pass 5s", "web completed"),
            ],
        );
    }

    #[test]
    fn crash_in_a_new_slot_fails_the_update() {
        runs(
            "node a | node b | web x2 v2 : 1→a running v1",
            &[
                ("", "+web.2 running v2 | web updating | web.1→a to-shutdown | +web.1 ready v2"),
                ("web.2 @b failed", "web paused | web.2→b to-shutdown | +web.2 ready v2"),
            ],
        );
    }

    #[test]
    fn update_progress_does_not_depend_on_task_history() {
        runs(
            "cluster history=0 | node a | node b | web x2 v2 : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | web.1→a to-shutdown | +web.1 ready v2"),
                ("web.1 @b ready, web.1→a shutdown", "web.1→b to-running"),
                ("web.1→b starting", ""),
            ],
        );
    }

    #[test]
    fn finished_slot_without_restart_is_updated_too() {
        plans(
            "node a | web v2 restart=none : 1→a complete v1 to-shutdown",
            "web updating | +web.1 running v2",
        );
    }

    #[test]
    fn second_update_replaces_the_tasks_of_the_first() {
        runs(
            "node a | node b | web order=start-first : 1→a running",
            &[
                ("service web v2 order=start-first", "web updating | +web.1 running v2"),
                ("web.1 @b starting", ""),
                (
                    "service web v3 order=start-first",
                    "web updating | web.1→b to-shutdown | +web.1 running v3",
                ),
                ("web.1 @a running", ""),
                ("pass 5s", "web.1→a to-shutdown | web completed"),
            ],
        );
    }

    #[test]
    fn removing_every_slot_ends_the_update() {
        plans("web x0 v2 status=updating", "web completed");
    }
}

mod reaping {
    use super::plans;

    #[test]
    fn history_beyond_the_limit_is_deleted_oldest_first() {
        plans(
            "cluster history=2 | node a | web : 1→a running, 1→a failed to-shutdown 10s, 1→a failed to-shutdown 20s",
            "-web.1→a",
        );
    }

    #[test]
    fn each_node_of_a_global_service_has_a_history_of_its_own() {
        plans(
            "cluster history=2 | node a | node b | web global : 0→a running, 0→a failed to-shutdown 10s, \
             0→a failed to-shutdown 20s, 0→b running, 0→b failed to-shutdown 30s",
            "-web.0→a",
        );
    }

    #[test]
    fn never_assigned_tasks_count_as_history() {
        plans("cluster history=1 | node a | web : 1→a running, 1 pending to-shutdown made=9000s", "-web.1");
    }

    #[test]
    fn negative_history_limit_keeps_all_tasks() {
        plans(
            "cluster history=-1 | node a | web : 1→a running, 1→a failed to-shutdown, 1→a failed to-shutdown, \
             1→a failed to-shutdown, 1→a failed to-shutdown, 1→a failed to-shutdown, 1→a failed to-shutdown",
            "",
        );
    }

    #[test]
    fn history_limit_of_zero_keeps_only_live_tasks() {
        plans(
            "cluster history=0 | node a | web : 1→a running, 1→a failed to-shutdown made=9000s",
            "-web.1→a",
        );
    }

    #[test]
    fn last_task_of_a_finished_slot_is_kept_regardless_of_the_limit() {
        plans("cluster history=0 | node a | web restart=none : 1→a complete to-shutdown", "");
    }

    #[test]
    fn stopping_task_is_kept() {
        plans("cluster history=0 | node a | web : 1→a running, 1→a running to-shutdown made=9000s", "");
    }

    #[test]
    fn max_attempts_determines_the_history_limit() {
        plans(
            "node a | web attempts=1 : 1→a running, 1→a failed to-shutdown made=4000s, \
             1→a failed to-shutdown made=5000s 2000s",
            "-web.1→a",
        );
    }

    #[test]
    fn unreferenced_specs_are_deleted() {
        plans("node a | web v3 previous=v2 : 1→a running v3", "");
        plans("node a | web v2 : 1→a running v2, 1→a failed v1 to-shutdown made=9000s", "");
        plans(
            "cluster history=0 | node a | web v2 : 1→a running v2, 1→a failed v1 to-shutdown made=9000s",
            "-web.1→a | -web v1",
        );
    }
}

mod global {
    use super::{plans, runs};

    #[test]
    fn each_eligible_node_gets_one_task() {
        plans("node a | node b | web global", "+web.0→a running | +web.0→b running");
        plans("node a | node b | web global : 0→a running", "+web.0→b running");
        plans("node a pause | node b drain | node c down | node d unknown | web global", "");
        plans("web global", "");
    }

    #[test]
    fn global_service_runs_only_on_nodes_that_satisfy_its_constraints() {
        plans(
            "node a label.rack=r1 | node b label.rack=r2 | node c | web global where=node.labels.rack==r1",
            "+web.0→a running",
        );
        plans(
            "node a manager | node b | web global where=node.role!=manager : 0→a running, 0→b running",
            "web.0→a to-shutdown",
        );
    }

    #[test]
    fn paused_node_keeps_its_tasks_and_gets_no_new_task() {
        plans("node a pause | web global : 0→a running", "");
        plans("node a pause | web global : 0→a failed", "");
        plans("node a pause | web global v2 : 0→a running v1", "");
    }

    #[test]
    fn global_task_of_a_drained_or_lost_node_is_stopped_and_not_rescheduled() {
        plans("node a drain | node b | web global : 0→a running, 0→b running", "web.0→a to-shutdown");
        plans("node a down | node b | web global : 0→a running, 0→b running", "web.0→a to-shutdown");
        plans("node b | web global : 0→a running, 0→b running", "-web.0→a");
    }

    #[test]
    fn new_or_recovered_node_gets_its_global_task_immediately() {
        runs(
            "node a | web global : 0→a running",
            &[
                ("node b", "+web.0→b running"),
                ("node a drain", "web.0→a to-shutdown"),
                ("web.0→a shutdown", ""),
                ("node a", "+web.0→a running"),
                ("web.0→b running", ""),
                ("node b down", "web.0→b to-shutdown"),
                ("node b", "web.0→b to-running"),
            ],
        );
    }

    #[test]
    fn ended_task_is_replaced_on_its_node_according_to_the_restart_policy() {
        runs(
            "node a | node b | web global delay=5s : 0→a running, 0→b running",
            &[
                ("web.0→a failed", "web.0→a to-shutdown | +web.0→a ready"),
                ("pass 4s", ""),
                ("pass 1s", "web.0→a to-running"),
            ],
        );
        plans("node a | web global restart=none : 0→a failed", "web.0→a to-shutdown");
        plans("node a | web global restart=none : 0→a failed to-shutdown", "");
        plans("node a | web global restart=failure : 0→a complete to-shutdown", "");
        plans("node a | web global attempts=1 : 0→a failed to-shutdown made=10s, 0→a failed to-shutdown", "");
    }

    #[test]
    fn drained_task_is_replaced_regardless_of_the_restart_policy() {
        plans("node a | web global restart=none : 0→a shutdown to-shutdown", "+web.0→a running");
    }

    #[test]
    fn new_version_replaces_tasks_node_by_node() {
        runs(
            "node a | node b | web global : 0→a running, 0→b running",
            &[
                ("service web global v2", "+web.0→a ready v2 | web updating | web.0→a to-shutdown"),
                ("web.0→a ready", ""),
            ],
        );
        plans("node a | node b drain | web global v2 : 0→a running v2, 0→b shutdown v1 to-shutdown", "");
    }

    #[test]
    fn outdated_task_on_a_paused_node_is_replaced_when_the_node_is_active() {
        runs(
            "node a | node b pause | web global v2 status=completed : 0→a running v2, 0→b running v1",
            &[("", ""), ("node b", "web.0→b to-shutdown | +web.0→b ready v2")],
        );
    }

    #[test]
    fn global_task_that_was_never_assigned_does_not_delay_its_successor() {
        plans("node a | web global : 0→a pending to-shutdown", "+web.0→a running");
        runs(
            "node a | node b | web global v2 : 0→a pending v1, 0→b pending v1",
            &[
                ("", "web updating | web.0→a to-shutdown | +web.0→a running v2"),
                ("web.0→a running", "web.0→b to-shutdown | +web.0→b running v2"),
            ],
        );
    }

    #[test]
    fn completed_global_task_runs_again_with_the_next_version() {
        let web = "web global restart=failure";
        runs(
            &format!("node a | {web} : 0→a complete to-shutdown"),
            &[("", ""), (&format!("service {web} v2"), "+web.0→a running v2")],
        );
    }

    #[test]
    fn removed_service_leaves_nothing() {
        plans("node a | gone web global : 0→a running", "web.0→a to-remove");
    }
}

mod replicated_job {
    use super::{plans, runs};

    #[test]
    fn job_runs_at_max_concurrency_until_all_tasks_complete() {
        runs(
            "node a | sums job=2/3 restart=none",
            &[
                ("", "+sums.0 ready | +sums.1 ready"),
                ("sums.0 @a ready, sums.1 @a ready", "sums.0→a to-complete | sums.1→a to-complete"),
                ("sums.1→a complete", "+sums.2 ready"),
                ("sums.0→a complete", ""),
                ("sums.2 @a ready", "sums.2→a to-complete"),
                ("sums.2 complete", ""),
                ("pass 100000s", ""),
            ],
        );
    }

    #[test]
    fn failed_task_is_tried_again_in_its_slot_after_the_delay() {
        runs(
            "node a | sums job=1/2",
            &[
                ("", "+sums.0 ready"),
                ("sums.0 @a ready", "sums.0→a to-complete"),
                ("sums.0 failed", "sums.0→a to-shutdown | +sums.0 ready"),
                ("sums.0 @a ready, pass 4.9s", ""),
                ("pass 0.1s", "sums.0→a to-complete"),
                ("sums.0 @a complete", "+sums.1 ready"),
            ],
        );
    }

    #[test]
    fn job_continues_without_retrying_slots_that_exhausted_the_restart_policy() {
        plans(
            "node a | sums job=1/2 restart=none : 0→a failed to-complete",
            "sums.0→a to-shutdown | +sums.1 ready",
        );
        plans("node a | sums job=1/1 restart=none : 0→a failed to-shutdown", "");
        plans(
            "node a | sums job=1/1 attempts=1 : 0→a failed to-complete made=10s, 0→a failed to-shutdown",
            "sums.0→a to-shutdown",
        );
    }

    #[test]
    fn only_unfinished_job_tasks_of_a_lost_node_are_replaced() {
        plans(
            "node a down | sums job=2/2 : 0→a running to-complete, 1→a complete to-complete",
            "sums.0→a to-shutdown | +sums.0 ready",
        );
        plans("sums job=1/1 : 0→a complete to-complete", "");
    }

    #[test]
    fn job_task_that_completes_during_replacement_finishes_its_slot() {
        runs(
            "node a drain | sums job=1/1 : 0→a running to-complete",
            &[
                ("", "sums.0→a to-shutdown | +sums.0 ready"),
                ("sums.0→a complete", "-sums.0"),
                ("pass 100000s", ""),
            ],
        );
    }

    #[test]
    fn job_update_stops_the_current_run_and_starts_a_new_run() {
        runs(
            "node a | sums job=1/2 : 0→a complete to-complete, 1→a running to-complete",
            &[
                ("service sums job=1/2 v2", "-sums.0→a | sums.1→a to-remove | +sums.0 ready v2"),
                ("sums.0 @a ready", ""),
                ("sums.1→a shutdown", "-sums.1→a | sums.0→a to-complete"),
            ],
        );
    }

    #[test]
    fn results_are_kept_and_failures_only_up_to_the_limit() {
        plans(
            "cluster history=2 | node a | sums job=1/2 : 0→a complete to-complete made=9000s, 1→a running to-complete, \
             1→a failed to-shutdown 10s, 1→a failed to-shutdown 20s, 0→a failed to-shutdown, 0→a failed to-shutdown 2000s",
            "-sums.0→a | -sums.1→a",
        );
    }
}

mod global_job {
    use super::{plans, runs};

    #[test]
    fn each_eligible_node_runs_a_global_job_once() {
        runs(
            "node a | node b | node c pause | node d label.rack=r1 | sweep global-job where=node.labels.rack!=r1",
            &[
                ("", "+sweep.0→a ready | +sweep.0→b ready"),
                ("sweep.0→a ready", "sweep.0→a to-complete"),
                ("sweep.0→a complete", ""),
                ("node a drain", ""),
                ("node a", ""),
                ("node c", "+sweep.0→c ready"),
            ],
        );
    }

    #[test]
    fn node_added_after_a_global_job_started_waits_for_the_next_update() {
        runs(
            "node a | sweep global-job : 0→a complete to-complete",
            &[
                ("node b", ""),
                (
                    "pass 1s, service sweep global-job v2",
                    "-sweep.0→a | +sweep.0→a ready v2 | +sweep.0→b ready v2",
                ),
            ],
        );
    }

    #[test]
    fn failed_or_stopped_job_task_is_retried_on_its_node() {
        runs(
            "node a | node b | sweep global-job : 0→a running to-complete, 0→b running to-complete",
            &[
                ("sweep.0→a failed", "sweep.0→a to-shutdown | +sweep.0→a ready"),
                ("sweep.0→a ready, pass 5s", "sweep.0→a to-complete"),
                ("node b drain", "sweep.0→b to-shutdown"),
                ("sweep.0→b shutdown", ""),
                ("node b", "+sweep.0→b ready"),
            ],
        );
        plans("node a | sweep global-job restart=none : 0→a failed to-complete", "sweep.0→a to-shutdown");
        plans("node a | sweep global-job restart=none : 0→a failed to-shutdown", "");
    }
}

mod depending {
    use super::{plans, runs};

    #[test]
    fn service_is_held_at_ready_until_its_dependency_is_healthy() {
        runs(
            "node a | db : 1→a preparing | web x2 after=db:service_healthy",
            &[
                ("", "+web.1 ready | +web.2 ready"),
                ("web.1 @a ready, db.1 starting", ""),
                ("db.1 running", "web released | web.1→a to-running | web.2 to-running"),
                ("db.1 failed", "db.1→a to-shutdown | +db.1 ready"),
                ("web.1 failed", "web.1→a to-shutdown | +web.1 ready"),
                ("pass 5s, service web x3", "db.1 to-running | web.1 to-running | +web.3 running"),
            ],
        );
    }

    #[test]
    fn satisfied_dependency_does_not_hold_a_service() {
        let db = "node a | node b";
        plans(
            &format!("{db} | db : 1→a running | web after=db:service_healthy"),
            "web released | +web.1 running",
        );
        plans(&format!("{db} | db : 1→a starting | web after=db"), "web released | +web.1 running");
        plans(
            &format!("{db} | db x2 : 1→a running, 2 pending | web after=db"),
            "web released | +web.1 running",
        );
        plans(&format!("{db} | db x0 | web after=db"), "web released | +web.1 running");
        plans(
            &format!("{db} | db : 1→a running | web global after=db"),
            "web released | +web.0→a running | +web.0→b running",
        );
        plans(
            &format!("{db} | db : 1→a running | sums job=1/1 after=db"),
            "web released | +sums.0 ready".replace("web", "sums").as_str(),
        );
    }

    #[test]
    fn task_on_a_down_node_does_not_satisfy_a_dependency() {
        plans(
            "node a down | node b | db : 1→a running | web after=db",
            "db.1→a to-shutdown | +db.1 running | +web.1 ready",
        );
    }

    #[test]
    fn service_waits_for_all_its_dependencies() {
        runs(
            "node a | db : 1→a starting | cache : 1→a starting | web after=db:service_healthy,cache:service_healthy",
            &[
                ("", "+web.1 ready"),
                ("db.1 running", ""),
                ("cache.1 running", "web released | web.1 to-running"),
            ],
        );
    }

    #[test]
    fn job_dependency_is_met_when_all_its_tasks_complete() {
        let after = "web after=sums:service_completed_successfully";
        runs(
            &format!("node a | sums job=2/2 : 0→a complete to-complete, 1→a running to-complete | {after}"),
            &[
                ("", "+web.1 ready"),
                ("sums.1 failed", "sums.1→a to-shutdown | +sums.1 ready"),
                ("sums.1 @a ready, pass 5s", "sums.1→a to-complete"),
                ("sums.1 @a complete", "web released | web.1 to-running"),
                (
                    "service sums job=2/2 v2",
                    "-sums.0→a | -sums.1→a | -sums.1→a | +sums.0 ready v2 | +sums.1 ready v2",
                ),
            ],
        );
        runs(
            &format!(
                "node a | node b | sums global-job : 0→a complete to-complete, 0→b running to-complete | {after}"
            ),
            &[("", "+web.1 ready"), ("sums.0→b complete", "web released | web.1 to-running")],
        );
        runs(
            &format!("node a | sums restart=failure : 1→a running | {after}"),
            &[
                ("", "+web.1 ready"),
                ("sums.1 complete", "sums.1→a to-shutdown | web released | web.1 to-running"),
            ],
        );
    }

    #[test]
    fn missing_dependency_does_not_hold_a_service_older_than_a_minute() {
        plans("node a | web after=db", "web released | +web.1 running");
    }

    #[test]
    fn held_tasks_are_replaced_scaled_and_updated_as_others() {
        runs(
            "node a | node b | db : 1→a starting | web x2 after=db:service_healthy",
            &[
                ("", "+web.1 ready | +web.2 ready"),
                ("web.1 @b ready, node b down", "web.1→b to-shutdown | +web.1 ready"),
                ("service web x1 after=db:service_healthy", "-web.2"),
                (
                    "service web x1 v2 after=db:service_healthy order=start-first",
                    "web updating | web.1 to-shutdown | +web.1 ready v2",
                ),
                ("db.1 running", "web released | web.1 to-running"),
            ],
        );
    }
}

mod eligible_nodes {
    use super::{plans, runs};

    #[test]
    fn update_of_a_global_service_without_nodes_completes() {
        runs(
            "node a | web global where=node.labels.rack==r1",
            &[
                ("", ""),
                ("service web global v2 where=node.labels.rack==r1", "web completed"),
                ("node a label.rack=r1", "+web.0→a running v2"),
            ],
        );
    }

    #[test]
    fn update_of_a_global_service_waits_for_paused_nodes() {
        plans("node a pause | web global v2 previous=v1 : 0→a running v1", "");
    }

    #[test]
    fn architectures_have_the_names_of_the_kernel_and_of_images() {
        for (constraint, node) in [("==amd64", "a"), ("==aarch64", "b"), ("==ARM64", "b"), ("!=amd64", "b")] {
            plans(
                &format!("node a | node b arch=aarch64 | web global where=node.platform.arch{constraint}"),
                &format!("+web.0→{node} running"),
            );
        }
    }
}

#[test]
fn service_with_volumes_loses_its_highest_slots() {
    let tasks = "1→a running, 2→a running, 3→b running";

    testkit::check(
        orchestrator::plan,
        &format!("node a | node b | db x2 volume=data : {tasks}"),
        "db.3→b to-remove",
    );
    testkit::check(orchestrator::plan, &format!("node a | node b | db x2 : {tasks}"), "db.2→a to-remove");
}

#[test]
fn changed_drain_timeout_reaches_the_tasks_of_all_versions() {
    let mut cluster =
        testkit::TestCluster::parse("node a | web x2 v2 status=paused : 1→a running v1, 2→a running");

    for (text, seconds) in [(Some("30s"), 30), (None, 10)] {
        let mut service = (**cluster.view.services().next().unwrap()).clone();
        let labels = text.map(|text| ("drover.drain.timeout", text)).into_iter().chain([("tier", "front")]);
        service.spec.labels = labels.map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
        cluster.edit(|draft| draft.put(service));

        let changes = cluster.run_stage(orchestrator::plan);

        assert_eq!(changes.len(), 2, "{changes:?}");
        for template in cluster.view.templates() {
            assert_eq!(template.service_labels.extensions().drain_timeout.as_secs(), seconds);
            assert!(!template.service_labels.contains_key("tier"));
        }
    }
}

mod omitted_settings {
    use std::time::Duration;

    use model::UpdateOrder::{StartFirst, StopFirst};
    use model::{NodeId, Task, TaskState, TaskStatus, UpdateState};
    use testkit::{TestCluster, apply_event, notation};

    #[test]
    fn order_is_start_first_if_a_service_has_visitors_and_can_run_twice() {
        let front = "| front stack=s publish=80:80 after=web:service_started";
        let behind = "| front stack=s publish=80:80 after=app:service_started \
                      | app stack=s after=web:service_started : 1→a running";
        for (web, others, events, expected) in [
            ("publish=80:80 : 1→a running", "", "", StartFirst),
            ("publish=80:80 volume-ro=data : 1→a running", "", "", StartFirst),
            (": 1→a running", "", "web.1 +80", StopFirst),
            ("global publish=80:80 : 0→a running", "", "", StopFirst),
            ("publish=80:80 host=81:81 : 1→a running", "", "", StopFirst),
            ("publish=80:80 fencing=30s : 1→a running", "", "", StopFirst),
            ("publish=80:80 : 1→a running anonymous=/data", "", "", StopFirst),
            ("publish=80:80 volume=data : 1→a running", "", "", StopFirst),
            ("publish=80:80 bind=/srv : 1→a running", "", "", StopFirst),
            ("x2 publish=80:80 volume=data : 1→a running, 2→a running", "", "", StartFirst),
            ("x2 publish=80:80 volume=data : 1→a running, 2→b running", "", "", StopFirst),
            ("x2 publish=80:80 volume=data : 1→a running exclusive=/d, 2→a running", "", "", StopFirst),
            ("x2 publish=80:80 volume=d{{.Task.Slot}} : 1→a running, 2→a running", "", "", StopFirst),
            (": 1→a running", front, "web.1 +8000", StartFirst),
            (": 1→a running", front, "", StopFirst),
            (": 1→a running", behind, "web.1 +8000, app.1 +80", StartFirst),
        ] {
            let mut cluster = TestCluster::parse(&format!("node a | node b | web stack=s {web} {others}"));
            events.split_terminator(", ").for_each(|event| apply_event(&mut cluster, event));

            let defaults =
                orchestrator::update_defaults(&cluster.view, cluster.view.service_by_name("web").unwrap());

            assert_eq!(defaults.unwrap().order, expected, "{web} {others} {events}");
        }
    }

    #[test]
    fn order_stays_until_the_update_has_ended() {
        let web = "service web v2 defaults publish=80:80 volume=data";
        let mut cluster =
            TestCluster::parse("node a | web x2 publish=80:80 volume=data : 1→a running, 2→a running");

        for event in [format!("{web} x2").as_str(), "web.2 failed", "pass 1s"] {
            apply_event(&mut cluster, event);
            cluster.run_stage(orchestrator::plan);

            assert_eq!(
                cluster.view.service_by_name("web").unwrap().rollout_policy().order,
                StartFirst,
                "{event}"
            );
        }
    }

    /// Returns each batch as `SIZE@SECOND`, and the second in which the update completes. Tasks start within a second.
    fn timeline(format: u32, replicas: u32, words: &str) -> String {
        let tasks = Vec::from_iter((1..=replicas).map(|slot| format!("{slot}→a running"))).join(", ");
        let mut cluster =
            TestCluster::parse(&format!("cluster format={format} | node a | web x{replicas} : {tasks}"));
        apply_event(&mut cluster, &format!("service web x{replicas} v2 defaults {words}"));
        let report = |cluster: &mut TestCluster, is_affected: fn(&Task) -> bool, state| {
            let status = TaskStatus::new(state, cluster.now, "");
            cluster.change_tasks(is_affected, |task| {
                task.node = Some(NodeId::from_bits(notation::id_bits("a")));
                task.apply_status(status.clone());
            });
            cluster.apply(&cluster.plan(orchestrator::plan));
        };
        let is_starting = |task: &Task| task.is_live() && task.status.state < TaskState::Running;
        let mut batches = String::new();
        for second in 0..60 {
            report(&mut cluster, is_starting, TaskState::Running);
            report(&mut cluster, Task::is_stopping, TaskState::Shutdown);
            let status = cluster.view.services().find_map(|service| service.update_status.clone());
            if status.is_some_and(|status| status.state == UpdateState::Completed) {
                return format!("{batches}{second}");
            }
            let size = cluster.view.tasks().filter(|task| is_starting(task)).count();
            if size > 0 {
                batches += &format!("{size}@{second} ");
            }
            cluster.advance_clock(Duration::from_secs(1));
        }
        batches
    }

    #[test]
    fn batches_grow_once_the_first_replica_has_passed_its_monitoring_period() {
        for (format, replicas, words, expected) in [
            (7, 1, "order=start-first", "1@0 6"),
            (7, 3, "order=start-first", "1@0 2@6 12"),
            (7, 20, "order=start-first", "1@0 2@6 6@7 11@8 14"),
            (7, 20, "", "1@0 2@6 5@7 5@8 5@9 2@10 16"),
            (7, 3, "order=start-first max=9", "1@0 1@6 1@7 13"),
            (7, 3, "order=start-first parallel=1", "1@0 1@6 1@12 18"),
            (7, 3, "order=start-first pause=1s", "1@0 1@6 1@12 18"),
            (6, 3, "order=start-first", "1@0 1@6 1@12 18"),
        ] {
            assert_eq!(timeline(format, replicas, words), expected, "{format} {replicas} {words}");
        }
    }
}
