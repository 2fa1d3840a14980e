//! The route for a shell in a container, whose screen a web browser displays. Messages are JSON in WebSocket frames.

use std::time::Duration;

use crate::terminal_screen::{ScreenSize, TerminalScreen};
use axum::extract::ws::{Message, Utf8Bytes, WebSocket};
use engine::{Session, TerminalSize};
use engine_json::container::{ExecBody, ExecStart};
use serde::Deserialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use super::route_table::Routes;
use crate::ApiError;
use crate::hijack::websocket::WebSocketRequest;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};

/// The best shell of the container.
const SHELL: &str = "if command -v bash >/dev/null 2>&1; then exec bash; else exec sh; fi";
/// Output within this time is displayed at once.
const FRAME: Duration = Duration::from_millis(20);
const BUFFER_BYTES: usize = 64 << 10;
/// The client waits while the process has this much input to read.
const TYPED_BYTES_MAX: usize = 1 << 20;
/// The time that a client gets to close the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The size until the client has sent its own.
const SIZE_DEFAULT: ScreenSize = ScreenSize { rows: 24, columns: 80 };

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::AccessTask, "/containers/{id}/terminal", terminal)
}

/// A message of the client.
#[derive(Debug, Deserialize)]
enum ClientMessage {
    /// Text that was typed, or sequences of special keys.
    Input(String),
    Resize(ScreenSize),
}

async fn terminal(app: App, Name(id): Name, query: Query, websocket: WebSocketRequest) -> RouteResult {
    let command = match query.all("cmd") {
        [] => vec!["sh".to_owned(), "-c".to_owned(), SHELL.to_owned()],
        command => command.to_vec(),
    };
    let body = ExecBody {
        attach_stdin: true,
        attach_stdout: true,
        attach_stderr: true,
        tty: true,
        env: vec!["TERM=xterm-256color".to_owned()],
        cmd: Some(command),
        ..ExecBody::default()
    };
    let exec = app.engine.create_exec(&id, body).await?.id;
    let start = ExecStart { tty: true, ..ExecStart::default() };
    let session = app.engine.start_exec(&exec, start).await?;
    let session = session.ok_or_else(|| ApiError::internal("the process was started detached"))?;
    Ok(websocket.accept(move |socket| async move {
        let mut connection =
            TerminalConnection { app, exec, screen: TerminalScreen::new(SIZE_DEFAULT), socket };
        if let Err(error) = connection.run(session).await {
            tracing::debug!(%error, "a terminal connection was aborted");
        }
    }))
}

/// A web browser that displays the screen of a process.
struct TerminalConnection {
    app: App,
    exec: String,
    screen: TerminalScreen,
    socket: WebSocket,
}

impl TerminalConnection {
    /// Relays until the process ends or the client leaves.
    async fn run(&mut self, session: Session) -> Result<(), axum::Error> {
        self.resize(SIZE_DEFAULT).await;
        let (process, session_end) = tokio::io::duplex(BUFFER_BYTES);
        let (mut output, mut input) = tokio::io::split(process);
        let mut session = Box::pin(session.run(session_end));
        let (mut buffer, mut has_ended) = (vec![0; BUFFER_BYTES], false);
        let mut typed = Vec::new();
        // The time at which changes are displayed; `None` if there are none.
        let mut display_at: Option<Instant> = None;
        loop {
            let due = async {
                match display_at {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                read = output.read(&mut buffer) => match read {
                    Ok(length) if length > 0 => {
                        self.screen.process(&buffer[..length]);
                        display_at.get_or_insert_with(|| Instant::now() + FRAME);
                    }
                    Ok(_) | Err(_) => {
                        self.display().await?;
                        return self.close().await;
                    }
                },
                _end = &mut session, if !has_ended => has_ended = true,
                () = due => {
                    display_at = None;
                    self.display().await?;
                }
                // A process that has ended reads nothing.
                written = input.write(&typed), if !typed.is_empty() => {
                    typed.drain(..written.unwrap_or(typed.len()));
                }
                message = self.socket.recv(), if typed.len() < TYPED_BYTES_MAX => {
                    let Some(message) = message.transpose()? else { return Ok(()) };
                    let Message::Text(text) = message else { continue };
                    let Ok(message) = serde_json::from_str(&text) else { continue };
                    match message {
                        ClientMessage::Input(text) => typed.extend_from_slice(text.as_bytes()),
                        ClientMessage::Resize(size) => self.resize(size).await,
                    }
                    display_at.get_or_insert_with(Instant::now);
                }
            }
        }
    }

    /// Closes the connection as RFC 6455 demands: the client may lose the last messages if it does not answer first.
    async fn close(&mut self) -> Result<(), axum::Error> {
        self.socket.send(Message::Close(None)).await?;
        let answer = async { while let Some(Ok(_message)) = self.socket.recv().await {} };
        let _answered = tokio::time::timeout(CLOSE_TIMEOUT, answer).await;
        Ok(())
    }

    async fn resize(&mut self, size: ScreenSize) {
        self.screen.resize(size);
        let size = TerminalSize { rows: size.rows, columns: size.columns };
        if let Err(error) = self.app.engine.resize_exec(&self.exec, size).await {
            tracing::debug!(%error, "cannot resize the terminal of a process");
        }
    }

    async fn display(&mut self) -> Result<(), axum::Error> {
        let update =
            serde_json::to_string(&self.screen.update()).expect("strings and numbers are always JSON");
        self.socket.send(Message::Text(Utf8Bytes::from(update))).await
    }
}
