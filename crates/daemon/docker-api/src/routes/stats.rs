//! The route for the resource usage of containers, once or every second.

use std::time::Duration;

use bytes::Bytes;
use engine_json::container::{CpuStats, Stats};
use engine_json::{ApiVersion, Time};
use futures_util::stream;

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult, Version};
use crate::respond;

/// Interval between two readings, as in Docker; clients compute usage per second from it.
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Public), "/containers/{id}/stats", stats)
}

async fn stats(app: App, Name(id): Name, query: Query, Version(version): Version) -> RouteResult {
    let mut reader = StatsReader { app, id, version, previous: None };
    let first = reader.read().await?;
    // As in Docker, streaming is the default.
    if query.text("stream").is_empty() || query.flag("stream") {
        return Ok(respond::stream("application/json", stream::unfold((reader, Some(first)), next)));
    }
    if query.flag("one-shot") {
        return Ok(respond::ok(&first));
    }
    tokio::time::sleep(INTERVAL).await;
    Ok(respond::ok(&reader.read().await?))
}

/// A reader of a container's resource usage, which keeps the previous reading.
struct StatsReader {
    app: App,
    id: String,
    version: ApiVersion,
    previous: Option<(Time, CpuStats)>,
}

impl StatsReader {
    async fn read(&mut self) -> Result<Stats, ApiError> {
        let mut stats = self.app.engine.container_stats(&self.id).await?;
        let previous = self.previous.replace((stats.read, stats.cpu_stats.clone()));
        (stats.preread, stats.precpu_stats) = previous.unwrap_or_default();
        if self.version >= ApiVersion::new(1, 52) {
            "linux".clone_into(&mut stats.os_type);
        }
        Ok(stats)
    }
}

/// Returns the next reading; `None` when the container is gone.
async fn next(
    (mut reader, first): (StatsReader, Option<Stats>),
) -> Option<(Bytes, (StatsReader, Option<Stats>))> {
    let stats = match first {
        Some(first) => first,
        None => {
            tokio::time::sleep(INTERVAL).await;
            reader.read().await.ok()?
        }
    };
    let mut line = serde_json::to_vec(&stats).expect("numbers and strings are always JSON");
    line.push(b'\n');
    Some((line.into(), (reader, None)))
}
