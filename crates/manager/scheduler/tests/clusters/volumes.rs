//! The placement of tasks with volumes, and their bindings.

use model::{TaskVolume, VolumeId};
use store::{Draft, Env, Touched};
use testkit::{TestCluster, check, notation, scenario};

fn plan(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    scheduler::reconcile_bindings(draft, touched, env);
    scheduler::plan(draft, touched, env);
}

#[track_caller]
fn plans(cluster: &str, expected: &str) {
    check(plan, cluster, expected);
}

const WAITS_FOR_NODE: &str =
    "(no suitable node (1 node not available for new tasks; missing volume on 1 node))";

#[test]
fn placement_and_binding_are_one_plan() {
    plans("node a | db volume=data : 1 pending", "db.1→a | +bound data a=db.1");
    plans(
        "node a | node b volume=data:x | db volume=data volume=log : 1 pending",
        "db.1→b | +bound data b:x=db.1 | +bound log b=db.1",
    );
}

#[test]
fn task_names_the_copy_and_changes_the_binding() {
    let mut cluster =
        TestCluster::parse("node a volume=data:x | bound data a:x=db.1 | db volume=data : 1 pending");

    cluster.run_stage(plan);

    let task = cluster.view.tasks().next().unwrap();
    let id = Some(VolumeId::from_bits(notation::id_bits("x")));
    assert_eq!(*task.volumes, [TaskVolume { name: "data".into(), id }]);
    assert_eq!(
        cluster.view.volume_binding("data").unwrap().last_task,
        Some(task.id),
        "a move would conflict"
    );
}

#[test]
fn namesake_never_qualifies() {
    for namesake in ["empty=data:y", "volume=data:y", "volume=data:x", "mounted=data"] {
        for absence in ["down", "drain"] {
            let nodes = format!("node a {namesake} | node b volume=data:x {absence}");
            plans(
                &format!("{nodes} | bound data b:x=db.1 | db volume=data : 1 pending"),
                &format!("db.1 {WAITS_FOR_NODE}"),
            );
        }
    }
}

#[test]
fn lost_copy_is_not_created_again() {
    for node in ["node a", "node a empty=data:y", "node a volume=data:y"] {
        plans(
            &format!("{node} | node b | bound data a:x=db.1 | db volume=data : 1 pending"),
            "db.1 (no suitable node (its copy of volume data is gone from a))",
        );
    }
}

#[test]
fn binding_outlives_its_service() {
    let cluster = "node a empty=data:y | node b volume=data:x | bound data b:x=old.1";

    plans(cluster, "");
    plans(&format!("{cluster} | db volume=data : 1 pending"), "db.1→b | bound data b:x=db.1");
}

#[test]
fn single_replicas_and_jobs_that_share_a_volume_run_on_one_node() {
    plans(
        "node a | node b | node c | backup volume=data : 1 pending | db volume=data : 2 pending \
         | sums job=2/2 volume=data : 0 pending, 1 pending",
        "backup.1→a | db.2→a | sums.0→a | sums.1→a | +bound data a=backup.1+db.2+sums",
    );
}

#[test]
fn new_volume_is_created_beside_those_that_its_stack_needs_with_it() {
    let (bound, web) = ("bound app b:x=", "web x0 stack=s volume=app volume=logs");
    for (others, words, node) in [
        (format!("{bound} | {web}"), "", "b"),
        (web.to_owned(), "", "b"),
        ("web x0 stack=s volume=app volume=tmp | cron x0 stack=s volume=tmp volume=logs".to_owned(), "", "b"),
        (format!("{bound} | {web}"), "where=node.hostname==a", "a"),
        (format!("{bound} | {web} per-node"), "", "a"),
        (format!("{bound} | web x0 stack=s volume=app"), "", "a"),
    ] {
        plans(
            &format!(
                "node a | node b volume=app:x | {others} | logs stack=s volume=logs {words} : 1 pending"
            ),
            &format!("logs.1→{node} | +bound logs {node}=logs.1"),
        );
    }
}

#[test]
fn volumes_that_a_later_service_needs_together_start_on_one_node() {
    plans(
        "node a | node b | one stack=s volume=x : 1 pending | two stack=s volume=y : 1 pending \
         | backup x0 stack=s volume=x volume=y",
        "one.1→a | two.1→a | +bound x a=one.1 | +bound y a=two.1",
    );
}

#[test]
fn each_slot_returns_to_its_expanded_name() {
    let service = "db x2 volume=data-{{.Task.Slot}} : 1 pending, 2 pending";

    plans(
        &format!("node a | node b | {service}"),
        "db.1→a | db.2→b | +bound data-1 a=db.1 | +bound data-2 b=db.2",
    );
    plans(
        &format!(
            "node a volume=data-2:y drain | node b volume=data-1:x | bound data-1 b:x=db.1 | bound data-2 a:y=db.2 | {service}"
        ),
        &format!("db.1→b | db.2 {WAITS_FOR_NODE}"),
    );
    plans(
        "node a | node b volume=db-2:x | bound db-2 b:x= | db volume={{.Service.Name}}-2 : 1 pending",
        "db.1→b | bound db-2 b:x=db.1",
    );
}

#[test]
fn replicas_that_accept_separate_copies_spread_once_and_keep_their_copies() {
    plans(
        "node a | node b | db x2 volume=data drover.accept_risks=separate-copies : 1 pending, 2 pending",
        "db.1→a | db.2→b | +bound data a=db.1 b=db.2",
    );
    plans(
        "node a volume=data:x | node b volume=data:y down | bound data a:x=db.1 b:y=db.2 | db x3 volume=data : 1→a running, 2 pending, 3 pending",
        &format!("db.2 {WAITS_FOR_NODE} | db.3→a | bound data a:x=db.1+db.3 b:y=db.2"),
    );
}

#[test]
fn new_replica_gets_a_copy_like_its_siblings() {
    let nodes = "node a volume=data:x | node b volume=data:y | node c";

    plans(
        &format!(
            "{nodes} | bound data a:x=db.1 b:y=db.2 | db x3 volume=data : 1→a running, 2→b running, 3 pending"
        ),
        "db.3→c | bound data a:x=db.1 b:y=db.2 c=db.3",
    );
    plans(
        &format!("{nodes} | bound data a:x=db.1 | db x2 volume=data : 1→a running, 2 pending"),
        "db.2→a | bound data a:x=db.1+db.2",
    );
    plans(
        "node a volume=data:x | node c | bound data a:x=db.1 | db x2 max=1 volume=data : 1→a running, 2 pending",
        "db.2→c | bound data a:x=db.1 c=db.2",
    );
}

#[test]
fn new_replica_takes_over_the_copy_of_a_slot_that_was_scaled_down() {
    plans(
        "node a volume=data:x | node b volume=data:y | node c | bound data a:x=db.2 b:y=db.5 \
         | db x2 volume=data : 1 pending, 2→a running",
        "db.1→b | bound data a:x=db.2 b:y=db.1",
    );
}

#[test]
fn new_replica_does_not_take_the_place_of_one_that_restarts() {
    plans(
        "node a volume=data:x | node b volume=data:y | bound data a:x=db.1 b:y=db.2 \
         | db x3 max=1 volume=data : 1 new, 2→b running, 3 pending",
        "db.3 (no suitable node (max replicas per node limit exceed; missing volume on 1 node))",
    );
}

#[test]
fn replica_whose_own_copy_was_released_never_shares_that_of_a_sibling() {
    scenario(
        plan,
        "node a volume=data:x | node b drain removed=y | bound data a:x=db.1 b:y=db.2 \
         | db x2 volume=data : 1→a running, 2 pending",
        &[
            ("", &format!("bound data a:x=db.1 | db.2 {WAITS_FOR_NODE}")),
            ("node c", "db.2→c | bound data a:x=db.1 c=db.2"),
        ],
    );
}

#[test]
fn replica_stays_apart_although_another_service_ran_while_its_own_was_removed() {
    let cluster = "node a volume=data:x | node b removed=y | bound data a:x=db.1 b:y=db.2 | backup volume=data : 1 pending";
    let mut cluster = testkit::TestCluster::parse(cluster);

    cluster.run_stage(plan);

    let binding = cluster.view.volume_binding("data").unwrap();
    assert!(binding.node_of("backup", 1).is_some());
    assert_eq!(binding.displaced, [("db".to_owned(), [2].into())].into());
}

#[test]
fn only_replica_does_not_take_the_copy_of_a_slot_that_was_scaled_down() {
    plans(
        "node a drain removed=x | node b volume=data:y | node c | bound data a:x=db.1 b:y=db.2 | db volume=data : 1 pending",
        "db.1→c | bound data b:y=db.2 c=db.1",
    );
}

#[test]
fn copies_of_a_removed_service_are_separate_data() {
    let cluster = "node a volume=data:x down | node b volume=data:y | bound data a:x=old.1 b:y=old.2";

    plans(
        &format!("{cluster} | new volume=data : 1 pending"),
        "new.1 (no suitable node (volume data has several copies, on a, b))",
    );
    plans(
        &format!("{cluster} | new x2 volume=data : 1 pending, 2 pending"),
        &format!("new.1 {WAITS_FOR_NODE} | new.2→b | bound data a:x=old.1 b:y=new.2+old.2"),
    );
    plans(
        &format!(
            "{cluster} | old x2 volume=data : 1→a running, 2→b running | helper volume=data : 1 pending"
        ),
        "helper.1→b | bound data a:x=old.1 b:y=helper.1+old.2",
    );
}

#[test]
fn new_service_joins_the_copy_in_use_and_not_one_of_a_former_slot() {
    plans(
        "node a volume=data:x | node b volume=data:y | bound data a:x=db.1 b:y=db.2 | db volume=data : 1→a running \
         | backup volume=data : 1 pending",
        "backup.1→a | bound data a:x=backup.1+db.1 b:y=db.2",
    );
}

#[test]
fn copy_that_was_restored_with_its_id_stays_bound() {
    plans("node a volume=data:x removed=x | bound data a:x=db.1", "");
}

#[test]
fn unbound_copy_with_files_is_preferred_and_several_need_a_choice() {
    let service = "db volume=data : 1 pending";

    plans(
        &format!("node a empty=data:y | node b volume=data:x | {service}"),
        "db.1→b | +bound data b:x=db.1",
    );
    plans(
        &format!("node a | node b empty=data:x | node c empty=data:y | {service}"),
        "db.1→b | +bound data b:x=db.1",
    );
    plans(
        &format!("node a volume=data:y | node b volume=data:x down | {service}"),
        "db.1 (no suitable node (volume data has several copies, on a, b))",
    );
    plans(
        "node a volume=data:y | node b volume=data:x | db volume=data where=node.hostname==b : 1 pending",
        "db.1→b | +bound data b:x=db.1",
    );
}

#[test]
fn volumes_that_belong_to_a_node_a_task_or_a_file_server_are_not_bound() {
    plans("node a | node b volume=data | db global volume=data : 0→a pending", "db.0→a assigned");
    plans(
        "node a | db volume=d-{{.Node.Hostname}} volume=d-{{.Task.ID}} volume={{.Task.Name}} : 1 pending",
        "db.1→a",
    );
    plans("node a | node b mounted=data | db volume=data : 1 pending", "db.1→b");
}

#[test]
fn per_node_takes_effect_when_it_is_added_and_removed() {
    scenario(
        plan,
        "node a | node b volume=data:x down | bound data b:x=db.1 | db volume=data : 1 pending",
        &[
            ("", &format!("db.1 {WAITS_FOR_NODE}")),
            ("service db volume=data per-node", "db.1→a | -bound data b:x=db.1"),
            ("db.1 running, node a volume=data:y", ""),
            ("service db volume=data", "+bound data a:y=db.1"),
        ],
    );
}

#[test]
fn per_node_counts_although_the_task_template_lacks_it() {
    let mut cluster = TestCluster::parse("node a | node b volume=data:x down | db volume=data : 1 pending");
    cluster.edit(|draft| draft.put(notation::service("db volume=data per-node")));

    assert_eq!(cluster.run_stage(plan), ["db.1→a"]);
}

#[test]
fn id_is_learned_and_a_removal_releases_the_copy() {
    scenario(
        plan,
        "node a | db volume=data : 1 pending",
        &[
            ("", "db.1→a | +bound data a=db.1"),
            ("node a volume=data:x, db.1 running", "bound data a:x=db.1"),
            ("db.1 shutdown, node a", ""),
            ("node a removed=x empty=data:y", "-bound data a:x=db.1"),
        ],
    );
}

#[test]
fn replica_waits_for_the_copy_of_a_removed_node_until_a_host_brings_it_back() {
    for (other, service) in [("node b", "db"), ("node b volume=data:y", "db"), ("node b", "renamed")] {
        plans(
            &format!("{other} | bound data a:x=db.1 | {service} volume=data : 1 pending"),
            &format!("{service}.1 (no suitable node (the node of its volume data was removed))"),
        );
    }
    plans("node b | bound data a:x=db.1", "");
    plans("node b volume=data:x down | bound data a:x=db.1", "");
    plans(
        "node b volume=data:x | bound data a:x=db.1 | db volume=data : 1 pending",
        "db.1→b | bound data b:x=db.1",
    );
}

#[test]
fn removed_node_blocks_no_replica_that_had_no_data_there() {
    plans("node b | bound data a=db.1", "-bound data a=db.1");
    plans(
        "node b volume=data:y | bound data a:x=db.2 b:y=db.1 | db x2 volume=data : 1→b running, 3 pending",
        "db.3→b | bound data a:x=db.2 b:y=db.1+db.3",
    );
}

#[test]
fn removed_copy_stays_bound_while_a_task_may_create_it_again() {
    scenario(
        plan,
        "node a | db volume=data : 1 pending",
        &[
            ("", "db.1→a | +bound data a=db.1"),
            ("node a volume=data:x", "bound data a:x=db.1"),
            ("node a removed=x", ""),
            ("db.1 rejected", "-bound data a:x=db.1"),
        ],
    );
}

#[test]
fn copy_that_was_never_created_is_released() {
    let placed = ("", "db.1→a | +bound data a=db.1");
    let cluster = "node a | db volume=data : 1 pending";

    scenario(plan, cluster, &[placed, ("node a down", ""), ("db.1 rejected", "-bound data a=db.1")]);
}

#[test]
fn copy_of_a_task_that_ended_before_its_volume_was_reported_is_kept() {
    let mut cluster = TestCluster::parse("node a | db volume=data : 1 pending");
    cluster.run_stage(plan);

    cluster.change_tasks(
        |_| true,
        |task| {
            task.status.state = model::TaskState::Complete;
            task.status.container = Some(model::ContainerStatus { pid: 0, exit_code: 0 });
        },
    );

    assert_eq!(cluster.run_stage(plan), ["bound data a:?=db.1"]);
}

#[test]
fn binding_follows_a_host_that_joined_again_with_the_same_copy() {
    for (volume, expected) in [("data:x", vec!["bound data b:x=db.1"]), ("data:y", vec![])] {
        let mut cluster =
            TestCluster::parse("node a address=10.0.0.1 volume=data:x down | bound data a:x=db.1");
        let mut successor = notation::node(&format!("b address=10.0.0.1 volume={volume}"));
        successor.description.as_mut().unwrap().hostname = "a".into();
        successor.meta = model::Meta::default();
        cluster.edit(|draft| draft.put(successor));

        assert_eq!(cluster.run_stage(plan), expected);
    }
}

#[test]
fn upgrade_binds_existing_tasks() {
    scenario(
        plan,
        "node a volume=data | node b volume=data \
         | backup volume=data : 1→a running | db volume=data : 1→a shutdown to-shutdown made=9000s, 1→b running",
        &[
            ("", "+bound data a:?=backup.1 b:?=db.1"),
            ("node b volume=data:x", "bound data a:?=backup.1 b:x=db.1"),
        ],
    );
}

#[test]
fn slot_volume_is_created_on_the_node_of_the_last_task() {
    let db = "db drover.anonymous_volumes=slot : 1→b complete, 1 pending";
    for (nodes, expected) in [("node a | node b", Some("b")), ("node a | node b drain", None)] {
        let mut cluster = TestCluster::parse(&format!("{nodes} | {db}"));

        cluster.run_stage(plan);

        let view = &cluster.view;
        let node =
            view.volume_binding("db.1.anonymous").and_then(|binding| view.node(binding.node_of("db", 1)?));
        assert_eq!(node.map(|node| node.name()).as_deref(), expected);
        assert_eq!(view.tasks().all(|task| task.node.is_some()), expected.is_some());
    }
}

const DIRECTORY: &str = "bind=/data/db drover.host_directories=/data";

#[test]
fn host_directory_binds_replicas_together() {
    plans(
        &format!(
            "node a | node b | app bind=/data drover.host_directories=/data : 1 pending | db {DIRECTORY} : 1 pending"
        ),
        "app.1→a | db.1→a | +bound /data a=app.1+db.1",
    );
    plans(
        &format!("node a | node b | db x2 {DIRECTORY} : 1 pending, 2 pending"),
        "db.1→a | db.2→a | +bound /data a=db.1+db.2",
    );
    plans("node a | db bind=/database drover.host_directories=/data : 1 pending", "db.1→a");
}

#[test]
fn running_task_is_bound_to_its_host_directory_when_the_label_is_added() {
    let mut cluster = TestCluster::parse("node a | node b | db bind=/data/db : 1→b running");
    cluster.edit(|draft| draft.put(notation::service(&format!("db {DIRECTORY}"))));

    assert_eq!(cluster.run_stage(plan), ["+bound /data b:?=db.1"]);
    assert!(cluster.run_stage(plan).is_empty());
}

#[test]
fn replica_leaves_its_host_directory_only_without_the_label() {
    let cluster = "node a | node b drain | bound /data b:?=db.1";

    plans(&format!("{cluster} | db {DIRECTORY} : 1 pending"), &format!("db.1 {WAITS_FOR_NODE}"));
    plans(&format!("{cluster} | db bind=/data/db : 1 pending"), "db.1→a | -bound /data b:?=db.1");
}

#[test]
fn rejected_task_binds_no_host_directory() {
    scenario(
        plan,
        &format!("node a | db {DIRECTORY} : 1 pending"),
        &[("", "db.1→a | +bound /data a=db.1"), ("db.1 rejected", "-bound /data a=db.1")],
    );
}

#[test]
fn replica_waits_after_the_node_of_its_host_directory_is_removed() {
    let mut cluster = TestCluster::parse(&format!(
        "node a | node b down | bound /data b:?=db.1 | db {DIRECTORY} : 1 pending"
    ));
    let node = cluster.view.volume_binding("/data").unwrap().node_of("db", 1).unwrap();
    cluster.edit(|draft| draft.delete(node));

    cluster.run_stage(plan);

    assert!(cluster.view.tasks().all(|task| task.node.is_none()));
}

#[test]
fn only_its_own_host_directory_keeps_a_replica_pending() {
    for (copies, constraint, is_placed) in
        [("a:?=app.1", "==b", true), ("a:?=app.1 b:?=web.1", "!=c", true), ("a:?=app.1+db.1", "==b", false)]
    {
        let mut cluster = TestCluster::parse(&format!(
            "node a | node b | bound /data {copies} | app {DIRECTORY} : 1→a running | web {DIRECTORY} | \
             db {DIRECTORY} where=node.hostname{constraint} : 1 pending"
        ));

        cluster.run_stage(plan);

        let bound = cluster.view.volume_binding("/data").unwrap().node_of("db", 1).unwrap();
        let db = cluster.view.service_by_name("db").unwrap().id;
        let task = cluster.view.tasks_of_slot(db, 1).next().unwrap();
        assert_eq!(task.node, is_placed.then_some(bound), "{copies}");
    }
}
