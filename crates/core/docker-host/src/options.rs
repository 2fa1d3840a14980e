//! The flags and the configuration file of dockerd.

use serde_json::Value;

const FILE_DEFAULT: &str = "/etc/docker/daemon.json";

pub(crate) struct Options {
    arguments: Vec<String>,
    file: Value,
}

impl Options {
    /// Reads the file that a dockerd with these arguments reads. A missing or invalid one sets nothing.
    pub(crate) fn read(arguments: Vec<String>) -> Self {
        let flags = Self { arguments, file: Value::Null };
        let bytes = std::fs::read(flags.value(&["--config-file"], "").unwrap_or(FILE_DEFAULT));
        Self { file: serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default(), ..flags }
    }

    /// Returns the last value of a flag with one of these names, or else that of the key.
    pub(crate) fn value(&self, flags: &[&str], key: &str) -> Option<&str> {
        self.values(flags, key).pop().filter(|value| !value.is_empty())
    }

    /// Returns the values of the key, then those of the flags.
    pub(crate) fn values(&self, flags: &[&str], key: &str) -> Vec<&str> {
        let of_file = &self.file[key];
        let items = of_file.as_array().map_or(std::slice::from_ref(of_file), Vec::as_slice);
        let mut values: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
        for (index, argument) in self.arguments.iter().enumerate() {
            values.extend(flags.iter().find_map(|flag| match argument.strip_prefix(flag)? {
                "" => self.arguments.get(index + 1).map(String::as_str),
                rest => rest.strip_prefix('=').or((!flag.starts_with("--")).then_some(rest)),
            }));
        }
        values
    }
}
