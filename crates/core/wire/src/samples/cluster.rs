//! Random cluster objects.

use super::*;

pub(crate) fn cluster() -> BoxedStrategy<Cluster> {
    let secrets = (text(), text(), text(), text(), text(), maybe(root_rotation()));
    let pools = (vec(subnet(), 0..3), any::<u8>(), any::<u16>(), maybe(subnet()), any::<Option<u32>>());
    let removed_nodes = btree_map(node_id(), any::<i64>().prop_map(Timestamp), 0..3);
    (
        cluster_id(),
        meta(),
        cluster_spec(),
        secrets,
        pools,
        removed_nodes,
        (btree_map(text(), user(), 0..3), registry_logins(), any::<bool>(), maybe(backup::target())),
        (maybe(routes::account()), btree_map(text(), dns_name(), 0..3), any::<Option<i64>>()),
        (maybe(upgrade_lock()), maybe(encryption::state()), any::<Option<u32>>(), active_format()),
    )
        .prop_map(|(id, meta, spec, secrets, pools, removed_nodes, access, traffic, state)| {
            let (acme_account, dns_names, restored_at) = traffic;
            let (upgrade_lock, encryption, path_mtu, format) = state;
            let (users, registry_logins, has_image_tags, backup_target) = access;
            let (certificate_pem, key_pem, worker, manager, unlock_key, root_rotation) = secrets;
            let (address_pools, subnet_prefix, data_path_port, last_subnet, last_vni) = pools;
            Cluster {
                id,
                meta,
                spec,
                root_ca: RootCa { certificate_pem, key_pem },
                root_rotation,
                join_tokens: JoinTokens { worker, manager },
                unlock_key: UnlockKey(unlock_key),
                address_pools,
                subnet_prefix,
                data_path_port,
                archive_key: model::SecretData(vec![subnet_prefix]),
                last_subnet,
                last_vni,
                removed_nodes,
                users,
                registry_logins,
                backup_target,
                restored_at: restored_at.map(Timestamp),
                acme_account,
                dns_names,
                upgrade_lock,
                encryption,
                path_mtu,
                has_image_tags,
                format,
            }
        })
        .boxed()
}

pub(super) fn active_format() -> impl Strategy<Value = model::FormatVersion> {
    select(vec![model::FormatVersion::V4, model::FormatVersion::PREVIOUS, model::FormatVersion::CURRENT])
}

fn dns_name() -> BoxedStrategy<DnsName> {
    let address =
        || prop_oneof![any::<[u8; 4]>().prop_map(IpAddr::from), any::<[u8; 16]>().prop_map(IpAddr::from)];
    let failing = (time(), text()).prop_map(|(since, message)| DnsStatus::Failing { since, message });
    let status =
        prop_oneof![Just(DnsStatus::Pending), Just(DnsStatus::Current), Just(DnsStatus::Suspended), failing];
    let record = (any::<Option<u32>>(), time(), maybe(time()), any::<u32>()).prop_map(
        |(ttl_seconds, cached_until, serving_since, failures)| AddressRecord {
            ttl_seconds,
            cached_until,
            serving_since,
            failures,
        },
    );
    (text(), status, btree_map(address(), record, 0..3), vec(address(), 0..3))
        .prop_map(|(secret, status, records, foreign)| DnsName {
            secret,
            status,
            records,
            foreign: foreign.into_iter().collect(),
        })
        .boxed()
}

fn upgrade_lock() -> impl Strategy<Value = model::UpgradeLock> {
    (maybe(node_id()), text(), time()).prop_map(|(node, text, expires_at)| {
        let holder = match node {
            Some(node) => model::UpgradeHolder::Installation { node, digest: text },
            None => model::UpgradeHolder::Client(text),
        };
        model::UpgradeLock { holder, expires_at }
    })
}

fn user() -> impl Strategy<Value = User> {
    (select(UserRole::ALL.to_vec()), vec(text(), 0..3), any::<Vec<u8>>(), time(), time()).prop_map(
        |(role, stacks, certificate_digest, created_at, expires_at)| User {
            role,
            stacks,
            grants: certificate_digest
                .iter()
                .take(2)
                .map(|byte| model::Grant { kind: model::GrantKind::Secret, value: byte.to_string() })
                .collect(),
            addresses: certificate_digest.iter().take(2).map(|byte| format!("m{byte}:2376")).collect(),
            has_restricted_reads: created_at < expires_at,
            previous_certificates: certificate_digest
                .iter()
                .take(2)
                .map(|byte| model::PreviousCertificate { digest: vec![*byte], accepted_until: expires_at })
                .collect(),
            certificate_digest,
            created_at,
            expires_at,
        },
    )
}

pub(super) fn tls_info() -> impl Strategy<Value = TlsInfo> {
    (text(), any::<Vec<u8>>(), any::<Vec<u8>>()).prop_map(|(root_pem, issuer_subject, issuer_public_key)| {
        TlsInfo { trust_root_pem: root_pem, issuer_subject, issuer_public_key }
    })
}

fn root_rotation() -> impl Strategy<Value = RootRotation> {
    (text(), text(), text(), tls_info(), text(), text()).prop_map(
        |(certificate_pem, key_pem, cross_signed_pem, tls_info, worker, manager)| RootRotation {
            root_ca: RootCa { certificate_pem, key_pem },
            cross_signed_pem,
            tls_info,
            join_tokens: JoinTokens { worker, manager },
        },
    )
}

fn raft_spec() -> impl Strategy<Value = RaftSpec> {
    any::<(u64, u64, u64, u32, u32)>().prop_map(
        |(interval, old_snapshots, for_slow_followers, election_tick, heartbeat_tick)| RaftSpec {
            snapshot_interval: interval,
            keep_old_snapshots: old_snapshots,
            entries_for_slow_followers: for_slow_followers,
            election_tick,
            heartbeat_tick,
        },
    )
}

fn cluster_spec() -> BoxedStrategy<ClusterSpec> {
    let rest = (any::<bool>(), any::<u64>(), maybe(log_driver()));
    (text(), labels(), any::<i64>(), raft_spec(), span(), span(), rest)
        .prop_map(|(name, labels, task_history_limit, raft, heartbeat_period, certificate_validity, rest)| {
            let (autolock, ca_force_rotate, log_driver) = rest;
            ClusterSpec {
                name,
                labels: labels.into(),
                task_history_limit,
                raft,
                heartbeat_period,
                certificate_validity,
                autolock,
                ca_force_rotate,
                log_driver,
            }
        })
        .boxed()
}
