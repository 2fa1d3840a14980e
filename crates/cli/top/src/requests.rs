//! Requests for what keys ask for.

use client::{EngineClient, Error, ResponseStream, Route};
use engine_json::Explanation;
use http::header;
use serde_json::Value;

/// The number of former log lines that are shown.
const LOG_TAIL: &str = "500";

/// Returns why a service is not in its desired state.
pub(crate) async fn explain(engine: &EngineClient, service: &str) -> Result<String, Error> {
    let explanation: Explanation = engine.get(Route::new(format!("/drover/services/{service}/why"))).await?;
    let mut text = format!("{} of {} run\n", explanation.running, explanation.wanted);
    if !explanation.autoscaling.is_empty() {
        text.push_str(&format!("{}\n", explanation.autoscaling));
    }
    for finding in explanation.findings {
        text.push_str(&format!("\n{}: {}\n  {}\n", finding.tasks.join(", "), finding.state, finding.reason));
        for node in finding.nodes {
            text.push_str(&format!("  - {} {}\n", node.name, node.reason));
        }
        if !finding.help.is_empty() {
            text.push_str(&format!("  → {}\n", finding.help));
        }
    }
    Ok(text)
}

/// Changes the number of replicas of a service.
pub(crate) async fn scale(engine: &EngineClient, service: &str, replicas: u64) -> Result<(), Error> {
    let mut current: Value = engine.get(Route::new(format!("/services/{service}"))).await?;
    let version = current["Version"]["Index"].to_string();
    let mut spec = current["Spec"].take();
    match spec.pointer_mut("/Mode/Replicated") {
        Some(mode) => mode["Replicas"] = replicas.into(),
        None => return Err(Error::Request("only replicated services can be scaled".to_owned())),
    }
    let route = Route::new(format!("/services/{service}/update")).with("version", version);
    engine.post_raw(route, &spec).await.map(drop)
}

/// The lines of a log.
pub(crate) struct LogReader {
    stream: ResponseStream,
    /// Lines of programs without a terminal come in frames.
    is_framed: bool,
    rest: String,
}

impl LogReader {
    pub async fn open(engine: &EngineClient, path: &str) -> Result<Self, Error> {
        let route = ["stdout", "stderr", "follow"]
            .into_iter()
            .fold(Route::new(path), |route, flag| route.with(flag, "1"));
        let (headers, stream) = engine.download(route.with("tail", LOG_TAIL)).await?;
        let content_type = headers.get(header::CONTENT_TYPE).map(header::HeaderValue::as_bytes);
        let is_framed = content_type != Some(b"application/vnd.docker.raw-stream");
        Ok(Self { stream, is_framed, rest: String::new() })
    }

    /// Returns the next lines; `None` at the end. This method is cancel safe.
    pub async fn next(&mut self) -> Result<Option<Vec<String>>, Error> {
        let chunk = match self.is_framed {
            true => self.stream.next_frame().await?.map(|(_, payload)| payload),
            false => self.stream.next_chunk().await?,
        };
        let Some(chunk) = chunk else { return Ok(None) };
        self.rest.push_str(&String::from_utf8_lossy(&chunk));
        let end = self.rest.rfind('\n').map_or(0, |end| end + 1);
        let lines = self.rest.drain(..end).collect::<String>();
        Ok(Some(lines.lines().map(printable).collect()))
    }
}

/// Removes control characters, which would change the terminal.
fn printable(line: &str) -> String {
    line.replace('\t', "    ").chars().filter(|c| !c.is_control()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_cannot_control_the_terminal() {
        assert_eq!(printable("\x1b[2Ja\tb\r"), "[2Ja    b");
    }
}
