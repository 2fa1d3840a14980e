//! The progress of a build as BuildKit's clients display it: vertexes with their transfers, output and warnings.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use builder::{Event, Outcome};
use buildkit_wire::Timestamp;
use buildkit_wire::control::{StatusResponse, Vertex, VertexLog, VertexStatus, VertexWarning};
use bytes::Bytes;
use engine_json::Channel;
use image::Digest;
use tokio::sync::mpsc;

use crate::error::abbreviate;
use crate::{Error, clock};

/// Limits for the messages that wait for a client, and for the output in each. Beyond them, the build waits.
const MESSAGES_MAX: usize = 128;
const LOG_BYTES_MAX: usize = 32 << 10;

/// The sender of a build's progress. Without a receiver, it discards everything.
pub(crate) struct Progress {
    /// Makes the digests of vertexes unique among the targets of bake, which share a display.
    build_id: String,
    vertex_count: AtomicU64,
    sender: mpsc::Sender<StatusResponse>,
}

impl Progress {
    pub fn new(build_id: &str) -> (Self, mpsc::Receiver<StatusResponse>) {
        let (sender, receiver) = mpsc::channel(MESSAGES_MAX);
        (Self { build_id: build_id.to_owned(), vertex_count: AtomicU64::new(0), sender }, receiver)
    }

    pub async fn start(&self, name: impl Into<String>) -> Step<'_> {
        let number = self.vertex_count.fetch_add(1, Ordering::Relaxed);
        let digest = Digest::of(format!("{} {number}", self.build_id).as_bytes()).to_string();
        let vertex = Vertex { digest, name: abbreviate(name.into()), started: now(), ..Vertex::default() };
        self.send(StatusResponse { vertexes: vec![vertex.clone()], ..StatusResponse::default() }).await;
        Step { progress: self, vertex, statuses: Vec::new() }
    }

    /// Reports the events of the builder, until they end.
    pub async fn relay(&self, mut events: mpsc::Receiver<Event>) {
        let mut steps = BTreeMap::new();
        while let Some(event) = events.recv().await {
            match event {
                Event::Started { step, name, .. } => _ = steps.insert(step.0, self.start(name).await),
                Event::Log { step, channel, bytes } => {
                    let Some(step) = steps.get(&step.0) else { continue };
                    step.log(channel, &bytes).await;
                }
                Event::Pull { step, progress } => {
                    let Some(step) = steps.get_mut(&step.0) else { continue };
                    step.report_pull(progress).await;
                }
                Event::Transferred { step, bytes } => {
                    let Some(step) = steps.get_mut(&step.0) else { continue };
                    step.report("transferring context:".to_owned(), bytes, 0).await;
                }
                Event::Finished { step, outcome, .. } => {
                    let Some(step) = steps.remove(&step.0) else { continue };
                    step.complete(outcome).await;
                }
                Event::Warning(text) => self.warn(text).await,
                Event::Parsed | Event::Planned { .. } | Event::Classic { .. } => {}
            }
        }
        // Steps of other stages after a failure. Clients show this text as CANCELED.
        for step in steps.into_values() {
            step.complete(Outcome::Failed("context canceled".to_owned())).await;
        }
    }

    /// Clients only show warnings that belong to a vertex.
    pub async fn warn(&self, text: String) {
        let step = self.start("[internal] warning").await;
        let warning =
            VertexWarning { vertex: step.vertex.digest.clone(), level: 1, text: abbreviate(text).into() };
        self.send(StatusResponse { warnings: vec![warning], ..StatusResponse::default() }).await;
        step.complete(Outcome::Executed).await;
    }

    async fn send(&self, message: StatusResponse) {
        let _unobserved = self.sender.send(message).await;
    }
}

/// A vertex that has started.
pub(crate) struct Step<'a> {
    progress: &'a Progress,
    vertex: Vertex,
    statuses: Vec<VertexStatus>,
}

impl Step<'_> {
    /// Adds or updates a line below the step. It is completed with the step.
    pub async fn report(&mut self, id: String, current_bytes: u64, total_bytes: u64) {
        let earlier =
            self.statuses.iter().position(|status| status.id == id).map(|index| self.statuses.remove(index));
        let status = VertexStatus {
            id,
            vertex: self.vertex.digest.clone(),
            current: current_bytes.cast_signed(),
            total: total_bytes.cast_signed(),
            timestamp: now(),
            started: earlier.map_or_else(now, |status| status.started),
            completed: None,
        };
        self.statuses.push(status.clone());
        // A line without numbers would only be printed twice.
        if current_bytes > 0 {
            self.progress.send(StatusResponse { statuses: vec![status], ..StatusResponse::default() }).await;
        }
    }

    /// Completes the step with a result, and returns that.
    pub async fn finish<T>(self, result: Result<T, Error>) -> Result<T, Error> {
        let outcome =
            result.as_ref().map_or_else(|error| Outcome::Failed(error.message()), |_| Outcome::Executed);
        self.complete(outcome).await;
        result
    }

    async fn report_pull(&mut self, line: image::Progress) {
        match (line.id, line.detail) {
            (Some(layer), Some(bytes)) => {
                self.report(format!("{} {layer}", line.status.to_lowercase()), bytes.current, bytes.total)
                    .await
            }
            (Some(_), None) => {}
            (None, _) => self.log(Channel::Stderr, format!("{}\n", line.status).as_bytes()).await,
        }
    }

    async fn log(&self, channel: Channel, bytes: &[u8]) {
        let stream = if channel == Channel::Stdout { 1 } else { 2 };
        for chunk in bytes.chunks(LOG_BYTES_MAX) {
            let log = VertexLog {
                vertex: self.vertex.digest.clone(),
                timestamp: now(),
                stream,
                data: Bytes::copy_from_slice(chunk),
            };
            self.progress.send(StatusResponse { logs: vec![log], ..StatusResponse::default() }).await;
        }
    }

    async fn complete(self, outcome: Outcome) {
        let Self { progress, mut vertex, mut statuses } = self;
        vertex.completed = now();
        match outcome {
            Outcome::Executed => {}
            Outcome::Cached => vertex.cached = true,
            Outcome::Failed(message) => vertex.error = abbreviate(message),
        }
        for status in &mut statuses {
            status.completed = status.timestamp;
        }
        progress.send(StatusResponse { vertexes: vec![vertex], statuses, ..StatusResponse::default() }).await;
    }
}

fn now() -> Option<Timestamp> {
    Some(clock::timestamp(clock::now_ms()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt;

    use super::*;
    use crate::Owner;
    use crate::rendezvous::Rendezvous;

    #[tokio::test]
    async fn output_waits_for_a_slow_client_but_not_for_an_absent_one() {
        let (progress, receiver) = Progress::new("build");
        let output = vec![0; 5 << 20];
        let step = progress.start("RUN yes").await;

        let slow = tokio::task::unconstrained(step.log(Channel::Stdout, &output)).now_or_never();
        assert!(slow.is_none());
        assert_eq!(receiver.len(), MESSAGES_MAX);

        let statuses = Rendezvous::with_timeout("build", Duration::ZERO);
        statuses.offer(&Owner::Anonymous, "build", receiver).unwrap();
        let absent = tokio::time::timeout(Duration::from_secs(30), step.log(Channel::Stdout, &output)).await;
        assert!(absent.is_ok());
    }
}
