//! The blobs of images, of project archives and of the registry.

use std::io;

use backup_repository::{ErrorKind, Repository, SaveOptions};
use futures_util::{StreamExt, TryStreamExt, stream};
use image::{ByteStream, Content, Digest};
use node_client::backup::{Blob, BlobKind, ClusterImage, SavedBlob, SavedImage, Storage};

use crate::{Error, NodeBackups, Tracker};

impl NodeBackups {
    pub(crate) async fn list_blobs(
        &self,
        image: ClusterImage,
        tracker: &Tracker,
    ) -> Result<Option<Vec<Blob>>, Error> {
        tracker.begin("reading", &image.name, 0);
        Ok(match image.storage {
            Storage::ImageStore => self.images.list_blobs(image.digest).await.map(|listed| {
                [blobs(listed.documents, BlobKind::Document), blobs(listed.layers, BlobKind::Layer)].concat()
            }),
            Storage::Registry => {
                let registry = self.registry.as_ref().ok_or(Error::NoRegistry)?;
                registry.list_blobs(image.digest).await?.map(|listed| blobs(listed, BlobKind::Registry))
            }
        })
    }

    pub(crate) async fn save_blob(
        &self,
        repository: &Repository,
        blob: Blob,
        tracker: &Tracker,
    ) -> Result<Option<SavedBlob>, Error> {
        let digest = blob.digest;
        tracker.begin("reading", &digest.short(), 0);
        let Some(Content { size_bytes, stream }) = self.open_blob(digest).await? else { return Ok(None) };
        tracker.begin("uploading", &digest.short(), size_bytes);
        let options = SaveOptions { tags: [digest.to_string()].into(), ..SaveOptions::default() };
        let (file, content) = (digest.hex(), verified(stream, digest));
        match self.client.save_stream(repository, &file, content, options, &|it| tracker.update(it)).await {
            Ok(snapshot) => Ok(Some(SavedBlob { blob, snapshot: snapshot.id, size_bytes })),
            Err(error) if error.kind == ErrorKind::Source => {
                tracing::warn!(%digest, %error, "cannot read a blob for a backup");
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn open_blob(&self, digest: Digest) -> Result<Option<Content>, Error> {
        if let Some(registry) = &self.registry
            && let Some(blob) = registry.local_blob(digest).await?
        {
            return Ok(Some(Content { size_bytes: blob.size_bytes, stream: blob.stream }));
        }
        Ok(self.images.open_blob(digest).await)
    }

    pub(crate) async fn restore_image(
        &self,
        repository: &Repository,
        saved: &SavedImage,
        tracker: &Tracker,
    ) -> Result<(), Error> {
        let SavedImage { image, blobs } = saved;
        tracker.begin(
            "downloading",
            &image.name,
            blobs.iter().map(|it| it.size_bytes).fold(0, u64::saturating_add),
        );
        let read = |digest: Digest| -> ByteStream {
            match blobs.iter().find(|it| it.blob.digest == digest) {
                Some(saved) => self.download(repository, &saved.snapshot, digest.hex(), tracker),
                None => stream::iter([Err(io::Error::other(format!("the backup lacks {digest}")))]).boxed(),
            }
        };
        match image.storage {
            Storage::ImageStore => {
                let documents: Vec<Digest> = blobs
                    .iter()
                    .filter(|it| it.blob.kind == BlobKind::Document)
                    .map(|it| it.blob.digest)
                    .collect();
                let tags = image.tags.iter().filter_map(|tag| tag.parse::<image::Reference>().ok()).collect();
                self.images.restore(&image.name, &documents, tags, &read).await.map_err(Box::new)?;
            }
            Storage::Registry => {
                let registry = self.registry.as_ref().ok_or(Error::NoRegistry)?;
                for SavedBlob { blob, .. } in blobs {
                    registry.restore_blob(blob.digest, read(blob.digest)).await?;
                }
            }
        }
        Ok(())
    }
}

fn blobs(digests: Vec<Digest>, kind: BlobKind) -> Vec<Blob> {
    digests.into_iter().map(|digest| Blob { digest, kind }).collect()
}

/// Ends a stream with an error unless its content has the digest.
fn verified(content: ByteStream, digest: Digest) -> ByteStream {
    let chunks =
        stream::try_unfold((content, digest.digester()), move |(mut content, mut digester)| async move {
            let Some(chunk) = content.try_next().await? else {
                let is_intact = digester.finish() == digest;
                return if is_intact {
                    Ok(None)
                } else {
                    Err(io::Error::other("its content has another digest"))
                };
            };
            digester.update(&chunk);
            Ok(Some((chunk, (content, digester))))
        });
    chunks.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn blob_with_other_content_ends_with_an_error() {
        for (text, is_intact) in [("layer", true), ("lay", false), ("", false)] {
            let content: ByteStream = stream::iter([Ok(bytes::Bytes::from(text))]).boxed();

            let read = verified(content, Digest::of(b"layer")).try_collect::<Vec<_>>().await;

            assert_eq!(read.is_ok(), is_intact, "{text}");
        }
    }
}
