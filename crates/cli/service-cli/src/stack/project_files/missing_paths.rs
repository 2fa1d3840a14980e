//! The warnings about absolute host paths that eligible nodes lack.

use client::Context;
use compose::{Problem, ProjectMount, Stack};
use engine_json::{HostPathQuery, Info, NodePaths};

use super::facts::{BATCH_SIZE, has, lacks, query};
use super::report::node_names;
use super::{cluster_of, has_project_files};

/// Returns a warning for each such mount, or a general one if the nodes cannot be asked.
pub(in crate::stack) async fn warnings(context: &Context, stack: &Stack, info: &Info) -> Vec<Problem> {
    let warnings = ask_nodes(context, stack, info).await;
    warnings.unwrap_or_else(|| stack.project_mounts.host_path_warning.as_slice().to_vec())
}

async fn ask_nodes(context: &Context, stack: &Stack, info: &Info) -> Option<Vec<Problem>> {
    let mounts = &stack.project_mounts.host_paths;
    if mounts.is_empty() || !has_project_files(&cluster_of(context, info).await.ok()?) {
        return None;
    }
    let mut warnings = Vec::new();
    for mounts in mounts.chunks(BATCH_SIZE) {
        let queries = mounts.iter().map(|mount| query_of(mount, stack)).collect();
        let results = query(context, queries).await.ok().filter(|results| !results.is_empty())?;
        warnings.extend(mounts.iter().zip(results).filter_map(|(mount, nodes)| warning(mount, &nodes)));
    }
    Some(warnings)
}

fn query_of(mount: &ProjectMount, stack: &Stack) -> HostPathQuery {
    let service = stack.services.iter().find(|service| service.spec.name == mount.service);
    let placement = service.and_then(|service| service.spec.task_template.placement.clone());
    HostPathQuery { placement, paths: vec![mount.source.display().to_string()] }
}

fn warning(mount: &ProjectMount, nodes: &[NodePaths]) -> Option<Problem> {
    let missing = node_names(nodes.iter().filter(|node| lacks(node, &mount.source)))?;
    let remedy = match node_names(nodes.iter().filter(|node| has(node, &mount.source))) {
        Some(owners) => format!("create it there, or add a placement constraint for a node that has it ({owners})"),
        None if mount.is_read_only => {
            "create it there, remove the mount, or set `bind: {create_host_path: true}` for an empty directory".to_owned()
        }
        None => format!(
            "for new data, write `NAME:{}` and add NAME under `volumes` at the top; or create the path on one node, \
             and add a placement constraint",
            mount.target
        ),
    };
    Some(mount.at.problem(format!(
        "the host path {} is missing on {missing}, where tasks of {} fail: {remedy}",
        mount.source.display(),
        mount.service
    )))
}
