//! The operations of users on volumes, and on the services and jobs that mount them.

use std::time::Duration;

use bytes::Bytes;
use control::{BindRequest, ClientState, Control, InUsePolicy, MoveRequest, OperationClient};
use model::{ImportOptions, Labels, MountKind, NodeId, ServiceSpec, VolumeOptions};
use node_client::NodeClient;
use rand::Rng;
use rand::seq::{IndexedRandom, IteratorRandom};
use store::View;
use tokio_stream::StreamExt;

use super::node_calls::NodeCalls;
use super::with;
use crate::cluster::Cluster;
use crate::history;
use crate::workload::{log, scale, update};

/// The volume with mount options, which the fenced service uses.
pub const SHARED_FILE_SYSTEM: &str = "nfs";
/// The volume of which each replica may have its own copy.
pub const SPREAD_VOLUME: &str = "cache";
/// The volume whose only copy all replicas of its service share.
pub const UPLOADS_VOLUME: &str = "uploads";
/// The database under another name. It must not run beside the original.
const RENAMED_DATABASE: &str = "renamed";
/// The name of the job.
pub const JOB: &str = "backup";
pub const FENCING_TIMEOUT: Duration = Duration::from_secs(5);
pub const STOP_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The client of a command that nobody interrupts.
pub(super) const CLIENT: OperationClient<'_> =
    OperationClient { progress: &|_| {}, state: &|| ClientState::Waiting };

/// The services, in the notation of `testkit`, each with its maximum number of replicas.
const SERVICES: [(&str, u64); 8] = [
    ("db x1 volume=data order=start-first", 2),
    ("renamed x1 volume=data", 1),
    ("indexer x1 volume=data drover.accept_risks=two-writers", 1),
    ("backup job=1/2 volume=data restart=failure", 0),
    ("shard x2 volume=data-{{.Task.Slot}}", 3),
    ("cache x2 volume=cache drover.accept_risks=separate-copies", 3),
    ("web x2 volume=uploads", 3),
    ("ledger x1 volume=nfs", 1),
];
/// The local volumes, with the replicated services that use them.
const VOLUMES: [(&str, &[&str]); 6] = [
    ("data", &["db", RENAMED_DATABASE, "indexer"]),
    ("data-1", &["shard"]),
    ("data-2", &["shard"]),
    ("data-3", &["shard"]),
    (SPREAD_VOLUME, &["cache"]),
    (UPLOADS_VOLUME, &["web"]),
];

/// Starts to create the database, and about half of the other services.
pub fn create_services(cluster: &mut Cluster) {
    for (index, (notation, _)) in SERVICES.into_iter().enumerate() {
        if index == 0 || cluster.rng.random() {
            cluster.on_manager(|control| create(control, service_spec(notation)));
        }
    }
}

/// Starts a random operation.
pub fn start_operation(cluster: &mut Cluster) {
    let view = history::with(|history| history.latest_view());
    let (notation, replicas_max) = *SERVICES.choose(&mut cluster.rng).expect("there are services");
    let weight = |(name, _): &(&str, _)| if view.volume_binding(name).is_some() { 5 } else { 1 };
    let (volume, users) = *VOLUMES.choose_weighted(&mut cluster.rng, weight).expect("there are volumes");
    let node = view.node_ids().choose(&mut cluster.rng).expect("a cluster has a node");
    let (spec, pause) = (service_spec(notation), cluster.millis(0..400));
    let replicas = cluster.rng.random_range(1..=replicas_max.max(1));
    match cluster.rng.random_range(0..20) {
        0..2 => cluster.on_manager(|control| create(control, spec)),
        2..5 => cluster.on_manager(|control| async move {
            update(control.clone(), spec.name.clone(), |spec| scale(spec, 0)).await;
            tokio::time::sleep(pause).await;
            update(control, spec.name, |spec| scale(spec, replicas)).await;
        }),
        5..8 => cluster.on_manager(|control| async move {
            log(&format!("remove {}", spec.name), control.remove_service(&spec.name).await);
            tokio::time::sleep(pause).await;
            create(control, spec).await;
        }),
        8 => cluster.on_manager(|control| update(control, spec.name, |spec| spec.task.force_update += 1)),
        9 => cluster.on_manager(|control| async move {
            log(&format!("remove {}", spec.name), control.remove_service(&spec.name).await);
        }),
        10..12 => create_empty(cluster, volume),
        12 => remove(cluster, volume),
        13..15 => start_import(cluster, volume, node),
        _ => start_move(cluster, &view, (volume, users), node),
    }
}

/// Does what an operator does for replicas that wait for a decision: chooses one of several copies that no replica has
/// data in, gives up copies that a fault has destroyed or whose nodes are removed, and removes the second servers of
/// the database.
pub fn clean_up(cluster: &mut Cluster) {
    let view = history::with(|history| history.latest_view());
    if view.service_by_name(RENAMED_DATABASE).is_some() {
        cluster.on_manager(|control| async move {
            log(&format!("remove {RENAMED_DATABASE}"), control.remove_service(RENAMED_DATABASE).await);
        });
    }
    if view.service_by_name("db").is_some_and(|service| service.spec.replicas() > Some(1)) {
        cluster.on_manager(|control| update(control, "db".into(), |spec| scale(spec, 1)));
    }
    for (name, _) in VOLUMES {
        discard_removed_copies(cluster, &view, name);
        if let Some((node, force)) = choose_copy(&view, name) {
            let request =
                BindRequest { name: name.into(), node: node.to_string(), from: String::new(), force };
            cluster.on_manager(|control| async move {
                log(&format!("{request:?}"), control.bind_volume(&NodeCalls, &request).await);
            });
        }
    }
}

/// Runs `volume rm` for each bound copy whose node has been removed.
fn discard_removed_copies(cluster: &mut Cluster, view: &View, name: &'static str) {
    let bound = view.volume_binding(name).into_iter().flat_map(|binding| binding.copies.keys().copied());
    for node in bound.filter(|node| view.node(*node).is_none()) {
        with(|volumes| {
            if let Some(host) = volumes.node_hosts.get(&node).copied() {
                volumes.discard(host, |volume| volume == name);
            }
        });
        cluster.on_manager(move |control| async move {
            let result = control.remove_volume(&NodeCalls, name, node, InUsePolicy::Discard).await;
            log(&format!("discard {name} on {node}"), result);
        });
    }
}

/// Returns the node to which the operator binds a volume, and whether that needs `--force`.
fn choose_copy(view: &View, name: &str) -> Option<(NodeId, bool)> {
    let Some(binding) = view.volume_binding(name).filter(|binding| !binding.copies.is_empty()) else {
        let mut owners = view.nodes().filter(|node| node.has_volume(name));
        let second = owners.nth(1).filter(|_| !with(|volumes| volumes.has_history(name)))?;
        return Some((second.id, false));
    };
    let is_lost =
        |node: &NodeId| view.node(*node).is_some_and(|node| binding.copies[&node.id].is_lost(name, node));
    let lost = binding.copies.keys().copied().find(is_lost)?;
    with(|volumes| {
        volumes.damaged.contains(name).then(|| {
            volumes.discard_damaged(name, &volumes.bound_hosts(view, name));
            (lost, true)
        })
    })
}

pub(super) async fn create(control: Control, spec: ServiceSpec) {
    log(&format!("create {}", spec.name), control.create_service(spec).await);
}

/// Runs `volume create` on a random host.
fn create_empty(cluster: &mut Cluster, name: &'static str) {
    let id = cluster.choose(|_| true).expect("there are hosts");
    cluster.host(id).spawn(|_| async move {
        tracing::info!(name, "simulation: volume create");
        with(|volumes| volumes.host(id).create(name));
    });
}

/// Runs `volume rm` on a host that has the volume.
fn remove(cluster: &mut Cluster, name: &'static str) {
    let Some(id) = cluster.choose(|host| with(|volumes| volumes.host(host.id).get(name).is_some())) else {
        return;
    };
    cluster.host(id).spawn(|_| async move {
        with(|volumes| {
            if !volumes.host(id).is_in_use(name) {
                tracing::info!(name, "simulation: volume rm");
                volumes.discard(id, |volume| volume == name);
                volumes.host(id).remove(name);
            }
        });
    });
}

/// Starts an import through a manager, whose command is often killed before the end of the archive.
fn start_import(cluster: &mut Cluster, name: &'static str, node: NodeId) {
    let Some(id) = cluster.choose(|host| host.control().is_some()) else { return };
    let writes = with(|volumes| {
        let writes: Vec<_> = (0..4).map(|_| volumes.next_write()).collect();
        volumes.archives.insert(writes.clone());
        writes
    });
    let (interval, time_limit) = (cluster.millis(1..100), cluster.millis(0..600));
    cluster.host(id).spawn(|member| async move {
        let Some(dispatcher) = member.dispatcher() else { return };
        let archive = tokio_stream::iter(writes).then(move |write| async move {
            tokio::time::sleep(interval).await;
            if rand::rng().random_ratio(1, 8) {
                return Err(std::io::Error::other("the client has disconnected"));
            }
            Ok(Bytes::copy_from_slice(&write.to_be_bytes()))
        });
        let (nodes, options) = (NodeClient::new(dispatcher), ImportOptions::default());
        let import = nodes.import_volume(node, name, &options, Box::pin(archive));
        let result = tokio::time::timeout(time_limit, import).await;
        tracing::info!(name, %node, ?result, "simulation: volume import");
    });
}

fn move_request(cluster: &mut Cluster, view: &View, name: &str, node: NodeId) -> MoveRequest {
    let bound = view.volume_binding(name).into_iter().flat_map(|binding| binding.copies.keys());
    let from = bound.choose(&mut cluster.rng).map(ToString::to_string).unwrap_or_default();
    MoveRequest { name: name.into(), node: node.to_string(), from }
}

/// Moves a volume while its replicas run. Its command may end at any step, as with its manager, and nobody repeats it.
pub fn start_cutover(cluster: &mut Cluster) {
    let view = history::with(|history| history.latest_view());
    let bound = VOLUMES.into_iter().filter(|(name, _)| view.volume_binding(name).is_some());
    let Some((name, _)) = bound.choose(&mut cluster.rng) else { return };
    let node = view.node_ids().choose(&mut cluster.rng).expect("a cluster has a node");
    let (request, time_limit) = (move_request(cluster, &view, name, node), cluster.millis(0..4000));
    cluster.on_manager(|control| async move {
        let result = tokio::time::timeout(time_limit, control.move_volume(&request, CLIENT)).await;
        tracing::info!(?request, ?result, "simulation: volume move with a cutover");
    });
}

/// Scales the users of a volume to 0, moves it, and scales them back, often while it is being copied. The command
/// may end at any step, and is repeated once after a failure.
fn start_move(cluster: &mut Cluster, view: &View, (name, users): (&str, &'static [&str]), node: NodeId) {
    let request = move_request(cluster, view, name, node);
    let (time_limit, pause) = (cluster.millis(0..2000), cluster.millis(0..800));
    cluster.on_manager(|control| async move {
        let scale_users = async |count| {
            for user in users {
                update(control.clone(), (*user).into(), |spec| scale(spec, count)).await;
            }
        };
        scale_users(0).await;
        let moving = async {
            let first = tokio::time::timeout(time_limit, control.move_volume(&request, CLIENT)).await;
            tracing::info!(?request, result = ?first, "simulation: volume move");
            if !matches!(first, Ok(Ok(_))) {
                log("volume move again", control.move_volume(&request, CLIENT).await);
            }
        };
        let scaling = async {
            let has_begun = |view: &View| {
                view.volume_binding(&request.name).is_some_and(|binding| binding.obsolete.contains_key(&node))
            };
            let mut views = control.proposer().views();
            let _is_late = tokio::time::timeout(STOP_GRACE_PERIOD, views.wait_for(has_begun)).await.is_err();
            tokio::time::sleep(pause).await;
            scale_users(if request.name == "data" { 1 } else { 2 }).await;
        };
        tokio::join!(moving, scaling);
    });
}

pub(super) fn service_spec(notation: &str) -> ServiceSpec {
    let is_job = notation.starts_with(JOB);
    let update = if is_job { "" } else { "on-failure=continue monitor=0s" };
    let mut spec = testkit::notation::service(&format!("{notation} delay=0s {update}")).spec;
    let container = &mut spec.task.container;
    container.stop_grace_period = Some(STOP_GRACE_PERIOD);
    if container.mounts[0].source == SHARED_FILE_SYSTEM {
        let options = Labels::from([("type".into(), "nfs".into()), ("device".into(), ":/export".into())]);
        let driver = Some(("local".into(), options));
        container.mounts[0].kind = MountKind::Volume(VolumeOptions { driver, ..VolumeOptions::default() });
        spec.labels.insert("drover.fencing.timeout".into(), format!("{}s", FENCING_TIMEOUT.as_secs()));
    }
    spec
}
