//! The blobs in registries that have the content of a layer. A layer may have several, with different compression.

use registry_client::manifest::Descriptor;
use registry_client::{Blob, Digest, Reference};
use serde::{Deserialize, Serialize};

/// Limit for the blobs recorded per layer, and for the repositories per blob. The oldest ones are dropped.
const RECORDED_MAX: usize = 8;

/// The compression of a layer's blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LayerCompression {
    #[serde(rename = "plain")]
    Uncompressed,
    Gzip,
    Zstd,
}

impl LayerCompression {
    /// Both Docker's and OCI's media types end in the compression, with different separators.
    fn from_media_type(media_type: &str) -> Self {
        match media_type {
            zstd if zstd.ends_with("zstd") => Self::Zstd,
            gzip if gzip.ends_with("gzip") => Self::Gzip,
            _ => Self::Uncompressed,
        }
    }
}

/// A blob with the content of a layer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LayerBlob {
    pub(crate) digest: Digest,
    pub(crate) size_bytes: u64,
    #[serde(rename = "packing")]
    pub(crate) compression: LayerCompression,
    /// Whether this host compressed the layer, so that the content of the blob is known. For other blobs, only the
    /// registry from which they were pulled guarantees the content. They are not used with other registries.
    #[serde(rename = "is_own")]
    pub(crate) is_local: bool,
    /// The repositories that have the blob, as `registry/repository`.
    pub(crate) repositories: Vec<String>,
}

impl LayerBlob {
    /// Describes the blob of a pulled layer.
    pub(crate) fn from_pull(descriptor: &Descriptor, source: &Reference) -> Self {
        Self {
            digest: descriptor.digest,
            size_bytes: descriptor.size,
            compression: LayerCompression::from_media_type(&descriptor.media_type),
            is_local: false,
            repositories: vec![repository_path(source)],
        }
    }

    /// Describes a blob that this host has compressed and pushed.
    pub(crate) fn from_push(blob: Blob, target: &Reference) -> Self {
        let Blob { digest, size_bytes } = blob;
        Self {
            digest,
            size_bytes,
            compression: LayerCompression::Gzip,
            is_local: true,
            repositories: vec![repository_path(target)],
        }
    }

    /// Returns the paths of the repositories in one registry that have the blob.
    pub(crate) fn repositories_in(&self, registry: &str) -> impl Iterator<Item = &str> {
        let prefix = format!("{registry}/");
        self.repositories.iter().filter_map(move |name| name.strip_prefix(&prefix))
    }
}

fn repository_path(name: &Reference) -> String {
    format!("{}/{}", name.registry(), name.repository())
}

/// Merges a blob into a list. Returns `true` if the list changed.
pub(crate) fn merge(blobs: &mut Vec<LayerBlob>, blob: LayerBlob) -> bool {
    let Some(existing) = blobs.iter_mut().find(|existing| existing.digest == blob.digest) else {
        blobs.push(blob);
        drop_oldest(blobs);
        return true;
    };
    let is_new = |name: &String| !existing.repositories.contains(name);
    let new: Vec<String> = blob.repositories.into_iter().filter(is_new).collect();
    let is_changed = !new.is_empty() || (blob.is_local && !existing.is_local);
    existing.is_local |= blob.is_local;
    existing.repositories.extend(new);
    drop_oldest(&mut existing.repositories);
    is_changed
}

fn drop_oldest<T>(list: &mut Vec<T>) {
    let surplus = list.len().saturating_sub(RECORDED_MAX);
    list.drain(..surplus);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_blob(text: &str, repository: &str, is_local: bool) -> LayerBlob {
        let repositories = vec![repository.to_owned()];
        LayerBlob {
            digest: Digest::of(text.as_bytes()),
            size_bytes: 1,
            compression: LayerCompression::Gzip,
            is_local,
            repositories,
        }
    }

    #[test]
    fn blobs_are_recorded_once_and_repositories_are_merged() {
        let mut known = Vec::new();

        assert!(merge(&mut known, test_blob("a", "r/one", false)));
        assert!(!merge(&mut known, test_blob("a", "r/one", false)));
        assert!(merge(&mut known, test_blob("a", "r:5/two", true)));
        assert!(merge(&mut known, test_blob("b", "r/one", false)));

        assert_eq!(known.len(), 2);
        assert!(known[0].is_local);
        assert_eq!(known[0].repositories_in("r").collect::<Vec<_>>(), ["one"]);
        assert_eq!(known[0].repositories_in("r:5").collect::<Vec<_>>(), ["two"]);
    }

    #[test]
    fn recorded_blobs_and_repositories_are_bounded() {
        let mut known = Vec::new();
        for number in 0..20 {
            merge(&mut known, test_blob(&number.to_string(), "r/one", false));
            merge(&mut known, test_blob("same", &format!("r/{number}"), false));
        }

        assert_eq!(known.len(), RECORDED_MAX);
        assert!(known.iter().all(|packed| packed.repositories.len() <= RECORDED_MAX));
    }
}
