//! Acceptance, refusal and records of risks.

use model::{Risk, ServiceSpec, SpecVersion};
use safety::RiskFacts;
use store::Change;

use crate::service_volumes::update;
use crate::support::{Cluster, spec};

fn open(cluster: &Cluster) -> Vec<Risk> {
    let found = safety::risks(&cluster.view(), &cluster.service("db").spec, &RiskFacts::default());
    found.into_iter().map(|open| open.finding.risk).collect()
}

/// Returns the operations for changes that no user asks for, whose risks are recorded instead of refused.
fn automatic(cluster: &Cluster) -> control::Control {
    cluster.control.clone().with_risk_facts(RiskFacts { is_automatic: true, ..RiskFacts::default() })
}

pub fn accepting(mut spec: ServiceSpec, risk: Risk) -> ServiceSpec {
    spec.labels.edit(|labels| risk.accept_in(labels));
    spec
}

#[tokio::test]
async fn risk_of_a_change_stays_until_it_is_accepted_or_edited() {
    let cluster = Cluster::new().await;
    automatic(&cluster).create_service(spec("db volume=typo stack=shop")).await.unwrap();
    cluster.propose_notation("node a volume=typo volume=data").await;

    update(&cluster, spec("db volume=typo stack=shop image=other")).await.unwrap();
    assert_eq!(open(&cluster), [Risk::MissingVolume]);

    update(&cluster, spec("db volume=data stack=shop")).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[tokio::test]
async fn acceptance_runs_no_task_and_survives_an_update_without_it() {
    let cluster = Cluster::new().await;
    let mode = model::Mode::ReplicatedJob { max_concurrent: 1, total_completions: 1 };
    let job = ServiceSpec { mode, update: None, ..spec("db volume=typo stack=shop") };
    automatic(&cluster).create_service(job.clone()).await.unwrap();

    update(&cluster, accepting(job.clone(), Risk::MissingVolume)).await.unwrap();
    assert_eq!(cluster.service("db").spec_version, SpecVersion(1));

    update(&cluster, job).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[tokio::test]
async fn cluster_refuses_only_new_risks_that_are_not_accepted() {
    let cluster = Cluster::new().await;
    automatic(&cluster).create_service(spec("db x2 volume=data image=redis")).await.unwrap();
    let new = spec("cache x2 volume=prometheus image=prometheus");

    let refused = cluster.control.create_service(new.clone()).await.unwrap_err();

    assert!(refused.message.contains("risk two-writers"), "{refused}");
    assert!(!refused.message.contains("accept"), "{refused}");
    let mut labeled = new.clone();
    labeled.labels.insert(label::IMPORT_ID.name.into(), "a".into());
    cluster.control.create_service(labeled).await.unwrap_err();
    cluster.control.create_service(accepting(new, Risk::TwoWriters)).await.unwrap();
    update(&cluster, spec("db x2 volume=data image=redis:8")).await.unwrap();
}

#[tokio::test]
async fn risk_of_a_client_stays_until_its_settings_change() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db")).await.unwrap();
    let found = [Risk::AbandonedData, Risk::OutdatedImage]
        .map(|risk| model::RiskFinding::new(risk, "text", "remedy"));

    cluster.control.report_risks("db", &found, &[]).await.unwrap();
    assert!(open(&cluster).contains(&Risk::OutdatedImage));
    update(&cluster, spec("db image=other")).await.unwrap();
    assert_eq!(open(&cluster), [Risk::AbandonedData]);

    update(&cluster, spec("db image=other volume=data")).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[test]
fn data_that_replicas_may_not_get_is_a_risk() {
    let slot = "bound db.1.anonymous a:x=db.1 | db drover.anonymous_volumes=slot";
    for (state, words, expected) in [
        ("bound /d a:?=db.1 | db DIR", "db DIR", ""),
        ("bound /d a:?=db.1 | db DIR", "db DIR where=node.hostname==b", "abandoned-data"),
        ("bound /d a=db.1 | db DIR", "db DIR where=node.hostname==b", ""),
        ("db DIR", "db x2 DIR", ""),
        ("cluster format=6 | db DIR", "db x2 DIR", ""),
        ("db DIR", "db x2 DIR drover.accept_risks=separate-copies", "split-directory"),
        ("bound /d a:?=db.1 | db DIR", "db bind=/d", "abandoned-data"),
        ("bound data a:x=db.1 | db volume=data", "db bind=/d", "abandoned-data"),
        (slot, "db", ""),
        (slot, "db drover.anonymous_volumes=disposable", "abandoned-data"),
    ] {
        let expand = |text: &str| text.replace("DIR", "bind=/d drover.host_directories=/d");
        let view = testkit::notation::parse(&format!("node a | node b | {}", expand(state)));

        let found = safety::risks(&view, &spec(&expand(words)), &RiskFacts::default());

        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected, "{state}: {words}");
    }
}

/// Returns a cluster with two nodes.
pub fn two_nodes(state: &str) -> store::View {
    testkit::notation::parse(&format!("cluster | node a | node b | {state}"))
}

fn new_risks(view: &store::View, words: &str) -> String {
    let found = safety::risks(view, &spec(words), &RiskFacts::default());
    Risk::join(found.iter().filter(|it| it.is_new).map(|it| &it.finding.risk))
}

#[test]
fn second_server_is_refused_only_on_a_database() {
    let reported = "db volume=data : 1→a running exclusive=/data";
    for (state, words, is_refused) in [
        (reported, "renamed volume=data", true),
        (reported, "db x2 volume=data", true),
        (reported, "db volume=data drover.autoscale=1..2", true),
        (reported, "db volume=data order=start-first", false),
        (reported, "dump job volume=data", false),
        (reported, "reader volume-ro=data", false),
        (reported, "sidecar volume=data drover.accept_risks=two-writers", false),
        ("db bind=/d : 1→a running exclusive=/d", "renamed bind=/d", true),
        ("db bind=/p/d : 1→a running exclusive=/p/d", "web bind=/p", false),
        ("db volume=data image=redis", "renamed volume=data", true),
        ("db x0 volume=data image=redis", "renamed volume=data", false),
        ("db volume=data image=redis | old volume=data", "old volume=data image=next", false),
        ("sidecar volume=data drover.accept_risks=two-writers", "db volume=data image=redis", false),
        (
            "db volume=data image=redis where=node.hostname==a",
            "other volume=data where=node.hostname==b",
            false,
        ),
        ("", "db x2 volume=data image=redis drover.accept_risks=separate-copies", false),
        ("worker volume=data", "web x3 volume=data order=start-first", false),
        ("", "web x3 bind=/d drover.host_directories=/d", false),
    ] {
        let expected = if is_refused { "two-writers" } else { "" };
        assert_eq!(new_risks(&two_nodes(state), words), expected, "{state}: {words}");
    }
}

#[test]
fn nested_database_refuses_only_its_own_program() {
    let view = two_nodes("db volume=data image=baserow : 1→a running exclusive=/data nested=/data");
    for (words, expected) in [
        ("db x2 volume=data image=baserow", "two-writers"),
        ("renamed volume=data image=baserow:2", "two-writers"),
        ("web x2 volume=data image=nginx", ""),
        ("worker volume=data image=baserow args=celery", ""),
    ] {
        assert_eq!(new_risks(&view, words), expected, "{words}");
    }
}

#[test]
fn init_container_is_no_second_server() {
    let init = "init volume=data image=redis restart=failure args=chown,redis,/data";
    let db = "db volume=data image=redis restart=failure";
    let script = "db volume=data image=redis restart=failure args=start.sh";
    for (state, words, expected) in [
        (db, init, ""),
        (init, db, ""),
        (script, init, ""),
        (script, "stock volume=data image=redis", "two-writers"),
        (db, "renamed volume=data image=redis restart=failure args=start.sh,--fast", "two-writers"),
        (db, "sidecar volume=data args=chown,redis,/data", "two-writers"),
        (db, "renamed volume=data image=redis restart=failure", "two-writers"),
        (db, "renamed volume=data restart=none args=sh,-c,chown,1,.;redis-server", "two-writers"),
        (script, "renamed volume=data restart=failure args=start.sh", "two-writers"),
    ] {
        assert_eq!(new_risks(&two_nodes(state), words), expected, "{state}: {words}");
    }
}

#[test]
fn diagnosis_reports_neither_a_completed_service_nor_the_running_database() {
    let facts = RiskFacts { is_diagnosis: true, ..RiskFacts::default() };
    for (state, expected) in [("complete", &[][..]), ("ready", &["agent"])] {
        let view = two_nodes(&format!(
            "agent volume=data : 1→a {state} exclusive=/data
             db volume=data args=start.sh : 1→a running exclusive=/data
             bound data a:x=db.1+agent.1"
        ));

        let reported = view.services().filter(|it| {
            safety::risks(&view, &it.spec, &facts).iter().any(|open| open.finding.risk == Risk::TwoWriters)
        });

        assert_eq!(Vec::from_iter(reported.map(|it| it.spec.name.as_str())), expected, "{state}");
    }
}

#[test]
fn acceptance_for_a_stack_leaves_its_database_protected() {
    let view = two_nodes(
        "db volume=data image=redis order=start-first | agent volume=data | web x2 volume=files | other volume=own",
    );

    let writers = view.services().filter(|it| safety::is_second_writer(&view, &it.spec));

    assert_eq!(Vec::from_iter(writers.map(|it| it.spec.name.as_str())), ["agent"]);
}

#[test]
fn server_outside_of_the_files_is_a_former_one_unless_another_stack_adds_a_sidecar() {
    let deployed = ["new".to_owned(), "kept".to_owned()];
    for (state, image, expected) in [
        ("db stack=s volume=data image=redis", "redis", Some("db")),
        ("db stack=s volume=data : 1→a running exclusive=/data", "custom", Some("db")),
        ("db stack=other volume=data image=redis", "redis", Some("db")),
        ("db stack=other volume=data image=redis", "agent", None),
        ("db x0 stack=s volume=data image=redis", "redis", None),
        ("kept stack=s volume=data image=redis", "agent", None),
        ("web stack=s volume=data", "web", None),
    ] {
        let new = spec(&format!("new stack=s volume=data image={image}"));

        let former = safety::former_server(&two_nodes(state), &new, &deployed);

        assert_eq!(former.as_deref(), expected, "{state}: {image}");
    }
}

#[test]
fn diagnosis_finds_the_database_of_a_sidecar_by_its_binding_or_its_node() {
    let facts = RiskFacts { is_diagnosis: true, ..RiskFacts::default() };
    for evidence in ["| bound data a:x=db.1", ": 1→a running exclusive=/data"] {
        let view = two_nodes(&format!("db volume=data image=redis | agent volume=data {evidence}"));

        let found = safety::risks(&view, &spec("agent volume=data"), &facts);

        assert_eq!(Risk::join(found.iter().map(|it| &it.finding.risk)), "two-writers", "{evidence}");
    }
}

#[test]
fn note_is_one_line_of_the_command_that_causes_it() {
    for (state, words, expected) in [
        ("web volume=data", "web x2 volume=data", "share volume data"),
        ("web volume=data", "worker volume=data", "drover.access=exclusive"),
        ("web x2 volume=data", "web x3 volume=data", ""),
        ("web x2 volume=data", "web x2 volume=data image=next", ""),
        ("", "db volume=data image=redis order=start-first", "stop the old task first"),
        ("", "db publish=5432:5432", "port 5432 is published"),
        ("db publish=5432:5432", "db publish=5432:5432 image=next", ""),
        ("", "exporter bind=/", "lacks the logs and volumes"),
        ("", "agent bind=/var/lib/docker", "lacks the logs and volumes"),
        ("proxy bind=/run/docker.sock", "agent bind=/run/docker.sock", ""),
    ] {
        let view = two_nodes(&format!("bound data a:x=web.1 | {state}"));

        let lines = safety::risk_warnings(&view, &spec(words), &RiskFacts::default());

        assert_eq!(lines.len(), usize::from(!expected.is_empty()), "{words}: {lines:?}");
        assert!(lines.concat().contains(expected), "{words}: {lines:?}");
        assert_eq!(new_risks(&view, words), "", "{words}");
    }
}

#[test]
fn read_only_mount_of_the_root_directory_gets_no_note() {
    let mut exporter = spec("exporter bind=/");
    exporter.task.container.mounts[0].read_only = true;

    let lines = safety::risk_warnings(&two_nodes("web"), &exporter, &RiskFacts::default());

    assert_eq!(lines, Vec::<String>::new());
}

#[test]
fn unmounted_volume_is_abandoned_unless_it_is_empty_or_stays_in_use() {
    for (state, expected) in [
        ("app volume=data", "abandoned-data"),
        ("app volume=data | web volume=data", ""),
        ("app volume=data | web volume-ro=data", "abandoned-data"),
        ("app volume=data image=redis | web volume=data", "abandoned-data"),
        ("app volume=data | db volume=data image=redis", ""),
        ("app x0 volume=data | node a empty=data", ""),
        ("node a volume=data:x | app volume=data : 1→a running empty=/data", ""),
        ("node a volume=data:x | app volume=data : 1→a failed empty=/data", "abandoned-data"),
    ] {
        assert_eq!(
            new_risks(&two_nodes(&format!("bound data a:x=app.1 | {state}")), "app"),
            expected,
            "{state}"
        );
    }
}

#[test]
fn anonymous_data_is_a_risk_of_the_step_that_loses_it() {
    let database = "db : 1→a running anonymous=/data exclusive=/data";
    for (state, words, expected) in [
        (database, "db", false),
        (database, "db image=next", false),
        ("node z | db : 1→a running anonymous=/data exclusive=/data", "db x0", false),
        (database, "db x2", true),
        (database, "db volume=data", true),
        (database, "db drover.anonymous_volumes=slot", false),
        ("db : 1→a running anonymous=/data", "db volume=data", false),
        ("db : 1→a running anonymous=/data", "db image=next", false),
        ("db : 1→a running anonymous=/data written=/data", "db image=next", false),
        ("db : 1→a running anonymous=/data written=/data", "db x2", false),
    ] {
        assert_eq!(!new_risks(&two_nodes(state), words).is_empty(), expected, "{words}");
    }
    let bound = two_nodes("bound db.1.anonymous a:x=db.1 | db : 1→a running exclusive=/data");
    assert_eq!(new_risks(&bound, "db image=next"), "");
    assert_eq!(new_risks(&bound, "db volume=data"), "abandoned-data");
    assert_eq!(new_risks(&bound, "db drover.anonymous_volumes=disposable"), "abandoned-data");
}

#[tokio::test]
async fn flag_accepts_the_risk_of_one_change_only() {
    let cluster = Cluster::new().await;
    let flagged = |words: &str| {
        let mut spec = spec(words);
        spec.labels.edit(|labels| Risk::MissingVolume.accept_by_flag(labels));
        accepting(spec, Risk::HostPath)
    };
    cluster.control.create_service(flagged("db volume=new stack=shop")).await.unwrap();
    assert!(open(&cluster).is_empty());

    let facts = RiskFacts { is_docker_deployment: true, ..RiskFacts::default() };
    let (deployment, db) = (cluster.control.clone().with_risk_facts(facts), cluster.service("db"));
    let deploy = |spec| deployment.update_service(db.id, db.meta.version, spec);
    let refusal = deploy(spec("db volume=typo stack=shop")).await.unwrap_err();
    assert!(refusal.message.contains("risk missing-volume"), "{refusal}");

    deploy(flagged("db volume=typo stack=shop")).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[tokio::test]
async fn new_volume_that_an_edit_adds_to_a_service_of_a_stack_is_no_risk() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db stack=shop")).await.unwrap();

    update(&cluster, spec("db volume=cache stack=shop")).await.unwrap();

    assert!(open(&cluster).is_empty());
}

/// Returns a spec whose volumes are filled from the project archive `archive`.
pub fn with_project_volumes(words: &str) -> ServiceSpec {
    let mut spec = spec(words);
    for mount in &mut spec.task.container.mounts {
        if let model::MountKind::Volume(options) = &mut mount.kind {
            options.labels.insert(label::PROJECT_SOURCE.name.into(), "archive".into());
        }
    }
    spec
}

#[test]
fn archive_is_needed_until_all_its_volumes_exist() {
    let view = testkit::notation::parse("node a volume=data");
    for (words, expected) in [
        ("db", false),
        ("db volume=data", true),
        ("db volume=data volume=new", false),
        ("db volume=data image=archive", false),
    ] {
        assert_eq!(
            view.has_filled_volumes(&with_project_volumes(words).task, "archive"),
            expected,
            "{words}"
        );
    }
}

#[tokio::test]
async fn reported_risks_are_bounded() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db")).await.unwrap();
    let finding = |bytes: usize| model::RiskFinding::new(Risk::AbandonedData, "a".repeat(bytes), "");
    let many: Vec<_> = (2000..=2048).map(finding).collect();

    cluster.control.report_risks("db", &[finding(2049)], &[]).await.unwrap_err();
    cluster.control.report_risks("db", &many, &[]).await.unwrap();

    assert_eq!(cluster.service("db").recorded_risks.len(), 32);
}

#[tokio::test]
async fn host_directory_blocks_node_removal() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node a down | bound /d a:?=db.1 | db bind=/d drover.host_directories=/d").await;

    let refusal = cluster.control.remove_node("a", false).await.unwrap_err();

    assert!(refusal.message.contains("directory /d"), "{refusal}");
}

#[tokio::test]
async fn data_is_abandoned_unless_its_subpath_stays_at_its_path() {
    let mounting = |subpath: &str, target: &str| {
        let mut spec = spec("db volume=data");
        let mount = &mut spec.task.container.mounts[0];
        mount.target = target.into();
        if let model::MountKind::Volume(options) = &mut mount.kind {
            options.subpath = subpath.into();
        }
        spec
    };
    let cluster = Cluster::new().await;
    cluster.control.create_service(mounting("a", "/d/a")).await.unwrap();
    cluster.propose_notation("node a volume=data:x | bound data a:x=db.1").await;
    for (subpath, target, expected) in [
        ("", "/d", ""),
        ("a", "/elsewhere", ""),
        ("aa", "/d/a", "abandoned-data"),
        ("a/b", "/d/a/b", "abandoned-data"),
    ] {
        let found = safety::risks(&cluster.view(), &mounting(subpath, target), &RiskFacts::default());

        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected, "{subpath}");
    }
}

#[test]
fn limit_per_node_does_not_separate_bound_replicas() {
    let limited = spec("db x2 volume=data image=redis max=1");
    for (copies, expected) in [("a:x=db.1+db.2", "two-writers"), ("a:x=db.1 b:y=db.2", ""), ("a:x=db.1", "")]
    {
        let view =
            testkit::notation::parse(&format!("node a | node b | bound data {copies} | db x2 volume=data"));

        let found = safety::risks(&view, &limited, &RiskFacts::default());

        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected, "{copies}");
    }
}

#[tokio::test]
async fn host_path_instead_of_uploaded_files_gets_a_note() {
    let mut bound = spec("db bind=/c stack=shop");
    bound.task.container.mounts[0].target = "/c".into();
    bound.task.container.mounts[0].read_only = true;
    let digest = format!("sha256:{}", "a".repeat(64)).parse().unwrap();
    let mut uploaded = bound.clone();
    let mount = &mut uploaded.task.container.mounts[0];
    mount.kind = model::MountKind::Image { subpath: model::ProjectArchive::CONTENT.into() };
    mount.source = model::ProjectArchive::new("shop", digest).reference().to_string();
    let cluster = Cluster::new().await;
    cluster.control.create_service(uploaded.clone()).await.unwrap();

    for (next, expected) in [(bound, "missing-directory"), (uploaded, "")] {
        let found = safety::notes(&cluster.view(), &next, &RiskFacts::default());
        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected);
    }
}

pub fn store_spec(view: &mut store::View, spec: ServiceSpec) {
    let mut service = testkit::notation::service(&spec.name);
    service.spec = spec;
    view.apply_unchecked(&Change::Put(service.into()));
}

#[test]
fn only_an_empty_volume_can_move_to_the_parent_of_its_target() {
    for (content, count) in [("empty", 0), ("volume", 1)] {
        let [current, next] = ["/var/lib/postgresql/data", "/var/lib/postgresql"].map(|target| {
            let mut spec = spec("db volume=data image=postgres:18");
            spec.task.container.mounts[0].target = target.into();
            spec
        });
        let mut view = two_nodes(&format!("node c {content}=data:x | bound data c:x=db.1"));
        store_spec(&mut view, current);

        assert_eq!(safety::risks(&view, &next, &RiskFacts::default()).len(), count, "{content}");
    }
}

#[test]
fn postgres_18_must_not_start_beside_the_database_of_an_earlier_version() {
    let server = |tag: &str| {
        let mut spec = spec(&format!("db volume=data image=postgres:{tag}"));
        spec.task.container.mounts[0].target = "/var/lib/postgresql/data".into();
        spec
    };
    let mut with_pgdata = server("18");
    with_pgdata.task.container.env.push("PGDATA=/var/lib/postgresql/data".into());
    let (mut view, facts) = (two_nodes(""), RiskFacts::default());
    assert!(
        safety::risk_warnings(&view, &server("18"), &facts)[0].ends_with("mount it at /var/lib/postgresql")
    );
    store_spec(&mut view, server("17"));

    for (next, count) in [(server("18.1-alpine"), 1), (server("17.6"), 0), (with_pgdata, 0)] {
        assert_eq!(safety::risks(&view, &next, &facts).len(), count, "{next:?}");
    }
    let path = "/var/lib/postgresql/data";
    let anonymous =
        two_nodes(&format!("db image=postgres:17 : 1→a running anonymous={path} exclusive={path}"));
    assert_eq!(new_risks(&anonymous, "db image=postgres:18"), "abandoned-data");
}

#[test]
fn written_path_is_abandoned_unless_it_has_no_data_or_stays_in_use() {
    for (state, mounts, is_abandoned) in [
        ("node c volume=data", "", true),
        ("node c", "", false),
        ("node c empty=data:x | bound data c:x=app.1", "image-mount=files", false),
        ("node c volume=data:x | bound data c:x=app.1", "image-mount=files", true),
        ("node c volume=data | web volume=data", "", false),
        ("node c volume=data | web volume=data", "bind=/new", true),
        ("node c volume=data | web volume-ro=data", "", true),
    ] {
        let mut view = two_nodes(state);
        store_spec(&mut view, with_project_volumes("app stack=s volume=data"));

        let expected = if is_abandoned { "abandoned-data" } else { "" };
        assert_eq!(new_risks(&view, &format!("app stack=s {mounts}")), expected, "{state}: {mounts}");
    }
}

fn with_bound_database(name: &str, state: &str) -> store::View {
    let mut view = two_nodes(&format!("bound {name} a:x=db.1 | {state}"));
    let mut binding = model::VolumeBinding::clone(view.volume_binding(name).unwrap());
    let hostname_id = model::TaskId::from_bits(1);
    binding.databases.push(model::BoundDatabase {
        slot: 1,
        location: name.into(),
        target: "/data".into(),
        hostname_id,
        is_nested: false,
    });
    view.apply_unchecked(&Change::Put(binding.into()));
    view
}

#[test]
fn binding_knows_its_database_while_no_task_runs() {
    for (name, words, expected) in [
        ("data", "db x2 volume=data", "two-writers"),
        ("db.1.anonymous", "db x2", "anonymous-volume"),
        ("db.1.anonymous", "db volume=data", "abandoned-data"),
    ] {
        let view = with_bound_database(name, "");

        assert_eq!(new_risks(&view, words), expected, "{words}");
    }
}

#[test]
fn service_with_its_own_command_is_the_sidecar_whatever_its_restart_policy_is() {
    let mut view = two_nodes("db volume=data image=redis");
    let mut helper = spec("backup volume=data image=redis restart=none");
    helper.task.container.args = vec!["backup-loop".into()];
    assert_eq!(safety::risks(&view, &helper, &RiskFacts::default()).len(), 1);

    store_spec(&mut view, helper.clone());
    assert!(safety::is_second_writer(&view, &helper));
    assert!(!safety::is_second_writer(&view, &spec("db volume=data image=redis")));
}

#[test]
fn constraint_must_allow_the_node_of_a_bound_volume() {
    let view = two_nodes("bound data a:x=db.1 | db volume=data");

    assert_eq!(new_risks(&view, "db volume=data where=node.hostname==b"), "abandoned-data");
    assert_eq!(new_risks(&view, "new volume=data where=node.hostname==b"), "split-directory");
}

#[test]
fn database_at_a_host_path_has_one_server_on_each_node() {
    let view = with_bound_database("/d", "db bind=/d : 1→a running exclusive=/d");

    assert_eq!(new_risks(&view, "db x2 bind=/d"), "two-writers");
    assert_eq!(new_risks(&view, "db bind=/d where=node.hostname==b"), "abandoned-data");
    assert_eq!(new_risks(&view, "db x2 bind=/d max=1"), "");
    assert_eq!(new_risks(&view, "db bind=/other"), "abandoned-data");
    assert_eq!(new_risks(&view, "db bind=/d drover.volumes=per-node"), "abandoned-data");
    assert!(view.is_bound_to_directory(&spec("dump job bind=/d"), "/d"));
    assert_eq!(new_risks(&view, "member bind=/d where=node.hostname==b"), "");
}

#[test]
fn volumes_with_one_device_are_one_directory() {
    let server = |name: &str, device| {
        let mut spec = with_mount_option(&format!("{name} volume=data image=redis"), "device", device);
        name.clone_into(&mut spec.task.container.mounts[0].source);
        spec
    };
    let mut view = two_nodes("");
    store_spec(&mut view, server("first", "/srv/db"));

    for (device, expected) in [("/srv/db/", 1), ("/srv/other", 0)] {
        assert_eq!(safety::risks(&view, &server("second", device), &RiskFacts::default()).len(), expected);
    }
}

#[test]
fn renamed_database_must_not_start_empty() {
    let (named, anonymous) = ("volume=data", "");
    for (former, next, source, deployed, is_refused) in [
        (anonymous, "postgres", "", "", true),
        (anonymous, "postgres", "", "db", false),
        (anonymous, "postgres image=other", "", "", false),
        (named, "postgres volume=data", "data", "", false),
        (named, "postgres volume=data", "renamed", "", true),
        (named, "postgres volume=data", "renamed", "db", false),
        (named, "uploads volume=data image=other", "renamed", "", false),
    ] {
        let volume = if former == named { "data" } else { "db.1.anonymous" };
        let state = format!("node a volume={volume}:x | db stack=s {former} : 1→a running exclusive=/data");
        let running = with_bound_database(volume, &state);
        let deployment =
            engine_json::DeploymentFacts { services: vec![deployed.to_owned()], ..Default::default() };
        let facts = RiskFacts { deployment: Some(deployment.into()), ..RiskFacts::default() };
        let next = with_source(&format!("{next} stack=s"), source);

        for view in [without_service(&running, "db"), running] {
            assert_eq!(abandons_data(&view, &next, &facts), is_refused, "{former} {source} {deployed}");
        }
    }
}

#[test]
fn any_client_is_refused_a_new_volume_for_a_removed_database_until_the_former_one_is_gone() {
    for (node, words, source, is_refused) in [
        ("volume=data:x", "db volume=data stack=s", "renamed", true),
        ("volume=data:x", "postgres volume=data stack=s", "renamed", true),
        ("volume=data:x", "db volume=data stack=s", "data", false),
        ("volume=data:x", "db volume=data stack=other", "renamed", false),
        ("volume=data:x volume=restored:y", "db volume=data stack=s", "restored", false),
        ("", "db volume=data stack=s", "renamed", false),
    ] {
        let running = with_bound_database("data", &format!("node a {node} | db stack=s volume=data"));
        let view = without_service(&running, "db");

        let found = abandons_data(&view, &with_source(words, source), &RiskFacts::default());

        assert_eq!(found, is_refused, "{node} {words} {source}");
    }
}

fn with_source(words: &str, source: &str) -> ServiceSpec {
    let mut spec = spec(words);
    spec.task.container.mounts.iter_mut().for_each(|mount| source.clone_into(&mut mount.source));
    spec
}

fn without_service(view: &store::View, name: &str) -> store::View {
    let service = view.service_by_name(name).unwrap();
    let mut changes = vec![Change::Delete(service.id.into(), service.meta.version)];
    changes.extend(safety::record_paths(view, &changes));
    let mut after = view.clone();
    changes.iter().for_each(|change| after.apply_unchecked(change));
    after
}

fn abandons_data(view: &store::View, spec: &ServiceSpec, facts: &RiskFacts) -> bool {
    safety::risks(view, spec, facts).iter().any(|it| it.finding.risk == Risk::AbandonedData)
}

#[test]
fn separate_copies_are_a_risk_except_for_a_database() {
    let split = "bound data a:x=web.1 b:y=web.2";
    for (state, words, expected) in [
        ("", "web x2 volume=data max=1", "separate-copies"),
        ("", "web x2 volume=data", ""),
        ("", "web x2 volume=data max=1 per-node", ""),
        ("", "web x2 volume-ro=data max=1", ""),
        ("", "db x2 volume=data max=1 image=redis", ""),
        (split, "web x2 volume=data", "separate-copies"),
    ] {
        assert_eq!(new_risks(&two_nodes(state), words), expected, "{state} {words}");
    }

    let upgraded = two_nodes(&format!("{split} | web x2 volume=data"));
    let present = safety::risks(&upgraded, &spec("web x2 volume=data"), &RiskFacts::default());
    assert_eq!(Risk::join(present.iter().map(|it| &it.finding.risk)), "separate-copies");
    assert_eq!(new_risks(&upgraded, "web x3 volume=data image=next"), "");
}

pub fn with_mount_option(words: &str, name: &str, value: &str) -> ServiceSpec {
    let mut spec = spec(words);
    if let model::MountKind::Volume(options) = &mut spec.task.container.mounts[0].kind {
        options.driver = Some(("local".to_owned(), [(name.to_owned(), value.to_owned())].into()));
    }
    spec
}
