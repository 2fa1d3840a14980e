//! The responses of long operations: lines of progress, and then an error or the result.

use axum::response::Response;
use bytes::Bytes;
use engine_json::{OperationLine, OperationProgress};
use futures_util::stream;
use serde::Serialize;
use tokio::sync::mpsc;

use crate::ApiError;

/// The lines of progress that wait for a slow client. Further ones are dropped.
const QUEUE_LINES_MAX: usize = 256;

/// What becomes of an operation whose client has disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnDisconnect {
    /// Its future is dropped.
    Cancel,
    Continue,
}

/// The extension of a response whose last line has the outcome for its audit record.
#[derive(Debug, Clone, Copy)]
pub struct StreamedOutcome;

/// The sender of an operation's progress.
#[derive(Debug, Clone)]
pub struct Reporter(mpsc::Sender<OperationProgress>);

impl Reporter {
    /// Sends a line without waiting for the client.
    pub fn report(&self, progress: OperationProgress) {
        let _ = self.0.try_send(progress);
    }

    /// Returns `true` if the client has gone.
    pub fn is_disconnected(&self) -> bool {
        self.0.is_closed()
    }
}

/// Responds with 200, and runs an operation in a task of its own, so that a client that stops reading cannot delay it.
pub fn respond<T, F>(on_disconnect: OnDisconnect, operation: impl FnOnce(Reporter) -> F) -> Response
where
    T: Serialize + Send + 'static,
    F: Future<Output = Result<T, ApiError>> + Send + 'static,
{
    let (sender, receiver) = mpsc::channel(QUEUE_LINES_MAX);
    let operation = Box::pin(operation(Reporter(sender.clone())));
    let task = tokio::spawn(async move {
        tokio::select! {
            result = operation => result,
            () = sender.closed(), if on_disconnect == OnDisconnect::Cancel => {
                Err(ApiError::internal("the client has disconnected"))
            }
        }
    });
    let lines = stream::unfold(Some((receiver, task)), |state| async move {
        let (mut receiver, mut task) = state?;
        let line: OperationLine<T> = tokio::select! {
            biased;
            Some(progress) = receiver.recv() => OperationLine::Progress(progress),
            result = &mut task => match result {
                Ok(Ok(result)) => OperationLine::Result(result),
                Ok(Err(error)) => OperationLine::Error(error.message),
                Err(error) => OperationLine::Error(format!("the daemon failed: {error}; see its log")),
            },
        };
        let state = matches!(line, OperationLine::Progress(_)).then_some((receiver, task));
        Some((Bytes::from(format::json::compact(&line) + "\n"), state))
    });
    let mut response = super::respond::stream("application/x-ndjson", lines);
    response.extensions_mut().insert(StreamedOutcome);
    response
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn outcome_follows_the_progress() {
        let progress = r#"{"Progress":{"Subject":"data","Action":"uploading","DoneBytes":1,"TotalBytes":2}}"#;
        for (result, last) in
            [(Ok(7), r#"{"Result":7}"#), (Err(ApiError::internal("full")), r#"{"Error":"full"}"#)]
        {
            let response = respond(OnDisconnect::Continue, |reporter| async move {
                reporter.report(OperationProgress {
                    done_bytes: 1,
                    total_bytes: 2,
                    ..OperationProgress::new("data", "uploading")
                });
                result
            });

            let body = response.into_body().collect().await.unwrap().to_bytes();

            assert_eq!(body, format!("{progress}\n{last}\n"));
        }
    }

    #[tokio::test]
    async fn disconnection_cancels_the_operation() {
        let (mut sender, receiver) = oneshot::channel::<()>();

        drop(respond(OnDisconnect::Cancel, |_| async move { Ok(receiver.await.is_ok()) }));

        sender.closed().await;
    }
}
