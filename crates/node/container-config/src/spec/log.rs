//! The logging driver and its options.

use container::LogOptions;
use engine_json::Labels;

use crate::Error;
use crate::mounts::parse_size;

/// The supported logging drivers. `json-file` and `local` use the same implementation.
pub const LOG_DRIVERS: &[&str] = &["json-file", LOCAL, NONE];
const LOCAL: &str = "local";
/// The rotation of `local` logs, as in Docker.
const LOCAL_ROTATION: LogOptions = LogOptions { max_size_bytes: Some(20 << 20), max_files: Some(5) };
/// The driver that discards all output.
const NONE: &str = "none";

/// The logging driver of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogSettings {
    pub options: LogOptions,
    /// Discards all output.
    pub discard: bool,
}

impl LogSettings {
    /// Parses the options of a driver, and rejects unknown drivers and options with Docker's error messages. An empty
    /// name selects the default driver.
    pub fn parse(driver: &str, options: &Labels) -> Result<Self, Error> {
        let driver = if driver.is_empty() { LOG_DRIVERS[0] } else { driver };
        if !LOG_DRIVERS.contains(&driver) {
            return Err(Error::invalid(format!("logger: no log driver named '{driver}' is registered")));
        }
        Ok(Self { options: parse_options(driver, options)?, discard: driver == NONE })
    }
}

fn parse_options(driver: &str, driver_options: &Labels) -> Result<LogOptions, Error> {
    let mut options = if driver == LOCAL { LOCAL_ROTATION } else { LogOptions::default() };
    for (key, value) in driver_options {
        let refuse = || Error::invalid(format!("invalid value for '{key}': {value}"));
        match key.as_str() {
            "max-size" if value == "-1" => options.max_size_bytes = None,
            "max-size" => options.max_size_bytes = Some(parse_size(value).ok_or_else(refuse)?),
            "max-file" => {
                let count = value.parse().map_err(|_| refuse())?;
                if count < 1 {
                    return Err(Error::invalid("max-file cannot be less than 1"));
                }
                options.max_files = Some(count);
            }
            // Accepted without effect on how output is stored. `labels` and `env` are evaluated when the log is read.
            "compress" | "mode" | "max-buffer-size" | "labels" | "labels-regex" | "env" | "env-regex"
            | "tag" => {}
            unknown => {
                return Err(Error::invalid(format!("unknown log opt '{unknown}' for {driver} log driver")));
            }
        }
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(driver: &str, entries: &[(&str, &str)]) -> Result<LogOptions, Error> {
        let options = entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        LogSettings::parse(driver, &options).map(|settings| settings.options)
    }

    #[test]
    fn log_options_are_parsed() {
        let expected = LogOptions { max_size_bytes: Some(10 << 20), max_files: Some(3) };

        assert_eq!(read("", &[("max-size", "10m"), ("max-file", "3")]), Ok(expected));
    }

    #[test]
    fn local_logs_are_rotated_by_default() {
        let rotation = |options| read("local", options).map(|log| (log.max_size_bytes, log.max_files));

        assert_eq!(rotation(&[("compress", "true")]), Ok((Some(20 << 20), Some(5))));
        assert_eq!(rotation(&[("max-file", "2")]), Ok((Some(20 << 20), Some(2))));
        assert_eq!(rotation(&[("max-size", "-1")]), Ok((None, Some(5))));
    }

    #[test]
    fn unknown_drivers_and_options_are_refused_with_dockers_error_messages() {
        for (driver, option, expected) in [
            ("syslog", ("tag", "x"), "logger: no log driver named 'syslog' is registered"),
            ("", ("max-fil", "3"), "unknown log opt 'max-fil' for json-file log driver"),
            ("", ("max-size", "many"), "invalid value for 'max-size': many"),
            ("", ("max-file", "0"), "max-file cannot be less than 1"),
        ] {
            assert_eq!(read(driver, &[option]).unwrap_err().message(), expected);
        }
    }
}
