//! Random objects for tests, with any value in every field.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use image_reference::{Digest, RepositoryName, Tag};
use model::*;
use proptest::collection::{btree_map, vec};
use proptest::option::of as maybe;
use proptest::prelude::*;
use proptest::sample::select;
use store::{Change, Conflict, Key, Object};

use crate::entry::LogEntry;

mod backup;
mod cluster;
mod encryption;
mod item;
mod node;
mod routes;
mod run;
mod service;
mod task_spec;
mod volume;

pub(crate) use cluster::cluster;
use cluster::tls_info;
pub(crate) use item::item;
use node::node;
pub(crate) use service::service_with_revisions;
use service::{endpoint_spec, port, service};
use task_spec::task_spec;

fn text() -> BoxedStrategy<String> {
    "\\PC{0,6}".boxed()
}

fn texts() -> BoxedStrategy<Vec<String>> {
    vec(text(), 0..3).boxed()
}

fn labels() -> BoxedStrategy<Labels> {
    btree_map(text(), text(), 0..3).boxed()
}

fn span() -> impl Strategy<Value = Duration> {
    (any::<u64>(), 0..1_000_000_000u32).prop_map(|(seconds, nanos)| Duration::new(seconds, nanos))
}

fn time() -> impl Strategy<Value = Timestamp> {
    any::<i64>().prop_map(Timestamp)
}

fn version() -> impl Strategy<Value = Version> {
    any::<u64>().prop_map(Version)
}

fn spec_version() -> impl Strategy<Value = SpecVersion> {
    any::<u32>().prop_map(SpecVersion)
}

fn node_id() -> impl Strategy<Value = NodeId> {
    any::<u128>().prop_map(NodeId::from_bits)
}

fn service_id() -> impl Strategy<Value = ServiceId> {
    any::<u128>().prop_map(ServiceId::from_bits)
}

pub(crate) fn task_id() -> impl Strategy<Value = TaskId> {
    any::<u128>().prop_map(TaskId::from_bits)
}

fn network_id() -> impl Strategy<Value = NetworkId> {
    any::<u128>().prop_map(NetworkId::from_bits)
}

fn secret_id() -> impl Strategy<Value = SecretId> {
    any::<u128>().prop_map(SecretId::from_bits)
}

fn cluster_id() -> impl Strategy<Value = ClusterId> {
    any::<u128>().prop_map(ClusterId::from_bits)
}

fn template_id() -> impl Strategy<Value = TaskTemplateId> {
    (service_id(), spec_version()).prop_map(|(service, version)| TaskTemplateId { service, version })
}

fn meta() -> impl Strategy<Value = Meta> {
    (version(), time(), time()).prop_map(|(version, created_at, updated_at)| Meta {
        version,
        created_at,
        updated_at,
    })
}

fn address() -> impl Strategy<Value = Ipv4Addr> {
    any::<u32>().prop_map(Ipv4Addr::from_bits)
}

fn subnet() -> impl Strategy<Value = Subnet> {
    (address(), 0..=32u8).prop_map(|(base, prefix)| Subnet { base, prefix })
}

fn log_driver() -> impl Strategy<Value = LogDriver> {
    (text(), labels()).prop_map(|(name, options)| LogDriver { name, options })
}

fn role() -> impl Strategy<Value = Role> {
    select(vec![Role::Worker, Role::Manager])
}

fn platform() -> impl Strategy<Value = Platform> {
    (text(), text()).prop_map(|(architecture, os)| Platform { architecture, os })
}

fn generic() -> impl Strategy<Value = Vec<GenericResource>> {
    let one = prop_oneof![
        (text(), text()).prop_map(|(kind, value)| GenericResource::Named { kind, value }),
        (text(), any::<i64>()).prop_map(|(kind, value)| GenericResource::Discrete { kind, value }),
    ];
    vec(one, 0..3)
}

fn registry_logins() -> BoxedStrategy<Vec<model::RegistryLogin>> {
    let login = (text(), maybe(text()), text(), text().prop_map(RegistryAuth), time()).prop_map(
        |(registry, stack, username, auth, updated_at)| model::RegistryLogin {
            registry,
            stack,
            username,
            auth,
            updated_at,
        },
    );
    vec(login, 0..3).boxed()
}

fn spec() -> BoxedStrategy<TaskTemplate> {
    let auth = maybe(text().prop_map(RegistryAuth));
    let one_off = (service_id(), any::<bool>(), time()).prop_map(|(service, may_start, expires_at)| OneOff {
        service,
        may_start,
        expires_at,
    });
    (
        template_id(),
        meta(),
        text(),
        labels(),
        task_spec(),
        endpoint_spec(),
        auth,
        (registry_logins(), vec(network(), 0..2)),
        maybe(one_off),
    )
        .prop_map(
            |(
                id,
                meta,
                service_name,
                service_labels,
                task,
                endpoint,
                registry_auth,
                (registry_logins, node_networks),
                one_off,
            )| {
                TaskTemplate {
                    id,
                    meta,
                    service_name,
                    service_labels: service_labels.into(),
                    task,
                    endpoint,
                    registry_auth,
                    registry_logins,
                    node_networks,
                    excludes_other_servers: id.version.0 % 2 == 0,
                    one_off,
                }
            },
        )
        .boxed()
}

fn task_state() -> impl Strategy<Value = TaskState> {
    select(TaskState::ALL.to_vec())
}

fn port_set() -> impl Strategy<Value = model::PortSet> {
    vec(any::<u16>(), 0..3).prop_map(model::PortSet::from_iter)
}

pub(crate) fn task_status() -> impl Strategy<Value = TaskStatus> {
    let container =
        (any::<u32>(), any::<i32>()).prop_map(|(pid, exit_code)| ContainerStatus { pid, exit_code });
    let text = || prop_oneof![Just("started".to_owned()), text()];
    let listeners = (port_set(), port_set(), port_set())
        .prop_map(|(open, closed, loopback)| model::Listeners { open, closed, loopback });
    let cause = (
        maybe(select(model::EndCause::ALL.to_vec())),
        maybe(select(vec![
            model::CheckFailure::Overloaded,
            model::CheckFailure::Unresponsive,
            model::CheckFailure::Unhealthy,
            model::CheckFailure::Restarting,
        ])),
    );
    (task_state(), time(), text(), text(), cause, maybe(container), vec(port(), 0..3), maybe(listeners))
        .prop_map(|(state, at, message, err, (cause, check_failure), container, ports, listeners)| {
            TaskStatus {
                state,
                at,
                message: message.into(),
                err: err.into(),
                cause,
                check_failure,
                container,
                ports: ports.into(),
                listeners: listeners.map(Into::into),
                mounts: cause.map(|_| {
                    model::MountReport {
                        exclusive: vec!["/db".into()],
                        nested_databases: vec!["/db".into()],
                        filled_directories: vec!["/mnt".into()],
                        anonymous: vec!["/tmp".into()],
                        written: vec!["/files".into()],
                        populated: vec!["/modules".into()],
                        sqlite: vec!["/data".into()],
                        has_unchanged_databases: true,
                        empty: vec!["/cache".into()],
                        local_databases: vec!["/srv".into()],
                        written_directories: vec![model::TaskVolume {
                            name: "/srv".into(),
                            id: Some(model::VolumeId::from_bits(7)),
                        }],
                    }
                    .into()
                }),
            }
        })
}

pub(crate) fn task() -> BoxedStrategy<Task> {
    let address = (network_id(), address()).prop_map(|(network, address)| TaskAddress { network, address });
    let from = (service_id(), spec_version(), any::<u32>(), any::<Option<model::RunNumber>>());
    let assigned = (vec(address, 0..3), generic(), vec(volume::task_volume(), 0..3));
    let ports = (port_set(), port_set(), port_set()).prop_map(
        |(targets, required, common): (model::PortSet, model::PortSet, model::PortSet)| {
            let moves = required.iter().map(port_move).collect();
            model::ExpectedPorts { targets, required, common, moves }
        },
    );
    (
        task_id(),
        meta(),
        from,
        task_state(),
        maybe(node_id()),
        assigned,
        (task_status(), maybe(time()), maybe(ports)),
    )
        .prop_map(|(id, meta, from, desired, node, assigned, (status, running_since, ports))| {
            let ((service, spec_version, slot, run), (addresses, generic, volumes)) = (from, assigned);
            Task {
                id,
                meta,
                service,
                spec_version,
                slot,
                desired_state: desired,
                node,
                addresses: addresses.into(),
                generic: generic.into(),
                volumes: volumes.into(),
                status,
                running_since,
                run,
                expected_ports: ports.map(Into::into),
                restarts: model::Restarts { total: slot, consecutive: slot / 2 },
                node_failures: node
                    .map(|node| model::NodeFailures { node, count: slot, last_at: meta.created_at })
                    .into_iter()
                    .collect(),
                is_job: run.is_some(),
                inheritance: node.map(|node| {
                    model::Inheritance {
                        hostname_id: Some(id),
                        preferred_node: Some(node),
                        filled_directories: vec!["/srv".into()],
                        node_with_files: Some(node),
                    }
                    .into()
                }),
                stop_request: running_since.map(|time| model::StopRequest {
                    cause: model::StopCause::Cluster,
                    is_provisional: time.0 % 2 == 0,
                }),
            }
        })
        .boxed()
}

fn attachment() -> impl Strategy<Value = Attachment> {
    (any::<u128>().prop_map(AttachmentId::from_bits), node_id(), text(), address(), texts())
        .prop_map(|(id, node, container, address, names)| Attachment { id, node, container, address, names })
}

fn network() -> BoxedStrategy<Network> {
    let auxiliary = prop::collection::btree_map(text(), address(), 0..3);
    let pool = (maybe(subnet()), maybe(subnet()), maybe(address()), auxiliary)
        .prop_map(|(subnet, range, gateway, auxiliary)| IpamPool { subnet, range, gateway, auxiliary });
    let ipam = (text(), labels(), vec(pool, 0..3)).prop_map(|(driver, options, pools)| Ipam {
        driver,
        options,
        pools,
    });
    let spec = (text(), labels(), text(), labels(), any::<[bool; 3]>(), ipam, text()).prop_map(
        |(name, labels, driver, driver_opts, [internal, attachable, ingress], ipam, config_from)| {
            NetworkSpec {
                config_from,
                name,
                labels,
                driver,
                driver_opts,
                internal,
                attachable,
                ingress,
                ipam,
            }
        },
    );
    let addresses_and_attachments = (maybe(address()), vec(attachment(), 0..3));
    (network_id(), meta(), spec, maybe(subnet()), any::<Option<u32>>(), addresses_and_attachments)
        .prop_map(|(id, meta, spec, subnet, vni, (last_address, attachments))| Network {
            id,
            meta,
            spec,
            subnet,
            vni,
            last_address,
            attachments,
        })
        .boxed()
}

fn secret_kind() -> impl Strategy<Value = SecretKind> {
    select(SecretKind::ALL.to_vec())
}

fn secret_mount() -> impl Strategy<Value = SecretMount> {
    (secret_kind(), secret_id(), text(), text(), any::<(u32, u32, u32)>()).prop_map(
        |(kind, id, name, target, (uid, gid, mode))| SecretMount { kind, id, name, target, uid, gid, mode },
    )
}

fn secret() -> BoxedStrategy<Secret> {
    let content = any::<Vec<u8>>().prop_map(SecretData);
    let spec = (text(), labels(), content, any::<bool>()).prop_map(|(name, labels, content, is_template)| {
        SecretSpec { name, labels, data: content, is_template }
    });
    (secret_id(), meta(), secret_kind(), spec)
        .prop_map(|(id, meta, kind, spec)| Secret { id, meta, kind, spec })
        .boxed()
}

fn digest() -> impl Strategy<Value = Digest> {
    any::<[u8; 4]>().prop_map(|content| Digest::of(&content))
}

fn image_tag() -> impl Strategy<Value = ImageTag> {
    let target = (text(), digest(), vec(node_id(), 0..3), any::<i64>().prop_map(Timestamp), any::<bool>())
        .prop_map(|(architecture, image, nodes, tagged_at, is_from_registry)| TagTarget {
            architecture,
            image,
            nodes,
            tagged_at,
            is_from_registry,
            superseded: (!is_from_registry).then(|| Digest::of(image.as_bytes())),
            has_run: !is_from_registry,
        });
    (meta(), text(), vec(target, 0..3)).prop_map(|(meta, name, targets)| ImageTag {
        meta,
        targets,
        ..ImageTag::new(&name)
    })
}

fn manifest_reference() -> impl Strategy<Value = ManifestReference> {
    let hints = (any::<bool>(), maybe(digest()), text())
        .prop_map(|(is_replaced, image, pushed_to)| model::ManifestHints { is_replaced, image, pushed_to });
    let repository = "[a-z]{1,3}(/[a-z]{1,3})?".prop_map(|name| name.parse::<RepositoryName>().unwrap());
    let kind = prop_oneof![
        "[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,5}"
            .prop_map(|tag| ManifestReferenceKind::Tag(tag.parse::<Tag>().unwrap())),
        (text(), maybe(digest()), hints).prop_map(|(media_type, subject, hints)| {
            ManifestReferenceKind::Manifest { media_type, subject, hints }
        }),
    ];
    let id = any::<u128>().prop_map(ManifestReferenceId::from_bits);
    (id, meta(), repository, digest(), kind).prop_map(|(id, meta, repository, digest, kind)| {
        ManifestReference { id, meta, repository, digest, kind }
    })
}

pub(crate) fn object() -> impl Strategy<Value = Object> {
    prop_oneof![
        cluster().prop_map(Object::from),
        node().prop_map(Object::from),
        service().prop_map(Object::from),
        spec().prop_map(Object::from),
        task().prop_map(Object::from),
        network().prop_map(Object::from),
        secret().prop_map(Object::from),
        image_tag().prop_map(Object::from),
        manifest_reference().prop_map(Object::from),
        routes::certificate().prop_map(Object::from),
        service::revision().prop_map(Object::from),
        backup::record().prop_map(Object::from),
        volume::binding().prop_map(Object::from),
        volume::operation().prop_map(Object::from),
        volume::standby().prop_map(Object::from),
    ]
}

fn key() -> impl Strategy<Value = Key> {
    prop_oneof![
        cluster_id().prop_map(Key::Cluster),
        node_id().prop_map(Key::Node),
        service_id().prop_map(Key::Service),
        template_id().prop_map(Key::TaskTemplate),
        task_id().prop_map(Key::Task),
        network_id().prop_map(Key::Network),
        service::revision_id().prop_map(Key::Revision),
        image_tag().prop_map(|tag| Key::ImageTag(tag.id)),
        secret_id().prop_map(Key::Secret),
        routes::certificate().prop_map(|certificate| Key::Certificate(certificate.id)),
        volume::binding().prop_map(|binding| Key::VolumeBinding(binding.id)),
        volume::standby().prop_map(|standby| Key::Standby(standby.id)),
        any::<u128>().prop_map(|bits| Key::ManifestReference(ManifestReferenceId::from_bits(bits))),
    ]
}

pub(crate) fn entry() -> impl Strategy<Value = LogEntry> {
    let change = prop_oneof![
        3 => object().prop_map(Change::Put),
        1 => (key(), version()).prop_map(|(key, version)| Change::Delete(key, version)),
    ];
    (time(), cluster::active_format(), vec(change, 0..6)).prop_map(|(at, format, changes)| LogEntry {
        at,
        format,
        changes,
    })
}

pub(crate) fn outcome() -> impl Strategy<Value = Result<u64, Conflict>> {
    prop_oneof![
        any::<u64>().prop_map(Ok),
        (key(), version(), maybe(version())).prop_map(|(key, based_on, current)| Err(Conflict::Stale {
            key,
            based_on,
            current
        })),
        (text(), key()).prop_map(|(name, holder)| Err(Conflict::NameTaken {
            kind: holder.kind(),
            name,
            holder
        })),
        key().prop_map(|key| Err(Conflict::AlreadyExists(key))),
        key().prop_map(|key| Err(Conflict::Missing(key))),
    ]
}

fn port_move(target: u16) -> model::PortMove {
    model::PortMove { version: model::SpecVersion(3), former: target / 2, target }
}
