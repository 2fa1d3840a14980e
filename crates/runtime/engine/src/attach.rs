//! Attaching clients to the standard streams of containers (`docker attach`).

use std::time::SystemTime;

use container::{Streams, TerminalSize};
use tokio::net::UnixStream;

use crate::events::Action;
use crate::lifecycle::LifecycleState;
use crate::logs::LogsOptions;
use crate::session::{ClientInput, EofAction, Session};
use crate::table::ContainerEntry;
use crate::{Engine, Error};
use container_config::detach_keys::{DetachKeys, Scanner};

/// The streams to attach to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AttachOptions {
    /// Whether to stream output from now on, and input.
    pub stream: bool,
    /// Whether to send the logged output first.
    pub logs: bool,
    pub stdin: bool,
    pub stdout: bool,
    pub stderr: bool,
    /// The detach keys in Docker's notation; empty selects the default.
    pub detach_keys: String,
}

impl Engine {
    /// Attaches a client to a running container, or to one that will be started later.
    pub async fn attach(&self, name: &str, options: &AttachOptions) -> Result<Session, Error> {
        let keys = DetachKeys::parse(&options.detach_keys)?;
        let entry = self.entry(name)?;
        if self.is_paused(&entry.id) {
            return Err(Error::conflict(format!(
                "container {name} is paused, unpause the container before attach"
            )));
        }
        if entry.lifecycle().state == LifecycleState::Restarting {
            return Err(Error::conflict(format!(
                "container {name} is restarting, wait until the container is running"
            )));
        }
        let tty = entry.record().config.tty;
        // Attached before the log is read, so that no output in between is lost.
        let mut session = match self.attach_process(&entry, options).await? {
            None => Session::with_message(Vec::new(), tty),
            Some(process) => Session::new(process, input_mode(&entry, options, keys), tty),
        };
        self.publish_event(&entry, Action::Attach, []);
        if options.logs && (options.stdout || options.stderr) {
            let AttachOptions { stdout, stderr, .. } = *options;
            // The log is read later, and the stream has the output from now on.
            let until = options.stream.then(|| SystemTime::now().into());
            let logs_options = LogsOptions { stdout, stderr, until, ..LogsOptions::default() };
            session = session.with_logs(self.logs(&entry.id, &logs_options)?);
        }
        let engine = self.clone();
        Ok(session.on_detach(move || engine.publish_event(&entry, Action::Detach, [])))
    }

    async fn attach_process(
        &self,
        entry: &ContainerEntry,
        options: &AttachOptions,
    ) -> Result<Option<UnixStream>, Error> {
        if !options.stream {
            return Ok(None);
        }
        let open_stdin = entry.record().config.open_stdin;
        let streams =
            Streams { stdin: options.stdin && open_stdin, stdout: options.stdout, stderr: options.stderr };
        Ok(Some(self.containers().attach(&entry.id, streams).await?))
    }

    /// Resizes the terminal of a container.
    pub async fn resize(&self, name: &str, size: TerminalSize) -> Result<(), Error> {
        let entry = self.entry(name)?;
        self.check_running(&entry)?;
        let TerminalSize { rows, columns } = size;
        self.containers().resize(&entry.id, size).await?;
        let attributes = [("height", rows.to_string()), ("width", columns.to_string())];
        self.publish_event(&entry, Action::Resize, attributes);
        Ok(())
    }
}

fn input_mode(entry: &ContainerEntry, options: &AttachOptions, keys: DetachKeys) -> ClientInput {
    let record = entry.record();
    let config = &record.config;
    if !options.stdin || !config.open_stdin {
        return ClientInput::Discard;
    }
    // With `StdinOnce`, the client's end of input closes the process's standard input. Otherwise only the client
    // disconnects, and others can still attach.
    let on_eof = if config.stdin_once && !config.tty { EofAction::CloseStdin } else { EofAction::EndSession };
    ClientInput::Forward { on_eof, keys: config.tty.then(|| Scanner::new(keys)) }
}
