//! The placement of tasks whose bind mounts have files on some nodes only, and bind no replica.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Mount, NodeId, Task, TaskTemplate};

use super::Pass;
use crate::group::TaskGroup;
use crate::request::parse_constraints;
use crate::volume::{Location, VolumeRequirement, is_single_replica};

/// The pause until the next pass looks for the answers of the nodes.
const ANSWER_POLL: Duration = Duration::from_millis(20);
/// The pause after which a waiting task notices that a user has copied the files.
const FILES_POLL: Duration = Duration::from_secs(5);
/// Bounds the calls to the nodes for one service.
const PATHS_MAX: usize = 32;

impl<'a> Pass<'a> {
    /// Returns the group for these tasks, which admits only nodes with files at their host paths if there are such nodes.
    /// Returns `None` until the nodes have answered. Without files, it takes the tasks that fit a node that has the paths.
    pub(super) fn follow_existing_files(
        &mut self,
        group: TaskGroup,
        spec: &Arc<TaskTemplate>,
        tasks: &mut Vec<&'a Arc<Task>>,
    ) -> Option<TaskGroup> {
        let paths = self.searched_paths(&group, spec);
        if paths.is_empty() || tasks.iter().all(|task| task.node.is_some()) {
            return Some(group);
        }
        // The questions for all paths are sent at once.
        let answers = Vec::from_iter(paths.iter().map(|path| (self.find_path)(path)));
        let Some(answers) = answers.into_iter().collect::<Option<Vec<_>>>() else {
            self.wakeups.push(self.now.plus(ANSWER_POLL));
            return None;
        };
        let (mut with_files, mut with_path) = (Vec::new(), Vec::new());
        for (path, owners) in paths.into_iter().zip(answers) {
            with_files.extend(self.requirement(spec, path, owners.with_files));
            with_path.extend(self.requirement(spec, path, owners.with_path));
        }
        let (view, now) = (self.view, self.now);
        let restricted = |paths| TaskGroup::new(view, spec, [group.volumes().to_vec(), paths].concat(), now);
        if !with_files.is_empty() {
            self.wakeups.push(now.plus(FILES_POLL));
            return Some(restricted(with_files));
        }
        if !with_path.is_empty() {
            let preferred = restricted(with_path);
            self.follow_other_services(&preferred, spec, tasks);
            let free = tasks.extract_if(.., |task| task.node.is_none()).collect();
            tasks.extend(self.assign(&preferred, spec, free));
        }
        Some(group)
    }

    /// Returns the paths of a single replica and the read-only ones of several, unless other data decides on the node.
    /// Several replicas that write have separate files on each node.
    fn searched_paths<'s>(&self, group: &TaskGroup, spec: &'s TaskTemplate) -> BTreeSet<&'s str> {
        let view = self.view;
        let service =
            view.service(spec.source_service()).filter(|it| view.may_bind_written_directory(&it.spec));
        let is_free = group.volumes().iter().all(|volume| volume.location == Location::New);
        let Some(service) = service.filter(|_| is_free && view.node_count() > 1) else {
            return BTreeSet::new();
        };
        let mounts = spec.mounts().filter(|mount| mount.read_only || is_single_replica(service));
        mounts.filter_map(Mount::data_directory).take(PATHS_MAX).collect()
    }

    /// Only nodes that match the constraints count, by which users have said where their data is.
    fn requirement(
        &self,
        spec: &TaskTemplate,
        path: &str,
        mut nodes: BTreeSet<NodeId>,
    ) -> Option<VolumeRequirement> {
        let constraints = parse_constraints(spec);
        nodes.retain(|id| {
            self.view.node(*id).is_some_and(|node| constraints.iter().all(|it| it.matches(node)))
        });
        (!nodes.is_empty())
            .then(|| VolumeRequirement { name: path.to_owned(), location: Location::Files(nodes) })
    }
}
