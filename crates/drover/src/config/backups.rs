//! Settings for scheduled backups.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use backup_schedule::BackupConfig;

use super::ConfigFile;

const INTERVAL_DEFAULT: Duration = Duration::from_secs(24 * 3600);
/// The names of backups have the time in seconds.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const KEEP_DEFAULT: NonZeroUsize = NonZeroUsize::new(7).expect("7 is not 0");

/// Flags for scheduled backups.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct BackupArgs {
    /// Writes backups of the cluster state to this directory while this host is a manager.
    #[arg(long, value_name = "DIR")]
    backup_dir: Option<PathBuf>,
    /// The file with the passphrase of scheduled backups; it is read for each one.
    #[arg(long, value_name = "FILE")]
    backup_passphrase_file: Option<PathBuf>,
    /// The time between two backups, such as 30m or 6h [default: 24h].
    #[arg(long, value_name = "DURATION")]
    backup_interval: Option<String>,
    /// The number of backups to keep [default: 7].
    #[arg(long, value_name = "COUNT")]
    backup_keep: Option<usize>,
}

/// Returns `None` if no backups are scheduled. The paths need not exist: containers must not depend on a backup disk.
pub fn read(args: BackupArgs, file: &mut ConfigFile) -> anyhow::Result<Option<BackupConfig>> {
    let dir = file.parse("backup-dir", args.backup_dir, absolute)?;
    let passphrase_file = file.parse("backup-passphrase-file", args.backup_passphrase_file, absolute)?;
    let interval = file.parse("backup-interval", args.backup_interval, |text| interval(&text))?;
    let keep = file.parse("backup-keep", args.backup_keep, |count| {
        NonZeroUsize::new(count).context("0 cannot be used: at least one backup is kept")
    })?;
    match (dir, passphrase_file) {
        (Some(dir), Some(passphrase_file)) => Ok(Some(BackupConfig {
            dir,
            passphrase_file,
            interval: interval.unwrap_or(INTERVAL_DEFAULT),
            keep: keep.unwrap_or(KEEP_DEFAULT),
        })),
        (None, None) if interval.is_none() && keep.is_none() => Ok(None),
        (Some(_), None) => {
            bail!("\"backup-dir\" needs \"backup-passphrase-file\": backups are encrypted")
        }
        (None, _) => bail!("scheduled backups need \"backup-dir\", the directory for them"),
    }
}

fn absolute(path: PathBuf) -> anyhow::Result<PathBuf> {
    ensure!(path.is_absolute(), "{path:?} cannot be used: expected an absolute path");
    Ok(path)
}

fn interval(text: &str) -> anyhow::Result<Duration> {
    let nanoseconds = format::duration::parse(text).ok().and_then(|nanoseconds| nanoseconds.try_into().ok());
    nanoseconds.map(Duration::from_nanos).filter(|interval| *interval >= INTERVAL_MIN).with_context(|| {
        format!("{text:?} cannot be used: expected at least 1s, in the units s, m and h, such as 30m or 24h")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUIRED: &str = r#""backup-dir": "/b", "backup-passphrase-file": "/p""#;

    fn read(keys: &str) -> Result<Option<BackupConfig>, String> {
        let mut file = ConfigFile::from_json(&format!("{{{keys}}}"));
        super::read(BackupArgs::default(), &mut file).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn backups_are_off_or_daily_by_default() {
        let schedule =
            |keys: &str| read(keys).unwrap().map(|config| (config.interval.as_secs(), config.keep.get()));

        assert_eq!(schedule(""), None);
        assert_eq!(schedule(REQUIRED), Some((86_400, 7)));
        assert_eq!(
            schedule(&format!(r#"{REQUIRED}, "backup-interval": "1h30m", "backup-keep": 2"#)),
            Some((5400, 2))
        );
    }

    #[test]
    fn incomplete_and_invalid_settings_are_named() {
        for (keys, expected) in [
            (r#""backup-dir": "/b""#, "needs \"backup-passphrase-file\""),
            (r#""backup-keep": 3"#, "need \"backup-dir\""),
            (r#""backup-passphrase-file": "/p""#, "need \"backup-dir\""),
            (r#""backup-dir": "~/backups""#, "expected an absolute path"),
            (r#""backup-interval": "1d""#, "such as 30m or 24h"),
            (r#""backup-interval": "-1h""#, "at least 1s"),
            (r#""backup-interval": "0""#, "at least 1s"),
            (r#""backup-keep": 0"#, "at least one backup"),
        ] {
            let error = read(keys).unwrap_err();
            assert!(error.contains(expected), "{keys}: {error}");
        }
    }
}
