//! What the operations on services refuse and report about volumes.

use control::{Error, ErrorKind};
use model::{Labels, MountKind, ServiceSpec, SpecVersion, VolumeId, VolumeOptions};
use safety::{RiskFacts, risk_warnings, volume_copies};
use store::{Change, View};
use testkit::notation;

use crate::support::{Cluster, spec};

/// Returns a spec whose volumes have mount options.
fn with_device(words: &str, device: &str) -> ServiceSpec {
    let mut spec = spec(words);
    let options = [("type", "none"), ("o", "bind"), ("device", device)];
    let options: Labels = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    for mount in &mut spec.task.container.mounts {
        let driver = Some(("local".to_owned(), options.clone()));
        mount.kind = MountKind::Volume(VolumeOptions { driver, ..VolumeOptions::default() });
    }
    spec
}

pub(crate) async fn update(cluster: &Cluster, spec: ServiceSpec) -> Result<(), Error> {
    let service = cluster.service(&spec.name);
    cluster.control.update_service(service.id, service.meta.version, spec).await
}

#[tokio::test]
async fn fencing_timeout_is_between_5_seconds_and_24_hours() {
    let cluster = Cluster::new().await;

    for (timeout, is_valid) in [("4s", false), ("5s", true), ("24h", true), ("86401s", false)] {
        let mut spec = spec(&format!("db{timeout}"));
        spec.labels.insert(label::FENCING_TIMEOUT.name.to_owned(), timeout.to_owned());

        let error = cluster.control.create_service(spec).await.err().map(|error| error.to_string());

        assert_eq!(error.is_none(), is_valid, "{timeout}: {error:?}");
        assert!(error.iter().all(|error| error.contains("use 5s to 24h")), "{error:?}");
    }
}

#[tokio::test]
async fn another_fencing_timeout_replaces_the_tasks() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db")).await.unwrap();

    for (timeout, version) in [(Some("60s"), 2), (Some("1m"), 2), (Some("30s"), 3), (None, 4)] {
        let mut next = spec("db");
        if let Some(timeout) = timeout {
            next.labels.insert(label::FENCING_TIMEOUT.name.to_owned(), timeout.to_owned());
        }
        let expected = next.labels.extensions().task.fencing_timeout;
        update(&cluster, next).await.unwrap();

        let (service, view) = (cluster.service("db"), cluster.view());
        assert_eq!(service.spec_version, SpecVersion(version), "{timeout:?}");
        assert_eq!(
            view.template(service.template_id()).unwrap().service_labels.extensions().fencing_timeout,
            expected
        );
    }
}

#[tokio::test]
async fn service_does_not_return_with_mount_options_for_its_bound_volume() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node a volume=data:x volume=old | bound data a:x=db.1").await;

    let refused = cluster.control.create_service(with_device("db volume=data", "/share")).await.unwrap_err();

    assert!(refused.message.contains("have their data in volume data on node a"), "{refused}");
    cluster.control.create_service(with_device("db volume=old", "/share")).await.unwrap();
}

#[tokio::test]
async fn mount_options_are_changed_but_not_removed() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(with_device("db volume=data", "/old")).await.unwrap();

    update(&cluster, with_device("db volume=data", "/new")).await.unwrap();
    let error = update(&cluster, spec("db volume=data")).await.unwrap_err();
    update(&cluster, spec("db volume=other")).await.unwrap();

    assert_eq!(error.kind, ErrorKind::FailedPrecondition);
    assert_eq!(
        error.message,
        "the mount options of volume data cannot be removed, since nodes that have it would keep them: use another \
         volume name"
    );
}

#[tokio::test]
async fn mount_options_are_not_added_to_a_volume_with_files() {
    let cluster = Cluster::new().await;
    cluster.propose_notation("node a volume=data volume=log-a volume=part-12").await;

    for (name, source, copy) in [
        ("fixed", "data", "data"),
        ("slots", "part-{{.Task.Slot}}", "part-12"),
        ("nodes", "log-{{.Node.Hostname}}", "log-a"),
    ] {
        let words = format!("{name} volume={source}");
        cluster.control.create_service(spec(&words)).await.unwrap();

        let error = update(&cluster, with_device(&words, "/share")).await.unwrap_err();

        let end = format!("would hide the files of volume {copy} on node a: use another volume name");
        assert!(error.message.ends_with(&end), "{error}");
    }
}

#[tokio::test]
async fn rollback_does_not_remove_mount_options() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(spec("db volume=data")).await.unwrap();
    update(&cluster, with_device("db volume=data", "/share")).await.unwrap();

    let error = cluster.control.rollback_service(id, cluster.service("db").meta.version).await.unwrap_err();

    let start =
        "service db cannot go back to its previous spec: the mount options of volume data cannot be removed";
    assert!(error.message.starts_with(start), "{error}");
}

#[track_caller]
fn check_warning(view: &View, spec: &ServiceSpec, expected: Option<&str>) {
    match (risk_warnings(view, spec, &RiskFacts::default()).as_slice(), expected) {
        ([], None) => {}
        ([warning], Some(text)) if warning.contains(text) => {}
        (warnings, _) => panic!("expected {expected:?}, got {warnings:?} for {spec:?}"),
    }
}

#[test]
fn start_first_with_a_database_gets_a_note_once() {
    let warning = Some("volume data: updates stop the old task first");
    let words = "db image=redis volume=data order=start-first";
    let (new, existing) = (notation::parse("node a"), notation::parse(words));
    let (mut read_only, mut rollback) = (spec(words), spec(words));
    read_only.task.container.mounts[0].read_only = true;
    rollback.rollback = rollback.update.take();

    check_warning(&new, &spec(words), warning);
    check_warning(&new, &rollback, warning);
    check_warning(&notation::parse("db volume=data"), &spec(words), warning);
    check_warning(&existing, &spec(&format!("{words} image=other")), None);
    check_warning(&existing, &spec(&format!("{words} x0")), None);
    check_warning(&new, &read_only, None);
    check_warning(&new, &spec("db volume=data"), None);
    check_warning(&new, &spec("db volume=data-{{.Task.ID}} order=start-first"), None);
}

#[test]
fn replicas_that_share_a_volume_get_a_note_once() {
    let warning = Some("several tasks share volume data");
    for (cluster, words, expected) in [
        ("node a | node b", "web x2 volume=data", warning),
        ("node a | node b | web x0 volume=data", "web x2 volume=data", warning),
        ("node a | node b | node c | web x2 volume=data", "web x3 volume=data", None),
        ("node a volume=data | node b", "web x2 volume=data", warning),
        ("node a", "web x2 volume=data", warning),
        ("node a | node b", "web x1 volume=data", None),
        ("node a | node b", "web x2 volume=data per-node", None),
        ("node a", "web x2 project=1", None),
        ("node a | node b", "web x2 volume=data-{{.Task.Slot}}", None),
        ("node a | node b", "web global volume=data", None),
    ] {
        check_warning(&notation::parse(cluster), &spec(words), expected);
    }
}

#[test]
fn replicas_that_will_share_a_database_get_a_warning() {
    let warning = Some("several replicas write to the database in volume data");
    let (one, two) = ("bound data a:x=db.1", "bound data a:x=db.1 b:y=db.2");
    for (cluster, words, expected) in [
        (format!("{one} | db x1 volume=data"), "db x2 volume=data", warning),
        (format!("{one} | db x1 volume=data max=1"), "db x2 volume=data max=1", None),
        (format!("{one} | db x0 volume=data"), "db x1 volume=data", None),
        (format!("{two} | db x1 volume=data"), "db x2 volume=data", None),
        (format!("{two} | db x2 volume=data"), "db x3 volume=data", None),
        (format!("{two} | db x2 volume=data"), "db x4 volume=data", warning),
        ("db x3".to_owned(), "db x3 volume=data", warning),
    ] {
        check_warning(
            &notation::parse(&format!("node a | node b | node c | {cluster}")),
            &spec(&format!("{words} image=redis")),
            expected,
        );
    }
}

#[test]
fn update_that_separates_a_replica_from_its_data_gets_a_warning() {
    let view = notation::parse("node a volume=data:x | node b | bound data a:x=db.1 | db volume=data");
    let mut renamed = spec("db volume=data");
    renamed.task.container.mounts[0].source = "data-{{.Task.Slot}}".into();

    check_warning(&view, &renamed, Some("the data of volume data on node a is left behind"));
    check_warning(&view, &spec("db"), Some("the data of volume data on node a is left behind"));
    let mut moved = spec("db volume=data");
    moved.task.container.mounts[0].target = "/elsewhere".into();
    check_warning(&view, &moved, Some("service db: the data of volume data is no longer at /"));
    let database = notation::parse("node a volume=data:x | bound data a:x=db.1 | db volume=data image=redis");
    check_warning(&database, &moved, Some("risk abandoned-data: the data of volume data is no longer at /"));
    check_warning(&view, &spec("db volume=data where=node.hostname==b"), Some("volume data stays on node a"));
    check_warning(&view, &spec("db volume=data where=node.hostname==a"), None);
}

#[test]
fn database_on_a_network_file_system_needs_fencing() {
    let on_nfs = |words: &str| {
        let mut spec = spec(words);
        let driver = Some(("local".to_owned(), [("type".to_owned(), "nfs".to_owned())].into()));
        spec.task.container.mounts[0].kind =
            MountKind::Volume(VolumeOptions { driver, ..Default::default() });
        spec
    };
    let (view, mut fenced) = (notation::parse("node a | node b"), on_nfs("db image=redis volume=data"));
    fenced.labels.insert(label::FENCING_TIMEOUT.name.into(), "30s".into());

    check_warning(&view, &on_nfs("db image=redis volume=data"), Some("if its node is cut off"));
    check_warning(&view, &on_nfs("web volume=data"), None);
    check_warning(&view, &fenced, None);
}

#[test]
fn missing_external_volume_gets_a_warning() {
    let external = spec("db volume=data stack=shop");

    check_warning(&notation::parse("node a"), &external, Some("no node has volume data, which is external"));
    check_warning(&notation::parse("node a empty=data"), &external, None);
}

#[test]
fn per_node_names_the_data_that_replicas_may_leave_behind() {
    let words = "db volume=data-{{.Task.Slot}}";
    let view = |words: &str| {
        notation::parse(&format!("node a | node b | bound data-1 b:x=db.1 | bound former a:y=db.1 | {words}"))
    };
    let per_node = format!("{words} per-node");

    check_warning(&view(words), &spec(&per_node), Some("leave behind the data of volume data-1 on node b"));
    check_warning(&view(&per_node), &spec(&per_node), None);
    check_warning(&view(words), &spec(words), None);
}

#[test]
fn options_that_would_not_take_effect_get_a_warning() {
    let view = notation::parse("node a volume=files mounted=share");

    check_warning(&view, &spec("db volume=share"), Some("volume share on node a keeps other"));
    check_warning(&view, &with_device("db volume=files", "/new"), Some("volume files on node a keeps other"));
    check_warning(&view, &with_device("db volume=share", "/new"), None);
}

#[test]
fn each_copy_is_listed_with_its_status_and_replicas() {
    let mut view = notation::parse(
        "node a volume=data:new empty=replaced:other volume=log mounted=share | node b down volume=data:x
         bound data b:x=db.1 | bound replaced a:y=db.1 | bound new a=db.1
         log global volume=log : 0→a running | web x2 volume=share : 1→a running, 2→a shutdown",
    );
    let mut moved = (**view.volume_binding("data").unwrap()).clone();
    moved.obsolete.insert(view.node_ids().next().unwrap(), VolumeId::from_bits(notation::id_bits("new")));
    view.apply_unchecked(&Change::Put(moved.into()));

    let copies = volume_copies(&view);

    let rows = copies.iter().map(|copy| {
        let replicas: Vec<String> = copy.replicas.iter().map(ToString::to_string).collect();
        format!("{} {}: {} [{}]", copy.name, copy.node.name(), copy.status.as_str(), replicas.join(" "))
    });
    assert_eq!(
        rows.collect::<Vec<_>>(),
        [
            "data a: unfinished move []",
            "data b: bound [db.1]",
            "log a: unbound [log]",
            "new a: pending [db.1]",
            "replaced a: empty []",
            "replaced a: lost [db.1]",
            "share a: mount options [web.1]",
        ]
    );
}
