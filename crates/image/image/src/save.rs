//! Saving of images (`docker save`), as an archive that is also a valid OCI image layout.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;

use registry_client::manifest::{OCI_CONFIG, OCI_LAYER_TAR, OCI_MANIFEST};
use registry_client::oci::{self, ANNOTATION_REF_NAME, Descriptor};
use registry_client::{Digest, Reference};
use serde_json::{Value, json};
use tokio::io::AsyncWrite;
use tokio_util::io::SyncIoBridge;

use crate::disk::disk_error;
use crate::error::Error;
use crate::image::Image;
use crate::image_archive::blob_name;
use crate::index::Tables;
use crate::layers::{Layer, Pin};
use crate::store::{ImageStore, blob_path, no_such_image, resolve_image, run_blocking};

/// An image to save, with the references by which it was requested.
struct ImageToSave {
    image: Image,
    names: Vec<Reference>,
    config: Vec<u8>,
    layers: Vec<Layer>,
    /// Protect the layers from removal while they are written.
    _pins: Vec<Pin>,
}

impl ImageStore {
    /// Writes images, given by names or ids, to one archive. Loading it restores the same image ids.
    pub async fn save(
        &self,
        names: &[String],
        out: impl AsyncWrite + Send + Unpin + 'static,
    ) -> Result<(), Error> {
        self.save_with_copies(names, BTreeMap::new(), out).await
    }

    /// Like [`Self::save`]. `copies` has the ids for those names whose images this node has without their tags.
    pub async fn save_with_copies(
        &self,
        names: &[String],
        copies: BTreeMap<String, Digest>,
        out: impl AsyncWrite + Send + Unpin + 'static,
    ) -> Result<(), Error> {
        let (images, names) = (self.clone(), names.to_vec());
        let mut out = SyncIoBridge::new(out);
        run_blocking(move || {
            let selected = images.select_images(&names, &copies)?;
            let result = write_archive(&selected, &mut out).and_then(|()| out.shutdown());
            Ok(result.map_err(disk_error("write the archive of", Path::new(&short_ids(&selected))))?)
        })
        .await
    }

    fn select_images(
        &self,
        names: &[String],
        copies: &BTreeMap<String, Digest>,
    ) -> Result<Vec<ImageToSave>, Error> {
        let state = self.inner.lock_state();
        let mut selected: Vec<ImageToSave> = Vec::new();
        for (requested, id, name) in resolve_names(state.index.tables(), names, copies)? {
            if let Some(existing) = selected.iter_mut().find(|existing| existing.image.id == id) {
                existing.names.extend(name.filter(|name| !existing.names.contains(name)));
                continue;
            }
            let image = self.usable_image(&state, id, requested)?;
            let pins = image.diff_ids.iter().map(|diff_id| self.inner.layers.pin(*diff_id)).collect();
            let path = blob_path(&self.inner.config.root, id);
            let config = std::fs::read(&path).map_err(disk_error("read", &path))?;
            let layers: Option<Vec<Layer>> =
                image.diff_ids.iter().map(|diff_id| self.inner.layers.get(*diff_id)).collect();
            let layers = layers.ok_or_else(|| no_such_image(requested))?;
            let names = name.into_iter().collect();
            selected.push(ImageToSave { image, names, config, layers, _pins: pins });
        }
        Ok(selected)
    }
}

/// The requested name or id, the image's id, and its reference if it was requested by name.
type ResolvedName<'a> = (&'a str, Digest, Option<Reference>);

/// Resolves names and ids. As in Docker, a repository without a tag stands for all its tags.
fn resolve_names<'a>(
    tables: &Tables,
    names: &'a [String],
    copies: &BTreeMap<String, Digest>,
) -> Result<Vec<ResolvedName<'a>>, Error> {
    let mut resolved = Vec::new();
    for requested in names {
        let name = requested.parse::<Reference>().ok();
        if let Some(id) = copies.get(requested) {
            resolved.push((requested.as_str(), *id, name));
            continue;
        }
        let has_tag = requested.rsplit('/').next().is_some_and(|last| last.contains([':', '@']));
        let tagged = tables
            .references
            .iter()
            .filter_map(|(reference, id)| Some((reference.parse::<Reference>().ok()?, *id)));
        let of_repository: Vec<_> = match &name {
            Some(name) if !has_tag => tagged
                .filter(|(reference, _)| reference.digest().is_none() && reference.is_same_repository(name))
                .map(|(reference, id)| (requested.as_str(), id, Some(reference)))
                .collect(),
            Some(_) | None => Vec::new(),
        };
        if of_repository.is_empty() {
            let id = resolve_image(tables, requested)?;
            let is_its_name = |name: &Reference| tables.references.get(&name.to_string()) == Some(&id);
            resolved.push((requested.as_str(), id, name.filter(is_its_name)));
        }
        resolved.extend(of_repository);
    }
    Ok(resolved)
}

fn short_ids(selected: &[ImageToSave]) -> String {
    let names: Vec<String> = selected.iter().map(|image| image.image.id.short()).collect();
    names.join(", ")
}

fn write_archive(selected: &[ImageToSave], out: &mut impl Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(out);
    let mut written_layers = std::collections::BTreeSet::new();
    let mut docker = Vec::new();
    let mut index = Vec::new();
    for image in selected {
        for layer in &image.layers {
            if written_layers.insert(layer.diff_id) {
                append_layer(&mut archive, layer)?;
            }
        }
        append(&mut archive, &blob_name(image.image.id), &image.config)?;
        let manifest = build_manifest(image.image.id, image.config.len() as u64, &image.layers);
        let digest = Digest::of(&manifest);
        append(&mut archive, &blob_name(digest), &manifest)?;
        docker.push(json!({
            "Config": blob_name(image.image.id),
            "RepoTags": image.names.iter().map(Reference::familiar).collect::<Vec<_>>(),
            "Layers": image.layers.iter().map(|layer| blob_name(layer.diff_id)).collect::<Vec<_>>(),
        }));
        index.extend(index_entries(image, digest, manifest.len() as u64));
    }
    append(&mut archive, "index.json", &oci::encode_index(index))?;
    append(&mut archive, "manifest.json", Value::from(docker).to_string().as_bytes())?;
    append(&mut archive, "oci-layout", &oci::encode_layout())?;
    archive.into_inner()?.flush()
}

/// Returns the manifest of an image with uncompressed layers.
pub(crate) fn build_manifest(id: Digest, config_bytes: u64, layers: &[Layer]) -> Vec<u8> {
    let config = oci::descriptor(OCI_CONFIG, id, config_bytes);
    let layers: Vec<Descriptor> =
        layers.iter().map(|layer| oci::descriptor(OCI_LAYER_TAR, layer.diff_id, layer.tar_bytes)).collect();
    oci::encode_manifest(OCI_MANIFEST, config, layers)
}

fn index_entries(one: &ImageToSave, digest: Digest, size: u64) -> Vec<Descriptor> {
    let plain = oci::descriptor(OCI_MANIFEST, digest, size);
    if one.names.is_empty() {
        return vec![plain];
    }
    let named = one.names.iter().map(|name| {
        let mut entry = plain.clone();
        let annotations = [
            ("io.containerd.image.name".to_owned(), name.to_string()),
            (ANNOTATION_REF_NAME.to_owned(), name.tag().unwrap_or("latest").to_owned()),
        ];
        entry.set_annotations(Some(annotations.into()));
        entry
    });
    named.collect()
}

fn append<W: Write>(archive: &mut tar::Builder<W>, name: &str, bytes: &[u8]) -> io::Result<()> {
    let mut header = build_header(bytes.len() as u64);
    archive.append_data(&mut header, name, bytes)
}

fn build_header(size: u64) -> tar::Header {
    let mut header = tar::Header::new_ustar();
    header.set_size(size);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_cksum();
    header
}

/// Reassembles the layer's tar stream directly into the archive. Its size is known from unpacking.
fn append_layer<W: Write>(archive: &mut tar::Builder<W>, layer: &Layer) -> io::Result<()> {
    let mut header = build_header(layer.tar_bytes);
    let path = blob_name(layer.diff_id);
    // The name of a SHA-512 digest is too long for the header.
    if header.set_path(&path).is_err() {
        archive.append_pax_extensions([("path", path.as_bytes())])?;
        header.set_path(layer.diff_id.short())?;
    }
    header.set_cksum();
    let out = archive.get_mut();
    out.write_all(header.as_bytes())?;
    layer.write_tar(&mut *out)?;
    out.write_all(&vec![0; (layer.tar_bytes.wrapping_neg() % 512) as usize])
}
