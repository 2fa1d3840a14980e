//! The logs that nodes keep of deleted tasks.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use bytes::{Buf, Bytes, BytesMut};
use dispatcher::LogOptions;
use engine_json::extension::{ArchiveFilter, ArchivedLog};
use engine_json::{Channel, Frame, Time};
use futures_util::{StreamExt, stream};
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use model::{NodeId, TaskId};

use crate::client::encode;
use crate::{Error, NodeClient};

/// The time that a node has to list its logs, or to open one.
const TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_CALLS_MAX: usize = 128;
/// The number of services in a request. For more, nodes list the logs of all services.
const SERVICES_MAX: usize = 200;

impl NodeClient {
    /// Asks nodes for their archived logs.
    pub async fn archived_logs(
        &self,
        nodes: Vec<NodeId>,
        filter: &ArchiveFilter,
    ) -> BTreeMap<NodeId, Result<Vec<ArchivedLog>, Error>> {
        let ArchiveFilter { services, task_prefix, since } = filter;
        let mut path =
            format!("/drover/archived-logs?task={}&since={}", encode(task_prefix), encode_time(*since));
        if services.len() <= SERVICES_MAX {
            path.extend(services.iter().map(|service| format!("&service={}", encode(service))));
        }
        let path = &path;
        let lists = stream::iter(nodes).map(|node| async move {
            match self.get::<Vec<ArchivedLog>>(node, path, TIMEOUT).await {
                Ok(logs) => (node, Ok(logs.into_iter().filter(|log| filter.matches(log)).collect())),
                Err(error) => (node, Err(error)),
            }
        });
        lists.buffer_unordered(CONCURRENT_CALLS_MAX).collect().await
    }

    /// Opens an archived log; returns `None` if the node has deleted it.
    pub async fn open_archived_log(
        &self,
        node: NodeId,
        task: TaskId,
        options: &LogOptions,
    ) -> Result<Option<ArchivedLines>, Error> {
        let LogOptions { follow: _, stdout, stderr, since, until, tail, text } = options;
        let [since, until] = [since, until].map(|time| encode_time(time.map(Time::from)));
        let (tail, text) = (tail.map(|count| count.to_string()).unwrap_or_default(), encode(text));
        let path = format!(
            "/drover/archived-logs/{task}?stdout={stdout}&stderr={stderr}&since={since}&until={until}&tail={tail}&text={text}"
        );
        let timeout = self.timeout(TIMEOUT);
        match tokio::time::timeout(timeout, self.call(node, Method::GET, &path, Body::empty())).await {
            Ok(Ok(body)) => Ok(Some(ArchivedLines { body, buffer: BytesMut::new() })),
            Ok(Err(Error::Refused { status: StatusCode::NOT_FOUND, .. })) => Ok(None),
            Ok(Err(error)) => Err(error),
            Err(_elapsed) => Err(Error::Timeout(timeout)),
        }
    }
}

fn encode_time(time: Option<Time>) -> String {
    time.map(|time| encode(&time.to_fixed_width())).unwrap_or_default()
}

/// The lines of an archived log.
pub struct ArchivedLines {
    body: Incoming,
    buffer: BytesMut,
}

impl ArchivedLines {
    /// Returns the next line with its stream and its time; `None` at the end.
    pub async fn next_line(&mut self) -> Result<Option<(Channel, Time, Bytes)>, Error> {
        let invalid =
            || Error::InvalidResponse { reason: "expected a frame with a time and a line".to_owned() };
        loop {
            if let Some((Frame { channel, payload }, length)) =
                Frame::decode(&self.buffer).map_err(|_| invalid())?
            {
                let (time, text) =
                    str::from_utf8(payload).ok().and_then(|line| line.split_once(' ')).ok_or_else(invalid)?;
                let line = (channel, time.parse().map_err(|_| invalid())?, Bytes::from(text.to_owned()));
                self.buffer.advance(length);
                return Ok(Some(line));
            }
            match self.body.frame().await {
                Some(Ok(frame)) => self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default()),
                Some(Err(error)) => return Err(Error::Interrupted { reason: format::error_chain(&error) }),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(invalid()),
            }
        }
    }
}
