//! A store for file descriptors that outlives the daemon, as systemd's `FDSTORE`. Updates are sent in the background.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::mpsc;

use crate::Dataplane;

/// A handle on the stored descriptors. A thread sends the updates in order, so that callers never block.
#[derive(Debug, Clone)]
pub struct FdStore {
    dataplane: Dataplane,
    commands: mpsc::Sender<Command>,
}

#[derive(Debug)]
enum Command {
    Store(String, Vec<OwnedFd>),
    Remove(String),
}

impl FdStore {
    /// Starts the thread; it ends with the last clone of the handle.
    pub fn new(dataplane: Dataplane) -> Self {
        let (sender, receiver) = mpsc::channel();
        let store_dataplane = dataplane.clone();
        let started = std::thread::Builder::new()
            .name("fd-store".into())
            .spawn(move || run(&store_dataplane, &receiver));
        if let Err(error) = started {
            tracing::warn!(%error, "cannot store sockets: their clients are refused while the daemon restarts");
        }
        Self { dataplane, commands: sender }
    }

    /// Stores sockets under a name, in place of former ones.
    pub fn store(&self, name: &str, sockets: Vec<OwnedFd>) {
        // Without the thread, descriptors are not stored.
        let _nobody = self.commands.send(Command::Store(name.to_owned(), sockets));
    }

    /// Removes the sockets of a name.
    pub fn remove(&self, name: &str) {
        let _nobody = self.commands.send(Command::Remove(name.to_owned()));
    }

    /// Returns the sockets that an earlier daemon stored, by name. Blocks until they are received.
    pub fn stored(&self) -> io::Result<BTreeMap<String, Vec<OwnedFd>>> {
        self.dataplane.stored()
    }
}

fn run(dataplane: &Dataplane, commands: &mpsc::Receiver<Command>) {
    while let Ok(command) = commands.recv() {
        let (name, result) = match command {
            Command::Store(name, sockets) => {
                let result = dataplane.store(&name, &sockets);
                (name, result)
            }
            Command::Remove(name) => {
                let result = dataplane.remove(&name);
                (name, result)
            }
        };
        if let Err(error) = result {
            tracing::warn!(name, %error, "cannot update the stored sockets");
        }
    }
}
