//! Warnings about security options and limits that have no effect on this host.

use engine_json::container::{HostConfig, Resources};

/// Returns warnings for SELinux labels, which containers do not get. Compose files request them routinely.
pub(super) fn labels(config: &HostConfig) -> impl Iterator<Item = String> {
    let is_label = |option: &&String| {
        let value = option.strip_prefix("label=").or(option.strip_prefix("label:"));
        value.is_some_and(|value| value != "disable")
    };
    let labels = config.security_opt.iter().filter(is_label);
    labels.map(|option| format!("The security option {option} is ignored: containers have no SELinux labels"))
}

/// Returns warnings for the limits that only cgroup version 1 has.
pub fn in_cgroup_v2(limits: &Resources) -> Vec<String> {
    let fields = [
        ("MemorySwappiness", limits.memory_swappiness.is_some_and(|value| value >= 0)),
        ("OomKillDisable", limits.oom_kill_disable == Some(true)),
    ];
    let set = fields.into_iter().filter(|(_, is_set)| *is_set);
    set.map(|(name, _)| format!("{name} is ignored: cgroup v2 does not support it")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_that_would_have_an_effect_cause_a_warning() {
        let json = r#"{"SecurityOpt": ["label=disable", "label:type:web_t", "no-new-privileges"],
            "MemorySwappiness": -1, "OomKillDisable": true}"#;
        let config: HostConfig = engine_json::decode(json.as_bytes()).unwrap();

        assert!(
            matches!(&labels(&config).collect::<Vec<_>>()[..], [one] if one.contains("label:type:web_t"))
        );
        assert_eq!(
            in_cgroup_v2(&config.resources),
            ["OomKillDisable is ignored: cgroup v2 does not support it"]
        );
    }
}
