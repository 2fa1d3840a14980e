//! Exports the result of a build.

use std::io::BufWriter;
use std::path::Path;

use archive::{MountPolicy, PackOptions, TopEntry};
use builder::{BuildResult, ExportTimes, Reference, ResultFiles};
use buildkit_wire::{Encoded, Packet};
use file_sync::SendOptions;
use futures_util::{StreamExt, TryStreamExt};
use image::Digest;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::SyncIoBridge;

use crate::exporter::{Destination, Exporter};
use crate::progress::Progress;
use crate::session::{PACKETS_MAX, Session};
use crate::transport::{self, CHUNK_BYTES};
use crate::{Error, Server};

/// The export of one result.
pub(crate) struct Export<'a> {
    pub server: &'a Server,
    pub result: &'a BuildResult,
    pub session: Option<&'a Session>,
    pub progress: &'a Progress,
}

impl Export<'_> {
    /// Runs the exporters. Returns the id of the image, if one was stored.
    pub async fn run(&self, exporters: &[Exporter]) -> Result<Option<Digest>, Error> {
        let mut image = None;
        for (position, Exporter { destination, source_date_epoch }) in exporters.iter().enumerate() {
            let source_date_epoch = source_date_epoch.or(self.result.source_date_epoch());
            match destination {
                Destination::Image { names, rewrites_times } => {
                    let times = ExportTimes { source_date_epoch, rewrites_files: *rewrites_times };
                    image = Some(self.store_image(names, times).await?);
                }
                Destination::Directory => {
                    let step = self.progress.start("exporting to client directory").await;
                    step.finish(self.send_directory(position, source_date_epoch).await).await?;
                }
                Destination::Archive => {
                    let step = self.progress.start("exporting to client tarball").await;
                    step.finish(self.send_archive(position, source_date_epoch).await).await?;
                }
                Destination::CacheOnly => {}
            }
        }
        Ok(image)
    }

    async fn store_image(&self, names: &[Reference], times: ExportTimes) -> Result<Digest, Error> {
        let mut step = self.progress.start("exporting to image").await;
        let image = self.server.builder.export_image(self.result, names.to_vec(), times).await;
        if let Ok(image) = &image {
            // Scripts look for these lines.
            step.report(format!("writing image {}", image.id), 0, 0).await;
            for name in names {
                step.report(format!("naming to {name}"), 0, 0).await;
            }
            for warning in self.server.builder.tag_warnings(names) {
                step.report(warning, 0, 0).await;
            }
        }
        step.finish(image.map(|image| image.id).map_err(Error::from)).await
    }

    async fn send_directory(&self, position: usize, fixed_time_seconds: Option<i64>) -> Result<(), Error> {
        let (session, files) = self.open().await?;
        let (outgoing, packets) = mpsc::channel::<Packet>(PACKETS_MAX);
        let answers =
            session.send_output(position, ReceiverStream::new(packets).map(|packet| Encoded::of(&packet)));
        let incoming = answers.map(|answer| Ok::<Packet, Error>(answer?.parse()?));
        let options = SendOptions { fixed_time_seconds, ..SendOptions::default() };
        Ok(file_sync::send(files.root(), options, file_sync::Connection::new(incoming, outgoing)).await?)
    }

    async fn send_archive(&self, position: usize, time_seconds: Option<i64>) -> Result<(), Error> {
        let (session, files) = self.open().await?;
        let (writer, reader) = tokio::io::duplex(4 * CHUNK_BYTES);
        let writer = BufWriter::with_capacity(CHUNK_BYTES, SyncIoBridge::new(writer));
        let options = PackOptions { top: TopEntry::Omitted, mounts: MountPolicy::Cross };
        let packing = tokio::task::spawn_blocking(move || {
            files.root().pack_with_time(Path::new("/"), options, time_seconds, writer)
        });
        let mut answers =
            session.send_output(position, transport::messages(reader).map(|chunk| Encoded::of(&chunk)));
        while answers.try_next().await?.is_some() {}
        Ok(packing.await??)
    }

    async fn open(&self) -> Result<(&Session, ResultFiles), Error> {
        let session = self.session.ok_or(Error::NoSession("an output of the type local or tar"))?;
        Ok((session, self.server.builder.open_files(self.result).await?))
    }
}
