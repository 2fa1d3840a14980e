//! The parts of manifests that a registry needs: references to other content, and the description of referrers.

use std::collections::{BTreeMap, BTreeSet};

use image_reference::{Digest, DigestError};
use registry_client::manifest::{
    DOCKER_LIST, DOCKER_MANIFEST, Document, OCI_INDEX, OCI_MANIFEST, media_type_of, null_is_default,
};
use registry_client::oci;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::tags::ManifestRecord;

/// Limit for the size of a manifest. Clients expect that registries accept 4 MiB.
pub(crate) const MANIFEST_BYTES_MAX: usize = 4 << 20;
/// Limit for media types, which all nodes store. Registered ones are shorter.
const MEDIA_TYPE_BYTES_MAX: usize = 255;

/// The content that a manifest refers to.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct References {
    pub(crate) blobs: BTreeSet<Digest>,
    /// Blobs that clients can also download from elsewhere, such as the base layers of Windows.
    pub(crate) foreign_blobs: BTreeSet<Digest>,
    /// The manifests of an index.
    pub(crate) manifests: BTreeSet<Digest>,
}

impl References {
    /// Finds the references of a manifest of any type. Unknown types are supported, as the digests of all descriptors
    /// count. The `subject` does not: it may be missing.
    pub(crate) fn find(manifest: &[u8]) -> Self {
        let mut references = Self::default();
        let Ok(Value::Object(mut document)) = serde_json::from_slice(manifest) else { return references };
        document.remove("subject");
        if let Some(manifests) = document.remove("manifests") {
            visit_digests(&manifests, &mut |digest, _| {
                references.manifests.insert(digest);
            });
        }
        visit_digests(&Value::Object(document), &mut |digest, descriptor| {
            let is_foreign =
                descriptor.get("urls").and_then(Value::as_array).is_some_and(|urls| !urls.is_empty());
            let blobs = if is_foreign { &mut references.foreign_blobs } else { &mut references.blobs };
            blobs.insert(digest);
        });
        references
    }
}

/// The content without which a manifest of a known type is incomplete. Unknown fields do not count.
#[derive(Debug, Default)]
pub(crate) struct Requirements {
    pub(crate) config: Option<Digest>,
    /// The configuration, and the layers that clients cannot download from elsewhere.
    pub(crate) blobs: BTreeSet<Digest>,
    pub(crate) manifests: BTreeSet<Digest>,
}

impl Requirements {
    pub(crate) fn of(media_type: &str, manifest: &[u8]) -> Self {
        match Document::parse("the manifest", manifest).ok().filter(|_| has_known_type(media_type)) {
            Some(Document::Index(entries)) => {
                Self { manifests: entries.iter().map(|entry| entry.digest).collect(), ..Self::default() }
            }
            Some(Document::Manifest(image)) => {
                let descriptors = image.layers.iter().chain([&*image.config]);
                let blobs = descriptors.filter(|blob| blob.urls.is_empty()).map(|blob| blob.digest).collect();
                Self { config: Some(image.config.digest), blobs, manifests: BTreeSet::new() }
            }
            None => Self::default(),
        }
    }
}

/// Calls a function for each digest in a document, with the descriptor that contains it.
fn visit_digests(value: &Value, visit: &mut dyn FnMut(Digest, &Map<String, Value>)) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                match (name.as_str(), value) {
                    // `blobSum` is the field of Docker's first manifest format.
                    ("digest" | "blobSum", Value::String(text)) => {
                        if let Ok(digest) = Digest::parse_sha256(text) {
                            visit(digest, fields);
                        }
                    }
                    // Their names and values are free.
                    ("annotations", _) => {}
                    (_, value) => visit_digests(value, visit),
                }
            }
        }
        Value::Array(values) => values.iter().for_each(|value| visit_digests(value, visit)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The fields that describe a manifest as a referrer. Manifests of unknown types may lack all of them.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReferrerFields {
    #[serde(default)]
    media_type: String,
    subject: Option<Subject>,
    artifact_type: Option<String>,
    config: Option<Config>,
    #[serde(default, deserialize_with = "null_is_default")]
    annotations: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
struct Subject {
    digest: Digest,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    #[serde(default)]
    media_type: String,
}

/// Returns the entry of a referrer in the response of the referrers API.
pub(crate) fn referrer_descriptor(media_type: &str, digest: Digest, manifest: &[u8]) -> oci::Descriptor {
    let ReferrerFields { artifact_type, config, annotations, .. } =
        serde_json::from_slice(manifest).unwrap_or_default();
    let is_set = |text: &String| !text.is_empty();
    let artifact_type =
        artifact_type.filter(is_set).or(config.map(|config| config.media_type).filter(is_set));
    let mut descriptor = oci::descriptor(media_type, digest, manifest.len() as u64);
    descriptor
        .set_artifact_type(artifact_type.as_deref().map(Into::into))
        .set_annotations((!annotations.is_empty()).then(|| annotations.into_iter().collect()));
    descriptor
}

/// Returns `true` for the manifests and indexes of OCI and Docker. Others are stored without a check of their content.
fn has_known_type(media_type: &str) -> bool {
    matches!(media_type, OCI_MANIFEST | DOCKER_MANIFEST | OCI_INDEX | DOCKER_LIST)
}

/// The reason for which a pushed manifest is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidManifest {
    #[error("it has no valid media type")]
    NoMediaType,
    #[error("its media type is {written}, but it was pushed as {pushed}")]
    OtherMediaType { written: String, pushed: String },
    #[error("its fields are not those of {0}")]
    OtherFields(String),
    #[error("parse the manifest: {0}")]
    Fields(serde_json::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Document(registry_client::manifest::Error),
    #[error(transparent)]
    Digest(DigestError),
}

/// Checks a pushed manifest, and returns its record. `content_type` is that of the request, which should be the media
/// type.
pub(crate) fn check(content_type: Option<&str>, manifest: &[u8]) -> Result<ManifestRecord, InvalidManifest> {
    let requested = content_type.and_then(|text| text.split(';').next()).map(str::trim);
    let media_type = match requested {
        Some(requested) if !requested.is_empty() => requested.to_owned(),
        Some(_) | None => media_type_of(manifest),
    };
    if media_type.is_empty() || media_type.len() > MEDIA_TYPE_BYTES_MAX {
        return Err(InvalidManifest::NoMediaType);
    }
    let fields = match serde_json::from_slice::<ReferrerFields>(manifest) {
        Ok(fields) => fields,
        Err(error) if has_known_type(&media_type) => return Err(InvalidManifest::Fields(error)),
        Err(_) => ReferrerFields::default(),
    };
    if has_known_type(&media_type) {
        check_type(&media_type, &fields.media_type, manifest)?;
        check_algorithms(manifest)?;
    }
    let subject = fields.subject.map(|subject| subject.digest).filter(Digest::is_sha256);
    Ok(ManifestRecord { media_type, subject })
}

/// Refuses references to content that this registry cannot have, as it stores content by SHA-256.
fn check_algorithms(manifest: &[u8]) -> Result<(), InvalidManifest> {
    let document: Value = serde_json::from_slice(manifest)?;
    let lists = ["layers", "manifests"].into_iter().filter_map(|name| document[name].as_array());
    let descriptors = lists.flatten().chain([&document["config"], &document["subject"]]);
    let mut digests = descriptors.filter_map(|descriptor| descriptor["digest"].as_str());
    digests.try_for_each(|text| Digest::parse_sha256(text).map(drop).map_err(InvalidManifest::Digest))
}

/// Refuses a manifest that could be read both as an image and as an index, as clients would disagree about its content.
fn check_type(media_type: &str, written_type: &str, manifest: &[u8]) -> Result<(), InvalidManifest> {
    if !written_type.is_empty() && written_type != media_type {
        return Err(InvalidManifest::OtherMediaType {
            written: written_type.to_owned(),
            pushed: media_type.to_owned(),
        });
    }
    let is_index = matches!(media_type, OCI_INDEX | DOCKER_LIST);
    match Document::parse("the manifest", manifest) {
        Ok(Document::Index(_)) if is_index => Ok(()),
        Ok(Document::Manifest(_)) if !is_index => Ok(()),
        Ok(_) => Err(InvalidManifest::OtherFields(media_type.to_owned())),
        Err(error) => Err(InvalidManifest::Document(error)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn manifest_with_sha512_references_is_refused() {
        let index = |digest: String| json!({ "schemaVersion": 2, "manifests": [{ "digest": digest }] });
        let check = |digest: String| check(None, index(digest).to_string().as_bytes()).map(drop);

        check(Digest::of(b"").to_string()).unwrap();
        assert!(check(format!("sha512:{}", "0".repeat(128))).unwrap_err().to_string().contains("use sha256"));
    }

    #[test]
    fn references_of_all_formats_are_found() {
        let [first, second, third] = [b"1", b"2", b"3"].map(|content| Digest::of(content));
        let image = json!({
            "config": { "digest": first },
            "layers": [{ "digest": second }, { "digest": third, "urls": ["https://mcr.example/layer"] }],
            "subject": { "digest": Digest::of(b"subject") },
            "annotations": { "base": Digest::of(b"base") },
        });
        let index = json!({ "manifests": [{ "digest": first }, { "digest": "sha512:00" }] });
        let first_format = json!({ "schemaVersion": 1, "fsLayers": [{ "blobSum": first }] });
        let [one, two] = [BTreeSet::from([first]), BTreeSet::from([first, second])];
        let none = References::default;

        for (manifest, expected) in [
            (image, References { blobs: two, foreign_blobs: BTreeSet::from([third]), ..none() }),
            (index, References { manifests: one.clone(), ..none() }),
            (first_format, References { blobs: one, ..none() }),
            (json!([]), none()),
        ] {
            assert_eq!(References::find(manifest.to_string().as_bytes()), expected, "{manifest}");
        }
    }
}
