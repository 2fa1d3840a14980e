//! Settings for the logs of deleted tasks.

use std::time::Duration;

use anyhow::Context;
use task_runtime::log_archive::LogRetention;

use super::ConfigFile;

/// Flags for the logs of deleted tasks.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct LogArchiveArgs {
    /// Keeps the log of a deleted task for this time after its end, such as 12h or 30d; 0 keeps none [default: 7d].
    #[arg(long, value_name = "DURATION")]
    log_archive_max_age: Option<String>,
    /// The space for the logs of deleted tasks, such as 500m [default: 5 % of the disk, at most 2g].
    #[arg(long, value_name = "SIZE")]
    log_archive_max_size: Option<String>,
}

pub fn read(args: LogArchiveArgs, file: &mut ConfigFile) -> anyhow::Result<LogRetention> {
    let age_max = file.parse("log-archive-max-age", args.log_archive_max_age, |text| parse_age(&text))?;
    let size_bytes_max = file.parse("log-archive-max-size", args.log_archive_max_size, |text| {
        let bytes = format::size::parse(&text).ok().and_then(|size| u64::try_from(size).ok());
        bytes.with_context(|| format!("{text:?} cannot be used: expected a size such as 500m or 10g"))
    })?;
    Ok(LogRetention { age_max: age_max.unwrap_or(LogRetention::default().age_max), size_bytes_max })
}

pub(super) fn parse_age(text: &str) -> anyhow::Result<Duration> {
    let nanoseconds = format::duration::parse_with_days(text).ok().and_then(|age| u64::try_from(age).ok());
    nanoseconds
        .map(Duration::from_nanos)
        .with_context(|| format!("{text:?} cannot be used: expected a duration such as 12h or 30d"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_of_the_log_archive_are_validated() {
        for (json, expected) in [
            ("{}", Some((168, None))),
            (r#"{"log-archive-max-age": "2d", "log-archive-max-size": "1m"}"#, Some((48, Some(1 << 20)))),
            (r#"{"log-archive-max-age": "0"}"#, Some((0, None))),
            (r#"{"log-archive-max-age": "-1h"}"#, None),
            (r#"{"log-archive-max-size": "5%"}"#, None),
        ] {
            let retention = read(LogArchiveArgs::default(), &mut ConfigFile::from_json(json)).ok();

            assert_eq!(
                retention.map(|it| (it.age_max.as_secs() / 3600, it.size_bytes_max)),
                expected,
                "{json}"
            );
        }
    }
}
