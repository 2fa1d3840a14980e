//! The dispatcher sessions of a node, with the timeouts and the reconnection of `agent`.

use std::convert::Infallible;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agent::Reconnection;
use anyhow::{Context, Result};
use bytes::Bytes;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use identity::Tls;
use model::Timestamp;
use timing::SessionTiming;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;
use wire::pb::agent_message::Kind;
use wire::{framing, pb};

use crate::frames::FrameReader;
use crate::node::SharedNode;

const OUTBOX_CAPACITY: usize = 256;

struct Session<'a> {
    node: &'a SharedNode,
    outbox: mpsc::Sender<Bytes>,
    incoming: Body,
    reader: FrameReader,
}

/// Opens one session after the other, first with the first manager, and then in an order that depends on the node's id.
pub async fn run(
    node: &SharedNode,
    tls: &Tls,
    hello: &pb::Hello,
    managers: Vec<String>,
    cluster_size: impl Fn() -> usize,
) {
    let latency = tls.latency();
    let mut reconnection = Reconnection::default();
    let identity = tls.identity();
    // Simulated nodes have no leases.
    let lease_requested = Notify::new();
    while let Some(manager) = reconnection.next_attempt(managers.clone(), identity.node_id(), |_| true) {
        let channel = identity::session_channel(&manager, tls);
        match latency.session_timeout(SessionTiming::open_timeout, Session::open(node, &channel, hello)).await
        {
            Ok(Ok((session, heartbeat_period))) => {
                reconnection.record_open();
                let _shared = tls.share_channel(&manager, channel.clone());
                // An agent counts the nodes in its assignments, which are not decoded here.
                let on_message = || latency.set_cluster_size(cluster_size());
                let Err(_ended) = session.exchange_messages(heartbeat_period, on_message).await;
            }
            Ok(Err(error)) => reconnection.record_failure(&error.to_string()),
            Err(elapsed) => reconnection.record_failure(&elapsed.to_string()),
        }
        drop(channel);
        node.lock().end_session();
        reconnection.wait(latency, &lease_requested).await;
    }
}

/// Returns the delay after consecutive failures, with jitter.
pub fn backoff(failures: u32) -> Duration {
    timing::SessionTiming::BACKOFF.with_jitter(failures, rand::random())
}

impl<'a> Session<'a> {
    /// Returns a session once the manager has welcomed the node, and its heartbeat period.
    async fn open(node: &'a SharedNode, channel: &Channel, hello: &pb::Hello) -> Result<(Self, Duration)> {
        let (outbox, outgoing) = mpsc::channel(OUTBOX_CAPACITY);
        outbox.try_send(frame(Kind::Hello(hello.clone())))?;
        let frames = ReceiverStream::new(outgoing).map(|bytes| Ok::<_, Infallible>(Frame::data(bytes)));
        let request = http::Request::post("/drover.v1.Dispatcher/Session")
            .version(http::Version::HTTP_2)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Body::new(StreamBody::new(frames)))?;
        let incoming = channel.clone().oneshot(request).await?.into_body();
        let mut session = Self { node, outbox, incoming, reader: FrameReader::default() };
        loop {
            session.receive().await?;
            if let Some(period) = node.lock().heartbeat_period {
                return Ok((session, period));
            }
        }
    }

    async fn exchange_messages(
        mut self,
        heartbeat_period: Duration,
        on_message: impl Fn(),
    ) -> Result<Infallible> {
        let mut heartbeats = tokio::time::interval(heartbeat_period);
        loop {
            tokio::select! {
                received = self.receive() => received.map(|()| on_message())?,
                due = heartbeats.tick() => self.send_heartbeat(due),
            }
            let (mut node, now) = (self.node.lock(), now());
            if let Some(period) = node.heartbeat_period.filter(|period| *period != heartbeats.period()) {
                heartbeats = tokio::time::interval(period);
            }
            while let Ok(slot) = self.outbox.try_reserve()
                && let Some(message) = node.next_message(now)
            {
                slot.send(frame(message));
            }
        }
    }

    /// Handles the next chunk of the response. It is cancel safe.
    async fn receive(&mut self) -> Result<()> {
        let frame = self.incoming.frame().await.transpose()?;
        let chunk = frame.and_then(|frame| frame.into_data().ok()).context("the session has ended")?;
        let mut node = self.node.lock();
        self.reader.read(&chunk, |message| node.receive(message, now())).inspect_err(|error| {
            eprintln!("node {} has received an invalid message: {error:#}", node.id);
            node.counters.invalid_messages += 1;
        })
    }

    fn send_heartbeat(&self, due: Instant) {
        // Queued messages count as heartbeats as well.
        let _full = self.outbox.try_send(frame(Kind::Heartbeat(pb::Heartbeat { report_digest: Some(0) })));
        let delay_max = &mut self.node.lock().counters.heartbeat_delay_max;
        *delay_max = due.elapsed().max(*delay_max);
    }
}

fn frame(kind: Kind) -> Bytes {
    framing::frame(&pb::AgentMessage { kind: Some(kind) })
}

fn now() -> Timestamp {
    Timestamp(0).plus(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}
