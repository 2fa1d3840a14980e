//! The removal of all backups of volumes that are no longer covered, which the retention keeps.

use std::collections::BTreeSet;

use backup_repository::CLUSTER_REPOSITORY;
use consensus::UpdateError;
use control::Control;
use model::BackupTarget;
use store::{Coverage, UncoveredReason, View};

use crate::group::repository_prefix;
use crate::handle::Listing;
use crate::retention::named;
use crate::storage::{passphrase, read_only, writable};
use crate::tombstone::Reason;
use crate::{Backups, Error, Manifest, Progress, Step, records};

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
        let (mut candidates, mut found) = (Vec::new(), BTreeSet::new());
        for name in repositories(&listing, &present, volumes)? {
            let repository = self.storage.open(&address, &name, &passphrase).await?;
            let snapshots = self.snapshot_ids(&repository).await?;
            found.extend(snapshots.clone());
            candidates.push((repository, snapshots));
        }
        let removed = removed_snapshots(&listing, found, volumes);
        let cluster = self.storage.open(&address, CLUSTER_REPOSITORY, &passphrase).await?;
        // In this order, the new snapshots of a volume that is covered again stay.
        self.confirm_removal(control, volumes).await?;
        clear_records(control, volumes).await?;
        self.write_tombstone(&cluster, Reason::Requested, &removed).await?;
        // A backup that has begun meanwhile may have reused a removed snapshot.
        clear_records(control, volumes).await?;
        let remaining = self.listing(&target).await?;
        self.storage.forget(&cluster, &remaining.obsolete).await?;
        let mut required = named(remaining.manifests.values());
        for (repository, snapshots) in candidates {
            progress(Step { subject: repository.name.clone(), action: "removing".into(), ..Step::default() });
            let own: Vec<String> = removed.iter().filter(|id| snapshots.contains(*id)).cloned().collect();
            self.storage.forget(&repository, &own).await?;
            let required = Vec::from_iter(required.remove(&repository.name).unwrap_or_default());
            self.storage.reclaim(&repository, &required).await?;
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

async fn clear_records(control: &Control, volumes: &[String]) -> Result<(), Error> {
    let now = control.proposer().now();
    let clear = |view: &View| Ok::<_, UpdateError>(records::before_removal(view, volumes, now));
    control.proposer().update(clear).await?;
    Ok(())
}

fn check_not_covered(coverage: &Coverage, volumes: &[String]) -> Result<(), Error> {
    let covered = coverage.groups.iter().flat_map(|group| &group.copies).map(|copy| &copy.name);
    let awaited = coverage.uncovered.iter().filter(|it| it.reason == UncoveredReason::NotCreated);
    let found = covered.chain(awaited.map(|it| &it.name)).find(|name| volumes.contains(name));
    found.map_or(Ok(()), |name| Err(Error::StillCovered(name.clone())))
}

/// Returns the repositories of volumes, among those that are present.
fn repositories(
    listing: &Listing,
    present: &[String],
    volumes: &[String],
) -> Result<BTreeSet<String>, Error> {
    let mut names = BTreeSet::new();
    for volume in volumes {
        // After an interrupted removal, no manifest names them.
        let prefix = repository_prefix(volume);
        let mut own = present.to_vec();
        own.retain(|name| name.rsplit_once('-').is_some_and(|(start, _)| start == prefix));
        let saved = listing.manifests.values().filter_map(|manifest| manifest.volume(volume));
        own.extend(saved.map(|it| it.repository.clone()));
        if own.is_empty() {
            return Err(Error::NoVolumeBackup(volume.clone()));
        }
        names.extend(own.into_iter().filter(|name| present.contains(name)));
    }
    Ok(names)
}

/// Returns the snapshots of volumes: those `found` in their repositories, and lost ones that a backup names.
fn removed_snapshots(listing: &Listing, mut found: BTreeSet<String>, volumes: &[String]) -> Vec<String> {
    for saved in listing.manifests.values().flat_map(Manifest::volumes) {
        if volumes.contains(&saved.name) {
            found.insert(saved.snapshot.clone());
        } else {
            // The name of a repository has only the start of a long name.
            found.remove(&saved.snapshot);
        }
    }
    Vec::from_iter(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::manifest;
    use crate::{Content, SavedVolume};

    #[test]
    fn only_the_backups_of_the_named_volumes_are_removed() {
        let saved = |name: &str| SavedVolume {
            name: name.into(),
            repository: format!("volumes/{name}-1"),
            snapshot: name.into(),
            ..SavedVolume::default()
        };
        let mut listing = Listing::default();
        for (id, names) in [("x", "a"), ("y", "a-b c")] {
            let content = Content::Volumes(names.split(' ').map(saved).collect());
            listing.manifests.insert(id.to_owned(), Manifest { content, ..manifest("n 01-01T00") });
        }
        let present = ["a-1", "a-b-1", "interrupted-1"].map(|name| format!("volumes/{name}"));

        for (names, expected) in [
            ("a", "a unnamed volumes/a-1".to_owned()),
            ("a-b c", "a-b c unnamed volumes/a-b-1".to_owned()),
            ("interrupted", "unnamed volumes/interrupted-1".to_owned()),
            ("a-b", "a-b unnamed volumes/a-b-1".to_owned()),
            ("c", "c unnamed".to_owned()),
            ("a d", Error::NoVolumeBackup("d".into()).to_string()),
        ] {
            let volumes: Vec<String> = names.split(' ').map(str::to_owned).collect();

            let removed = removed_snapshots(&listing, ["a", "unnamed"].map(str::to_owned).into(), &volumes);
            let found = match repositories(&listing, &present, &volumes) {
                Ok(own) => Vec::from_iter(removed.into_iter().chain(own)).join(" "),
                Err(error) => error.to_string(),
            };

            assert_eq!(found, expected, "{names}");
        }
    }
}
