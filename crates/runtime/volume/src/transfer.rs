//! Both ends of the transfer of a volume to another node, in passes that send only differences.
//!
//! The id of the new copy identifies a transfer. A pass that fails discards its end, and so does a restart.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::time::{Duration, Instant};

use archive::Root;
use archive::mirror::{LocalCopy, Pass, Receiver, Sender, Tracker, Writers};
use model::VolumeId;

use crate::disk::{NewVolume, StagingDir};
use crate::import::conflict;
use crate::inventory::Priority;
use crate::staging_copy::{copy_error, space_monitor};
use crate::standby::Standby;
use crate::volumes::{State, lock};
use crate::{Error, Reading, Volumes, name};

/// A pass of a transfer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransferPass {
    pub name: String,
    /// The id of the new copy.
    pub id: VolumeId,
    /// The pass without writers is the last one, and creates the volume.
    pub writers: Writers,
}

/// The transfers that wait for their next pass, with the end of the previous one.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    outgoing: BTreeMap<VolumeId, (Instant, Sender)>,
    incoming: BTreeMap<VolumeId, (Instant, Receiver, StagingDir)>,
}

impl Reading {
    /// Writes what has changed since the previous pass of a transfer.
    pub fn send(&self, id: VolumeId, pass: Pass<'_>, out: &mut dyn Write) -> Result<(), Error> {
        let transfers = &self.volumes.transfers;
        let sender = lock(transfers).outgoing.remove(&id).map(|(_, sender)| sender).unwrap_or_default();
        let sender = sender.send(&self.root()?, pass, out).map_err(Error::content("send", &self.name))?;
        if pass.writers == Writers::Running {
            lock(transfers).outgoing.insert(id, (Instant::now(), sender));
        }
        Ok(())
    }
}

impl Volumes {
    /// Begins a transfer to this node with the files that a standby has of a volume, and writes their index.
    ///
    /// The files are copied, because the standby has to stay usable until the move is committed.
    pub fn seed_transfer(
        &self,
        name: &str,
        id: VolumeId,
        standby: &Standby,
        index: &mut dyn Write,
    ) -> Result<(), Error> {
        self.discard_transfer(id, Duration::ZERO);
        let (staging, to_error) = (self.disk.staging_dir()?, |error| copy_error(name, error));
        let open = || Root::open_volume(&staging.data()).map_err(to_error);
        let (mut copy, monitor) = (LocalCopy(open()?), space_monitor(staging.data()));
        let live = Pass { writers: Writers::Running, settle_time: Duration::MAX, progress: &monitor };
        let copied = standby
            .root_of(name)
            .and_then(|root| Tracker::default().update(&root, &mut copy, live).map_err(to_error));
        // The index describes whatever has been copied, and the passes send the rest.
        if let Err(error) = copied {
            tracing::info!(volume = name, %error, "a move begins without a part of its standby");
        }
        let pass = Pass { writers: Writers::Suspended, settle_time: Duration::ZERO, progress: &|_| Ok(()) };
        let sender = Sender::default().send(&open()?, pass, &mut io::sink()).map_err(to_error)?;
        sender.write_index(index).map_err(to_error)?;
        let receiver = Receiver::of_indexed(open()?);
        lock(&self.transfers).incoming.insert(id, (Instant::now(), receiver, staging));
        Ok(())
    }

    /// Lets a transfer from this node send only what differs from the index of [`Volumes::seed_transfer`].
    pub fn load_transfer_index(&self, name: &str, id: VolumeId, index: &mut dyn Read) -> Result<(), Error> {
        let sender = Sender::default().read_index(index).map_err(Error::content("send", name))?;
        // The other node is ready for the first pass only at the end of its output.
        let end = io::copy(index, &mut io::sink());
        end.map_err(|error| Error::content("send", name)(archive::Error::Read(error)))?;
        lock(&self.transfers).outgoing.insert(id, (Instant::now(), sender));
        Ok(())
    }

    /// Applies the output of [`Reading::send`].
    pub fn receive(
        &self,
        pass: &TransferPass,
        labels: BTreeMap<String, String>,
        input: &mut dyn Read,
    ) -> Result<(), Error> {
        let (name, id) = (pass.name.as_str(), pass.id);
        name::check(name)?;
        let to_error = |error| copy_error(name, error);
        let waiting = lock(&self.transfers).incoming.remove(&id);
        self.lock().check_receivable(name)?;
        let (receiver, staging) = match waiting {
            Some((_, receiver, staging)) => (receiver, staging),
            None => {
                let staging = self.disk.staging_dir()?;
                (Receiver::new(Root::open_volume(&staging.data()).map_err(to_error)?), staging)
            }
        };
        let receiver = receiver.receive(input, &space_monitor(staging.data())).map_err(to_error)?;
        // After each pass, so that the last one has little to write.
        Root::open_volume(&staging.data()).and_then(|root| root.sync()).map_err(to_error)?;
        if pass.writers == Writers::Running {
            lock(&self.transfers).incoming.insert(id, (Instant::now(), receiver, staging));
            return Ok(());
        }
        staging.detach_manifest()?;
        let mut state = self.lock();
        state.check_receivable(name)?;
        state.insert(
            self.disk.create(&staging, NewVolume { name, id: Some(id), labels, options: BTreeMap::new() })?,
        );
        state.report(name, Priority::Required);
        Ok(())
    }

    /// Discards a transfer if it has waited for its next pass at least this long.
    pub fn discard_transfer(&self, id: VolumeId, idle: Duration) {
        let mut transfers = lock(&self.transfers);
        transfers.outgoing.retain(|other, (since, _)| *other != id || since.elapsed() < idle);
        if transfers.incoming.get(&id).is_some_and(|(since, ..)| since.elapsed() >= idle) {
            let _deleted_without_the_lock = transfers.incoming.remove(&id);
            drop(transfers);
        }
    }
}

impl State {
    pub(crate) fn check_receivable(&mut self, name: &str) -> Result<(), Error> {
        if self.find(name)?.is_some() {
            return Err(conflict(name, "the volume exists already; remove it first"));
        }
        if !self.inventory.has_room(name, Priority::Required) {
            return Err(conflict(name, "this node has too many volumes to report another one; remove some"));
        }
        Ok(())
    }
}
