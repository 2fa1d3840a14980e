//! Exec processes whose input and output the daemon itself handles.

use container::Signal;
use engine_json::container::ExecBody;
use engine_json::{Channel, Frame};
use tokio::io::AsyncReadExt;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};

use crate::exec::{new_id, process_spec};
use crate::{ContainerId, Engine, Error};

const READ_BYTES: usize = 64 << 10;
/// The length of the end of standard error that a failure quotes.
const ERROR_BYTES_MAX: usize = 1024;

/// A process in a container. Dropping it kills the process, but not its children.
pub struct PipedExec {
    engine: Engine,
    container: ContainerId,
    id: String,
    output: Output,
}

/// The multiplexed standard output and error of a process.
pub(crate) struct Output {
    stream: OwnedReadHalf,
    buffer: Vec<u8>,
    errors: Vec<u8>,
}

impl Engine {
    /// Starts a process with the user and environment of its container. Also returns its input, which ends when dropped.
    pub async fn exec_piped(
        &self,
        name: &str,
        arguments: Vec<String>,
    ) -> Result<(PipedExec, OwnedWriteHalf), Error> {
        if arguments.is_empty() {
            return Err(Error::invalid("the command is empty"));
        }
        let (container, id) = (self.entry(name)?.id.clone(), new_id());
        let body = ExecBody {
            cmd: Some(arguments),
            attach_stdin: true,
            attach_stdout: true,
            attach_stderr: true,
            ..ExecBody::default()
        };
        let process = process_spec(&self.containers().spec(&container)?, &body);
        let (output, input) = self.containers().exec(&container, &id, &process).await?.into_split();
        Ok((PipedExec { engine: self.clone(), container, id, output: Output::new(output) }, input))
    }
}

impl PipedExec {
    /// Returns the next part of standard output. `None` means that it is complete, and that the exit status is 0.
    pub async fn read(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let chunk = self.output.read().await;
        if !matches!(chunk, Ok(Some(_))) {
            // A process that leaves input unread resets the connection, and its status says why.
            self.output.check_exit(self.engine.containers().exec_wait(&self.container, &self.id).await?)?;
        }
        chunk
    }
}

impl Output {
    pub(crate) fn new(stream: OwnedReadHalf) -> Self {
        Self { stream, buffer: Vec::new(), errors: Vec::new() }
    }

    /// Returns the next part of standard output, or `None` at its end. It can be cancelled.
    pub(crate) async fn read(&mut self) -> Result<Option<Vec<u8>>, Error> {
        loop {
            let frame = Frame::decode(&self.buffer).map_err(|error| Error::internal(&error))?;
            let Some((Frame { channel, payload }, end)) = frame else {
                self.buffer.reserve(READ_BYTES);
                if self.stream.read_buf(&mut self.buffer).await? == 0 {
                    return Ok(None);
                }
                continue;
            };
            let payload = payload.to_vec();
            self.buffer.drain(..end);
            if channel == Channel::Stdout {
                return Ok(Some(payload));
            }
            self.errors.extend(payload);
            let surplus = self.errors.len().saturating_sub(ERROR_BYTES_MAX);
            self.errors.drain(..surplus);
        }
    }

    /// Fails for another exit status than 0, with the end of standard error.
    pub(crate) fn check_exit(&self, code: i32) -> Result<(), Error> {
        let errors = String::from_utf8_lossy(&self.errors).replace(char::is_control, " ");
        match (code, errors.trim()) {
            (0, _) if self.buffer.is_empty() => Ok(()),
            (0, _) => Err(Error::conflict("the output of the command is incomplete")),
            (_, "") => Err(Error::conflict(format!("the command exited with status {code}"))),
            (_, errors) => Err(Error::conflict(format!("the command exited with status {code}: {errors}"))),
        }
    }
}

impl Drop for PipedExec {
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let (engine, container, id) = (self.engine.clone(), self.container.clone(), self.id.clone());
        runtime.spawn(async move {
            let _exited_already = engine.containers().exec_signal(&container, &id, Signal::KILL).await;
        });
    }
}
