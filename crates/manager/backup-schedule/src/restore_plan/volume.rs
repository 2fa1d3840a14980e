//! The backup and the volumes that a request for one volume means.

use std::path::Path;

use control::{Error, ErrorKind, find};
use engine_json::BackupEntry;
use model::{
    FormatVersion, NodeId, PastRestore, RestoreKind, RestoredVolume, VolumeRestore, is_host_directory,
};
use store::View;

use crate::{
    BackupSelector, Content, Manifest, SavedMode, SavedVolume, Unreadable, check_choice, choose,
    restore_command,
};

/// The parameters of a request. Empty texts are absent.
pub struct VolumeRequest {
    pub name: String,
    pub at: BackupSelector,
    pub from: String,
    pub node: String,
    /// The name of a new volume that gets the content.
    pub new_name: String,
    /// The name of another bound volume that gets the content.
    pub into: String,
    /// Whether the user wants the other bound volumes to stay as they are.
    pub is_only: bool,
}

impl VolumeRequest {
    /// Returns `true` if the volumes that were saved with it are not read.
    fn is_alone(&self) -> bool {
        self.is_only || !self.new_name.is_empty() || !self.into.is_empty()
    }

    /// Refuses a request that contradicts itself, or that may mean several copies.
    pub fn check(&self, view: &View) -> Result<(), Error> {
        if is_host_directory(&self.new_name) || (!self.new_name.is_empty() && !self.into.is_empty()) {
            let message = "--as takes the name of a new volume, and excludes --into";
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        let name = &self.name;
        let has_several =
            view.volume_binding(name).is_some_and(|it| it.copies.len() > 1 || !it.displaced.is_empty());
        if has_several && self.from.is_empty() && !matches!(self.at, BackupSelector::Id(_)) {
            let message =
                format!("volume {name} has several copies: name the node of the saved one with --from");
            return Err(Error::new(ErrorKind::FailedPrecondition, message));
        }
        Ok(())
    }

    /// Returns the backup that is meant, and the named volume in it.
    pub fn find<'a>(
        &self,
        manifests: &'a [Manifest],
        unreadable: &[Unreadable],
    ) -> Result<(&'a Manifest, &'a SavedVolume), Error> {
        let Self { name, at, from, .. } = self;
        let is_meant = |saved: &SavedVolume| from.is_empty() || saved.host == *from || saved.node == *from;
        let candidates = manifests.iter().filter(|manifest| manifest.volume(name).is_some_and(is_meant));
        let chosen = choose(candidates, at).and_then(|it| Some((it, it.volume(name)?)));
        let Some((manifest, named)) = chosen else {
            let available = describe_available(manifests, name);
            return Err(Error::new(
                ErrorKind::NotFound,
                format!("volume {name} has no such backup: {available}"),
            ));
        };
        check_choice(manifest, at, unreadable)?;
        Ok((manifest, named))
    }

    /// Returns the backup with the volumes that are restored, of which there is at least one.
    pub fn choose(
        &self,
        view: &View,
        manifests: &[Manifest],
        unreadable: &[Unreadable],
    ) -> Result<Manifest, Error> {
        let (name, (manifest, named)) = (&self.name, self.find(manifests, unreadable)?);
        let volumes = if self.is_only
            && let Some(nested) = view.volume_bindings().find(|it| is_inside(&it.name, name))
        {
            let message = format!("{name} contains {}, which returns with it: omit --only", nested.name);
            return Err(Error::new(ErrorKind::FailedPrecondition, message));
        } else if !self.into.is_empty() {
            vec![self.redirected(view, named)?]
        } else if self.is_alone() {
            vec![named.clone()]
        } else {
            present_group(view, manifest, named)
        };
        Ok(Manifest { content: Content::Volumes(volumes), ..manifest.clone() })
    }

    /// Returns the restore of the volumes that [`Self::choose`] has returned.
    pub fn to_restore(&self, view: &View, manifest: &Manifest) -> Result<VolumeRestore, Error> {
        let saved = &manifest.volumes()[0];
        if !self.new_name.is_empty() && matches!(saved.mode, SavedMode::Command { .. }) {
            return Err(dump_error(saved, "which only its service can load"));
        }
        let mut restore = VolumeRestore { node: self.node.clone(), ..to_restore(view, manifest)? };
        if !self.new_name.is_empty() {
            restore.kind = RestoreKind::Create;
            restore.volumes =
                vec![RestoredVolume { name: self.new_name.clone(), ..RestoredVolume::default() }];
        }
        if self.is_alone() {
            restore.volumes[0].source.clone_from(&self.name);
        }
        Ok(restore)
    }

    /// Returns a saved volume as if it were a backup of the volume that gets its content.
    fn redirected(&self, view: &View, saved: &SavedVolume) -> Result<SavedVolume, Error> {
        let node = (!self.node.is_empty()).then(|| find::node(view, &self.node)).transpose();
        let node = node?.map(|node| node.id);
        let replicas = control::bound_replicas(view, &self.into, node)?;
        let services = || replicas.keys().filter_map(|name| view.service_by_name(name)).map(|it| &it.spec);
        let mut redirected = SavedVolume { name: self.into.clone(), ..saved.clone() };
        // Stacks from one compose file have services with the same last word.
        if let SavedMode::Command { service } = &mut redirected.mode
            && let Some(own) =
                services().max_by_key(|it| it.name.rsplit('_').next() == service.rsplit('_').next())
        {
            service.clone_from(&own.name);
        }
        Ok(SavedVolume { replicas, ..redirected })
    }
}

/// Returns the volumes of a backup, without those that now belong to other services or stacks than the named one does.
fn present_group(view: &View, manifest: &Manifest, named: &SavedVolume) -> Vec<SavedVolume> {
    let stacks =
        |name: &str| view.volume_binding(name).map(|it| view.stacks_of_binding(it)).unwrap_or_default();
    let is_included = |saved: &&SavedVolume| {
        // A directory of data does not take the checkout along that contains it.
        let is_sibling = !is_inside(&named.name, &saved.name)
            && stacks(&saved.name).is_subset(&stacks(&named.name))
            && control::accompanies(view, &to_volume(saved), &to_volume(named));
        saved.name == named.name || is_inside(&saved.name, &named.name) || is_sibling
    };
    manifest.volumes().iter().filter(is_included).cloned().collect()
}

/// Returns `true` for a host path below a directory.
fn is_inside(path: &str, directory: &str) -> bool {
    path != directory && Path::new(path).starts_with(directory)
}

/// Returns the restore of all volumes of a backup, on a node that is chosen later.
pub fn to_restore(view: &View, manifest: &Manifest) -> Result<VolumeRestore, Error> {
    for saved in manifest.volumes() {
        if matches!(saved.mode, SavedMode::Command { .. }) && restore_command(view, saved).is_none() {
            return Err(dump_error(saved, "which needs a restore_command in the policy of its service"));
        }
    }
    let is_own = view.cluster().is_some_and(|cluster| cluster.id.to_string() == manifest.cluster);
    let saved_at =
        if is_own && !manifest.is_foreign { manifest.instant.into() } else { PastRestore::UNRELATED };
    Ok(VolumeRestore {
        kind: RestoreKind::Replace,
        backup: manifest.id.clone(),
        saved_at: (view.format() >= FormatVersion::V7).then_some(saved_at),
        volumes: manifest.volumes().iter().map(to_volume).collect(),
        host: manifest.volumes().first().map(|saved| saved.host.clone()).unwrap_or_default(),
        node: String::new(),
    })
}

fn to_volume(saved: &SavedVolume) -> RestoredVolume {
    let dump_service = match &saved.mode {
        SavedMode::Freeze | SavedMode::Live => None,
        SavedMode::Command { service } => Some(service.clone()),
    };
    RestoredVolume {
        name: saved.name.clone(),
        source: saved.name.clone(),
        replicas: saved.replicas.clone(),
        dump_service,
        adoption: None,
    }
}

fn dump_error(saved: &SavedVolume, reason: &str) -> Error {
    let name = &saved.name;
    let message =
        format!("the backup of volume {name} is a dump, {reason}: `drover backup cat {name}` prints it");
    Error::new(ErrorKind::FailedPrecondition, message)
}

/// Describes the backups that a volume has, for a user who has asked for another one.
fn describe_available(manifests: &[Manifest], name: &str) -> String {
    match manifests.iter().filter(|it| it.volume(name).is_some()).min_by_key(|it| it.instant) {
        Some(oldest) => format!(
            "its oldest one is {} of {:.19}Z, and `drover backup ls --all` lists all",
            oldest.id,
            oldest.instant.to_fixed_width()
        ),
        None => "the target has none of this volume, and `drover backup ls` shows what is covered".to_owned(),
    }
}

/// Lists the volumes of a backup with what their restore on a node does.
pub fn describe_restore(
    view: &View,
    manifest: &Manifest,
    restore: &VolumeRestore,
    node: NodeId,
) -> Vec<BackupEntry> {
    let node = view.node(node).map(|node| node.name()).unwrap_or_default();
    let describe = |(saved, volume): (&SavedVolume, &RestoredVolume)| {
        let services = Vec::from_iter(control::restarted_services(view, volume)).join(", ");
        let mut details = if restore.kind == RestoreKind::Create {
            format!("creates volume {}", volume.name)
        } else if services.is_empty() {
            String::new()
        } else if restore.kind == RestoreKind::ReplaceUnavailable {
            // The node depends on where the earlier volumes go.
            format!("restarts {services}")
        } else {
            format!("restarts {services} on node {node}")
        };
        if let Some(note) = control::planned_migration_note(view, restore, volume) {
            details = if details.is_empty() { note } else { format!("{details}; {note}") };
        }
        BackupEntry { details, ..to_entry(manifest, saved) }
    };
    manifest.volumes().iter().zip(&restore.volumes).map(describe).collect()
}

/// Returns the line of a saved volume in the list of a restore.
pub fn to_entry(manifest: &Manifest, saved: &SavedVolume) -> BackupEntry {
    BackupEntry {
        name: saved.name.clone(),
        id: manifest.id.clone(),
        run: manifest.run.clone(),
        node: saved.host.clone(),
        time: Some(manifest.instant),
        size_bytes: saved.size_bytes,
        ..BackupEntry::default()
    }
}

#[cfg(test)]
mod tests {
    use engine_json::Time;

    use super::*;

    #[test]
    fn volume_takes_no_volume_of_another_stack_along() {
        let volumes = ["data", "shared"].map(|name| SavedVolume {
            name: name.into(),
            replicas: [("db".to_owned(), [1].into())].into(),
            ..SavedVolume::default()
        });
        let manifest = Manifest::new(Time::from_nanoseconds(1), Content::Volumes(volumes.to_vec()));
        for (stack, expected) in [("shop", 2), ("blog", 1)] {
            let view = testkit::notation::parse(&format!(
                "node a | db stack=shop volume=data volume=shared | web stack={stack} volume=shared \
                 | bound data a:x=db.1 | bound shared a:y=db.1+web.1"
            ));

            assert_eq!(present_group(&view, &manifest, &volumes[0]).len(), expected, "{stack}");
        }
    }

    #[test]
    fn oldest_backup_is_offered() {
        let manifests = [2, 1].map(|time| Manifest {
            version: Manifest::VERSION,
            id: format!("a{time}"),
            instant: Time::from_nanoseconds(time),
            run: String::new(),
            cluster: String::new(),
            writer: String::new(),
            is_foreign: false,
            content: Content::Volumes(vec![SavedVolume { name: "data".into(), ..SavedVolume::default() }]),
        });

        assert!(describe_available(&manifests, "data").contains("is a1 of"));
        assert!(describe_available(&manifests, "cache").contains("has none"));
    }
}
