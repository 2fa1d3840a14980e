//! Storage of network definitions, one JSON file each.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use engine_json::GoDeserializer;
use file_system::atomic::SyncMode;
use serde::Deserialize;
use serde_json::Value;

use crate::NetworkDefinition;

const ENDING: &str = "json";
/// Earlier releases skip these files. They would take a configuration-only network for a real one.
const CONFIG_ENDING: &str = "config";
const UNFINISHED: &str = "tmp";

/// Writes a network's file atomically: to a temporary file that is then renamed.
pub(crate) fn write(directory: &Path, definition: &NetworkDefinition) -> io::Result<()> {
    let ending = if definition.inspect.config_only { CONFIG_ENDING } else { ENDING };
    let path = path(directory, &definition.inspect.id, ending);
    let text = serde_json::to_vec(definition)?;
    file_system::atomic::replace(&path, &text, 0o666, SyncMode::FileAndDirectory).map_err(|error| {
        // If only its directory could not be synced, the file of the refused network is there.
        let _ = fs::remove_file(path);
        error.into()
    })
}

/// Removes a network's file; idempotent.
pub(crate) fn remove(directory: &Path, id: &str) -> io::Result<()> {
    [ENDING, CONFIG_ENDING]
        .into_iter()
        .try_for_each(|ending| file_system::ignore_not_found(fs::remove_file(path(directory, id, ending))))
}

/// Reads all networks of a directory, which is created if missing, and removes temporary files.
pub(crate) fn read_all(directory: &Path) -> io::Result<Vec<NetworkDefinition>> {
    fs::create_dir_all(directory)?;
    let mut all = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let ending = path.extension().and_then(|ending| ending.to_str());
        if ending == Some(UNFINISHED) {
            fs::remove_file(&path)?;
        } else if matches!(ending, Some(ENDING | CONFIG_ENDING)) {
            match fs::read(&path).and_then(|text| read(&text)) {
                Ok(definition) => all.push(definition),
                // It stays where it is: what a later version wrote is not for this one to throw away.
                Err(error) => {
                    let path = path.display();
                    tracing::error!(%error, "a network cannot be used, as {path} cannot be read");
                }
            }
        }
    }
    Ok(all)
}

fn read(text: &[u8]) -> io::Result<NetworkDefinition> {
    // The types of the API write null for what is empty, which only their own reader takes.
    let value: Value = format_version::record::parse(text)?;
    NetworkDefinition::deserialize(GoDeserializer(value)).map_err(io::Error::other)
}

fn path(directory: &Path, id: &str, ending: &str) -> PathBuf {
    directory.join(id).with_extension(ending)
}

#[cfg(test)]
mod tests {
    use engine_json::NetworkInspect;

    use super::*;

    #[test]
    fn networks_round_trip() {
        let dir = tempfile::tempdir().unwrap();
        let inspect = NetworkInspect { id: "aa11".into(), name: "front".into(), ..NetworkInspect::default() };
        let definition = NetworkDefinition { inspect, has_chosen_subnet: true };

        write(dir.path(), &definition).unwrap();
        fs::write(dir.path().join("bb22.tmp"), "{").unwrap();
        fs::write(dir.path().join("cc33.json"), "{").unwrap();

        assert_eq!(read_all(dir.path()).unwrap(), [definition]);
        assert!(!dir.path().join("bb22.tmp").exists() && dir.path().join("cc33.json").exists());
        remove(dir.path(), "aa11").unwrap();
        remove(dir.path(), "aa11").unwrap();
        assert_eq!(read_all(dir.path()).unwrap(), []);
    }

    #[test]
    fn configuration_is_not_stored_where_earlier_releases_read() {
        let dir = tempfile::tempdir().unwrap();
        let inspect = NetworkInspect { id: "aa11".into(), config_only: true, ..NetworkInspect::default() };
        let definition = NetworkDefinition { inspect, has_chosen_subnet: false };

        write(dir.path(), &definition).unwrap();

        assert!(!dir.path().join("aa11.json").exists());
        assert_eq!(read_all(dir.path()).unwrap(), [definition]);
        remove(dir.path(), "aa11").unwrap();
        assert_eq!(read_all(dir.path()).unwrap(), []);
    }
}
