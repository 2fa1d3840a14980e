//! Build contexts that the daemon downloads.

use dockerfile::mask_credentials;
use image::FileDownloadError;
use tokio::io::AsyncWriteExt;
use tokio_util::io::SyncIoBridge;

use crate::Error;
use crate::build::{Build, run_blocking};
use crate::build_args::KEEP_GIT_DIR;
use crate::context::StreamFormat;
use crate::download::Location;
use crate::files::BuildContext;

const BUFFER_BYTES: usize = 1 << 20;

/// Downloads a repository, a Dockerfile, or a tar archive, which it unpacks. Ends if the returned future is dropped.
pub(crate) async fn read(
    build: &Build<'_>,
    url: &str,
    format: StreamFormat,
) -> Result<(BuildContext, Option<String>), Error> {
    match Location::of(url) {
        Location::File => {}
        Location::GitRepository => return Ok((checkout(build, url).await?, None)),
        // Docker's short form.
        Location::Path if url.starts_with("github.com/") => {
            return Ok((checkout(build, &format!("https://{url}")).await?, None));
        }
        Location::Path => {
            let url = mask_credentials(url);
            return Err(Error::RemoteContext(format!(
                "the build context {url:?} has no http, https, git or ssh URL"
            )));
        }
    }
    let mut download = build.request_file(url).await?;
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

async fn checkout(build: &Build<'_>, url: &str) -> Result<BuildContext, Error> {
    let mut source: crate::git_checkout::Source = url.parse()?;
    if let Some(value) = build.request.build_args.get(KEEP_GIT_DIR).filter(|value| !value.is_empty()) {
        source.set("keep-git-dir", value)?;
    }
    let (checkout, workspace) = Box::pin(build.checkout(&source)).await?;
    BuildContext::open(checkout.path, Box::new(workspace))
}
