//! The process that forwards the log of a container. [`container_log::forwarder`] describes its standard streams.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, BufRead};
use std::process::ExitCode;
use std::sync::{Arc, mpsc};

use container_log::forwarder::{DRAIN_TIMEOUT, EXIT_NOT_CONNECTED, RESTARTED};
use serde::{Deserialize, Serialize};

use crate::buffer::Buffer;
use crate::message::Sequencer;
use crate::sender::{ConnectError, Sender, dropped_notice, notify, random};
use crate::{Driver, InvalidOption, Options, Source};

/// The configuration of a forwarder, which is stored with its container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwarderConfig {
    pub driver: String,
    /// The validated options of the container's log.
    pub options: BTreeMap<String, String>,
    pub source: Source,
}

impl ForwarderConfig {
    /// Returns the form in which the shim passes it on.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::to_value(self).expect("strings always have a JSON form")
    }
}

/// The reason why the forwarder exits with a failure.
#[derive(Debug, thiserror::Error)]
enum ForwarderError {
    #[error("read the configuration of the log forwarder")]
    Config(#[source] serde_json::Error),
    #[error(transparent)]
    Options(#[from] InvalidOption),
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("start a thread of the log forwarder")]
    Thread(#[source] io::Error),
    #[error("{}", dropped_notice(*.0))]
    Undelivered(usize),
}

/// Runs the forwarder, until the shim closes its standard input.
pub fn forwarder_main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    // For `ps` and the journal, which would show `exe`.
    let _ = std::fs::write("/proc/self/comm", "drover");
    match run(args.next().is_some_and(|arg| arg == RESTARTED)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            notify(&format::error_chain(&error));
            if matches!(error, ForwarderError::Connect(_)) {
                ExitCode::from(EXIT_NOT_CONNECTED)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}

fn run(is_restarted: bool) -> Result<(), ForwarderError> {
    let mut lines = io::stdin().lock().split(b'\n').map_while(Result::ok);
    let ForwarderConfig { driver, options, source } =
        serde_json::from_slice(&lines.next().unwrap_or_default()).map_err(ForwarderError::Config)?;
    let driver = Driver::parse(&driver, &mut Options::new(&options))?;
    let buffer = Arc::new(Buffer::new(&driver.delivery));
    let requires_connection = driver.delivery.requires_connection && !is_restarted;
    let mut sender = Sender::new(driver, source);
    if requires_connection {
        sender.connect()?;
    }
    let ((done, wait_done), shared_buffer) = (mpsc::channel::<()>(), buffer.clone());
    let send = move || {
        sender.run(&shared_buffer);
        drop(done);
    };
    std::thread::Builder::new().spawn(send).map_err(ForwarderError::Thread)?;
    notify("");

    let mut sequencer = Sequencer::new(random());
    lines
        .filter_map(|entry| container_log::decode(&entry))
        .for_each(|line| buffer.push(sequencer.message(line)));
    buffer.close();
    // The thread is not joined, since it may be blocked by the collector.
    let _ = wait_done.recv_timeout(DRAIN_TIMEOUT);
    match buffer.undelivered() {
        0 => Ok(()),
        count => Err(ForwarderError::Undelivered(count)),
    }
}
