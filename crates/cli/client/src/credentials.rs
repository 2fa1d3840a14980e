//! Registry credentials, where `docker login` stores them: in the user's configuration file, or in a credential helper
//! that the file names.

mod config_file;
mod credential_helper;

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine_json::RegistryAuth;
use image_reference::Reference;

pub use config_file::ConfigFile;
pub(crate) use config_file::user_directory;
pub use credential_helper::HelperError;

/// The key under which Docker stores the credentials of its own registry.
pub const DOCKER_HUB: &str = "https://index.docker.io/v1/";
/// The user name by which a credential helper marks an identity token.
const TOKEN_USER: &str = "<token>";

/// An error when credentials are stored or erased.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no home directory for the configuration file.
    #[error("no home directory: set HOME or DOCKER_CONFIG to store credentials")]
    NoHomeDirectory,
    /// The file cannot be read or written.
    #[error("configuration {}", path.display())]
    File { path: std::path::PathBuf, source: std::io::Error },
    /// The credential helper failed.
    #[error(transparent)]
    Helper(#[from] HelperError),
}

/// The place where credentials were stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CredentialStore {
    /// The configuration file, where they are not encrypted.
    File(std::path::PathBuf),
    /// A credential helper.
    Helper(String),
}

/// Returns the `X-Registry-Auth` header for an image's registry; without credentials, it is that of an anonymous user.
pub fn auth_header(image: &str) -> String {
    for_image(image).to_header()
}

/// Returns the credentials for an image's registry.
pub fn for_image(image: &str) -> RegistryAuth {
    image.parse::<Reference>().map(|reference| for_registry(reference.registry())).unwrap_or_default()
}

/// Returns the credentials for a registry. `DOCKER_AUTH_CONFIG`, which CI systems set, takes precedence over the
/// configuration file. If either cannot be read, it counts as empty.
pub fn for_registry(registry: &str) -> RegistryAuth {
    let variable = std::env::var("DOCKER_AUTH_CONFIG").ok().and_then(|text| ConfigFile::parse(&text).ok());
    let from_variable = variable.and_then(|config| lookup_in_auths(&config, &registry_key(registry)));
    from_variable.or_else(|| Some(lookup(&ConfigFile::load_user()?, registry))).unwrap_or_default()
}

/// Returns the key under which a registry's credentials are stored.
pub fn registry_key(registry: &str) -> String {
    match host_of(registry) {
        "docker.io" | "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB.to_owned(),
        host => host.to_owned(),
    }
}

/// Stores credentials.
pub fn store(auth: &RegistryAuth) -> Result<CredentialStore, Error> {
    let mut file = ConfigFile::load_user_for_update()?;
    let key = &auth.serveraddress;
    let Some(name) = file.helper_of(key) else {
        let secret = STANDARD.encode(format!("{}:{}", auth.username, auth.password));
        file.set(key, Some((secret, auth.identitytoken.clone())));
        return file.write().map(|path| CredentialStore::File(path.to_owned()));
    };
    let (user, secret) = match auth.identitytoken.as_str() {
        "" => (auth.username.as_str(), auth.password.as_str()),
        token => (TOKEN_USER, token),
    };
    credential_helper::store(&name, key, user, secret)?;
    // The file lists the registry, without the credentials that the helper stores.
    file.set(key, Some(Default::default()));
    file.write()?;
    Ok(CredentialStore::Helper(name))
}

/// Erases credentials, and returns `true` if there were any.
pub fn erase(registry: &str) -> Result<bool, Error> {
    let mut file = ConfigFile::load_user_for_update()?;
    let key = registry_key(registry);
    let is_stored = !lookup(&file, registry).is_anonymous();
    if let Some(name) = file.helper_of(&key).filter(|_| is_stored) {
        credential_helper::erase(&name, &key)?;
    }
    for key in keys_of(&file, &key) {
        file.set(&key, None);
    }
    file.write()?;
    Ok(is_stored)
}

fn lookup(file: &ConfigFile, registry: &str) -> RegistryAuth {
    let key = registry_key(registry);
    if let Some(name) = file.helper_of(&key) {
        let credential = credential_helper::get(&name, &key).inspect_err(warn_once).ok().flatten();
        if let Some((username, secret)) = credential {
            return match username.as_str() {
                TOKEN_USER => {
                    RegistryAuth { serveraddress: key, identitytoken: secret, ..RegistryAuth::default() }
                }
                _ => {
                    RegistryAuth { serveraddress: key, username, password: secret, ..RegistryAuth::default() }
                }
            };
        }
    }
    lookup_in_auths(file, &key).unwrap_or_default()
}

/// Reports a failed helper. The command continues, since the image may be public or the cluster may have a login.
fn warn_once(error: &HelperError) {
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let line = format!("warning: {}", format::escape::line(&error.to_string()));
    if REPORTED.lock().unwrap_or_else(PoisonError::into_inner).insert(line.clone()) {
        crate::Console::stdio().write_error_line(&line);
    }
}

/// Returns the credentials that a file has itself.
fn lookup_in_auths(file: &ConfigFile, key: &str) -> Option<RegistryAuth> {
    // Entries are empty if a helper has their credentials.
    let is_set = |auth: &RegistryAuth| {
        [&auth.username, &auth.identitytoken, &auth.registrytoken].iter().any(|text| !text.is_empty())
    };
    keys_of(file, key).into_iter().filter_map(|key| file.get(&key)).find(is_set)
}

/// Returns the keys of a file that stand for a registry, with any scheme and path. The exact one is the first.
fn keys_of(file: &ConfigFile, key: &str) -> Vec<String> {
    let mut keys: Vec<String> =
        file.auth_keys().filter(|other| registry_key(other) == key).cloned().collect();
    keys.sort_by_key(|other| other != key);
    keys
}

/// Returns the host of a registry's address.
fn host_of(address: &str) -> &str {
    let without_scheme =
        address.strip_prefix("https://").or_else(|| address.strip_prefix("http://")).unwrap_or(address);
    without_scheme.split('/').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_selected_by_the_registry_of_the_image() {
        let config = format!(
            r#"{{"auths":{{"{DOCKER_HUB}":{{"auth":"aHViOnNlY3JldA=="}},"registry.example:5000":{{"auth":"bWU6cGFzczp3b3Jk"}}}}}}"#
        );
        let file = ConfigFile::parse(&config).unwrap();

        let auth = lookup(&file, "registry.example:5000");
        assert_eq!((auth.username.as_str(), auth.password.as_str()), ("me", "pass:word"));
        assert_eq!(lookup(&file, "docker.io").username, "hub");
        assert!(lookup(&file, "other.example").is_anonymous());
        assert_eq!(lookup(&ConfigFile::parse("").unwrap(), "docker.io").to_header(), "e30=");
    }

    #[test]
    fn entries_are_found_in_all_forms() {
        for (registry, entries) in [
            ("a.lan:5000", r#""a.lan:5000": {"username": "u", "password": "p"}"#),
            ("a.lan:5000", r#""https://a.lan:5000/v1/": {"auth": "dTpw"}"#),
            ("a.lan", r#""a.lan": {}, "http://a.lan/": {"auth": "dTpw"}"#),
            ("z.lan", r#""https://z.lan": {"auth": "eDp5"}, "z.lan": {"auth": "dTpw"}"#),
            ("docker.io", r#""docker.io": {"auth": "dTpw"}"#),
        ] {
            let file = ConfigFile::parse(&format!("{{\"auths\": {{{entries}}}}}")).unwrap();

            let auth = lookup(&file, registry);

            assert_eq!((auth.username.as_str(), auth.password.as_str()), ("u", "p"), "{entries}");
            assert!(lookup(&file, "a.lan:5001").is_anonymous(), "{entries}");
        }
        let token = ConfigFile::parse(r#"{"auths": {"a.lan": {"registrytoken": "t"}}}"#).unwrap();
        assert_eq!(lookup(&token, "a.lan").registrytoken, "t");
    }

    #[test]
    fn registry_addresses_are_normalized() {
        for (registry, expected) in [
            ("docker.io", DOCKER_HUB),
            ("https://index.docker.io/v1/", DOCKER_HUB),
            ("registry.example:5000", "registry.example:5000"),
            ("https://registry.example/v2/", "registry.example"),
        ] {
            assert_eq!(registry_key(registry), expected);
        }
    }
}
