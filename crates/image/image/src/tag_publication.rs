//! Writes the tags that commands assign and remove on this node to the log of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{ResolvedImage, TagChange, TagTarget, Version};
use registry_client::{Digest, Platform, Reference};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::disk;
use crate::peers::NoLeader;
use crate::progress::ProgressReporter;
use crate::store::{ImageStore, run_blocking};

/// A variant of [`TagChange`] that has an image.
pub(crate) type ChangeKind = fn(TagTarget) -> TagChange;

/// The file of the [`DeferredResolutions`], beside that of the backlog.
const RESOLUTIONS_FILE: &str = "deferred-resolutions.json";

/// What the cluster has not learned of the tags of this node.
#[derive(Debug)]
pub(crate) struct Publication {
    /// A file with the id of the node in its first line, and a name in each further one.
    path: PathBuf,
    backlog: Mutex<Backlog>,
    /// One call at a time, so that the log gets the changes of this node in their order.
    turn: Semaphore,
    /// The number of restores that the log has gone through, if it was read in this session.
    restores: Mutex<Option<u64>>,
    resolutions: Mutex<DeferredResolutions>,
}

/// By complete reference.
type DeferredResolutions = BTreeMap<String, DeferredResolution>;

/// The answer of a registry that a task got without a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct DeferredResolution {
    /// What the name meant before. Any other image in the log may be a later one, and stays.
    replaced: Option<Digest>,
    image: Digest,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Backlog {
    /// The node as which this host has offered its tags, and the number of restores, if any; empty if it was never part of a cluster.
    node: String,
    names: BTreeSet<String>,
}

impl Publication {
    pub(crate) fn open(path: PathBuf) -> Self {
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let mut lines = text.lines().map(str::to_owned);
        let backlog = Backlog { node: lines.next().unwrap_or_default(), names: lines.collect() };
        let resolutions = std::fs::read(path.with_file_name(RESOLUTIONS_FILE)).unwrap_or_default();
        Self {
            path,
            backlog: Mutex::new(backlog),
            turn: Semaphore::new(1),
            restores: Mutex::default(),
            resolutions: Mutex::new(serde_json::from_slice(&resolutions).unwrap_or_default()),
        }
    }

    fn restores(&self) -> MutexGuard<'_, Option<u64>> {
        self.restores.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn resolutions(&self) -> MutexGuard<'_, DeferredResolutions> {
        self.resolutions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the backlog. If the file cannot be written, the change lasts until the daemon ends.
    async fn replace(&self, new: Backlog) {
        let old = std::mem::replace(&mut *self.backlog(), new.clone());
        if old != new {
            self.save(&new).await;
        }
    }

    async fn save(&self, backlog: &Backlog) {
        let text = backlog.names.iter().fold(backlog.node.clone(), |text, name| text + "\n" + name.as_str());
        let path = self.path.clone();
        if let Err(error) = run_blocking(move || Ok(disk::write_atomically(&path, text.as_bytes())?)).await {
            tracing::warn!(%error, "cannot save the list of unpublished tags");
        }
    }
}

impl ImageStore {
    /// Offers the tags of a node after a join or a restore, and later those that were changed without a leader. Returns
    /// those of the latter that do not mean this node's image in the cluster. Also records deferred resolutions.
    pub async fn offer_tags(&self, id: &str) -> Result<Vec<String>, NoLeader> {
        self.record_deferred_resolutions().await?;
        let node = match self.count_restores().await? {
            0 => id.to_owned(),
            count => format!("{id} {count}"),
        };
        let publication = &self.inner.publication;
        let _turn = publication.turn.acquire().await;
        let Backlog { node: former, mut names } = publication.backlog().clone();
        if former != node {
            names = self.inventory().tagged.into_keys().collect();
        }
        let changes = self.tag_changes(&names, TagChange::Offer);
        let (node, differing) = match self.inner.config.peers.publish_tags(&changes).await? {
            None => return Err(NoLeader),
            Some(differing) if former == node => (former, differing),
            Some(differing) if former.split(' ').next() == Some(id) => {
                (node, self.later_builds(differing, &changes).await?)
            }
            Some(_) => (node, Vec::new()),
        };
        publication.replace(Backlog { node, names: differing.iter().cloned().collect() }).await;
        Ok(differing)
    }

    /// Derives the number of restores from the index of the log, once in each session.
    async fn count_restores(&self) -> Result<u64, NoLeader> {
        let (publication, peers) = (&self.inner.publication, &self.inner.config.peers);
        let has_changed = peers.take_session_change();
        let mut count = publication.restores().take().filter(|_| !has_changed);
        // The lookup of any name returns the index.
        if let (None, Ok(name)) = (count, "scratch".parse::<Reference>()) {
            let lookup = peers.look_up_tag(&name).await?.unwrap_or_default();
            count = Some(lookup.version.0 / Version::RESTORE_GAP);
        }
        *publication.restores() = count;
        Ok(count.unwrap_or_default())
    }

    /// Returns the names with builds that a backup or the conversion of tags has missed, judging by their times.
    async fn later_builds(
        &self,
        names: Vec<String>,
        offers: &BTreeMap<String, TagChange>,
    ) -> Result<Vec<String>, NoLeader> {
        let mut later = Vec::new();
        for name in names {
            let Some(TagChange::Offer(own)) = offers.get(&name) else { continue };
            let Some(reference) = name.parse::<Reference>().ok().filter(|_| !own.is_from_registry) else {
                continue;
            };
            let lookup = self.inner.config.peers.look_up_tag(&reference).await?.unwrap_or_default();
            if lookup.target(&own.architecture).is_none_or(|target| target.tagged_at < own.tagged_at) {
                later.push(name);
            }
        }
        Ok(later)
    }

    pub(crate) async fn defer_resolution(&self, name: &Reference, replaced: Option<Digest>, image: Digest) {
        let name = name.to_string();
        self.change_resolutions(move |all| {
            all.entry(name).or_insert(DeferredResolution { replaced, image }).image = image;
        })
        .await;
    }

    /// If the file cannot be written, the change lasts until the daemon ends.
    async fn change_resolutions(&self, change: impl FnOnce(&mut DeferredResolutions) + Send + 'static) {
        let images = self.clone();
        let saved = run_blocking(move || {
            let publication = &images.inner.publication;
            let mut resolutions = publication.resolutions();
            let before = resolutions.clone();
            change(&mut resolutions);
            if *resolutions != before {
                let json = serde_json::to_vec(&*resolutions).expect("strings are valid JSON");
                disk::write_atomically(&publication.path.with_file_name(RESOLUTIONS_FILE), &json)?;
            }
            Ok(())
        });
        if let Err(error) = saved.await {
            tracing::warn!(%error, "cannot save the deferred resolutions of tags");
        }
    }

    async fn record_deferred_resolutions(&self) -> Result<(), NoLeader> {
        let peers = &self.inner.config.peers;
        let resolutions = self.inner.publication.resolutions().clone();
        for (key, deferred) in resolutions {
            let Ok(name) = key.parse::<Reference>() else { continue };
            let lookup = peers.look_up_tag(&name).await?.unwrap_or_default();
            if lookup.is_kept && (lookup.resolved.is_none() || lookup.resolved == deferred.replaced) {
                let resolved = ResolvedImage { image: deferred.image, based_on: lookup.version };
                peers.record_resolution(&name, resolved).await?;
            }
            self.change_resolutions(move |all| all.retain(|other, it| *other != key || *it != deferred))
                .await;
        }
        Ok(())
    }

    /// Records that this host has left its cluster, so that its tags concern no other node.
    pub async fn forget_cluster(&self) {
        let publication = &self.inner.publication;
        let _turn = publication.turn.acquire().await;
        self.change_resolutions(DeferredResolutions::clear).await;
        *publication.restores() = None;
        publication.replace(Backlog { node: String::new(), names: BTreeSet::new() }).await;
    }

    /// Returns a warning if the cluster has not learned of the last change of a tag.
    pub fn unpublished_warning(&self, name: &Reference) -> Option<String> {
        let is_unpublished = self.inner.publication.backlog().names.contains(&name.to_string());
        let name = name.familiar();
        is_unpublished.then(|| {
            format!("Warning: {name} is tagged only on this node: run `drover tag {name} {name}` once the cluster has a leader")
        })
    }

    pub(crate) async fn warn_if_unpublished(&self, name: &Reference, reporter: &ProgressReporter) {
        if let Some(warning) = self.unpublished_warning(name) {
            reporter.report_status(None, warning).await;
        }
    }

    /// Waits until other nodes can find new images, and these tags mean them. The next command of the user may start
    /// tasks there.
    pub(crate) async fn announce(&self, tags: impl IntoIterator<Item = Reference>) {
        let names = tags.into_iter().filter(|name| name.digest().is_none()).map(|name| name.to_string());
        self.publish(names.collect(), TagChange::Assign).await;
    }

    /// Publishes the tag of a pull or push.
    pub(crate) async fn publish_tag(&self, name: &Reference, kind: ChangeKind, reporter: &ProgressReporter) {
        if name.digest().is_none() {
            self.publish(BTreeSet::from([name.to_string()]), kind).await;
            self.warn_if_unpublished(name, reporter).await;
        }
    }

    /// Publishes the removal of tags.
    pub(crate) async fn withdraw(&self, names: BTreeSet<String>) {
        self.publish(names, TagChange::Offer).await;
    }

    /// Sends the current state of tags.
    async fn publish(&self, names: BTreeSet<String>, kind: ChangeKind) {
        let (publication, peers) = (&self.inner.publication, &self.inner.config.peers);
        if names.is_empty() {
            peers.announce().await;
            return;
        }
        let _turn = publication.turn.acquire().await;
        let changes = self.tag_changes(&names, kind);
        let mut backlog = publication.backlog().clone();
        // A node that is locked has no peers either.
        let is_standalone = backlog.node.is_empty();
        if !is_standalone {
            // Only in the file: the names count as unpublished if the daemon ends during the call.
            backlog.names.extend(changes.keys().cloned());
            publication.save(&backlog).await;
        }
        peers.announce().await;
        let mut failed = match peers.publish_tags(&changes).await {
            Ok(Some(differing)) => differing,
            Ok(None) if is_standalone => Vec::new(),
            Ok(None) | Err(NoLeader) => changes.keys().cloned().collect(),
        };
        failed.retain(|name| !matches!(changes.get(name), Some(TagChange::Offer(_))));
        if !failed.is_empty() {
            tracing::warn!(tags = ?failed, "tags have changed only on this node");
        }
        backlog.names.retain(|name| !names.contains(name));
        backlog.names.extend(failed);
        if !is_standalone {
            publication.save(&backlog).await;
        }
        *publication.backlog() = backlog;
    }

    fn tag_changes(&self, names: &BTreeSet<String>, kind: ChangeKind) -> BTreeMap<String, TagChange> {
        let target = |name: &str| {
            let state = self.inner.lock_state();
            let own = state.tag_times.own_tag(state.index.tables(), name)?;
            let platform = state.configs.get(&own.id)?.platform();
            // An image for a compatible architecture replaces that of this host.
            let platform = if Platform::host().accepts(&platform) { Platform::host() } else { platform };
            Some(own.target(model::Platform::canonical_architecture(&platform.architecture)))
        };
        let names = names.iter().filter(|name| !self.is_embedded_name(name));
        names.map(|name| (name.clone(), target(name).map_or(TagChange::Withdraw, kind))).collect()
    }
}
