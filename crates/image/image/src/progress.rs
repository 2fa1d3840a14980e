//! Progress messages of pulls, pushes and loads, with Docker's texts.

use registry_client::Digest;
use tokio::sync::mpsc;

/// A progress message, which becomes one JSON object in the response of the Engine API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The short digest of a layer, or the tag.
    pub id: Option<String>,
    /// The message, such as `Downloading`.
    pub status: String,
    pub detail: Option<ProgressDetail>,
    /// The result of a push, in its last message. That one has no status.
    pub pushed: Option<PushResult>,
}

/// The result of a push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushResult {
    pub tag: String,
    /// The digest of the manifest.
    pub digest: Digest,
    /// The size of the manifest.
    pub size_bytes: u64,
}

/// Progress in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProgressDetail {
    pub current: u64,
    /// 0 if unknown.
    pub total: u64,
}

/// A sender of progress messages.
#[derive(Debug, Clone, Default)]
pub struct ProgressReporter(Option<mpsc::Sender<Progress>>);

impl ProgressReporter {
    /// Sends messages to a channel. It is not an error if the receiver is dropped.
    pub fn new(sender: mpsc::Sender<Progress>) -> Self {
        Self(Some(sender))
    }

    /// Discards all messages.
    pub fn none() -> Self {
        Self(None)
    }

    pub async fn report_status(&self, id: Option<&str>, status: impl Into<String>) {
        if let Some(sender) = &self.0 {
            let id = id.map(str::to_owned);
            let line = Progress { id, status: status.into(), detail: None, pushed: None };
            // The receiver may have been dropped.
            let _ = sender.send(line).await;
        }
    }

    pub(crate) async fn report_push(&self, pushed: PushResult) {
        if let Some(sender) = &self.0 {
            let line = Progress { id: None, status: String::new(), detail: None, pushed: Some(pushed) };
            let _ = sender.send(line).await;
        }
    }

    /// Sends the progress in bytes. The message is dropped if the channel is full, as a later one replaces it.
    pub(crate) fn report_bytes(&self, id: &str, status: &str, detail: ProgressDetail) {
        if let Some(sender) = &self.0 {
            let (id, status) = (Some(id.to_owned()), status.to_owned());
            let line = Progress { id, status, detail: Some(detail), pushed: None };
            let _ = sender.try_send(line);
        }
    }
}
