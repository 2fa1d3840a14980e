//! The settings for registries and proxies, as `docker info` shows them.

use engine_json as json;
use image::{InsecureRegistry, RegistryConfig};
use serde_json::json;

/// The key under which clients store the credentials for Docker Hub.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";
/// The networks whose registries may always use plain HTTP.
const LOOPBACK: [&str; 2] = ["::1/128", "127.0.0.0/8"];

/// Returns the fields of `GET /info` on registries and proxies. The credentials of proxies are masked.
pub(super) fn describe(config: &RegistryConfig) -> json::Info {
    let mirrors: Vec<String> = config.mirrors.iter().map(ToString::to_string).collect();
    let hub = json!({ "Name": "docker.io", "Mirrors": mirrors, "Secure": true, "Official": true });
    let mut registries = json::RegistryConfig {
        insecure_registry_cidrs: LOOPBACK.map(str::to_owned).into(),
        index_configs: [("docker.io".to_owned(), hub)].into(),
        mirrors: Some(mirrors),
    };
    for entry in &config.insecure_registries {
        let (name, networks) = (entry.to_string(), &mut registries.insecure_registry_cidrs);
        match entry {
            InsecureRegistry::Network(_) if networks.contains(&name) => {}
            InsecureRegistry::Network(_) => networks.push(name),
            InsecureRegistry::Host(_) => {
                let index = json!({ "Name": name, "Mirrors": [], "Secure": false, "Official": false });
                registries.index_configs.entry(name).or_insert(index);
            }
        }
    }
    let proxies = &config.proxies;
    json::Info {
        index_server_address: DOCKER_HUB.to_owned(),
        registry_config: registries,
        http_proxy: proxies.http.as_ref().map(ToString::to_string).unwrap_or_default(),
        https_proxy: proxies.https.as_ref().map(ToString::to_string).unwrap_or_default(),
        no_proxy: proxies.no_proxy.to_string(),
        ..json::Info::default()
    }
}
