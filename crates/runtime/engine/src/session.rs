//! Attach sessions: relaying standard streams between a client and a process.

use std::io;
use std::pin::{Pin, pin};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;

use crate::framing::{Converter, Framing};
use crate::logs::Logs;
use container_config::detach_keys::{ScanResult, Scanner};

/// The size of the copy buffers.
const BUFFER_BYTES: usize = 32 << 10;
/// How long to wait for the client to close its side after the end of the output.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The connection to a process, or an error message, ready to be relayed to a client.
pub struct Session {
    /// Logged output to send first.
    logs: Option<Logs>,
    /// A message to send instead of a process's output.
    message: Vec<u8>,
    process: Option<UnixStream>,
    input: ClientInput,
    /// The format of the logs, the message and the output of the process.
    source_framing: Framing,
    client_framing: Framing,
    /// A future to wait for between the end of the output and closing the connection.
    end_event: Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>,
    /// Called when the client detaches with the detach keys.
    on_detach: Option<Box<dyn FnOnce() + Send + Sync>>,
}

/// The handling of the client's input.
pub enum ClientInput {
    /// The input is discarded.
    Discard,
    /// The input is forwarded to the process.
    Forward {
        /// The handling of the end of the input.
        on_eof: EofAction,
        /// Finds the detach keys; only with a terminal.
        keys: Option<Scanner>,
    },
}

/// The handling of the end of the client's input (half-close).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EofAction {
    /// The process's standard input is closed.
    CloseStdin,
    /// The session ends; the process's standard input stays open for other clients.
    EndSession,
    /// The session continues with output only.
    Ignore,
}

impl Session {
    /// Creates a session with the process at the other end of a socket.
    pub fn new(process: UnixStream, input: ClientInput, is_raw: bool) -> Session {
        Session { process: Some(process), input, ..Session::with_message(Vec::new(), is_raw) }
    }

    /// Returns a session that only sends a message, which must already be framed unless it is raw.
    pub(crate) fn with_message(message: Vec<u8>, is_raw: bool) -> Session {
        Session {
            logs: None,
            message,
            process: None,
            input: ClientInput::Discard,
            source_framing: Framing::of_tty(is_raw),
            client_framing: Framing::of_tty(is_raw),
            end_event: None,
            on_detach: None,
        }
    }

    /// Sets the format in which the client gets the output. By default, it is raw if the process has a terminal.
    pub fn with_framing(self, client_framing: Framing) -> Session {
        Session { client_framing, ..self }
    }

    /// Sends logged output first.
    pub(crate) fn with_logs(self, logs: Logs) -> Session {
        Session { logs: Some(logs), ..self }
    }

    /// Delays the end of the session after the end of the output until a future completes.
    pub(crate) fn with_end_event(self, event: impl Future<Output = ()> + Send + Sync + 'static) -> Session {
        Session { end_event: Some(Box::pin(event)), ..self }
    }

    /// Sets a function to call when the client detaches with the detach keys.
    pub(crate) fn on_detach(self, callback: impl FnOnce() + Send + Sync + 'static) -> Session {
        Session { on_detach: Some(Box::new(callback)), ..self }
    }

    /// Returns `true` if the output is raw. Otherwise it is multiplexed in frames.
    pub fn is_raw(&self) -> bool {
        self.client_framing == Framing::Raw
    }

    /// Relays data in both directions until the process's output ends or the client disconnects or detaches.
    ///
    /// Dropping the future does not affect the process.
    pub async fn run(self, client: impl AsyncRead + AsyncWrite + Send + Unpin) -> io::Result<()> {
        let (mut from_client, mut to_client) = tokio::io::split(client);
        let mut converter = Converter::new(self.source_framing, self.client_framing);
        if let Some(mut logs) = self.logs {
            while let Some(chunk) = logs.next().await {
                to_client.write_all(&converter.convert(&chunk)?).await?;
            }
        }
        to_client.write_all(&converter.convert(&self.message)?).await?;
        if let Some(process) = self.process {
            let (mut from_process, to_process) = process.into_split();
            let output = copy(&mut from_process, &mut to_client, converter);
            let input = self.input.forward(&mut from_client, to_process);
            let mut input = pin!(input);
            tokio::select! {
                // The last output must not be lost when the client's input ends at the same time.
                biased;
                copied = output => {
                    copied?;
                    if let Some(event) = self.end_event {
                        event.await;
                    }
                }
                left = &mut input => if let (SessionEnd::DetachKeys, Some(tell)) = (left, self.on_detach) {
                    tell();
                },
            }
        }
        to_client.shutdown().await?;
        // Closing a socket with unread data sends a reset, which the client would report as an error.
        let mut buffer = [0; 1024];
        let rest = async { while read(&mut from_client, &mut buffer).await > 0 {} };
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, rest).await;
        Ok(())
    }
}

/// Copies all data, flushing after every read.
async fn copy(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    mut converter: Converter,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let length = match from.read(&mut buffer).await {
            // The process exited without reading all of its input; its output is complete.
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => 0,
            read => read?,
        };
        if length == 0 {
            return Ok(());
        }
        to.write_all(&converter.convert(&buffer[..length])?).await?;
        to.flush().await?;
    }
}

/// The reason for the end of a session.
#[derive(Debug, PartialEq, Eq)]
enum SessionEnd {
    DetachKeys,
    InputClosed,
}

impl ClientInput {
    /// Forwards the client's input to the process. Returns only if the session must end.
    ///
    /// While this future is pending, the process's standard input stays open, unless the end of the input was
    /// forwarded.
    async fn forward(self, mut client: impl AsyncRead + Unpin, mut process: OwnedWriteHalf) -> SessionEnd {
        let mut buffer = vec![0; BUFFER_BYTES];
        let ClientInput::Forward { on_eof, mut keys } = self else {
            while read(&mut client, &mut buffer).await > 0 {}
            return std::future::pending().await;
        };
        loop {
            let length = read(&mut client, &mut buffer).await;
            if length == 0 {
                break;
            }
            // A process that has closed its standard input may still write output; the input is discarded.
            match keys.as_mut().map(|keys| keys.scan(&buffer[..length])) {
                None => drop(process.write_all(&buffer[..length]).await),
                Some(ScanResult::Forward(bytes)) => drop(process.write_all(&bytes).await),
                Some(ScanResult::Detach(bytes)) => {
                    let _ = process.write_all(&bytes).await;
                    return SessionEnd::DetachKeys;
                }
            }
        }
        if let Some(keys) = &mut keys {
            let _ = process.write_all(&keys.take_withheld()).await;
        }
        match on_eof {
            EofAction::EndSession => return SessionEnd::InputClosed,
            EofAction::CloseStdin => drop(process.shutdown().await),
            EofAction::Ignore => {}
        }
        std::future::pending().await
    }
}

/// Returns the number of bytes read; 0 at the end of the input and on errors.
async fn read(client: &mut (impl AsyncRead + Unpin), buffer: &mut [u8]) -> usize {
    client.read(buffer).await.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use tokio::io::{DuplexStream, duplex};
    use tokio::task::JoinHandle;

    use super::*;
    use container_config::detach_keys::DetachKeys;

    struct TestSession {
        client: DuplexStream,
        program: UnixStream,
        session: JoinHandle<io::Result<()>>,
        has_detached: Arc<AtomicBool>,
    }

    fn start_session(input: ClientInput) -> TestSession {
        let (client, server) = duplex(1024);
        let (program, process) = UnixStream::pair().unwrap();
        let has_detached = Arc::new(AtomicBool::new(false));
        let detached_flag = has_detached.clone();
        let session = Session::new(process, input, false)
            .on_detach(move || detached_flag.store(true, Ordering::Relaxed));
        TestSession { client, program, session: tokio::spawn(session.run(server)), has_detached }
    }

    fn forward_input(on_eof: EofAction, keys: Option<&str>) -> ClientInput {
        let keys = keys.map(|keys| Scanner::new(DetachKeys::parse(keys).unwrap()));
        ClientInput::Forward { on_eof, keys }
    }

    async fn read_all(mut from: impl AsyncRead + Unpin) -> String {
        let mut text = String::new();
        from.read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn session_forwards_both_directions_and_stdin_eof() {
        let TestSession { mut client, mut program, session, .. } =
            start_session(forward_input(EofAction::CloseStdin, None));

        client.write_all(b"question").await.unwrap();
        client.shutdown().await.unwrap();
        let mut received = String::new();
        program.read_to_string(&mut received).await.unwrap();
        program.write_all(b"answer").await.unwrap();
        drop(program);

        assert_eq!((received.as_str(), read_all(client).await.as_str()), ("question", "answer"));
        session.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn detach_keys_end_the_session_and_keep_the_process_running() {
        let TestSession { mut client, mut program, session, has_detached } =
            start_session(forward_input(EofAction::EndSession, Some("x,y")));

        client.write_all(b"abxy").await.unwrap();
        session.await.unwrap().unwrap();

        assert!(has_detached.load(Ordering::Relaxed));
        assert_eq!(read_all(&mut program).await, "ab");
        assert_eq!(read_all(client).await, "");
    }

    #[tokio::test]
    async fn session_stays_open_until_its_end_event() {
        let (mut client, server) = duplex(1024);
        let (program, process) = UnixStream::pair().unwrap();
        let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
        let session =
            Session::new(process, ClientInput::Discard, false).with_end_event(async { drop(receiver.await) });
        let session = tokio::spawn(session.run(server));

        drop(program);
        let early = tokio::time::timeout(Duration::from_millis(20), client.read(&mut [0; 1])).await;
        sender.send(()).unwrap();

        assert!(early.is_err(), "the client saw an end");
        assert_eq!(read_all(client).await, "");
        session.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn stdin_eof_may_end_the_session() {
        let TestSession { mut client, program, session, has_detached } =
            start_session(forward_input(EofAction::EndSession, None));

        client.write_all(b"last").await.unwrap();
        client.shutdown().await.unwrap();
        session.await.unwrap().unwrap();

        assert!(!has_detached.load(Ordering::Relaxed));
        assert_eq!(read_all(program).await, "last");
    }

    #[tokio::test]
    async fn unattached_stdin_is_discarded_and_its_eof_ignored() {
        let TestSession { mut client, mut program, session, .. } = start_session(ClientInput::Discard);

        client.write_all(b"noise").await.unwrap();
        client.shutdown().await.unwrap();
        program.write_all(b"output").await.unwrap();
        let mut received = [0; 6];
        client.read_exact(&mut received).await.unwrap();
        let error = program.try_read(&mut [0; 1]).unwrap_err();
        drop(program);

        assert_eq!((&received, error.kind()), (b"output", io::ErrorKind::WouldBlock));
        session.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn exit_with_unread_input_is_not_an_error() {
        let (mut client, server) = UnixStream::pair().unwrap();
        let (mut program, mut process) = UnixStream::pair().unwrap();
        client.write_all(b"too late").await.unwrap();
        process.write_all(b"unread").await.unwrap();
        program.write_all(b"done").await.unwrap();
        drop(program);

        let session = tokio::spawn(Session::new(process, ClientInput::Discard, true).run(server));

        assert_eq!(read_all(&mut client).await, "done");
        drop(client);
        session.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn failed_session_sends_only_its_error_message() {
        let (client, server) = duplex(1024);

        Session::with_message(b"no such program".to_vec(), true).run(server).await.unwrap();

        assert_eq!(read_all(client).await, "no such program");
    }
}
