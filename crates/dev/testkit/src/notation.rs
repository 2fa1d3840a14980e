//! The notation for clusters in tests, and its parser.
//!
//! Clauses are separated by `|` or line breaks, words by spaces. The first word is the kind of the clause:
//! ```text
//! cluster history=2 pool=10.0.0.0/16 prefix=24 restored=60s format=6
//! node a cpu=4 mem=2gb gpu=2 drain graceful delay=60s down restarting manager arch=aarch64 os=linux label.rack=r1 engine.disk=ssd number=3 blank
//! net back subnet=10.0.5.0/24 vni=4097 last=10.0.5.9 internal driver=bridge ask=10.9.0.0/24 range=10.9.0.8/29
//! net open attachable guest=10.0.6.2→a         a standalone container, attached on node a
//! ingress subnet=10.0.0.0/24 vni=4096
//! web x2 v2 image=nginx publish=80:8080 host=80:80 on=back where=node.role==worker … : 1→a running, 2 pending to-ready v1 3s
//! gone web … : 1→a running          tasks whose service was removed
//! app after=db:service_healthy …     waits until db is healthy
//! sums job=2/5 … | sweep global-job …   5 completions, at most 2 at a time; once on each node
//! node a volume=data | db volume=data     a node has a volume, and a service mounts it
//! db volume-ro=data bind=/srv             a read-only mount of a volume, and a bind mount
//! web project=2 | db project=1/data       mounts of a project volume, with the versions of its files
//! node a volume=data:x empty=log mounted=nfs removed=y format=6     volumes with ids, and a removed one
//! bound data a:x=db.1+db.2 b=db.3         copies with their replicas; one without an id is not created yet
//! db fencing=30s privileged=true …
//! node a port-in-use=8080                 a node cannot listen on a published port
//! web drover.autoscale=2..20 …            has a label of the catalogue
//! web defaults …     omits the settings of updates that it does not name; otherwise they are Swarm's defaults
//! web args=chown,1,/data …     has its own command
//! web stack=shop …     belongs to a stack
//! web on=back alias=www …     has an alias on that network
//! ```
//! A task is `SLOT[→NODE] STATE`, followed by optional words: `to-DESIRED` (default: running), `vN` (default: the
//! service's version), the age of its state such as `3s` (1000s), its own age such as `made=20s` (3600s),
//! `ip=NETWORK:ADDRESS`, `gpu=card1` for an assigned resource, `restarts=3`, `cause=unhealthy`, and `err=words_with_underscores`.
//! `exclusive=TARGET`, `nested=TARGET` and `anonymous=TARGET` are mounts that its node has reported.

mod task;
mod update;
pub(crate) mod value;
pub(crate) mod volume;

use std::net::Ipv4Addr;
use std::sync::Arc;

use model::*;
use store::{Change, Object, View};

use task::task;
use update::{apply_update_word, update_status};
use value::{bytes, gpu, nano_cpus, number, port, seconds, split_pair, state_of, subnet};

/// The initial time of all test clusters.
pub const NOW: Timestamp = Timestamp(1_000_000_000_000_000);

/// Returns an id whose bytes are this name.
pub fn id_bits(name: &str) -> u128 {
    assert!(name.len() <= 16, "{name} is longer than 16 bytes");
    let mut bytes = [0; 16];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    u128::from_be_bytes(bytes)
}

/// Returns the name in an id of [`id_bits`].
pub fn name_from_id_bits(bits: u128) -> String {
    String::from_utf8_lossy(&bits.to_be_bytes()).trim_end_matches('\0').to_owned()
}

pub fn state_name(state: TaskState) -> &'static str {
    state.as_str()
}

/// Parses a cluster.
pub fn parse(text: &str) -> View {
    let mut reader = Parser { view: View::default(), tasks: 0 };
    reader.insert(default_cluster());
    for clause in text.split(['|', '\n']).map(str::trim).filter(|clause| !clause.is_empty()) {
        reader.clause(clause);
    }
    reader.view.advance_to(1);
    reader.view
}

struct Parser {
    view: View,
    tasks: u128,
}

impl Parser {
    fn insert(&mut self, object: impl Into<Object>) {
        self.view.apply_unchecked(&Change::Put(object.into()));
    }

    fn clause(&mut self, clause: &str) {
        let (first, rest) = clause.split_once(' ').unwrap_or((clause, ""));
        match first {
            "cluster" => self.cluster(rest),
            "node" => self.insert(node(rest)),
            "bound" => self.insert(volume::binding(rest)),
            "net" => self.insert(network(rest, false)),
            "ingress" => self.insert(network(&format!("ingress {rest}"), true)),
            "gone" => self.service(rest, ServiceState::Removed),
            _ => self.service(clause, ServiceState::Present),
        }
    }

    fn cluster(&mut self, words: &str) {
        let mut cluster = default_cluster();
        for word in words.split_whitespace() {
            match split_pair(word) {
                ("format", version) => cluster.format = FormatVersion::new(number(version)),
                ("history", limit) => cluster.spec.task_history_limit = number(limit),
                ("pool", pools) => cluster.address_pools = pools.split('+').map(subnet).collect(),
                ("prefix", length) => cluster.subnet_prefix = number(length),
                ("last", text) => cluster.last_subnet = Some(subnet(text)),
                ("restored", age) => {
                    let location = model::TargetLocation::Directory("/backups".into());
                    let mut target = model::BackupTarget::new(location, model::BackupSecret("secret".into()));
                    (target.access, target.set_at) = (model::TargetAccess::Restored, time_before_now(age));
                    cluster.backup_target = Some(target);
                }
                _ => panic!("cluster: {word}"),
            }
        }
        self.insert(cluster);
    }

    fn service(&mut self, clause: &str, state: ServiceState) {
        let (head, tasks) = clause.split_once(" : ").unwrap_or((clause.trim_end_matches(" :"), ""));
        let service = service(head);
        let mut versions = vec![service.spec_version];
        versions.extend(service.revisions.earlier().map(|earlier| earlier.version));
        for text in tasks.split(',').map(str::trim).filter(|text| !text.is_empty()) {
            self.tasks += 1;
            let task = task(text, &service, TaskId::from_bits((1 << 64) + self.tasks));
            versions.push(task.spec_version);
            self.insert(task);
        }
        for version in versions {
            self.insert(spec_at(&service, version));
        }
        if state == ServiceState::Present {
            self.insert(service);
        }
    }
}

#[derive(PartialEq)]
enum ServiceState {
    Present,
    Removed,
}

/// Has clear text and no proxy subnet by choice, so that nothing advises them.
fn default_cluster() -> Cluster {
    let mut spec = ClusterSpec::default();
    spec.labels.insert(label::DATA_PATH_ENCRYPTION.name.into(), "false".into());
    spec.labels.insert(label::PROXY_SUBNET.name.into(), Subnet::PROXIES.to_string());
    Cluster {
        id: ClusterId::from_bits(id_bits("cluster")),
        meta: old_meta(),
        spec,
        root_ca: RootCa { certificate_pem: String::new(), key_pem: String::new() },
        root_rotation: None,
        join_tokens: JoinTokens { worker: String::new(), manager: String::new() },
        unlock_key: UnlockKey::default(),
        address_pools: vec![subnet("10.0.0.0/8")],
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
        format: FormatVersion::CURRENT,
        users: Default::default(),
    }
}

/// Parses a node from the words after `node`.
pub fn node(words: &str) -> Node {
    let mut words = words.split_whitespace();
    let name = words.next().expect("a node has a name");
    let mut description = default_description(name);
    let mut node = ready_worker(name);
    let mut blank = false;
    for word in words {
        match split_pair(word) {
            ("cpu", count) => description.nano_cpus = nano_cpus(count),
            ("mem", size) => description.memory_bytes = bytes(size),
            ("gpu", count) => description.generic.push(gpu(count)),
            ("arch", arch) => description.platform.architecture = arch.into(),
            ("os", os) => description.platform.os = os.into(),
            ("number", count) => node.number = Some(number(count)),
            ("address", address) => node.status.address = Some(address.parse().expect(address)),
            ("plugin", plugin) => {
                let (kind, name) = plugin.split_once(':').expect("plugin=KIND:NAME");
                description.engine.plugins.push(Plugin { kind: kind.into(), name: name.into() });
            }
            (key @ ("volume" | "empty" | "mounted" | "removed"), value) => {
                volume::add_to_inventory(&mut description.volumes, key, value);
            }
            ("format", version) => {
                description.engine.plugins.push(Plugin::format(FormatVersion::new(number(version))))
            }
            ("port-in-use", port) => description.port_failures.push(model::PortFailure {
                port: port.parse().expect(port),
                protocol: model::Protocol::Tcp,
                error: "Address in use".into(),
                since: NOW,
            }),
            ("route", text) => description.host_networks.push(subnet(text)),
            ("drain", _) => node.spec.availability = Availability::Drain,
            ("graceful", _) => node.drain_mode = DrainMode::Graceful,
            ("delay", time) => node.drain_delay_end = Some(NOW.plus(seconds(time))),
            ("restarting", _) => node.status.restart_deadline = Some(NOW.plus(seconds("60s"))),
            ("pause", _) => node.spec.availability = Availability::Pause,
            ("down", _) => node.status.state = NodeState::Down,
            ("unknown", _) => node.status.state = NodeState::Unknown,
            ("disconnected", _) => node.status.state = NodeState::Disconnected,
            ("manager", _) => node.role = Role::Manager,
            ("blank", _) => blank = true,
            (key, value) => match key.split_once('.') {
                Some(("label", label)) => drop(node.spec.labels.insert(label.into(), value.into())),
                Some(("engine", label)) => drop(description.engine.labels.insert(label.into(), value.into())),
                _ => panic!("node: {word}"),
            },
        }
    }
    node.spec.role = node.role;
    node.description = (!blank).then(|| Box::new(description));
    node
}

fn ready_worker(name: &str) -> Node {
    Node {
        id: NodeId::from_bits(id_bits(name)),
        meta: old_meta(),
        spec: NodeSpec {
            name: String::new(),
            labels: Labels::new(),
            role: Role::Worker,
            availability: Availability::Active,
        },
        spec_based_on: Version(0),
        drain_mode: DrainMode::Immediate,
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

fn default_description(name: &str) -> NodeDescription {
    NodeDescription {
        hostname: name.to_owned(),
        platform: Platform { architecture: "x86_64".into(), os: "linux".into() },
        nano_cpus: 64_000_000_000,
        memory_bytes: 256 << 30,
        generic: Vec::new(),
        engine: EngineDescription::default(),
        tls_info: TlsInfo::default(),
        volumes: model::VolumeInventory::default(),
        port_failures: Vec::new(),
        host_networks: Vec::new(),
        tunnel: None,
        path_mtu: None,
    }
}

fn network(words: &str, ingress: bool) -> Network {
    let mut words = words.split_whitespace();
    let name = words.next().expect("a network has a name");
    let spec = NetworkSpec { name: name.into(), driver: "overlay".into(), ingress, ..NetworkSpec::default() };
    let id = NetworkId::from_bits(id_bits(name));
    let (meta, attachments) = (old_meta(), Vec::new());
    let mut network = Network { id, meta, spec, subnet: None, vni: None, last_address: None, attachments };
    let mut pool = IpamPool::default();
    for word in words {
        match split_pair(word) {
            ("subnet", text) => network.subnet = Some(subnet(text)),
            ("vni", text) => network.vni = Some(number(text)),
            ("driver", driver) => network.spec.driver = driver.into(),
            ("internal", _) => network.spec.internal = true,
            ("ask", text) => pool.subnet = Some(subnet(text)),
            ("last", text) => network.last_address = Some(text.parse().expect(text)),
            ("attachable", _) => network.spec.attachable = true,
            ("guest", text) => network.attachments.push(attachment(text)),
            ("aside", text) => drop(pool.auxiliary.insert(text.into(), text.parse().expect(text))),
            ("range", text) => pool.range = Some(subnet(text)),
            ("gateway", text) => pool.gateway = Some(text.parse().expect(text)),
            (key, value) if key.starts_with("opt.") => {
                network.spec.driver_opts.insert(key["opt.".len()..].into(), value.into());
            }
            _ => panic!("network: {word}"),
        }
    }
    if pool != IpamPool::default() {
        network.spec.ipam.pools.push(pool);
    }
    network
}

/// Parses `ADDRESS→NODE`, the attachment of a standalone container. Its id is derived from the address.
fn attachment(text: &str) -> Attachment {
    let (address, node) = text.split_once('→').expect(text);
    let address: Ipv4Addr = address.parse().expect(address);
    let id = AttachmentId::from_bits(address.to_bits().into());
    let (node, container) = (NodeId::from_bits(id_bits(node)), format!("c{}", address.octets()[3]));
    Attachment { id, node, names: vec![container.clone()], container, address }
}

/// Parses a service without tasks.
pub fn service(words: &str) -> Service {
    let mut words = words.split_whitespace();
    let name = words.next().expect("a service has a name");
    let mut service = empty_service(name);
    for word in words.clone().filter(|word| *word != "defaults") {
        apply_service_word(&mut service, word);
    }
    if !words.any(|word| word == "defaults") {
        update::make_explicit(&mut service.spec);
    }
    service.spec_version_max = service.spec_version;
    if let Some(RevisionRef { version, .. }) = service.revisions.previous {
        let task = spec_at(&service, version).task;
        service.revisions.previous =
            Some(RevisionRef::new(ServiceSpec { task, ..service.spec.clone() }, version));
    }
    service.spec.task = spec_at(&service, service.spec_version).task;
    service
}

/// Returns a service whose update to this spec waits.
pub fn with_pending_update(mut service: Service, spec: ServiceSpec, version: SpecVersion) -> Service {
    service.revisions.wait =
        Some(Wait { revision: Some(RevisionRef::new(spec, version)), ..Wait::default() });
    service
}

/// Returns the previous spec of a service, for a test to change.
pub fn previous_spec_mut(service: &mut Service) -> &mut ServiceSpec {
    std::sync::Arc::make_mut(&mut service.revisions.previous.as_mut().expect("it has a previous spec").spec)
}

/// Returns a service with one replica and no requirements.
pub fn empty_service(name: &str) -> Service {
    let container = ContainerSpec { image: "img".into(), ..ContainerSpec::default() };
    let task = TaskSpec {
        container,
        resources: None,
        restart: None,
        placement: None,
        networks: Vec::new(),
        log_driver: None,
        force_update: 0,
    };
    Service {
        id: ServiceId::from_bits(id_bits(name)),
        meta: old_meta(),
        spec: ServiceSpec {
            name: name.into(),
            labels: Default::default(),
            mode: Mode::Replicated { replicas: 1 },
            task,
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

fn apply_service_word(service: &mut Service, word: &str) {
    let (key, value) = split_pair(word);
    match key {
        "previous" => {
            let version = SpecVersion(number(&value[1..]));
            service.revisions.previous = Some(RevisionRef::new(service.spec.clone(), version));
        }
        "status" => service.update_status = Some(update_status(value)),
        "after" => {
            service.spec.labels.insert(label::DEPENDS_ON.name.into(), value.into());
            service.revisions.wait = Some(Wait::default());
        }
        "stack" => drop(service.spec.labels.insert("com.docker.stack.namespace".into(), value.into())),
        "per-node" => drop(service.spec.labels.insert(label::VOLUMES.name.into(), key.into())),
        "fencing" => drop(service.spec.labels.insert(label::FENCING_TIMEOUT.name.into(), value.into())),
        "privileged" => {
            drop(service.spec.task.container.labels.insert(label::PRIVILEGED.name.into(), value.into()))
        }
        _ if label::find(key).is_some() => drop(service.spec.labels.insert(key.into(), value.into())),
        "dnsrr" => service.spec.endpoint.mode = EndpointMode::Dnsrr,
        "publish" => service.spec.endpoint.ports.push(port(value, PublishMode::Ingress)),
        "host" => service.spec.endpoint.ports.push(port(value, PublishMode::Host)),
        "has" => service.endpoint.ports.push(port(value, PublishMode::Ingress)),
        "vip" => {
            let (network, address) = value.split_once(':').expect("vip=NETWORK:ADDRESS");
            let network = NetworkId::from_bits(id_bits(network));
            service
                .endpoint
                .virtual_ips
                .push(VirtualIp { network, address: address.parse().expect(address) });
        }
        "allocated" => service.endpoint.spec = Some(service.spec.endpoint.clone()),
        "global" => service.spec.mode = Mode::Global,
        "job" => {
            let (concurrent, total) = value.split_once('/').unwrap_or(("1", "1"));
            service.spec.mode =
                Mode::ReplicatedJob { max_concurrent: number(concurrent), total_completions: number(total) };
        }
        "global-job" => service.spec.mode = Mode::GlobalJob,
        "parallel" | "order" | "pause" | "on-failure" | "ratio" | "monitor" => {
            apply_update_word(service.spec.update.get_or_insert_default(), key, value);
        }
        "args" => service.spec.task.container.args = value.split(',').map(str::to_owned).collect(),
        "rollback-parallel" => {
            service.spec.rollback.get_or_insert_default().parallelism = Some(number(value));
        }
        "restart" | "delay" | "attempts" | "window" => {
            apply_restart_word(service.spec.task.restart.get_or_insert_default(), key, value);
        }
        _ if key.starts_with('x') && key[1..].parse::<u64>().is_ok() => {
            service.spec.mode = Mode::Replicated { replicas: number(&key[1..]) };
        }
        _ if key.starts_with('v') && key[1..].parse::<u32>().is_ok() => {
            service.spec_version = SpecVersion(number(&key[1..]));
        }
        _ => apply_task_word(&mut service.spec.task, key, value),
    }
}

fn apply_restart_word(policy: &mut RestartPolicy, key: &str, value: &str) {
    match (key, value) {
        ("restart", "none") => policy.condition = RestartCondition::None,
        ("restart", "failure") => policy.condition = RestartCondition::OnFailure,
        ("restart", "any") => policy.condition = RestartCondition::Any,
        ("delay", time) => policy.delay = Some(seconds(time)),
        ("attempts", count) => policy.max_attempts = number(count),
        ("window", time) => policy.window = Some(seconds(time)),
        _ => panic!("restart: {key}={value}"),
    }
}

fn apply_task_word(task: &mut TaskSpec, key: &str, value: &str) {
    match key {
        "cpu" => reservations_mut(task).nano_cpus = nano_cpus(value),
        "mem" => reservations_mut(task).memory_bytes = bytes(value),
        "swappiness" => task.resources.get_or_insert_default().swappiness = Some(number(value)),
        "gpu" => reservations_mut(task).generic.push(gpu(value)),
        "where" => task.placement.get_or_insert_default().constraints.push(value.replace('_', " ")),
        "spread" => task.placement.get_or_insert_default().spread.push(value.into()),
        "max" => task.placement.get_or_insert_default().max_replicas = number(value),
        "platform" => {
            let (os, architecture) = value.split_once('/').expect("platform=OS/ARCH");
            let platform = Platform { architecture: architecture.into(), os: os.into() };
            task.placement.get_or_insert_default().platforms.push(platform);
        }
        kind @ ("volume" | "volume-ro" | "bind" | "bind-ro" | "image-mount") => {
            task.container.mounts.push(Mount {
                kind: match kind {
                    "volume" | "volume-ro" => MountKind::Volume(VolumeOptions::default()),
                    "bind" | "bind-ro" => MountKind::Bind(BindOptions::default()),
                    _ => MountKind::Image { subpath: String::new() },
                },
                source: value.into(),
                target: format!("/{value}"),
                read_only: kind.ends_with("-ro"),
                consistency: String::new(),
            })
        }
        "volume-bind" => task.container.mounts.push(volume::bind_volume(value)),
        "project" => task.container.mounts.push(project_mount(value)),
        "image" => task.container.image = value.into(),
        "log" => task.log_driver = Some(LogDriver { name: value.into(), options: Labels::new() }),
        "on" => {
            let target = NetworkId::from_bits(id_bits(value)).to_string();
            task.networks.push(NetworkAttachment { target, aliases: Vec::new(), driver_opts: Labels::new() });
        }
        "alias" => task.networks.last_mut().expect("`on` comes first").aliases.push(value.into()),
        "on-name" => {
            let target = value.to_owned();
            task.networks.push(NetworkAttachment { target, aliases: Vec::new(), driver_opts: Labels::new() });
        }
        _ => panic!("service: {key}={value}"),
    }
}

/// Returns the name of the project archive with one version of the files of the stack `shop`.
fn project_archive(version: &str) -> String {
    format!("project.invalid/shop@sha256:{version:0>64}")
}

/// Parses `VERSION[/SUBPATH]`, a mount of the project volume `shop_files`.
fn project_mount(text: &str) -> Mount {
    let (version, subpath) = text.split_once('/').unwrap_or((text, ""));
    let labels = [(label::PROJECT_SOURCE.name.to_owned(), project_archive(version))].into();
    Mount {
        kind: MountKind::Volume(VolumeOptions {
            labels,
            subpath: subpath.into(),
            ..VolumeOptions::default()
        }),
        source: "shop_files".into(),
        target: format!("/files/{subpath}"),
        read_only: false,
        consistency: String::new(),
    }
}

/// Returns the spec of a service's tasks in a version. Versions differ in one environment variable.
pub fn spec_at(service: &Service, version: SpecVersion) -> TaskTemplate {
    let mut task = service.spec.task.clone();
    task.container.env = vec![format!("VERSION={}", version.0)];
    TaskTemplate {
        id: TaskTemplateId { service: service.id, version },
        meta: old_meta(),
        service_name: service.spec.name.clone(),
        service_labels: service.spec.labels.to_map().into(),
        task,
        endpoint: service.spec.endpoint.clone(),
        registry_auth: None,
        registry_logins: Vec::new(),
        node_networks: Vec::new(),
        excludes_other_servers: false,
        one_off: None,
    }
}

fn reservations_mut(task: &mut TaskSpec) -> &mut Reservations {
    task.resources.get_or_insert_default().reservations.get_or_insert_default()
}

fn old_meta() -> Meta {
    Meta { version: Version(1), created_at: time_before_now("7200s"), updated_at: time_before_now("7200s") }
}

fn time_before_now(age: &str) -> Timestamp {
    Timestamp(NOW.0 - seconds(age).as_nanos() as i64)
}

/// Returns the only live task in a slot. Panics if there is none or more than one.
pub fn live_task(view: &View, service: &str, slot: u32) -> Arc<Task> {
    let service = ServiceId::from_bits(id_bits(service));
    let mut live = view.tasks_of_service(service).filter(|task| task.slot == slot && task.is_live());
    let found = live.next().unwrap_or_else(|| panic!("no live task in slot {slot}"));
    assert!(live.next().is_none(), "two live tasks in slot {slot}");
    Arc::clone(found)
}
