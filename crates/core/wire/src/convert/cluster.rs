//! Conversion of the cluster object.

use model::{
    Cluster, ClusterSpec, FormatVersion, NodeId, RegistryLogin, RootRotation, Timestamp, UnlockKey,
    UpgradeHolder, UpgradeLock, User,
};

use crate::field::{
    convert_enum, convert_list, convert_number, convert_optional, convert_required, required, to_messages,
    to_optional_message,
};
use crate::{Error, pb};

impl From<&Cluster> for pb::Cluster {
    fn from(cluster: &Cluster) -> Self {
        let Cluster {
            id,
            meta,
            spec,
            root_ca,
            join_tokens,
            address_pools,
            subnet_prefix,
            data_path_port,
            archive_key,
            backup_target,
            last_subnet,
            last_vni,
            unlock_key,
            root_rotation,
            removed_nodes,
            users,
            registry_logins,
            acme_account,
            dns_names,
            upgrade_lock,
            encryption,
            path_mtu,
            has_image_tags,
            format,
        } = cluster;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            spec: Some(spec.into()),
            root_ca: Some(root_ca.into()),
            join_tokens: Some(join_tokens.into()),
            address_pools: to_messages(address_pools),
            subnet_prefix: (*subnet_prefix).into(),
            data_path_port: (*data_path_port).into(),
            archive_key: archive_key.0.clone().into(),
            last_subnet: to_optional_message(last_subnet),
            last_vni: *last_vni,
            unlock_key: unlock_key.0.clone(),
            root_rotation: to_optional_message(root_rotation),
            removed_nodes: removed_nodes.iter().map(pb::RemovedNode::from).collect(),
            users: users.iter().map(pb::User::from).collect(),
            registry_logins: to_messages(registry_logins),
            backup_target: to_optional_message(backup_target),
            acme_account: to_optional_message(acme_account),
            dns_names: dns_names.iter().map(pb::DnsName::from).collect(),
            upgrade_lock: to_optional_message(upgrade_lock),
            encryption: to_optional_message(encryption),
            path_mtu: *path_mtu,
            has_image_tags: *has_image_tags,
            format: format.number(),
        }
    }
}

impl TryFrom<pb::Cluster> for Cluster {
    type Error = Error;

    fn try_from(cluster: pb::Cluster) -> Result<Self, Error> {
        let pb::Cluster {
            id,
            meta,
            spec,
            root_ca,
            join_tokens,
            address_pools,
            subnet_prefix,
            data_path_port,
            archive_key,
            backup_target,
            last_subnet,
            last_vni,
            unlock_key,
            root_rotation,
            removed_nodes,
            users,
            registry_logins,
            acme_account,
            dns_names,
            upgrade_lock,
            encryption,
            path_mtu,
            has_image_tags,
            format,
        } = cluster;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            spec: convert_required(spec, "spec")?,
            root_ca: convert_required(root_ca, "root_ca")?,
            join_tokens: convert_required(join_tokens, "join_tokens")?,
            address_pools: convert_list(address_pools, "address_pools")?,
            subnet_prefix: convert_number(subnet_prefix, "subnet_prefix")?,
            data_path_port: convert_number(data_path_port, "data_path_port")?,
            archive_key: model::SecretData(archive_key.into()),
            last_subnet: convert_optional(last_subnet, "last_subnet")?,
            last_vni,
            unlock_key: UnlockKey(unlock_key),
            root_rotation: convert_optional(root_rotation, "root_rotation")?,
            removed_nodes: removed_nodes.into_iter().map(removed_node).collect::<Result<_, _>>()?,
            users: users.into_iter().map(user).collect::<Result<_, _>>()?,
            registry_logins: convert_list(registry_logins, "registry_logins")?,
            backup_target: convert_optional(backup_target, "backup_target")?,
            acme_account: acme_account.map(Into::into),
            dns_names: dns_names.into_iter().map(super::dns_name::entry).collect::<Result<_, _>>()?,
            upgrade_lock: upgrade_lock.map(Into::into),
            encryption: convert_optional(encryption, "encryption")?,
            path_mtu,
            has_image_tags,
            // Logs of the versions 1 to 4 state none.
            format: FormatVersion::new(format).max(FormatVersion::V4),
        })
    }
}

impl From<&RegistryLogin> for pb::RegistryLogin {
    fn from(login: &RegistryLogin) -> Self {
        let RegistryLogin { registry, stack, username, auth, updated_at } = login;
        Self {
            registry: registry.clone(),
            stack: stack.clone(),
            username: username.clone(),
            auth: Some(auth.into()),
            updated_at: updated_at.0,
        }
    }
}

impl TryFrom<pb::RegistryLogin> for RegistryLogin {
    type Error = Error;

    fn try_from(login: pb::RegistryLogin) -> Result<Self, Error> {
        let pb::RegistryLogin { registry, stack, username, auth, updated_at } = login;
        Ok(Self {
            registry,
            stack,
            username,
            auth: required(auth, "auth")?.into(),
            updated_at: Timestamp(updated_at),
        })
    }
}

impl From<&UpgradeLock> for pb::UpgradeLock {
    fn from(lock: &UpgradeLock) -> Self {
        let UpgradeLock { holder, expires_at } = lock;
        let (holder, node) = match holder {
            UpgradeHolder::Client(id) => (id.clone(), None),
            UpgradeHolder::Installation { node, digest } => (digest.clone(), Some((*node).into())),
        };
        Self { holder, node, expires_at: expires_at.0 }
    }
}

impl From<pb::UpgradeLock> for UpgradeLock {
    fn from(lock: pb::UpgradeLock) -> Self {
        let pb::UpgradeLock { holder, node, expires_at } = lock;
        let holder = match node {
            Some(node) => UpgradeHolder::Installation { node: node.into(), digest: holder },
            None => UpgradeHolder::Client(holder),
        };
        Self { holder, expires_at: Timestamp(expires_at) }
    }
}

impl From<(&NodeId, &Timestamp)> for pb::RemovedNode {
    fn from((node, expires_at): (&NodeId, &Timestamp)) -> Self {
        Self { node: Some((*node).into()), expires_at: expires_at.0 }
    }
}

fn removed_node(removed: pb::RemovedNode) -> Result<(NodeId, Timestamp), Error> {
    let pb::RemovedNode { node, expires_at } = removed;
    let node = required(node, "node").map_err(|error| error.within("removed_nodes"))?;
    Ok((node.into(), Timestamp(expires_at)))
}

impl From<(&String, &User)> for pb::User {
    fn from((name, user): (&String, &User)) -> Self {
        let User {
            role,
            stacks,
            grants,
            has_restricted_reads,
            addresses,
            certificate_digest,
            previous_certificates,
            created_at,
            expires_at,
        } = user;
        Self {
            name: name.clone(),
            role: pb::UserRole::from(*role).into(),
            stacks: stacks.clone(),
            grants: grants.iter().map(ToString::to_string).collect(),
            certificate_digest: certificate_digest.clone().into(),
            has_restricted_reads: *has_restricted_reads,
            addresses: addresses.clone(),
            previous_certificates: previous_certificates
                .iter()
                .map(|it| pb::PreviousCertificate {
                    digest: it.digest.clone().into(),
                    accepted_until: it.accepted_until.0,
                })
                .collect(),
            created_at: created_at.0,
            expires_at: expires_at.0,
        }
    }
}

fn user(user: pb::User) -> Result<(String, User), Error> {
    let pb::User {
        name,
        role,
        stacks,
        grants,
        has_restricted_reads,
        addresses,
        certificate_digest,
        previous_certificates,
        created_at,
        expires_at,
    } = user;
    let grants: Result<Vec<model::Grant>, model::Invalid> = grants.iter().map(|text| text.parse()).collect();
    let user = User {
        role: convert_enum(role, "role").map_err(|error| error.within("users"))?,
        stacks,
        grants: grants.map_err(|error| Error::field("users.grants", error.0))?,
        certificate_digest: certificate_digest.into(),
        has_restricted_reads,
        addresses,
        previous_certificates: previous_certificates
            .into_iter()
            .map(|it| model::PreviousCertificate {
                digest: it.digest.into(),
                accepted_until: Timestamp(it.accepted_until),
            })
            .collect(),
        created_at: Timestamp(created_at),
        expires_at: Timestamp(expires_at),
    };
    Ok((name, user))
}

impl From<&RootRotation> for pb::RootRotation {
    fn from(rotation: &RootRotation) -> Self {
        let RootRotation { root_ca, cross_signed_pem, tls_info, join_tokens } = rotation;
        Self {
            root_ca: Some(root_ca.into()),
            cross_signed_pem: cross_signed_pem.clone(),
            tls_info: Some(tls_info.into()),
            join_tokens: Some(join_tokens.into()),
        }
    }
}

impl TryFrom<pb::RootRotation> for RootRotation {
    type Error = Error;

    fn try_from(rotation: pb::RootRotation) -> Result<Self, Error> {
        let pb::RootRotation { root_ca, cross_signed_pem, tls_info, join_tokens } = rotation;
        Ok(Self {
            root_ca: convert_required(root_ca, "root_ca")?,
            cross_signed_pem,
            tls_info: convert_required(tls_info, "tls_info")?,
            join_tokens: convert_required(join_tokens, "join_tokens")?,
        })
    }
}

impl From<&ClusterSpec> for pb::ClusterSpec {
    fn from(spec: &ClusterSpec) -> Self {
        let ClusterSpec {
            name,
            labels,
            task_history_limit,
            raft,
            heartbeat_period,
            certificate_validity,
            autolock,
            ca_force_rotate,
            log_driver,
        } = spec;
        Self {
            name: name.clone(),
            labels: labels.to_map(),
            task_history_limit: *task_history_limit,
            raft: Some(raft.into()),
            heartbeat_period: Some(heartbeat_period.into()),
            certificate_validity: Some(certificate_validity.into()),
            autolock: *autolock,
            ca_force_rotate: *ca_force_rotate,
            log_driver: to_optional_message(log_driver),
        }
    }
}

impl TryFrom<pb::ClusterSpec> for ClusterSpec {
    type Error = Error;

    fn try_from(spec: pb::ClusterSpec) -> Result<Self, Error> {
        let pb::ClusterSpec {
            name,
            labels,
            task_history_limit,
            raft,
            heartbeat_period,
            certificate_validity,
            autolock,
            ca_force_rotate,
            log_driver,
        } = spec;
        Ok(Self {
            name,
            labels: labels.into(),
            task_history_limit,
            raft: convert_required(raft, "raft")?,
            heartbeat_period: convert_required(heartbeat_period, "heartbeat_period")?,
            certificate_validity: convert_required(certificate_validity, "certificate_validity")?,
            autolock,
            ca_force_rotate,
            log_driver: convert_optional(log_driver, "log_driver")?,
        })
    }
}

same!(RaftSpec {
    snapshot_interval,
    keep_old_snapshots,
    entries_for_slow_followers,
    election_tick,
    heartbeat_tick,
});
same!(RootCa { certificate_pem, key_pem });
same!(JoinTokens { worker, manager });
