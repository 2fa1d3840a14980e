//! The warnings about absolute host paths that eligible nodes lack.

use engine_json::{NodePaths, ProjectMount};

use super::MountMessage;
use super::facts::{has, lacks};
use super::report::node_names;
use crate::planner::Planner;

impl Planner<'_> {
    /// Adds a warning for each such mount, or a general one if the nodes cannot be asked.
    pub(super) fn warn_of_host_paths(&mut self, answers: &[Vec<NodePaths>]) {
        let project = &self.request.project;
        if answers.is_empty() {
            self.output
                .warnings
                .extend(project.host_path_warning.iter().map(|line| format!("warning: {line}")));
        }
        let mounts = project.host_paths.iter().zip(answers);
        self.warn_of_mounts(mounts.filter_map(|(mount, nodes)| warning(mount, nodes)).collect());
    }
}

fn warning(mount: &ProjectMount, nodes: &[NodePaths]) -> Option<MountMessage> {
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
    Some(MountMessage::new(
        mount,
        &format!(
            "the host path {} is missing on {missing}, where tasks of {} fail: {remedy}",
            mount.source.display(),
            mount.service
        ),
    ))
}
