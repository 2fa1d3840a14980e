//! The configuration file. Each setting takes its key out of it, so that the remaining keys are the unsupported ones.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{docker_keys, repeated_keys};

/// A key that is this close to a known one is a typing error, and not a key of a later version of Docker.
const TYPO_DISTANCE_MAX: usize = 2;

/// The daemon for which a file was written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Owner {
    #[default]
    Drover,
    /// dockerd may still read the file, and use its directories and addresses.
    Docker,
}

/// The keys of a `daemon.json`, named as in Docker where that has them.
#[derive(Debug, Default)]
pub struct ConfigFile {
    path: PathBuf,
    owner: Owner,
    keys: Map<String, Value>,
    /// The keys that settings have asked for, present or not.
    supported_keys: Vec<&'static str>,
    warnings: Vec<String>,
}

impl ConfigFile {
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let bytes =
            std::fs::read(path).with_context(|| format!("read the configuration {}", path.display()))?;
        Self::from_bytes(path, &bytes)
    }

    fn from_bytes(path: &Path, bytes: &[u8]) -> anyhow::Result<Self> {
        let context = || format!("{} cannot be used", path.display());
        let text = text_file::decode(bytes).with_context(context)?;
        let keys = parse_object(&text).with_context(context)?;
        let mut file = Self { path: path.to_owned(), keys, ..Self::default() };
        for key in repeated_keys::find(&text) {
            file.warn(&key, "the key is repeated; only its last value applies");
        }
        Ok(file)
    }

    #[cfg(test)]
    pub fn from_json(json: &str) -> Self {
        Self::from_bytes(Path::new("daemon.json"), json.as_bytes()).unwrap()
    }

    pub fn with_owner(self, owner: Owner) -> Self {
        Self { owner, ..self }
    }

    pub fn owner(&self) -> Owner {
        self.owner
    }

    /// Removes a key, and returns its value. `null` sets nothing.
    pub fn take<T: DeserializeOwned>(&mut self, key: &'static str) -> anyhow::Result<Option<T>> {
        self.supported_keys.push(key);
        let Some(value) = self.keys.remove(key) else { return Ok(None) };
        serde_json::from_value(value).with_context(|| self.locate(key))
    }

    /// Returns the value of a flag, or else that of its key.
    pub fn value<T: DeserializeOwned>(
        &mut self,
        key: &'static str,
        flag: Option<T>,
    ) -> anyhow::Result<Option<T>> {
        Ok(flag.or(self.take(key)?))
    }

    /// Returns `true` if a flag without a value is given, or its key is `true`.
    pub fn switch(&mut self, key: &'static str, flag: bool) -> anyhow::Result<bool> {
        Ok(self.take(key)?.unwrap_or(false) || flag)
    }

    /// Converts the value of a flag, or else that of its key. An error names the file and the key.
    pub fn parse<T: DeserializeOwned, U>(
        &mut self,
        key: &'static str,
        flag: Option<T>,
        convert: impl FnOnce(T) -> anyhow::Result<U>,
    ) -> anyhow::Result<Option<U>> {
        match (flag, self.take(key)?) {
            (Some(value), _) => convert(value).with_context(|| format!("the flag for {key:?}")).map(Some),
            (None, Some(value)) => convert(value).with_context(|| self.locate(key)).map(Some),
            (None, None) => Ok(None),
        }
    }

    /// Converts the values of a repeatable flag, or else the items of its key.
    pub fn parse_list<T: DeserializeOwned, U>(
        &mut self,
        key: &'static str,
        flags: Vec<T>,
        convert: impl FnMut(T) -> anyhow::Result<U>,
    ) -> anyhow::Result<Vec<U>> {
        let flags = Some(flags).filter(|flags| !flags.is_empty());
        Ok(self.parse(key, flags, |items| items.into_iter().map(convert).collect())?.unwrap_or_default())
    }

    /// Records that a key is not followed, for the log and for `docker info`.
    pub fn warn(&mut self, key: &str, reason: &str) {
        self.warnings.push(format!("{}: {reason}", self.locate(key)));
    }

    /// Returns all warnings, with one for each key that no setting has taken.
    pub fn finish(mut self) -> anyhow::Result<Vec<String>> {
        for (key, value) in std::mem::take(&mut self.keys) {
            let is_similar =
                |known: &&&str| strsim::levenshtein(known, &key.to_lowercase()) <= typo_distance(known);
            // dockerd refuses typing errors in its file, which therefore has none.
            if self.owner == Owner::Drover
                && !docker_keys::contains(&key)
                && let Some(known) = self.supported_keys.iter().find(is_similar)
            {
                bail!("{}: unknown key; did you mean {known:?}?", self.locate(&key));
            }
            if let Some(reason) = docker_keys::warning(&key, &value) {
                self.warn(&key, &reason);
            }
        }
        Ok(self.warnings)
    }

    /// Returns the file and the key, for messages.
    pub fn locate(&self, key: &str) -> String {
        if self.path.as_os_str().is_empty() {
            format!("{key:?}")
        } else {
            format!("{}: {key:?}", self.path.display())
        }
    }
}

/// Short keys, such as `ip` and `bip`, are all similar to each other.
fn typo_distance(key: &str) -> usize {
    (key.len() / 4).min(TYPO_DISTANCE_MAX)
}

fn parse_object(text: &str) -> anyhow::Result<Map<String, Value>> {
    // An empty file sets nothing, as in Docker.
    if text.trim().is_empty() {
        return Ok(Map::new());
    }
    serde_json::from_str(text)
        .map_err(|error| anyhow!("{error}; expected a JSON object, without comments and trailing commas"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message<T>(result: anyhow::Result<T>) -> String {
        format!("{:#}", result.err().expect("an error"))
    }

    #[test]
    fn errors_name_the_file_and_the_key_or_the_flag() {
        let refuse = |_: u8| -> anyhow::Result<()> { bail!("use less") };
        let file = || ConfigFile::from_json(r#"{"size": 5}"#);

        assert_eq!(message(file().parse("size", None, refuse)), r#"daemon.json: "size": use less"#);
        assert_eq!(message(file().parse("size", Some(6), refuse)), r#"the flag for "size": use less"#);
        assert_eq!(
            message(file().take::<String>("size")),
            r#"daemon.json: "size": invalid type: integer `5`, expected a string"#
        );
    }

    #[test]
    fn files_as_editors_save_them_are_read_or_refused_with_the_cause() {
        let read = |bytes: &[u8]| ConfigFile::from_bytes(Path::new("daemon.json"), bytes);

        for empty in ["", "\r\n", "\u{feff}{}", r#"{"dns": null}"#] {
            assert_eq!(read(empty.as_bytes()).unwrap().take::<u8>("dns").unwrap(), None, "{empty:?}");
        }
        assert!(read(b"\xff\xfe{\0}\0").is_ok());
        assert!(message(read(b"{\"labels\": [\"ort=K\xf6ln\"]}")).contains("save it as UTF-8"));
        assert!(message(read(b"{\n\"a\": 1,\n}")).contains("trailing comma at line 3"));
        assert!(message(read(b"[]")).contains("expected a JSON object"));
    }

    #[test]
    fn typing_errors_are_refused_and_other_keys_reported() {
        let finish = |json: &str| {
            let mut file = ConfigFile::from_json(json);
            file.take::<String>("data-root").unwrap();
            file.finish()
        };

        for typo in ["data-rot", "data_root", "Data-Root", "dataroot"] {
            assert!(message(finish(&format!(r#"{{"{typo}": "/x"}}"#))).ends_with(r#"mean "data-root"?"#));
        }
        assert_eq!(
            finish(r#"{"key-of-tomorrow": 1}"#).unwrap(),
            [r#"daemon.json: "key-of-tomorrow": unknown key, without effect"#]
        );
    }

    #[test]
    fn repeated_key_has_its_last_value_and_one_warning() {
        let mut file = ConfigFile::from_json(r#"{"mtu": 1, "mtu": 2, "mtu": 3}"#);

        assert_eq!(file.take::<u8>("mtu").unwrap(), Some(3));
        assert_eq!(
            file.finish().unwrap(),
            [r#"daemon.json: "mtu": the key is repeated; only its last value applies"#]
        );
    }
}
