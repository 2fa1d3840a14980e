//! Saves and restores all images that only the cluster has.
//!
//! Each blob is a snapshot, so that it needs no staging copy, and a shared layer is transferred once. Managers do the
//! work, and read from other nodes what they lack: no worker gets the key to all images.

use std::collections::{BTreeMap, BTreeSet};

use backup_repository::Repository;
use http::StatusCode;
use image_reference::Digest;
use model::{NodeId, NodeState};
use store::View;

use super::{
    Blob, ClusterImage, HeldImage, OnProgress, Operation, Progress, SavedBlob, SavedImage, Storage,
    cluster_images,
};
use crate::{Error, NodeClient};

/// The repository of all images.
pub const IMAGE_REPOSITORY: &str = "images/blobs";

/// The result of [`NodeClient::save_all_images`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SavedImages {
    pub images: Vec<SavedImage>,
    /// A message for each image that neither a reachable node nor the previous backup has.
    pub missing: Vec<String>,
}

struct ImageSaver<'a> {
    client: &'a NodeClient,
    repository: &'a Repository,
    progress: OnProgress<'a>,
    previous: BTreeMap<(Storage, Digest), &'a SavedImage>,
    blobs: BTreeMap<Digest, SavedBlob>,
}

impl NodeClient {
    /// Saves the [`cluster_images`]. The snapshots of `previous` must be intact, since they are reused.
    pub async fn save_all_images(
        &self,
        view: &View,
        repository: &Repository,
        previous: &[SavedImage],
        progress: OnProgress<'_>,
    ) -> Result<SavedImages, Error> {
        let blobs = previous.iter().flat_map(|it| &it.blobs).map(|it| (it.blob.digest, it.clone())).collect();
        let previous = previous.iter().map(|it| ((it.image.storage, it.image.digest), it)).collect();
        let mut saver = ImageSaver { client: self, repository, progress, previous, blobs };
        let mut result = SavedImages::default();
        for held in cluster_images(view) {
            let node = choose_manager(view, &held.holders)?;
            let mut saved = saver.save(node, held.image.clone()).await?;
            if saved.is_none() && held.image.storage == Storage::Registry {
                // The node that received the push may be lost, while others have pulled the image.
                saved = saver
                    .save(node, ClusterImage { storage: Storage::ImageStore, ..held.image.clone() })
                    .await?;
            }
            if saved.is_none() && held.is_confirmed {
                result.missing.push(describe_missing(view, &held));
            }
            result.images.extend(saved);
        }
        Ok(result)
    }

    /// Restores images on one manager, from which other nodes copy them. It continues after an image that the manager
    /// cannot restore, and returns the first error. The call can be repeated.
    pub async fn restore_all_images(
        &self,
        view: &View,
        repository: &Repository,
        images: &[SavedImage],
        progress: OnProgress<'_>,
    ) -> Result<(), Error> {
        let mut failure = None;
        for image in images {
            let node = choose_manager(view, &BTreeSet::new())?;
            let operation = Operation::RestoreImage { repository: repository.clone(), image: image.clone() };
            match self.run_operation::<()>(node, operation, progress).await {
                Err(error @ Error::Refused { .. }) => failure = failure.or(Some(error)),
                result => result?,
            }
        }
        failure.map_or(Ok(()), Err)
    }
}

impl ImageSaver<'_> {
    /// Returns `None` if a part of the image is on no reachable node.
    async fn save(&mut self, node: NodeId, image: ClusterImage) -> Result<Option<SavedImage>, Error> {
        if let Some(previous) = self.previous.get(&(image.storage, image.digest)) {
            return Ok(Some(SavedImage { image, blobs: previous.blobs.clone() }));
        }
        let (report, name) = (self.progress, image.name.clone());
        let progress = move |step: Progress| report(Progress { subject: name.clone(), ..step });
        let listed: Option<Vec<Blob>> =
            self.client.run_operation(node, Operation::ListBlobs(image.clone()), &progress).await?;
        let Some(listed) = listed else { return Ok(None) };
        let mut blobs = Vec::new();
        for blob in listed {
            let mut saved = self.blobs.get(&blob.digest).cloned();
            if saved.is_none() {
                let operation = Operation::SaveBlob { repository: self.repository.clone(), blob };
                saved = self.client.run_operation(node, operation, &progress).await?;
            }
            let Some(saved) = saved else { return Ok(None) };
            self.blobs.insert(blob.digest, saved.clone());
            blobs.push(SavedBlob { blob, ..saved });
        }
        Ok(Some(SavedImage { image, blobs }))
    }
}

fn choose_manager(view: &View, holders: &BTreeSet<NodeId>) -> Result<NodeId, Error> {
    let ready = view.managers().filter(|node| node.status.state == NodeState::Ready);
    let best = ready.min_by_key(|node| (!holders.contains(&node.id), node.has_disk_pressure()));
    best.map(|node| node.id).ok_or_else(|| Error::Refused {
        status: StatusCode::SERVICE_UNAVAILABLE,
        message: "no manager is ready".to_owned(),
    })
}

fn describe_missing(view: &View, held: &HeldImage) -> String {
    let names: Vec<String> = held.holders.iter().filter_map(|id| Some(view.node(*id)?.name())).collect();
    let last =
        if names.is_empty() { String::new() } else { format!("; it was last on {}", names.join(", ")) };
    format!("{}: no reachable node has an intact copy{last}", held.image.name)
}
