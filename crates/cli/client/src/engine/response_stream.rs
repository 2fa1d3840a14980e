//! Streamed responses.

use bytes::{Buf as _, Bytes, BytesMut};
use engine_json::{Frame, decode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use tokio::io::AsyncRead;
use tokio_util::io::StreamReader;

use super::Error;

/// The maximum length of a line, above which the stream counts as malformed. The state of a cluster is one line, with
/// about 25 MB for 100,000 tasks.
const LINE_BYTES_MAX: usize = 256 << 20;

/// A streamed response, which is read as lines of JSON, as frames, or as bytes.
pub struct ResponseStream {
    body: Incoming,
    buffer: BytesMut,
}

impl ResponseStream {
    pub(crate) fn new(body: Incoming) -> Self {
        Self { body, buffer: BytesMut::new() }
    }

    /// Decodes the next line, or returns `None` at the end.
    pub async fn next_json<T: DeserializeOwned>(&mut self) -> Result<Option<T>, Error> {
        self.next_line().await?.map(|line| decode(&line).map_err(Error::InvalidResponse)).transpose()
    }

    /// Returns the next line that is not blank, or `None` at the end.
    pub(crate) async fn next_line(&mut self) -> Result<Option<BytesMut>, Error> {
        let mut searched = 0;
        loop {
            let start = std::mem::replace(&mut searched, self.buffer.len());
            let line = match self.buffer[start..].iter().position(|byte| *byte == b'\n') {
                Some(end) => self.buffer.split_to(start + end + 1),
                None if self.buffer.len() > LINE_BYTES_MAX => {
                    return Err(Error::Stream("a line exceeds the maximum length".into()));
                }
                None if self.read_more().await? => continue,
                None => self.buffer.split(),
            };
            searched = 0;
            if !line.trim_ascii().is_empty() {
                return Ok(Some(line));
            }
            if self.buffer.is_empty() && !self.read_more().await? {
                return Ok(None);
            }
        }
    }

    /// Returns the channel and the payload of the next frame, or `None` at the end.
    pub async fn next_frame(&mut self) -> Result<Option<(engine_json::Channel, Bytes)>, Error> {
        loop {
            let decoded = Frame::decode(&self.buffer).map_err(|error| Error::Stream(error.to_string()))?;
            if let Some((frame, end)) = decoded {
                let channel = frame.channel;
                let length = frame.payload.len();
                let mut bytes = self.buffer.split_to(end);
                bytes.advance(end - length);
                return Ok(Some((channel, bytes.freeze())));
            }
            if !self.read_more().await? {
                return match self.buffer.is_empty() {
                    true => Ok(None),
                    false => Err(Error::Stream("unexpected end within a frame".into())),
                };
            }
        }
    }

    /// Returns the next bytes, or `None` at the end.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        if self.buffer.is_empty() && !self.read_more().await? {
            return Ok(None);
        }
        Ok(Some(self.buffer.split().freeze()))
    }

    /// Returns the body as a reader.
    pub fn into_reader(self) -> impl AsyncRead + Send + Unpin {
        let stream = futures_util::stream::unfold(self, async |mut lines| {
            let chunk = lines.next_chunk().await.map_err(std::io::Error::other).transpose()?;
            Some((chunk, lines))
        });
        StreamReader::new(Box::pin(stream))
    }

    async fn read_more(&mut self) -> Result<bool, Error> {
        while let Some(frame) = self.body.frame().await {
            if let Ok(data) = frame?.into_data() {
                self.buffer.extend_from_slice(&data);
                return Ok(true);
            }
        }
        Ok(false)
    }
}
