//! Build contexts that the daemon downloads.

use image::FileDownloadError;
use tokio::io::AsyncWriteExt;
use tokio_util::io::SyncIoBridge;

use crate::Error;
use crate::build::{Build, run_blocking};
use crate::context::StreamFormat;
use crate::download::{Location, git_refused};
use crate::files::BuildContext;

const BUFFER_BYTES: usize = 1 << 20;

/// Downloads a tar archive or a Dockerfile, and unpacks it meanwhile. Ends if the returned future is dropped.
pub(crate) async fn read(
    build: &Build<'_>,
    url: &str,
    format: StreamFormat,
) -> Result<(BuildContext, Option<String>), Error> {
    match Location::of(url) {
        Location::File => {}
        Location::GitRepository => return Err(Error::RemoteContext(git_refused(url))),
        Location::Path => {
            return Err(Error::RemoteContext(format!("the build context {url:?} has no http or https URL")));
        }
    }
    let mut download = build.builder.images.download_file(url).await?;
    let (mut writer, reader) = tokio::io::duplex(BUFFER_BYTES);
    let forward = async move {
        while let Some(chunk) = download.next().await? {
            // The reader has failed, and its error is reported.
            if writer.write_all(&chunk).await.is_err() {
                break;
            }
        }
        Ok::<_, FileDownloadError>(())
    };
    let (reader, below) = (SyncIoBridge::new(reader), build.builder.directory.clone());
    let read = run_blocking(move || BuildContext::read(reader, format, &below));
    let (forwarded, read) = tokio::join!(forward, read);
    forwarded?;
    read?
}
