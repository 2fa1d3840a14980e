//! Replays the log of a standby with a PostgreSQL server of the primary's image, without a network.
//!
//! A takeover would work without it, but the log would grow without bounds, and so would the time of the recovery.

use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::time::Duration;

use container::{InlineFile, Mount, MountKind, Propagation, Spec, Submounts};
use engine_json::standby::{LogPosition, StandbyServer, StandbyStatus};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use volume::standby::wal;

use crate::engine::run_blocking;
use crate::helper_container::HelperContainer;
use crate::postgres::OUTPUT;
use crate::{Engine, Error};

/// A clean shutdown shortens the recovery after a takeover.
pub(super) const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);
const RESTART_DELAY: Duration = Duration::from_secs(10);
/// The time after which a restarted server no longer counts as failing.
const STABLE_TIME: Duration = Duration::from_secs(30);
const ACCESS_FILE: &str = "/drover-hba.conf";
/// The primary's configuration may be outside of the volume, and is not read. These also override `postgresql.auto.conf`.
const SETTINGS: &[&str] = &[
    "config_file=/dev/null",
    "hba_file=/drover-hba.conf",
    "ident_file=/dev/null",
    "listen_addresses=",
    "unix_socket_directories=/dev/shm",
    "ssl=off",
    "logging_collector=off",
    "log_destination=stderr",
    "shared_preload_libraries=",
    "archive_mode=off",
    "primary_conninfo=",
    "restore_command=",
    "archive_cleanup_command=",
    "recovery_min_apply_delay=0",
    // Without queries, the server does not need the limits of the primary.
    "hot_standby=off",
    "max_connections=20",
    "max_prepared_transactions=500",
    "shared_buffers=64MB",
    "huge_pages=off",
    "checkpoint_timeout=30s",
    "wal_retrieve_retry_interval=2s",
    // It would rename old segments to the names of those that rounds are about to write.
    "wal_recycle=off",
    // Without queries, only the title of its startup process tells how far it has come.
    "update_process_title=on",
    "cluster_name=",
];

/// The supervisor of a replaying server. Dropping it ends the server.
pub(super) struct Replay {
    server: StandbyServer,
    supervisor: JoinHandle<()>,
    error: watch::Receiver<String>,
}

impl Drop for Replay {
    fn drop(&mut self) {
        self.supervisor.abort();
    }
}

impl Engine {
    /// Starts the replay of a standby unless it runs with the right image.
    pub(super) async fn keep_replaying(&self, status: &StandbyStatus) {
        let Some(server) = &status.files.server else { return };
        let mut replays = self.inner.standbys.replays.lock().await;
        if replays.get(&status.id).is_some_and(|replay| replay.server == *server) {
            return;
        }
        self.end_replay(&status.id, replays.remove(&status.id), Duration::ZERO).await;
        let (errors, error) = watch::channel(String::new());
        let supervisor = tokio::spawn(supervise(self.clone(), status.id.clone(), server.clone(), errors));
        replays.insert(status.id.clone(), Replay { server: server.clone(), supervisor, error });
    }

    /// Adds to the status of a standby how far its replay has come, and why that fails.
    pub(super) async fn add_replay_status(&self, status: &mut StandbyStatus) {
        let Some(log) = &status.log else { return };
        let (engine, id) = (self.clone(), status.id.clone());
        let titles = run_blocking(move || engine.helper_process_titles(&id)).await;
        if let Some(position) = titles.iter().find_map(|title| replay_position(log, title)) {
            status.unapplied_bytes = wal::segment_start(log, log.end).saturating_sub(position);
        }
        if let Some(replay) = self.inner.standbys.replays.lock().await.get(&status.id) {
            status.replay_error = replay.error.borrow().clone();
        }
    }

    /// Returns once no server runs on the files of a standby.
    pub(super) async fn stop_replaying(&self, id: &str, grace: Duration) {
        let replay = self.inner.standbys.replays.lock().await.remove(id);
        self.end_replay(id, replay, grace).await;
    }

    async fn end_replay(&self, id: &str, replay: Option<Replay>, grace: Duration) {
        self.stop_helpers(id, grace).await;
        if let Some(mut replay) = replay {
            replay.supervisor.abort();
            let _is_cancelled = (&mut replay.supervisor).await;
        }
        // The supervisor may have started another one meanwhile.
        self.stop_helpers(id, Duration::ZERO).await;
    }

    async fn start_replay(&self, id: &str, server: &StandbyServer) -> Result<HelperContainer, Error> {
        let (image, standby, prepared) =
            (self.find_image(&server.image)?, self.volumes().standby(id)?, server.clone());
        let source = run_blocking(move || standby.prepare_replay(&prepared)).await?;
        let namespace = run_blocking(container::empty_network_namespace).await?;
        let kind = MountKind::Bind {
            source,
            subpath: (!server.directory.is_empty()).then(|| PathBuf::from(&server.directory)),
            propagation: Propagation::default(),
            submounts: Submounts::default(),
            restrictions: Vec::new(),
        };
        let settings = SETTINGS.iter().flat_map(|setting| ["-c", *setting]);
        let contents = "local all all reject\n".to_owned();
        let spec = Spec {
            args: [server.program.as_str(), "-D", OUTPUT]
                .into_iter()
                .chain(settings)
                .map(String::from)
                .collect(),
            env: image.config.env,
            user: format!("{}:{}", server.uid, server.gid),
            layers: image.layers,
            read_only: true,
            mounts: vec![Mount { target: OUTPUT.into(), kind, read_only: false }],
            files: vec![InlineFile { target: ACCESS_FILE.into(), contents, mode: 0o644, read_only: true }],
            network_namespace: Some(
                format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd()).into(),
            ),
            stop_signal: "SIGINT".parse().ok(),
            ..Spec::default()
        };
        self.start_helper(id, spec, "").await
    }
}

/// Returns the start of the segment in the title of a startup process.
fn replay_position(log: &LogPosition, title: &str) -> Option<u64> {
    let mut words = title.strip_prefix("postgres: startup ")?.split([' ', '\0']);
    words.find_map(|word| wal::parse_segment_name(log, word))
}

async fn supervise(engine: Engine, id: String, server: StandbyServer, errors: watch::Sender<String>) {
    loop {
        let run = async {
            let mut helper = engine.start_replay(&id, &server).await?;
            if let Ok(ended) = timeout(STABLE_TIME, helper.wait()).await {
                return ended;
            }
            errors.send_replace(String::new());
            helper.wait().await
        };
        if let Err(error) = run.await {
            errors.send_replace(format!("PostgreSQL does not replay the log: {error}"));
        }
        sleep(RESTART_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_startup_process_names_the_position() {
        let log = LogPosition { segment_bytes: 16 << 20, ..LogPosition::default() };
        for (title, expected) in [
            ("postgres: startup recovering 000000010000000000000003\0\0", Some(0x300_0000)),
            ("postgres: startup waiting for 000000010000000100000000 \0", Some(1 << 32)),
            ("postgres: startup \0", None),
            ("postgres: archiver last was 000000010000000000000003", None),
        ] {
            assert_eq!(replay_position(&log, title), expected, "{title}");
        }
    }
}
