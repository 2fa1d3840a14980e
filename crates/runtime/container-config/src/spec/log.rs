//! The logging driver and its options.

use container::{LogOptions, Spec};
use engine_json::Labels;
use engine_json::container::LogConfig;
use log_driver::{Driver, ForwarderConfig, InvalidOption, Mode, Options, Source};

use super::SpecInput;
use crate::Error;
use crate::mounts::parse_size;

/// The supported logging drivers. `json-file` and `local` use the same implementation.
pub const LOG_DRIVERS: &[&str] = model::LogDriver::NAMES;
const JSON_FILE: &str = "json-file";
const LOCAL: &str = "local";
/// The driver that discards all output.
const NONE: &str = "none";
/// The options that select attributes and the tag, which all drivers have.
const ATTRIBUTE_OPTIONS: [&str; 5] = ["labels", "labels-regex", "env", "env-regex", "tag"];
/// The rotation of `local` logs, and of the local copy of forwarded ones, as in Docker.
const LOCAL_SIZE_BYTES: u64 = 20 << 20;
const LOCAL_FILES: u32 = 5;

/// The logging driver of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogSettings {
    /// The rotation of the files.
    pub options: LogOptions,
    /// Writes no files.
    pub discard: bool,
    config: LogConfig,
}

impl From<InvalidOption> for Error {
    fn from(error: InvalidOption) -> Error {
        Error::invalid(error.to_string())
    }
}

impl LogSettings {
    /// Parses the options of a driver, and rejects unknown drivers and options with Docker's error messages. An empty
    /// name selects the default driver.
    ///
    /// Existing containers and services may have values that only [`LogSettings::validate`] rejects.
    pub fn parse(driver: &str, driver_options: &Labels) -> Result<Self, Error> {
        let driver = if driver.is_empty() { JSON_FILE } else { driver };
        let config = LogConfig { kind: driver.to_owned(), config: driver_options.clone() };
        let mut remaining = Options::new(driver_options);
        ATTRIBUTE_OPTIONS.iter().for_each(|key| drop(remaining.text(key)));
        let local = LogOptions {
            max_size_bytes: Some(LOCAL_SIZE_BYTES),
            max_files: Some(LOCAL_FILES),
            ..LogOptions::default()
        };
        let (options, discard) = if [JSON_FILE, LOCAL, NONE].contains(&driver) {
            // Writing a file never makes a container wait for a reader.
            ["mode", "max-buffer-size"].iter().for_each(|key| drop(remaining.text(key)));
            let defaults = if driver == LOCAL { local } else { LogOptions::default() };
            let compress = remaining.switch("compress").unwrap_or(false);
            (rotation(&mut remaining, "", LogOptions { compress, ..defaults })?, driver == NONE)
        } else {
            Driver::parse(driver, &mut remaining)?;
            config.validate_expressions().map_err(|error| Error::invalid(error.to_string()))?;
            let compress = remaining.switch("cache-compress")?;
            (
                rotation(&mut remaining, "cache-", LogOptions { compress, ..local })?,
                remaining.switch("cache-disabled")?,
            )
        };
        remaining.finish(driver)?;
        Ok(Self { options, discard, config })
    }

    /// Returns the driver and its options, as inspect shows them.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Validates all options of a new container.
    pub fn validate(input: &SpecInput<'_>) -> Result<(), Error> {
        let config = &input.settings.log.config;
        let mut options = Options::new(&config.config);
        options.switch("compress")?;
        options.size("max-buffer-size")?;
        Mode::parse(&mut options)?;
        config.validate_expressions().map_err(|error| Error::invalid(error.to_string()))?;
        tag(&source(input), input).map(drop)
    }
}

/// Adds the attributes of the files to a specification, and the configuration of the forwarder.
pub(super) fn apply(mut spec: Spec, input: &SpecInput<'_>) -> Result<Spec, Error> {
    let (LogConfig { kind, config }, source) = (&input.settings.log.config, source(input));
    if log_driver::DRIVERS.contains(&kind.as_str()) {
        let source = Source { tag: tag(&source, input)?, ..source.clone() };
        spec.log_forwarder =
            Some(ForwarderConfig { driver: kind.clone(), options: config.clone(), source }.to_json());
    }
    let has_tag = config.get("tag").is_some_and(|template| !template.is_empty());
    let tag = has_tag.then(|| tag(&source, input).ok()).flatten();
    spec.log.attributes =
        source.attributes.into_iter().chain(tag.map(|tag| ("tag".to_owned(), tag))).collect();
    Ok(spec)
}

fn source(SpecInput { id, identity, config, settings, host, .. }: &SpecInput<'_>) -> Source {
    Source {
        id: (*id).to_owned(),
        name: identity.name.clone(),
        image_id: identity.image_id.clone(),
        image_name: identity.image_name.clone(),
        command: super::args(config),
        created: identity.created.clone(),
        hostname: host.hostname.clone(),
        attributes: settings.log.config.attributes(&config.labels, &config.env),
        tag: String::new(),
    }
}

fn tag(source: &Source, input: &SpecInput<'_>) -> Result<String, Error> {
    let template = input.settings.log.config.config.get("tag").filter(|template| !template.is_empty());
    let template = template.map_or(Source::DEFAULT_TAG, String::as_str);
    Ok(source.expand_tag(template, &input.config.labels, &input.config.env)?)
}

/// Takes the options `max-size` and `max-file` with a prefix.
fn rotation(options: &mut Options, prefix: &str, defaults: LogOptions) -> Result<LogOptions, Error> {
    let size = |text: &str| if text == "-1" { Some(None) } else { parse_size(text).map(Some) };
    let max_size_bytes = options.parse(&format!("{prefix}max-size"), "a size such as 10m, or -1", size)?;
    let max_files =
        options.parse(&format!("{prefix}max-file"), "a number", |text| text.parse::<u32>().ok())?;
    if max_files == Some(0) {
        return Err(Error::invalid(format!("{prefix}max-file cannot be less than 1")));
    }
    Ok(LogOptions {
        max_size_bytes: max_size_bytes.unwrap_or(defaults.max_size_bytes),
        max_files: max_files.or(defaults.max_files),
        ..defaults
    })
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
        let expected =
            LogOptions { max_size_bytes: Some(10 << 20), max_files: Some(3), ..LogOptions::default() };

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
    fn forwarded_logs_have_a_local_copy() {
        let options = read("journald", &[("cache-max-file", "2"), ("cache-compress", "true")]).unwrap();

        assert_eq!(
            (options.max_size_bytes, options.max_files, options.compress),
            (Some(20 << 20), Some(2), true)
        );
    }

    #[test]
    fn values_that_earlier_versions_ignored_do_not_stop_existing_containers() {
        let ignored = [("compress", "gzip"), ("mode", "fast"), ("env-regex", "("), ("tag", "{{")];

        assert_eq!(read("json-file", &ignored), Ok(LogOptions::default()));
    }

    #[test]
    fn unknown_drivers_and_options_are_refused_with_dockers_error_messages() {
        for (driver, option, expected) in [
            ("splunk", ("tag", "x"), "logger: no log driver named 'splunk' is registered"),
            ("syslog", ("max-size", "1m"), "unknown log opt 'max-size' for syslog log driver"),
            ("", ("max-fil", "3"), "unknown log opt 'max-fil' for json-file log driver"),
            (
                "",
                ("max-size", "many"),
                "invalid value for 'max-size': many: expected a size such as 10m, or -1",
            ),
            ("", ("max-file", "0"), "max-file cannot be less than 1"),
        ] {
            assert_eq!(read(driver, &[option]).unwrap_err().message(), expected);
        }
    }
}
