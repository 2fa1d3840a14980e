//! The files that the daemon delivers for `--output`.

use std::path::Path;

use anyhow::{Context as _, Result};
use buildkit_wire::files::file_send_server::FileSend;
use buildkit_wire::{BytesMessage, Encoded, Packet, metadata};
use file_sync::{Connection, Limits};
use futures_util::{StreamExt as _, TryStreamExt as _};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tonic::{Request, Response, Status, Streaming};

use super::{Replies, reply};
use crate::output::{Destination, Exporter};

pub(super) struct Exporters(pub Vec<Exporter>);

#[tonic::async_trait]
impl FileSend for Exporters {
    type DiffCopyStream = Replies<Encoded>;

    async fn diff_copy(
        &self,
        request: Request<Streaming<Encoded>>,
    ) -> Result<Response<Replies<Encoded>>, Status> {
        let position = metadata::values(request.metadata(), metadata::EXPORTER_ID).concat().parse::<usize>();
        let exporter = position.ok().and_then(|position| self.0.get(position));
        let incoming = request.into_inner();
        let replies: Replies<Packet> = match exporter.map(|exporter| exporter.destination.clone()) {
            Some(Destination::Directory(path)) => reply(|outgoing| async move {
                let packets = incoming.map(|message| message?.parse::<Packet>());
                Ok(file_sync::merge(&path, Limits::default(), Connection::new(packets, outgoing)).await?)
            }),
            Some(Destination::Archive(path)) => reply(|_| async move {
                write_file(incoming, &path).await.with_context(|| format!("write {}", path.display()))
            }),
            Some(Destination::Stdout) => reply(|_| write_archive(incoming, tokio::io::stdout())),
            Some(Destination::Image | Destination::CacheOnly) | None => {
                return Err(Status::not_found("no such output"));
            }
        };
        Ok(Response::new(replies.map_ok(|packet| Encoded::of(&packet)).boxed()))
    }
}

async fn write_file(incoming: Streaming<Encoded>, path: &Path) -> Result<()> {
    tokio::fs::create_dir_all(path.parent().unwrap_or(path)).await?;
    write_archive(incoming, tokio::fs::File::create(path).await?).await
}

async fn write_archive(mut incoming: Streaming<Encoded>, mut output: impl AsyncWrite + Unpin) -> Result<()> {
    while let Some(message) = incoming.message().await? {
        output.write_all(&message.parse::<BytesMessage>()?.data).await?;
    }
    Ok(output.flush().await?)
}
