//! A session: the streams of a process, connected to the user's terminal.

use anyhow::{Result, bail};
use client::{Console, Context, Hijacked, ProcessInput, ProcessOutput, credentials, terminal};
use engine_json::Channel;

use crate::detach_keys::{DetachKeys, KeyInput};

/// The reason why a session ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The process closed its output.
    Closed,
    /// The user detached.
    Detached,
}

/// The options of a session.
#[derive(Debug, Clone)]
pub(crate) struct SessionOptions {
    /// `true` if input is forwarded.
    pub input: bool,
    /// `true` if the process has a terminal.
    pub is_terminal: bool,
    /// The detach key sequence, which is used with a terminal only.
    pub keys: DetachKeys,
    pub signals: SignalTarget,
}

/// The receiver of signals that would terminate the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignalTarget {
    /// The client, which restores its terminal first.
    Client,
    /// The container, to which they are forwarded.
    Container,
}

/// Returns the detach key sequence: that of the flag, of the user's configuration file, or the default.
pub(crate) fn detach_keys(flag: &str) -> Result<DetachKeys> {
    if !flag.is_empty() {
        return DetachKeys::parse(flag);
    }
    let file = credentials::ConfigFile::load_user();
    DetachKeys::parse(file.as_ref().and_then(|file| file.string("detachKeys")).unwrap_or_default())
}

/// Returns an error if the process has a terminal, but its input does not come from one.
pub(crate) fn check_terminal(context: &Context, input: bool, is_terminal: bool) -> Result<()> {
    if input && is_terminal && !context.console.is_input_terminal() {
        bail!("the input device is not a TTY");
    }
    Ok(())
}

/// Copies the streams until the process closes its output or the user detaches.
pub(crate) async fn attach_streams(
    console: &mut Console,
    streams: Hijacked,
    options: SessionOptions,
) -> Result<SessionEnd> {
    let raw = if options.input && options.is_terminal && console.is_input_terminal() {
        if options.signals == SignalTarget::Client {
            terminal::restore_on_signals();
        }
        terminal::TerminalGuard::raw()
    } else {
        None
    };
    // Before the switch to raw mode, a Ctrl-D that was typed ahead would end the input, and with it the session.
    let stdin = if options.input { Some(console.input()) } else { None };
    let Hijacked { input, output } = streams;
    let keys = if options.is_terminal { Some(options.keys) } else { None };
    let session_end = match stdin {
        None => copy_output(console, output).await,
        Some(stdin) => tokio::select! {
            () = copy_input(stdin, input, keys) => Ok(SessionEnd::Detached),
            session_end = copy_output(console, output) => session_end,
        },
    };
    drop(raw);
    session_end
}

/// Forwards input. Returns when the user detaches, and never otherwise.
async fn copy_input(
    mut stdin: tokio::sync::mpsc::Receiver<bytes::Bytes>,
    mut input: ProcessInput,
    mut keys: Option<DetachKeys>,
) {
    while let Some(chunk) = stdin.recv().await {
        let key_input = match &mut keys {
            Some(keys) => keys.feed(&chunk),
            None => KeyInput::Forward(chunk.to_vec()),
        };
        let (KeyInput::Forward(forwarded) | KeyInput::Detach(forwarded)) = &key_input;
        // If the process no longer reads, its output tells how it ended.
        if input.write(forwarded).await.is_err() {
            break;
        }
        if matches!(key_input, KeyInput::Detach(_)) {
            return;
        }
    }
    // The half-close fails if the process has already exited.
    let _ = input.close().await;
    std::future::pending().await
}

async fn copy_output(console: &mut Console, mut output: ProcessOutput) -> Result<SessionEnd> {
    while let Some((channel, chunk)) = output.next().await? {
        match channel {
            Channel::Stdin | Channel::Stdout => console.write_bytes(&chunk)?,
            Channel::Stderr => console.write_error_bytes(&chunk),
            Channel::SystemError => bail!("{}", String::from_utf8_lossy(&chunk).trim()),
        }
    }
    Ok(SessionEnd::Closed)
}
