//! The decisions of moves and restores, together with the planner.

use model::{CutoverAttempt, ReplacedCopy, RestoredVolume, TaskState, VolumeRestore, inactive_name};
use store::{Change, Touched};
use testkit::TestCluster;
use testkit::notation::{NOW, id_bits, name_from_id_bits, parse};

use super::*;

const NODES: &str = "node a volume=data:x volume=log:y | node b | node c";
const BOUND: &str = "bound data a:x=db.1 | bound log a:y=db.1";
const DATABASE: &str = "db x1 volume=data volume=log restart=none : 1→a running";

fn node(name: &str) -> NodeId {
    NodeId::from_bits(id_bits(name))
}

fn copy(name: &str) -> VolumeId {
    VolumeId::from_bits(id_bits(name))
}

fn route(target: &str) -> Transfer {
    Transfer { source: node("a"), target: node(target) }
}

fn request(names: &[&str], node: &str, dump_service: Option<&str>) -> VolumeRestore {
    let volume = |name: &&str| RestoredVolume {
        name: (*name).to_owned(),
        source: (*name).to_owned(),
        replicas: [("db".to_owned(), [1].into())].into(),
        dump_service: dump_service.map(str::to_owned),
        adoption: None,
    };
    VolumeRestore {
        volumes: names.iter().map(volume).collect(),
        host: "c".into(),
        node: node.into(),
        ..Default::default()
    }
}

/// Applies changes, and runs the planner and the nodes until nothing is left to do.
fn apply(cluster: &mut TestCluster, changes: Vec<Change>) {
    cluster.view.apply(cluster.view.index() + 1, cluster.now, changes).expect("the changes are current");
    let stages: [testkit::Stage; 4] =
        [scheduler::reconcile_bindings, orchestrator::plan, allocator::plan, scheduler::plan];
    for _ in 0..3 {
        cluster.advance_clock(Duration::from_millis(1));
        let plan = cluster.plan_stages(&stages, &Touched::Everything);
        cluster.apply(&plan);
        cluster.change_tasks(
            |task| task.desired_state.is_stop(),
            |task| task.status.state = TaskState::Shutdown,
        );
    }
}

/// Returns the node of each live task, with the copies that it names.
fn placement(cluster: &TestCluster) -> String {
    let mut words = Vec::new();
    for task in cluster.view.tasks().filter(|task| task.is_live()) {
        words.push(task.node.map_or_else(|| "pending".to_owned(), |id| name_from_id_bits(id.bits())));
        words.extend(
            task.volumes.iter().filter_map(|volume| volume.id).map(|id| name_from_id_bits(id.bits())),
        );
    }
    words.join(" ")
}

fn expire(cluster: &mut TestCluster) {
    cluster.advance_clock(Cutover::TIME_TO_LIVE);
    apply(cluster, Vec::new());
}

fn attempt(destination: &str) -> CutoverAttempt {
    let original = |(name, id): (&str, &str)| ReplacedCopy {
        name: name.into(),
        node: node("a"),
        id: copy(id),
        generation: String::new(),
        was_bound: false,
    };
    CutoverAttempt {
        id: copy("attempt"),
        phase: AttemptPhase::Preparing,
        destination: node(destination),
        new_ids: [("data".into(), copy("p")), ("log".into(), copy("q"))].into(),
        replaced: [("data", "x"), ("log", "y")].map(original).into(),
    }
}

#[test]
fn move_takes_the_volumes_of_a_replica_together_to_a_node_that_accepts_it() {
    for (service, target, expected) in [
        (DATABASE, "b", r#"Cutover(["data", "log"])"#),
        (DATABASE, "a", r#"CleanUp(["data", "log"])"#),
        ("db x0 volume=data volume=log", "b", r#"Cutover(["data", "log"])"#),
        ("db x1 volume=data : 1→a running", "b", r#"Cutover(["data"])"#),
        ("db x0 volume=data where=node.hostname==a", "b", r#"Cutover(["data"])"#),
        ("db x1 volume=data where=node.hostname==a : 1→a running", "b", "service db cannot run on node b"),
        ("db job=1/1 volume=data : 1→a running to-complete", "b", "when that task has ended"),
    ] {
        let view = parse(&format!("{NODES} | {BOUND} | {service}"));

        let plan = format!("{:?}", move_plan::plan(&view, "data", route(target), NOW));

        assert!(plan.contains(expected), "{service}: {plan}");
    }
}

#[test]
fn replica_starts_on_all_new_copies_or_after_the_deadline_on_all_originals() {
    let nodes = NODES.replace("node b", "node b volume=data:p volume=log:q");
    let (mut cluster, mut attempt) =
        (TestCluster::parse(&format!("{nodes} | {BOUND} | {DATABASE}")), attempt("b"));

    let begin = move_plan::begin(&cluster.view, &mut attempt, NOW).unwrap();
    apply(&mut cluster, begin);
    let (mut crashed, stopped) = (cluster.clone(), placement(&cluster));
    expire(&mut crashed);
    let commit = move_plan::commit(&cluster.view, &attempt).unwrap();
    apply(&mut cluster, commit);

    assert_eq!([stopped, placement(&crashed), placement(&cluster)], ["pending", "a x y", "b p q"]);
    assert!(move_plan::commit(&crashed.view, &attempt).is_err());
}

#[test]
fn committed_restore_and_its_revert_record_the_time_of_their_data() {
    let view = parse(&format!("{NODES} | {BOUND} | {DATABASE}"));
    let time = model::Timestamp;
    let record = |binding: &model::VolumeBinding, request: &VolumeRestore, attempt: &CutoverAttempt, at| {
        let mut changes = [Change::Put(binding.clone().into())];
        restore_history::record(&view, request, attempt, &mut changes, time(at));
        let [Change::Put(store::Object::VolumeBinding(binding))] = changes else { panic!("it stays a put") };
        model::VolumeBinding::clone(&binding)
    };
    let mut attempt = CutoverAttempt { phase: AttemptPhase::Committed, ..attempt("a") };
    attempt.replaced[0].was_bound = true;
    let restore = VolumeRestore { saved_at: Some(time(10)), ..request(&["data"], "a", None) };
    let mut from_other_volume = restore.clone();
    from_other_volume.volumes[0].source = "other".into();
    let revert = VolumeRestore { kind: model::RestoreKind::Revert, ..request(&["data"], "a", None) };
    let to_former = CutoverAttempt { new_ids: [("data".into(), copy("x"))].into(), ..attempt.clone() };
    let loading = CutoverAttempt { phase: AttemptPhase::Loading, ..attempt.clone() };
    let original = view.volume_binding("data").unwrap();

    let restored = record(original, &restore, &attempt, 20);
    let reverted = record(&restored, &revert, &to_former, 30);
    let replaced = record(original, &from_other_volume, &attempt, 20);

    let lacking = |binding: &model::VolumeBinding| [5, 15, 25].map(|at| binding.lacks_writes_at(time(at)));
    assert_eq!(lacking(&restored), [false, true, false]);
    assert_eq!(lacking(&reverted), [false, false, true]);
    assert_eq!(lacking(&replaced), [true, true, false]);
    assert!(record(original, &restore, &loading, 20).restores.is_empty());
}

#[test]
fn replica_returns_to_an_adopted_path_only_before_the_commit() {
    let mut cluster = TestCluster::parse("node a | db x1 bind=/d stack=shop restart=none : 1→a running");
    let planned = [engine_json::PlannedAdoption {
        volume: "shop_d".into(),
        node_id: node("a").to_string(),
        path: "/d".into(),
        is_file: false,
    }];
    let request = adoption::requests("shop", &planned).remove(0);
    let mut attempt = CutoverAttempt { new_ids: [("shop_d".into(), copy("p"))].into(), ..attempt("a") };

    let begin = restore_plan::begin(&cluster.view, &request, &attempt, NOW).unwrap();
    apply(&mut cluster, begin);
    let (mut crashed, stopped) = (cluster.clone(), placement(&cluster));
    expire(&mut crashed);
    let mut commit = restore_plan::commit(&cluster.view, &request, &mut attempt).unwrap();
    adoption::complete(&cluster.view, &request, &mut commit, cluster.now);
    apply(&mut cluster, commit);

    assert_eq!([stopped, placement(&crashed), placement(&cluster)], ["pending", "a", "pending"]);
    let specs = specs_after_adoption(&cluster.view, "shop", &planned);
    assert_eq!(specs[0].task.container.mounts[0].location().unwrap(), "shop_d");
    let elsewhere = parse("node a | node b | db x1 bind=/d stack=shop : 1→b running");
    assert!(restore_plan::begin(&elsewhere, &request, &attempt, NOW).is_err());
}

#[test]
fn replica_with_the_longest_grace_period_stops_before_the_others() {
    let bound = "bound data a:x=db.1 | bound log a:y=db.1";
    let mut cluster =
        TestCluster::parse(&format!("{NODES} | {bound} | {DATABASE} | worker x1 volume=log : 1→a running"));
    let worker =
        cluster.view.tasks().find(|task| task.service == cluster.view.service_by_name("worker").unwrap().id);
    let worker = worker.unwrap().clone();
    let mut template = model::TaskTemplate::clone(cluster.view.template(worker.template_id()).unwrap());
    template.task.container.stop_grace_period = Some(Duration::from_secs(60));
    let mut changes = move_plan::begin(&cluster.view, &mut attempt("b"), NOW).unwrap();
    changes.push(Change::Put(template.into()));
    cluster.view.apply(cluster.view.index() + 1, cluster.now, changes).unwrap();

    for _ in 0..2 {
        let plan = cluster.plan_stages(&[orchestrator::plan], &Touched::Everything);
        cluster.apply(&plan);
    }
    let stopping: Vec<_> =
        cluster.view.tasks().filter(|task| task.is_stopping()).map(|task| task.id).collect();
    apply(&mut cluster, Vec::new());

    assert_eq!(stopping, [worker.id]);
    assert_eq!(placement(&cluster), "pending pending");
}

#[test]
fn destination_of_a_restore_accepts_the_replicas() {
    let (present, lost) = (format!("{NODES} | {BOUND}"), format!("node a down | node b | node c | {BOUND}"));
    let (pinned, both) = ("db x1 volume=data where=node.hostname==b", "db x1 volume=data volume=log");
    for (cluster, requested, dump, expected) in [
        (format!("{present} | db x1 volume=data"), "", None, "=a"),
        (format!("{present} | db x1 volume=data"), "b", None, "=b"),
        (format!("{present} | {both}"), "b", None, "log on node a, which is not in the backup"),
        (format!("{lost} | {both}"), "", None, "=c"),
        (format!("{lost} | {pinned}"), "", None, "=b"),
        (format!("{lost} | {pinned}"), "c", None, "service db cannot run on node c"),
        (lost.clone(), "a", None, "node a is not ready"),
        ("node b | node c".to_owned(), "", None, "=c"),
        ("node b | node c".to_owned(), "", Some("db"), "start that service first"),
        ("node b | node c volume=data:z | bound data c:z=db.2".to_owned(), "", None, "=b"),
    ] {
        let chosen = restore_destination(&parse(&cluster), &request(&["data"], requested, dump), NOW);

        let text =
            chosen.map_or_else(|error| error.message, |id| format!("={}", name_from_id_bits(id.bits())));
        assert!(text.contains(expected), "{cluster}: {text}");
    }
}

#[test]
fn restore_that_dies_after_any_step_leaves_complete_data() {
    let ids = [copy("p"), copy("q")];
    let inactive =
        format!("volume={}:p volume={}:q", inactive_name("data", ids[0]), inactive_name("log", ids[1]));
    for (destination, dump, steps, expected) in [
        ("a", None, 1, "a x y"),
        ("a", None, 2, "a p q"),
        ("b", None, 2, "b p q"),
        ("a", Some("db"), 2, "a x y"),
        ("b", Some("db"), 2, "a x y"),
        ("b", Some("db"), 3, "b p q"),
    ] {
        let nodes = NODES.replace(&format!("node {destination}"), &format!("node {destination} {inactive}"));
        let mut cluster = TestCluster::parse(&format!("{nodes} | {BOUND} | {DATABASE}"));
        let (request, mut attempt) = (request(&["data", "log"], destination, dump), attempt(destination));

        for step in 0..steps {
            let changes = match step {
                0 => restore_plan::begin(&cluster.view, &request, &attempt, NOW),
                1 => restore_plan::commit(&cluster.view, &request, &mut attempt),
                _ => Records(&attempt).end(&cluster.view),
            };
            apply(&mut cluster, changes.unwrap());
        }
        expire(&mut cluster);

        assert_eq!(placement(&cluster), expected, "{destination} {dump:?} {steps}");
    }
}

#[tokio::test]
async fn last_round_of_a_move_has_a_deadline() {
    let result = move_steps::limit_last_round("data", Duration::ZERO, std::future::pending()).await;

    assert!(result.unwrap_err().message.contains("volume data were not copied in time"));
}

#[tokio::test]
async fn start_before_a_dump_is_loaded_has_a_deadline() {
    let (_sender, views) = watch::channel(parse(&format!("{NODES} | {BOUND} | {DATABASE}")));

    let result =
        poll_view(views, Duration::ZERO, |view| restore_steps::ready_task(view, "db", copy("p"))).await;

    assert_eq!(result.unwrap_err().message, "service db has not become ready on an empty volume");
}
