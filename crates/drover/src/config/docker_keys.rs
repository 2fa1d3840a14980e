//! Keys of Docker's `daemon.json` that have no equivalent. A file that was written for Docker still works.

use serde_json::Value;

/// Keys whose absence changes little for containers: storage drivers, containerd, and details of Docker's networks.
const WITHOUT_EFFECT: &[&str] = &[
    "allow-direct-routing",
    "allow-nondistributable-artifacts",
    "bip6",
    "builder",
    "containerd",
    "containerd-namespace",
    "containerd-plugin-namespace",
    "default-gateway",
    "default-gateway-v6",
    "experimental",
    "features",
    "firewall-backend",
    "fixed-cidr",
    "init-path",
    "ip-forward",
    "ip-masq",
    "ip6tables",
    "iptables",
    "log-format",
    "network-control-plane-mtu",
    "oom-score-adjust",
    "pidfile",
    "raw-logs",
    "runtimes",
    "shutdown-timeout",
    "storage-driver",
    "storage-opts",
    "swarm-default-advertise-addr",
    "userland-proxy",
    "userland-proxy-path",
];

/// Keys that restrict containers, with the consequence of their absence.
const RESTRICTIONS: &[(&str, &str)] = &[
    ("bridge", "containers are connected to Drover's own bridge"),
    ("default-network-opts", "networks have only the options with which they are created"),
    ("default-runtime", "containers run without this runtime, on the kernel of the host"),
    ("selinux-enabled", "containers have no SELinux labels"),
    ("userns-remap", "root in containers is root on the host"),
];

/// Returns `true` for a key that Docker has.
pub fn contains(key: &str) -> bool {
    WITHOUT_EFFECT.contains(&key) || consequence(key).is_some()
}

/// Returns the warning for a key that no setting has taken, unless it sets nothing.
pub fn warning(key: &str, value: &Value) -> Option<String> {
    if is_default(key, value) {
        return None;
    }
    Some(match consequence(key) {
        Some(consequence) => format!("not supported: {consequence}"),
        None if contains(key) => "not supported, without effect".to_owned(),
        None => "unknown key, without effect".to_owned(),
    })
}

fn consequence(key: &str) -> Option<&'static str> {
    RESTRICTIONS.iter().find(|(name, _)| *name == key).map(|(_, consequence)| *consequence)
}

/// Returns `true` for a value that asks for what Drover does anyway.
fn is_default(key: &str, value: &Value) -> bool {
    match (key, value) {
        ("iptables" | "ip6tables" | "ip-forward" | "ip-masq", Value::Bool(is_enabled)) => *is_enabled,
        ("storage-driver", Value::String(driver)) => matches!(driver.as_str(), "" | "overlay2" | "overlayfs"),
        ("default-runtime", Value::String(runtime)) => matches!(runtime.as_str(), "" | "runc"),
        (_, Value::Null | Value::Bool(false)) => true,
        (_, Value::Bool(true) | Value::Number(_)) => false,
        (_, Value::String(text)) => text.is_empty(),
        (_, Value::Array(items)) => items.is_empty(),
        (_, Value::Object(fields)) => fields.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_values_that_make_a_difference_are_reported() {
        for (key, value, expected) in [
            ("storage-driver", json!("overlay2"), None),
            ("storage-driver", json!("zfs"), Some("not supported, without effect")),
            ("iptables", json!(true), None),
            ("iptables", json!(false), Some("not supported, without effect")),
            ("default-runtime", json!("runc"), None),
            ("userns-remap", json!(""), None),
            ("userns-remap", json!("default"), Some("not supported: root in containers is root on the host")),
        ] {
            assert_eq!(warning(key, &value).as_deref(), expected, "{key}: {value}");
        }
    }
}
