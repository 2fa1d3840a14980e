//! A client that is attached to a process.

use engine::Session;
use engine_json::Frame;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::task::JoinHandle;

use super::TestHost;

/// The client's end of an attach session.
pub struct Client<'a> {
    host: &'a TestHost,
    stream: DuplexStream,
    is_raw: bool,
    output: Vec<u8>,
    session: JoinHandle<std::io::Result<()>>,
}

impl<'a> Client<'a> {
    pub fn new(host: &'a TestHost, session: Session) -> Client<'a> {
        let is_raw = session.is_raw();
        let (stream, server_end) = tokio::io::duplex(64 << 10);
        let session = host.spawn(session.run(server_end));
        Client { host, stream, is_raw, output: Vec::new(), session }
    }

    pub fn write_input(&mut self, text: &str) {
        self.host.block_on(self.stream.write_all(text.as_bytes())).unwrap();
    }

    /// Closes the client's input, but not its output.
    pub fn close_input(&mut self) {
        self.host.block_on(self.stream.shutdown()).unwrap();
    }

    /// Waits until the output contains a text.
    pub fn wait_for_text(&mut self, text: &str) {
        while !self.text().contains(text) {
            let length = self.host.block_on(self.stream.read_buf(&mut self.output)).unwrap();
            assert!(length > 0, "the session ended before {text:?}; it said {:?}", self.text());
        }
    }

    /// Returns the complete output.
    pub fn read_to_end(mut self) -> String {
        self.host.block_on(self.stream.read_to_end(&mut self.output)).unwrap();
        self.host.block_on(self.session).unwrap().unwrap();
        if self.is_raw { String::from_utf8(self.output).unwrap() } else { texts(&self.output) }
    }

    fn text(&self) -> String {
        if self.is_raw { String::from_utf8_lossy(&self.output).into_owned() } else { texts(&self.output) }
    }
}

/// Returns the payloads of all complete frames.
pub fn texts(mut bytes: &[u8]) -> String {
    let mut text = String::new();
    while let Some((frame, end)) = Frame::decode(bytes).unwrap() {
        text += &String::from_utf8_lossy(frame.payload);
        bytes = &bytes[end..];
    }
    text
}
