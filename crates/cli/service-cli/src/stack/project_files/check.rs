//! The check that each service gets the data of its written paths; pure. Every exception is a risk.

use std::collections::BTreeSet;
use std::path::Path;

use engine_json::{NodePaths, PathKind, PathStorage, Risk, RiskFinding};

use super::decision::{Decided, Decision, location_in, writes};
use super::facts::{Facts, Running, Source, has, has_other_content, lacks, overlaps, rebase, status};
use super::host_directories::DataPath;
use super::orphans;
use super::report::node_names;

/// The result of checking a mount for a risk.
#[derive(Debug, PartialEq)]
pub(super) enum MountRisk {
    New(RiskFinding),
    /// The running service has it too.
    Present(RiskFinding),
    RuledOut(RiskFinding),
}

/// Returns the risks, with the names of their services.
pub(super) fn risks(facts: &Facts, decisions: &[Decided], data: &[DataPath<'_>]) -> Vec<(String, MountRisk)> {
    let mut risks = Vec::new();
    let mut add = |service: &str, risk: MountRisk| {
        let item = (service.to_owned(), risk);
        if !risks.contains(&item) {
            risks.push(item);
        }
    };
    let all = orphans::with_writers(facts, decisions);
    for decided in decisions {
        let (source, decision) = decided;
        let mut checked = inner_paths(facts, decided, &all);
        checked.extend(unbound_file(facts, decided, data));
        checked.extend([shipped_data(facts, decided, &all), disjoint_nodes(facts, decided, &all, data)]);
        checked.extend(foreign_writer(facts, decided, data));
        for risk in checked {
            add(&source.mount.service, risk);
        }
        let is_kept = is_running(facts, source, decision);
        let mut found = vec![second_location(facts, source, decision, &all)];
        found.push(unrecorded_writer(facts, decided).filter(|_| !is_kept));
        match outside(facts, source, decision) {
            Some(finding) if source.mount.ship.is_some() => {
                add(&source.mount.service, MountRisk::RuledOut(finding))
            }
            finding => found.push(finding),
        }
        if let Decision::HostPath(path) = decision {
            let own: Vec<_> = data
                .iter()
                .filter(|it| it.users.iter().any(|(user, _)| user.mount.service == source.mount.service))
                .collect();
            found.extend(
                own.iter()
                    .filter(|it| it.users.iter().any(|(user, _)| user.mount == source.mount))
                    .map(|it| other_node(facts, source, it, &own)),
            );
            let nodes = facts.eligible(source);
            let is_bound =
                source.is_single && own.iter().any(|it| it.path == path.as_path() && !it.nodes().is_empty());
            if is_bound || nodes.iter().all(|node| has(node, path)) {
                add(&source.mount.service, MountRisk::RuledOut(missing_directory(path)));
            } else if nodes.iter().any(|node| has(node, path)) && nodes.iter().any(|node| lacks(node, path)) {
                found.push(source.is_writable_directory().then(|| missing_directory(path)));
            }
        } else if !is_kept {
            found.push(unused_content(facts, source));
        }
        for finding in found.into_iter().flatten() {
            add(
                &source.mount.service,
                if is_kept { MountRisk::Present(finding) } else { MountRisk::New(finding) },
            );
        }
    }
    risks
}

/// Checks that a mount shows the data of the paths in it, unless its service mounts something else there.
fn inner_paths(facts: &Facts, outer: &Decided, all: &[Decided]) -> Vec<MountRisk> {
    let mount = &outer.0.mount;
    let outer_target = Path::new(&mount.target);
    let paths: BTreeSet<&Path> = all.iter().map(|it| it.0.mount.source.as_path()).collect();
    let mut risks = Vec::new();
    for path in paths.into_iter().filter(|path| *path != mount.source.as_path()) {
        let Some(target) = rebase(path, &mount.source, outer_target) else { continue };
        let is_covered = target
            .ancestors()
            .take_while(|dir| *dir != outer_target)
            .any(|dir| facts.targets.contains(&(mount.service.clone(), dir.to_owned())));
        let hidden = all.iter().find(|it| {
            it.0.mount.source == path
                && (writes(it) || it.1 == Decision::Volume(path.to_owned()))
                && location_in(outer, path).as_ref() != Some(&it.1)
        });
        let (name, target) = (facts.names.relative(path), target.display());
        let mode = if mount.is_read_only { ":ro" } else { "" };
        let finding = RiskFinding::new(
            Risk::MissingDirectory,
            format!("{target} does not show the data of {name}, which has a location of its own"),
            format!("add `{name}:{target}{mode}` to its volumes"),
        );
        risks.push(of_pair(facts, outer, hidden.filter(|_| !is_covered), finding));
    }
    risks
}

/// Returns the state of a risk that a mount has if there is a conflicting one.
fn of_pair(facts: &Facts, own: &Decided, conflict: Option<&Decided>, finding: RiskFinding) -> MountRisk {
    match conflict {
        None => MountRisk::RuledOut(finding),
        Some(other) if [own, other].iter().all(|it| is_running(facts, &it.0, &it.1)) => {
            MountRisk::Present(finding)
        }
        Some(_) => MountRisk::New(finding),
    }
}

/// Checks that a path in a written volume or host path is shipped only on request.
fn shipped_data(facts: &Facts, own: &Decided, all: &[Decided]) -> MountRisk {
    let path = &own.0.mount.source;
    let is_unconfirmed = own.1 == Decision::Shipped && own.0.mount.ship.is_none();
    let writer = all.iter().find(|it| {
        let root = if let Decision::Volume(root) = &it.1 { root } else { &it.0.mount.source };
        is_unconfirmed && writes(it) && path != root && path.starts_with(root)
    });
    let finding = RiskFinding::new(
        Risk::MissingDirectory,
        format!("{} is shipped, and does not show what services write there", facts.names.relative(path)),
        "for that data, mount the written directory; for the files of this computer, set `bind: {x-ship: true}`",
    );
    of_pair(facts, own, writer, finding)
}

/// Checks that a service can run on a node of each writer of its volume or local host path.
fn disjoint_nodes(facts: &Facts, own: &Decided, all: &[Decided], data: &[DataPath<'_>]) -> MountRisk {
    let (source, volume) = (&own.0, own.1.volume(facts, &own.0));
    let writer = all.iter().filter(|it| writes(it)).find(|(other, decision)| {
        let pair = [source, other];
        let has_both = |path: &DataPath<'_>| {
            pair.iter().all(|it| path.users.iter().any(|user| user.0.mount == it.mount))
        };
        pair.iter().all(|it| !it.eligible.is_empty())
            && source.eligible.is_disjoint(&other.eligible)
            && (volume.is_some() && volume == decision.volume(facts, other) || data.iter().any(has_both))
    });
    let name = facts.names.relative(&source.mount.source);
    let finding = RiskFinding::new(
        Risk::MissingDirectory,
        format!("its constraints exclude the nodes on which another service writes to {name}"),
        "give both services a common node, or separate paths",
    );
    of_pair(facts, own, writer, finding)
}

/// Reports a written host path of a service outside of the files that may be the source in another checkout. It is not
/// mounted, since it may as well be unrelated.
fn unrecorded_writer(facts: &Facts, own: &Decided) -> Option<RiskFinding> {
    let mount = &own.0.mount;
    if !mount.is_relative || mount.ship.is_some() {
        return None;
    }
    let mut unnamed = facts
        .project
        .paths
        .iter()
        .filter(|it| it.source.is_empty() && !it.is_abandoned && facts.orphans.contains(&it.service))
        .map(|it| Path::new(&it.location));
    let host = unnamed.find(|host| {
        let mut suffixes = mount.source.ancestors().map(|dir| facts.names.suffix(dir));
        host.is_absolute()
            && !matches!(&own.1, Decision::HostPath(path) if path.starts_with(host))
            && suffixes.any(|it| it.file_name().is_some() && host.ends_with(it))
    })?;
    let (name, host) = (facts.names.relative(&mount.source), host.display());
    let text = format!("{name} does not get what a service that is not in the files writes to {host}");
    Some(RiskFinding::new(
        Risk::AbandonedData,
        text,
        "add that service to the files, or mount the absolute path",
    ))
}

/// Checks that a read-only mount gets the data of the host directories that other stacks have bound.
fn foreign_writer(facts: &Facts, own: &Decided, data: &[DataPath<'_>]) -> Option<MountRisk> {
    let (source, mount) = (&own.0, &own.0.mount);
    let host = if let Decision::HostPath(path) = &own.1 { Some(path) } else { None };
    let path = host.unwrap_or(&mount.source);
    let is_own = |dir: &Path| {
        data.iter().any(|it| it.path == dir)
            || facts.project.paths.iter().any(|it| Path::new(&it.location) == dir)
    };
    let mut copies = facts
        .bindings
        .iter()
        .filter(|it| overlaps(path, Path::new(&it.name)) && !is_own(Path::new(&it.name)));
    let is_missed = copies.any(|copy| match host {
        Some(_) => facts.eligible(source).iter().any(|node| node.node_id != copy.node_id),
        None => mount.ship.is_none(),
    });
    let name = facts.names.relative(&mount.source);
    let finding = RiskFinding::new(
        Risk::MissingDirectory,
        format!("{name} may not show what another stack writes to that host path"),
        "for that data, add a constraint for its node (`drover volume ls --all-nodes`) and `bind: {x-ship: false}`; for \
         the files of this computer, set `x-ship: true`",
    );
    mount.is_read_only.then(|| of_pair(facts, own, is_missed.then_some(own), finding))
}

/// Checks that a single replica cannot leave the node on which it has written a file.
fn unbound_file(facts: &Facts, (source, decision): &Decided, data: &[DataPath<'_>]) -> Option<MountRisk> {
    let Decision::HostPath(path) = decision else { return None };
    let (mount, nodes) = (&source.mount, facts.eligible(source));
    if source.kind != PathKind::File && nodes.iter().all(|node| status(node, path).kind != PathKind::File) {
        return None;
    }
    let is_bound = data.iter().flat_map(|it| &it.users).any(|it| it.0.mount.service == mount.service);
    let is_local = nodes.iter().all(|node| status(node, path).storage != PathStorage::Network);
    let can_move = source.is_single && nodes.len() > 1 && !is_bound;
    let finding = RiskFinding::new(
        Risk::MissingDirectory,
        format!("a task on another node does not get what it writes to the file {}", path.display()),
        "add `:ro`, or a constraint for one node",
    );
    let is_at_risk = can_move && is_local && mount.is_relative && !mount.is_read_only;
    Some(match (is_at_risk, facts.runs_with(source, path)) {
        (false, _) => MountRisk::RuledOut(finding),
        (true, true) => MountRisk::Present(finding),
        (true, false) => MountRisk::New(finding),
    })
}

pub(super) fn is_running(facts: &Facts, source: &Source, decision: &Decision) -> bool {
    facts.running(source).is_some_and(|running| match running {
        Running::HostPath(path) => *decision == Decision::HostPath(path.clone()),
        Running::Shipped(_) => *decision == Decision::Shipped,
        Running::Volume(name) => decision.volume(facts, source).as_ref() == Some(name),
    })
}

fn second_location(
    facts: &Facts,
    source: &Source,
    decision: &Decision,
    decisions: &[Decided],
) -> Option<RiskFinding> {
    let path = &source.mount.source;
    let writers = || decisions.iter().filter(|it| writes(it) && path.starts_with(&it.0.mount.source));
    let innermost = writers()
        .map(|it| &it.0.mount.source)
        .max()
        .filter(|dir| *dir == path || source.mount.ship.is_none() && *decision != Decision::Shipped)?;
    let (writer, _) = writers()
        .find(|it| it.0.mount.source == *innermost && location_in(it, path).as_ref() != Some(decision))?;
    let text =
        format!("it does not get what {} writes to {}", writer.mount.service, facts.names.relative(path));
    Some(RiskFinding::new(
        Risk::MissingDirectory,
        text,
        "give both mounts the same absolute path, or the same `x-ship`",
    ))
}

fn outside(facts: &Facts, source: &Source, decision: &Decision) -> Option<RiskFinding> {
    let (name, volume) = (facts.names.relative(&source.mount.source), decision.volume(facts, source)?);
    (name.starts_with("../") && !source.mount.is_read_only).then(|| {
        let text =
            format!("{name} is the volume {volume}, which other stacks that mount this path do not get");
        RiskFinding::new(
            Risk::MissingDirectory,
            text,
            "share a volume with a `name`, or confirm it with `bind: {x-ship: true}`",
        )
    })
}

/// Reports that a task may run on another node than the data. `own` are all written paths of its service.
fn other_node(
    facts: &Facts,
    source: &Source,
    data: &DataPath<'_>,
    own: &[&DataPath<'_>],
) -> Option<RiskFinding> {
    let (path, nodes, eligible) = (data.path.display(), data.nodes(), facts.eligible(source));
    let holders = || data.holders.iter().copied();
    let text = if !source.is_single {
        let has_bound_writer = data.users.iter().any(|(user, _)| user.is_single && !user.mount.is_read_only);
        (has_bound_writer && eligible.len() > 1)
            .then(|| format!("only its tasks on one node get what another service writes to {path}"))?
    } else if nodes.is_empty() {
        let unknown = eligible
            .iter()
            .copied()
            .filter(|node| eligible.len() > 1 && status(node, data.path).kind == PathKind::Unknown);
        let names = node_names(holders().chain(unknown)).filter(|_| !data.is_in_use)?;
        format!("it may start without the data that these nodes may have at {path}: {names}")
    } else if nodes.len() == 1 && own.iter().flat_map(|it| it.nodes()).collect::<BTreeSet<_>>().len() > 1 {
        format!("the data of {path} and that of its other host paths are on different nodes")
    } else {
        let is_empty = |node: &NodePaths| {
            let status = status(node, data.path);
            nodes.contains(node.node_id.as_str()) && status.kind != PathKind::Unknown && !status.has_content
        };
        let names = node_names(holders()).filter(|_| facts.nodes.iter().any(is_empty))?;
        format!(
            "{path} is bound to a node on which it is empty, although these nodes have data there: {names}"
        )
    };
    let remedy = format!(
        "add a constraint for the node with the data or, for a single replica, run `drover volume bind {path} NODE`"
    );
    Some(RiskFinding::new(Risk::MissingDirectory, text, remedy))
}

/// The text names no nodes, so that a later deployment can end the record. The warning has them.
fn missing_directory(path: &Path) -> RiskFinding {
    let text = format!(
        "only some nodes have the directory {}, and a task on another one fails or starts without its data",
        path.display()
    );
    RiskFinding::new(Risk::MissingDirectory, text, "add a constraint for the node with the data")
}

fn unused_content(facts: &Facts, source: &Source) -> Option<RiskFinding> {
    let path = &source.mount.source;
    let may_have_data =
        |node: &&NodePaths| status(node, path).kind == PathKind::Unknown || has_other_content(node, source);
    let nodes = node_names(facts.nodes.iter().filter(may_have_data))?;
    let is_written = source.is_writable_directory() || !source.mount.is_read_only && source.is_single;
    (is_written && source.mount.ship.is_none()).then(|| {
        let (name, path) = (facts.names.relative(path), path.display());
        let text =
            format!("{name} is not a host path, although these nodes may have data at {path}: {nodes}");
        let remedy = "to use that data, set `bind: {x-ship: false}` and a placement constraint";
        RiskFinding::new(Risk::AbandonedData, text, remedy)
    })
}
