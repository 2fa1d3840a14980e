//! Exports and transfers of volumes that may be in use.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use archive::mirror::{Pass, Writers};
use archive::{MountPolicy, PackOptions, Root, TopEntry};
use tokio::sync::mpsc;
use volume::{TransferPass, VolumeId};

use crate::engine::run_blocking;
use crate::files::{ArchiveChunks, CHUNKS_MAX, ChunkWriter};
use crate::{Engine, Error, StagedVolumes, StagingRequest, StagingSource};

/// The time for which a transfer waits for its next pass.
const TRANSFER_IDLE_MAX: Duration = Duration::from_secs(3600);

impl Engine {
    /// Exports a volume as it is at one instant. If that is impossible, it exports the live files, with a warning.
    pub async fn export_consistently(&self, name: &str) -> Result<(ArchiveChunks, Option<String>), Error> {
        let staged = self.stage_for_export(name).await;
        let warning = staged.as_ref().err().map(|error| {
            format!("containers can write to volume {name}, and the archive may be inconsistent: {error}")
        });
        let staged = staged.ok().flatten();
        let Some(path) = staged.as_ref().and_then(|staged| staged.volumes.first()?.path.clone()) else {
            return Ok((self.volume_service().export(name).await?, warning));
        };
        let archive = stream_output(move |writer| {
            let _kept = staged;
            let options = PackOptions { top: TopEntry::Dot, mounts: MountPolicy::Cross };
            let packed = Root::open_volume(&path).and_then(|root| root.pack(Path::new("/"), options, writer));
            packed.map_err(|error| Error::internal(&error))
        });
        Ok((archive, None))
    }

    /// Returns `None` for a volume without writers, which needs no copy.
    async fn stage_for_export(&self, name: &str) -> Result<Option<StagedVolumes>, Error> {
        if self.volume_writers(&[name.to_owned()]).is_empty() {
            return Ok(None);
        }
        let (volumes, requested) = (self.volumes().clone(), name.to_owned());
        let is_shared = move || {
            volumes
                .mount_point(&requested)
                .is_ok_and(|path| volume::is_on_network_storage(&path).unwrap_or(false))
        };
        if run_blocking(is_shared).await {
            return Err(Error::conflict("it is on network storage, whose writers cannot all be paused"));
        }
        let volumes = vec![StagingSource { name: name.to_owned(), id: None, unchanged_since: None }];
        let request = StagingRequest {
            volumes,
            max_pause: self.volume_service().max_pause(name),
            copied_bytes: Arc::default(),
        };
        self.stage_volumes(request).await.map(Some)
    }

    /// Returns the changes of the copy `source` since the previous pass. The last pass fails if it has a writer.
    pub async fn send_transfer(&self, pass: TransferPass, source: VolumeId) -> Result<ArchiveChunks, Error> {
        let TransferPass { name, id, writers } = pass;
        let (engine, volumes, names) = (self.clone(), self.volumes().clone(), [name.clone()]);
        let settle_time = self.settle_time(&names).await;
        let in_use = Error::conflict(format!("a container uses volume {name}: stop it, and try again"));
        if writers == Writers::Suspended && !self.volume_writers(&names).is_empty() {
            return Err(in_use);
        }
        let reading = run_blocking(move || volumes.read(&name, Some(source))).await?;
        Ok(stream_output(move |writer| {
            let pass = Pass { writers, settle_time, progress: &|_| Ok(()) };
            if writers == Writers::Running {
                reading.send(id, pass, writer)?;
                engine.expire_transfer(id);
                return Ok(());
            }
            let _manifest = reading.attach_manifest()?;
            // The generation would also change with the removal of a stopped container.
            let before = reading.fingerprint()?;
            reading.send(id, pass, writer)?;
            let is_unchanged = reading.fingerprint()? == before && engine.volume_writers(&names).is_empty();
            if is_unchanged { Ok(()) } else { Err(in_use) }
        }))
    }

    /// Applies the result of [`Engine::send_transfer`]. The last pass creates the volume with these labels.
    pub async fn receive_transfer(
        &self,
        pass: TransferPass,
        labels: BTreeMap<String, String>,
        changes: impl Read + Send + 'static,
    ) -> Result<(), Error> {
        let engine = self.clone();
        run_blocking(move || {
            let received = engine.volumes().receive(&pass, labels, &mut BufReader::new(changes));
            received.map(|()| engine.expire_transfer(pass.id)).map_err(Error::from)
        })
        .await
    }

    /// Begins a transfer to this node with the files of a standby, and returns their index.
    pub fn seed_transfer(&self, name: String, id: VolumeId, standby: &str) -> Result<ArchiveChunks, Error> {
        let (engine, standby) = (self.clone(), self.volumes().standby(standby)?);
        Ok(stream_output(move |index| {
            engine.volumes().seed_transfer(&name, id, &standby, index)?;
            engine.expire_transfer(id);
            Ok(())
        }))
    }

    /// Takes the result of [`Engine::seed_transfer`] before the first pass from this node.
    pub async fn load_transfer_index(
        &self,
        name: String,
        id: VolumeId,
        index: impl Read + Send + 'static,
    ) -> Result<(), Error> {
        let volumes = self.volumes().clone();
        run_blocking(move || volumes.load_transfer_index(&name, id, &mut BufReader::new(index))).await?;
        self.expire_transfer(id);
        Ok(())
    }

    /// Discards a transfer that waits for its next pass.
    pub async fn cancel_transfer(&self, id: VolumeId) {
        let volumes = self.volumes().clone();
        run_blocking(move || volumes.discard_transfer(id, Duration::ZERO)).await;
    }

    fn expire_transfer(&self, id: VolumeId) {
        let volumes = self.volumes().clone();
        tokio::spawn(async move {
            tokio::time::sleep(TRANSFER_IDLE_MAX).await;
            run_blocking(move || volumes.discard_transfer(id, TRANSFER_IDLE_MAX)).await;
        });
    }
}

/// Returns the output of a blocking function, whose writes fail once the result is dropped. An error is the last item.
pub(crate) fn stream_output(
    write: impl FnOnce(&mut dyn Write) -> Result<(), Error> + Send + 'static,
) -> ArchiveChunks {
    let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
    tokio::task::spawn_blocking(move || {
        let mut writer = ChunkWriter::buffered(sender.clone());
        let flushed =
            write(&mut writer).and_then(|()| writer.flush().map_err(|error| Error::internal(&error)));
        drop(writer);
        if let Err(error) = flushed {
            // Fails if the receiver was dropped.
            let _ = sender.blocking_send(Err(io::Error::other(error)));
        }
    });
    receiver
}
