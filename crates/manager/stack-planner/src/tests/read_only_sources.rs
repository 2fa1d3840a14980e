//! A read-only source of the project that all nodes have at the path of the client.

use engine_json::{LocalPath, NodePaths, PackedSource, PathKind, PathStatus, ProjectMount};
use image_reference::{Digest, ProjectArchive};

use super::*;
use crate::ArchiveStatus;

const PATH: &str = "/p/site.conf";

/// Answers the queries as a client and a node would, which have these contents.
async fn deploy_with(manager: &TestManager, of_client: &str, of_node: &str) -> StackPlan {
    let bind = json!({"Type": "bind", "Source": PATH, "Target": "/conf", "ReadOnly": true});
    let mut request = request(&[("web", container(&json!({"Mounts": [bind]})))]);
    let (service, target) = ("shop_web".to_owned(), "/conf".to_owned());
    let mount = ProjectMount { service, source: PATH.into(), target, ..ProjectMount::default() };
    let project = &mut request.project;
    (project.dir, project.mounts) =
        ("/p".into(), vec![ProjectMount { is_read_only: true, is_relative: true, ..mount }]);
    project.paths.insert(
        PATH.into(),
        LocalPath { kind: PathKind::File, digest: Some(of_client.into()), is_database: false },
    );
    let status = PathStatus {
        kind: PathKind::File,
        has_content: true,
        digest: Some(of_node.into()),
        ..PathStatus::default()
    };
    let node = NodePaths {
        node: "a".into(),
        node_id: manager.node.to_string(),
        available: true,
        paths: [(PATH.into(), status)].into(),
    };
    let mut observed = Observations { host_paths: Some(vec![vec![node]]), ..Observations::default() };
    loop {
        let queries = match outcome(manager, &request, &observed).await {
            Outcome::Incomplete(queries) => queries,
            Outcome::Refused(output) => panic!("{output:?}"),
            Outcome::Planned(plan) => return commit(manager, &plan).await.map(|_| plan.output).unwrap(),
        };
        for query in queries.client.sources {
            let archive = Some(ProjectArchive::new("shop", Digest::of(of_client.as_bytes())).to_string());
            let (kind, databases) = (PathKind::File, Vec::new());
            request.project.sources.push(PackedSource {
                query,
                kind,
                archive,
                databases,
                omission: None,
                error: None,
            });
        }
        request.project.files.extend(queries.client.files.into_iter().map(|name| (name, Vec::new())));
        observed.archives.extend(queries.nodes.archives.into_iter().map(|name| (name, ArchiveStatus::Lost)));
    }
}

#[tokio::test]
async fn edit_replaces_the_tasks_and_a_stale_copy_is_named() {
    let manager = TestManager::new().await;
    let first = deploy_with(&manager, "one", "one").await;

    let unchanged = deploy_with(&manager, "one", "one").await;
    let edited = deploy_with(&manager, "two", "two").await;
    let stale = deploy_with(&manager, "two", "one").await;

    assert_eq!(first.steps[0].project_mounts[0].description, format!("host path {PATH}"));
    assert_eq!(
        (steps(&unchanged), unchanged.warnings),
        (vec!["keep service shop_web".to_owned()], Vec::new())
    );
    assert!(edited.steps[0].fields.iter().any(engine_json::Difference::replaces_tasks), "{edited:?}");
    assert_eq!(edited.steps[0].project_mounts[0].changes, ["changed ./site.conf"]);
    assert!(stale.warnings[0].contains("which has other files on a"), "{stale:?}");
}
