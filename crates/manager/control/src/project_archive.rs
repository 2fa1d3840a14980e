//! The part of the cluster state that concerns project archives.

use image_reference::Digest;
use model::{Cluster, KeptImage, ProjectArchive, SecretData};
use store::Change;

use crate::{Control, Error};

impl Control {
    /// Returns the salt of the archives of a stack, which never changes. The first call creates the key of the cluster.
    pub async fn archive_salt(&self, stack: &str) -> Result<String, Error> {
        let key =
            |view: &store::View| Some(view.cluster()?.archive_key.0.clone()).filter(|key| !key.is_empty());
        let mut view = self.view();
        if key(&view).is_none() {
            let created = self.proposer.update(|view| {
                let change = view.cluster().filter(|_| key(view).is_none()).map(|cluster| {
                    let archive_key = SecretData(rand::random::<[u8; 32]>().to_vec());
                    Change::Put(Cluster { archive_key, ..Cluster::clone(cluster) }.into())
                });
                Ok::<_, Error>(change.into_iter().collect())
            });
            created.await?;
            view = self.linearizable_view().await?;
        }
        let mut input = key(&view).ok_or_else(|| Error::not_found("key of stack", stack))?;
        // The fixed length keeps one salt from being extended to another.
        input.extend_from_slice(Digest::of(stack.as_bytes()).as_bytes());
        Ok(Digest::of(&input).hex())
    }

    /// Ends the backoff of the keepers that have found an archive lost.
    pub async fn retry_keepers(&self, archive: &ProjectArchive) -> Result<(), Error> {
        let retried = self.proposer.update(|view| {
            let change = view.kept_image(&archive.to_string()).and_then(|stored| {
                let mut image = KeptImage::clone(stored);
                image.retry_failed();
                (image != **stored).then(|| Change::Put(image.into()))
            });
            Ok::<_, Error>(change.into_iter().collect())
        });
        retried.await.map(drop)
    }
}
