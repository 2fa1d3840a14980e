//! Tags in a JSON file, for a host without a cluster.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use atomic_file::SyncMode;
use image_reference::{Digest, RepositoryName, Tag};
use model::ManifestReference;
use serde::{Deserialize, Serialize};

use crate::blocking::run_blocking;
use crate::tags::{ManifestRecord, Tags, TagsError};

/// Tags in a JSON file, which each change replaces atomically.
#[derive(Debug)]
pub struct FileTags {
    path: PathBuf,
    tables: Arc<Mutex<Arc<Tables>>>,
    /// Held while the file is written. Readers do not wait for it.
    writer: Arc<tokio::sync::Mutex<()>>,
    references_max: usize,
}

type Tables = BTreeMap<RepositoryName, Repository>;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Repository {
    tags: BTreeMap<Tag, Digest>,
    manifests: BTreeMap<Digest, ManifestRecord>,
}

impl FileTags {
    /// Reads the file. If it does not exist, there are no repositories yet.
    pub async fn open(path: &Path) -> Result<Self, TagsError> {
        let path = path.to_owned();
        let (path, tables) = run_blocking(move || read(&path).map(|tables| (path, tables))).await?;
        Ok(Self {
            path,
            tables: Arc::new(Mutex::new(Arc::new(tables))),
            writer: Arc::default(),
            references_max: ManifestReference::COUNT_MAX,
        })
    }

    fn tables(&self) -> Arc<Tables> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Modifies a repository and writes the file. If writing fails, the tables are unchanged.
    async fn update<T: Send + 'static>(
        &self,
        name: &RepositoryName,
        change: impl FnOnce(&mut Repository) -> T,
    ) -> Result<T, TagsError> {
        let writer = self.writer.clone().lock_owned().await;
        let mut changed = Tables::clone(&self.tables());
        let repository = changed.entry(name.clone()).or_default();
        let result = change(repository);
        if repository.manifests.is_empty() {
            changed.remove(name);
        }
        let (count, count_max) = (count_references(&changed), self.references_max);
        if count > count_max && count > count_references(&self.tables()) {
            let reason = format!("the registry may have {count_max} manifests and tags: delete some first");
            return Err(TagsError::refusal("save a tag", &reason));
        }
        let (path, tables) = (self.path.clone(), self.tables.clone());
        run_blocking(move || {
            let bytes = serde_json::to_vec_pretty(&changed).expect("maps with texts as keys are always JSON");
            atomic_file::replace(&path, &bytes, 0o666, SyncMode::FileAndDirectory)
                .map_err(|error| TagsError::new("save the tags", error))?;
            *tables.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(changed);
            drop(writer);
            Ok(result)
        })
        .await
    }
}

fn count_references(tables: &Tables) -> usize {
    tables.values().map(|repository| repository.tags.len() + repository.manifests.len()).sum()
}

fn read(path: &Path) -> Result<Tables, TagsError> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Tables::new()),
        Err(error) => return Err(TagsError::new(format!("read {}", path.display()), error)),
    };
    serde_json::from_slice(&bytes).map_err(|error| {
        let advice = "restore it from a backup, or move it away to start without tags";
        TagsError::new(format!("the list of tags {} is damaged; {advice}", path.display()), error)
    })
}

#[async_trait]
impl Tags for FileTags {
    async fn repositories(&self) -> Result<Vec<RepositoryName>, TagsError> {
        Ok(self.tables().keys().cloned().collect())
    }

    async fn tags(&self, repository: &RepositoryName) -> Result<Option<Vec<Tag>>, TagsError> {
        Ok(self.tables().get(repository).map(|repository| repository.tags.keys().cloned().collect()))
    }

    async fn resolve(&self, repository: &RepositoryName, tag: &Tag) -> Result<Option<Digest>, TagsError> {
        Ok(self.tables().get(repository).and_then(|repository| repository.tags.get(tag).copied()))
    }

    async fn manifests(
        &self,
        repository: &RepositoryName,
    ) -> Result<BTreeMap<Digest, ManifestRecord>, TagsError> {
        Ok(self.tables().get(repository).map(|repository| repository.manifests.clone()).unwrap_or_default())
    }

    async fn manifest(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<Option<ManifestRecord>, TagsError> {
        Ok(self.tables().get(repository).and_then(|repository| repository.manifests.get(&digest).cloned()))
    }

    async fn put_manifest(
        &self,
        repository: &RepositoryName,
        digest: Digest,
        record: ManifestRecord,
        tag: Option<&Tag>,
    ) -> Result<(), TagsError> {
        self.update(repository, |repository| {
            repository.manifests.insert(digest, record);
            repository.tags.extend(tag.map(|tag| (tag.clone(), digest)));
        })
        .await
    }

    async fn delete_tag(&self, repository: &RepositoryName, tag: &Tag) -> Result<bool, TagsError> {
        self.update(repository, |repository| repository.tags.remove(tag).is_some()).await
    }

    async fn delete_manifest(&self, repository: &RepositoryName, digest: Digest) -> Result<bool, TagsError> {
        self.update(repository, |repository| {
            repository.tags.retain(|_, target| *target != digest);
            repository.manifests.remove(&digest).is_some()
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn full_registry_accepts_no_further_tag() {
        let directory = tempfile::tempdir().unwrap();
        let tags = FileTags::open(&directory.path().join("tags.json")).await.unwrap();
        let tags = FileTags { references_max: 2, ..tags };
        let repository: RepositoryName = "shop".parse().unwrap();
        let put = async |tag: &str| {
            let record = ManifestRecord { media_type: "type".into(), subject: None };
            tags.put_manifest(&repository, Digest::of(b"manifest"), record, Some(&tag.parse().unwrap())).await
        };
        put("1").await.unwrap();

        assert!(put("2").await.unwrap_err().is_refusal());
        put("1").await.unwrap();
        assert!(tags.delete_tag(&repository, &"1".parse().unwrap()).await.unwrap());
        put("2").await.unwrap();
    }

    #[tokio::test]
    async fn damaged_file_is_reported_and_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tags.json");
        std::fs::write(&path, "{").unwrap();

        let error = FileTags::open(&path).await.unwrap_err();

        assert!(error.to_string().contains("is damaged; restore it from a backup"), "{error}");
        assert_eq!(std::fs::read(&path).unwrap(), b"{");
    }
}
