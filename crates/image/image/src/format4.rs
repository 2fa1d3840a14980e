//! The meaning of a tag while no log has it, as in format 4: the image that was tagged last, by the clocks of nodes.

use model::{TagLookup, TagUse};
use registry_client::{Digest, Reference};

use crate::cluster_tags::KnownTag;
use crate::error::Error;
use crate::inventory::TaggedImage;
use crate::peers::NoLeader;
use crate::store::{ImageStore, run_blocking};
use crate::timestamp;

/// Returns the tag of an image that a task has pulled from its registry. It follows earlier pulls, and ranks below the
/// tags that users have assigned, since its time is in seconds instead of milliseconds.
pub(crate) fn pulled_by_task(id: Digest, newest: Option<TaggedImage>, now_ms: u64) -> TaggedImage {
    let tagged_at_ms = match newest.filter(|newest| newest.is_from_registry) {
        Some(earlier) if earlier.id == id => earlier.tagged_at_ms,
        Some(earlier) => earlier.tagged_at_ms.saturating_add(1),
        None => now_ms / 1000,
    };
    TaggedImage { id, tagged_at_ms, is_from_registry: true }
}

impl KnownTag {
    /// Takes the newest tag of the nodes as that of the cluster.
    pub(crate) fn by_time(self, newest: Option<TaggedImage>) -> Self {
        let targets = Vec::from_iter(newest.map(|image| image.target(String::new())));
        Self { lookup: TagLookup { targets, ..TagLookup::default() }, newest, is_in_log: false, ..self }
    }
}

impl ImageStore {
    /// Adds the answer of the leader to what this node knows.
    pub(crate) async fn ask_nodes(
        &self,
        name: &Reference,
        purpose: TagUse,
        local: KnownTag,
    ) -> Result<KnownTag, NoLeader> {
        let elsewhere = self.inner.config.peers.find_image(name).await?;
        let here = self.announced_tag(name).filter(|_| purpose != TagUse::Pull);
        Ok(local.by_time(here.into_iter().chain(elsewhere).max_by_key(|image| image.tagged_at_ms)))
    }

    /// Gives a tag that another node claims to have assigned later a time after that, since clocks differ.
    pub(crate) async fn outrank(&self, tags: Vec<(Reference, Digest)>) -> Result<(), Error> {
        let peers = &self.inner.config.peers;
        let mut outranked = Vec::new();
        for (name, id) in tags {
            let Ok(Some(newest)) = peers.find_image(&name).await else { break };
            if newest.id != id {
                let tagged_at_ms = newest.tagged_at_ms.saturating_add(1).max(timestamp::now_ms());
                outranked.push((name, TaggedImage { id, tagged_at_ms, is_from_registry: false }));
            }
        }
        if outranked.is_empty() {
            return Ok(());
        }
        let images = self.clone();
        run_blocking(move || {
            let mut state = images.inner.lock_state();
            for (name, image) in outranked {
                // A concurrent build may have moved the tag again.
                if state.index.tables().references.get(&name.to_string()) == Some(&image.id) {
                    state.tag_times.set(&name, image);
                }
            }
            Ok(())
        })
        .await?;
        peers.announce().await;
        Ok(())
    }
}
