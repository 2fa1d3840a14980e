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
    fn a_service_gets_its_replicas_numbered_from_one() {
        plans("web x3", "+web.1 running | +web.2 running | +web.3 running");
    }

    #[test]
    fn a_satisfied_service_is_left_alone() {
        plans("node a | web x2 : 1→a running, 2→a starting", "");
        plans("web x2 : 1 new, 2 pending", "");
        plans("web x0", "");
    }

    #[test]
    fn scaling_up_takes_the_lowest_free_slots() {
        plans("node a | web x4 : 2→a running, 4→a running", "+web.1 running | +web.3 running");
    }

    #[test]
    fn a_dead_slot_is_filled_again_or_forgotten() {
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
    fn crowded_nodes_lose_first() {
        plans("node a | node b | web x2 : 1→a running, 2→a running, 3→b running", "web.2→a to-remove");
    }

    #[test]
    fn tasks_without_a_node_go_before_placed_ones() {
        plans("node a | web x2 : 1 pending, 2→a running, 3→a running", "-web.1");
    }

    #[test]
    fn tasks_that_do_not_run_go_before_running_ones() {
        plans("node a | web x2 : 1→a starting, 2→a running, 3→a running", "web.1→a to-remove");
    }

    #[test]
    fn among_equals_high_slots_go_first() {
        plans(
            "node a | node b | node c | web x1 : 1→a running, 2→b running, 3→c running",
            "web.2→b to-remove | web.3→c to-remove",
        );
    }

    #[test]
    fn slots_with_two_tasks_go_before_all() {
        plans(
            "node a | node b | web x1 order=start-first v2 status=updating : \
             1→a running v1, 1→b starting v2 made=5s, 2→a running v2",
            "web completed | web.1→a to-remove | web.1→b to-remove",
        );
    }

    #[test]
    fn the_history_of_a_removed_slot_goes_with_it() {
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
    fn a_task_that_still_stops_is_waited_for() {
        plans("node a | gone web : 1→a running to-remove", "");
        plans("node a | gone web : 1→a shutdown to-remove", "-web.1→a | -web v1");
    }

    #[test]
    fn a_task_that_was_assigned_during_the_removal_of_its_node_is_orphaned() {
        plans("node b | web : 1→a assigned to-shutdown, 1→b running", "web.1→a orphaned");
    }

    #[test]
    fn a_task_whose_node_is_gone_is_not_waited_for() {
        plans("gone web : 1→a running to-remove", "-web.1→a | -web v1");
    }

    #[test]
    fn a_task_on_a_node_that_is_down_is_waited_for() {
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
    fn a_failed_task_is_replaced_in_its_slot_after_the_delay() {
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
    fn every_end_is_replaced_under_any() {
        for end in ["complete", "failed", "rejected"] {
            plans(&format!("node a | web : 1→a {end}"), "web.1→a to-shutdown | +web.1 ready");
        }
    }

    #[test]
    fn a_clean_exit_is_not_replaced_under_on_failure() {
        plans("node a | web restart=failure : 1→a complete", "web.1→a to-shutdown");
        plans("node a | web restart=failure : 1→a failed", "web.1→a to-shutdown | +web.1 ready");
        plans("node a | web restart=failure : 1→a complete to-shutdown", "");
    }

    #[test]
    fn nothing_is_replaced_under_none_and_the_slot_stays_taken() {
        plans("node a | web x2 restart=none : 1→a failed", "web.1→a to-shutdown | +web.2 running");
        plans("node a | web x2 restart=none : 1→a failed to-shutdown, 2→a running", "");
    }

    #[test]
    fn the_delay_of_the_policy_counts() {
        runs(
            "node a | web delay=60s : 1→a failed 0s",
            &[("", "web.1→a to-shutdown | +web.1 ready"), ("pass 59s", ""), ("pass 1s", "web.1 to-running")],
        );
        runs("node a | web delay=0s : 1→a failed 0s", &[("", "web.1→a to-shutdown | +web.1 running")]);
    }

    #[test]
    fn a_task_rejected_within_its_delay_is_replaced_only_after_it() {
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
    fn attempts_of_another_version_do_not_count() {
        plans(
            "node a | web v2 attempts=1 : 1→a failed v2, 1→a failed v1 to-shutdown made=4000s, \
             1→a failed v1 to-shutdown made=5000s",
            "web.1→a to-shutdown | +web.1 ready v2 | -web.1→a | -web.1→a | -web v1",
        );
    }

    #[test]
    fn a_failed_task_of_an_old_version_is_replaced_by_the_current_one() {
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
    fn a_drained_nodes_task_is_stopped_before_its_replacement_starts() {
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
    fn a_task_that_does_not_stop_is_waited_for_a_minute() {
        runs(
            "node a drain | web : 1→a running",
            &[
                ("", "web.1→a to-shutdown | +web.1 ready"),
                ("pass 59.9s", ""),
                ("pass 0.1s", "web.1 to-running"),
            ],
        );
    }

    #[test]
    fn nobody_waits_for_a_task_whose_node_went_down_meanwhile() {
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
    fn nodes_that_pause_or_are_silent_for_a_moment_keep_their_tasks() {
        for node_state in ["pause", "unknown", "disconnected"] {
            plans(&format!("node a {node_state} | web : 1→a running"), "");
        }
    }

    #[test]
    fn a_lost_task_without_restart_is_not_replaced() {
        plans("node a down | web restart=none : 1→a running", "web.1→a to-shutdown");
    }

    #[test]
    fn a_node_that_returns_gets_nothing_back() {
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
    fn a_drained_node_empties_slot_by_slot() {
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
    fn as_many_move_at_a_time_as_an_update_may_take_or_a_tenth() {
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
    fn where_tasks_start_first_the_old_one_leaves_last() {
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
    fn a_drained_node_empties_although_nobody_else_takes_its_tasks() {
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
    fn a_drained_node_empties_although_its_tasks_fail_elsewhere() {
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
    fn a_label_that_goes_takes_the_tasks_along() {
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
    fn a_placement_that_changes_moves_only_what_may_not_stay() {
        runs(
            "node a label.disk=ssd | node b | web x2 : 1→a running, 2→b running",
            &[("service web x2 where=node.labels.disk==ssd", "web.2→b to-shutdown | +web.2 ready")],
        );
    }

    #[test]
    fn the_youngest_leave_a_node_that_has_less_than_they_reserve() {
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
    fn the_replacement_starts_when_the_old_task_has_stopped() {
        runs(
            "node a | node b | web x2 v2 : 1→a running v1, 2→a running v1",
            &[
                ("", "web updating | web.1→a to-shutdown | +web.1 ready v2"),
                ("web.1 @b ready", ""),
                ("web.1→a shutdown", "web.1→b to-running"),
                ("web.1→b running", "web.2→a to-shutdown | +web.2 ready v2"),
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
    fn a_version_that_runs_briefly_and_ends_costs_no_task_of_the_former() {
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
    fn a_slot_with_two_tasks_counts_once() {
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
    fn a_former_task_that_does_not_run_stands_by_for_nobody() {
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
    fn parallelism_of_zero_takes_all_slots() {
        plans(
            "node a | web x2 v2 parallel=0 : 1→a running v1, 2→a running v1",
            "web updating | web.1→a to-shutdown | web.2→a to-shutdown | +web.1 ready v2 | +web.2 ready v2",
        );
    }

    #[test]
    fn the_next_slot_waits_for_the_delay() {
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
    fn an_update_waits_without_end_for_a_task_that_stays_pending() {
        runs(
            "node a | web x2 v2 order=start-first : 1→a running v1, 2→a running v1",
            &[("", "web updating | +web.1 running v2"), ("pass 100000s", "")],
        );
    }

    #[test]
    fn a_failing_task_pauses_the_update() {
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
    fn a_paused_update_stays_until_the_next() {
        plans("node a | web x2 v2 status=paused : 1→a running v2, 2→a running v1", "");
        runs(
            "node a | web x2 v2 status=paused : 1→a running v2, 2→a running v1",
            &[("service web x2 v3", "web updating | web.1→a to-shutdown | +web.1 ready v3 ")],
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
    fn a_new_task_that_ends_after_it_was_watched_is_no_failure_of_the_update() {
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
        runs(
            cluster,
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.1 @b running", ""),
                ("pass 20s", "web.1→a to-shutdown | +web.2 running v2"),
                ("pass 1s, web.1→b failed", "web.1→b to-shutdown | +web.1 ready v2"),
            ],
        );
    }

    #[test]
    fn an_old_task_that_fails_is_no_failure_of_the_update() {
        runs(
            "node a | node b | web x3 v2 order=start-first : 1→a running v1, 2→a running v1, 3→a running v1",
            &[
                ("", "web updating | +web.1 running v2"),
                ("web.2 failed", "web.2→a to-shutdown | +web.2 running v2"),
                ("web.1 @b running, web.2 @b running", ""),
                ("pass 5s", "web.1→a to-shutdown | +web.3 running v2"),
            ],
        );
    }

    #[test]
    fn failures_are_not_counted_when_the_update_is_to_go_on() {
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
    fn a_failing_update_is_rolled_back_if_asked() {
        runs(
            "node a | node b | web x2 on-failure=rollback order=start-first : 1→a running, 2→a running",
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
    fn a_failing_rollback_is_paused() {
        plans(
            "node a | web x2 status=rollback_started/10s : 1→a failed made=5s 0s, 1→a shutdown v2 to-shutdown, 2→a running",
            "web rollback_paused | web.1→a to-shutdown | +web.1 ready",
        );
    }

    #[test]
    fn a_rollback_without_an_earlier_spec_pauses() {
        plans(
            "node a | web v2 status=updating/10s on-failure=rollback : 1→a failed made=5s 0s, 1→a shutdown v1 to-shutdown",
            "web paused | web.1→a to-shutdown | +web.1 ready v2",
        );
    }

    #[test]
    fn every_end_of_a_watched_task_is_a_failure() {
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
    fn a_rollback_goes_by_its_own_settings() {
        plans(
            "node a | web x5 v1 status=rollback_started parallel=2 rollback-parallel=3 : \
             1→a running v2, 2→a running v2, 3→a running v2, 4→a running v2, 5→a running v2",
            "web.1→a to-shutdown | web.2→a to-shutdown | web.3→a to-shutdown | +web.1 ready | +web.2 ready | +web.3 ready",
        );
    }

    #[test]
    fn a_slot_that_has_a_current_task_keeps_that_alone() {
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
                ("web.2 @b failed", "web.2→b to-shutdown | +web.2 ready v2"),
                ("web.1→a shutdown", "web.1 to-running"),
                ("web.1 @a running", ""),
                ("pass 5s", "web.2 to-running | web completed"),
            ],
        );
    }

    #[test]
    fn what_was_updated_is_known_whatever_the_history() {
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
    fn a_dead_slot_that_is_taken_is_updated_too() {
        plans(
            "node a | web v2 restart=none : 1→a complete v1 to-shutdown",
            "web updating | +web.1 running v2",
        );
    }

    #[test]
    fn a_second_update_replaces_the_tasks_of_the_first() {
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
    fn history_beyond_the_limit_goes_oldest_first() {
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
    fn tasks_that_never_got_a_node_are_history_too() {
        plans("cluster history=1 | node a | web : 1→a running, 1 pending to-shutdown made=9000s", "-web.1");
    }

    #[test]
    fn a_negative_limit_keeps_everything() {
        plans(
            "cluster history=-1 | node a | web : 1→a running, 1→a failed to-shutdown, 1→a failed to-shutdown, \
             1→a failed to-shutdown, 1→a failed to-shutdown, 1→a failed to-shutdown, 1→a failed to-shutdown",
            "",
        );
    }

    #[test]
    fn a_limit_of_zero_keeps_the_living_only() {
        plans(
            "cluster history=0 | node a | web : 1→a running, 1→a failed to-shutdown made=9000s",
            "-web.1→a",
        );
    }

    #[test]
    fn the_last_of_a_finished_slot_is_kept_whatever_the_limit() {
        plans("cluster history=0 | node a | web restart=none : 1→a complete to-shutdown", "");
    }

    #[test]
    fn a_task_that_still_stops_is_kept() {
        plans("cluster history=0 | node a | web : 1→a running, 1→a running to-shutdown made=9000s", "");
    }

    #[test]
    fn attempts_set_the_limit() {
        plans(
            "node a | web attempts=1 : 1→a running, 1→a failed to-shutdown made=4000s, \
             1→a failed to-shutdown made=5000s 2000s",
            "-web.1→a",
        );
    }

    #[test]
    fn specs_that_nothing_refers_to_are_deleted() {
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
    fn each_node_that_takes_tasks_gets_one() {
        plans("node a | node b | web global", "+web.0→a running | +web.0→b running");
        plans("node a | node b | web global : 0→a running", "+web.0→b running");
        plans("node a pause | node b drain | node c down | node d unknown | web global", "");
        plans("web global", "");
    }

    #[test]
    fn only_nodes_of_which_the_constraints_hold() {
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
    fn a_paused_node_keeps_what_it_has_and_gets_nothing_new() {
        plans("node a pause | web global : 0→a running", "");
        plans("node a pause | web global : 0→a failed", "");
        plans("node a pause | web global v2 : 0→a running v1", "");
    }

    #[test]
    fn a_drained_or_lost_node_gives_its_task_up_and_nobody_else_gets_it() {
        plans("node a drain | node b | web global : 0→a running, 0→b running", "web.0→a to-shutdown");
        plans("node a down | node b | web global : 0→a running, 0→b running", "web.0→a to-shutdown");
        plans("node b | web global : 0→a running, 0→b running", "-web.0→a");
    }

    #[test]
    fn a_node_that_comes_or_comes_back_gets_its_task_at_once() {
        runs(
            "node a | web global : 0→a running",
            &[
                ("node b", "+web.0→b running"),
                ("node a drain", "web.0→a to-shutdown"),
                ("web.0→a shutdown", ""),
                ("node a", "+web.0→a running"),
                ("node b down", "web.0→b to-shutdown"),
                ("node b", "+web.0→b ready"),
                ("web.0→b ready", ""),
            ],
        );
    }

    #[test]
    fn a_task_that_ends_is_replaced_on_its_node_as_the_policy_says() {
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
    fn what_a_drain_stopped_comes_back_whatever_the_policy() {
        plans("node a | web global restart=none : 0→a shutdown to-shutdown", "+web.0→a running");
    }

    #[test]
    fn another_version_replaces_tasks_node_by_node() {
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
    fn what_an_update_left_behind_on_a_paused_node_is_replaced_when_that_is_back() {
        runs(
            "node a | node b pause | web global v2 status=completed : 0→a running v2, 0→b running v1",
            &[("", ""), ("node b", "web.0→b to-shutdown | +web.0→b ready v2")],
        );
    }

    #[test]
    fn a_node_that_is_done_begins_again_with_the_next_version() {
        let web = "web global restart=failure";
        runs(
            &format!("node a | {web} : 0→a complete to-shutdown"),
            &[("", ""), (&format!("service {web} v2"), "+web.0→a running v2")],
        );
    }

    #[test]
    fn a_removed_service_leaves_nothing() {
        plans("node a | gone web global : 0→a running", "web.0→a to-remove");
    }
}

mod replicated_job {
    use super::{plans, runs};

    #[test]
    fn as_many_run_as_may_until_all_ended_well() {
        runs(
            "node a | sums job=2/3 restart=none",
            &[
                ("", "+sums.0 complete | +sums.1 complete"),
                ("sums.0 @a running, sums.1 @a running", ""),
                ("sums.1→a complete", "+sums.2 complete"),
                ("sums.0→a complete", ""),
                ("sums.2 @a complete", ""),
                ("pass 100000s", ""),
            ],
        );
    }

    #[test]
    fn a_failed_task_is_tried_again_in_its_slot_after_the_delay() {
        runs(
            "node a | sums job=1/2",
            &[
                ("", "+sums.0 complete"),
                ("sums.0 @a failed", "sums.0→a to-shutdown | +sums.0 ready"),
                ("pass 4.9s", ""),
                ("pass 0.1s", "sums.0 to-complete"),
                ("sums.0 @a complete", "+sums.1 complete"),
            ],
        );
    }

    #[test]
    fn what_the_policy_gives_up_is_not_tried_again_and_the_others_go_on() {
        plans(
            "node a | sums job=1/2 restart=none : 0→a failed to-complete",
            "sums.0→a to-shutdown | +sums.1 complete",
        );
        plans("node a | sums job=1/1 restart=none : 0→a failed to-shutdown", "");
        plans(
            "node a | sums job=1/1 attempts=1 : 0→a failed to-complete made=10s, 0→a failed to-shutdown",
            "sums.0→a to-shutdown",
        );
    }

    #[test]
    fn a_lost_node_gives_its_tasks_up_at_once_but_keeps_what_is_done() {
        plans(
            "node a down | sums job=2/2 : 0→a running to-complete, 1→a complete to-complete",
            "sums.0→a to-shutdown | +sums.0 complete",
        );
        plans("sums job=1/1 : 0→a complete to-complete", "");
    }

    #[test]
    fn a_task_that_ends_well_while_it_is_replaced_ends_its_slot() {
        runs(
            "node a drain | sums job=1/1 : 0→a running to-complete",
            &[
                ("", "sums.0→a to-shutdown | +sums.0 ready"),
                ("sums.0→a complete", "sums.0 to-shutdown"),
                ("pass 100000s", ""),
            ],
        );
    }

    #[test]
    fn an_update_stops_the_run_and_begins_another() {
        runs(
            "node a | sums job=1/2 : 0→a complete to-complete, 1→a running to-complete",
            &[
                ("service sums job=1/2 v2", "-sums.0→a | sums.1→a to-remove | +sums.0 complete v2"),
                ("sums.1→a shutdown", "-sums.1→a"),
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
    fn each_node_that_takes_tasks_runs_it_once() {
        runs(
            "node a | node b | node c pause | node d label.rack=r1 | sweep global-job where=node.labels.rack!=r1",
            &[
                ("", "+sweep.0→a complete | +sweep.0→b complete"),
                ("sweep.0→a complete", ""),
                ("node a drain", ""),
                ("node a", ""),
                ("node c", "+sweep.0→c complete"),
            ],
        );
    }

    #[test]
    fn a_node_that_comes_after_it_began_does_not_run_it_before_the_next_update() {
        runs(
            "node a | sweep global-job : 0→a complete to-complete",
            &[
                ("node b", ""),
                (
                    "pass 1s, service sweep global-job v2",
                    "-sweep.0→a | +sweep.0→a complete v2 | +sweep.0→b complete v2",
                ),
            ],
        );
    }

    #[test]
    fn what_failed_or_was_stopped_is_tried_again_on_its_node() {
        runs(
            "node a | node b | sweep global-job : 0→a running to-complete, 0→b running to-complete",
            &[
                ("sweep.0→a failed", "sweep.0→a to-shutdown | +sweep.0→a ready"),
                ("pass 5s", "sweep.0→a to-complete"),
                ("node b drain", "sweep.0→b to-shutdown"),
                ("sweep.0→b shutdown", ""),
                ("node b", "+sweep.0→b complete"),
            ],
        );
        plans("node a | sweep global-job restart=none : 0→a failed to-complete", "sweep.0→a to-shutdown");
        plans("node a | sweep global-job restart=none : 0→a failed to-shutdown", "");
    }
}

mod depending {
    use super::{plans, runs};

    #[test]
    fn a_service_is_made_ready_and_runs_once_what_it_needs_is_healthy() {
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
    fn what_is_there_already_holds_nobody() {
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
            "web released | +sums.0 complete".replace("web", "sums").as_str(),
        );
    }

    #[test]
    fn what_was_lost_with_its_node_is_not_there() {
        plans(
            "node a down | node b | db : 1→a running | web after=db",
            "db.1→a to-shutdown | +db.1 running | +web.1 ready",
        );
    }

    #[test]
    fn one_of_several_is_not_enough() {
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
    fn the_end_of_a_job_is_that_of_all_its_tasks() {
        let after = "web after=sums:service_completed_successfully";
        runs(
            &format!("node a | sums job=2/2 : 0→a complete to-complete, 1→a running to-complete | {after}"),
            &[
                ("", "+web.1 ready"),
                ("sums.1 failed", "sums.1→a to-shutdown | +sums.1 ready"),
                ("pass 5s", "sums.1 to-complete"),
                ("sums.1 @a complete", "web released | web.1 to-running"),
                (
                    "service sums job=2/2 v2",
                    "-sums.0→a | -sums.1→a | -sums.1→a | +sums.0 complete v2 | +sums.1 complete v2",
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
    fn a_service_that_is_gone_is_waited_for_a_minute_after_the_other_was_made() {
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
    fn the_update_of_a_global_service_without_nodes_completes() {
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
    fn the_update_of_a_global_service_waits_for_paused_nodes() {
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
fn a_changed_drain_timeout_reaches_the_tasks_of_all_versions() {
    let mut cluster =
        testkit::TestCluster::parse("node a | web x2 v2 status=paused : 1→a running v1, 2→a running");

    for (text, seconds) in [(Some("30s"), 30), (None, 10)] {
        let mut service = (**cluster.view.services().next().unwrap()).clone();
        let labels = text.map(|text| ("drover.drain.timeout", text)).into_iter().chain([("tier", "front")]);
        service.spec.labels = labels.map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
        cluster.edit(|draft| draft.put(service));

        let changes = cluster.run_stage(orchestrator::plan);

        assert_eq!(changes.len(), 2, "{changes:?}");
        for template in cluster.view.specs() {
            assert_eq!(template.service_labels.extensions().drain_timeout.as_secs(), seconds);
            assert!(!template.service_labels.contains_key("tier"));
        }
    }
}
