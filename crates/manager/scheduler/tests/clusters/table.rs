//! Decisions of the scheduler in small clusters, as a table of cases.

use testkit::{check, scenario};

#[track_caller]
fn places(cluster: &str, expected: &str) {
    check(scheduler::plan, cluster, expected);
}

mod spreading {
    use super::places;

    #[test]
    fn tasks_are_spread_over_different_nodes() {
        places("node a | node b | web x2 : 1 pending, 2 pending", "web.1→a | web.2→b");
    }

    #[test]
    fn nodes_with_fewer_tasks_of_the_service_are_preferred() {
        places(
            "node a | node b | web x3 : 1→a running, 2 pending, 3 pending | db x3 : 1→b running, 2→b running",
            "web.2→b | web.3→a",
        );
    }

    #[test]
    fn ties_are_broken_by_total_task_count() {
        places("node a | node b | web : 1 pending | db x2 : 1→a running", "web.1→b");
    }

    #[test]
    fn services_of_one_pass_see_each_others_tasks() {
        places("node a | node b | db : 1 pending | web : 1 pending", "db.1→a | web.1→b");
        places(
            "node a | node b | node c | db x2 : 1 pending, 2 pending | web x2 : 1 pending, 2 pending",
            "db.1→a | db.2→b | web.1→c | web.2→a",
        );
    }

    #[test]
    fn held_service_reserves_no_resources() {
        places(
            "node a cpu=1 | db cpu=1 : 1 pending | web cpu=1 after=db : 1 pending to-ready | api after=db : 1 pending to-ready",
            "db.1→a | api.1→a",
        );
    }

    #[test]
    fn two_versions_of_a_service_see_each_others_tasks() {
        places(
            "node a | node b | web x4 v2 : 1 pending v1, 2 pending v2, 3 pending v1, 4 pending v2",
            "web.1→a | web.3→b | web.2→a | web.4→b",
        );
    }

    #[test]
    fn ended_and_stopping_tasks_do_not_count() {
        places(
            "node a | node b | web x2 : 1→a failed to-shutdown, 1→a running to-shutdown, 1 pending, 2→b running",
            "web.1→a",
        );
    }

    #[test]
    fn many_tasks_are_spread_evenly() {
        let tasks: Vec<String> = (1..=9).map(|slot| format!("{slot} pending")).collect();
        places(
            &format!("node a | node b | node c | web x9 : {}", tasks.join(", ")),
            "web.1→a | web.2→b | web.3→c | web.4→a | web.5→b | web.6→c | web.7→a | web.8→b | web.9→c",
        );
    }

    #[test]
    fn delayed_tasks_get_a_node_too() {
        places("node a | web : 1 pending to-ready", "web.1→a");
    }

    #[test]
    fn unallocated_and_stopping_tasks_are_not_scheduled() {
        places("node a | web x3 : 1 new, 2 pending to-shutdown, 3→a running", "");
    }

    #[test]
    fn node_with_five_recent_failures_is_chosen_last() {
        let failed = |count: usize, age: &str| {
            Vec::from_iter((3..3 + count).map(|slot| format!("{slot}→a failed to-shutdown {age}"))).join(", ")
        };
        let cluster = |failed: String| format!("node a | node b | web x2 : 1→b running, 2 pending, {failed}");
        places(&cluster(failed(4, "10s")), "web.2→a");
        places(&cluster(failed(5, "10s")), "web.2→b");
        places(&cluster(failed(5, "300s")), "web.2→b");
        places(&cluster(failed(5, "301s")), "web.2→a");
    }

    #[test]
    fn failures_of_another_version_do_not_count() {
        let failed = [3, 4, 5, 6, 7, 8].map(|slot| format!("{slot}→a failed to-shutdown 10s v1")).join(", ");
        places(&format!("node a | node b | web x2 v2 : 1→b running, 2 pending, {failed}"), "web.2→a");
    }
}

mod preferring {
    use super::places;

    const RACKS: &str = "node a label.rack=r1 | node b label.rack=r2 | node c label.rack=r2";

    #[test]
    fn racks_are_balanced_before_nodes() {
        places(
            &format!("{RACKS} | web x4 spread=node.labels.rack : 1 pending, 2 pending, 3 pending, 4 pending"),
            "web.1→a | web.2→b | web.3→a | web.4→c",
        );
    }

    #[test]
    fn running_tasks_of_a_rack_count() {
        places(
            &format!("{RACKS} | web x3 spread=node.labels.rack : 1→a running, 2→a running, 3 pending"),
            "web.3→b",
        );
    }

    #[test]
    fn nodes_without_the_label_are_a_branch_of_their_own() {
        places(
            "node a label.rack=r1 | node b label.rack=r1 | node c | web x2 spread=node.labels.rack : 1 pending, 2 pending",
            "web.1→c | web.2→a",
        );
    }

    #[test]
    fn full_rack_is_skipped() {
        places(
            &format!("{RACKS} | web x3 max=1 spread=node.labels.rack : 1 pending, 2 pending, 3 pending"),
            "web.1→a | web.2→b | web.3→c",
        );
    }

    #[test]
    fn preferences_nest() {
        places(
            "node a label.dc=d1 label.rack=r1 | node b label.dc=d1 label.rack=r2 | node c label.dc=d2 label.rack=r1 \
             | web x4 spread=node.labels.dc spread=node.labels.rack : 1 pending, 2 pending, 3 pending, 4 pending",
            "web.1→a | web.2→c | web.3→b | web.4→c",
        );
    }

    #[test]
    fn spread_uses_engine_labels_and_ignores_unknown_descriptors() {
        places(
            "node a engine.disk=ssd | node b engine.disk=hdd | node c engine.disk=hdd \
             | web x2 spread=com.docker.test spread=engine.labels.disk : 1 pending, 2 pending",
            "web.1→b | web.2→a",
        );
    }
}

mod filtering {
    use super::places;

    /// Checks that of the nodes `a` and `b` only `b` accepts the task, and the reason if there is only `a`.
    #[track_caller]
    fn refuses(a: &str, b: &str, service: &str, reason: &str) {
        places(&format!("node a {a} | node b {b} | web {service} : 1 pending"), "web.1→b");
        places(
            &format!("node a {a} | web {service} : 1 pending"),
            &format!("web.1 (no suitable node ({reason}))"),
        );
        places(&format!("node b {b} | web {service} : 1 pending"), "web.1→b");
    }

    #[test]
    fn unavailable_nodes_get_no_task() {
        for node_state in ["down", "drain", "pause", "unknown", "disconnected"] {
            refuses(node_state, "", "", "1 node not available for new tasks");
        }
    }

    #[test]
    fn reservations() {
        refuses("cpu=1", "cpu=2", "cpu=1.5", "insufficient resources on 1 node");
        refuses("mem=1gb", "mem=2gb", "mem=1500mb", "insufficient resources on 1 node");
        refuses("gpu=1", "gpu=2", "gpu=2", "insufficient resources on 1 node");
        refuses("gpu=card1", "gpu=2", "gpu=2", "insufficient resources on 1 node");
        refuses("blank", "", "cpu=0.1", "insufficient resources on 1 node");
    }

    #[test]
    fn named_resource_is_assigned_to_one_task_at_a_time() {
        places(
            "node a gpu=card1 gpu=card2 gpu=card3 | ml x3 gpu=1 : 1 pending, 2 pending, 3→a running gpu=card2",
            "ml.1→a gpu=card1 | ml.2→a gpu=card3",
        );
        places(
            "node a gpu=card1 gpu=card2 gpu=card3 | web gpu=1 : 1 pending | ml gpu=2 : 1 pending",
            "ml.1→a gpu=card1 gpu=card2 | web.1→a gpu=card3",
        );
        places("node a gpu=card1 | ml global gpu=1 : 0→a pending", "ml.0→a assigned gpu=card1");
    }

    #[test]
    fn resource_that_is_reserved_by_name_is_that_one_or_none() {
        let waits = "(no suitable node (insufficient resources on 1 node))";
        let on_node = |services: &str| format!("node a gpu=card1 gpu=card2 | {services}");

        places(&on_node("ml gpu=card2 : 1 pending"), "ml.1→a gpu=card2");
        places(&on_node("ml gpu=1 gpu=card1 : 1 pending"), "ml.1→a gpu=card1 gpu=card2");
        for services in [
            "ml gpu=card3 : 1 pending",
            "ml gpu=2 gpu=card1 : 1 pending",
            "ml gpu=card1 : 1 pending | web gpu=1 : 1→a running gpu=card1",
        ] {
            places(&on_node(services), &format!("ml.1 {waits}"));
        }
        places(
            &on_node("ml x2 gpu=card2 : 1 pending, 2 pending"),
            &format!("ml.1→a gpu=card2 | ml.2 {waits}"),
        );
        places(
            &on_node("ml gpu=1 : 1 pending | web gpu=card1 : 1 pending"),
            &format!("ml.1→a gpu=card1 | web.1 {waits}"),
        );
    }

    #[test]
    fn named_resource_is_freed_when_its_task_ends() {
        let cluster_with =
            |task: &str| format!("node a gpu=card1 | ml gpu=1 : 1→a {task} gpu=card1, 1 pending");
        let error = "ml.1 (no suitable node (insufficient resources on 1 node))";
        places(&cluster_with("running to-shutdown"), error);
        places(&cluster_with("shutdown to-shutdown"), "ml.1→a gpu=card1");
    }

    #[test]
    fn resources_reserved_by_existing_tasks_are_unavailable() {
        let cluster_with =
            |task: &str| format!("node a cpu=2 | db cpu=1.5 : 1→a {task} | web cpu=1 : 1 pending");
        let error = "web.1 (no suitable node (insufficient resources on 1 node))";
        places(&cluster_with("running"), error);
        places(&cluster_with("running to-shutdown"), error);
        places(&cluster_with("failed to-shutdown"), "web.1→a");
    }

    #[test]
    fn reservations_add_up_within_a_pass() {
        places(
            "node a cpu=2 | web x3 cpu=1 : 1 pending, 2 pending, 3 pending",
            "web.1→a | web.2→a | web.3 (no suitable node (insufficient resources on 1 node))",
        );
        places(
            "node a cpu=2 | db cpu=1.5 : 1 pending | web cpu=1 : 1 pending",
            "db.1→a | web.1 (no suitable node (insufficient resources on 1 node))",
        );
    }

    #[test]
    fn limits_do_not_reserve_resources() {
        places("node a blank | web : 1 pending", "web.1→a");
    }

    #[test]
    fn constraints() {
        let error = "scheduling constraints not satisfied on 1 node";
        refuses("", "manager", "where=node.role==manager", error);
        refuses("manager", "", "where=node.role!=manager", error);
        refuses("", "label.disk=SSD", "where=node.labels.disk==ssd", error);
        refuses("label.disk=ssd", "", "where=node.labels.disk!=ssd", error);
        refuses("", "label.disk=ssd", "where=NODE.Labels.disk==ssd", error);
        refuses("label.Disk=ssd", "label.disk=ssd", "where=node.labels.disk==ssd", error);
        refuses("", "engine.disk=ssd", "where=engine.labels.disk==ssd", error);
        refuses("", "", "where=node.hostname==b", error);
        refuses("", "arch=aarch64", "where=node.platform.arch==aarch64", error);
        refuses("", "os=windows", "where=node.platform.os==windows", error);
        refuses("address=10.0.0.1", "address=10.0.0.2", "where=node.ip==10.0.0.2", error);
        refuses("address=10.0.0.1", "address=10.0.1.2", "where=node.ip==10.0.1.0/24", error);
        refuses("address=10.0.0.1", "address=10.0.1.2", "where=node.ip!=10.0.0.0/24", error);
        refuses("label.x=1", "label.x=1 label.y=2", "where=node.labels.x==1 where=node.labels.y==2", error);
    }

    #[test]
    fn node_is_found_by_its_id() {
        let id = model::NodeId::from_bits(testkit::notation::id_bits("b"));
        refuses("", "", &format!("where=node.id=={id}"), "scheduling constraints not satisfied on 1 node");
    }

    #[test]
    fn unknown_key_never_matches() {
        for operator in ["==", "!="] {
            places(
                &format!("node a | web where=node.colour{operator}red : 1 pending"),
                "web.1 (no suitable node (scheduling constraints not satisfied on 1 node))",
            );
        }
    }

    #[test]
    fn unparsable_constraint_never_matches() {
        places(
            "node a | web where=nonsense : 1 pending",
            "web.1 (no suitable node (scheduling constraints not satisfied on 1 node))",
        );
    }

    #[test]
    fn platforms() {
        let error = "unsupported platform on 1 node";
        refuses("", "arch=aarch64", "platform=linux/arm64", error);
        refuses("arch=aarch64", "", "platform=linux/amd64", error);
        refuses("arch=aarch64", "", "platform=linux/386", error);
        refuses("", "os=windows", "platform=windows/", error);
        refuses("", "arch=s390x", "platform=linux/s390x platform=linux/arm64", error);
        refuses("blank", "", "platform=/", error);
    }

    #[test]
    fn node_with_a_blocked_data_path_gets_only_tasks_that_no_other_accepts() {
        let (blocked, tasks) = ("plugin=Condition:data-path-blocked", "1 pending, 2 pending");
        let nodes = format!("node a {blocked} | node b");

        places(&format!("{nodes} | web x2 : {tasks}"), "web.1→b | web.2→b");
        places(&format!("{nodes} | web x2 max=1 : {tasks}"), "web.1→b | web.2→a");
        places(&format!("{nodes} {blocked} | web x2 : {tasks}"), "web.1→a | web.2→b");
        places(&format!("{nodes} | web global : 0→a pending"), "web.0→a assigned");
    }

    #[test]
    fn node_with_disk_pressure_gets_no_task() {
        refuses("plugin=Condition:disk-pressure", "", "", "insufficient disk space on 1 node");
    }

    #[test]
    fn node_with_disk_pressure_is_the_last_resort_for_its_own_replicas() {
        let (node, replica) =
            ("node a plugin=Condition:disk-pressure", "web : 1→a running to-shutdown, 1 pending");

        places(&format!("{node} | node b | {replica}"), "web.1→b");
        places(&format!("{node} | {replica}"), "web.1→a");
        places(&format!("{node} | web global : 0→a running to-shutdown, 0→a pending"), "web.0→a assigned");
    }

    #[test]
    fn drivers() {
        refuses("", "plugin=Log:loki", "log=loki", "missing plugin on 1 node");
        places("node a | web log=json-file : 1 pending", "web.1→a");
    }

    #[test]
    fn host_port_is_taken_once_per_node() {
        places(
            "node a | node b | web x3 host=80:8080 : 1→a running, 2 pending, 3 pending",
            "web.2→b | web.3 (no suitable node (host-mode port already in use on 2 nodes))",
        );
        places(
            "node a | db host=80:1 : 1→a running to-shutdown | web host=80:8080 : 1 pending",
            "web.1 (no suitable node (host-mode port already in use on 1 node))",
        );
        places("node a | db host=80:1/udp : 1→a running | web host=80:8080 : 1 pending", "web.1→a");
        places(
            "node a | db host=1 : 1→a running | web x2 host=1 : 1 pending, 2 pending",
            "web.1→a | web.2→a",
        );
        places("node a | db host=80:1 : 1→a failed to-shutdown | web host=80:8080 : 1 pending", "web.1→a");
    }

    #[test]
    fn node_takes_no_more_replicas_than_allowed() {
        places(
            "node a | node b | web x4 max=1 : 1→a running, 2 pending, 3 pending, 4 pending",
            "web.2→b | web.3 (no suitable node (max replicas per node limit exceed)) \
             | web.4 (no suitable node (max replicas per node limit exceed))",
        );
        places("node a | web x2 max=1 : 1→a running to-shutdown, 1 pending", "web.1→a");
    }
}

mod reasons {
    use super::{places, scenario};

    #[test]
    fn empty_cluster_has_no_suitable_node() {
        places("web : 1 pending", "web.1 (no suitable node)");
    }

    #[test]
    fn every_refused_node_is_counted_once_by_the_first_filter_that_refuses_it() {
        places(
            "node a drain | node b | node c | web where=node.labels.disk==ssd : 1 pending",
            "web.1 (no suitable node (scheduling constraints not satisfied on 2 nodes; 1 node not available for new tasks))",
        );
    }

    #[test]
    fn equally_frequent_reasons_are_listed_in_filter_order() {
        places(
            "node a drain | node b cpu=1 | web cpu=2 : 1 pending",
            "web.1 (no suitable node (1 node not available for new tasks; insufficient resources on 1 node))",
        );
    }

    #[test]
    fn pending_reason_is_written_on_change_and_cleared_on_assignment() {
        scenario(
            scheduler::plan,
            "node a drain | web : 1 pending",
            &[
                ("", "web.1 (no suitable node (1 node not available for new tasks))"),
                ("pass 10s", ""),
                ("node b down", "web.1 (no suitable node (2 nodes not available for new tasks))"),
                ("node b", "web.1→b"),
            ],
        );
    }

    #[test]
    fn pending_reasons_reflect_the_state_after_the_pass() {
        places(
            "node a cpu=2 | db x2 max=1 cpu=0.5 : 1→a running, 2 pending | web cpu=1.5 : 1 pending",
            "web.1→a | db.2 (no suitable node (insufficient resources on 1 node))",
        );
    }

    #[test]
    fn assigned_task_has_no_pending_reason() {
        let mut cluster = testkit::TestCluster::parse("node a | web : 1 pending err=no_suitable_node");

        cluster.run_stage(scheduler::plan);

        let task = testkit::notation::live_task(&cluster.view, "web", 1);
        assert_eq!(task.status.err, "");
        assert_eq!(task.status.message, "scheduler assigned task to node");
        assert_eq!(task.status.state, model::TaskState::Assigned);
        assert_eq!(task.status.at, cluster.now);
    }
}

mod global {
    use super::places;

    #[test]
    fn preassigned_task_runs_only_on_its_node() {
        places("node a | node b | web global : 0→b pending", "web.0→b assigned");
        places(
            "node a cpu=8 | node b cpu=2 | web global cpu=3 : 0→a pending, 0→b pending",
            "web.0→a assigned | web.0→b (no suitable node (insufficient resources on 1 node))",
        );
        places(
            "node a drain | web global : 0→a pending",
            "web.0→a (no suitable node (1 node not available for new tasks))",
        );
        places("node b | web global : 0→a pending", "web.0→a (no suitable node (its node was removed))");
    }

    #[test]
    fn reservation_of_a_preassigned_task_is_not_counted_twice() {
        places("node a cpu=4 | web global cpu=3 : 0→a pending", "web.0→a assigned");
        places(
            "node a cpu=4 | web global cpu=3 : 0→a pending | db cpu=2 : 1 pending",
            "db.1→a | web.0→a (no suitable node (insufficient resources on 1 node))",
        );
    }
}
