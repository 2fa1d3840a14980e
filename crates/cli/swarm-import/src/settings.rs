//! The settings of the swarm, which are compared and not imported.

use crate::swarm_state::State;
use crate::view::{Settings, View};

use crate::finding::Findings;
use crate::{Cluster, Finding, Level};

/// Returns the value in Swarm, if it has one that Drover does not.
fn difference<T: PartialEq + serde::Serialize>(swarm: Option<T>, drover: Option<T>) -> Option<String> {
    if swarm == drover { None } else { serde_json::to_string(&swarm?).ok() }
}

fn report_differences<'a>(swarm: Settings<'a>, drover: Settings<'a>, findings: &mut Findings) {
    for (name, value, command) in [
        (
            "Spec.EncryptionConfig.AutoLockManagers",
            difference(swarm.autolock(), drover.autolock()),
            "swarm update --autolock",
        ),
        (
            "Spec.Orchestration.TaskHistoryRetentionLimit",
            difference(swarm.task_history_limit(), drover.task_history_limit()),
            "swarm update --task-history-limit",
        ),
        (
            "Spec.CAConfig.NodeCertExpiry",
            difference(swarm.certificate_expiry(), drover.certificate_expiry()),
            "swarm update --cert-expiry",
        ),
        (
            "Spec.TaskDefaults.LogDriver.Name",
            difference(swarm.log_driver(), drover.log_driver()),
            "daemon --log-driver",
        ),
        (
            "DefaultAddrPool",
            difference(swarm.address_pool(), drover.address_pool()),
            "swarm init --default-addr-pool",
        ),
        (
            "SubnetSize",
            difference(swarm.subnet_size(), drover.subnet_size()),
            "swarm init --default-addr-pool-mask-length",
        ),
    ] {
        let Some(value) = value else { continue };
        findings.add(Level::Ignored, &format!("{name} is {value} in Swarm: see 'drover {command}'"));
    }
}

pub(crate) fn compare(state: &State, cluster: &Cluster) -> Vec<Finding> {
    let mut findings = Findings::about("cluster", "settings");
    for swarm in &state.clusters {
        findings.list.extend(Findings::with_unknown_fields("cluster", swarm).list);
        report_differences(swarm.json.settings_view(), cluster.settings.settings_view(), &mut findings);
        if !swarm.json.object_view().spec().external_cas().is_empty() {
            findings.add(Level::Ignored, "Spec.CAConfig.ExternalCAs: the managers are the only CA");
        }
    }
    for volume in &state.volumes {
        let object = format!("volume {}", volume.json.object_view().spec().name());
        findings.list.push(Finding {
            level: Level::Ignored,
            object,
            message: "cluster volumes are not supported".into(),
        });
    }
    findings.list
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_settings_that_swarm_has_with_another_value_are_reported() {
        let swarm = json!({"DefaultAddrPool": ["10.9.0.0/16"], "SubnetSize": 24,
            "Spec": {"Orchestration": {"TaskHistoryRetentionLimit": -1}}});
        let drover = json!({"DefaultAddrPool": ["10.0.0.0/8"], "SubnetSize": 24,
            "Spec": {"CAConfig": {"NodeCertExpiry": 1}}});
        let mut findings = Findings::about("cluster", "settings");

        report_differences(swarm.settings_view(), drover.settings_view(), &mut findings);

        let reported: Vec<&str> =
            findings.list.iter().filter_map(|it| it.message.split(" in Swarm").next()).collect();
        assert_eq!(
            reported,
            ["Spec.Orchestration.TaskHistoryRetentionLimit is -1", r#"DefaultAddrPool is ["10.9.0.0/16"]"#]
        );
    }
}
