//! The calls on the tags of the cluster.
//!
//! Any manager answers them. They share the connection of the session, so that the start of a task needs no handshake,
//! and does not wait for a manager that is down.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use image::{NoLeader, Platform, Reference};
use model::{ResolvedImage, TagChange, TagLookup};
use tonic::transport::Channel;
use tonic::{Response, Status};
use wire::pb;
use wire::pb::image_tags_client::ImageTagsClient;

use crate::exchange::Connection;

/// The number of tags that one call, and thus one log entry, changes.
const TAGS_PER_CALL: usize = 200;
const ATTEMPTS_MAX: usize = 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The time for all attempts, which includes a change of the leader.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);

type Call<M, T> = fn(ImageTagsClient<Channel>, M) -> BoxFuture<'static, Result<Response<T>, Status>>;

impl Connection {
    pub async fn look_up_tag(&self, name: &Reference) -> Result<TagLookup, NoLeader> {
        let request = pb::TagName { name: name.to_string(), architecture: Platform::host().architecture };
        let send: Call<pb::TagName, pb::TagLookup> =
            |mut client, request| async move { client.look_up(request).await }.boxed();
        TagLookup::try_from(self.call(send, request).await?).map_err(|_| NoLeader)
    }

    pub async fn publish_tags(&self, tags: &BTreeMap<String, TagChange>) -> Result<Vec<String>, NoLeader> {
        let changes: Vec<pb::TagChange> = tags.iter().map(pb::TagChange::from).collect();
        let send: Call<pb::TagChanges, pb::TagsPublished> =
            |mut client, request| async move { client.publish(request).await }.boxed();
        let mut differing = Vec::new();
        for changes in changes.chunks(TAGS_PER_CALL) {
            let request = pb::TagChanges { changes: changes.to_vec() };
            differing.extend(self.call(send, request).await?.differing);
        }
        Ok(differing)
    }

    pub async fn record_resolution(
        &self,
        name: &Reference,
        resolved: ResolvedImage,
    ) -> Result<bool, NoLeader> {
        let request = pb::TagResolution {
            name: name.to_string(),
            digest: resolved.image.as_bytes().to_vec().into(),
            based_on: resolved.based_on.0,
            architecture: Platform::host().architecture,
        };
        let send: Call<pb::TagResolution, pb::ResolutionRecorded> =
            |mut client, request| async move { client.record_resolution(request).await }.boxed();
        Ok(self.call(send, request).await?.is_current)
    }

    async fn call<M: Clone, T>(&self, send: Call<M, T>, request: M) -> Result<T, NoLeader> {
        let attempts = self.tls.latency().timeout(CALL_TIMEOUT, self.repeat(send, request));
        tokio::select! {
            result = attempts => result.unwrap_or(Err(NoLeader)),
            () = self.wait_until_leader_is_lost() => Err(NoLeader),
        }
    }

    async fn repeat<M: Clone, T>(&self, send: Call<M, T>, request: M) -> Result<T, NoLeader> {
        let mut leader = self.leader.clone();
        for _ in 0..ATTEMPTS_MAX {
            // The probe waits for a session, and for the report of new content: whoever sees a tag must find its image.
            self.probe().await?;
            let channel = leader.borrow_and_update().clone();
            let Some(channel) = channel else { continue };
            let call = send(ImageTagsClient::new(channel), request.clone());
            let result = tokio::select! {
                result = call => result,
                _ = leader.changed() => continue,
            };
            match result {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) => tracing::debug!(%status, "a call on the tags of the cluster has failed"),
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        Err(NoLeader)
    }
}
