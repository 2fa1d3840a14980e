//! Collects the log of a PostgreSQL server on its own node with `pg_receivewal`, until a round has sent it.
//!
//! Without a permanent slot, the server keeps nothing for a standby that is away, and no commit waits for one. Such a
//! standby diverges once the server has recycled the log that it lacks.

use std::fs;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use archive::Root;
use engine_json::standby::{LogPosition, RoundPreparation, RoundReadiness, RoundRequest};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use volume::standby::{Record, RoundWriter, wal};
use volume::{Reading, StagingDir};

use super::{Primary, archive_error, diverged, lock, preparation};
use crate::engine::{json_time, run_blocking};
use crate::helper_container::HelperContainer;
use crate::postgres::{OUTPUT, Server, has_tablespaces};
use crate::{Engine, Error};

/// The limit of the log that waits for a round.
const UNSENT_BYTES_MAX: u64 = 2 << 30;
/// The time without a round after which the log is no longer collected.
const IDLE_TIME_MAX: Duration = Duration::from_secs(6 * 3600);
/// The time after which a server that has failed is asked for its log again. Each attempt may copy all its files.
const RETRY_INTERVAL: Duration = Duration::from_secs(3600);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A round sends at most this many segments, so that the standby's progress is seen.
const SEGMENTS_PER_ROUND_MAX: u64 = 32;
/// The limit of the log that a standby has yet to replay, which a takeover would have to wait for.
const UNAPPLIED_BYTES_MAX: u64 = 900 << 20;

/// A running or ended `pg_receivewal`. Dropping it ends the program, and deletes its files.
pub(super) struct LogReceiver {
    directory: StagingDir,
    /// The server's data directory on the host.
    data_directory: PathBuf,
    supervisor: JoinHandle<()>,
    /// The end of the server's log at the start, below which the standby is not current.
    server_end: u64,
    last_round: watch::Sender<Instant>,
}

impl Engine {
    /// Returns the first server in these volumes that lets a standby follow its log, with the index of its volume and the
    /// end of that log.
    pub(super) async fn find_streamable_server(
        &self,
        request: &RoundRequest,
        readings: &[Reading],
    ) -> Option<(usize, Server, LogPosition)> {
        for (index, (volume, reading)) in request.volumes.iter().zip(readings).enumerate() {
            let Some(server) = self.find_postgres(&volume.name, reading.path()).await else { continue };
            let key = (server.container.clone(), server.pid);
            let failed_at = lock(&self.inner.standbys.unusable_servers).get(&key).copied();
            if !server.is_supported || failed_at.is_some_and(|time| time.elapsed() < RETRY_INTERVAL) {
                continue;
            }
            match self.end_of_log(&server, &volume.name, reading.path()).await {
                Ok(log) => return Some((index, server, log)),
                Err(error) => self.give_up_server(&server, &error),
            }
        }
        None
    }

    pub(super) fn give_up_server(&self, server: &Server, error: &Error) {
        tracing::warn!(container = server.container.as_str(), %error, "the standby of PostgreSQL needs pauses");
        let mut servers = lock(&self.inner.standbys.unusable_servers);
        servers.retain(|_, failed_at| failed_at.elapsed() < RETRY_INTERVAL);
        servers.insert((server.container.clone(), server.pid), Instant::now());
    }

    /// Asks a server for its identity, and for the end of its log.
    pub(super) async fn end_of_log(
        &self,
        server: &Server,
        volume: &str,
        path: &Path,
    ) -> Result<LogPosition, Error> {
        let arguments = ["--no-psqlrc", "-At", "--dbname=replication=true", "--command=IDENTIFY_SYSTEM"];
        let mut client = self.start_postgres_client(server, "psql", &arguments, None).await?;
        let row = String::from_utf8_lossy(&client.read().await?.unwrap_or_default()).into_owned();
        let parsed = parse_identity(&row).zip(wal::segment_bytes(&log_directory(server, path)));
        let (log, segment_bytes) =
            parsed.ok_or_else(|| Error::conflict("PostgreSQL has not named the end of its log"))?;
        Ok(LogPosition { volume: volume.to_owned(), segment_bytes, ..log })
    }

    /// Starts a receiver unless one runs, or an ended one still has log for the standby.
    pub(super) async fn prepare_log_round(
        &self,
        primary: &Primary,
        reading: &Reading,
        standby: &LogPosition,
    ) -> Result<RoundPreparation, Error> {
        let mut receiver = primary.log.lock().await;
        let usable = receiver.as_ref().filter(|it| !has_tablespaces(&it.data_directory));
        if usable.is_some_and(|it| it.is_running() || it.has_log_after(standby)) {
            return Ok(preparation(RoundReadiness::Ready));
        }
        let ended = receiver.take();
        run_blocking(move || drop(ended)).await;
        let Some(server) = self.find_postgres(&standby.volume, reading.path()).await else {
            // Beside a running container, the standby may be falling behind, which must not go unreported.
            return match self.volume_writers(std::slice::from_ref(&standby.volume)).is_empty() {
                true => Ok(preparation(RoundReadiness::Later)),
                false => Err(Error::conflict("PostgreSQL is not ready, or listens on no TCP port")),
            };
        };
        if !server.is_supported {
            return Ok(diverged("PostgreSQL has files that its log does not cover"));
        }
        let log = self.end_of_log(&server, &standby.volume, reading.path()).await?;
        let has_segment =
            log_directory(&server, reading.path()).join(wal::segment_name(standby, standby.end)).exists();
        if let Some(reason) = divergence(standby, &log, has_segment) {
            return Ok(diverged(reason));
        }
        *receiver = Some(LogReceiver::start(self, &server, reading, standby, log.end).await?);
        Ok(preparation(RoundReadiness::Ready))
    }
}

impl LogReceiver {
    /// Collects the log from the segment that contains a position.
    pub(super) async fn start(
        engine: &Engine,
        server: &Server,
        reading: &Reading,
        from: &LogPosition,
        server_end: u64,
    ) -> Result<Self, Error> {
        let directory = engine.volumes().temporary_directory()?;
        // The program continues with the newest segment that it finds.
        let first = directory.data().join(format!("{}.partial", wal::segment_name(from, from.end)));
        fs::write(&first, "")?;
        for path in [&first, &directory.data()] {
            chown(path, Some(server.owner.0), Some(server.owner.1))?;
        }
        let arguments = ["--directory", OUTPUT, "--no-loop", "--no-sync"];
        let helper = engine
            .start_postgres_client(server, "pg_receivewal", &arguments, Some(&directory.data()))
            .await?;
        let (last_round, rounds) = watch::channel(Instant::now());
        let supervisor = tokio::spawn(supervise(helper, directory.data(), rounds));
        let data_directory = reading.path().join(&server.directory);
        Ok(Self { directory, data_directory, supervisor, server_end, last_round })
    }

    pub(super) fn is_running(&self) -> bool {
        !self.supervisor.is_finished()
    }

    pub(super) fn has_log_after(&self, log: &LogPosition) -> bool {
        Root::open(&self.directory.data())
            .is_ok_and(|root| matches!(wal::read_after(&root, log), Ok(Some(_))))
    }

    /// Deletes the segments that a standby has.
    pub(super) fn delete_before(&self, log: &LogPosition) {
        let current = wal::segment_name(log, log.end);
        delete_files(&self.directory.data(), |name| name < current.as_str());
    }

    /// Writes the log after a position, and advances that. It blocks.
    pub(super) fn send(
        &self,
        log: &mut LogPosition,
        unapplied_bytes: u64,
        out: &mut RoundWriter<'_>,
    ) -> Result<(), Error> {
        self.last_round.send_replace(Instant::now());
        let root = Root::open(&self.directory.data()).map_err(archive_error)?;
        for _ in 0..segments_per_round(log, unapplied_bytes) {
            let (now, was_running) = (SystemTime::now(), self.is_running());
            let (start, data) = wal::read_after(&root, log)?.unwrap_or((log.end, Vec::new()));
            // The link of a tablespace precedes its record, with which the standby could not start.
            if has_tablespaces(&self.data_directory) {
                return Err(Error::conflict("PostgreSQL has got a tablespace"));
            }
            log.end = start + data.len() as u64;
            let is_last = data.is_empty() || !log.end.is_multiple_of(log.segment_bytes);
            // The position omits zeros at the end of the last record.
            if is_last && was_running && log.end + wal::PAGE_BYTES > self.server_end {
                log.instant = json_time(now);
            }
            out.bytes(&Record::Log { start, position: log.clone() }, &data).map_err(archive_error)?;
            if is_last {
                break;
            }
        }
        Ok(())
    }
}

impl Drop for LogReceiver {
    fn drop(&mut self) {
        self.supervisor.abort();
    }
}

/// Waits for the end of the program. Ends it, and frees its space, before that harms the primary.
async fn supervise(mut helper: HelperContainer, directory: PathBuf, last_round: watch::Receiver<Instant>) {
    loop {
        if let Ok(result) = timeout(CHECK_INTERVAL, helper.wait()).await {
            return tracing::info!(error = result.err().map(|it| it.to_string()), "pg_receivewal has ended");
        }
        let files = directory.read_dir().into_iter().flatten().flatten();
        let bytes: u64 = files.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
        let is_idle = last_round.borrow().elapsed() > IDLE_TIME_MAX;
        if is_idle || bytes > UNSENT_BYTES_MAX || volume::check_space(&directory, 1, 1).is_err() {
            helper.kill().await;
            return run_blocking(move || delete_files(&directory, |_| true)).await;
        }
    }
}

/// Returns the number of segments that a standby may get. One whose replay has caught up gets at least one.
fn segments_per_round(log: &LogPosition, unapplied_bytes: u64) -> u64 {
    let room = UNAPPLIED_BYTES_MAX.saturating_sub(unapplied_bytes) / log.segment_bytes;
    room.clamp(u64::from(unapplied_bytes == 0), SEGMENTS_PER_ROUND_MAX)
}

fn delete_files(directory: &Path, is_selected: impl Fn(&str) -> bool) {
    for file in directory.read_dir().into_iter().flatten().flatten() {
        if file.file_name().to_str().is_some_and(&is_selected) {
            let _goes_with_its_directory = fs::remove_file(file.path());
        }
    }
}

fn log_directory(server: &Server, volume: &Path) -> PathBuf {
    volume.join(&server.directory).join("pg_wal")
}

/// Parses the row of `IDENTIFY_SYSTEM`.
fn parse_identity(row: &str) -> Option<LogPosition> {
    let [system, timeline, lsn, ..] = Vec::from_iter(row.split('|'))[..] else { return None };
    let (high, low) = lsn.split_once('/')?;
    let end =
        u64::from(u32::from_str_radix(high, 16).ok()?) << 32 | u64::from(u32::from_str_radix(low, 16).ok()?);
    Some(LogPosition {
        system: system.to_owned(),
        timeline: timeline.parse().ok()?,
        end,
        ..LogPosition::default()
    })
}

/// Returns why a standby cannot follow a server. `has_segment` tells whether that still has the standby's last segment.
fn divergence(standby: &LogPosition, server: &LogPosition, has_segment: bool) -> Option<&'static str> {
    if (&standby.system, standby.timeline) != (&server.system, server.timeline) || server.end < standby.end {
        Some("the database was replaced, upgraded or restored")
    } else if !has_segment && server.end > wal::segment_start(standby, standby.end) {
        Some("PostgreSQL has recycled log that the standby lacks")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standby_gets_no_more_log_than_it_has_room_to_replay() {
        for (segment_mebibytes, unapplied_mebibytes, expected) in
            [(16, 0, 32), (16, 800, 6), (16, 896, 0), (16, 2000, 0), (1024, 0, 1), (1024, 1024, 0)]
        {
            let log = LogPosition { segment_bytes: segment_mebibytes << 20, ..LogPosition::default() };

            assert_eq!(
                segments_per_round(&log, unapplied_mebibytes << 20),
                expected,
                "{unapplied_mebibytes}"
            );
        }
    }

    #[test]
    fn standby_follows_only_the_same_history_without_a_gap() {
        let log = |row| LogPosition { segment_bytes: 16 << 20, ..parse_identity(row).unwrap() };
        for (standby, server, has_segment, follows) in [
            ("7|1|0/3000100|", "7|1|1/0|", true, true),
            ("7|1|0/3000000|", "7|1|0/3000000|", false, true),
            ("7|1|0/3000100|", "7|1|1/0|", false, false),
            ("7|1|0/3000100|", "7|1|0/3000050|", true, false),
            ("7|1|0/3000100|", "7|2|0/3000200|", true, false),
            ("7|1|0/3000100|", "8|1|0/3000200|", true, false),
        ] {
            assert_eq!(
                divergence(&log(standby), &log(server), has_segment).is_none(),
                follows,
                "{standby} {server}"
            );
        }
    }
}
