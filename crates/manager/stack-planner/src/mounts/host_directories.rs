//! The written host paths, the nodes that have their data, and the labels that bind replicas to these.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine_json::{NodePaths, PathKind, PathStorage, ServiceSpec};
use model::HostDirectories;

use super::decision::{Decided, Decision, writes};
use super::facts::{Facts, Source, has, is_job, lacks, overlaps, status};

/// A written host path on the local disks of nodes.
pub(super) struct DataPath<'a> {
    pub path: &'a Path,
    /// The mounts that overlap it, with their host paths.
    pub users: Vec<(&'a Source, &'a Path)>,
    /// The nodes with content there; none if all have the same.
    pub holders: Vec<&'a NodePaths>,
    /// A node that has the path, if others lack it. Tasks would be rejected on those.
    present_on: Option<&'a NodePaths>,
    /// The ids of the nodes to which it is bound.
    pub bound: BTreeSet<&'a str>,
    /// Set if a service of the files runs with it, and is therefore bound where it is.
    pub is_in_use: bool,
}

impl DataPath<'_> {
    /// Returns the id of the node to bind the path to before its first task.
    fn first_node(&self) -> Option<&str> {
        let node = match self.holders.as_slice() {
            [] => self.present_on?,
            [node] => node,
            _ => return None,
        };
        let mut singles = self.users.iter().filter(|(user, _)| user.is_single).peekable();
        let is_eligible = singles.peek().is_some()
            && singles.all(|(user, _)| user.eligible.is_empty() || user.eligible.contains(&node.node_id));
        (is_eligible && self.bound.is_empty() && !self.is_in_use).then_some(node.node_id.as_str())
    }

    /// Returns the ids of the nodes to which the path is bound after the deployment.
    pub(super) fn nodes(&self) -> BTreeSet<&str> {
        let mut nodes: BTreeSet<&str> = self.bound.clone();
        nodes.extend(self.first_node());
        nodes
    }
}

fn host_mount((source, decision): &Decided) -> Option<(&Source, &Path)> {
    let Decision::HostPath(path) = decision else { return None };
    Some((source, path.as_path()))
}

/// Returns `true` for a new path in a written host path, such as the `./data` that a fresh clone lacks beside `.:/app`.
/// The node creates it, as Compose would. It cannot be a project volume, which the outer mount would not show.
pub(super) fn is_created(facts: &Facts, decisions: &[Decided], source: &Source, path: &Path) -> bool {
    let mount = &source.mount;
    let mut written = decisions.iter().filter(|it| writes(it)).filter_map(host_mount);
    let outer = written.find(|(_, outer)| *outer != path && path.starts_with(outer));
    let Some((_, outer)) = outer.filter(|_| !mount.has_host_options) else { return false };
    // A bound path has had data, which an empty directory must not replace.
    let is_new = source.kind == PathKind::Missing
        && facts.nodes.iter().any(|node| has(node, outer))
        && facts.nodes.iter().all(|node| lacks(node, path))
        && facts.bindings.iter().all(|binding| Path::new(&binding.name) != path);
    // Without the option, the next deployment would restart the service.
    let was_created = facts.runs_with(source, path)
        && facts
            .services
            .get(&mount.service)
            .is_some_and(|it| it.creating.contains(Path::new(&mount.target)));
    is_new || was_created
}

/// Returns the nodes on which the tasks with a mount can run.
pub(super) fn possible_nodes<'f>(
    facts: &'f Facts,
    data: &[DataPath<'_>],
    source: &Source,
) -> Vec<&'f NodePaths> {
    let is_used =
        |path: &&DataPath<'_>| path.users.iter().any(|(user, _)| user.mount.service == source.mount.service);
    let bound: BTreeSet<&str> = data.iter().filter(is_used).flat_map(DataPath::nodes).collect();
    let mut nodes = facts.eligible(source);
    if source.is_single && !bound.is_empty() {
        nodes.retain(|node| bound.contains(node.node_id.as_str()));
    }
    nodes
}

/// `decisions` include the writers that are not in the files.
pub(super) fn data_paths<'a>(facts: &'a Facts, decisions: &'a [Decided]) -> Vec<DataPath<'a>> {
    let mut written: Vec<_> = decisions.iter().filter(|it| writes(it)).filter_map(host_mount).collect();
    written.retain(|(source, path)| source.mount.is_relative && path.parent().is_some());
    let mut found = BTreeMap::new();
    for &(source, path) in &written {
        let mut known: Vec<_> = facts.eligible(source).iter().map(|node| status(node, path)).collect();
        known.retain(|it| it.kind != PathKind::Unknown);
        let is_identical = known.first().is_some_and(|first| {
            first.has_content && first.digest.is_some() && known.iter().all(|it| it.digest == first.digest)
        });
        let is_related = |other: &Path| overlaps(other, path) && written.iter().any(|it| it.1 == other);
        let copies = facts.bindings.iter().filter(|copy| is_related(Path::new(&copy.name)));
        let bound: BTreeSet<&str> = copies.map(|copy| copy.node_id.as_str()).collect();
        // Most files without `:ro` are configuration, which must not prevent a failover.
        let is_file = source.kind == PathKind::File || known.iter().any(|it| it.kind == PathKind::File);
        let is_configuration = is_file && (!source.is_single || is_identical && bound.is_empty());
        if is_configuration
            || known.iter().any(|it| it.storage == PathStorage::Network || it.kind == PathKind::Other)
        {
            continue;
        }
        let users: Vec<_> =
            decisions.iter().filter_map(host_mount).filter(|it| overlaps(it.1, path)).collect();
        let is_in_use = users.iter().any(|(user, path)| {
            user.is_single && facts.runs_with(user, path) && !facts.orphans.contains(&user.mount.service)
        });
        let mut holders: Vec<_> = facts.nodes.iter().filter(|node| status(node, path).has_content).collect();
        // A constraint chooses among several.
        if known.iter().any(|it| it.has_content) {
            holders.retain(|node| source.eligible.is_empty() || source.eligible.contains(&node.node_id));
        }
        if is_identical && holders.len() > 1 {
            holders.clear();
        }
        let eligible = facts.eligible(source);
        let is_missing_somewhere = eligible.iter().any(|node| lacks(node, path));
        let present_on = eligible.into_iter().find(|node| is_missing_somewhere && has(node, path));
        found.entry(path).or_insert(DataPath { path, users, holders, present_on, bound, is_in_use });
    }
    found.into_values().collect()
}

/// Returns the ids of the nodes to bind paths to.
pub(super) fn first_bindings(data: &[DataPath<'_>]) -> BTreeMap<String, String> {
    data.iter().filter_map(|it| Some((it.path.display().to_string(), it.first_node()?.to_owned()))).collect()
}

/// Lists the written paths that a service mounts, unless its file has the label.
pub(super) fn add_label(
    spec: &mut ServiceSpec,
    running: Option<&ServiceSpec>,
    facts: &Facts,
    data: &[DataPath<'_>],
) {
    let (mut paths, mut is_unchanged, mut is_known) = (Vec::<&str>::new(), true, !facts.nodes.is_empty());
    for data in data {
        for (source, path) in data.users.iter().filter(|(source, _)| source.mount.service == spec.name) {
            is_unchanged &= facts.runs_with(source, path);
            is_known &= facts.nodes.iter().all(|node| status(node, data.path).kind != PathKind::Unknown);
            paths.extend(data.path.to_str());
        }
    }
    let name = label::HOST_DIRECTORIES.name;
    let text = match running {
        _ if paths.is_empty() => None,
        // Another value would run an unchanged job again, and a node that has not answered may have a network file system.
        Some(running) if is_unchanged && (is_job(spec) || !is_known) => running.labels.get(name).cloned(),
        _ => Some(HostDirectories::label_text(paths)),
    };
    if let Some(text) = text {
        spec.labels.entry(name.to_owned()).or_insert(text);
    }
}
