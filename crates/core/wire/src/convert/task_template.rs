//! Conversion of versioned task templates.

use model::{OneOff, RegistryAuth, TaskTemplate, Timestamp};

use crate::field::{convert_list, convert_optional, convert_required, to_messages, to_optional_message};
use crate::{Error, pb};

impl From<&TaskTemplate> for pb::TaskTemplate {
    fn from(spec: &TaskTemplate) -> Self {
        let TaskTemplate {
            id,
            meta,
            service_name,
            service_labels,
            task,
            endpoint,
            registry_auth,
            registry_logins,
            node_networks,
            excludes_other_servers,
            one_off,
        } = spec;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            service_name: service_name.clone(),
            service_labels: service_labels.to_map(),
            task: Some(task.into()),
            endpoint: Some(endpoint.into()),
            registry_auth: to_optional_message(registry_auth),
            registry_logins: to_messages(registry_logins),
            node_networks: to_messages(node_networks),
            excludes_other_servers: *excludes_other_servers,
            one_off: to_optional_message(one_off),
        }
    }
}

impl TryFrom<pb::TaskTemplate> for TaskTemplate {
    type Error = Error;

    fn try_from(spec: pb::TaskTemplate) -> Result<Self, Error> {
        let pb::TaskTemplate {
            id,
            meta,
            service_name,
            service_labels,
            task,
            endpoint,
            registry_auth,
            registry_logins,
            node_networks,
            excludes_other_servers,
            one_off,
        } = spec;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            service_name,
            service_labels: service_labels.into(),
            task: convert_required(task, "task")?,
            endpoint: convert_required(endpoint, "endpoint")?,
            registry_auth: convert_optional(registry_auth, "registry_auth")?,
            registry_logins: convert_list(registry_logins, "registry_logins")?,
            node_networks: convert_list(node_networks, "node_networks")?,
            excludes_other_servers,
            one_off: convert_optional(one_off, "one_off")?,
        })
    }
}

impl From<&OneOff> for pb::OneOff {
    fn from(one_off: &OneOff) -> Self {
        let OneOff { service, may_start, expires_at } = *one_off;
        Self { service: Some(service.into()), may_start, expires_at: expires_at.0 }
    }
}

impl TryFrom<pb::OneOff> for OneOff {
    type Error = Error;

    fn try_from(one_off: pb::OneOff) -> Result<Self, Error> {
        let pb::OneOff { service, may_start, expires_at } = one_off;
        Ok(Self {
            service: convert_required(service, "service")?,
            may_start,
            expires_at: Timestamp(expires_at),
        })
    }
}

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
