//! The check that each mount of a project gets the data of its path.

use std::collections::BTreeSet;
use std::path::Path;

use engine_json::{DeploymentFacts, DirectoryFacts, MountFacts, PathKind};
use model::{Risk, RiskFinding, ServiceSpec};
use store::View;

use super::OpenRisk;
use crate::volume_binding::node_name;
use crate::volume_name::short_list;

struct Check<'a> {
    view: &'a View,
    spec: &'a ServiceSpec,
    facts: &'a DeploymentFacts,
    mount: &'a MountFacts,
    eligible: BTreeSet<usize>,
}

pub(super) struct Findings {
    /// Those for which a node has reported the data that is missed.
    pub risks: Vec<OpenRisk>,
    pub notes: Vec<OpenRisk>,
}

pub(super) fn check(view: &View, spec: &ServiceSpec, facts: &DeploymentFacts) -> Findings {
    let (mut risks, mut notes) = (Vec::new(), Vec::new());
    for mount in facts.mounts.iter().filter(|mount| mount.service == spec.name) {
        let eligible =
            (0..facts.nodes.len()).filter(|it| mount.eligible.is_empty() || mount.eligible.contains(it));
        let check = Check { view, spec, facts, mount, eligible: eligible.collect() };
        for other in &facts.mounts {
            let rules = [Check::inner_path, Check::uploaded_data, Check::disjoint_nodes];
            let findings = rules.iter().filter_map(|rule| rule(&check, other));
            notes.extend(
                findings.map(|finding| OpenRisk { finding, is_new: !mount.is_running || !other.is_running }),
            );
        }
        let own = [
            check.second_location(),
            check.foreign_writer(),
            check.unbound_file(),
            check.missing_directory(),
            check.saved_directory(),
        ];
        let open = |finding: RiskFinding| OpenRisk { finding, is_new: !mount.is_running };
        notes.extend(own.into_iter().flatten().map(open));
        let of_change = check.conflict().into_iter().chain(check.local_database());
        risks.extend(of_change.map(|finding| OpenRisk { finding, is_new: true }));
        let list = if mount.different.is_empty() { &mut notes } else { &mut risks };
        list.extend(check.unused_content().map(open));
        for directory in facts.directories.iter().filter(|it| uses(mount, it)) {
            let list = if mount.is_single && !directory.holders.is_empty() { &mut risks } else { &mut notes };
            list.extend(check.other_node(directory).map(open));
        }
    }
    Findings { risks, notes }
}

impl Check<'_> {
    /// Reports a path in the mount that has a location of its own, unless the service mounts something else there.
    fn inner_path(&self, inner: &MountFacts) -> Option<RiskFinding> {
        let rest = Path::new(&inner.path).strip_prefix(&self.mount.path).ok()?;
        let is_hidden = inner.path != self.mount.path
            && (writes(inner) || volume(inner) == Some(inner.location.as_str()))
            && !shows(self.mount, inner)
            && !is_covered(self.spec, &self.mount.target, rest);
        is_hidden.then(|| {
            let (name, target) =
                (&inner.source, Path::new(&self.mount.target).join(rest).display().to_string());
            let mode = if self.mount.is_read_only { ":ro" } else { "" };
            missing(
                format!("{target} does not show the data of {name}, which has a location of its own"),
                &format!("add `{name}:{target}{mode}` to its volumes"),
            )
        })
    }

    /// Reports a path in a written volume or host path that is uploaded without a request.
    fn uploaded_data(&self, writer: &MountFacts) -> Option<RiskFinding> {
        if !self.mount.location.is_empty() || self.mount.is_explicit || !writes(writer) {
            return None;
        }
        let subpath = volume(writer).and_then(|name| Path::new(&writer.location).strip_prefix(name).ok());
        let depth = subpath
            .filter(|it| Path::new(&writer.path).ends_with(it))
            .map_or(0, |it| it.components().count());
        let (path, root) = (Path::new(&self.mount.path), Path::new(&writer.path).ancestors().nth(depth)?);
        (path != root && path.starts_with(root)).then(|| {
            missing(
                format!("{} is uploaded, and does not show what services write there", self.mount.source),
                "for that data, mount the written directory; for the files of this computer, set `bind: {x-ship: true}`",
            )
        })
    }

    /// Reports a service that can run on no node of a writer of its volume or local host path.
    fn disjoint_nodes(&self, writer: &MountFacts) -> Option<RiskFinding> {
        let mount = self.mount;
        let is_separate = writes(writer)
            && !mount.eligible.is_empty()
            && !writer.eligible.is_empty()
            && mount.eligible.is_disjoint(&writer.eligible);
        let is_shared = || {
            volume(mount).is_some() && volume(mount) == volume(writer)
                || self.facts.directories.iter().any(|it| uses(mount, it) && uses(writer, it))
        };
        (is_separate && is_shared()).then(|| {
            missing(
                format!(
                    "its constraints exclude the nodes on which another service writes to {}",
                    mount.source
                ),
                "give both services a common node, or separate paths",
            )
        })
    }

    fn second_location(&self) -> Option<RiskFinding> {
        let mount = self.mount;
        let writers = || {
            self.facts.mounts.iter().filter(|it| writes(it) && Path::new(&mount.path).starts_with(&it.path))
        };
        let innermost = writers().map(|it| &it.path).max()?;
        let writer = writers().find(|it| it.path == *innermost && !shows(it, mount))?;
        (writer.path == mount.path || !mount.is_explicit && !mount.location.is_empty()).then(|| {
            missing(
                format!("it does not get what {} writes to {}", writer.service, mount.source),
                "give both mounts the same absolute path, or the same `x-ship`",
            )
        })
    }

    fn conflict(&self) -> Option<RiskFinding> {
        let MountFacts { service, source, target, conflicts, .. } = self.mount;
        let join = |dir: &str, file: &str| match file {
            "" => dir.to_owned(),
            _ => format!("{}/{file}", dir.trim_end_matches('/')),
        };
        let first = conflicts.first()?;
        let (local, remote) = (join(source, first), format!("{service}:{}", join(target, first)));
        let [overwrite, take] = [[&local, &remote], [&remote, &local]]
            .map(|[from, to]| problem::command_line(["drover", "cp", from, to]));
        let names = short_list(conflicts.iter().map(|file| join(source, file)).collect())?;
        Some(RiskFinding::new(
            Risk::FileConflict,
            format!("your version of {names} does not arrive, since the application has written another one"),
            format!(
                "take that with `{take}` or, if it has no data that you need, overwrite it with `{overwrite}`"
            ),
        ))
    }

    fn local_database(&self) -> Option<RiskFinding> {
        let names = short_list(self.mount.local_databases.clone())?;
        Some(RiskFinding::new(
            Risk::LocalDatabase,
            format!(
                "it would start on a copy of the database in {names} of this computer, with its passwords"
            ),
            "to start empty, move it out of the project for this deployment",
        ))
    }

    /// Reports a read-only mount that does not get a host directory which another stack has bound.
    fn foreign_writer(&self) -> Option<RiskFinding> {
        let (mount, host) = (self.mount, host_path(self.mount));
        let record = self.view.stack_record(self.spec.stack().filter(|_| mount.is_read_only)?);
        let bindings = self.view.volume_bindings().filter(|binding| {
            overlaps(host.unwrap_or(&mount.path), &binding.name)
                && self.facts.directories.iter().all(|it| it.path != binding.name)
                && record.is_none_or(|it| it.paths.iter().all(|path| path.location != binding.name))
        });
        let mut nodes =
            bindings.flat_map(|binding| binding.copies.keys()).map(|node| node_name(self.view, *node));
        let node = nodes.find(|node| match host {
            Some(_) => self.eligible.iter().any(|it| self.facts.nodes.get(*it) != Some(node)),
            None => !mount.is_explicit,
        })?;
        Some(missing(
            format!("{} may not show what another stack writes to that path on node {node}", mount.source),
            "for that data, add a constraint for that node and `bind: {x-ship: false}`; for the files of this \
             computer, set `x-ship: true`",
        ))
    }

    /// Reports a single replica that can leave the node on which it has written a file.
    fn unbound_file(&self) -> Option<RiskFinding> {
        let (mount, path) = (self.mount, host_path(self.mount)?);
        let is_written = mount.is_local_file && mount.is_relative && !mount.is_read_only;
        (is_written && mount.is_single && self.eligible.len() > 1 && self.directories().is_empty()).then(
            || {
                missing(
                    format!("a task on another node does not get what it writes to the file {path}"),
                    "add `:ro`, or a constraint for one node",
                )
            },
        )
    }

    fn missing_directory(&self) -> Option<RiskFinding> {
        let (mount, path) = (self.mount, host_path(self.mount)?);
        let is_bound = mount.is_single
            && self.facts.directories.iter().any(|it| it.path == path && !it.bound.is_empty());
        let is_partial = !self.eligible.is_disjoint(&mount.present)
            && !self.eligible.is_subset(&(&mount.present | &mount.unknown));
        (is_partial && !is_bound && is_writable_directory(mount)).then(|| {
            let text = format!(
                "only some nodes have the directory {path}, and a task on another one fails or starts without its data"
            );
            missing(text, "add a constraint for the node with the data")
        })
    }

    /// Reports a host directory that is gone or empty, although the target has a backup with files.
    fn saved_directory(&self) -> Option<RiskFinding> {
        let (mount, path) = (self.mount, host_path(self.mount).unwrap_or(&self.mount.path));
        let restore = super::note::restore_command(self.view, path)?;
        let is_gone = mount.present.is_empty() && mount.unknown.is_empty();
        let is_empty = self.facts.directories.iter().any(|it| it.path == path && it.is_bound_empty);
        (writes(mount) && !mount.is_running && (is_gone || is_empty)).then(|| {
            missing(
                format!("{} starts without its data, although {path} has a backup", mount.source),
                &format!("to get its data back, first run `{restore}`"),
            )
        })
    }

    fn unused_content(&self) -> Option<RiskFinding> {
        let mount @ MountFacts { source, path, .. } = self.mount;
        let nodes = self.names(&(&mount.unknown | &mount.different))?;
        let is_written = is_writable_directory(mount) || !mount.is_read_only && mount.is_single;
        (is_written && host_path(mount).is_none() && !mount.is_running && !mount.is_explicit).then(|| {
            let text =
                format!("{source} is not a host path, although these nodes may have data at {path}: {nodes}");
            let remedy = "to use that data, set `bind: {x-ship: false}` and a placement constraint";
            RiskFinding::new(Risk::AbandonedData, text, remedy)
        })
    }

    /// Reports that a task may run on another node than the data.
    fn other_node(&self, directory: &DirectoryFacts) -> Option<RiskFinding> {
        let DirectoryFacts { path, holders, bound, is_bound_empty, is_in_use } = directory;
        let can_move = self.eligible.len() > 1;
        let text = if !self.mount.is_single {
            let has_bound_writer =
                self.facts.mounts.iter().any(|it| it.is_single && writes(it) && uses(it, directory));
            (has_bound_writer && can_move)
                .then(|| format!("only its tasks on one node get what another service writes to {path}"))?
        } else if bound.is_empty() {
            let unknown = self.eligible.intersection(&self.mount.unknown).filter(|_| can_move);
            let names = self.names(&unknown.chain(holders).copied().collect()).filter(|_| !is_in_use)?;
            format!("it may start without the data that these nodes may have at {path}: {names}")
        } else if bound.len() == 1 && self.directories().iter().any(|it| !it.bound.is_subset(bound)) {
            format!("the data of {path} and that of its other host paths are on different nodes")
        } else {
            let names = self.names(holders).filter(|_| *is_bound_empty)?;
            format!(
                "{path} is bound to a node on which it is empty, although these nodes have data there: {names}"
            )
        };
        let remedy = format!(
            "add a constraint for the node with the data or, for a single replica, run `drover volume bind {path} NODE`"
        );
        Some(missing(text, &remedy))
    }

    /// Returns the written host paths that the service mounts.
    fn directories(&self) -> Vec<&DirectoryFacts> {
        let own: Vec<_> = self.facts.mounts.iter().filter(|it| it.service == self.spec.name).collect();
        self.facts.directories.iter().filter(|it| own.iter().any(|mount| uses(mount, it))).collect()
    }

    fn names(&self, nodes: &BTreeSet<usize>) -> Option<String> {
        short_list(nodes.iter().filter_map(|it| self.facts.nodes.get(*it).cloned()).collect())
    }
}

/// Returns `true` if another mount hides the path `rest` of the mount at `target`.
pub(super) fn is_covered(spec: &ServiceSpec, target: &str, rest: &Path) -> bool {
    let path = Path::new(target).join(rest);
    let mut others = spec.mounts().map(|mount| Path::new(&mount.target));
    others.any(|other| other != Path::new(target) && other.starts_with(target) && path.starts_with(other))
}

fn missing(text: String, remedy: &str) -> RiskFinding {
    RiskFinding::new(Risk::MissingDirectory, text, remedy)
}

fn writes(mount: &MountFacts) -> bool {
    !mount.is_read_only && !mount.location.is_empty()
}

fn is_writable_directory(mount: &MountFacts) -> bool {
    !mount.is_read_only && matches!(mount.kind, PathKind::Directory | PathKind::Missing)
}

fn volume(mount: &MountFacts) -> Option<&str> {
    mount.location.split('/').next().filter(|name| !name.is_empty())
}

fn host_path(mount: &MountFacts) -> Option<&str> {
    mount.location.starts_with('/').then_some(mount.location.as_str())
}

fn overlaps(a: &str, b: &str) -> bool {
    Path::new(a).starts_with(b) || Path::new(b).starts_with(a)
}

fn uses(mount: &MountFacts, directory: &DirectoryFacts) -> bool {
    host_path(mount).is_some_and(|path| overlaps(path, &directory.path))
}

/// Returns `true` if a mount has the location of a mount of a path in it.
fn shows(outer: &MountFacts, inner: &MountFacts) -> bool {
    let rest = Path::new(&inner.path).strip_prefix(&outer.path);
    !outer.location.is_empty()
        && rest.is_ok_and(|rest| Path::new(&outer.location).join(rest) == Path::new(&inner.location))
}
