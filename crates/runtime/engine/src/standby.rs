//! Both ends of the rounds that keep a standby up to date. The leader passes them from node to node.
//!
//! The standby's node stores how far it has come. All that the primary's node knows is in memory, and is rebuilt from that.

mod files_round;
mod log_receiver;
mod replay;

use std::collections::BTreeMap;
use std::io::{BufReader, Read};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use archive::mirror::Sender;
use engine_json::standby::{RoundKind, RoundPreparation, RoundReadiness, RoundRequest, StandbyStatus};
use tokio::time::Instant;
use volume::Reading;
use volume::standby::{Record, RoundReader, RoundWriter, exclusion, wal};

use self::log_receiver::LogReceiver;
use crate::engine::run_blocking;
use crate::files::ArchiveChunks;
use crate::volume_transfer::stream_output;
use crate::{ContainerId, Engine, Error};

/// The time for which the first round waits for a new PostgreSQL server.
const START_TIME_MAX: Duration = Duration::from_secs(120);

/// The state of this node in the rounds of all standbys.
#[derive(Default)]
pub(crate) struct Standbys {
    primaries: Mutex<BTreeMap<String, Arc<Primary>>>,
    /// The servers, by container and process, whose login or base backup has failed, and when. They are copied as files.
    unusable_servers: Mutex<BTreeMap<(ContainerId, i32), Instant>>,
    replays: tokio::sync::Mutex<BTreeMap<String, replay::Replay>>,
}

/// What the primary's node knows about one standby.
#[derive(Default)]
struct Primary {
    /// What the standby has of each volume, by token: before the last round, and after it if that has arrived.
    senders: Mutex<BTreeMap<String, Vec<Sender>>>,
    log: tokio::sync::Mutex<Option<LogReceiver>>,
    last_pause: Mutex<Option<LastPause>>,
}

/// A pause of the writers. This node limits their frequency, since only it knows of those in rounds that have failed.
#[derive(Clone)]
struct LastPause {
    /// The earliest time of the next round of files.
    until: Instant,
    failure: Option<String>,
}

impl Engine {
    /// Returns the standbys on this node.
    pub async fn standbys(&self) -> Vec<StandbyStatus> {
        let volumes = self.volumes().clone();
        let mut statuses = run_blocking(move || volumes.standbys()).await;
        for status in &mut statuses {
            self.add_replay_status(status).await;
        }
        statuses
    }

    /// Returns the ids of the images that these standbys need.
    pub async fn standby_images(&self) -> Vec<String> {
        let volumes = self.volumes().clone();
        run_blocking(move || volumes.standby_images()).await
    }

    /// Returns what a standby has, for [`Engine::load_index`].
    pub async fn standby_index(&self, id: &str) -> Result<ArchiveChunks, Error> {
        let standby = self.volumes().standby(id)?;
        let checked = standby.clone();
        run_blocking(move || checked.status()).await?;
        Ok(stream_output(move |out| Ok(standby.write_index(out)?)))
    }

    /// Applies the result of [`Engine::send_round`].
    pub async fn receive_round(
        &self,
        id: &str,
        round: impl Read + Send + 'static,
    ) -> Result<StandbyStatus, Error> {
        let standby = self.volumes().standby(id)?;
        let receive = move || standby.receive(&mut BufReader::new(round)).and_then(|()| standby.status());
        let mut status = run_blocking(receive).await?;
        self.keep_replaying(&status).await;
        self.add_replay_status(&mut status).await;
        Ok(status)
    }

    /// Turns a standby into inactive copies of its volumes. It can be repeated.
    pub async fn promote_standby(&self, id: &str) -> Result<StandbyStatus, Error> {
        let (standby, id) = (self.volumes().standby(id)?, id.to_owned());
        self.run_to_completion(move |engine| async move {
            let following = standby.clone();
            run_blocking(move || following.stop_following()).await?;
            engine.stop_replaying(&id, replay::SHUTDOWN_GRACE).await;
            Ok(run_blocking(move || standby.promote().and_then(|()| standby.status())).await?)
        })
        .await
    }

    /// Deletes what this node has of a standby, at either end.
    pub async fn remove_standby(&self, id: &str) -> Result<(), Error> {
        let standby = self.volumes().standby(id)?;
        let primary = lock(&self.inner.standbys.primaries).remove(id);
        self.stop_replaying(id, Duration::ZERO).await;
        run_blocking(move || {
            drop(primary);
            Ok(standby.remove()?)
        })
        .await
    }

    /// Returns whether this node can send a round of its volumes.
    pub async fn prepare_round(&self, id: &str, request: &RoundRequest) -> Result<RoundPreparation, Error> {
        let (primary, readings) = (self.primary(id), self.read_sources(request).await?);
        if request.kind == RoundKind::Files {
            return self.prepare_files_round(&primary, request, &readings).await;
        }
        let log = request.status.as_ref().and_then(|status| status.log.as_ref());
        let log = log.ok_or_else(|| Error::invalid("the standby follows no log"))?;
        let index = request.volumes.iter().position(|volume| volume.name == log.volume);
        let index = index.ok_or_else(|| Error::invalid("the standby lacks the volume of its log"))?;
        self.prepare_log_round(&primary, &readings[index], log).await
    }

    async fn prepare_files_round(
        &self,
        primary: &Primary,
        request: &RoundRequest,
        readings: &[Reading],
    ) -> Result<RoundPreparation, Error> {
        let is_stopped = match &request.status {
            None => self.awaits_postgres(request, readings).await,
            Some(status) if status.log.is_some() => {
                !primary.log.lock().await.as_ref().is_some_and(LogReceiver::is_running)
            }
            Some(_) if self.find_streamable_server(request, readings).await.is_some() => {
                return Ok(diverged("PostgreSQL now offers its log, which needs no pauses"));
            }
            Some(_) => false,
        };
        let recent_pause = lock(&primary.last_pause).clone().filter(|pause| Instant::now() < pause.until);
        if let Some(failure) = recent_pause.as_ref().and_then(|pause| pause.failure.as_ref()) {
            return Err(Error::conflict(failure));
        }
        let is_unknown = |status: &StandbyStatus| !lock(&primary.senders).contains_key(&status.files.token);
        Ok(preparation(if is_stopped || recent_pause.is_some() {
            RoundReadiness::Later
        } else if request.status.as_ref().is_some_and(is_unknown) {
            RoundReadiness::NeedsIndex
        } else {
            RoundReadiness::Ready
        }))
    }

    /// Returns `true` while a new container of PostgreSQL initializes or starts. A first round would now copy its files,
    /// and the standby would not follow its log.
    async fn awaits_postgres(&self, request: &RoundRequest, readings: &[Reading]) -> bool {
        for (volume, reading) in request.volumes.iter().zip(readings) {
            let is_starting = self.inner.table.entries_using_volume(&volume.name).iter().any(|entry| {
                let record = entry.record();
                let is_postgres = record.image.contains("postgres")
                    || record.config.env.iter().any(|it| it.starts_with("PGDATA="));
                is_postgres
                    && SystemTime::from(record.created).elapsed().is_ok_and(|age| age < START_TIME_MAX)
            });
            if is_starting && self.find_postgres(&volume.name, reading.path()).await.is_none() {
                return true;
            }
        }
        false
    }

    /// Takes the result of [`Engine::standby_index`].
    pub async fn load_index(&self, id: &str, index: impl Read + Send + 'static) -> Result<(), Error> {
        let primary = self.primary(id);
        run_blocking(move || {
            let (mut input, mut senders) = (BufReader::new(index), BTreeMap::<_, Vec<_>>::new());
            let mut index = RoundReader::new(&mut input);
            while let Some(Record::Index { token, server }) = index.next_record()? {
                let sender = Sender::excluding(server.as_ref().map(exclusion)).read_index(&mut index);
                senders.entry(token).or_default().push(sender.map_err(archive_error)?);
            }
            *lock(&primary.senders) = senders;
            Ok(())
        })
        .await
    }

    /// Returns a round that [`Engine::prepare_round`] has found ready.
    pub async fn send_round(&self, id: &str, request: RoundRequest) -> Result<ArchiveChunks, Error> {
        let (engine, primary, readings) =
            (self.clone(), self.primary(id), self.read_sources(&request).await?);
        Ok(stream_output(move |out| {
            let out = &mut RoundWriter::new(out);
            match request.status.as_ref().and_then(|status| status.log.clone()) {
                Some(mut log) if request.kind == RoundKind::Log => {
                    let receiver = primary.log.blocking_lock();
                    let receiver =
                        receiver.as_ref().ok_or_else(|| Error::conflict("the round is not prepared"))?;
                    receiver.delete_before(&log);
                    receiver.send(&mut log, request.status.as_ref().map_or(0, |it| it.unapplied_bytes), out)
                }
                Some(_) | None => files_round::send(&engine, &primary, &request, readings, out),
            }
        }))
    }

    fn primary(&self, id: &str) -> Arc<Primary> {
        lock(&self.inner.standbys.primaries).entry(id.to_owned()).or_default().clone()
    }

    async fn read_sources(&self, request: &RoundRequest) -> Result<Vec<Reading>, Error> {
        if request.status.as_ref().and_then(|it| it.log.as_ref()).is_some_and(|log| !wal::has_valid_size(log))
        {
            return Err(Error::invalid("the size of the segments is invalid"));
        }
        let mut readings = Vec::new();
        for volume in &request.volumes {
            let id = volume
                .source_id
                .parse()
                .map_err(|_invalid| Error::invalid("the id of a volume is invalid"))?;
            volume::check_name(&volume.name)?;
            readings.push(self.read_volume(volume.name.clone(), Some(id)).await?);
        }
        Ok(readings)
    }
}

fn preparation(readiness: RoundReadiness) -> RoundPreparation {
    RoundPreparation { readiness, reason: String::new() }
}

fn diverged(reason: &str) -> RoundPreparation {
    RoundPreparation { readiness: RoundReadiness::Diverged, reason: reason.to_owned() }
}

fn archive_error(error: archive::Error) -> Error {
    Error::internal(&error)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
