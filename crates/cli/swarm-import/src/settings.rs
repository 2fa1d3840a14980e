//! The settings of the swarm, which are compared and not imported.

use crate::swarm_state::State;
use crate::view::View;

use crate::finding::Findings;
use crate::{Cluster, Finding, Level};

/// Each setting, and how it is made in Drover.
const SETTINGS: [(&str, &str); 6] = [
    ("/Spec/EncryptionConfig/AutoLockManagers", "swarm update --autolock"),
    ("/Spec/Orchestration/TaskHistoryRetentionLimit", "swarm update --task-history-limit"),
    ("/Spec/CAConfig/NodeCertExpiry", "swarm update --cert-expiry"),
    ("/Spec/TaskDefaults/LogDriver/Name", "daemon --log-driver"),
    ("/DefaultAddrPool", "swarm init --default-addr-pool"),
    ("/SubnetSize", "swarm init --default-addr-pool-mask-length"),
];

pub(crate) fn compare(state: &State, cluster: &Cluster) -> Vec<Finding> {
    let mut findings = Findings::about("cluster", "settings");
    for swarm in &state.clusters {
        findings.list.extend(Findings::with_unknown_fields("cluster", swarm).list);
        for (pointer, command) in SETTINGS {
            let Some(value) = swarm.json.pointer(pointer) else { continue };
            if !value.is_null() && Some(value) != cluster.settings.pointer(pointer) {
                let name = pointer[1..].replace('/', ".");
                findings.add(Level::Ignored, &format!("{name} is {value} in Swarm: see 'drover {command}'"));
            }
        }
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
