//! The access log: a line of JSON per request. A thread of its own writes it, so that no request waits for the disk.

use std::fs::File;
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use router::{Fields, Request};
use serde::Serialize;

const FILE_BYTES_MAX: u64 = 20_000_000;
const OLD_FILES_MAX: usize = 4;
/// The number of lines that may wait for the disk; further ones are dropped.
const QUEUE_LENGTH: usize = 8192;
const TEXT_BYTES_MAX: usize = 512;
/// The pause after each write, in which the lines of the next one accumulate.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The status of requests whose client left before there was a response, as in nginx.
pub const CLIENT_CLOSED_REQUEST: u16 = 499;

/// The access log of a node. Its thread and its file exist from the first entry on.
#[derive(Debug)]
pub struct AccessLog {
    path: PathBuf,
    queue: OnceLock<SyncSender<Vec<u8>>>,
    dropped: Arc<AtomicU64>,
}

/// The entry of a request. It is written when it is dropped.
#[derive(Debug, Serialize)]
pub struct AccessLogEntry {
    time: String,
    service: String,
    client: IpAddr,
    method: String,
    scheme: &'static str,
    host: String,
    path: String,
    pub status: u16,
    duration_ms: f64,
    /// The task that answered; empty if none did.
    pub task: String,
    user_agent: String,
    #[serde(skip)]
    started_at: Instant,
    #[serde(skip)]
    log: Arc<AccessLog>,
}

impl AccessLog {
    pub fn new(path: PathBuf) -> AccessLog {
        AccessLog { path, queue: OnceLock::new(), dropped: Arc::default() }
    }

    /// Begins the entry of a request. It lacks the query, which often has credentials.
    pub fn begin<F: Fields>(
        self: &Arc<Self>,
        service: &str,
        request: &Request<'_, F>,
    ) -> Box<AccessLogEntry> {
        let text =
            |bytes: &[u8]| String::from_utf8_lossy(&bytes[..bytes.len().min(TEXT_BYTES_MAX)]).into_owned();
        Box::new(AccessLogEntry {
            time: jiff::Timestamp::now().to_string(),
            service: service.to_owned(),
            client: request.client.to_canonical(),
            method: text(request.method),
            scheme: request.scheme.as_str(),
            host: text(request.authority),
            path: text(request.target.split(|byte| *byte == b'?').next().unwrap_or_default()),
            status: CLIENT_CLOSED_REQUEST,
            duration_ms: 0.0,
            task: String::new(),
            user_agent: text(request.fields.first("user-agent").unwrap_or_default()),
            started_at: Instant::now(),
            log: self.clone(),
        })
    }

    fn send(&self, line: Vec<u8>) {
        if self.queue.get_or_init(|| self.start_writer()).try_send(line).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Starts the thread, which ends when the log is dropped.
    fn start_writer(&self) -> SyncSender<Vec<u8>> {
        let (queue, lines) = sync_channel(QUEUE_LENGTH);
        let (path, dropped) = (self.path.clone(), self.dropped.clone());
        let thread = std::thread::Builder::new().name("access-log".into());
        if let Err(error) = thread.spawn(move || write_lines(&lines, &path, &dropped)) {
            tracing::error!(%error, "cannot start the thread of the access log");
        }
        queue
    }
}

impl Drop for AccessLogEntry {
    fn drop(&mut self) {
        self.duration_ms = self.started_at.elapsed().as_micros() as f64 / 1000.0;
        if let Ok(mut line) = serde_json::to_vec(self) {
            line.push(b'\n');
            self.log.send(line);
        }
    }
}

fn write_lines(lines: &Receiver<Vec<u8>>, path: &Path, dropped: &AtomicU64) {
    let mut next_warning = Instant::now();
    while let Ok(first) = lines.recv() {
        let batch: Vec<Vec<u8>> = [first].into_iter().chain(lines.try_iter()).take(QUEUE_LENGTH).collect();
        let error = append(path, &batch.concat(), FILE_BYTES_MAX).err();
        if error.is_some() {
            dropped.fetch_add(batch.len() as u64, Ordering::Relaxed);
        }
        if dropped.load(Ordering::Relaxed) > 0 && Instant::now() >= next_warning {
            let (count, error) = (dropped.swap(0, Ordering::Relaxed), error.map(tracing::field::display));
            tracing::warn!(
                count,
                error,
                "entries of the access log were dropped: the disk is full or too slow"
            );
            next_warning = Instant::now() + WARNING_INTERVAL;
        }
        std::thread::sleep(WRITE_INTERVAL);
    }
}

/// Appends whole lines. The file is opened each time, since a process that drains after an upgrade also rotates it.
fn append(path: &Path, lines: &[u8], file_bytes_max: u64) -> io::Result<()> {
    if path.metadata().is_ok_and(|file| file.len() + lines.len() as u64 > file_bytes_max) {
        rotate(path)?;
    }
    let mut file = File::options().append(true).create(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    // A partial line would corrupt the next one.
    file.write_all(lines).inspect_err(|_| drop(file.set_len(length)))
}

fn rotate(path: &Path) -> io::Result<()> {
    let old = |number: usize| path.with_added_extension(number.to_string());
    for number in (1..OLD_FILES_MAX).rev().filter(|number| old(*number).exists()) {
        std::fs::rename(old(number), old(number + 1))?;
    }
    std::fs::rename(path, old(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_file_is_dropped() {
        let dir = tempfile::tempdir().unwrap();

        for line in 'a'..='z' {
            append(&dir.path().join("access.log"), format!("{line}\n").as_bytes(), 4).unwrap();
        }

        let read = |name| std::fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!(["access.log.4", "access.log"].map(read), ["q\nr\n", "y\nz\n"]);
        assert_eq!(dir.path().read_dir().unwrap().count(), 5);
    }

    #[test]
    fn requests_do_not_wait_for_a_disk_that_hangs() {
        let dir = tempfile::tempdir().unwrap();
        let log = AccessLog::new(dir.path().join("access.log"));
        // Opening a FIFO without a reader blocks.
        assert!(std::process::Command::new("mkfifo").arg(&log.path).status().unwrap().success());

        (0..3 * QUEUE_LENGTH).for_each(|_| log.send(b"{}\n".to_vec()));

        assert!(log.dropped.load(Ordering::Relaxed) >= QUEUE_LENGTH as u64);
    }
}
