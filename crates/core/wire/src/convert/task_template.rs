//! Conversion of versioned task templates.

use model::{OneOff, RegistryAuth, TaskTemplate};

use crate::pb;

messages! {
    TaskTemplate {
        id, meta, service_name, service_labels, task, endpoint, registry_auth, registry_logins, node_networks,
        excludes_other_servers, one_off,
    }
    OneOff { service, may_start, expires_at }
}

nested!(RegistryAuth as pb::RegistryAuth);

impl From<&RegistryAuth> for pb::RegistryAuth {
    fn from(RegistryAuth(header): &RegistryAuth) -> Self {
        Self { header: header.clone() }
    }
}

impl From<pb::RegistryAuth> for RegistryAuth {
    fn from(pb::RegistryAuth { header }: pb::RegistryAuth) -> Self {
        Self(header)
    }
}
