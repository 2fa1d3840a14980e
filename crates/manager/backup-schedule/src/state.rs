//! The backup of the cluster state and its images in the target.

use std::collections::BTreeSet;

use backup::{Backup, Passphrase};
use backup_repository::{CLUSTER_REPOSITORY, Repository};
use engine_json::Time;
use file_system::unblock;
use node_client::backup::IMAGE_REPOSITORY;

use crate::attempt::Attempt;
use crate::handle::STATE_FILE;
use crate::retention::Rule;
use crate::{Content, Error, Manifest, SavedImage, SavedState, Step};

/// The name of the subject for users.
pub(crate) const STATE: &str = "cluster state";

impl Attempt<'_> {
    pub async fn save_state(&self) -> Result<Manifest, Error> {
        let (cluster, blobs) = (self.open(CLUSTER_REPOSITORY).await?, self.open(IMAGE_REPOSITORY).await?);
        let result = self.write_state(&cluster, &blobs).await;
        let rule = Rule::Periods { current: self.target.keep, of_target: self.target.keep };
        let rules = [(CLUSTER_REPOSITORY.to_owned(), rule)].into();
        self.clean_up(&result, &rules, &[cluster, blobs]).await;
        result
    }

    async fn write_state(&self, cluster: &Repository, blobs: &Repository) -> Result<Manifest, Error> {
        self.repair_if_damaged(cluster, BTreeSet::new()).await?;
        let previous = self.reusable_images(blobs).await?;
        let view = self.control.linearizable_view().await.map_err(Error::Read)?;
        let instant = Time::from(self.control.proposer().now());
        let saved = self.nodes.save_all_images(&view, blobs, &previous, &|step| self.report(step)).await;
        let saved = saved.map_err(Error::Images)?;

        self.report(Step { subject: STATE.into(), action: "uploading".into(), ..Step::default() });
        // It is the file of `swarm backup`, so that `restic dump` suffices to restore from it.
        let passphrase = Passphrase::parse(self.target.passphrase.0.as_bytes())?;
        let (encryption, backup) = (self.backups.encryption.clone(), Backup::new(view, instant));
        let encrypt = move || encryption.encrypt(&backup, &passphrase).into_bytes();
        let snapshot = self.save_file(STATE_FILE, unblock(&*self.backups.file_system, encrypt).await).await?;
        let state = SavedState {
            snapshot: snapshot.id,
            size_bytes: snapshot.size_bytes,
            images: saved.images,
            missing_images: saved.missing,
        };
        self.commit(instant, Content::State(state)).await
    }

    /// Returns the images of the newest backup whose snapshots are intact, as far as is known.
    async fn reusable_images(&self, repository: &Repository) -> Result<Vec<SavedImage>, Error> {
        let listed = self.backups.snapshot_ids(repository).await?;
        let manifests = self.listing().await?.into_manifests();
        let mut images = manifests
            .iter()
            .rev()
            .find_map(Manifest::state)
            .map(|state| state.images.clone())
            .unwrap_or_default();
        images.retain(|image| image.snapshots().all(|id| listed.contains(id)));
        let reused = images.iter().flat_map(|image| image.snapshots()).map(str::to_owned).collect();
        Ok(if self.repair_if_damaged(repository, reused).await? { Vec::new() } else { images })
    }
}
