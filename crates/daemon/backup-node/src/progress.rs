//! The progress lines of a response, which also show that the node is alive.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use node_client::backup::{PROGRESS_INTERVAL, Progress, Record};
use serde::Serialize;
use tokio::sync::watch;

/// The current step of an operation. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Tracker {
    step: watch::Sender<Progress>,
    pub(crate) done_bytes: Arc<AtomicU64>,
}

impl Tracker {
    pub(crate) fn begin(&self, action: &str, subject: &str, total_bytes: u64) {
        self.done_bytes.store(0, Ordering::Relaxed);
        let (action, subject) = (action.to_owned(), subject.to_owned());
        self.step.send_replace(Progress { subject, action, done_bytes: 0, total_bytes });
    }

    pub(crate) fn add(&self, bytes: usize) {
        self.done_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn update(&self, progress: backup_repository::Progress) {
        self.done_bytes.store(progress.done_bytes, Ordering::Relaxed);
        self.step.send_modify(|step| step.total_bytes = progress.total_bytes.unwrap_or(step.total_bytes));
    }

    /// Returns a line in each interval, and then the one that the operation results in.
    pub(crate) fn report_until(self, operation: BoxFuture<'static, Bytes>) -> BoxStream<'static, Bytes> {
        let lines = stream::unfold(Some((self, operation)), |state| async move {
            let (tracker, mut operation) = state?;
            let result = tokio::time::timeout(PROGRESS_INTERVAL, &mut operation).await;
            Some(match result {
                Ok(last) => (last, None),
                Err(_elapsed) => (tracker.line(), Some((tracker, operation))),
            })
        });
        lines.boxed()
    }

    fn line(&self) -> Bytes {
        let step = self.step.borrow().clone();
        to_line(&Record::<()>::Progress(Progress {
            done_bytes: self.done_bytes.load(Ordering::Relaxed),
            ..step
        }))
    }
}

pub(crate) fn to_line<T: Serialize>(record: &Record<T>) -> Bytes {
    (serde_json::to_string(record).expect("the keys of a record are text") + "\n").into()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn waiting_operation_reports_its_step_and_ends_with_its_response() {
        let (tracker, (sender, result)) = (Tracker::default(), tokio::sync::oneshot::channel::<Bytes>());
        tracker.begin("uploading", "data", 9);
        tracker.add(4);
        let mut lines = tracker.report_until(result.map(Result::unwrap_or_default).boxed());

        let line = lines.next().await.unwrap();
        drop(lines);

        let expected = r#"{"Progress":{"Subject":"data","Action":"uploading","DoneBytes":4,"TotalBytes":9}}"#;
        assert_eq!(line, format!("{expected}\n"));
        assert!(sender.is_closed());
    }
}
