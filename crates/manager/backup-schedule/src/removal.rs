//! The removal of all backups of volumes that are no longer covered, which the retention keeps.

use std::collections::BTreeSet;

use backup_repository::CLUSTER_REPOSITORY;
use control::Control;
use model::BackupTarget;
use store::{Coverage, UncoveredReason};

use crate::handle::Listing;
use crate::retention::named;
use crate::storage::{passphrase, read_only, writable};
use crate::{Backups, Error, Progress, Step};

impl Backups {
    /// Removes the backups of volumes, and frees their space at once. A repetition completes an interrupted removal.
    pub async fn remove(
        &self,
        control: &Control,
        volumes: &[String],
        progress: Progress<'_>,
    ) -> Result<(), Error> {
        let target = self.confirm_removal(control, volumes).await?;
        let (address, passphrase) = (writable(&target), passphrase(&target));
        let present = self.storage.list_repositories(&address, "volumes").await?;
        let listing = self.listing(&target).await?;
        let (manifests, repositories) = plan(&listing, &present, volumes)?;
        let cluster = self.storage.open(&address, CLUSTER_REPOSITORY, &passphrase).await?;
        self.storage.forget(&cluster, &manifests).await?;
        for name in repositories {
            progress(Step { subject: name.clone(), action: "removing".into(), ..Step::default() });
            let repository = self.storage.open(&address, &name, &passphrase).await?;
            // In this order, the snapshots of a backup that has begun or ended meanwhile stay.
            let snapshots = self.snapshot_ids(&repository).await?;
            self.confirm_removal(control, volumes).await?;
            let remaining = self.list(&target).await?;
            let required = named(&remaining).remove(&name).unwrap_or_default();
            let unused: Vec<String> = snapshots.difference(&required).cloned().collect();
            self.storage.forget(&repository, &unused).await?;
            self.storage.reclaim(&repository, &Vec::from_iter(required)).await?;
        }
        Ok(())
    }

    /// Returns the target, if this cluster owns it and saves none of the volumes.
    async fn confirm_removal(&self, control: &Control, volumes: &[String]) -> Result<BackupTarget, Error> {
        let view = control.linearizable_view().await?;
        let target = BackupTarget::clone(view.backup_target().ok_or(Error::NoTarget)?);
        if target.is_read_only() {
            return Err(Error::ReadOnly);
        }
        check_not_covered(&Coverage::of(&view), volumes)?;
        let owner = self.storage.owner(&read_only(&target)).await?;
        if owner.as_ref() == Some(&target.owner) { Ok(target) } else { Err(Error::NotOwner) }
    }
}

fn check_not_covered(coverage: &Coverage, volumes: &[String]) -> Result<(), Error> {
    let covered = coverage.groups.iter().flat_map(|group| &group.copies).map(|copy| &copy.name);
    let awaited = coverage.uncovered.iter().filter(|it| it.reason == UncoveredReason::NotCreated);
    let found = covered.chain(awaited.map(|it| &it.name)).find(|name| volumes.contains(name));
    found.map_or(Ok(()), |name| Err(Error::StillCovered(name.clone())))
}

/// Returns the snapshots of the manifests of volumes, and their repositories among those that are present.
fn plan(
    listing: &Listing,
    present: &[String],
    volumes: &[String],
) -> Result<(Vec<String>, BTreeSet<String>), Error> {
    let (mut manifests, mut repositories) = (BTreeSet::<String>::new(), BTreeSet::<String>::new());
    for volume in volumes {
        // After an interrupted removal, no manifest names them.
        let prefix = format!("volumes/{volume}");
        let mut own = present.to_vec();
        own.retain(|name| name.rsplit_once('-').is_some_and(|(start, _)| start == prefix));
        for (snapshot, manifest) in &listing.manifests {
            let Some(saved) = manifest.volume(volume) else { continue };
            if let Some(other) = manifest.volumes().iter().find(|it| !volumes.contains(&it.name)) {
                return Err(Error::SharedBackup(other.name.clone()));
            }
            manifests.insert(snapshot.clone());
            own.push(saved.repository.clone());
        }
        if own.is_empty() {
            return Err(Error::NoVolumeBackup(volume.clone()));
        }
        repositories.extend(own.into_iter().filter(|name| present.contains(name)));
    }
    Ok((Vec::from_iter(manifests), repositories))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::manifest;
    use crate::{Content, Manifest, SavedVolume};

    #[test]
    fn only_the_backups_of_the_named_volumes_are_removed() {
        let saved = |name: &str| SavedVolume {
            name: name.into(),
            repository: format!("volumes/{name}-1"),
            ..SavedVolume::default()
        };
        let mut listing = Listing::default();
        for (id, names) in [("x", "a"), ("y", "a-b c")] {
            let content = Content::Volumes(names.split(' ').map(saved).collect());
            listing.manifests.insert(id.to_owned(), Manifest { content, ..manifest("n 01-01T00") });
        }
        let present = ["a-1", "a-b-1", "interrupted-1"].map(|name| format!("volumes/{name}"));

        for (names, expected) in [
            ("a", "x volumes/a-1".to_owned()),
            ("a-b c", "y volumes/a-b-1".to_owned()),
            ("interrupted", "volumes/interrupted-1".to_owned()),
            ("c", Error::SharedBackup("a-b".into()).to_string()),
            ("a d", Error::NoVolumeBackup("d".into()).to_string()),
        ] {
            let volumes: Vec<String> = names.split(' ').map(str::to_owned).collect();

            let found = match plan(&listing, &present, &volumes) {
                Ok((manifests, repositories)) => [manifests, Vec::from_iter(repositories)].concat().join(" "),
                Err(error) => error.to_string(),
            };

            assert_eq!(found, expected, "{names}");
        }
    }
}
