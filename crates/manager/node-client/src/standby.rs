//! The rounds that keep a standby up to date, and its promotion.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use control::Transfer;
use engine_json::standby::{RoundPreparation, RoundRequest, StandbyStatus};
use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt};
use http::{Method, Request};
use model::{NodeId, StandbyId};
use tokio::sync::Notify;

use crate::client::{decode, json_request, read};
use crate::volume::to_archive;
use crate::{Error, NodeClient};

const PATH: &str = "/drover/standbys";
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of a list for which a user waits.
const SHORT_LIST_TIMEOUT: Duration = Duration::from_secs(2);
const PREPARE_TIMEOUT: Duration = Duration::from_secs(120);
/// The time to stop the replay of a log, or to delete the files of a standby.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(300);
/// The time after which a relay fails if no byte has moved.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);

impl NodeClient {
    /// Returns the standbys on a node whose first round is complete.
    pub async fn standbys(&self, node: NodeId) -> Result<Vec<StandbyStatus>, Error> {
        self.get(node, PATH, LIST_TIMEOUT).await
    }

    /// Asks nodes for their standbys, each once and all at the same time, with a short timeout.
    pub async fn standbys_of(&self, nodes: &[NodeId]) -> BTreeMap<NodeId, Result<Vec<StandbyStatus>, Error>> {
        let nodes: BTreeSet<NodeId> = nodes.iter().copied().collect();
        let lists = nodes.iter().map(|node| self.get::<Vec<StandbyStatus>>(*node, PATH, SHORT_LIST_TIMEOUT));
        let lists = join_all(lists).await;
        nodes.into_iter().zip(lists).collect()
    }

    /// Returns whether the primary's node can send a round.
    pub async fn prepare_round(
        &self,
        source: NodeId,
        id: StandbyId,
        request: &RoundRequest,
    ) -> Result<RoundPreparation, Error> {
        self.post(source, &format!("{PATH}/{id}/prepare"), request, PREPARE_TIMEOUT).await
    }

    /// Tells the primary's node, which is the source of the route, what the standby has.
    pub async fn relay_index(&self, id: StandbyId, route: Transfer) -> Result<(), Error> {
        let path = format!("{PATH}/{id}/index");
        let request = Request::get(path.as_str()).body(Body::empty());
        self.relay(Transfer { source: route.target, target: route.source }, request, &path).await.map(drop)
    }

    /// Passes a prepared round to the standby, and returns its new status.
    pub async fn relay_round(
        &self,
        id: StandbyId,
        route: Transfer,
        request: &RoundRequest,
    ) -> Result<StandbyStatus, Error> {
        let request = json_request(&format!("{PATH}/{id}/send"), request);
        decode(&self.relay(route, request, &format!("{PATH}/{id}/receive")).await?)
    }

    /// Turns a standby into inactive copies of its volumes. It can be repeated.
    pub async fn promote_standby(&self, node: NodeId, id: StandbyId) -> Result<StandbyStatus, Error> {
        decode(&self.change_standby(node, Method::POST, &format!("{PATH}/{id}/promote")).await?)
    }

    /// Deletes what a node has of a standby, at either end.
    pub async fn remove_standby(&self, node: NodeId, id: StandbyId) -> Result<(), Error> {
        self.change_standby(node, Method::DELETE, &format!("{PATH}/{id}")).await.map(drop)
    }

    async fn change_standby(&self, node: NodeId, method: Method, path: &str) -> Result<Bytes, Error> {
        let timeout = self.timeout(CHANGE_TIMEOUT);
        let response = async { read(self.call(node, method, path, Body::empty()).await?).await };
        tokio::time::timeout(timeout, response).await.map_err(|_elapsed| Error::Timeout(timeout))?
    }

    /// Sends a request to the source, posts its response to a path of the target, and returns the response of the target.
    async fn relay(
        &self,
        route: Transfer,
        request: http::Result<Request<Body>>,
        target_path: &str,
    ) -> Result<Bytes, Error> {
        let progress = Arc::new(Notify::new());
        let reported = progress.clone();
        let relay = async move {
            let body = self.call_with(route.source, request).await?;
            let chunks = to_archive(body).inspect_ok(move |_| reported.notify_one()).boxed();
            read(self.post_stream(route.target, target_path, chunks).await?).await
        };
        let stall = async { while tokio::time::timeout(STALL_TIMEOUT, progress.notified()).await.is_ok() {} };
        tokio::select! {
            biased;
            response = relay => response,
            () = stall => Err(Error::Timeout(STALL_TIMEOUT)),
        }
    }
}
