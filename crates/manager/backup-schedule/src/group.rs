//! The backup of a group of copies.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::Time;
use model::{BackupMode, TaskState};
use node_client::backup::{SaveGroup, SaveMethod, SaveVolume, SavedCopy, TaskCommand, VolumeSnapshot};
use store::{BackupGroup, CoveredCopy, View};

use crate::attempt::Attempt;
use crate::retention::Rule;
use crate::{Content, Error, Manifest, SavedMode, SavedVolume, dump_error};

/// Makes a pipeline fail with any of its programs. A shell without the option would exit, so a subshell tries it first.
const ENABLE_PIPEFAIL: &str = "(set -o pipefail) 2>/dev/null && set -o pipefail";

impl Attempt<'_> {
    pub async fn save_group(&self, group: &BackupGroup) -> Result<Manifest, Error> {
        let host =
            self.control.view().node(group.node).map_or_else(|| group.node.to_string(), |node| node.name());
        if let Some(lost) = group.copies.iter().find(|copy| copy.is_lost) {
            return Err(Error::LostCopy { volume: lost.name.clone(), host });
        }
        let request = self.request(group).await?;
        let repositories: Vec<_> = request.volumes.iter().map(|volume| volume.repository.clone()).collect();
        let result = self.save_copies(group, request, &host, &repositories).await;
        let (current, of_target) = (group.keep(), self.target.keep);
        let mut rules = BTreeMap::new();
        for (copy, repository) in group.copies.iter().zip(&repositories) {
            let is_used =
                copy.replicas.keys().any(|name| self.control.view().service_by_name(name).is_some());
            rules.insert(
                repository.name.clone(),
                if is_used { Rule::Periods { current, of_target } } else { Rule::Distinct },
            );
        }
        self.clean_up(&result, &rules, &repositories).await;
        result
    }

    async fn save_copies(
        &self,
        group: &BackupGroup,
        request: SaveGroup,
        host: &str,
        repositories: &[backup_repository::Repository],
    ) -> Result<Manifest, Error> {
        let dump_task = |volume: &SaveVolume| match &volume.method {
            SaveMethod::Dump(command) => command.task.parse().ok(),
            SaveMethod::StagingCopy | SaveMethod::Live => None,
        };
        let (view, tasks) =
            (self.control.view(), Vec::from_iter(request.volumes.iter().filter_map(dump_task)));
        let saved = self.nodes.save_group(group.node, request, &|step| self.report(step)).await;
        let saved = saved.map_err(|error| dump_error::mask(error, &view, &tasks));
        let saved = saved.map_err(|source| Error::Node { host: host.to_owned(), source })?;
        let keep = (group.keep() != self.target.keep).then(|| group.keep().to_string());
        let mut volumes = Vec::new();
        for ((copy, repository), result) in group.copies.iter().zip(repositories).zip(saved.volumes) {
            volumes.push(describe(copy, result, host, repository, keep.clone()));
        }
        // The order of backups must not depend on the clock of a node.
        let instant =
            saved.instant.min(Time::from(self.control.proposer().now())).max(Time::from(self.started_at));
        self.commit(instant, Content::Volumes(volumes)).await
    }

    async fn request(&self, group: &BackupGroup) -> Result<SaveGroup, Error> {
        let view = self.control.view();
        let cluster = view.cluster().ok_or(Error::NoCluster)?.id.to_string();
        let mut manifests = self.listing().await?.into_manifests();
        manifests.retain(|manifest| manifest.cluster == cluster);
        let mut volumes = Vec::new();
        for copy in &group.copies {
            let (id, method) = (copy.id.to_string(), method(copy, &view)?);
            let last = last_backup(copy, &manifests, &bound_ids(&copy.name, &view));
            let name = last.map_or_else(|| new_repository(copy), |it| it.repository.clone());
            let repository = self.open(&name).await?;
            let reused = BTreeSet::from_iter(last.map(|it| it.snapshot.clone()));
            let was_damaged = self.repair_if_damaged(&repository, reused).await?;
            let reusable = last.filter(|it| !was_damaged && it.copy == id && it.mode == mode(copy).0);
            let previous = reusable.map(|it| VolumeSnapshot {
                id: it.snapshot.clone(),
                size_bytes: it.size_bytes,
                fingerprint: it.fingerprint.clone(),
            });
            let binding = view.volume_binding(&copy.name).filter(|_| model::is_host_directory(&copy.name));
            let directory_id =
                binding.and_then(|it| it.copies.get(&copy.node)?.state.id()).map(|id| id.to_string());
            volumes.push(SaveVolume {
                name: copy.name.clone(),
                id,
                directory_id,
                repository,
                method,
                previous,
            });
        }
        Ok(SaveGroup { volumes, max_pause: group.max_pause(), tags: BTreeSet::new() })
    }
}

/// Returns `true` unless a move or a restore has replaced a copy of a group.
pub(crate) fn is_bound(group: &BackupGroup, view: &View) -> bool {
    group.copies.iter().all(|copy| bound_ids(&copy.name, view).contains(&copy.id.to_string()))
}

/// Returns `true` if a dump command of a group has been changed or removed, which is how users end one that hangs.
pub(crate) fn has_outdated_dump(group: &BackupGroup, view: &View) -> bool {
    let dump = |copy: &CoveredCopy| match &copy.policy.mode {
        BackupMode::Command { command, .. } => Some((copy.subject(), command.clone())),
        BackupMode::Freeze | BackupMode::Live => None,
    };
    group.copies.iter().filter_map(dump).any(|started| {
        !BackupGroup::all(view).iter().flat_map(|it| &it.copies).filter_map(dump).any(|it| it == started)
    })
}

fn bound_ids(name: &str, view: &View) -> Vec<String> {
    let copies = view.volume_binding(name).into_iter().flat_map(|binding| &binding.copies);
    copies.filter_map(|(node, copy)| Some(view.id_for_backups(name, *node, copy)?.to_string())).collect()
}

/// Returns the newest backup of a copy, or else of the copy that it has replaced, whose repository it continues.
fn last_backup<'a>(
    copy: &CoveredCopy,
    manifests: &'a [Manifest],
    bound: &[String],
) -> Option<&'a SavedVolume> {
    let mut repositories = BTreeSet::new();
    let saved = manifests.iter().rev().filter_map(|manifest| manifest.volume(&copy.name));
    let newest: Vec<_> = saved.filter(|it| repositories.insert(it.repository.clone())).collect();
    // A replica uses one copy, so that no two continue the same repository.
    let has_first_replica = |saved: &SavedVolume| {
        let first = saved.replicas.iter().find_map(|(service, slots)| Some((service, slots.first()?)));
        first.is_some_and(|(service, slot)| {
            copy.replicas.get(service).is_some_and(|slots| slots.contains(slot))
        })
    };
    let id = copy.id.to_string();
    let own = newest.iter().find(|it| it.copy == id);
    own.or_else(|| newest.iter().find(|it| !bound.contains(&it.copy) && has_first_replica(it))).copied()
}

/// Returns a name that a repeated attempt gets again, and that fits into the name of a file.
fn new_repository(copy: &CoveredCopy) -> String {
    format!("{}-{:08x}", repository_prefix(&copy.name), copy.id.bits() & 0xffff_ffff)
}

/// Returns the start of the names of the repositories of a volume or a host directory.
pub(crate) fn repository_prefix(name: &str) -> String {
    let is_special = |c: char| !c.is_ascii_alphanumeric() && !"_.-".contains(c);
    format!("volumes/{:.200}", name.replace(is_special, "_"))
}

fn method(copy: &CoveredCopy, view: &View) -> Result<SaveMethod, Error> {
    let (service, command) = match &copy.policy.mode {
        BackupMode::Freeze => return Ok(SaveMethod::StagingCopy),
        BackupMode::Live => return Ok(SaveMethod::Live),
        BackupMode::Command { service, command, restore_command: _ } => (service, command),
    };
    let id = view.service_by_name(service).map(|service| service.id);
    let task = view.tasks_on_node(copy.node).find(|task| {
        Some(task.service) == id
            && copy.replicas.get(service).is_some_and(|slots| slots.contains(&task.slot))
            && task.status.state == TaskState::Running
            && task.desired_state == TaskState::Running
    });
    let task = task.ok_or_else(|| Error::NoTask { service: service.clone(), volume: copy.name.clone() })?;
    let arguments = vec!["sh".into(), "-c".into(), format!("{ENABLE_PIPEFAIL}; {command}")];
    Ok(SaveMethod::Dump(TaskCommand { task: task.id.to_string(), arguments }))
}

/// Returns the mode of a copy, and its restore command.
fn mode(copy: &CoveredCopy) -> (SavedMode, Option<String>) {
    match copy.policy.mode.clone() {
        BackupMode::Freeze => (SavedMode::Freeze, None),
        BackupMode::Live => (SavedMode::Live, None),
        BackupMode::Command { service, command: _, restore_command } => {
            (SavedMode::Command { service }, restore_command)
        }
    }
}

fn describe(
    copy: &CoveredCopy,
    saved: SavedCopy,
    host: &str,
    repository: &backup_repository::Repository,
    keep: Option<String>,
) -> SavedVolume {
    let (mode, restore_command) = mode(copy);
    SavedVolume {
        name: saved.name,
        stack: copy.stacks.first().cloned(),
        labels: saved.labels,
        replicas: copy.replicas.clone(),
        node: copy.node.to_string(),
        host: host.to_owned(),
        copy: copy.id.to_string(),
        repository: repository.name.clone(),
        snapshot: saved.snapshot.id,
        fingerprint: saved.snapshot.fingerprint,
        size_bytes: saved.snapshot.size_bytes,
        mode,
        restore_command,
        keep,
    }
}

#[cfg(test)]
mod tests {
    use model::VolumeId;

    use super::*;
    use crate::samples::{copy, manifest};

    #[test]
    fn moved_copy_continues_the_repository_of_its_replica() {
        let manifests = [1, 2].map(|slot| {
            let CoveredCopy { name, id, replicas, .. } = copy("data", slot);
            let saved = SavedVolume {
                name,
                copy: id.to_string(),
                replicas,
                repository: format!("r{slot}"),
                ..Default::default()
            };
            Manifest { content: Content::Volumes(vec![saved]), ..manifest("a 03-01T00") }
        });
        let bound = [VolumeId::from_bits(2).to_string()];

        for (id, slot, expected) in [(2, 2, Some("r2")), (9, 1, Some("r1")), (9, 2, None), (9, 3, None)] {
            let copy = CoveredCopy { id: VolumeId::from_bits(id), ..copy("data", slot) };

            let last = last_backup(&copy, &manifests, &bound);

            assert_eq!(last.map(|it| it.repository.as_str()), expected, "{id} {slot}");
        }
    }

    #[test]
    fn changed_command_outdates_a_dump() {
        let view = |labels: &str| {
            testkit::notation::parse(&format!("node a | db volume=p {labels} | bound p a:x=db.1"))
        };
        for (before, after, expected) in [
            ("drover.backup.command=a", "drover.backup.command=a drover.backup.keep=9y", false),
            ("drover.backup.command=a", "drover.backup.command=b", true),
            ("drover.backup.command=a", "drover.backup.enabled=false", true),
            ("", "drover.backup.command=a", false),
        ] {
            assert_eq!(
                has_outdated_dump(&BackupGroup::all(&view(before))[0], &view(after)),
                expected,
                "{after}"
            );
        }
    }
}
