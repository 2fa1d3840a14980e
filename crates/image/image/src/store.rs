//! The image store: lookup, tagging, listing and garbage collection of layers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, try_join_all};
use nix::fcntl::{Flock, FlockArg};
use registry_client::image_config::ConfigFile;
use registry_client::manifest::parse_json;
use registry_client::{Digest, Reference};
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use crate::build_cache::BuildCache;
use crate::config::Config;
use crate::disk::{self, disk_error};
use crate::error::{Error, UnreadableImage};
use crate::image::Image;
use crate::index::{ImageRecord, Index, Tables};
use crate::layers::{Layer, Layers, Pin};
use crate::parent_directories;
use crate::tag_publication::Publication;
use crate::tag_times::TagTimes;
use crate::timestamp;

/// The lower directory of images without layers.
const EMPTY_LAYER: &str = "empty";
/// The directory of image configurations.
const BLOBS: &str = "blobs";
/// The directory of the manifests with which images were pulled.
const MANIFESTS: &str = "manifests";

/// The resolution of the time of last use. It serves to compare images that were last used days ago.
const LAST_USE_RESOLUTION_MS: u64 = 60_000;

/// A handle on the images in one root directory. Clones share the same store.
#[derive(Debug, Clone)]
pub struct ImageStore {
    pub(crate) inner: Arc<Inner>,
}

thread_safe::declare!(ImageStore { inner });

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) config: Config,
    pub(crate) layers: Arc<Layers>,
    pub(crate) layer_permits: Arc<tokio::sync::Semaphore>,
    pub(crate) staging: PathBuf,
    /// Notified when content is added or removed.
    pub(crate) changes: watch::Sender<()>,
    pub(crate) publication: Publication,
    state: Mutex<State>,
    /// Held while the root directory is in use.
    _lock: Flock<File>,
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) index: Index,
    pub(crate) configs: BTreeMap<Digest, Arc<ConfigFile>>,
    /// The manifests and indexes with which images were pulled.
    pub(crate) manifests: BTreeSet<Digest>,
    pub(crate) build_cache: BuildCache,
    pub(crate) tag_times: TagTimes,
    /// The images of the containers that were created since the store was opened, by the ids of the containers.
    pub(crate) container_pins: BTreeMap<String, Vec<Digest>>,
    /// Images that are used while they are built, and are not in the index.
    pub(crate) staged: BTreeMap<Digest, Arc<ConfigFile>>,
    /// The errors of images whose configuration or layers cannot be read.
    pub(crate) unreadable: BTreeMap<Digest, String>,
}

/// An image whose layers are all unpacked, ready for registration.
pub(crate) struct NewImage<'a> {
    pub(crate) id: Digest,
    pub(crate) config: &'a [u8],
    /// The manifest with which the image was pulled.
    pub(crate) manifest: Option<&'a [u8]>,
    /// The index that contains the manifest.
    pub(crate) index: Option<&'a [u8]>,
    pub(crate) references: Vec<Reference>,
    /// Protect the layers from removal until the image is registered.
    pub(crate) pins: Vec<Pin>,
}

impl ImageStore {
    /// Opens the store, creating its directory if necessary. Removes leftovers of a crash.
    pub async fn open(config: Config) -> Result<Self, Error> {
        run_blocking(move || Self::open_blocking(config)).await
    }

    fn open_blocking(config: Config) -> Result<Self, Error> {
        let root = &config.root;
        let staging = root.join("tmp");
        disk::create_directory(&root.join(BLOBS))?;
        disk::create_directory(&root.join(MANIFESTS))?;
        disk::create_directory(&root.join(EMPTY_LAYER))?;
        let lock = lock_root(root)?;
        if staging.exists() {
            fs::remove_dir_all(&staging).map_err(disk_error("remove", &staging))?;
        }
        disk::create_directory(&staging)?;
        let changes = watch::Sender::default();
        let layers = Layers::open(root.join("layers"), staging.clone(), changes.clone())?;
        let index = Index::open(&root.join("images.json"), changes.clone())?;
        let build_cache = BuildCache::open(&root.join("build-cache.json"));
        let (configs, unreadable) = read_configs(root, &layers, index.tables());
        if unreadable.is_empty() {
            layers.remove_unreadable()?;
        }
        // The removal of unreferenced files below finds the manifests.
        let (manifests, staged) = (BTreeSet::new(), BTreeMap::new());
        let (tag_times, container_pins) = (TagTimes::open(&root.join("tag-times.json")), BTreeMap::new());
        let state =
            State { index, configs, manifests, build_cache, tag_times, container_pins, staged, unreadable };
        let images = Self {
            inner: Arc::new(Inner {
                layer_permits: Arc::new(tokio::sync::Semaphore::new(config.parallel_layers.max(1))),
                publication: Publication::open(root.join("unpublished-tags")),
                config,
                layers: Arc::new(layers),
                staging,
                changes,
                state: Mutex::new(state),
                _lock: lock,
            }),
        };
        images.remove_unreferenced_blocking()?;
        Ok(images)
    }

    /// Returns the configuration of the registry client.
    pub fn registry_config(&self) -> &registry_client::Config {
        &self.inner.config.registry
    }

    /// Returns all images, sorted by id. Unreadable ones are included with the readable part of their metadata;
    /// [`ImageStore::inspect`] returns their error.
    pub fn list(&self) -> Vec<Image> {
        let state = self.inner.lock_state();
        let describe = |(id, record): (&Digest, &ImageRecord)| {
            let config = state.configs.get(id).cloned().unwrap_or_default();
            let layers = record.layers.iter().filter_map(|diff_id| self.inner.layers.get(*diff_id));
            self.describe(&state, *id, record, &config, &layers.collect::<Vec<_>>())
        };
        let archives = state.index.tables().archives();
        state.index.tables().images.iter().filter(|(id, _)| !archives.contains(*id)).map(describe).collect()
    }

    /// Returns the image with a name, id or unique prefix of an id.
    pub fn inspect(&self, name_or_id: &str) -> Result<Image, Error> {
        let state = self.inner.lock_state();
        if let Some(image) = self.staged_image(&state, name_or_id) {
            return Ok(image);
        }
        let id = resolve_image(state.index.tables(), name_or_id)?;
        self.usable_image(&state, id, name_or_id)
    }

    /// Returns the image for a container or task, or `None` if it is not in the store.
    ///
    /// If the name has a tag and a digest, only the digest is used, as the tag may have been moved.
    pub fn find(&self, name: &str) -> Option<Image> {
        self.inspect(name).ok()
    }

    /// Records that a container or a build uses an image, for the garbage collection.
    pub async fn record_use(&self, id: Digest) -> Result<(), Error> {
        let images = self.clone();
        run_blocking(move || {
            let now_ms = timestamp::now_ms();
            let mut state = images.inner.lock_state();
            if state.staged.contains_key(&id) {
                return Ok(());
            }
            let last_used_ms = state.index.tables().images.get(&id).map(|record| record.used_ms);
            let Some(used_ms) = last_used_ms else { return Err(no_such_image(&id.to_string())) };
            // The index is written as a whole, so that uses within a minute are recorded only once.
            if now_ms.saturating_sub(used_ms) >= LAST_USE_RESOLUTION_MS {
                state.index.update(|tables| {
                    if let Some(record) = tables.images.get_mut(&id) {
                        record.used_ms = now_ms;
                    }
                })?;
            }
            Ok(())
        })
        .await
    }

    /// Assigns a reference to an image. If another image has it, the reference is moved.
    pub async fn tag(&self, source: &str, target: &Reference) -> Result<(), Error> {
        if target.digest().is_some() {
            return Err(Error::TagWithDigest);
        }
        let (images, source, name) = (self.clone(), source.to_owned(), target.clone());
        run_blocking(move || {
            let mut state = images.inner.lock_state();
            let id = resolve_image(state.index.tables(), &source)?;
            state.assign_tag(&name, id)
        })
        .await?;
        self.announce([target.clone()]).await;
        Ok(())
    }

    /// Removes unreferenced layers, configurations and manifests. Returns the size of the removed layers.
    pub(crate) fn remove_unreferenced_blocking(&self) -> Result<u64, Error> {
        let layers = self.sweep()?;
        Ok(layers.iter().map(|layer| layer.size_bytes).sum())
    }

    /// Removes unreferenced layers, configurations and manifests. Returns the removed layers.
    pub(crate) fn sweep(&self) -> Result<Vec<Layer>, Error> {
        let removed = {
            let mut state = self.inner.lock_state();
            state.manifests = sweep_blobs(&self.inner.config.root, state.index.tables())?;
            let tables = state.index.tables();
            let in_use = tables.layers_in_use().into_iter().chain(state.build_cache.layers()).collect();
            self.inner.layers.unregister_unused(&in_use)?
        };
        // The files are deleted when the staging directories are dropped, after the lock is released.
        Ok(removed.into_iter().map(|(layer, _trash)| layer).collect())
    }

    /// Returns an image, or says why it cannot be used.
    pub(crate) fn usable_image(&self, state: &State, id: Digest, name: &str) -> Result<Image, Error> {
        if let Some(reason) = state.unreadable.get(&id) {
            return Err(Error::Unreadable { name: name.to_owned(), reason: reason.clone() });
        }
        self.build_image(state, id).ok_or_else(|| no_such_image(name))
    }

    /// Returns an image that is being built, by its complete ID.
    fn staged_image(&self, state: &State, id: &str) -> Option<Image> {
        if state.staged.is_empty() {
            return None;
        }
        let id = id.parse().ok()?;
        let config = state.staged.get(&id)?;
        let diff_ids = &config.rootfs.diff_ids;
        let layers: Option<Vec<Layer>> =
            diff_ids.iter().map(|diff_id| self.inner.layers.get(*diff_id)).collect();
        let record = ImageRecord { layers: diff_ids.clone(), manifest: None, tagged_ms: 0, used_ms: 0 };
        Some(self.describe(state, id, &record, config, &layers?))
    }

    /// Returns an image if it can be used.
    pub(crate) fn build_image(&self, state: &State, id: Digest) -> Option<Image> {
        let config = state.configs.get(&id)?;
        let record = state.index.tables().images.get(&id)?;
        let layers: Option<Vec<Layer>> =
            record.layers.iter().map(|diff_id| self.inner.layers.get(*diff_id)).collect();
        Some(self.describe(state, id, record, config, &layers?))
    }

    fn describe(
        &self,
        state: &State,
        id: Digest,
        record: &ImageRecord,
        config: &ConfigFile,
        layers: &[Layer],
    ) -> Image {
        let (digests, tags): (Vec<_>, Vec<_>) =
            state.index.tables().references_of(id).into_iter().partition(|name| name.digest().is_some());
        Image {
            id,
            repo_tags: tags.iter().map(Reference::familiar).collect(),
            repo_digests: digests.iter().map(Reference::familiar).collect(),
            created: config.created.clone(),
            author: config.author.clone(),
            comment: config.comment.clone(),
            docker_version: config.docker_version.clone(),
            os_version: config.os_version.clone(),
            platform: config.platform(),
            size_bytes: layers.iter().map(|layer| layer.size_bytes).sum(),
            config: config.config.clone(),
            diff_ids: record.layers.clone(),
            layer_sizes_bytes: layers.iter().map(|layer| layer.size_bytes).collect(),
            tagged_at: timestamp::to_system_time(record.tagged_ms),
            used_at: timestamp::to_system_time(record.used_ms),
            layers: self.lower_directories(layers),
            history: config.history.clone(),
        }
    }

    /// Returns the lower directories for overlayfs, which requires at least one and rejects duplicates. An image may
    /// contain a layer twice. The upper one then hides everything in the lower one, which can therefore be omitted.
    fn lower_directories(&self, lowest_first: &[Layer]) -> Vec<PathBuf> {
        let mut seen = BTreeSet::new();
        let mut corrections = parent_directories::find(lowest_first);
        let mut directories = Vec::new();
        for (position, layer) in lowest_first.iter().enumerate().rev() {
            directories.extend(corrections.take_if(|(above, _)| *above == position).map(|(_, path)| path));
            directories.extend(seen.insert(layer.diff_id).then(|| layer.files()));
        }
        if directories.is_empty() {
            directories.push(self.inner.config.root.join(EMPTY_LAYER));
        }
        directories
    }

    /// Registers an image under its references. Returns it, and whether it is new.
    pub(crate) fn register(&self, new_image: NewImage<'_>) -> Result<(Image, bool), Error> {
        let NewImage { id, config, manifest, index, references, pins } = new_image;
        let parsed: ConfigFile = parse_json("image configuration", config)?;
        parent_directories::prepare(&self.inner.layers, &parsed.rootfs.diff_ids)?;
        self.inner.layers.sync(&parsed.rootfs.diff_ids)?;
        let mut state = self.inner.lock_state();
        // An unreadable configuration is written again.
        let is_new = !state.configs.contains_key(&id);
        if is_new {
            disk::write_atomically(&blob_path(&self.inner.config.root, id), config)?;
        }
        let stored_manifest = state.index.tables().images.get(&id).and_then(|record| record.manifest);
        let manifest = match manifest {
            Some(bytes) => Some(self.write_manifest(&mut state, bytes)?),
            None => stored_manifest,
        };
        if let Some(bytes) = index {
            self.write_manifest(&mut state, bytes)?;
        }
        let now_ms = timestamp::now_ms();
        let layers = parsed.rootfs.diff_ids.clone();
        let record = ImageRecord { layers, manifest, tagged_ms: now_ms, used_ms: now_ms };
        // Builds often produce the same image again.
        if !is_registered(state.index.tables(), id, &record, &references) {
            let names: Vec<String> = references.iter().map(Reference::to_string).collect();
            let State { index, tag_times, .. } = &mut *state;
            tag_times.before_assigning(index.tables(), id, &names);
            index.update(|tables| {
                tables.images.insert(id, record);
                tables.references.extend(names.into_iter().map(|name| (name, id)));
            })?;
        }
        state.configs.insert(id, Arc::new(parsed));
        state.unreadable.remove(&id);
        drop(pins);
        let image = self.build_image(&state, id).ok_or_else(|| no_such_image(&id.to_string()))?;
        Ok((image, is_new))
    }

    pub(crate) fn write_manifest(&self, state: &mut State, bytes: &[u8]) -> Result<Digest, disk::Error> {
        let digest = Digest::of(bytes);
        if !state.manifests.contains(&digest) {
            disk::write_atomically(&manifest_path(&self.inner.config.root, digest), bytes)?;
            state.manifests.insert(digest);
        }
        Ok(digest)
    }

    /// Removes images and their references from the index, which is written once.
    pub(crate) fn unregister(&self, state: &mut State, ids: &[Digest]) -> Result<(), Error> {
        state.index.update(|tables| {
            tables.images.retain(|id, _| !ids.contains(id));
            tables.references.retain(|_, target| !ids.contains(target));
            tables.embedded.retain(|_, embedded| !ids.contains(&embedded.id));
        })?;
        for id in ids {
            state.configs.remove(id);
            state.unreadable.remove(id);
        }
        Ok(())
    }
}

impl State {
    pub(crate) fn assign_tag(&mut self, name: &Reference, id: Digest) -> Result<(), Error> {
        let name = name.to_string();
        self.tag_times.before_assigning(self.index.tables(), id, std::slice::from_ref(&name));
        self.index.update(|tables| {
            if let Some(record) = tables.images.get_mut(&id) {
                record.tagged_ms = timestamp::now_ms();
                tables.references.insert(name, id);
            }
        })?;
        Ok(())
    }
}

impl Inner {
    /// A poisoned lock is safe to use: the tables are replaced as a whole.
    pub(crate) fn lock_state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs blocking work on a thread pool, so that it does not block async tasks.
pub(crate) async fn run_blocking<T, F>(work: F) -> Result<T, Error>
where
    T: Send + 'static,
    F: FnOnce() -> Result<T, Error> + Send + 'static,
{
    join_result(blocking_task::spawn_blocking(work).await)
}

pub(crate) fn join_result<T>(joined: Result<Result<T, Error>, tokio::task::JoinError>) -> Result<T, Error> {
    match joined {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_cancelled) => Err(Error::Canceled),
        },
    }
}

/// The tasks that unpack the layers of one image. If one fails, the others are canceled and awaited, so that no
/// temporary files remain when the error is returned.
#[derive(Debug, Default)]
pub(crate) struct UnpackTasks(TaskTracker);

impl UnpackTasks {
    pub(crate) async fn run<T, F>(&self, work: F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: FnOnce() -> Result<T, Error> + Send + 'static,
    {
        join_result(self.0.spawn_blocking(work).await)
    }

    /// Waits for all layers. If one fails, removes the others.
    pub(crate) async fn join_all(
        &self,
        images: &ImageStore,
        layers: Vec<BoxFuture<'_, Result<Pin, Error>>>,
    ) -> Result<Vec<Pin>, Error> {
        let failure = match try_join_all(layers).await {
            Ok(pins) => return Ok(pins),
            Err(failure) => failure,
        };
        self.0.close();
        self.0.wait().await;
        let images = images.clone();
        if let Err(error) = run_blocking(move || images.sweep()).await {
            tracing::warn!(%error, "failed to remove the layers of an incomplete image");
        }
        Err(failure)
    }
}

/// Returns `true` if the index has an image with all references, and was written within the resolution of its times.
fn is_registered(tables: &Tables, id: Digest, record: &ImageRecord, references: &[Reference]) -> bool {
    let is_same = |existing: &ImageRecord| {
        existing.layers == record.layers
            && existing.manifest == record.manifest
            && record.used_ms.saturating_sub(existing.used_ms.min(existing.tagged_ms))
                < LAST_USE_RESOLUTION_MS
    };
    tables.images.get(&id).is_some_and(is_same)
        && references.iter().all(|name| tables.references.get(&name.to_string()) == Some(&id))
}

/// Locks the root directory. The former daemon may still hold the lock for a moment during a restart.
fn lock_root(root: &Path) -> Result<Flock<File>, Error> {
    const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
    let path = root.join("lock");
    let start = Instant::now();
    let mut file = File::create(&path).map_err(disk_error("open", &path))?;
    loop {
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => return Ok(lock),
            Err((returned, nix::errno::Errno::EWOULDBLOCK)) if start.elapsed() < LOCK_TIMEOUT => {
                file = returned
            }
            Err((_, nix::errno::Errno::EWOULDBLOCK)) => {
                return Err(Error::RootInUse { root: root.to_owned() });
            }
            Err((_, errno)) => return Err(disk_error("lock", &path)(errno.into()).into()),
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub(crate) fn blob_path(root: &Path, digest: Digest) -> PathBuf {
    root.join(BLOBS).join(digest.hex())
}

pub(crate) fn manifest_path(root: &Path, digest: Digest) -> PathBuf {
    root.join(MANIFESTS).join(digest.hex())
}

/// Reads the configurations of all images. Returns those of usable images, and the errors of the others.
///
/// Unreadable files are kept: they may come from a newer version, and not every image can be pulled again.
fn read_configs(
    root: &Path,
    layers: &Layers,
    tables: &Tables,
) -> (BTreeMap<Digest, Arc<ConfigFile>>, BTreeMap<Digest, String>) {
    let (mut configs, mut unreadable) = (BTreeMap::new(), BTreeMap::new());
    for (id, record) in &tables.images {
        let config = read_config(root, *id).and_then(|config| {
            let missing = record.layers.iter().find(|diff_id| layers.get(**diff_id).is_none());
            missing.map_or(Ok(config), |diff_id| Err(UnreadableImage::Layer(*diff_id)))
        });
        match config {
            Ok(config) => {
                configs.insert(*id, Arc::new(config));
            }
            Err(reason) => {
                let names: Vec<_> = tables.references_of(*id).iter().map(Reference::familiar).collect();
                tracing::error!(%id, ?names, "an image cannot be used, and its files are kept: {reason}");
                unreadable.insert(*id, reason.to_string());
            }
        }
    }
    (configs, unreadable)
}

fn read_config(root: &Path, id: Digest) -> Result<ConfigFile, UnreadableImage> {
    let path = blob_path(root, id);
    let bytes = fs::read(&path).map_err(|error| UnreadableImage::Read(path.clone(), error))?;
    if Digest::of(&bytes) != id {
        return Err(UnreadableImage::Damaged(path));
    }
    parse_json("image configuration", &bytes).map_err(|error| UnreadableImage::Syntax(path, error))
}

/// Removes the configurations and manifests of removed images. Returns the remaining manifests.
fn sweep_blobs(root: &Path, tables: &Tables) -> Result<BTreeSet<Digest>, disk::Error> {
    sweep(&root.join(BLOBS), &tables.images.keys().copied().collect())?;
    let manifests = tables.images.values().filter_map(|record| record.manifest);
    // Indexes have no record, but references.
    let referenced = tables.references.keys().filter_map(|name| name.split_once('@')?.1.parse().ok());
    sweep(&root.join(MANIFESTS), &manifests.chain(referenced).collect())
}

/// Removes the files that are not in `keep`. Returns the digests of the others.
fn sweep(directory: &Path, keep: &BTreeSet<Digest>) -> Result<BTreeSet<Digest>, disk::Error> {
    let mut remaining = BTreeSet::new();
    for entry in fs::read_dir(directory).map_err(disk_error("read", directory))? {
        let path = entry.map_err(disk_error("read", directory))?.path();
        let digest = path.file_name().and_then(|name| name.to_str()).and_then(Digest::from_hex);
        match digest.filter(|digest| keep.contains(digest)) {
            Some(digest) => drop(remaining.insert(digest)),
            None => fs::remove_file(&path).map_err(disk_error("remove", &path))?,
        }
    }
    Ok(remaining)
}

/// Resolves a name or id, but never to a project archive.
pub(crate) fn resolve_image(tables: &Tables, name_or_id: &str) -> Result<Digest, Error> {
    let id = look_up(tables, name_or_id)?;
    if tables.is_archive(id) { Err(no_such_image(name_or_id)) } else { Ok(id) }
}

/// As in Docker, names take precedence over prefixes of ids.
fn look_up(tables: &Tables, name_or_id: &str) -> Result<Digest, Error> {
    let hex = name_or_id.strip_prefix("sha256:").unwrap_or(name_or_id);
    if let Some(id) = Digest::from_hex(hex) {
        return tables.images.contains_key(&id).then_some(id).ok_or_else(|| no_such_image(name_or_id));
    }
    if let Ok(name) = name_or_id.parse::<Reference>() {
        let requested = match name.digest() {
            Some(digest) => name.by_digest(digest),
            None => name,
        };
        if let Some(id) = tables.references.get(&requested.to_string()) {
            return Ok(*id);
        }
        // Services name an image that was never in a registry with its id as the digest.
        if let Some(id) = requested.digest().filter(|id| tables.images.contains_key(id)) {
            return Ok(id);
        }
    }
    if hex.is_empty() || !hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(no_such_image(name_or_id));
    }
    let mut matching =
        tables.images.keys().filter(|id| id.hex().starts_with(hex) && !tables.is_archive(**id));
    match (matching.next(), matching.next()) {
        (Some(id), None) => Ok(*id),
        (Some(_), Some(_)) => Err(Error::AmbiguousId(name_or_id.to_owned())),
        (None, _) => Err(no_such_image(name_or_id)),
    }
}

pub(crate) fn no_such_image(name_or_id: &str) -> Error {
    let display_name =
        name_or_id.parse::<Reference>().map_or_else(|_| name_or_id.to_owned(), |name| name.familiar());
    Error::NoSuchImage(display_name)
}
