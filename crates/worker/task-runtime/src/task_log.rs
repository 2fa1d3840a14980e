//! The log of a task that managers still list.

use std::sync::Arc;

use agent::{LogLine, LogStream};
use container::{Containers, LogQuery};
use futures_util::{StreamExt, TryStreamExt, stream};
use model::TaskId;

use crate::log_archive::LogArchive;
use crate::{RuntimeError, clock, container_id};

/// Reads the log of a task's container, or from the archive if the container was removed, as by a volume move.
pub(crate) async fn read(
    containers: &Containers,
    archive: &Arc<LogArchive>,
    task: TaskId,
    query: LogQuery,
) -> LogStream {
    if let Ok(mut lines) = containers.logs(&container_id(task), query.clone()) {
        return stream::poll_fn(move |context| lines.poll_recv(context)).map(convert).map(Ok).boxed();
    }
    match archive.read(task, LogQuery { follow: false, ..query }).await {
        Some(lines) => lines.map_ok(convert).map_err(|error| RuntimeError::new(error.to_string())).boxed(),
        // The archive has no empty or expired logs.
        None => stream::empty().boxed(),
    }
}

fn convert(line: container::LogLine) -> LogLine {
    let stream = match line.stream {
        container::LogStream::Stdout => 1,
        container::LogStream::Stderr => 2,
    };
    LogLine { stream, at: clock::timestamp(line.at), line: line.line.into() }
}
