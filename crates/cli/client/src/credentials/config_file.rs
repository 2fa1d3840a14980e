//! The user's configuration file.

use std::io;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine_json::RegistryAuth;
use file_system::atomic::SyncMode;
use serde::Serialize as _;
use serde_json::{Map, Value, json};

use super::{Error, registry_key};

/// The user's configuration file, `~/.docker/config.json`. Settings that Drover does not know are preserved.
#[derive(Debug, Clone)]
pub struct ConfigFile {
    path: PathBuf,
    fields: Map<String, Value>,
}

impl ConfigFile {
    /// Loads the user's configuration file. Returns `None` if there is no home directory, or if the file is not valid.
    pub fn load_user() -> Option<Self> {
        Self::load(user_path()?).ok()
    }

    /// Loads the user's configuration file in order to change it. An invalid file is an error, because writing it would
    /// lose its settings.
    pub(super) fn load_user_for_update() -> Result<Self, Error> {
        let path = user_path().ok_or(Error::NoHomeDirectory)?;
        Self::load(path.clone()).map_err(|source| Error::File { path, source })
    }

    /// Loads a file; a missing one is empty.
    fn load(path: PathBuf) -> io::Result<Self> {
        let text = match text_file::read_text(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            result => result?,
        };
        Ok(Self { path, ..Self::parse(&text)? })
    }

    pub(super) fn parse(text: &str) -> serde_json::Result<Self> {
        let fields = if text.trim().is_empty() { Map::new() } else { serde_json::from_str(text)? };
        Ok(Self { path: PathBuf::new(), fields })
    }

    /// Returns a string setting that is not empty.
    pub fn string(&self, key: &str) -> Option<&str> {
        self.fields.get(key)?.as_str().filter(|text| !text.is_empty())
    }

    /// Returns the credential helper of a registry, if one is configured.
    pub(super) fn helper_of(&self, registry: &str) -> Option<String> {
        let key = registry_key(registry);
        let helpers = self.fields.get("credHelpers").and_then(Value::as_object);
        let other_form =
            || helpers?.iter().find(|(other, _)| registry_key(other) == key).map(|(_, name)| name);
        let own = helpers.and_then(|helpers| helpers.get(&key)).or_else(other_form).and_then(Value::as_str);
        own.or_else(|| self.string("credsStore")).filter(|name| !name.is_empty()).map(str::to_owned)
    }

    /// Returns the keys of `auths`.
    pub(super) fn auth_keys(&self) -> impl Iterator<Item = &String> {
        self.fields.get("auths").and_then(Value::as_object).into_iter().flat_map(Map::keys)
    }

    /// Returns the credentials below a key of `auths`. The encoded user and password take precedence over plain ones.
    pub(super) fn get(&self, key: &str) -> Option<RegistryAuth> {
        let entry = self.fields.get("auths")?.get(key)?;
        let text = |name: &str| entry.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
        let pair = STANDARD.decode(text("auth").trim()).ok().and_then(|pair| String::from_utf8(pair).ok());
        let (username, password) =
            match pair.as_deref().and_then(|pair| pair.trim_end_matches('\0').split_once(':')) {
                Some((username, password)) => (username.to_owned(), password.to_owned()),
                None => (text("username"), text("password")),
            };
        let (identitytoken, registrytoken) = (text("identitytoken"), text("registrytoken"));
        Some(RegistryAuth { username, password, serveraddress: key.to_owned(), identitytoken, registrytoken })
    }

    /// Sets or removes the encoded user and password and the identity token of a registry.
    pub(super) fn set(&mut self, key: &str, secrets: Option<(String, String)>) {
        let auths = self.fields.entry("auths").or_insert_with(|| json!({}));
        if !auths.is_object() {
            *auths = json!({});
        }
        let Some(auths) = auths.as_object_mut() else { return };
        let Some((auth, token)) = secrets else {
            auths.remove(key);
            return;
        };
        let mut entry = Map::new();
        for (name, value) in [("auth", auth), ("identitytoken", token)] {
            if !value.is_empty() {
                entry.insert(name.to_owned(), Value::from(value));
            }
        }
        auths.insert(key.to_owned(), Value::Object(entry));
    }

    /// Replaces the file atomically. Only its owner can read it.
    pub(super) fn write(&self) -> Result<&Path, Error> {
        self.write_atomically().map_err(|source| Error::File { path: self.path.clone(), source })?;
        Ok(&self.path)
    }

    fn write_atomically(&self) -> io::Result<()> {
        // If the path is a symbolic link, its target is replaced.
        let path = std::fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        let dir = path.parent().unwrap_or(Path::new("."));
        std::fs::create_dir_all(dir)?;
        let mut text = Vec::new();
        let tabs = serde_json::ser::PrettyFormatter::with_indent(b"\t");
        self.fields.serialize(&mut serde_json::Serializer::with_formatter(&mut text, tabs))?;
        file_system::atomic::replace(&path, &text, 0o600, SyncMode::File).map_err(|error| error.source)
    }
}

/// Returns the path of the user's configuration file, unless there is no home directory.
fn user_path() -> Option<PathBuf> {
    Some(user_directory()?.join("config.json"))
}

/// Returns the directory of docker's configuration, unless there is no home directory.
pub(crate) fn user_directory() -> Option<PathBuf> {
    let dir = std::env::var_os("DOCKER_CONFIG").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    dir.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".docker")))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn config_file_keeps_unknown_keys_and_is_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("sub/config.json");
        std::fs::create_dir(dir.path().join("sub")).unwrap();
        std::fs::write(&path, r#"{"psFormat":"x","auths":{"a":{"auth":"YQ=="}},"detachKeys":"ctrl-a"}"#)
            .unwrap();
        let mut file = ConfigFile::load(path.clone()).unwrap();

        file.set("b", Some(("dTpw".into(), "token".into())));
        file.set("a", None);
        file.write().unwrap();

        let loaded = ConfigFile::load(path.clone()).unwrap();
        assert_eq!(loaded.string("psFormat"), Some("x"));
        assert_eq!(loaded.string("detachKeys"), Some("ctrl-a"));
        assert_eq!(loaded.get("a"), None);
        let auth = loaded.get("b").unwrap();
        assert_eq!([auth.username, auth.password, auth.identitytoken], ["u", "p", "token"]);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(path.parent().unwrap()).unwrap().count(), 1);
    }

    #[test]
    fn invalid_file_is_not_taken_for_an_empty_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.json");

        let missing = ConfigFile::load(path.clone());
        std::fs::write(&path, r#"{"psFormat":"x",}"#).unwrap();
        let invalid = ConfigFile::load(path);

        assert_eq!(missing.unwrap().get("a"), None);
        assert_eq!(invalid.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn registry_credential_helper_overrides_the_default_store() {
        let file = ConfigFile::parse(r#"{"credsStore":"all","credHelpers":{"a.example":"one"}}"#).unwrap();

        assert_eq!(file.helper_of("a.example").as_deref(), Some("one"));
        assert_eq!(file.helper_of("b.example").as_deref(), Some("all"));
        assert_eq!(ConfigFile::parse("{}").unwrap().helper_of("a"), None);
        let hub = ConfigFile::parse(r#"{"credHelpers":{"https://index.docker.io/v1/":"hub"}}"#).unwrap();
        assert_eq!(hub.helper_of("docker.io").as_deref(), Some("hub"));
    }
}
