//! Writing of manifests, indexes and image layouts. Equal content has equal bytes, and therefore the same digest.

pub use oci_spec::image::{ANNOTATION_REF_NAME, Descriptor};
use oci_spec::image::{ImageIndex, ImageManifestBuilder, MediaType, OciLayoutBuilder, SCHEMA_VERSION};
use serde::Serialize;
use serde_json::Value;

use crate::Digest;

const LAYOUT_VERSION: &str = "1.0.0";

/// Returns a descriptor without optional fields.
pub fn descriptor(media_type: &str, digest: Digest, size_bytes: u64) -> Descriptor {
    let digest = oci_spec::image::Digest::try_from(digest.to_string());
    Descriptor::new(media_type.into(), size_bytes, digest.expect("OCI specifies both SHA-256 and SHA-512"))
}

/// Encodes the manifest of an image. That of Docker differs from that of OCI only in its media types.
pub fn encode_manifest(media_type: &str, config: Descriptor, layers: Vec<Descriptor>) -> Vec<u8> {
    let manifest = ImageManifestBuilder::default()
        .schema_version(SCHEMA_VERSION)
        .media_type(media_type)
        .config(config)
        .layers(layers)
        .build();
    encode(&manifest.expect("all required fields are set"))
}

pub fn encode_index(manifests: Vec<Descriptor>) -> Vec<u8> {
    let mut index = ImageIndex::default();
    index.set_media_type(Some(MediaType::ImageIndex)).set_manifests(manifests);
    encode(&index)
}

/// Encodes the file `oci-layout`.
pub fn encode_layout() -> Vec<u8> {
    let layout = OciLayoutBuilder::default().image_layout_version(LAYOUT_VERSION).build();
    encode(&layout.expect("the only field is set"))
}

/// Encodes a document with sorted keys: `oci-spec` writes labels, ports and annotations in the order of hash maps.
pub(crate) fn encode(document: &impl Serialize) -> Vec<u8> {
    let mut value = to_value(document);
    value.sort_all_objects();
    value.to_string().into_bytes()
}

pub(crate) fn to_value(document: &impl Serialize) -> Value {
    serde_json::to_value(document).expect("documents have only texts as keys")
}
