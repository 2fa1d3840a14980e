//! Acceptance, refusal and records of risks.

use control::RiskFacts;
use model::{Risk, ServiceSpec, SpecVersion};
use store::Change;

use crate::service_volumes::update;
use crate::support::{Cluster, spec};

fn open(cluster: &Cluster) -> Vec<Risk> {
    let found = control::risks(&cluster.view(), &cluster.service("db").spec, &RiskFacts::default());
    found.into_iter().map(|open| open.finding.risk).collect()
}

fn accepting(mut spec: ServiceSpec, risk: Risk) -> ServiceSpec {
    spec.labels.edit(|labels| risk.accept_in(labels));
    spec
}

#[tokio::test]
async fn risk_of_a_change_stays_until_it_is_accepted_or_edited() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db volume=typo stack=shop")).await.unwrap();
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
    cluster.control.create_service(job.clone()).await.unwrap();

    update(&cluster, accepting(job.clone(), Risk::MissingVolume)).await.unwrap();
    assert_eq!(cluster.service("db").spec_version, SpecVersion(1));

    update(&cluster, job).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[tokio::test]
async fn cluster_refuses_only_new_risks_that_are_not_accepted() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db volume=data order=start-first")).await.unwrap();
    let mut settings = model::Cluster::clone(cluster.view().cluster().unwrap());
    settings.spec.labels.insert(label::REFUSE_RISKS.name.into(), "true".into());
    cluster.put(vec![Change::Put(settings.into())]).await;
    let new = spec("cache volume=cache order=start-first");

    let refused = cluster.control.create_service(new.clone()).await.unwrap_err();

    assert!(refused.message.contains("risk two-writers"), "{refused}");
    cluster.control.create_service(accepting(new, Risk::TwoWriters)).await.unwrap();
    update(&cluster, spec("db volume=data order=start-first image=fixed")).await.unwrap();
}

#[tokio::test]
async fn risk_of_a_client_stays_until_its_settings_change() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db")).await.unwrap();
    let found = [model::RiskFinding::new(Risk::ChangedEnvironment, "A changes", "restore it")];
    let mut next = spec("db image=other");

    cluster.control.report_risks("db", &found, &[]).await.unwrap();
    update(&cluster, next.clone()).await.unwrap();
    assert_eq!(open(&cluster), [Risk::ChangedEnvironment]);

    next.task.container.env.push("A=1".into());
    update(&cluster, next).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[test]
fn data_that_replicas_may_not_get_is_a_risk() {
    let slot = "bound db.1.anonymous a:x=db.1 | db drover.anonymous_volumes=slot";
    for (state, words, expected) in [
        ("bound /d a:?=db.1 | db DIR", "db DIR", ""),
        ("db DIR", "db x2 DIR", "two-writers,split-directory"),
        ("bound /d a:?=db.1 b:?=app.1 | db DIR | app DIR", "db DIR", "split-directory"),
        ("bound /d a:?=db.1 | db DIR", "db bind=/d", "abandoned-data"),
        ("bound data a:x=db.1 | db volume=data", "db bind=/d", "abandoned-data"),
        (
            "node c volume=data | bound data a:x=db.1 | db volume=data | g global volume=data",
            "db volume=data",
            "two-writers",
        ),
        ("bound /d a:?=app.1 | app DIR", "db DIR where=node.hostname==b", "split-directory"),
        ("bound data a:x=app.1", "db volume=data where=node.hostname==b", "split-directory"),
        ("bound data a:x=app.1 | bound log b:y=web.1", "db volume=data volume=log", "split-directory"),
        ("bound data a:x=app.1 | bound log a:y=web.1", "db volume=data volume=log", ""),
        (slot, "db", "abandoned-data"),
        ("node c volume=data | bound data a:x=db.1 | db volume=data", "db volume=data", "older-copy"),
    ] {
        let expand = |text: &str| text.replace("DIR", "bind=/d drover.host_directories=/d");
        let view = testkit::notation::parse(&format!("node a | node b | {}", expand(state)));

        let found = control::risks(&view, &spec(&expand(words)), &RiskFacts::default());

        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected, "{state}: {words}");
    }
}

#[test]
fn anonymous_volume_is_new_only_if_the_former_image_lacks_it() {
    let facts = RiskFacts {
        anonymous_data: vec!["/a".into(), "/b".into()],
        added_by_image: vec!["/b".into()],
        ..RiskFacts::default()
    };

    let found = control::risks(&testkit::notation::parse("db"), &spec("db image=other"), &facts);

    assert_eq!(found.iter().map(|open| open.is_new).collect::<Vec<_>>(), [false, true]);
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

    update(&cluster, spec("db volume=typo stack=shop")).await.unwrap();
    assert_eq!(open(&cluster), [Risk::MissingVolume]);

    let version = cluster.service("db").spec_version;
    update(&cluster, flagged("db volume=typo stack=shop")).await.unwrap();
    assert!(open(&cluster).is_empty());
    assert_eq!(cluster.service("db").spec_version, version);
}

/// Returns a spec whose volumes are filled from the project archive `archive`.
fn with_project_volumes(words: &str) -> ServiceSpec {
    let mut spec = spec(words);
    for mount in &mut spec.task.container.mounts {
        if let model::MountKind::Volume(options) = &mut mount.kind {
            options.labels.insert(label::PROJECT_SOURCE.name.into(), "archive".into());
        }
    }
    spec
}

#[test]
fn risks_of_project_volumes_have_remedies_that_apply() {
    for (state, words, expected, remedy) in [
        ("node a", "db global volume=data", "", ""),
        ("node a | node b", "db global volume=data", "separate-copies", "network file system"),
        ("node a | node b", "db global volume-ro=data", "separate-copies", "network file system"),
        ("node a | node b", "db x2 volume=data", "separate-copies", "relative path"),
        ("node a | node b | db x2", "db x2 volume-ro=data", "split-directory", "network file system"),
        ("node a", "db x2 volume=data", "two-writers", "relative path"),
        ("node a | bound data a:x=db.1 | db volume=data", "db", "abandoned-data", "mounts and constraints"),
    ] {
        let view = testkit::notation::parse(state);

        let found = control::risks(&view, &with_project_volumes(words), &RiskFacts::default());

        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected, "{state}: {words}");
        assert!(found.iter().all(|open| open.finding.remedy.ends_with(remedy)), "{found:?}");
    }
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
    let finding = |bytes: usize| model::RiskFinding::new(Risk::ChangedEnvironment, "a".repeat(bytes), "");
    let many: Vec<_> = (2000..=2048).map(finding).collect();

    cluster.control.report_risks("db", &[finding(2049)], &[]).await.unwrap_err();
    cluster.control.report_risks("db", &many, &[]).await.unwrap();

    assert_eq!(cluster.service("db").recorded_risks.len(), 32);
}

#[tokio::test]
async fn host_directory_blocks_node_removal_only_if_the_cluster_refuses_risks() {
    for refuses in [false, true] {
        let cluster = Cluster::new().await;
        cluster
            .propose_notation("node a down | bound /d a:?=db.1 | db bind=/d drover.host_directories=/d")
            .await;
        let mut settings = model::Cluster::clone(cluster.view().cluster().unwrap());
        settings.spec.labels.insert(label::REFUSE_RISKS.name.into(), refuses.to_string());
        cluster.put(vec![Change::Put(settings.into())]).await;

        let removed = cluster.control.remove_node("a", false).await;

        assert_eq!(removed.ok().map(|warnings| warnings.len()), (!refuses).then_some(1));
    }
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
    for (subpath, target, expected) in
        [("", "/d", ""), ("aa", "/d/a", "abandoned-data"), ("a/b", "/d/a/b", "abandoned-data")]
    {
        let found = control::risks(&cluster.view(), &mounting(subpath, target), &RiskFacts::default());

        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected, "{subpath}");
    }
}

#[test]
fn limit_per_node_does_not_separate_bound_replicas() {
    let limited = spec("db x2 volume=data max=1");
    for (copies, expected) in [("a:x=db.1+db.2", "two-writers"), ("a:x=db.1 b:y=db.2", ""), ("a:x=db.1", "")]
    {
        let view =
            testkit::notation::parse(&format!("node a | node b | bound data {copies} | db x2 volume=data"));

        let found = control::risks(&view, &limited, &RiskFacts::default());

        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected, "{copies}");
    }
}

#[tokio::test]
async fn host_path_instead_of_uploaded_files_is_a_risk_until_they_return() {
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

    update(&cluster, bound.clone()).await.unwrap();

    for (next, expected) in [(bound, "missing-directory"), (uploaded, "")] {
        let found = control::risks(&cluster.view(), &next, &RiskFacts::default());
        assert_eq!(Risk::join(found.iter().map(|open| &open.finding.risk)), expected);
    }
}

#[test]
fn mount_that_lacks_the_files_of_drover_is_a_risk() {
    for (mounts, with_host, with_drover) in [
        ("bind=/var/lib/docker", true, false),
        ("bind=/var/lib/docker/volumes/db/_data", true, false),
        ("bind=/var/lib/docker/containers where=node.hostname==b", false, false),
        ("bind=/var/lib/docker/app", false, false),
        ("bind=/var/lib", true, true),
        ("bind=/", true, true),
        ("bind=/ bind=/var/lib/docker/containers", true, true),
        ("bind=/ bind=/var/lib/docker/volumes/db", true, true),
        ("bind=/ bind=/var/lib/docker/volumes/", true, false),
        ("bind=/ bind=/var/lib/docker", true, false),
    ] {
        let found = ["node a", "node a plugin=DockerPaths:drover"].map(|node| {
            let (view, spec) = (testkit::notation::parse(node), spec(&format!("agent {mounts}")));
            control::risks(&view, &spec, &RiskFacts::default())
                .iter()
                .any(|it| it.finding.risk == Risk::DockerPaths)
        });

        assert_eq!(found, [with_host, with_drover], "{mounts}");
    }
}

#[tokio::test]
async fn docker_paths_is_advised_only_if_no_service_loses_files() {
    let (logs, data) = ("bind=/var/lib/docker/containers", "bind=/var/lib/docker/volumes/old/_data");
    let (both, elsewhere) = (format!("{logs} {data}"), format!("{data} where=node.hostname==elsewhere"));
    for (own, other, expected) in [
        (logs, logs, "daemon.json"),
        (logs, elsewhere.as_str(), "daemon.json"),
        (logs, data, "the files of db"),
        (both.as_str(), logs, "the files of agent"),
        (data, logs, "after copying"),
        ("bind=/var", logs, "at //var/lib/docker"),
    ] {
        let cluster = Cluster::new().await;
        cluster.propose_notation("node a").await;
        cluster.control.create_service(spec(&format!("db {other}"))).await.unwrap();

        let found = control::risks(&cluster.view(), &spec(&format!("agent {own}")), &RiskFacts::default());

        let remedies: String = found.iter().map(|it| it.finding.remedy.as_str()).collect();
        assert!(remedies.contains(expected), "{remedies}");
        assert_eq!(remedies.contains("daemon.json"), expected == "daemon.json", "{remedies}");
    }
}
