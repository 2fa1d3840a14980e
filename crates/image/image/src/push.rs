//! Pushing of images: missing layers, configuration, and finally the manifest.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use registry_client::manifest::{
    DOCKER_CONFIG, DOCKER_MANIFEST, Document, OCI_CONFIG, OCI_MANIFEST, media_type_of,
};
use registry_client::{Access, Auth, Blob, BlobSource, Digest, Reference, Repository, oci};

use crate::byte_stream::{self, ByteStream, ChunkWriter};
use crate::disk::{self, disk_error};
use crate::error::Error;
use crate::layer_blob::LayerCompression;
use crate::layers::{Layer, LayerBlob, Pin};
use crate::progress::{ProgressDetail, ProgressReporter, PushResult};
use crate::store::{ImageStore, blob_path, manifest_path, no_such_image, run_blocking};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// An image that is being pushed.
struct ImageToPush {
    id: Digest,
    config: Bytes,
    /// From the lowest to the topmost. A layer may occur several times.
    layers: Vec<Layer>,
    /// The manifest with which the image was pulled.
    manifest: Option<Vec<u8>>,
    /// Protect the layers from removal during the push.
    _pins: Vec<Pin>,
}

impl ImageStore {
    /// Pushes an image to the registry in its name, and adds the resulting digest to its references.
    ///
    /// Layers that the registry already has are not uploaded. Pulled layers are recognized by their original digests,
    /// and mounted from other repositories of the same registry. New layers are compressed with gzip, with reproducible
    /// output.
    pub async fn push(
        &self,
        name: &Reference,
        auth: Option<&Auth>,
        reporter: &ProgressReporter,
    ) -> Result<PushResult, Error> {
        let mut pushed = self.push_all(std::slice::from_ref(name), auth, reporter).await?;
        Ok(pushed.pop().expect("one name was pushed"))
    }

    /// Pushes several tags of one repository, one after the other.
    pub async fn push_all(
        &self,
        names: &[Reference],
        auth: Option<&Auth>,
        reporter: &ProgressReporter,
    ) -> Result<Vec<PushResult>, Error> {
        let mut pushed = Vec::new();
        for name in names {
            let (images, requested) = (self.clone(), name.clone());
            let outgoing = run_blocking(move || images.prepare_push(&requested)).await?;
            if pushed.is_empty() {
                let repository = format!("{}/{}", name.registry(), name.repository());
                reporter.report_status(None, format!("The push refers to repository [{repository}]")).await;
            }
            pushed.push(self.push_one(name, outgoing, auth, reporter).await?);
        }
        Ok(pushed)
    }

    /// Returns the references with a tag in the same repository.
    pub fn repository_tags(&self, repository: &Reference) -> Result<Vec<Reference>, Error> {
        let state = self.inner.lock_state();
        let names = state.index.tables().references.keys().filter_map(|name| name.parse::<Reference>().ok());
        let is_tag = |name: &Reference| name.is_same_repository(repository) && name.digest().is_none();
        let names: Vec<Reference> = names.filter(is_tag).collect();
        if names.is_empty() { Err(Error::NoSuchTag(repository.familiar_name())) } else { Ok(names) }
    }

    async fn push_one(
        &self,
        name: &Reference,
        outgoing: ImageToPush,
        auth: Option<&Auth>,
        reporter: &ProgressReporter,
    ) -> Result<PushResult, Error> {
        let repository = Repository::connect(name, Access::Push, auth, self.registry_config()).await?;
        let blobs = self.push_layers(&repository, &outgoing, reporter).await?;
        if !repository.has_blob(outgoing.id).await? {
            repository.upload_blob(&outgoing.config).await?;
        }
        let (media_type, manifest) = build_manifest(&outgoing, &blobs);
        let digest = repository.put_manifest(&media_type, &manifest).await?;
        self.record_push(name, manifest.to_vec(), outgoing.id).await?;
        let tag = name.tag().unwrap_or("latest").to_owned();
        self.publish_tag(&name.clone().with_default_tag(), model::TagChange::Assign, reporter).await;
        let size_bytes = manifest.len() as u64;
        reporter.report_status(None, format!("{tag}: digest: {digest} size: {size_bytes}")).await;
        let pushed = PushResult { tag, digest, size_bytes };
        reporter.report_push(pushed.clone()).await;
        Ok(pushed)
    }

    fn prepare_push(&self, name: &Reference) -> Result<ImageToPush, Error> {
        if name.digest().is_some() {
            return Err(Error::PushByDigest);
        }
        let root = &self.inner.config.root;
        let state = self.inner.lock_state();
        let tables = state.index.tables();
        let missing = || Error::NoSuchTag(name.familiar_name());
        let id = *tables.references.get(&name.to_string()).ok_or_else(missing)?;
        let record = tables.images.get(&id).ok_or_else(missing)?;
        let pins = record.layers.iter().map(|diff_id| self.inner.layers.pin(*diff_id)).collect();
        let layers: Option<Vec<Layer>> =
            record.layers.iter().map(|diff_id| self.inner.layers.get(*diff_id)).collect();
        let layers = layers.ok_or_else(|| no_such_image(&name.familiar()))?;
        let path = blob_path(root, id);
        let config = fs::read(&path).map_err(disk_error("read", &path))?.into();
        let manifest = match record.manifest {
            Some(digest) => disk::read_if_present(&manifest_path(root, digest))?,
            None => None,
        };
        Ok(ImageToPush { id, config, layers, manifest, _pins: pins })
    }

    /// Ensures that the repository has all layers. Returns their blobs, from the lowest layer to the topmost.
    async fn push_layers(
        &self,
        repository: &Repository,
        outgoing: &ImageToPush,
        reporter: &ProgressReporter,
    ) -> Result<Vec<LayerBlob>, Error> {
        let unique_layers: BTreeMap<Digest, &Layer> =
            outgoing.layers.iter().map(|layer| (layer.diff_id, layer)).collect();
        for layer in outgoing.layers.iter().rev() {
            reporter.report_status(Some(&layer.diff_id.short()), "Preparing").await;
        }
        let uploads_max = self.inner.config.parallel_uploads.max(1);
        for layer in unique_layers.values().skip(uploads_max) {
            reporter.report_status(Some(&layer.diff_id.short()), "Waiting").await;
        }
        // The compiler cannot prove that the future is `Send` unless it is boxed.
        let pushes: Vec<_> = unique_layers
            .into_values()
            .map(|layer| self.push_layer(repository, layer, reporter).boxed())
            .collect();
        let pushed_blobs: BTreeMap<Digest, LayerBlob> =
            stream::iter(pushes).buffer_unordered(uploads_max).try_collect().await?;
        let blobs = outgoing.layers.iter().filter_map(|layer| pushed_blobs.get(&layer.diff_id).cloned());
        Ok(blobs.collect())
    }

    async fn push_layer(
        &self,
        repository: &Repository,
        layer: &Layer,
        reporter: &ProgressReporter,
    ) -> Result<(Digest, LayerBlob), Error> {
        let (id, diff_id) = (layer.diff_id.short(), layer.diff_id);
        let (status, blob) = match find_or_mount_blob(repository, layer).await? {
            Some(found) => found,
            None => {
                let content = LayerCompressor { layer: layer.clone(), reporter: reporter.clone() };
                let blob = repository.upload_blob(&content).await?;
                ("Pushed".to_owned(), LayerBlob::from_push(blob, repository.name()))
            }
        };
        reporter.report_status(Some(&id), status).await;
        let (images, recorded) = (self.clone(), blob.clone());
        run_blocking(move || Ok(images.inner.layers.record_blob(diff_id, recorded)?)).await?;
        Ok((diff_id, blob))
    }

    /// Keeps the manifest, so that other nodes can copy the image by its digest.
    async fn record_push(&self, name: &Reference, manifest: Vec<u8>, id: Digest) -> Result<(), Error> {
        let (images, name) = (self.clone(), name.clone());
        run_blocking(move || {
            let mut state = images.inner.lock_state();
            // The image may have been removed during the push.
            if state.index.tables().images.contains_key(&id) {
                let by_digest = name.by_digest(images.write_manifest(&mut state, &manifest)?).to_string();
                state.tag_times.record_push(&name, id);
                state.index.update(|tables| tables.references.insert(by_digest, id))?;
            }
            Ok(())
        })
        .await
    }
}

/// Finds a blob of the layer in the repository, or mounts one from another repository of the registry.
async fn find_or_mount_blob(
    repository: &Repository,
    layer: &Layer,
) -> Result<Option<(String, LayerBlob)>, Error> {
    let name = repository.name();
    let is_known =
        |blob: &&LayerBlob| blob.is_local || blob.repositories_in(name.registry()).next().is_some();
    let blobs: Vec<&LayerBlob> = layer.blobs.iter().rev().filter(is_known).collect();
    let in_repository = |existing: &LayerBlob| {
        let blob = Blob { digest: existing.digest, size_bytes: existing.size_bytes };
        LayerBlob {
            compression: existing.compression,
            is_local: existing.is_local,
            ..LayerBlob::from_push(blob, name)
        }
    };
    for blob in &blobs {
        if repository.has_blob(blob.digest).await? {
            return Ok(Some(("Layer already exists".to_owned(), in_repository(blob))));
        }
    }
    for blob in &blobs {
        for source in blob.repositories_in(name.registry()).filter(|source| *source != name.repository()) {
            if repository.mount_blob(blob.digest, source).await? {
                return Ok(Some((format!("Mounted from {source}"), in_repository(blob))));
            }
        }
    }
    Ok(None)
}

/// Returns the media type and content of the manifest. The original manifest is used if it matches the blobs in the
/// repository, so that the image keeps its digest.
fn build_manifest(outgoing: &ImageToPush, blobs: &[LayerBlob]) -> (String, Vec<u8>) {
    if let Some(bytes) = &outgoing.manifest
        && let Ok(Document::Manifest(manifest)) = Document::parse("manifest", bytes)
        && (manifest.config.digest, manifest.config.size) == (outgoing.id, outgoing.config.len() as u64)
        && manifest
            .layers
            .iter()
            .map(|layer| (layer.digest, layer.size))
            .eq(blobs.iter().map(|blob| (blob.digest, blob.size_bytes)))
    {
        return (media_type_of(bytes), bytes.clone());
    }
    // Docker's manifest format has no media type for zstd layers.
    let is_docker = blobs.iter().all(|blob| blob.compression != LayerCompression::Zstd);
    let (media_type, config_type) =
        if is_docker { (DOCKER_MANIFEST, DOCKER_CONFIG) } else { (OCI_MANIFEST, OCI_CONFIG) };
    let layers = blobs
        .iter()
        .map(|blob| {
            oci::descriptor(layer_media_type(blob.compression, is_docker), blob.digest, blob.size_bytes)
        })
        .collect();
    let config = oci::descriptor(config_type, outgoing.id, outgoing.config.len() as u64);
    (media_type.to_owned(), oci::encode_manifest(media_type, config, layers))
}

fn layer_media_type(compression: LayerCompression, is_docker: bool) -> &'static str {
    match (compression, is_docker) {
        (LayerCompression::Uncompressed, true) => "application/vnd.docker.image.rootfs.diff.tar",
        (LayerCompression::Gzip, true) => "application/vnd.docker.image.rootfs.diff.tar.gzip",
        (LayerCompression::Uncompressed, false) => "application/vnd.oci.image.layer.v1.tar",
        (LayerCompression::Gzip, false) => "application/vnd.oci.image.layer.v1.tar+gzip",
        (LayerCompression::Zstd, _) => "application/vnd.oci.image.layer.v1.tar+zstd",
    }
}

/// An upload source that compresses a layer from its unpacked files. The compressed layer is never written to disk.
struct LayerCompressor {
    layer: Layer,
    reporter: ProgressReporter,
}

impl BlobSource for LayerCompressor {
    fn stream(&self) -> ByteStream {
        let (layer, reporter) = (self.layer.clone(), self.reporter.clone());
        byte_stream::from_writer(move |out| compress_layer(&layer, &reporter, out))
    }
}

fn compress_layer(layer: &Layer, reporter: &ProgressReporter, out: &mut ChunkWriter) -> io::Result<()> {
    let out = GzEncoder::new(out, Compression::default());
    let mut writer = ProgressWriter { out, layer, reporter, current: 0, last_report: Instant::now() };
    layer.write_tar(&mut writer)?;
    writer.out.finish().map(drop)
}

/// A writer that reports how much of a layer is compressed. The upload is only a few chunks behind.
struct ProgressWriter<'a, W> {
    out: W,
    layer: &'a Layer,
    reporter: &'a ProgressReporter,
    current: u64,
    last_report: Instant,
}

impl<W: Write> Write for ProgressWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.out.write(bytes)?;
        self.current += count as u64;
        let total = self.layer.tar_bytes;
        if self.last_report.elapsed() >= PROGRESS_INTERVAL || self.current == total {
            self.last_report = Instant::now();
            let detail = ProgressDetail { current: self.current, total };
            self.reporter.report_bytes(&self.layer.diff_id.short(), "Pushing", detail);
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_has_fixed_bytes() {
        let (id, digest) = (Digest::of(b"{}"), Digest::of(b"layer"));
        let image =
            ImageToPush { id, config: "{}".into(), layers: Vec::new(), manifest: None, _pins: Vec::new() };
        let blob = LayerBlob::from_push(Blob { digest, size_bytes: 5 }, &"web".parse().unwrap());
        for (compression, media_type, config_type, layer_type) in [
            (LayerCompression::Gzip, DOCKER_MANIFEST, DOCKER_CONFIG, "docker.image.rootfs.diff.tar.gzip"),
            (LayerCompression::Zstd, OCI_MANIFEST, OCI_CONFIG, "oci.image.layer.v1.tar+zstd"),
        ] {
            let (_, manifest) = build_manifest(&image, &[LayerBlob { compression, ..blob.clone() }]);

            let config = format!(r#"{{"digest":"{id}","mediaType":"{config_type}","size":2}}"#);
            let layer =
                format!(r#"{{"digest":"{digest}","mediaType":"application/vnd.{layer_type}","size":5}}"#);
            let rest = format!(r#""mediaType":"{media_type}","schemaVersion":2"#);
            assert_eq!(
                String::from_utf8(manifest).unwrap(),
                format!(r#"{{"config":{config},"layers":[{layer}],{rest}}}"#)
            );
        }
    }
}
