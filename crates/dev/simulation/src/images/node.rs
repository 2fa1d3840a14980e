//! The image store of a simulated node. It uses the real `TagLookup::source`, and calls real managers.

use std::time::Duration;

use agent::{HeldImage, RuntimeError};
use identity::Tls;
use image_reference::Digest;
use model::{EndCause, TagCandidate, TagChange, TagLookup, TagSource, TagTarget, TagUse, Timestamp};
use tokio::time::{sleep, timeout};
use wire::assignment::AssignedImage;
use wire::pb;
use wire::pb::image_tags_client::ImageTagsClient;

use super::content::{self, BUILT};
use crate::fake_runtime::delay;
use crate::host::HostId;
use crate::{clock, network};

pub const ARCHITECTURE: &str = "amd64";
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const COPY_MILLIS_MAX: u64 = 300;

pub struct NodeImages {
    pub host: HostId,
    pub tls: Tls,
}

impl NodeImages {
    /// Builds an image, and publishes its tag.
    pub async fn build(self) -> Digest {
        let image = content::with(|content| content.build(self.host));
        let change = TagChange::Assign(TagTarget {
            architecture: ARCHITECTURE.into(),
            image,
            nodes: Vec::new(),
            tagged_at: Timestamp(0).plus(clock::wall()),
            is_from_registry: false,
            superseded: None,
            has_run: false,
        });
        let request = pb::TagChanges { changes: vec![(&BUILT.to_owned(), &change).into()] };
        self.call(request, |mut client, request| async move { client.publish(request).await }).await;
        content::with(|content| content.acknowledge(BUILT, image));
        image
    }

    /// Returns the digest that a deployment on this node gets for [`BUILT`].
    pub async fn pin(self) -> Option<Digest> {
        match self.look_up(BUILT, TagUse::Pin).await.1 {
            TagSource::Nodes(image) => Some(image.digest),
            TagSource::Registry { fallback } => fallback.map(|image| image.digest),
        }
    }

    /// Fetches the image of a task, and checks that its tag had no later meaning when the task began.
    pub async fn pull_for_task(self, name: &str) -> Result<(), RuntimeError> {
        let Some((tag, pinned)) = content::parse(name) else { return Ok(()) };
        let oldest = pinned.or_else(|| content::with(|content| content.acknowledged.get(tag).copied()));
        let image = self.fetch(tag, pinned).await?;
        assert!(Some(image) >= oldest, "a task of {name} gets {image}, which is older than {oldest:?}");
        Ok(())
    }

    /// Fetches an image of which this node is a keeper.
    pub async fn keep(self, image: &AssignedImage) -> Result<HeldImage, RuntimeError> {
        let Some((tag, pinned)) = content::parse(&image.name) else {
            delay(COPY_MILLIS_MAX).await;
            return Ok(HeldImage { id: image.name.clone(), is_in_registry: true, is_foreign: false });
        };
        let digest = self.fetch(tag, pinned.or(image.resolved)).await?;
        let is_in_registry = content::with(|content| content.registry.contains(&digest));
        Ok(HeldImage { id: digest.to_string(), is_in_registry, is_foreign: false })
    }

    /// Waits until this node no longer has an image.
    pub async fn wait_for_removal(self, id: &str) {
        let Ok(digest) = id.parse::<Digest>() else { return std::future::pending().await };
        while content::with(|content| content.copies.contains(&(self.host, digest))) {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn fetch(&self, tag: &'static str, pinned: Option<Digest>) -> Result<Digest, RuntimeError> {
        if pinned.is_some() {
            return self.copy(pinned).await;
        }
        loop {
            let (lookup, fallback) = match self.look_up(tag, TagUse::Task).await {
                (_, TagSource::Nodes(image)) => return self.copy(Some(image.digest)).await,
                (lookup, TagSource::Registry { fallback }) => (lookup, fallback),
            };
            let Some(digest) = content::with(|content| content.ask_registry(tag)) else {
                return self.copy(fallback.map(|image| image.digest)).await;
            };
            self.copy(Some(digest)).await?;
            let pulled = TagCandidate { digest, is_from_registry: true };
            content::with(|content| *content.local_tags.entry((self.host, tag)).or_insert(pulled));
            if lookup.resolved == Some(digest) || self.record(tag, digest, &lookup).await {
                // Managers ignore a node that has lost its task or is no longer a keeper.
                if lookup.resolved == Some(digest)
                    || self.look_up(tag, TagUse::Task).await.0.resolved == Some(digest)
                {
                    content::with(|content| content.acknowledge(tag, digest));
                }
                return Ok(digest);
            }
        }
    }

    async fn copy(&self, digest: Option<Digest>) -> Result<Digest, RuntimeError> {
        delay(COPY_MILLIS_MAX).await;
        let copied = digest.filter(|digest| content::with(|content| content.copy(self.host, *digest)));
        copied.ok_or_else(|| RuntimeError::with_cause(EndCause::ImageUnavailable, "nothing serves the image"))
    }

    async fn look_up(&self, tag: &'static str, purpose: TagUse) -> (TagLookup, TagSource) {
        let request = pb::TagName { name: tag.into(), architecture: ARCHITECTURE.into() };
        let response = self.call(request, |mut client, request| async move { client.look_up(request).await });
        let lookup = TagLookup::try_from(response.await).expect("managers send valid messages");
        let own = content::with(|content| content.local_tags.get(&(self.host, tag)).copied());
        let source = lookup.source(purpose, own, ARCHITECTURE);
        (lookup, source)
    }

    /// Returns `false` if the tag has got another meaning since the lookup.
    async fn record(&self, tag: &str, digest: Digest, lookup: &TagLookup) -> bool {
        let request = pb::TagResolution {
            name: tag.into(),
            digest: digest.as_bytes().to_vec().into(),
            based_on: lookup.version.0,
            architecture: ARCHITECTURE.into(),
        };
        let response =
            self.call(request, |mut client, request| async move { client.record_resolution(request).await });
        response.await.is_current
    }

    /// Calls random managers until one has answered.
    async fn call<R: Clone, T, F>(
        &self,
        request: R,
        send: impl Fn(ImageTagsClient<tonic::transport::Channel>, R) -> F,
    ) -> T
    where
        F: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        loop {
            let address = network::address_of(HostId(rand::random_range(super::MANAGERS))).to_string();
            let client = ImageTagsClient::new(identity::channel(&address, &self.tls));
            match timeout(CALL_TIMEOUT, send(client, request.clone())).await {
                Ok(Ok(response)) => return response.into_inner(),
                Ok(Err(status)) => tracing::info!(%status, "simulation: a call about a tag has failed"),
                Err(_elapsed) => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
