//! The last lines of a running task.

use std::time::Duration;

use engine_json::{Frame, container_id};
use format::{EXCERPT_INPUT_LINES, log_excerpt};
use model::{NodeId, TaskId};

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(2);
const LINES_MAX: usize = 10;

impl NodeClient {
    /// Returns the last lines of the log of a task, as plain text.
    pub async fn log_excerpt(&self, node: NodeId, task: TaskId) -> Result<Vec<String>, Error> {
        let path =
            format!("/containers/{}/logs?stdout=1&stderr=1&tail={EXCERPT_INPUT_LINES}", container_id(task));
        Ok(excerpt(&self.get_bytes(node, &path, TIMEOUT).await?))
    }
}

fn excerpt(mut body: &[u8]) -> Vec<String> {
    let mut bytes = Vec::new();
    while let Ok(Some((frame, length))) = Frame::decode(body) {
        bytes.extend_from_slice(frame.payload);
        body = &body[length..];
    }
    // The log of a terminal has no frames.
    bytes.extend_from_slice(body);
    let text = String::from_utf8_lossy(&bytes);
    let mut lines: Vec<String> =
        text.lines().rev().take(EXCERPT_INPUT_LINES).map(format::plain_log_line).collect();
    lines.reverse();
    log_excerpt(&lines, LINES_MAX).into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use engine_json::Channel;

    use super::*;

    #[test]
    fn log_is_read_with_and_without_frames() {
        let payload: &[u8] = b"\x1b[31mno database\r\n";

        assert_eq!(excerpt(payload), ["no database"]);
        assert_eq!(excerpt(&Frame { channel: Channel::Stderr, payload }.encode()), ["no database"]);
    }
}
