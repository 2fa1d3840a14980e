//! The removal of all backups of volumes that are no longer covered, which the retention keeps.

use std::collections::BTreeSet;

use backup_repository::{CLUSTER_REPOSITORY, Repository};
use consensus::UpdateError;
use control::Control;
use model::BackupTarget;
use store::{Coverage, UncoveredReason, View};

use crate::handle::{Listing, MANIFEST_FILE};
use crate::retention::named;
use crate::storage::{passphrase, read_only, writable};
use crate::{Backups, Content, Error, Manifest, Progress, Step, records};

/// What the removal of the backups of volumes changes.
#[derive(Default)]
struct Plan {
    /// The snapshots of the manifests that need no replacement.
    removed: Vec<String>,
    /// The snapshots of the manifests that also have other volumes, each with a manifest of only those.
    replaced: Vec<(String, Manifest)>,
    repositories: BTreeSet<String>,
}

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
        let Plan { removed, mut replaced, repositories } = plan(&listing, &present, volumes)?;
        let now = control.proposer().now();
        let clear = |view: &View| Ok::<_, UpdateError>(records::before_removal(view, volumes, now));
        control.proposer().update(clear).await?;
        let cluster = self.storage.open(&address, CLUSTER_REPOSITORY, &passphrase).await?;
        self.storage.forget(&cluster, &removed).await?;
        match self.replace_manifests(&cluster, &mut replaced).await {
            // The data of the volumes makes room for the remaining ones.
            Err(error) if error.is_full_target() => {}
            result => result?,
        }
        for name in repositories {
            progress(Step { subject: name.clone(), action: "removing".into(), ..Step::default() });
            let repository = self.storage.open(&address, &name, &passphrase).await?;
            // In this order, the snapshots of a backup that has begun or ended meanwhile stay.
            let snapshots = self.snapshot_ids(&repository).await?;
            self.confirm_removal(control, volumes).await?;
            let mut remaining = self.listing(&target).await?.manifests;
            remaining.extend(replaced.clone());
            let required = named(remaining.values()).remove(&name).unwrap_or_default();
            let unused: Vec<String> = snapshots.difference(&required).cloned().collect();
            self.storage.forget(&repository, &unused).await?;
            self.storage.reclaim(&repository, &Vec::from_iter(required)).await?;
        }
        self.replace_manifests(&cluster, &mut replaced).await
    }

    /// Writes each manifest before it removes the former one. After a failure, the rest remains `pending`.
    async fn replace_manifests(
        &self,
        cluster: &Repository,
        pending: &mut Vec<(String, Manifest)>,
    ) -> Result<(), Error> {
        while let Some((former, manifest)) = pending.last().cloned() {
            let content = serde_json::to_vec(&manifest).expect("all keys are text");
            self.save_file(cluster, MANIFEST_FILE, content).await?;
            self.storage.forget(cluster, &[former]).await?;
            pending.pop();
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

/// Returns the changes of the manifests of volumes, and their repositories among those that are present.
fn plan(listing: &Listing, present: &[String], volumes: &[String]) -> Result<Plan, Error> {
    let mut plan = Plan::default();
    for volume in volumes {
        // After an interrupted removal, no manifest names them.
        let prefix = format!("volumes/{volume}");
        let mut own = present.to_vec();
        own.retain(|name| name.rsplit_once('-').is_some_and(|(start, _)| start == prefix));
        let saved = listing.manifests.values().filter_map(|manifest| manifest.volume(volume));
        own.extend(saved.map(|it| it.repository.clone()));
        if own.is_empty() {
            return Err(Error::NoVolumeBackup(volume.clone()));
        }
        plan.repositories.extend(own.into_iter().filter(|name| present.contains(name)));
    }
    for (snapshot, manifest) in &listing.manifests {
        let mut others = manifest.volumes().to_vec();
        others.retain(|it| !volumes.contains(&it.name));
        if others.len() == manifest.volumes().len() {
            continue;
        }
        let rest = Manifest { content: Content::Volumes(others), ..manifest.clone() };
        if rest.volumes().is_empty() || listing.manifests.values().any(|it| *it == rest) {
            plan.removed.push(snapshot.clone());
        } else {
            plan.replaced.push((snapshot.clone(), rest));
        }
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SavedVolume;
    use crate::samples::manifest;

    #[test]
    fn only_the_backups_of_the_named_volumes_are_removed() {
        let saved = |name: &str| SavedVolume {
            name: name.into(),
            repository: format!("volumes/{name}-1"),
            ..SavedVolume::default()
        };
        let mut listing = Listing::default();
        for (id, names) in [("x", "a"), ("y", "a-b c"), ("former", "e f"), ("replacement", "e")] {
            let content = Content::Volumes(names.split(' ').map(saved).collect());
            listing.manifests.insert(id.to_owned(), Manifest { content, ..manifest("n 01-01T00") });
        }
        let present = ["a-1", "a-b-1", "interrupted-1"].map(|name| format!("volumes/{name}"));

        for (names, expected) in [
            ("a", "x volumes/a-1".to_owned()),
            ("a-b c", "y volumes/a-b-1".to_owned()),
            ("interrupted", "volumes/interrupted-1".to_owned()),
            ("a-b", "y=n:c volumes/a-b-1".to_owned()),
            ("c", "y=n:a-b".to_owned()),
            ("f", "former".to_owned()),
            ("a d", Error::NoVolumeBackup("d".into()).to_string()),
        ] {
            let volumes: Vec<String> = names.split(' ').map(str::to_owned).collect();

            let found = match plan(&listing, &present, &volumes) {
                Ok(Plan { removed, replaced, repositories }) => {
                    let kept = replaced.iter().flat_map(|(former, rest)| {
                        rest.volumes().iter().map(move |it| format!("{former}={}:{}", rest.id, it.name))
                    });
                    Vec::from_iter(removed.into_iter().chain(kept).chain(repositories)).join(" ")
                }
                Err(error) => error.to_string(),
            };

            assert_eq!(found, expected, "{names}");
        }
    }
}
