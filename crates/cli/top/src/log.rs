//! The log of a service or a task.

use client::{EngineClient, Error, ResponseStream, Route};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use http::header;
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;
use ratatui::style::Stylize;
use ratatui::text::Line;

use crate::ansi;
use crate::cluster::Cluster;
use crate::requests::Updates;
use crate::state::Update;

/// The number of former lines that are shown.
const TAIL: &str = "500";
/// The length from which output without a line feed counts as a line.
const LINE_BYTES_MAX: usize = 16 << 10;
const TASK_DETAIL: &str = "com.docker.swarm.task.id=";

/// Follows the log at a path.
pub(crate) fn follow(engine: &EngineClient, path: String) -> Updates<'_> {
    let read = async |mut reader: Reader| Ok(reader.next().await?.map(|lines| (lines, reader)));
    let lines =
        stream::once(Reader::open(engine, path)).map_ok(move |reader| stream::try_unfold(reader, read));
    let lines =
        lines.try_flatten().map(|lines: Result<_, Error>| lines.unwrap_or_else(|error| error.to_string()));
    lines.chain(stream::iter(["The log has ended.".to_owned()])).map(Update::Log).boxed_local()
}

struct Reader {
    stream: ResponseStream,
    /// Lines of programs without a terminal come in frames.
    is_framed: bool,
    rest: Vec<u8>,
}

impl Reader {
    async fn open(engine: &EngineClient, path: String) -> Result<Self, Error> {
        let flags = ["stdout", "stderr", "follow", "timestamps", "details"];
        let route = flags.into_iter().fold(Route::new(path), |route, flag| route.with(flag, "1"));
        let (headers, stream) = engine.download(route.with("tail", TAIL)).await?;
        let content_type = headers.get(header::CONTENT_TYPE).map(header::HeaderValue::as_bytes);
        let is_framed = content_type != Some(b"application/vnd.docker.raw-stream");
        Ok(Self { stream, is_framed, rest: Vec::new() })
    }

    /// Returns the next lines; `None` at the end.
    async fn next(&mut self) -> Result<Option<String>, Error> {
        if self.is_framed {
            return Ok(self
                .stream
                .next_frame()
                .await?
                .map(|(_, line)| String::from_utf8_lossy(&line).into_owned()));
        }
        let Some(chunk) = self.stream.next_chunk().await? else { return Ok(None) };
        self.rest.extend_from_slice(&chunk);
        let end = match self.rest.iter().rposition(|byte| *byte == b'\n') {
            Some(index) => index + 1,
            None if self.rest.len() >= LINE_BYTES_MAX => self.rest.len(),
            None => 0,
        };
        Ok(Some(String::from_utf8_lossy(self.rest.drain(..end).as_slice()).into_owned()))
    }
}

/// Replaces the timestamp and the details at the start of a line with the local time and the name of the task.
pub(crate) fn style(line: &str, cluster: &Cluster, zone: &TimeZone) -> Line<'static> {
    let with_origin = || {
        let (time, rest) = line.split_once(' ')?;
        let time = ZonedDateTime::new(time.parse().ok()?, zone.clone());
        let (details, message) = rest.split_once(' ')?;
        let id = details.split(',').find_map(|detail| detail.strip_prefix(TASK_DETAIL))?;
        let task = cluster
            .tasks
            .get(id)
            .map_or_else(|| format::short_id(id).to_owned(), |task| cluster.task_name(task));
        let origin = format!("{} {} ", time.strftime("%b %d %H:%M:%S"), format::escape::field(&task));
        Some(std::iter::once(origin.dim()).chain(ansi::parse(message)).collect())
    };
    with_origin().unwrap_or_else(|| ansi::parse(line).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_begin_with_their_local_time_and_replica() {
        let cluster = crate::fixture::state().cluster;
        let shown = |line| style(line, &cluster, &TimeZone::fixed(jiff::tz::offset(9))).to_string();

        assert_eq!(
            shown("2030-01-02T20:22:01.000000000Z a=b,com.docker.swarm.task.id=t1 GET /"),
            "Jan 03 05:22:01 shop_web.10 GET /"
        );
        assert_eq!(shown("The log has ended."), "The log has ended.");
    }
}
