//! Sends the files of a group as they are at one instant. It runs on a blocking thread.
//!
//! Live passes go to the network at once. If files have changed meanwhile, a last pass writes to memory during a freeze.

use std::cell::Cell;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use archive::Root;
use archive::mirror::{Pass, Sender, Writers};
use engine_json::standby::{FilesPosition, LogPosition, RoundRequest, StandbyServer};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};
use volume::standby::{Member, Record, RoundWriter, exclusion, wal};
use volume::{LowIoPriority, Reading};

use super::log_receiver::LogReceiver;
use super::{LastPause, Primary, archive_error, lock};
use crate::engine::json_time;
use crate::exec::new_id;
use crate::postgres::Server;
use crate::staging::{FreezeFailure, SETTLE_TIME};
use crate::{Engine, Error};

const PAUSE_MAX: Duration = Duration::from_millis(500);
/// Writers are paused for at most 0.2 % of the time.
const INTERVAL_PER_PAUSE: u32 = 500;
/// The limit of the changes that a freeze collects in memory.
const FROZEN_BYTES_MAX: usize = 256 << 20;
/// The time in which the log must reach the end of a base backup.
const LOG_TIMEOUT: Duration = Duration::from_secs(300);
/// The time for which a base backup waits for the first log, of which an idle server may have none.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A base backup is silent during its checkpoint, and while it waits for an archiver, which may be broken.
const SILENCE_MAX: Duration = Duration::from_secs(300);
const LOG_POLL: Duration = Duration::from_millis(100);
/// The log comes from the receiver, which has started before.
const BASE_BACKUP: &[&str] =
    &["--pgdata=-", "--format=tar", "--wal-method=none", "--checkpoint=fast", "--no-manifest"];

/// A volume in a round.
struct Source {
    index: usize,
    name: String,
    reading: Arc<Reading>,
    sender: Sender,
    /// Whether the last two passes have found the same files.
    is_unchanged: bool,
}

pub(super) fn send(
    engine: &Engine,
    primary: &Primary,
    request: &RoundRequest,
    readings: Vec<Reading>,
    out: &mut RoundWriter<'_>,
) -> Result<(), Error> {
    let base = request.status.as_ref().map(|status| &status.files);
    let (senders, server) = match base {
        Some(files) => begin_update(engine, primary, request, &readings, files, out)?,
        None => begin_seed(engine, primary, request, &readings, out)?,
    };
    let names = Vec::from_iter(request.volumes.iter().map(|volume| volume.name.clone()));
    let mut sources = Vec::new();
    for (index, ((name, reading), sender)) in names.iter().zip(readings).zip(senders).enumerate() {
        if let Some(manifest) = engine.volumes().save_manifest(name)? {
            out.bytes(&Record::Manifest { volume: index }, &std::fs::read(manifest)?)
                .map_err(archive_error)?;
        }
        sources.push(Source {
            index,
            name: name.clone(),
            reading: Arc::new(reading),
            sender,
            is_unchanged: false,
        });
    }
    let settle_time = Handle::current().block_on(engine.settle_time(&names));
    let (mut instant, mut pause) = (SystemTime::now(), Duration::ZERO);
    // The second pass sends what was written during the first, which may take hours.
    for _ in 0..2 {
        if sources.iter().any(|source| !source.is_unchanged) {
            instant = SystemTime::now();
            sources.iter_mut().try_for_each(|source| source.send_live(settle_time, out))?;
        }
    }
    if sources.iter().any(|source| !source.is_unchanged) {
        let has_log = |source: &Source| server.as_ref().is_some_and(|server| server.volume == source.name);
        let frozen = sources.iter_mut().filter(|source| !(source.is_unchanged && has_log(source)));
        (instant, pause) = send_frozen(engine, primary, frozen.collect(), out)?;
    }
    // While the server is stopped, its files may be those of an upgrade or a restore, which do not match the log.
    if server.is_some() && !primary.log.blocking_lock().as_ref().is_some_and(LogReceiver::is_running) {
        return Err(Error::conflict("PostgreSQL has stopped during the copy"));
    }
    let token = new_id();
    let mut known = lock(&primary.senders);
    known.retain(|other, _| base.is_some_and(|files| files.token == *other));
    known.insert(token.clone(), sources.into_iter().map(|source| source.sender).collect());
    drop(known);
    let pause_ms = pause.as_millis() as u64;
    let files = FilesPosition { token, instant: json_time(instant), pause_ms, received_bytes: 0, server };
    let images =
        engine.volume_writers(&names).iter().map(|writer| writer.record().image_id.clone()).collect();
    out.bytes(&Record::Commit { files, images }, &[]).map_err(archive_error)
}

fn begin_update(
    engine: &Engine,
    primary: &Primary,
    request: &RoundRequest,
    readings: &[Reading],
    files: &FilesPosition,
    out: &mut RoundWriter<'_>,
) -> Result<(Vec<Sender>, Option<StandbyServer>), Error> {
    let senders = lock(&primary.senders).get(&files.token).filter(|it| it.len() == readings.len()).cloned();
    let senders = senders.ok_or_else(|| Error::conflict("the round is not prepared"))?;
    out.bytes(&Record::Update { token: files.token.clone() }, &[]).map_err(archive_error)?;
    // After an update of the service, the standby replays with the new image.
    let updated = |former: &StandbyServer| {
        let index = request.volumes.iter().position(|volume| volume.name == former.volume)?;
        let server =
            Handle::current().block_on(engine.find_postgres(&former.volume, readings[index].path()))?;
        Some(describe(&server, &former.volume)).filter(|server| server.directory == former.directory)
    };
    Ok((senders, files.server.as_ref().map(|former| updated(former).unwrap_or_else(|| former.clone()))))
}

fn begin_seed(
    engine: &Engine,
    primary: &Primary,
    request: &RoundRequest,
    readings: &[Reading],
    out: &mut RoundWriter<'_>,
) -> Result<(Vec<Sender>, Option<StandbyServer>), Error> {
    let mut members = Vec::new();
    for volume in &request.volumes {
        let labels = engine.volumes().get(&volume.name)?.labels;
        members.push(Member { name: volume.name.clone(), id: volume.id.clone(), labels });
    }
    let found = Handle::current().block_on(engine.find_streamable_server(request, readings));
    let server = found.as_ref().map(|(_, server, log)| describe(server, &log.volume));
    out.bytes(&Record::Seed { members, server: server.clone() }, &[]).map_err(archive_error)?;
    let mut senders = Vec::from_iter(readings.iter().map(|_| Sender::default()));
    if let Some((index, running, log)) = found {
        senders[index] = Sender::excluding(server.as_ref().map(exclusion));
        *primary.log.blocking_lock() = None;
        let receiver = send_database(engine, &running, &readings[index], log, out)?;
        *primary.log.blocking_lock() = Some(receiver);
    }
    Ok((senders, server))
}

/// Sends a base backup, and the log that makes it consistent.
fn send_database(
    engine: &Engine,
    server: &Server,
    reading: &Reading,
    mut log: LogPosition,
    out: &mut RoundWriter<'_>,
) -> Result<LogReceiver, Error> {
    let runtime = Handle::current();
    let receiver = runtime.block_on(LogReceiver::start(engine, server, reading, &log, log.end))?;
    log.end = wal::segment_start(&log, log.end);
    // The checkpoint of the base backup would recycle the segment that the receiver has yet to request.
    let started_at = Instant::now();
    while receiver.is_running() && !receiver.has_log_after(&log) && started_at.elapsed() < CONNECT_TIMEOUT {
        std::thread::sleep(LOG_POLL);
    }
    let mut backup =
        runtime.block_on(engine.start_postgres_client(server, "pg_basebackup", BASE_BACKUP, None))?;
    let copy = |out: &mut dyn io::Write| loop {
        let read = runtime.block_on(async { timeout(SILENCE_MAX, backup.read()).await });
        match read.unwrap_or_else(|_elapsed| Err(Error::conflict("pg_basebackup has stalled"))) {
            Ok(Some(chunk)) => out.write_all(&chunk).map_err(archive::Error::Write)?,
            ended => return Ok(ended),
        }
    };
    let ended = out.section(&Record::BaseBackup, copy).map_err(archive_error)?;
    ended.inspect_err(|error| engine.give_up_server(server, error))?;
    // The server ends a base backup by completing a segment.
    let server_end = runtime.block_on(engine.end_of_log(server, &log.volume, reading.path()))?.end;
    let deadline = Instant::now() + LOG_TIMEOUT;
    loop {
        receiver.send(&mut log, 0, out)?;
        if log.end >= wal::segment_start(&log, server_end) {
            return Ok(receiver);
        }
        if !receiver.is_running() || Instant::now() > deadline {
            let error = Error::conflict("pg_receivewal has not received the log of the base backup");
            engine.give_up_server(server, &error);
            return Err(error);
        }
        std::thread::sleep(LOG_POLL);
    }
}

/// Sends the last changes of these volumes. Returns their instant, and the length of the pause.
fn send_frozen(
    engine: &Engine,
    primary: &Primary,
    mut sources: Vec<&mut Source>,
    out: &mut RoundWriter<'_>,
) -> Result<(SystemTime, Duration), Error> {
    let names = Vec::from_iter(sources.iter().map(|source| source.name.clone()));
    let inputs =
        Vec::from_iter(sources.iter_mut().map(|it| (it.reading.clone(), std::mem::take(&mut it.sender))));
    let copy = move |deadline| {
        inputs.into_iter().map(|(reading, sender)| collect_changes(&reading, sender, deadline)).collect()
    };
    let frozen: Result<(Vec<_>, _, _), _> =
        Handle::current().block_on(engine.while_frozen(&names, PAUSE_MAX, copy));
    let frozen = frozen.map_err(|failure| {
        format!("no consistent copy of volume {} in a pause of {PAUSE_MAX:?}: {failure}", names.join(", "))
    });
    let paused = frozen.as_ref().map_or(PAUSE_MAX, |(_, _, pause)| *pause);
    let (until, failure) = (Instant::now() + paused * INTERVAL_PER_PAUSE, frozen.as_ref().err().cloned());
    *lock(&primary.last_pause) = Some(LastPause { until, failure });
    let (results, instant, pause) = frozen.map_err(Error::conflict)?;
    for (source, (sender, changes)) in sources.into_iter().zip(results) {
        source.sender = sender;
        out.bytes(&Record::Changes { volume: source.index }, &changes).map_err(archive_error)?;
    }
    Ok((instant, pause))
}

fn collect_changes(
    reading: &Reading,
    sender: Sender,
    deadline: Instant,
) -> Result<(Sender, Vec<u8>), FreezeFailure> {
    let (generation, is_late) = (reading.generation()?, Cell::new(false));
    let progress = |_bytes| {
        is_late.set(deadline <= Instant::now());
        if is_late.get() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
    };
    let pass = Pass { writers: Writers::Suspended, settle_time: SETTLE_TIME, progress: &progress };
    let mut changes = BoundedBuffer(Vec::new());
    match Root::open_volume(reading.path()).and_then(|root| sender.send(&root, pass, &mut changes)) {
        Ok(sender) if reading.generation()? == generation => Ok((sender, changes.0)),
        Ok(_) => Err(FreezeFailure::Disturbed),
        Err(_) if is_late.get() => Err(FreezeFailure::Expired),
        Err(error) => Err(FreezeFailure::Copy(archive_error(error))),
    }
}

impl Source {
    fn send_live(&mut self, settle_time: Duration, out: &mut RoundWriter<'_>) -> Result<(), Error> {
        let _priority = LowIoPriority::enter();
        let (before, sender) = (self.sender.summary().fingerprint, std::mem::take(&mut self.sender));
        let root = Root::open_volume(self.reading.path()).map_err(archive_error)?;
        let pass = Pass { writers: Writers::Running, settle_time, progress: &|_| Ok(()) };
        let sent = out.section(&Record::Changes { volume: self.index }, |out| sender.send(&root, pass, out));
        self.sender = sent.map_err(archive_error)?;
        self.is_unchanged = before.is_some() && self.sender.summary().fingerprint == before;
        Ok(())
    }
}

struct BoundedBuffer(Vec<u8>);

impl io::Write for BoundedBuffer {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if self.0.len() + data.len() > FROZEN_BYTES_MAX {
            return Err(io::Error::other("too much has changed since the last pass"));
        }
        self.0.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn describe(server: &Server, volume: &str) -> StandbyServer {
    StandbyServer {
        volume: volume.to_owned(),
        directory: server.directory.display().to_string(),
        uid: server.owner.0,
        gid: server.owner.1,
        image: server.image_id.clone(),
        program: server.programs.join("postgres").display().to_string(),
    }
}
