//! The steps of a replacement, one at a time.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use engine_json::extension::{RunningBinary, StagedBinary};
use format_version::FormatVersion;
use image_reference::Digest;
use tokio::fs::OpenOptions;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt, BufWriter};
use tokio::sync::{Mutex, OwnedMutexGuard, SetOnce};

use crate::self_update::files::{self, BinaryPaths};
use crate::self_update::{Error, elf, probe};

/// Several times the size of a build with debug information.
const FILE_BYTES_MAX: u64 = 2 << 30;
/// Each write is a task for another thread.
const WRITE_BYTES: usize = 1 << 20;

/// The daemon whose binary is replaced.
#[derive(Debug, Clone)]
pub struct Config {
    /// The path from which it was started.
    pub path: PathBuf,
    /// The file that it executes, even if the path has another one by now: `/proc/self/exe`.
    pub running: PathBuf,
    /// Its arguments, without the name of the program.
    pub args: Vec<OsString>,
    pub is_enabled: bool,
}

/// Replaces the binary of the daemon.
#[derive(Clone)]
pub struct Updater(Arc<Inner>);

struct Inner {
    config: Config,
    files: BinaryPaths,
    running_digest: OnceLock<Digest>,
    /// The staged binary, once it has passed all checks. Locked during each step.
    staged: Arc<Mutex<Option<(Digest, StagedBinary)>>>,
    installed: SetOnce<StagedBinary>,
}

/// Removes the staged file when it is dropped, as when a client disconnects.
struct RemoveStaged<'a>(&'a BinaryPaths);

impl Drop for RemoveStaged<'_> {
    fn drop(&mut self) {
        self.0.remove_staged();
    }
}

impl Updater {
    /// Creates the updater, and removes what an interrupted upgrade has staged.
    pub fn new(config: Config) -> Self {
        let files = BinaryPaths::beside(&config.path);
        files.remove_staged();
        let (running_digest, installed) = (OnceLock::new(), SetOnce::new());
        Self(Arc::new(Inner { config, files, running_digest, staged: Arc::default(), installed }))
    }

    /// Returns the path of the binary.
    pub fn path(&self) -> &Path {
        &self.0.files.current
    }

    /// Describes the running binary. The first call reads the whole file.
    pub async fn running(&self) -> Result<RunningBinary, Error> {
        self.run_blocking(|Inner { config, files, running_digest, .. }| {
            let digest = match running_digest.get() {
                Some(digest) => *digest,
                None => files::digest(&config.running).map_err(Error::file("read", &config.running))?,
            };
            Ok(RunningBinary {
                digest: running_digest.get_or_init(|| digest).to_string(),
                path: files.current.display().to_string(),
                previous_path: files.previous.display().to_string(),
                packaged: files.is_packaged(),
                upgrade_disabled: !config.is_enabled,
                caught_up: false,
            })
        })
        .await
    }

    /// Stores a binary in place of any that was staged before, and checks it. Nothing is left of one that is refused.
    pub async fn stage(
        &self,
        digest: Digest,
        content: impl AsyncRead + Unpin,
        active_format: FormatVersion,
    ) -> Result<StagedBinary, Error> {
        let Inner { config, files, .. } = &*self.0;
        let mut staged = self.lock()?;
        *staged = None;
        files.remove_staged();
        let cleanup = RemoveStaged(files);
        let (header, size_bytes) = write(&files.staged, content, FILE_BYTES_MAX)
            .await
            .map_err(Error::file("write", &files.staged))?;
        let received = self.run_blocking(|Inner { files, .. }| {
            files::digest(&files.staged).map_err(Error::file("read", &files.staged))
        });
        let received = received.await?;
        if received != digest {
            return Err(Error::Unsuitable(format!("the node has received {received} instead of {digest}")));
        }
        elf::check(&header, size_bytes, std::env::consts::ARCH)
            .map_err(|error| Error::Unsuitable(error.to_string()))?;
        let binary = probe::probe(&files.staged, &config.args, active_format).await?;
        std::mem::forget(cleanup);
        *staged = Some((digest, binary.clone()));
        Ok(binary)
    }

    /// Removes the staged binary if it has this digest.
    pub fn discard(&self, digest: Digest) -> Result<(), Error> {
        if self.lock()?.take_if(|(staged, _)| *staged == digest).is_some() {
            self.0.files.remove_staged();
        }
        Ok(())
    }

    /// Makes the staged binary the current one. It runs to completion even if it is dropped.
    pub async fn install(&self, digest: Digest) -> Result<(), Error> {
        let mut staged = self.lock()?;
        self.run_blocking(move |Inner { config, files, installed, .. }| {
            let (_, binary) = staged.take_if(|(staged, _)| *staged == digest).ok_or(Error::NotStaged)?;
            files.replace(&config.running).inspect_err(|_| files.remove_staged())?;
            tracing::info!(%digest, previous = %files.previous.display(), "the binary was replaced");
            installed.set(binary).map_err(|_| Error::Busy)
        })
        .await
    }

    /// Waits until a binary is installed, and returns it.
    pub async fn installed(&self) -> &StagedBinary {
        self.0.installed.wait().await
    }

    fn lock(&self) -> Result<OwnedMutexGuard<Option<(Digest, StagedBinary)>>, Error> {
        if !self.0.config.is_enabled {
            return Err(Error::Disabled);
        }
        let staged = self.0.staged.clone().try_lock_owned().ok();
        staged.filter(|_| !self.0.installed.initialized()).ok_or(Error::Busy)
    }

    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let inner = self.0.clone();
        let result = tokio::task::spawn_blocking(move || work(&inner)).await;
        result.map_err(|error| Error::file("access", self.path())(error.into()))?
    }
}

/// Writes a new executable to disk, and returns its header and its size.
async fn write(path: &Path, content: impl AsyncRead + Unpin, bytes_max: u64) -> io::Result<(Vec<u8>, u64)> {
    let file = OpenOptions::new().read(true).write(true).create_new(true).mode(0o700).open(path).await?;
    let mut writer = BufWriter::with_capacity(WRITE_BYTES, file);
    let size_bytes = tokio::io::copy(&mut content.take(bytes_max), &mut writer).await?;
    if size_bytes == bytes_max {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let (mut file, mut header) = (writer.into_inner(), Vec::new());
    file.sync_all().await?;
    file.rewind().await?;
    file.take(elf::HEADER_BYTES as u64).read_to_end(&mut header).await?;
    Ok((header, size_bytes))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use tempfile::TempDir;

    use super::*;

    /// Returns a directory with a binary, which is running as `running`, and its updater.
    fn host() -> (TempDir, Updater) {
        let dir = tempfile::tempdir().unwrap();
        let (path, running) = (dir.path().join("drover"), dir.path().join("running"));
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        fs::hard_link(&path, &running).unwrap();
        (dir, Updater::new(Config { path, running, args: Vec::new(), is_enabled: true }))
    }

    fn names(dir: &TempDir) -> Vec<String> {
        let entries =
            fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        entries.collect::<std::collections::BTreeSet<_>>().into_iter().collect()
    }

    /// Stages a file without the checks, which only a binary of Drover passes.
    fn stage_unchecked(updater: &Updater, content: &str) -> Digest {
        let digest = Digest::of(content.as_bytes());
        fs::write(&updater.0.files.staged, content).unwrap();
        *updater.lock().unwrap() = Some((digest, StagedBinary::default()));
        digest
    }

    #[tokio::test]
    async fn refused_file_is_removed_and_cannot_be_installed() {
        let (dir, updater) = host();

        for (digest, reason) in
            [(Digest::of(b"text"), "not an executable"), (Digest::of(b"other"), "instead of")]
        {
            let error = updater.stage(digest, &b"text"[..], FormatVersion::PREVIOUS).await.unwrap_err();

            assert!(error.to_string().contains(reason), "{error}");
            assert!(matches!(updater.install(digest).await, Err(Error::NotStaged)));
            assert_eq!(names(&dir), ["drover", "running"]);
        }
    }

    #[tokio::test]
    async fn upload_excludes_other_steps_and_leaves_nothing_if_it_is_dropped() {
        let (dir, updater) = host();
        let (_client, endless) = tokio::io::duplex(1);
        let digest = Digest::of(b"");

        let file_exists = async {
            while !updater.0.files.staged.exists() {
                tokio::task::yield_now().await;
            }
            updater.install(digest).await
        };
        let result = tokio::select! {
            biased;
            result = updater.stage(digest, endless, FormatVersion::PREVIOUS) => panic!("{result:?}"),
            result = file_exists => result,
        };

        assert!(matches!(result, Err(Error::Busy)));
        assert_eq!(names(&dir), ["drover", "running"]);
    }

    #[tokio::test]
    async fn installation_keeps_the_running_binary_and_its_mode() {
        for is_replaced_by_hand in [false, true] {
            let (dir, updater) = host();
            let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
            fs::write(dir.path().join("drover.previous"), "older").unwrap();
            if is_replaced_by_hand {
                fs::remove_file(updater.path()).unwrap();
                fs::write(updater.path(), "never started").unwrap();
            }
            let digest = stage_unchecked(&updater, "new");

            assert!(matches!(updater.install(Digest::of(b"other")).await, Err(Error::NotStaged)));
            updater.install(digest).await.unwrap();

            updater.installed().await;
            assert_eq!([read("drover"), read("drover.previous")], ["new", "old"]);
            assert_eq!(fs::metadata(updater.path()).unwrap().permissions().mode() & 0o777, 0o755);
            assert_eq!(updater.running().await.unwrap().digest, Digest::of(b"old").to_string());
            assert!(matches!(
                updater.stage(digest, &b"new"[..], FormatVersion::PREVIOUS).await,
                Err(Error::Busy)
            ));
        }
    }

    #[tokio::test]
    async fn disabled_updater_accepts_nothing() {
        let (_dir, enabled) = host();
        let updater = Updater::new(Config { is_enabled: false, ..enabled.0.config.clone() });
        let digest = Digest::of(b"new");

        assert!(matches!(
            updater.stage(digest, &b"new"[..], FormatVersion::PREVIOUS).await,
            Err(Error::Disabled)
        ));
        assert!(matches!(updater.install(digest).await, Err(Error::Disabled)));
        assert!(updater.running().await.unwrap().upgrade_disabled);
    }

    /// The limit is lowered, because writing 2 GiB takes too long.
    #[tokio::test]
    async fn endless_upload_is_refused_at_the_limit() {
        let dir = tempfile::tempdir().unwrap();

        let below = write(&dir.path().join("below"), tokio::io::repeat(0).take(4095), 4096).await;
        let endless = write(&dir.path().join("endless"), tokio::io::repeat(0), 4096).await;

        assert_eq!(below.unwrap().1, 4095);
        assert_eq!(endless.unwrap_err().kind(), io::ErrorKind::FileTooLarge);
    }
}
