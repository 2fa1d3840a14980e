//! The notes of a spec, which are neither refused nor recorded. Each has the name of a risk, whose acceptance silences it.

use std::path::Path;

use model::{
    BackupSubject, DockerPath, Mount, Node, ProjectArchive, Risk, RiskFinding, ServiceSpec, VolumeContent,
};
use store::View;

use super::directory::binds;
use super::volume::{allows_several_nodes, is_moved, matches_constraints};
use super::{
    OpenRisk, RiskFacts, UnpushedBuild, anonymous_volume, compare_with_stored, current_spec, postgres,
    rollback, schedule, without_accepted, writers,
};
use crate::volume_name::{VolumeName, describe_copies, short_list};

/// SQL Server, MySQL, PostgreSQL, Redis, Elasticsearch, memcached and MongoDB.
const DATABASE_PORTS: [u16; 7] = [1433, 3306, 5432, 6379, 9200, 11211, 27017];

type Rule = fn(&View, &ServiceSpec) -> Option<RiskFinding>;

/// The rules about settings, whose notes are new only when the setting is.
const RULES: [Rule; 6] =
    [database_port, docker_paths, ineffective_options, stop_first, unbound_volumes, unfenced];

/// Returns the notes of a spec, with the same arguments as [`super::risks`]. Commands show only the new ones.
pub fn notes(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<OpenRisk> {
    let mut of_change = Vec::from_iter(facts.unpushed_builds.iter().map(outdated_image));
    of_change.extend(anonymous_volume::note(view, spec));
    of_change.extend(moved_volumes(view, spec));
    of_change.extend(postgres::note(view, spec));
    of_change.extend(replaced_archives(view, spec));
    of_change.extend(schedule::note(view, spec, facts));
    of_change.extend(unrestored_volumes(view, spec));
    // The files of a stack show all tasks that mount a volume, so their author intends the sharing.
    if facts.deployment.is_none() {
        of_change.extend(writers::sharing_note(view, spec));
    }
    if let Some(service) = view.service_by_name(&spec.name).filter(|_| facts.is_rollback) {
        of_change.extend(rollback::earlier_secrets(&service.spec, spec));
        of_change.extend(rollback::unchanged_version(view, service, spec));
    }
    let mut found =
        compare_with_stored(view, spec, |spec| RULES.iter().filter_map(|rule| rule(view, spec)).collect());
    found.extend(of_change.into_iter().map(|finding| OpenRisk { finding, is_new: true }));
    without_accepted(view, spec, found)
}

fn outdated_image(UnpushedBuild { tag, node }: &UnpushedBuild) -> RiskFinding {
    let text = format!("{tag} was built on {node}, not pushed, and the service may get another image");
    let remedy = format!("run `drover push {tag}` on {node}, and deploy it again");
    RiskFinding::new(Risk::OutdatedImage, text, remedy)
}

/// Reports shared volumes that get another target. For a database, that is a risk.
fn moved_volumes(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let current = current_spec(view, spec)?;
    let mut moved =
        current.mounts().filter(|mount| mount.named_volume().is_some() && !mount.target.is_empty());
    let Mount { source, target, .. } =
        moved.find(|mount| is_moved(mount, spec) && !writers::is_exclusive(view, current, mount))?;
    let text = format!("the data of volume {source} is no longer at {target}");
    Some(RiskFinding::new(Risk::AbandonedData, text, "make sure that the program uses the new path"))
}

/// Reports volumes that no node has, although the target has a backup of them.
fn unrestored_volumes(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    let mut findings = Vec::new();
    for record in view.backup_records() {
        let BackupSubject::Volume { name, .. } = &record.subject else { continue };
        let is_mounted = |node: &Node| VolumeName::all(view, spec).any(|volume| volume.matches(node, name));
        if view.volume_binding(name).is_none()
            && view.nodes().all(|node| node.volume(name).is_none())
            && view.nodes().any(|node| is_mounted(node))
            && let Some(restore) = restore_command(view, name)
        {
            let text = format!("volume {name} starts empty, although it has a backup");
            findings.push(RiskFinding::new(
                Risk::MissingVolume,
                text,
                format!("to get its data back, run `{restore}`"),
            ));
        }
    }
    findings
}

/// Returns the command that restores a volume or host directory, if it has a backup with files.
pub fn restore_command(view: &View, name: &str) -> Option<String> {
    let is_own =
        |subject: &BackupSubject| matches!(subject, BackupSubject::Volume { name: own, .. } if own == name);
    let backups = view.backup_records().filter(|it| is_own(&it.subject)).filter_map(|it| it.newest.as_ref());
    let newest = backups.max_by_key(|backup| backup.instant).filter(|backup| backup.size_bytes > 0)?;
    Some(problem::command_line(["drover", "volume", "restore", name, "--at", &newest.id]))
}

/// Reports bind mounts that replace uploaded files, as `docker stack deploy` sends them for relative paths.
fn replaced_archives(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let uploaded =
        current_spec(view, spec)?.mounts().filter(|it| ProjectArchive::parse(&it.source).is_some());
    let replaced = uploaded.filter(|it| binds(spec).any(|bind| bind.target == it.target));
    let targets = short_list(replaced.map(|it| it.target.clone()).collect())?;
    let text = format!("a host path replaces the uploaded files at {targets}");
    let remedy = "unless all its nodes have that path, upload the files with `drover stack deploy`";
    Some(RiskFinding::new(Risk::MissingDirectory, text, remedy))
}

fn database_port(_: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let port = spec
        .ports_with_host_ips()
        .find(|it| it.host_ips.is_empty() && DATABASE_PORTS.contains(&it.target))?;
    let text = format!("the database port {} is published to everyone who reaches a node", port.target);
    let remedy = "other services do not need that: remove it, or publish it on 127.0.0.1";
    Some(RiskFinding::new(Risk::OpenEntryPoint, text, remedy))
}

fn docker_paths(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let has_own_files = |node: &Node| {
        node.description.as_ref().is_some_and(|it| !it.serves_docker_paths())
            && matches_constraints(spec, node)
    };
    // Exporters of host metrics read the root directory, and need no files of containers.
    let mounts = spec.mounts().filter(|mount| !(mount.read_only && mount.source == "/"));
    let mut paths = mounts.map(|mount| mount.driver_option("device").unwrap_or(&mount.source));
    let path = paths.find(|path| {
        path.starts_with('/')
            && DockerPath::of(Path::new(path)).is_some_and(|kind| {
                matches!(kind, DockerPath::Parent) || view.nodes().any(|node| has_own_files(node))
            })
    })?;
    let text = format!("the mount of {path} lacks the logs and volumes of Drover in /var/lib/docker");
    let remedy = "if the program reads them, see docker-paths in docs/reference/monitoring.md";
    Some(RiskFinding::new(Risk::DockerPaths, text, remedy))
}

/// Reports the differences of options that [`crate::check_volume_options`] does not refuse.
fn ineffective_options(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let others = VolumeName::all(view, spec).flat_map(|volume| {
        volume.copies(if volume.mount.is_local_volume() {
            VolumeContent::Mounted
        } else {
            VolumeContent::Files
        })
    });
    let text = format!(
        "{} keeps other mount options than the service has",
        describe_copies(&Vec::from_iter(others))?
    );
    Some(RiskFinding::new(Risk::MountOptions, text, "to change them, use another volume name"))
}

fn stop_first(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    if !writers::has_start_first(spec) {
        return None;
    }
    let text =
        format!("only one task may write to the database in {}", writers::databases(view, spec, |_| true)?);
    Some(RiskFinding::new(Risk::TwoWriters, text, "updates stop the old task first, despite start-first"))
}

/// Reports volumes that stand for a directory of the host if several replicas start on them, and the project volumes of a global service.
fn unbound_volumes(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let is_directory =
        |mount: &Mount| mount.named_volume().is_some() && mount.writable_host_directory().is_some();
    let unbound = spec.mounts().filter(|mount| match spec.mode.has_slots() {
        true => writers::replicas_max(spec) > 1 && is_directory(mount),
        false => mount.project_source().is_some(),
    });
    let names = short_list(unbound.map(|mount| mount.source.clone()).collect())?;
    (!spec.labels.extensions().has_volumes_per_node && allows_several_nodes(view, spec)).then(|| {
        let risk = if spec.mode.has_slots() { Risk::HostPath } else { Risk::SeparateCopies };
        let text = format!("replicas are not bound to volume {names}, and get the files of their own node");
        RiskFinding::new(risk, text, "if they need the same files, add a constraint for one node")
    })
}

fn unfenced(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let names = writers::databases(view, spec, Mount::is_network_volume)?;
    (spec.labels.extensions().task.fencing_timeout.is_none() && allows_several_nodes(view, spec)).then(|| {
        let text = format!("if its node is cut off, the task and its replacement both write to {names}");
        let remedy = format!("add the label {}=30s", label::FENCING_TIMEOUT.name);
        RiskFinding::new(Risk::UnfencedVolume, text, remedy)
    })
}
