//! Sample objects and random changes for tests.

use image_reference::{Digest, RepositoryName, Tag};
use model::{
    Availability, Cluster, ClusterId, ClusterSpec, ContainerSpec, Endpoint, EndpointSpec, JoinTokens, Labels,
    ManifestReference, ManifestReferenceId, ManifestReferenceKind, Meta, Mode, Network, NetworkId,
    NetworkSpec, Node, NodeId, NodeSpec, NodeState, NodeStatus, Role, RootCa, Secret, SecretId, SecretKind,
    SecretSpec, Service, ServiceId, ServiceSpec, SpecVersion, Task, TaskId, TaskSpec, TaskState, TaskStatus,
    TaskTemplate, TaskTemplateId, Timestamp, UnlockKey, Version,
};
use proptest::prelude::*;

use crate::{Change, Key, Object, View};

pub(crate) fn cluster(id: u128) -> Cluster {
    Cluster {
        id: ClusterId::from_bits(id),
        meta: Meta::default(),
        spec: ClusterSpec::default(),
        root_ca: RootCa { certificate_pem: String::new(), key_pem: String::new() },
        root_rotation: None,
        join_tokens: JoinTokens { worker: String::new(), manager: String::new() },
        unlock_key: UnlockKey::default(),
        address_pools: Vec::new(),
        subnet_prefix: 24,
        data_path_port: 4789,
        archive_key: Default::default(),
        backup_target: None,
        restored_at: None,
        last_subnet: None,
        last_vni: None,
        removed_nodes: Default::default(),
        registry_logins: Vec::new(),
        acme_account: None,
        dns_names: Default::default(),
        upgrade_lock: None,
        encryption: None,
        path_mtu: None,
        has_image_tags: true,
        format: model::FormatVersion::CURRENT,
        users: Default::default(),
    }
}

pub(crate) fn node(id: u128) -> Node {
    Node {
        id: NodeId::from_bits(id),
        meta: Meta::default(),
        spec: NodeSpec {
            name: String::new(),
            labels: Labels::new(),
            role: Role::Worker,
            availability: Availability::Active,
        },
        spec_based_on: Version(0),
        drain_mode: model::DrainMode::Immediate,
        drain_delay_end: None,
        role: Role::Worker,
        description: None,
        status: NodeStatus {
            state: NodeState::Ready,
            message: String::new(),
            address: None,
            restart_deadline: None,
        },
        number: None,
    }
}

fn task_spec() -> TaskSpec {
    TaskSpec {
        container: ContainerSpec { image: "nginx".into(), ..ContainerSpec::default() },
        resources: None,
        restart: None,
        placement: None,
        networks: Vec::new(),
        log_driver: None,
        force_update: 0,
    }
}

pub(crate) fn service(id: u128, name: &str) -> Service {
    Service {
        id: ServiceId::from_bits(id),
        meta: Meta::default(),
        spec: ServiceSpec {
            name: name.into(),
            labels: Default::default(),
            mode: Mode::Replicated { replicas: 1 },
            task: task_spec(),
            update: None,
            rollback: None,
            endpoint: EndpointSpec::default(),
        },
        spec_based_on: Version(0),
        spec_version: SpecVersion(1),
        revisions: Default::default(),
        tuning: Default::default(),
        spec_version_max: SpecVersion(1),
        endpoint: Endpoint::default(),
        update_status: None,
        created_by: String::new(),
        scaling_decisions: Vec::new(),
        request_check: Default::default(),
        rebalance: None,
        schedule_status: None,
        middleware_bindings: Default::default(),
        recorded_risks: Vec::new(),
    }
}

pub(crate) fn spec(service: u128, version: u32) -> TaskTemplate {
    TaskTemplate {
        id: TaskTemplateId { service: ServiceId::from_bits(service), version: SpecVersion(version) },
        meta: Meta::default(),
        service_name: "web".into(),
        service_labels: Default::default(),
        task: task_spec(),
        endpoint: EndpointSpec::default(),
        registry_auth: None,
        registry_logins: Vec::new(),
        node_networks: Vec::new(),
        excludes_other_servers: false,
        one_off: None,
    }
}

pub(crate) fn task(id: u128, service: u128) -> Task {
    Task {
        id: TaskId::from_bits(id),
        meta: Meta::default(),
        service: ServiceId::from_bits(service),
        spec_version: SpecVersion(1),
        slot: 1,
        desired_state: TaskState::Running,
        node: None,
        addresses: Box::default(),
        generic: Box::default(),
        status: TaskStatus::new(TaskState::New, Timestamp(0), ""),
        volumes: Box::default(),
        running_since: None,
        run: None,
        expected_ports: None,
        restarts: model::Restarts::default(),
        node_failures: Box::default(),
        is_job: false,
        stop_request: None,
        inheritance: None,
    }
}

pub(crate) fn network(id: u128, name: &str) -> Network {
    Network {
        id: NetworkId::from_bits(id),
        meta: Meta::default(),
        spec: NetworkSpec { name: name.into(), ..NetworkSpec::default() },
        subnet: None,
        vni: None,
        last_address: None,
        attachments: Vec::new(),
    }
}

pub(crate) fn secret(id: u128, name: &str) -> Secret {
    let kind = if id.is_multiple_of(2) { SecretKind::Config } else { SecretKind::Secret };
    let spec = SecretSpec { name: name.into(), ..SecretSpec::default() };
    Secret { id: SecretId::from_bits(id), meta: Meta::default(), kind, spec }
}

/// Returns a tag, or a manifest for an even number.
pub(crate) fn manifest_reference(repository: &str, number: u8) -> ManifestReference {
    let repository: RepositoryName = repository.parse().expect("the name is valid");
    let digest = Digest::of(&[number]);
    let (id, kind) = if number.is_multiple_of(2) {
        let kind = ManifestReferenceKind::Manifest {
            media_type: String::new(),
            subject: None,
            hints: model::ManifestHints::default(),
        };
        (ManifestReferenceId::of_manifest(&repository, digest), kind)
    } else {
        let tag: Tag = number.to_string().parse().expect("a number is a valid tag");
        (ManifestReferenceId::of_tag(&repository, &tag), ManifestReferenceKind::Tag(tag))
    };
    ManifestReference { id, meta: Meta::default(), repository, digest, kind }
}

/// A random change whose base version is chosen when the view is known.
#[derive(Debug, Clone)]
pub(crate) enum RandomChange {
    Put(Object),
    PutStale(Object),
    Delete(Key),
    DeleteStale(Key),
}

impl RandomChange {
    pub(crate) fn to_change(&self, view: &View) -> Change {
        let current = |key| view.get(key).map_or(Version(0), |object| object.meta().version);
        let put = |object: &Object, version| {
            let meta = Meta { version, ..object.meta() };
            Change::Put(object.clone().with_meta(meta))
        };
        match self {
            Self::Put(object) => put(object, current(object.key())),
            Self::PutStale(object) => put(object, Version(current(object.key()).0 + 7)),
            Self::Delete(key) => Change::Delete(*key, current(*key)),
            Self::DeleteStale(key) => Change::Delete(*key, Version(current(*key).0 + 7)),
        }
    }
}

/// Objects with few different ids and names, so that random changes conflict.
pub(crate) fn any_object() -> impl Strategy<Value = Object> {
    let name = || prop_oneof![Just("web"), Just("Web"), Just("db"), Just("cache"), Just("x"), Just("y")];
    let node_id = prop_oneof![Just(None), (1..5u128).prop_map(|id| Some(NodeId::from_bits(id)))];
    let desired = prop_oneof![Just(TaskState::Running), Just(TaskState::Ready), Just(TaskState::Shutdown)];
    prop_oneof![
        1 => (1..3u128).prop_map(|id| cluster(id).into()),
        2 => (1..5u128, proptest::option::of(0..3u32)).prop_map(|(id, number)| Node { number, ..node(id) }.into()),
        3 => (1..6u128, name()).prop_map(|(id, name)| service(id, name).into()),
        2 => (1..6u128, 1..4u32).prop_map(|(id, version)| spec(id, version).into()),
        3 => (1..6u128, name(), any::<bool>()).prop_map(|(id, name, ingress)| {
            let mut network = network(id, name);
            network.spec.ingress = ingress;
            network.into()
        }),
        2 => (1..6u128, name()).prop_map(|(id, name)| secret(id, name).into()),
        2 => (1..6u8, prop_oneof![Just("a"), Just("b/c")])
            .prop_map(|(number, repository)| manifest_reference(repository, number).into()),
        6 => (1..40u128, 1..6u128, node_id, desired).prop_map(|(id, service, node, desired)| {
            Task { node, desired_state: desired, ..task(id, service) }.into()
        }),
    ]
}

pub(crate) fn any_change() -> impl Strategy<Value = RandomChange> {
    prop_oneof![
        20 => any_object().prop_map(RandomChange::Put),
        8 => any_object().prop_map(|object| RandomChange::Delete(object.key())),
        1 => any_object().prop_map(RandomChange::PutStale),
        1 => any_object().prop_map(|object| RandomChange::DeleteStale(object.key())),
    ]
}

pub(crate) fn any_changes() -> impl Strategy<Value = Vec<RandomChange>> {
    prop::collection::vec(any_change(), 0..60)
}

/// Returns an empty view after these changes; refused ones are skipped.
pub(crate) fn view_with(random_changes: &[RandomChange]) -> View {
    let mut view = View::default();
    extend(&mut view, random_changes);
    view
}

/// Applies the changes one by one; refused ones are skipped.
pub(crate) fn extend(view: &mut View, random_changes: &[RandomChange]) {
    for random_change in random_changes {
        let index = view.index() + 1;
        let _ = view.apply(index, Timestamp(index as i64), [random_change.to_change(view)]);
    }
}
