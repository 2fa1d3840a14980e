//! Where replicas run with their volumes, and what they inherit.

use model::Task;
use store::{Draft, Env, PathOwners, Touched};
use testkit::{Stage, TestCluster, apply_event, notation};

const STAGES: &[Stage] =
    &[scheduler::reconcile_bindings, orchestrator::plan, allocator::plan, scheduler::plan];
/// The node `a` is the busier one, so that a task without a reason to stay goes to `b`.
const NODES: &str = "node a | node b | other : 1→a running";
/// The report of a node that has moved anonymous volumes into the slot volume.
const MOVED: &str = "node a volume=app.1.anonymous";

/// Plans before the first event, and after each.
fn run(cluster: &str, events: &[&str]) -> TestCluster {
    let mut cluster = TestCluster::parse(&format!("{NODES} | {cluster}"));
    for event in ["pass 0s"].iter().chain(events) {
        apply_event(&mut cluster, "pass 0.1s");
        apply_event(&mut cluster, event);
        cluster.apply(&cluster.plan_stages(STAGES, &Touched::Everything));
    }
    cluster
}

fn live_tasks(cluster: &TestCluster) -> Vec<&Task> {
    let service = cluster.view.service_by_name("app").expect("each case has this service");
    cluster.view.tasks_of_service(service.id).map(|task| &**task).filter(|task| task.is_live()).collect()
}

/// Returns the sorted nodes of the live tasks, with `-` for one that waits.
fn nodes(cluster: &str, events: &[&str]) -> String {
    node_names(&run(cluster, events))
}

fn node_names(cluster: &TestCluster) -> String {
    let name =
        |task: &Task| task.node.map_or("-".to_owned(), |node| notation::name_from_id_bits(node.bits()));
    let mut names: Vec<String> = live_tasks(cluster).into_iter().map(name).collect();
    names.sort();
    names.concat()
}

#[test]
fn one_name_is_one_copy_unless_the_service_asks_for_several() {
    for (settings, expected) in [
        ("volume=data", "bb"),
        ("bind=/data drover.host_directories=/data", "bb"),
        ("bind=/data drover.host_directories=/data drover.accept_risks=split-directory", "ab"),
        ("volume=data drover.accept_risks=separate-copies", "ab"),
        ("volume=data drover.volumes=per-node", "ab"),
        ("volume=data-{{.Task.Slot}}", "ab"),
    ] {
        assert_eq!(nodes(&format!("cluster | app x2 {settings}"), &[]), expected, "{settings}");
    }
}

#[test]
fn empty_volumes_of_several_nodes_become_one_copy() {
    assert_eq!(nodes("cluster | node c empty=data | node d empty=data | app x2 volume=data", &[]), "cc");
}

#[test]
fn scaling_stays_with_a_host_directory_and_moves_no_replica() {
    let settings = "bind=/data drover.host_directories=/data";
    let spread = format!("cluster | app x2 {settings} : 1→a running, 2→b running");

    assert_eq!(nodes(&format!("cluster | app x3 {settings} : 1→a running"), &[]), "aaa");
    assert_eq!(nodes(&spread, &["app.1 failed", "app.2 failed"]), "ab");
}

#[test]
fn replicas_on_the_directories_of_several_nodes_each_stay_with_their_own() {
    let app = "cluster format=6 | app x2 bind=/data drover.host_directories=/data : 1→a running, 2→b running";

    assert_eq!(nodes(app, &[]), "ab");
    assert_eq!(nodes(app, &["app.1 failed", "app.2 failed", "pass 9s"]), "ab");
    assert_eq!(nodes(app, &["node b drain", "app.2 shutdown", "pass 9s"]), "-a");
}

#[test]
fn copies_from_format_6_keep_their_replicas() {
    let state = "cluster format=6 | node c volume=data:x | node d volume=data:y | bound data c:x=app.1 d:y=app.2 \
                 | app x2 volume=data : 1→c running, 2→d running";
    let mut cluster = run(state, &[]);

    for event in ["app.1 failed", "app.2 failed", "pass 9s"] {
        apply_event(&mut cluster, event);
        cluster.apply(&cluster.plan_stages(STAGES, &Touched::Everything));
    }

    let nodes = Vec::from_iter(live_tasks(&cluster).iter().map(|task| task.node));
    assert_eq!(nodes, ["c", "d"].map(|name| Some(notation::node(name).id)));
}

#[test]
fn replica_prefers_the_node_of_its_anonymous_volume_and_waits_for_that_of_a_database() {
    let (update, database) = ("service app v2", "anonymous=/data exclusive=/data");
    for (mounts, events, expected) in [
        ("", &[update][..], "b"),
        ("anonymous=/tmp", &[update], "a"),
        ("anonymous=/tmp", &[update, "app.1 rejected", "service app v3"], "a"),
        ("anonymous=/tmp", &["node a down"], "b"),
        (database, &["node a down"], "-"),
        (database, &["node a drain", "node a"], "a"),
        (database, &[MOVED, "service app x0", "app.1 shutdown", "service app"], "a"),
        (database, &[MOVED, "remove app", "pass 9s", "service app v2", "node a down"], "-"),
        (database, &["node a down", "remove node a"], "b"),
        (database, &[MOVED, "node a down", "remove node a"], "-"),
        (database, &["service app v2 drover.anonymous_volumes=disposable"], "b"),
    ] {
        let cluster = format!("cluster | app : 1→a running {mounts}");

        assert_eq!(nodes(&cluster, events), expected, "{cluster} {events:?}");
    }
}

#[test]
fn anonymous_database_is_bound_with_its_host_name_where_it_runs() {
    for outdated in ["", "| bound app.1.anonymous b:x=app.1"] {
        let state = format!("cluster | app : 1→a running anonymous=/data exclusive=/data {outdated}");
        let first = live_tasks(&run(&state, &[]))[0].clone();

        let cluster = run(&state, &[MOVED, "service app x0", "app.1 shutdown", "service app v2"]);

        let binding = cluster.view.volume_binding("app.1.anonymous").unwrap();
        assert_eq!(Vec::from_iter(binding.copies.keys().copied()), first.node.as_slice(), "{outdated}");
        assert_eq!(live_tasks(&cluster)[0].inherited().hostname_id, Some(first.id));
    }
}

#[test]
fn drain_stops_a_bound_replica_whatever_its_order_is() {
    assert_eq!(nodes("cluster | app volume=data order=start-first", &["app.1 running", "node b drain"]), "-");
}

#[test]
fn task_stops_first_if_its_successor_cannot_have_its_data_beside_it() {
    for (labels, mounts, expected) in [
        ("", "exclusive=/data", 1),
        ("", "", 2),
        ("max=1", "anonymous=/data written=/data", 1),
        ("max=1", "anonymous=/data", 2),
        ("", "anonymous=/data written=/data", 2),
        ("drover.accept_risks=two-writers", "exclusive=/data", 2),
    ] {
        let cluster = format!("cluster | app v2 order=start-first {labels} : 1→a running v1 {mounts}");

        assert_eq!(live_tasks(&run(&cluster, &[])).len(), expected, "{cluster}");
    }
}

#[test]
fn bound_replica_keeps_its_host_name() {
    let hostnames = |cluster: &str, events: &[&str]| {
        Vec::from_iter(live_tasks(&run(cluster, events)).iter().map(|task| task.inherited().hostname_id))
    };
    let (new, existing) =
        ("cluster | app x2 volume=data", "cluster | app volume=data : 1→a running exclusive=/data");
    let first = hostnames(new, &[]);

    assert_ne!(first[0], first[1]);
    assert_eq!(hostnames(new, &["app.1 running", "app.1 failed"]), first);
    assert_eq!(hostnames(existing, &["app.1 failed"]), [Some(live_tasks(&run(existing, &[]))[0].id)]);
    let former = "cluster | bound data a:x=old.1 | old volume=data : 1→a running exclusive=/data";
    let former_id = run(former, &[]).view.volume_binding("data").unwrap().databases[0].hostname_id;
    assert_eq!(hostnames(former, &["remove old", "service app volume=data"]), [Some(former_id)]);
    assert_ne!(hostnames(former, &["service app volume-ro=data"]), [Some(former_id)]);
    assert_eq!(hostnames("cluster | app", &[]), [None]);
}

#[test]
fn database_at_a_local_host_path_is_bound_where_it_runs() {
    for (words, storage, is_bound) in [
        ("", "local_databases=/data", true),
        ("", "", false),
        ("drover.volumes=per-node", "local_databases=/data", false),
    ] {
        let state = format!("cluster | app bind=/data {words} : 1→a running exclusive=/data {storage}");

        let drained = run(&state, &["node a drain", "app.1 shutdown"]);

        assert_eq!(live_tasks(&drained)[0].node.is_none(), is_bound, "{state}");
    }
}

#[test]
fn replica_that_has_written_to_a_host_directory_waits_for_its_node() {
    for (service, task, expected) in [
        ("bind=/data", "wrote=/data", "-"),
        ("volume-bind=/data", "wrote=/data", "-"),
        ("bind=/data", "", "b"),
        ("bind=/data drover.volumes=per-node", "wrote=/data", "b"),
        ("bind=/usr/share/nginx/html", "wrote=/usr/share/nginx/html", "-"),
        ("bind=/lib/modules", "wrote=/lib/modules", "b"),
        ("bind=/var/log/app", "wrote=/var/log/app", "b"),
    ] {
        let state = format!("cluster | app {service} : 1→a running {task}");

        assert_eq!(nodes(&state, &["node a drain", "app.1 shutdown"]), expected, "{state}");
    }
}

#[test]
fn successor_is_withdrawn_if_its_predecessor_writes_while_it_stops() {
    let state =
        "cluster | app bind=/data : 1→a running to-shutdown made=2000s wrote=/data, 1→b ready to-ready";

    assert_eq!(nodes(state, &["pass 1s"]), "a");
}

#[test]
fn successor_must_find_the_written_directory_which_no_backup_saves() {
    let cluster = run("cluster | app bind=/data : 1→a running wrote=/data", &["app.1 failed", "pass 10s"]);

    let expected = model::TaskVolume { name: "/data".into(), id: Some(model::VolumeId::from_bits(1)) };
    assert_eq!(*live_tasks(&cluster)[0].volumes, [expected]);
    let coverage = store::Coverage::of(&cluster.view);
    assert_eq!(coverage.groups, []);
    assert_eq!(Vec::from_iter(coverage.uncovered.iter().map(|it| it.name.as_str())), ["/data"]);
}

#[test]
fn written_directory_without_a_binding_of_its_own_is_checked_too() {
    let own = Some(model::VolumeId::from_bits(1));
    for (service, slot, report, expected) in [
        ("global", 0, "exclusive=/srv/db wrote=/srv/db", own),
        ("global drover.volumes=per-node", 0, "exclusive=/srv/db wrote=/srv/db", None),
        ("drover.host_directories=/srv", 1, "wrote=/srv/db", own),
        ("", 1, "", None),
    ] {
        let state = format!(
            "cluster | app {service} where=node.hostname==a bind=/srv/db : {slot}→a starting {report}"
        );

        let cluster =
            run(&state, &[&format!("app.{slot} running"), &format!("app.{slot} failed"), "pass 10s"]);

        let checked = live_tasks(&cluster)[0].volumes.iter().find(|it| it.name == "/srv/db");
        assert_eq!(checked.and_then(|it| it.id), expected, "{state}");
    }
}

#[test]
fn first_task_goes_to_a_node_that_has_files_at_its_path() {
    let on_a = || [model::NodeId::from_bits(notation::id_bits("a"))].into();
    let files = Some(PathOwners { with_path: on_a(), with_files: on_a() });
    let path = Some(PathOwners { with_path: on_a(), ..PathOwners::default() });
    for (state, owners, expected) in [
        ("app bind=/media", &files, "a"),
        ("app bind=/media", &path, "a"),
        ("app bind=/media", &None, "-"),
        ("app x2 bind-ro=/media", &files, "aa"),
        ("app x2 bind=/media", &files, "ab"),
        ("app bind=/var/log/app", &files, "b"),
        ("app bind=/media where=node.hostname==b", &files, "b"),
        ("app bind=/media drover.volumes=per-node", &files, "b"),
    ] {
        let mut cluster = TestCluster::parse(&format!("{NODES} | cluster | {state}"));
        cluster.apply(&cluster.plan_stages(&STAGES[..3], &Touched::Everything));
        let (mut draft, mut next_id) = (Draft::new(cluster.view.clone()), || 1);
        let mut env = Env { find_path: &|_| owners.clone(), ..Env::new(cluster.now, &mut next_id) };

        scheduler::plan(&mut draft, &Touched::Everything, &mut env);

        cluster.apply(&draft.into_plan());
        assert_eq!(node_names(&cluster), expected, "{state}");
        assert!(cluster.view.volume_binding("/media").is_none(), "{state}");
    }
}

#[test]
fn another_node_must_have_files_where_a_replica_has_read_some() {
    for (service, report, expected) in [
        ("bind-ro=/media", "filled=/media", vec!["/media"]),
        ("bind=/media", "filled=/media", vec!["/media"]),
        ("x2 bind-ro=/media", "filled=/media", vec!["/media"]),
        ("x2 bind=/media", "filled=/media", vec![]),
        ("bind=/media", "filled=/media wrote=/media", vec![]),
        ("bind-ro=/media", "", vec![]),
        ("bind-ro=/other", "filled=/media", vec![]),
        ("bind-ro=/media drover.volumes=per-node", "filled=/media", vec![]),
    ] {
        let state = format!("cluster | app {service} : 1→a running {report}");

        let cluster = run(&state, &["node a drain", "app.1 shutdown"]);

        let successor = live_tasks(&cluster).into_iter().find(|task| task.slot == 1).unwrap();
        assert_eq!(Vec::from_iter(successor.required_directories()), expected, "{state}");
    }
}

#[test]
fn required_files_pass_through_tasks_that_were_rejected() {
    let state = "cluster | app bind-ro=/media : 1→a running filled=/media";

    let cluster = run(state, &["node a drain", "app.1 shutdown", "pass 10s", "app.1 rejected", "pass 10s"]);

    assert_eq!(Vec::from_iter(live_tasks(&cluster)[0].required_directories()), ["/media"]);
}

#[test]
fn replica_returns_to_the_files_that_it_is_not_bound_to() {
    for (service, report) in [("bind-ro=/media", "filled=/media"), ("x2 bind=/media", "wrote=/media")] {
        let state = format!("cluster | app {service} : 1→a running {report}");

        let cluster = run(&state, &["app.1 failed", "pass 10s"]);

        let successor = live_tasks(&cluster).into_iter().find(|task| task.slot == 1).unwrap();
        assert_eq!(notation::name_from_id_bits(successor.node.unwrap().bits()), "a", "{state}");
        assert_eq!(successor.required_directories().count(), 0, "{state}");
    }
}

#[test]
fn services_of_a_stack_start_together_on_a_host_directory_before_it_is_written() {
    for (stack, expected) in [("shop", "a"), ("blog", "b")] {
        let state = format!("cluster | web stack=shop bind=/up : 1→a running | app stack={stack} bind=/up");

        assert_eq!(nodes(&state, &[]), expected, "{stack}");
    }
    let new = run("cluster | web stack=shop bind=/up | app stack=shop bind=/up", &[]);
    let web = new.view.tasks_of_service(new.view.service_by_name("web").unwrap().id).next().unwrap();
    assert_eq!(live_tasks(&new)[0].node, web.node);
}

#[test]
fn replicas_that_get_the_written_directory_of_their_stack_move_to_its_node() {
    let state = "cluster | web stack=shop bind=/up : 1→a running wrote=/up | app x2 stack=shop : 1→a running, 2→b running";
    let cluster = run(state, &["service app x2 v2 stack=shop bind=/up"]);

    assert!(cluster.view.is_bound_to_directory(&cluster.view.service_by_name("app").unwrap().spec, "/up"));
}

#[test]
fn further_replicas_share_a_written_directory_while_its_node_has_room() {
    for (settings, expected) in [("", "aa"), ("host=80:80", "ab")] {
        let state = format!("cluster | app bind=/data {settings} : 1→a running wrote=/data");
        let scaled = format!("service app x2 bind=/data {settings}");

        assert_eq!(nodes(&state, &[&scaled]), expected, "{settings}");
    }
}

#[test]
fn written_directory_binds_neither_several_replicas_nor_unrelated_services() {
    let several = "cluster | app x2 bind=/logs : 1→a running wrote=/logs, 2→a running wrote=/logs";
    let unrelated = "cluster | web bind=/logs : 1→a running wrote=/logs";

    let fenced = "cluster | app bind=/logs drover.fencing.timeout=30s : 1→a running wrote=/logs";
    let of_stack = "cluster | web stack=shop bind=/logs : 1→a running wrote=/logs | app x2 stack=shop bind=/logs : 1→a running, 2→b running";

    assert!(run(fenced, &[]).view.volume_binding("/logs").is_none());
    assert_eq!(nodes(of_stack, &["node a drain", "app.1 shutdown"]), "bb");
    assert!(run(several, &[]).view.volume_binding("/logs").is_none());
    assert_eq!(nodes(unrelated, &["service app bind=/logs"]), "b");
    assert_eq!(nodes(unrelated, &["remove web", "service app bind=/logs"]), "a");
}

#[test]
fn same_host_path_on_another_node_is_another_directory() {
    let database = "cluster | db bind=/data : 1→a running exclusive=/data local_databases=/data";
    let copies = |cluster: &TestCluster| cluster.view.volume_binding("/data").unwrap().copies.len();

    let reader = run(&format!("{database} | app bind=/data : 1→b running"), &["pass 1s"]);
    let member = run(database, &["service app bind=/data where=node.hostname==b"]);

    assert_eq!(copies(&reader), 1);
    let recorded = member.view.volume_binding("/data").unwrap().databases[0].hostname_id;
    assert_ne!(live_tasks(&member)[0].inherited().hostname_id, Some(recorded));
}

#[test]
fn database_keeps_its_host_name_without_a_binding() {
    let state = "cluster | app bind=/data : 1→a running exclusive=/data";
    let first = live_tasks(&run(state, &[]))[0].id;

    let cluster = run(state, &["app.1 failed"]);

    assert_eq!(live_tasks(&cluster)[0].inherited().hostname_id, Some(first));
}

#[test]
fn only_services_that_run_together_on_a_database_keep_starting_together() {
    for (state, is_excluded) in [("running", false), ("ready", true)] {
        let mut cluster = TestCluster::parse(&format!(
            "cluster | node a | db volume=data : 1→a running exclusive=/data
             sidecar volume=data : 1→a {state} exclusive=/data"
        ));
        for template in Vec::from_iter(cluster.view.templates().cloned()) {
            cluster.edit(|draft| {
                draft.put(model::TaskTemplate { excludes_other_servers: true, ..(*template).clone() })
            });
        }

        cluster.run_stage(orchestrator::plan);

        assert!(cluster.view.templates().all(|it| it.excludes_other_servers == is_excluded), "{state}");
    }
}
