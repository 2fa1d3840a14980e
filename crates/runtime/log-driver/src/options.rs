//! The options of a log driver, which are taken one by one, so that unknown ones remain.

use std::collections::BTreeMap;
use std::time::Duration;

/// An unknown option, or an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidOption(pub(crate) String);

/// The options that have not been taken yet. An empty value stands for the default, as in Docker.
#[derive(Debug, Clone)]
pub struct Options(BTreeMap<String, String>);

impl Options {
    pub fn new(options: &BTreeMap<String, String>) -> Options {
        Options(options.clone())
    }

    /// Takes an option as it was written.
    pub fn text(&mut self, key: &str) -> Option<String> {
        self.0.remove(key).filter(|value| !value.is_empty())
    }

    /// Takes an option and converts it. `expected` describes the valid values.
    pub fn parse<T>(
        &mut self,
        key: &str,
        expected: &str,
        convert: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, InvalidOption> {
        let Some(value) = self.text(key) else { return Ok(None) };
        let invalid = || InvalidOption(format!("invalid value for '{key}': {value}: expected {expected}"));
        convert(value.trim()).map(Some).ok_or_else(invalid)
    }

    /// Takes a boolean, which is `false` by default.
    pub fn switch(&mut self, key: &str) -> Result<bool, InvalidOption> {
        let value = self
            .parse(key, "true or false", |text| format::boolean::parse_go(&text.to_ascii_lowercase()).ok());
        Ok(value?.unwrap_or(false))
    }

    /// Takes a positive size.
    pub fn size(&mut self, key: &str) -> Result<Option<usize>, InvalidOption> {
        self.parse(key, "a size such as 4m", |text| {
            usize::try_from(format::size::parse(text).ok()?).ok().filter(|size| *size > 0)
        })
    }

    pub(crate) fn count(&mut self, key: &str) -> Result<Option<u32>, InvalidOption> {
        self.parse(key, "a number", |text| text.parse().ok())
    }

    /// Takes a duration; zero stands for the default.
    pub(crate) fn duration(&mut self, key: &str) -> Result<Option<Duration>, InvalidOption> {
        let duration =
            self.parse(key, "a duration such as 500ms", |text| format::duration::parse_unsigned(text).ok());
        Ok(duration?.filter(|duration| !duration.is_zero()))
    }

    /// Refuses the options with a prefix, which have no effect without `requirement`.
    pub(crate) fn refuse(&self, prefix: &str, requirement: &str) -> Result<(), InvalidOption> {
        match self.0.keys().find(|key| key.starts_with(prefix)) {
            Some(key) => Err(InvalidOption(format!("log opt '{key}' needs {requirement}"))),
            None => Ok(()),
        }
    }

    /// Refuses the options that were not taken.
    pub fn finish(self, driver: &str) -> Result<(), InvalidOption> {
        match self.0.keys().next() {
            Some(key) => Err(InvalidOption(format!("unknown log opt '{key}' for {driver} log driver"))),
            None => Ok(()),
        }
    }
}
