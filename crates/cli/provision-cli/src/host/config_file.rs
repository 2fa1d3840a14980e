//! The keys that an installation adds to `daemon.json`.

use std::path::Path;

use provision::Api;
use serde_json::{Map, Value, json};

use super::{API_ADDRESS, DaemonSetup, SOCKET};

pub const PATH: &str = "/etc/drover/daemon.json";
/// The keys of Docker's file that name directories and sockets of dockerd.
const DOCKERD_KEYS: [&str; 3] = ["data-root", "exec-root", "hosts"];
/// The keys of that file that apply only on a host without dockerd.
const ADDRESS_KEYS: [&str; 3] = ["bip", "fixed-cidr-v6", "metrics-addr"];
const READ_ONLY_KEY: &str = "registry-port-read-only";

/// Returns the new content of [`PATH`] from the keys of the file in effect, or `None` if they suffice.
pub fn edit(
    mut keys: Map<String, Value>,
    setup: &DaemonSetup,
    group: Option<&str>,
    api: Api,
) -> Option<Value> {
    let new_group = group.filter(|_| setup.group.is_none());
    let lacks_api = api == Api::Open && !setup.has_api;
    let lacks_read_only = setup.is_new && !keys.contains_key(READ_ONLY_KEY);
    if new_group.is_none() && !lacks_api && !lacks_read_only {
        return None;
    }
    // The daemon reads one file only, so its own takes over the settings of Docker's.
    if setup.config_file.as_deref() != Some(Path::new(PATH)) {
        keys.retain(|key, _| !DOCKERD_KEYS.contains(&key.as_str()));
        keys.retain(|key, _| !setup.has_dockerd || !ADDRESS_KEYS.contains(&key.as_str()));
        keys.extend(setup.data_root_target.as_ref().map(|path| ("data-root".to_owned(), json!(path))));
    }
    keys.extend(new_group.map(|group| ("group".to_owned(), json!(group))));
    keys.extend(lacks_read_only.then(|| (READ_ONLY_KEY.to_owned(), json!(true))));
    if lacks_api {
        let hosts = keys.get("hosts").and_then(Value::as_array).filter(|hosts| !hosts.is_empty()).cloned();
        let mut hosts = hosts.unwrap_or_else(|| vec![json!(format!("unix://{SOCKET}"))]);
        hosts.push(json!(format!("tcp://{API_ADDRESS}")));
        keys.insert("hosts".to_owned(), hosts.into());
        keys.insert("tlsverify".to_owned(), true.into());
    }
    Some(keys.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_host_gets_a_read_only_registry_port() {
        let setup = DaemonSetup { is_new: true, ..DaemonSetup::default() };

        assert_eq!(edit(Map::new(), &setup, None, Api::Closed), Some(json!({READ_ONLY_KEY: true})));
    }

    #[test]
    fn settings_are_kept_except_for_the_directories_of_dockerd() {
        let keys = json!({"data-root": "/srv", "mtu": 1400}).as_object().unwrap().clone();
        let edited = |file: &str, group, api| {
            edit(
                keys.clone(),
                &DaemonSetup { config_file: Some(file.into()), ..DaemonSetup::default() },
                group,
                api,
            )
        };
        let hosts = ["unix:///run/drover.sock", "tcp://0.0.0.0:2376"];

        assert_eq!(edited(PATH, None, Api::Closed), None);
        assert_eq!(
            edited(PATH, None, Api::Open),
            Some(json!({"data-root": "/srv", "mtu": 1400, "hosts": hosts, "tlsverify": true}))
        );
        assert_eq!(
            edited("/etc/docker/daemon.json", Some("docker"), Api::Closed),
            Some(json!({"mtu": 1400, "group": "docker"}))
        );
    }
}
