//! The objects that a stack has in the cluster.

use crate::{NetworkInspect, Secret, SecretKind, Service};

/// All objects with the label of a stack.
#[derive(Default)]
pub struct StackObjects {
    pub networks: Vec<NetworkInspect>,
    pub secrets: Vec<Secret>,
    pub configs: Vec<Secret>,
    /// Networks are referred to by name, as in compose files.
    pub services: Vec<Service>,
}

impl StackObjects {
    /// Returns the secrets or the configs.
    pub fn secrets_of_kind(&self, kind: SecretKind) -> &[Secret] {
        match kind {
            SecretKind::Secret => &self.secrets,
            SecretKind::Config => &self.configs,
        }
    }

    /// Returns a service by its name.
    pub fn service(&self, name: &str) -> Option<&Service> {
        self.services.iter().find(|service| service.spec.name == name)
    }

    /// Returns `true` if the stack has no objects.
    pub fn is_empty(&self) -> bool {
        self.networks.is_empty()
            && self.secrets.is_empty()
            && self.configs.is_empty()
            && self.services.is_empty()
    }

    /// Returns a fingerprint that changes with any object. It is FNV-1a, which is short and needs no library.
    pub fn fingerprint(&self) -> String {
        let mut lines: Vec<String> = Vec::new();
        for service in &self.services {
            let mut spec = service.spec.clone();
            // A deployment keeps this number, whatever it is by then.
            spec.mode.replicated.take_if(|_| service.spec.autoscale_bounds().is_some());
            lines.push(format!("{} {}", service.id, serde_json::to_string(&spec).unwrap_or_default()));
        }
        lines.extend(self.networks.iter().map(|network| network.id.clone()));
        lines.extend(self.secrets.iter().chain(&self.configs).map(|secret| secret.id.clone()));
        lines.sort();
        let hash = lines.join("\n").bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        format!("{hash:016x}")
    }
}
