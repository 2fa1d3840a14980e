//! Writes the tags that commands assign and remove on this node to the log of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{TagChange, TagTarget};
use registry_client::{Digest, Platform, Reference};
use tokio::sync::Semaphore;

use crate::disk;
use crate::error::Error;
use crate::peers::NoLeader;
use crate::progress::ProgressReporter;
use crate::store::{ImageStore, run_blocking};

/// [`TagChange::Assign`] or [`TagChange::Offer`].
pub(crate) type ChangeKind = fn(TagTarget) -> TagChange;

/// What the cluster has not learned of the tags of this node.
#[derive(Debug)]
pub(crate) struct Publication {
    /// A file with the id of the node in its first line, and a name in each further one.
    path: PathBuf,
    backlog: Mutex<Backlog>,
    /// One call at a time, so that the log gets the changes of this node in their order.
    turn: Semaphore,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Backlog {
    /// The node as which this host has offered its tags; empty if it was never part of a cluster.
    node: String,
    names: BTreeSet<String>,
}

impl Publication {
    pub(crate) fn open(path: PathBuf) -> Self {
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let mut lines = text.lines().map(str::to_owned);
        let backlog = Backlog { node: lines.next().unwrap_or_default(), names: lines.collect() };
        Self { path, backlog: Mutex::new(backlog), turn: Semaphore::new(1) }
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the backlog. If the file cannot be written, the change lasts until the daemon ends.
    async fn update(&self, change: impl FnOnce(&mut Backlog)) {
        let text = {
            let mut backlog = self.backlog();
            let before = backlog.clone();
            change(&mut backlog);
            if *backlog == before {
                return;
            }
            backlog.names.iter().fold(backlog.node.clone(), |text, name| text + "\n" + name.as_str())
        };
        let path = self.path.clone();
        if let Err(error) = run_blocking(move || Ok(disk::write_atomically(&path, text.as_bytes())?)).await {
            tracing::warn!(%error, "cannot save the list of unpublished tags");
        }
    }
}

impl ImageStore {
    /// Offers the tags of a node that has joined a cluster, and later those that were changed without a leader. Returns
    /// those of the latter that do not mean this node's image in the cluster.
    pub async fn offer_tags(&self, node: &str) -> Result<Vec<String>, NoLeader> {
        let publication = &self.inner.publication;
        let _turn = publication.turn.acquire().await;
        let Backlog { node: former, mut names } = publication.backlog().clone();
        let has_joined = former != node;
        if has_joined {
            names = self.inventory().tagged.into_keys().collect();
        }
        let changes = self.tag_changes(&names, TagChange::Offer);
        let differing = self.inner.config.peers.publish_tags(&changes).await?;
        let differing = differing.filter(|_| !has_joined).unwrap_or_default();
        let new = Backlog { node: node.to_owned(), names: differing.iter().cloned().collect() };
        publication.update(|backlog| *backlog = new).await;
        Ok(differing)
    }

    /// Records that this host has left its cluster, so that its tags concern no other node.
    pub async fn forget_cluster(&self) {
        let publication = &self.inner.publication;
        let _turn = publication.turn.acquire().await;
        publication
            .update(|backlog| *backlog = Backlog { node: String::new(), names: BTreeSet::new() })
            .await;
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
    pub(crate) async fn announce(
        &self,
        tags: impl IntoIterator<Item = (Reference, Digest)>,
    ) -> Result<(), Error> {
        let tags: Vec<_> = tags.into_iter().filter(|(name, _)| name.digest().is_none()).collect();
        let names = tags.iter().map(|(name, _)| name.to_string()).collect();
        if self.publish(names, TagChange::Assign).await { self.outrank(tags).await } else { Ok(()) }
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

    /// Sends the current state of tags. Returns `true` if a leader of format 4 has answered.
    async fn publish(&self, names: BTreeSet<String>, kind: ChangeKind) -> bool {
        let (publication, peers) = (&self.inner.publication, &self.inner.config.peers);
        let has_leader = peers.announce().await;
        if names.is_empty() {
            return false;
        }
        let _turn = publication.turn.acquire().await;
        let changes = self.tag_changes(&names, kind);
        let result = peers.publish_tags(&changes).await;
        let is_format4 = matches!(result, Ok(None)) && (has_leader || peers.announce().await);
        // A node that is locked has no peers either.
        let is_standalone = publication.backlog().node.is_empty();
        let mut failed = match result {
            Ok(Some(differing)) => differing,
            Ok(None) if is_format4 || is_standalone => Vec::new(),
            Ok(None) | Err(NoLeader) => changes.keys().cloned().collect(),
        };
        failed.retain(|name| !matches!(changes.get(name), Some(TagChange::Offer(_))));
        if !failed.is_empty() {
            tracing::warn!(tags = ?failed, "tags have changed only on this node");
        }
        let record = |backlog: &mut Backlog| {
            backlog.names.retain(|name| !names.contains(name));
            backlog.names.extend(failed);
        };
        publication.update(record).await;
        is_format4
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
