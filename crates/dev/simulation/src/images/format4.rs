//! The content session of a simulated node, in which a real leader of format 4 resolves tags and announces copies.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use image_reference::Digest;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use wire::pb;
use wire::pb::content_notice::Kind as Notice;
use wire::pb::content_report::Kind as Report;
use wire::pb::content_tracker_client::ContentTrackerClient;

use super::NodeImages;
use super::content::{self, BUILT};
use crate::host::HostId;
use crate::network;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Longer than a new leader waits for the reports of nodes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

impl NodeImages {
    /// Maintains the session with the leader, if format 4 is active.
    pub async fn track(self) -> Infallible {
        while is_active() {
            self.run_session().await;
            sleep(POLL_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Returns the leader's next answer for [`BUILT`].
    pub(super) async fn ask_leader(&self) -> Option<Digest> {
        content::with(|content| content.answers.remove(&self.host));
        loop {
            sleep(POLL_INTERVAL).await;
            if let Some(answer) = content::with(|content| content.answers.get(&self.host).copied()) {
                return answer;
            }
        }
    }

    /// Reports the images of this node to a random manager and asks for the tag, for as long as that manager leads.
    async fn run_session(&self) -> Option<()> {
        let address = network::address_of(HostId(rand::random_range(super::MANAGERS))).to_string();
        let mut client = ContentTrackerClient::new(identity::channel(&address, &self.tls));
        let (outbox, reports) = mpsc::unbounded_channel();
        let opened = timeout(ANSWER_TIMEOUT, client.track(UnboundedReceiverStream::new(reports))).await;
        let mut notices = opened.ok()?.ok()?.into_inner();
        let mut reported = BTreeSet::new();
        loop {
            let query = pb::ImageNameQuery { id: 1, name: BUILT.into() };
            for kind in [Report::Inventory(self.inventory(&mut reported)), Report::Query(query)] {
                outbox.send(pb::ContentReport { kind: Some(kind) }).ok()?;
            }
            let mut to_keep = Vec::new();
            let answer = loop {
                match timeout(ANSWER_TIMEOUT, notices.message()).await.ok()?.ok()??.kind? {
                    Notice::Answer(answer) => break Digest::from_bytes(&answer.image),
                    Notice::Keep(keep) => to_keep.extend(content::parse(&keep.image)),
                    Notice::Leader(_) | Notice::Source(_) => return None,
                }
            };
            for digest in to_keep.into_iter().filter_map(|(_, pinned)| pinned.or(answer)) {
                content::with(|content| content.copy(self.host, digest));
            }
            content::with(|content| content.answers.insert(self.host, answer));
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the changes since the last report. The times of tags follow the order of the builds, as with exact clocks.
    fn inventory(&self, reported: &mut BTreeSet<Digest>) -> pb::ContentInventory {
        let images: BTreeSet<Digest> = content::with(|content| {
            content.copies.iter().filter(|(host, _)| *host == self.host).map(|(_, image)| *image).collect()
        });
        let before = std::mem::replace(reported, images.clone());
        let built = content::with(|content| images.difference(&content.registry).max().copied());
        let tagged = built.map(|image| pb::TaggedImage {
            name: BUILT.into(),
            image: image.as_bytes().to_vec().into(),
            tagged_at_ms: image.as_bytes()[0].into(),
            is_from_registry: false,
        });
        pb::ContentInventory {
            address: network::address_of(self.host).to_string(),
            added: images.difference(&before).map(|image| image.as_bytes().to_vec().into()).collect(),
            removed: before.difference(&images).map(|image| image.as_bytes().to_vec().into()).collect(),
            tagged: Vec::from_iter(tagged),
            untagged: Vec::from_iter(built.is_none().then(|| BUILT.to_owned())),
        }
    }
}

/// Lets the nodes of this run behave as in format 4.
pub fn activate() {
    content::with(|content| content.is_format4 = true);
}

pub(super) fn is_active() -> bool {
    content::with(|content| content.is_format4)
}
