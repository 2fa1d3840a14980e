//! Settings for volumes.

use std::time::Duration;

use super::ConfigFile;
use super::log_archive::parse_age;

const ANONYMOUS_AGE_MAX_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Flags for volumes.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct VolumeArgs {
    /// Keeps an anonymous volume with data for this time after the deletion of its task; 0 keeps none [default: 7d].
    #[arg(long, value_name = "DURATION")]
    anonymous_volume_max_age: Option<String>,
}

pub fn read(args: VolumeArgs, file: &mut ConfigFile) -> anyhow::Result<Duration> {
    let age_max =
        file.parse("anonymous-volume-max-age", args.anonymous_volume_max_age, |text| parse_age(&text))?;
    Ok(age_max.unwrap_or(ANONYMOUS_AGE_MAX_DEFAULT))
}
