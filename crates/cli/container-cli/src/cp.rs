//! `cp`

mod copy_target;
mod local;
mod rename;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result, anyhow, bail};
use archive::{MountPolicy, Owner, PackOptions, Replace, Root, TopEntry, TopMetadata, UnpackOptions};
use clap::Args;
use client::{Context, Route};
use engine_json::container::PathStat;
use format::size;
use tokio::io::AsyncRead;
use tokio_util::io::{ReaderStream, StreamReader, SyncIoBridge};

use crate::lifecycle::route;
use crate::service;
use copy_target::{CopyPlan, Source, Target, parse_location};

/// The size of the buffer between the two sides of a copy.
const PIPE_BYTES: usize = 256 << 10;
/// The response header with the metadata of a file in a container.
const PATH_STAT: &str = "X-Docker-Container-Path-Stat";

/// Arguments of `cp`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// `CONTAINER:PATH`, `SERVICE:PATH`, a local path, or `-` for a tar archive on standard input
    #[arg(value_name = "SOURCE", allow_hyphen_values = true)]
    source: String,
    /// `CONTAINER:PATH`, `SERVICE:PATH`, a local path, or `-` for a tar archive on standard output
    #[arg(value_name = "DESTINATION", allow_hyphen_values = true)]
    destination: String,
    /// Archive mode: keep users and groups
    #[arg(short, long)]
    archive: bool,
    /// Follow symbolic links in the source path
    #[arg(short = 'L', long)]
    follow_link: bool,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.source.is_empty() {
        bail!("source can not be empty");
    }
    if arguments.destination.is_empty() {
        bail!("destination can not be empty");
    }
    let (from, to) = (parse_location(&arguments.source), parse_location(&arguments.destination));
    match (from, to) {
        ((Some(_), _), (Some(_), _)) => bail!("copying between containers is not supported"),
        ((None, _), (None, _)) => bail!("must specify at least one container source"),
        ((Some(container), path), (None, local_path)) => {
            let container = service::resolve_for_copy(&context.engine, container).await?;
            fetch(context, &arguments, &container, path, local_path).await
        }
        ((None, local_path), (Some(container), path)) => {
            let container = service::resolve_for_copy(&context.engine, container).await?;
            send(context, &arguments, local_path, &container, path).await
        }
    }
}

/// Returns the metadata of a file in a container.
async fn stat(context: &Context, container: &str, path: &str) -> Result<PathStat, client::Error> {
    let headers = context.engine.head(archive_route(container, path)).await?;
    let text = headers.get(PATH_STAT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    PathStat::from_header(text).map_err(|error| client::Error::Stream(error.to_string()))
}

fn archive_route(container: &str, path: &str) -> Route {
    route(container, "archive").with("path", path)
}

/// Copies files from a container to this host.
async fn fetch(
    context: &mut Context,
    arguments: &Arguments,
    container: &str,
    path: &str,
    local_path: &str,
) -> Result<()> {
    if local_path != "-" {
        local::check_output(Path::new(local_path))?;
    }
    let mut path = path.to_owned();
    let mut name = None;
    if arguments.follow_link
        && let Ok(path_stat) = stat(context, container, &path).await
        && path_stat.is_symlink()
    {
        // The copy keeps the name of the link.
        name = copy_target::archive_name(&path);
        path = copy_target::resolve_link(&path, &path_stat.link_target);
    }
    let (headers, archive) = context.engine.download(archive_route(container, &path)).await?;
    if local_path == "-" {
        return crate::export::write(context, archive, None).await;
    }
    let text = headers.get(PATH_STAT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let path_stat = PathStat::from_header(text)?;
    let source = Source {
        name: copy_target::archive_name(&path),
        new_name: name,
        is_directory: path_stat.is_directory(),
    };
    let target = local::target(local_path)?;
    let CopyPlan { directory, rename } = copy_target::plan_copy(&source, &target)?;
    let (reader, count) = count_bytes(archive.into_reader());
    // Files on this host belong to the user who runs the command.
    let (uid, gid) = local::owner();
    let unpacked = tokio::task::spawn_blocking(move || -> Result<()> {
        let mut reader = SyncIoBridge::new(reader);
        let root = Root::open(Path::new(&directory))?;
        let options = UnpackOptions {
            owner: Owner::Fixed { uid, gid },
            replace: Replace::SameKind,
            top: TopMetadata::Keep,
        };
        match rename {
            None => root.unpack(Path::new("/"), &mut reader, options)?,
            Some(rename) => {
                run_piped(
                    move |out| rename.apply(reader, out),
                    |renamed| Ok(root.unpack(Path::new("/"), renamed, options)?),
                )?;
            }
        }
        Ok(())
    });
    unpacked.await.context("copy")??;
    report_copied(context, arguments, &count, local_path);
    Ok(())
}

/// Copies files from this host to a container.
async fn send(
    context: &mut Context,
    arguments: &Arguments,
    local_path: &str,
    container: &str,
    path: &str,
) -> Result<()> {
    let mut target = Target { path: path.to_owned(), exists: false, is_directory: false };
    let mut path_stat = stat(context, container, path).await;
    if let Ok(link) = &path_stat
        && link.is_symlink()
    {
        target.path = copy_target::resolve_link(path, &link.link_target);
        path_stat = stat(context, container, &target.path).await;
    }
    if let Ok(path_stat) = path_stat {
        (target.exists, target.is_directory) = (true, path_stat.is_directory());
    }
    let full = format!("{container}:{path}");
    if local_path == "-" {
        if !target.is_directory {
            bail!("destination \"{full}\" must be a directory");
        }
        let input = context.console.reader();
        return upload(context, arguments, container, &target.path, input).await;
    }
    let (source_path, source) = local::source(local_path, arguments.follow_link)?;
    let CopyPlan { directory, rename } = copy_target::plan_copy(&source, &target)?;
    let (archive_writer, archive_reader) = tokio::io::duplex(PIPE_BYTES);
    let pack_task = tokio::task::spawn_blocking(move || -> Result<()> {
        let out = SyncIoBridge::new(archive_writer);
        match rename {
            None => pack(&source_path, out),
            Some(rename) => {
                run_piped(move |pipe| pack(&source_path, pipe), |packed| rename.apply(packed, out))
            }
        }
    });
    let (reader, count) = count_bytes(archive_reader);
    let upload_result = upload(context, arguments, container, &directory, reader).await;
    let pack_result = pack_task.await.context("copy")?;
    // If the daemon rejects the upload, packing fails too; the daemon's error says why.
    upload_result?;
    pack_result?;
    report_copied(context, arguments, &count, &full);
    Ok(())
}

async fn upload(
    context: &Context,
    arguments: &Arguments,
    container: &str,
    directory: &str,
    archive: impl AsyncRead + Send + 'static,
) -> Result<()> {
    let route = archive_route(container, directory).with("noOverwriteDirNonDir", "true");
    let route = if arguments.archive { route.with("copyUIDGID", "true") } else { route };
    context.engine.upload(route, "application/x-tar", archive).await?;
    Ok(())
}

/// Packs a local file or directory as a tar archive.
fn pack(source: &Path, out: impl std::io::Write) -> Result<()> {
    let options = PackOptions { top: TopEntry::BaseName, mounts: MountPolicy::Cross };
    Ok(Root::open(Path::new("/"))?.pack(source, options, out)?)
}

/// Runs a writer on a thread of its own, and a reader of its output on this thread.
fn run_piped(
    write: impl FnOnce(std::io::PipeWriter) -> Result<()> + Send,
    read: impl FnOnce(std::io::PipeReader) -> Result<()>,
) -> Result<()> {
    let (reader, writer) = std::io::pipe()?;
    std::thread::scope(|scope| {
        let write_result = scope.spawn(move || write(writer));
        let read_result = read(reader);
        let write_result = write_result.join().map_err(|_| anyhow!("the other side of the copy failed"))?;
        // If the reader fails first, the writer gets EPIPE; if the writer fails first, the reader gets a truncated
        // stream. The error that came first is returned.
        match (&write_result, read_result) {
            (Err(_), Err(error)) if !is_own_failure(&write_result) => Err(error),
            (_, read_result) => write_result.and(read_result),
        }
    })
}

/// Returns `true` if the writer failed for another reason than EPIPE.
fn is_own_failure(write_result: &Result<()>) -> bool {
    let is_broken_pipe = |cause: &(dyn std::error::Error + 'static)| {
        cause
            .downcast_ref::<std::io::Error>()
            .is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
    };
    write_result.as_ref().is_err_and(|error| !error.chain().any(is_broken_pipe))
}

/// Wraps a reader to count the bytes that are read.
fn count_bytes(
    reader: impl AsyncRead + Send + Unpin + 'static,
) -> (impl AsyncRead + Send + Unpin, Arc<AtomicU64>) {
    let count = Arc::new(AtomicU64::new(0));
    let counter = count.clone();
    let stream =
        futures_util::StreamExt::inspect(ReaderStream::with_capacity(reader, PIPE_BYTES), move |chunk| {
            if let Ok(chunk) = chunk {
                counter.fetch_add(chunk.len() as u64, Ordering::Relaxed);
            }
        });
    (StreamReader::new(stream), count)
}

fn report_copied(context: &mut Context, arguments: &Arguments, count: &AtomicU64, to: &str) {
    // As in Docker, scripts get no report.
    if !arguments.quiet && context.console.is_terminal() {
        let bytes = i64::try_from(count.load(Ordering::Relaxed)).unwrap_or(i64::MAX);
        context.console.write_error_line(&format!("Successfully copied {} to {to}", size::decimal(bytes)));
    }
}
