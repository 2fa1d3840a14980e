//! Mounts of the project, with a client and nodes that answer the queries of a plan.

use engine_json::{
    DeliveryPlan, FileAction, FileChange, LocalPath, NodePaths, PackedSource, PathKind, PathStatus,
    ProjectMount,
};
use image_reference::{Digest, ProjectArchive};

use super::*;

/// The directory `site` in the checkout `dir`, which the service `web` mounts.
fn site(dir: &str, is_read_only: bool, upload: Option<bool>) -> StackRequest {
    let path = format!("{dir}/site");
    let bind = json!({"Type": "bind", "Source": path, "Target": "/site", "ReadOnly": is_read_only});
    let mut request = request(&[("web", container(&json!({"Mounts": [bind]})))]);
    request.project.dir = dir.into();
    request
        .project
        .paths
        .insert(path.clone().into(), LocalPath { kind: PathKind::Directory, ..LocalPath::default() });
    request.project.mounts.push(ProjectMount {
        service: "shop_web".into(),
        source: path.into(),
        target: "/site".into(),
        is_read_only,
        is_relative: true,
        upload,
        ..ProjectMount::default()
    });
    request
}

async fn plan_with(
    manager: &TestManager,
    request: StackRequest,
    nodes: &[&str],
    different: &[&str],
) -> Result<Plan, String> {
    let change = |path: &&str| FileChange { path: (*path).to_owned(), action: FileAction::Conflict };
    let comparison =
        DeliveryPlan { changes: different.iter().map(change).collect(), ..DeliveryPlan::default() };
    plan_version(manager, request, nodes, "1", &comparison).await
}

/// Plans a version of the client's files, with nodes that have files at `/srv/site`. Of their extra files, Git ignores `key`.
async fn plan_version(
    manager: &TestManager,
    mut request: StackRequest,
    nodes: &[&str],
    version: &str,
    comparison: &DeliveryPlan,
) -> Result<Plan, String> {
    let status = PathStatus {
        kind: PathKind::Directory,
        has_content: true,
        has_data: !comparison.changes.is_empty(),
        ..PathStatus::default()
    };
    let node = |name: &&str| NodePaths {
        node: (*name).to_owned(),
        node_id: manager.node.to_string(),
        available: true,
        paths: [("/srv/site".into(), status.clone())].into(),
    };
    let host_paths = Some(vec![nodes.iter().map(node).collect()]);
    let mut observed = Observations { seed: next_id(), host_paths, ..Observations::default() };
    let files = [("page", "tracked"), ("log", "ignored")].map(|(path, status)| {
        from_value(json!({"Path": path, "Kind": "file", "Digest": version, "Size": 0, "GitStatus": status}))
            .unwrap()
    });
    loop {
        let queries = match outcome(manager, &request, &observed).await {
            Outcome::Incomplete(queries) => queries,
            Outcome::Refused(output) => return Err(output.refusals.join("\n")),
            Outcome::Planned(plan) => return Ok(*plan),
        };
        for query in queries.client.sources {
            let archive = ProjectArchive::new("shop", Digest::of(b"site")).to_string();
            let packed = json!({"Query": query, "Kind": "directory", "Archive": archive, "Databases": []});
            request.project.sources.push(from_value::<PackedSource>(packed).unwrap());
        }
        request.project.files.extend(queries.client.files.into_iter().map(|name| (name, files.to_vec())));
        for (source, mut names) in queries.client.extra_files {
            names.remove("key");
            request.project.deleted_files.insert(source, names);
        }
        observed.host_files.extend(queries.nodes.host_files.into_keys().map(|key| (key, comparison.clone())));
        assert!(queries.nodes.archives.is_empty() && queries.nodes.deliveries.values().all(Vec::is_empty));
        let plans = vec![comparison.clone(); nodes.len()];
        observed
            .deliveries
            .extend(queries.nodes.deliveries.into_keys().map(|volume| (volume, plans.clone())));
    }
}

/// Returns the nodes on which a forecast finds a volume or host directory.
fn bound_nodes(plan: &Plan, name: &str) -> Vec<model::NodeId> {
    plan.view.volume_binding(name).unwrap().copies.keys().copied().collect()
}

fn description(plan: &Plan) -> &str {
    &plan.output.steps[0].project_mounts[0].description
}

#[tokio::test]
async fn source_that_all_nodes_have_is_uploaded_without_a_warning() {
    let manager = TestManager::new().await;

    let plan = plan_with(&manager, site("/srv", true, None), &["a"], &[]).await.unwrap();

    assert_eq!(description(&plan), "uploaded read-only");
    assert_eq!(plan.output.warnings, Vec::<String>::new());
}

#[tokio::test]
async fn edit_that_cannot_reach_a_former_host_path_is_refused() {
    let manager = TestManager::new().await;
    let first = plan_with(&manager, site("/srv", true, Some(false)), &["a"], &["page"]).await.unwrap();
    commit(&manager, &first).await.unwrap();

    let unchanged = plan_with(&manager, site("/other", true, None), &["a"], &["log"]).await.unwrap();
    let edited = plan_with(&manager, site("/other", true, None), &["a"], &["page"]).await.err().unwrap();
    let shipped = plan_with(&manager, site("/other", true, Some(true)), &["a"], &["page"]).await.unwrap();

    assert_eq!(description(&unchanged), "host path /srv/site");
    assert_eq!(steps(&unchanged.output), ["keep service shop_web"]);
    assert!(edited.contains("./site/page cannot arrive") && edited.contains("x-ship: true"), "{edited}");
    assert_eq!(description(&shipped), "uploaded read-only");
}

#[tokio::test]
async fn only_an_edit_needs_a_former_host_path_to_be_equal() {
    let changed = json!({"Changes": [{"Path": "page", "Action": "conflict"}]});
    for (version, answer, expected) in [
        ("1", changed.clone(), ""),
        ("1", json!({"Error": "timeout", "ExtraFiles": ["old"]}), ""),
        ("2", json!({"ExtraFiles": ["key"]}), ""),
        ("2", changed, "./site/page cannot arrive"),
        ("2", json!({"ExtraFiles": ["key", "old"]}), "of ./site/old cannot arrive"),
        ("2", json!({"Error": "timeout"}), "cannot be compared with your files: timeout"),
    ] {
        let manager = TestManager::new().await;
        for request in [site("/srv", false, Some(false)), site("/other", false, None)] {
            commit(&manager, &plan_with(&manager, request, &["a"], &[]).await.unwrap()).await.unwrap();
        }
        let (request, answer) = (site("/other", false, None), from_value(answer).unwrap());

        let text = plan_version(&manager, request, &["a"], version, &answer).await.err().unwrap_or_default();

        assert_eq!(text.contains("x-ship: true"), !expected.is_empty(), "{answer:?}: {text}");
        assert!(text.contains(expected) && text.is_empty() == expected.is_empty(), "{text}");
    }
}

#[tokio::test]
async fn edit_in_a_former_host_path_updates_the_tasks_from_before() {
    let manager = TestManager::new().await;
    for request in [site("/srv", false, Some(false)), site("/srv", false, None)] {
        commit(&manager, &plan_with(&manager, request, &["a"], &[]).await.unwrap()).await.unwrap();
    }
    let view = testkit::notation::parse("node a | web : 1→a running");
    let mut task = model::Task::clone(&testkit::notation::live_task(&view, "web", 1));
    (task.service, task.node, task.meta) =
        (manager.service("shop_web").id, Some(manager.node), model::Meta::default());
    manager.put(vec![store::Change::Put(task.into())]).await;

    for (version, changed_at, expected) in [
        ("2", i64::MIN, "keep service shop_web"),
        ("1", i64::MAX, "keep service shop_web"),
        ("2", i64::MAX, "update service shop_web"),
    ] {
        let answer = from_value(json!({"ChangedAt": {"page": changed_at}})).unwrap();

        let plan = plan_version(&manager, site("/srv", false, None), &["a"], version, &answer).await.unwrap();

        assert_eq!(steps(&plan.output), [expected]);
    }
}

#[tokio::test]
async fn data_at_the_source_on_another_computer_is_not_left_behind() {
    let manager = TestManager::new().await;
    let request = || site("/srv", false, None);

    let checkout = plan_with(&manager, request(), &["a"], &[]).await.unwrap();
    let refusal = plan_with(&manager, request(), &["a"], &["log"]).await.err().unwrap();

    assert!(description(&checkout).ends_with("with the files of ./site"));
    assert!(
        refusal.contains("abandoned-data") && refusal.contains("`drover stack deploy shop`"),
        "{refusal}"
    );
}

#[tokio::test]
async fn volume_that_is_as_delivered_is_left_without_a_risk() {
    for (nodes, answer, is_refused) in [
        (&["a"][..], json!({"IsAsDelivered": true}), false),
        (&["a"], json!({"IsAsDelivered": false}), true),
        (&["a"], json!({"Error": "timeout"}), true),
        (&[], json!({"IsAsDelivered": true}), true),
    ] {
        let manager = TestManager::new().await;
        let first = plan_with(&manager, site("/srv", false, None), &["a"], &[]).await.unwrap();
        commit(&manager, &first).await.unwrap();
        let volume = manager.service("shop_web").spec.task.container.mounts[0].source.clone();
        let mut node = model::Node::clone(manager.view().node(manager.node).unwrap());
        let with_volume = testkit::notation::parse(&format!("node a volume={volume}"));
        node.description.clone_from(&with_volume.nodes().next().unwrap().description);
        manager.put(vec![store::Change::Put(node.into())]).await;
        let (unmounted, answer) = (request(&[("web", json!({}))]), from_value(answer).unwrap());

        let result = plan_version(&manager, unmounted, nodes, "1", &answer).await;

        match result {
            Ok(plan) => assert!(!is_refused && commit(&manager, &plan).await.is_ok(), "{answer:?}"),
            Err(text) => assert!(is_refused && text.contains("abandoned-data"), "{answer:?}: {text}"),
        }
    }
}

#[tokio::test]
async fn shipped_host_path_is_adopted_without_a_risk() {
    let manager = TestManager::new().await;
    let first = plan_with(&manager, site("/srv", false, Some(false)), &["a"], &[]).await.unwrap();
    commit(&manager, &first).await.unwrap();

    let plan = plan_with(&manager, site("/other", false, Some(true)), &["a"], &[]).await.unwrap();

    assert_eq!(Vec::from_iter(plan.output.adoptions.iter().map(|it| it.path.as_str())), ["/srv/site"]);
    assert!(description(&plan).ends_with("with a copy of /srv/site on node a"));
    assert_eq!(bound_nodes(&plan, &plan.output.adoptions[0].volume), [manager.node]);
}

#[tokio::test]
async fn written_host_path_is_bound_to_the_only_node_with_files() {
    let manager = TestManager::new().await;
    let request = || site("/srv", false, Some(false));

    let one = plan_with(&manager, request(), &["a"], &[]).await.unwrap();
    let several = plan_with(&manager, request(), &["a", "b"], &[]).await.err().unwrap();

    assert_eq!(one.bindings["/srv/site"], manager.node.to_string());
    assert_eq!(bound_nodes(&one, "/srv/site"), [manager.node]);
    assert_eq!(one.writes[0].spec.labels.get(label::HOST_DIRECTORIES.name).unwrap(), "/srv/site");
    assert!(several.contains("missing-directory") && several.contains(": a, b"), "{several}");
}

#[tokio::test]
async fn lfs_pointer_that_a_service_would_get_is_refused_until_it_is_accepted() {
    let manager = TestManager::new().await;
    for (mounted, built_image, upload, is_accepted, is_refused) in [
        ("/srv/site/logo.png", "", None, false, true),
        ("/srv/site/logo.png", "", None, true, false),
        ("/srv/site/logo.png", "", Some(false), false, false),
        ("/srv/other/logo.png", "", None, false, false),
        ("", "app:1", None, false, true),
        ("", "other:1", None, false, false),
    ] {
        let mut request = site("/srv", true, upload);
        request.project.lfs_pointers.insert(mounted.into());
        if !built_image.is_empty() {
            request.images.built.insert(built_image.into(), None);
            request.images.lfs_pointers.insert(built_image.into(), vec!["/srv/site/logo.png".into()]);
        }
        request.accept_risks.extend(is_accepted.then(|| "lfs-pointer".to_owned()));

        let refusal = plan_with(&manager, request, &["a"], &[]).await.err();

        assert_eq!(refusal.is_some(), is_refused, "{mounted} {built_image}: {refusal:?}");
        assert!(refusal.is_none_or(|text| text.contains("lfs-pointer") && text.contains("site/logo.png")));
    }
}

#[tokio::test]
async fn client_learns_the_archive_that_a_service_runs() {
    let manager = TestManager::new().await;
    let first = plan_with(&manager, site("/srv", true, None), &["a"], &[]).await.unwrap();
    commit(&manager, &first).await.unwrap();
    let observed = Observations { host_paths: Some(Vec::new()), ..Observations::default() };

    let Outcome::Incomplete(queries) = outcome(&manager, &site("/other", true, None), &observed).await else {
        panic!("the plan has no queries");
    };

    let archive = first.output.archives.keys().next().cloned();
    assert_eq!(Vec::from_iter(queries.client.running_archives), [("/other/site".into(), archive)]);
}

#[tokio::test]
async fn label_of_former_fallback_archives_is_no_difference() {
    let manager = TestManager::new().await;
    deploy(&manager, &request(&[("web", json!({"Labels": {"drover.project.fallbacks": "/conf=archive"}}))]))
        .await;

    let output = deploy(&manager, &request(&[("web", json!({}))])).await;

    assert_eq!(steps(&output), ["keep service shop_web"]);
}

#[tokio::test]
async fn ignored_path_that_a_checkout_lacks_is_kept_with_the_running_archive_or_refused() {
    let manager = TestManager::new().await;
    let first = plan_with(&manager, site("/srv", true, None), &["a"], &[]).await.unwrap();
    commit(&manager, &first).await.unwrap();
    let running = first.output.archives.keys().next().unwrap().clone();
    let other = ProjectArchive::new("shop", Digest::of(b"other")).to_string();
    let observed = Observations {
        host_paths: Some(Vec::new()),
        archives: [(running.clone(), crate::ArchiveStatus::Lost)].into(),
        ..Observations::default()
    };
    let lacking = |archive: &str, risks: &[&str]| {
        let mut request = site("/srv", true, None);
        let content = engine_json::SourceContent::ReadOnly;
        request.project.sources.push(PackedSource {
            query: engine_json::SourceQuery { path: "/srv/site".into(), content },
            kind: PathKind::Missing,
            archive: Some(archive.to_owned()),
            databases: Vec::new(),
            omission: Some(from_value(json!({"Paths": ["/srv/site"]})).unwrap()),
            error: None,
        });
        request.project.files.insert(archive.to_owned(), Vec::new());
        request.accept_risks = risks.iter().map(|risk| (*risk).to_owned()).collect();
        request
    };

    for _ in 0..2 {
        let plan = plan_with(&manager, lacking(&running, &[]), &["a"], &[]).await.unwrap();
        commit(&manager, &plan).await.unwrap();
        let line = plan.output.warnings.iter().find(|it| it.contains("keeping the deployed ./site")).unwrap();
        assert!(!plan.output.repeated.contains(line));
    }
    let Outcome::Refused(refused) = outcome(&manager, &lacking(&other, &[]), &observed).await else {
        panic!("the plan is not refused");
    };
    let accepted = outcome(&manager, &lacking(&other, &["file-conflict"]), &observed).await;

    let text = refused.refusals.join("\n");
    assert!(text.contains("file-conflict: the deployed ./site would be deleted"), "{text}");
    assert!(matches!(accepted, Outcome::Planned(_)));
}
