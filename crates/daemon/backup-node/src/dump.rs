//! Dumps: the output of one command in a task, and the input of another.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use engine::PipedExec;
use engine_json::container::TASK_LABEL;
use futures_util::{StreamExt, TryStreamExt, stream};
use image::ByteStream;
use node_client::backup::{RestoreDump, TaskCommand};
use tokio::io::AsyncWriteExt;

use crate::{Error, NodeBackups, Tracker};

/// The only file in the snapshot of a dump.
pub(crate) const DUMP_FILE: &str = "dump";
/// A command that waits for a lock or a password must not prevent all later backups.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(60 * 60);

impl NodeBackups {
    /// Returns the output of a command. It ends with an error unless there is some, and the exit status is 0.
    pub(crate) async fn dump(&self, volume: &str, command: &TaskCommand) -> Result<ByteStream, Error> {
        let container = self.container_of(volume, command)?;
        let (process, _) = self.engine.exec_piped(&container, command.arguments.clone()).await?;
        let Some((first, process)) = next_chunk(process).await? else {
            return Err(io::Error::other("the command wrote no dump to its standard output").into());
        };
        Ok(stream::iter([Ok(first)]).chain(stream::try_unfold(process, next_chunk)).boxed())
    }

    pub(crate) async fn restore_dump(&self, request: RestoreDump, tracker: &Tracker) -> Result<(), Error> {
        let RestoreDump { name, id, repository, snapshot, command } = request;
        tracker.begin("loading the dump", &name, 0);
        self.bound_copy(&name, &id).await?;
        let container = self.container_of(&name, &command)?;
        let (mut process, mut input) = self.engine.exec_piped(&container, command.arguments).await?;
        let mut dump = self.download(&repository, &snapshot, DUMP_FILE.to_owned(), tracker);
        let writing = async move {
            while let Some(chunk) = dump.try_next().await? {
                if input.write_all(&chunk).await.is_err() {
                    // The exit status explains it better.
                    return Ok(false);
                }
            }
            drop(input);
            Ok::<_, Error>(true)
        };
        let waiting = async move {
            while process.read().await?.is_some() {}
            Ok::<_, Error>(())
        };
        let (is_written, ()) = tokio::try_join!(writing, waiting)?;
        if is_written { Ok(()) } else { Err(Error::UnreadDump) }
    }

    fn container_of(&self, volume: &str, command: &TaskCommand) -> Result<String, Error> {
        let mounts = self.engine.running_task_mounts(volume);
        let mount = mounts.into_iter().find(|mount| mount.labels.get(TASK_LABEL) == Some(&command.task));
        let no_task = || Error::NoTask { task: command.task.clone(), volume: volume.to_owned() };
        mount.map(|mount| mount.container).ok_or_else(no_task)
    }
}

async fn next_chunk(mut process: PipedExec) -> io::Result<Option<(Bytes, PipedExec)>> {
    let read = with_output_timeout(process.read()).await?;
    Ok(read.map_err(io::Error::other)?.map(|chunk| (chunk.into(), process)))
}

async fn with_output_timeout<T>(read: impl Future<Output = T>) -> io::Result<T> {
    let read = tokio::time::timeout(OUTPUT_TIMEOUT, read).await;
    read.map_err(|_elapsed| io::Error::other("the command wrote nothing for an hour"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn dump_fails_after_an_hour_without_output() {
        for (minutes, expected) in [(59, true), (61, false)] {
            let read = tokio::time::sleep(Duration::from_secs(minutes * 60));

            assert_eq!(with_output_timeout(read).await.is_ok(), expected);
        }
    }
}
