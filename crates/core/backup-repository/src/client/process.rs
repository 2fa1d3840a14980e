//! Runs a request in a child process.

use std::io;
use std::path::Path;
use std::process::Stdio;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};

use crate::protocol::{Message, Operation, Request, TargetOperation};
use crate::{Error, ErrorKind, OnProgress, SUBCOMMAND};

type Input<'a> = BoxStream<'a, io::Result<Bytes>>;
type Output<'a> = &'a mut (dyn AsyncWrite + Send + Unpin);

#[derive(Default)]
pub struct Streams<'a> {
    pub input: Option<Input<'a>>,
    pub output: Option<Output<'a>>,
    pub on_progress: Option<OnProgress<'a>>,
}

impl<'a> Streams<'a> {
    pub fn with_input(content: Bytes) -> Self {
        Self { input: Some(stream::iter([Ok(content)]).boxed()), output: None, on_progress: None }
    }

    pub fn with_progress(on_progress: OnProgress<'a>) -> Self {
        Self { input: None, output: None, on_progress: Some(on_progress) }
    }
}

pub async fn run(program: &Path, request: Request, streams: Streams<'_>) -> Result<Value, Error> {
    let line = serde_json::to_string(&request).map_err(Error::other)? + "\n";
    // A restore must end before its caller removes the destination. Other operations remove their lock first.
    let is_restore = matches!(
        request.operation,
        TargetOperation::InRepository { operation: Operation::Restore { .. }, .. }
    );
    let mut child = Command::new(program)
        .arg0("drover")
        .arg(SUBCOMMAND)
        // Otherwise each of about 30 threads keeps the buffers that it has freed.
        .env("MALLOC_ARENA_MAX", "2")
        // Trees contain times with the local offset, and should be equal on all hosts.
        .env("TZ", "UTC0")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(is_restore)
        .spawn()
        .map_err(|error| Error::other(format!("start the backup process: {error}")))?;
    let mut stdin = child.stdin.take().expect("it is piped");
    let stdout = child.stdout.take().expect("it is piped");
    let Streams { input, output, on_progress } = streams;
    let result = tokio::select! {
        // If the child no longer reads, its output has the reason.
        Ok(Err(error)) = send(&mut stdin, &line, input) => Err(error),
        result = receive(stdout, output, on_progress) => result,
    };
    drop(stdin);
    let status = child.wait().await.map_err(Error::other)?;
    result?.ok_or_else(|| Error::other(format!("the backup process ended without a result ({status})")))
}

/// The outer error is that of the pipe, the inner one that of the input.
async fn send(
    stdin: &mut ChildStdin,
    request: &str,
    input: Option<Input<'_>>,
) -> io::Result<Result<(), Error>> {
    stdin.write_all(request.as_bytes()).await?;
    let Some(mut input) = input else { return Ok(Ok(())) };
    while let Some(frame) = input.next().await {
        match frame {
            Ok(frame) if frame.is_empty() => {}
            Ok(frame) => {
                stdin.write_u64(frame.len() as u64).await?;
                stdin.write_all(&frame).await?;
            }
            Err(error) => return Ok(Err(Error::new(ErrorKind::Source, error))),
        }
    }
    stdin.write_u64(0).await.map(Ok)
}

/// Returns `None` if the messages end before the result.
async fn receive(
    stdout: ChildStdout,
    mut output: Option<Output<'_>>,
    on_progress: Option<OnProgress<'_>>,
) -> Result<Option<Value>, Error> {
    let output_error = |error: io::Error| Error::other(format!("write the restored content: {error}"));
    let mut stdout = BufReader::new(stdout);
    loop {
        let mut line = String::new();
        stdout.read_line(&mut line).await.map_err(Error::other)?;
        let Ok(message) = serde_json::from_str::<Message>(&line) else { return Ok(None) };
        match message {
            Message::Progress(progress) => {
                if let Some(on_progress) = on_progress {
                    on_progress(progress);
                }
            }
            Message::Content { size_bytes } => {
                let mut content = vec![0; size_bytes];
                if stdout.read_exact(&mut content).await.is_err() {
                    return Ok(None);
                }
                if let Some(output) = &mut output {
                    output.write_all(&content).await.map_err(output_error)?;
                    output.flush().await.map_err(output_error)?;
                }
            }
            Message::Done(result) => return result.map(Some),
        }
    }
}
