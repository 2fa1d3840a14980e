//! Tags in a JSON file, for a host without a cluster.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use async_trait::async_trait;
use image_reference::{Digest, RepositoryName, Tag};
use model::ManifestReference;
use serde::{Deserialize, Serialize};

use crate::blocking::run_blocking;
use crate::manifest_history::{self, History};
use crate::retention::{Catalog, RepositoryState};
use crate::tags::{ManifestRecord, NewManifest, Tags, TagsError};

/// Tags in a JSON file, which each change replaces atomically.
#[derive(Debug)]
pub struct FileTags {
    path: PathBuf,
    tables: Arc<Mutex<Arc<Tables>>>,
    /// Held while the file is written. Readers do not wait for it. It has the number of changes since the file was opened.
    writer: Arc<tokio::sync::Mutex<u64>>,
    references_max: usize,
}

type Tables = BTreeMap<RepositoryName, Repository>;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Repository {
    tags: BTreeMap<Tag, Digest>,
    manifests: BTreeMap<Digest, ManifestRecord>,
    #[serde(skip)]
    history: History,
    /// The number of the last change.
    #[serde(skip)]
    version: u64,
}

impl Repository {
    /// Returns `false`, and changes nothing, if a manifest of an index is missing.
    fn put(&mut self, manifest: &NewManifest, tag: Option<&Tag>, now: SystemTime) -> bool {
        let NewManifest { digest, record, image: _, children } = manifest;
        if !children.iter().all(|child| self.manifests.contains_key(child)) {
            return false;
        }
        if self.manifests.insert(*digest, record.clone()).is_none() {
            self.history.record_creation(*digest, now);
        }
        if let Some(previous) = tag.and_then(|tag| self.tags.insert(tag.clone(), *digest)) {
            self.history.record_lost_tag(previous, now);
        }
        self.history.record_push(*digest, now);
        children.iter().for_each(|child| self.history.record_push_of_index(*child, now));
        true
    }

    fn state(&self, name: &RepositoryName) -> RepositoryState {
        let states = self
            .manifests
            .iter()
            .map(|(digest, record)| (*digest, self.history.state(*digest, record.clone())));
        let mut manifests: BTreeMap<_, _> = states.collect();
        for digest in self.tags.values() {
            manifests.entry(*digest).and_modify(|manifest| manifest.is_tagged = true);
        }
        RepositoryState { name: name.clone(), version: self.version, manifests }
    }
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
        let mut writer = self.writer.clone().lock_owned().await;
        let mut changed = Tables::clone(&self.tables());
        let repository = changed.entry(name.clone()).or_default();
        let result = change(repository);
        *writer += 1;
        repository.version = *writer;
        repository.history.retain(&repository.manifests);
        if repository.manifests.is_empty() {
            changed.remove(name);
        }
        // In a cluster, each deletion is also tried here, where there may be neither a file nor room for one.
        if changed.is_empty() && self.tables().is_empty() {
            return Ok(result);
        }
        let (count, count_max) = (count_references(&changed), self.references_max);
        if count > count_max && count > count_references(&self.tables()) {
            let reason = format!("the registry may have {count_max} manifests and tags: delete some first");
            return Err(TagsError::refusal("save a tag", &reason));
        }
        let (path, tables) = (self.path.clone(), self.tables.clone());
        run_blocking(move || {
            write(&path, &changed)?;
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

/// The history comes first: after a crash between the files, it says at most that a manifest with a tag has lost one.
fn write(path: &Path, tables: &Tables) -> Result<(), TagsError> {
    let histories: BTreeMap<_, _> =
        tables.iter().map(|(name, repository)| (name, &repository.history)).collect();
    let replace = |path: &Path, json: serde_json::Result<Vec<u8>>| {
        let bytes = json.expect("maps with texts as keys are always JSON");
        disk_space::replace_with_spare(path, &bytes)
    };
    match replace(&path.with_file_name(manifest_history::FILE), serde_json::to_vec(&histories)) {
        // The deletion of a tag of an earlier release adds an entry, and has to work nevertheless.
        Err(error) if disk_space::is_full(&error.source) => {}
        result => result.map_err(|error| TagsError::new("save the history of tags", error))?,
    }
    replace(path, serde_json::to_vec_pretty(tables)).map_err(|error| TagsError::new("save the tags", error))
}

fn read(path: &Path) -> Result<Tables, TagsError> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Tables::new()),
        Err(error) => return Err(TagsError::new(format!("read {}", path.display()), error)),
    };
    let mut tables: Tables = serde_json::from_slice(&bytes).map_err(|error| {
        let advice = "restore it from a backup, or move it away to start without tags";
        TagsError::new(format!("the list of tags {} is damaged; {advice}", path.display()), error)
    })?;
    for (name, history) in manifest_history::read(&path.with_file_name(manifest_history::FILE)) {
        tables.entry(name).and_modify(|repository| repository.history = history);
    }
    // After an error, the next change creates it.
    let _ = disk_space::reserve_spare(path);
    Ok(tables)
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
        manifest: &NewManifest,
        tag: Option<&Tag>,
    ) -> Result<(), TagsError> {
        if self.update(repository, |repository| repository.put(manifest, tag, SystemTime::now())).await? {
            return Ok(());
        }
        Err(TagsError::new("save an index", "one of its manifests was just deleted: push it again"))
    }

    async fn catalog(&self) -> Result<Catalog, TagsError> {
        let repositories = self.tables().iter().map(|(name, repository)| repository.state(name)).collect();
        Ok(Catalog { repositories, ..Catalog::default() })
    }

    async fn delete_unused(&self, state: &RepositoryState, digests: &[Digest]) -> Result<bool, TagsError> {
        self.update(&state.name, |repository| {
            let is_unchanged = repository.version == state.version;
            if is_unchanged {
                for digest in digests {
                    repository.manifests.remove(digest);
                }
            }
            is_unchanged
        })
        .await
    }

    async fn delete_tag(&self, repository: &RepositoryName, tag: &Tag) -> Result<bool, TagsError> {
        self.update(repository, |repository| {
            let Some(digest) = repository.tags.remove(tag) else { return false };
            repository.history.record_lost_tag(digest, SystemTime::now());
            true
        })
        .await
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
            let manifest =
                NewManifest { digest: Digest::of(b"manifest"), record, image: None, children: [].into() };
            tags.put_manifest(&repository, &manifest, Some(&tag.parse().unwrap())).await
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
