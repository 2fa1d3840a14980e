//! The written host paths of the project, which bind their services to the node with the data.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine_json::{NodePaths, PathKind, PathStorage, Risk, RiskFinding, ServiceSpec};
use model::HostDirectories;

use super::conversion::Converter;
use super::decision::{Decided, is_running, writes};
use super::facts::{Facts, Source, has, is_job, lacks, overlaps, status};
use super::nodes::node_names;
use super::record;

/// The written host paths on the local disks of nodes, each with a mount that writes to it.
pub(super) type Directories<'d> = BTreeMap<&'d Path, &'d Source>;

pub(super) fn directories<'d>(facts: &Facts, decisions: &'d [Decided]) -> Directories<'d> {
    let written = decisions.iter().filter(|it| writes(it));
    let host_paths = written.filter_map(|(source, decision)| Some((decision.host_path()?, source)));
    host_paths.filter(|(path, source)| is_local_data(facts, source, path)).collect()
}

fn is_local_data(facts: &Facts, source: &Source, path: &Path) -> bool {
    if facts.host_directories.contains_key(path) {
        return true;
    }
    let mut known: Vec<_> = facts.eligible(source).iter().map(|node| status(node, path)).collect();
    known.retain(|it| it.kind != PathKind::Unknown);
    let is_running = facts.running_host_path(source) == Some(path);
    // A running service that is not bound may use a network file system.
    let may_be_shared =
        known.iter().any(|it| it.storage == PathStorage::Network) || known.is_empty() && is_running;
    // Most files without `:ro` are configuration, which must not prevent a failover.
    let is_file = source.kind == PathKind::File || known.iter().any(|it| it.kind == PathKind::File);
    let is_configuration = is_file && (is_running || !source.is_single);
    let is_special = path.parent().is_none() || known.iter().any(|it| it.kind == PathKind::Other);
    !may_be_shared && !is_configuration && !is_special
}

/// Lists the directories that a service mounts, unless its file has the label.
pub(super) fn add_label(
    spec: &mut ServiceSpec,
    running: Option<&ServiceSpec>,
    facts: &Facts,
    decisions: &[Decided],
    directories: &Directories<'_>,
) {
    let own: Vec<&Decided> = decisions.iter().filter(|it| it.0.mount.service == spec.name).collect();
    let of_orphans = facts.orphans.iter().filter_map(|name| facts.services.get(name));
    let of_orphans = of_orphans.flat_map(|service| service.host_directories.iter().map(Path::new));
    let is_mounted =
        |dir: &&Path| own.iter().filter_map(|it| it.1.host_path()).any(|path| overlaps(path, dir));
    let paths: Vec<&str> =
        directories.keys().copied().chain(of_orphans).filter(is_mounted).filter_map(Path::to_str).collect();
    let name = label::HOST_DIRECTORIES.name;
    let text = match running {
        _ if paths.is_empty() => None,
        // Another value would run an unchanged job again.
        Some(running) if is_job(spec) && own.iter().all(|it| is_running(facts, it)) => {
            running.labels.get(name).cloned()
        }
        _ => Some(HostDirectories::label_text(paths)),
    };
    if let Some(text) = text {
        spec.labels.entry(name.to_owned()).or_insert(text);
    }
}

impl Converter<'_, '_> {
    /// Returns the ids of the nodes to which new directories are bound before their first task.
    pub(super) fn first_bindings(&mut self, directories: &Directories<'_>) -> BTreeMap<String, String> {
        let (facts, mut bindings) = (self.facts, BTreeMap::new());
        for (path, source) in directories {
            let is_placed =
                facts.running_host_path(source) == Some(*path) || !bound_nodes(facts, path).is_empty();
            if is_placed || !source.is_single {
                continue;
            }
            let eligible = facts.eligible(source);
            let holders: Vec<&NodePaths> =
                eligible.iter().copied().filter(|node| status(node, path).has_content).collect();
            let node = match holders.as_slice() {
                // Tasks would be rejected on the nodes that lack the path.
                [] if eligible.iter().any(|node| lacks(node, path)) => {
                    eligible.into_iter().find(|it| has(it, path))
                }
                [] => None,
                [node] => Some(*node),
                several => {
                    self.add_risk(source, several_holders(path, several));
                    None
                }
            };
            bindings.extend(node.map(|node| (path.display().to_string(), node.node_id.clone())));
        }
        bindings
    }

    /// Refuses a writer that is new on a host path, or on the new volume for one, if the data of that path is elsewhere.
    pub(super) fn check_empty_host_paths(&mut self) {
        let (facts, decisions, recorded) = (self.facts, self.decisions, record::paths(self.facts));
        for (source, decision) in decisions.iter().filter(|it| !is_running(facts, it)) {
            let has_new_volume = decision.volume(facts, source).is_some_and(|name| !facts.has_volume(&name));
            let former = record::host_path(facts, &recorded, source);
            let replaced = has_new_volume.then(|| former.as_deref().unwrap_or(&source.mount.source));
            if let Some(path) = decision.host_path().or(replaced)
                && !source.mount.is_read_only
                && let Some(finding) = self.data_elsewhere(source, path)
            {
                self.add_risk(source, finding);
            }
        }
    }

    /// Reports a host path that is gone or empty, although a node to which it is not bound, or a backup, has files of it.
    fn data_elsewhere(&self, source: &Source, path: &Path) -> Option<RiskFinding> {
        let (facts, name) = (self.facts, path.display().to_string());
        let bound = bound_nodes(facts, path);
        let used = facts.nodes.iter().filter(|node| bound.is_empty() || bound.contains(&node.node_id));
        let statuses = Vec::from_iter(used.map(|node| status(node, path)));
        if statuses.is_empty() || statuses.iter().any(|it| it.has_content || it.kind == PathKind::Unknown) {
            return None;
        }
        let holders = facts.eligible(source).into_iter().filter(|node| status(node, path).has_content);
        let (evidence, command) = match node_names(holders).filter(|_| source.is_single) {
            Some(nodes) => (
                format!("is bound to a node on which it is empty, and has files on {nodes}"),
                problem::command_line(["drover", "volume", "bind", &name, "NODE"]),
            ),
            None => (
                "is gone or empty, and has a backup".to_owned(),
                safety::restore_command(self.planner.view, &name)?,
            ),
        };
        let text =
            format!("it would start without the data of {}, which {evidence}", format::escape::line(&name));
        Some(RiskFinding::new(Risk::AbandonedData, text, format!("to get that data, first run `{command}`")))
    }
}

fn several_holders(path: &Path, nodes: &[&NodePaths]) -> RiskFinding {
    let names = node_names(nodes.iter().copied()).unwrap_or_default();
    let text =
        format!("it may start on any of these nodes, each with its own files at {}: {names}", path.display());
    RiskFinding::new(Risk::MissingDirectory, text, "add a constraint for the node with the data")
}

/// Returns the ids of the nodes to which a host path, or one that overlaps it, is bound.
pub(super) fn bound_nodes<'f>(facts: &'f Facts, path: &Path) -> BTreeSet<&'f String> {
    let related = facts.host_directories.iter().filter(|(dir, _)| overlaps(dir, path));
    related.flat_map(|(_, nodes)| nodes).collect()
}

/// Returns `true` for a new path in a written host path, such as the `./data` that a fresh clone lacks beside `.:/app`.
/// The node creates it, as Compose would. It cannot be a project volume, which the outer mount would not show.
pub(super) fn is_created(facts: &Facts, decisions: &[Decided], source: &Source, path: &Path) -> bool {
    let mount = &source.mount;
    let mut written = decisions.iter().filter(|it| writes(it)).filter_map(|it| it.1.host_path());
    if !written.any(|outer| outer != path && path.starts_with(outer)) {
        return false;
    }
    // Another value would restart the service.
    if facts.running_host_path(source) == Some(path) {
        return facts
            .services
            .get(&mount.service)
            .is_some_and(|it| it.creating.contains(Path::new(&mount.target)));
    }
    // A bound path has had data, which an empty directory must not replace.
    mount.is_relative
        && source.kind == PathKind::Missing
        && !facts.host_directories.contains_key(path)
        && !facts.nodes.is_empty()
        && facts.nodes.iter().all(|node| lacks(node, path))
}
