//! The deliberate bugs that the simulation must detect. Each is an `if mutant::is_active(NAME)` in the product.

use crate::{Model, Workload};

/// The mutants of the cluster model, with what each does wrong.
const CLUSTER: [(&str, &str); 17] = [
    ("no-revocation", "certificates of removed nodes stay valid"),
    ("join-saved-late", "a manager saves its join after it has a vote"),
    ("foreign-status-queued", "a report on a task of another node displaces the owner's"),
    ("foreign-status-stored", "a report on a task of another node is stored"),
    ("attach-unchecked", "containers can join networks that are not attachable"),
    ("no-self-renewal", "a manager does not replace its expired certificate"),
    ("sender-unchecked", "a manager can send Raft messages as another member"),
    ("stale-read", "reads return the local view"),
    ("retry-unknown-outcome", "a forwarded write is sent again after its answer was lost"),
    ("missed-ticks-replayed", "ticks that were missed are made up for"),
    ("secrets-of-other-nodes", "a node gets the secrets of all tasks"),
    ("endpoint-of-ended-task", "a task that has ended keeps its endpoint"),
    ("stop-before-withdrawal", "a task is stopped while nodes still route to it"),
    ("statuses-not-resent", "a new session does not repeat the statuses of tasks"),
    ("address-reused", "the allocator forgets the addresses that are in use"),
    ("host-ports-unchecked", "the scheduler ignores host ports"),
    ("lost-task-not-stopped", "a task on a lost node stays desired beside its replacement"),
];

/// The mutants of the cluster model that need volumes.
const VOLUMES: [(&str, &str); 3] = [
    ("binding-ignored", "the scheduler places a replica without regard to its binding"),
    ("lease-ignored", "a node keeps a fenced task after its lease has expired"),
    ("truncated-import-accepted", "an archive that breaks off is imported"),
];

/// The mutants within controllers. Each controller is also a mutant itself, so that none can be added without a check.
const CONTROLLERS: [(&str, &str); 7] = [
    ("older-node-served", "a node below the active format gets a session"),
    ("probes-ignored", "traffic moves into tunnels although a port is blocked"),
    ("phase-not-awaited", "encryption is switched off without waiting for nodes"),
    ("peer-keys-not-resent", "a new phase or generation of keys does not update the peers of tunnels"),
    ("missing-load-is-zero", "a service is scaled down although a node has not reported its load"),
    ("challenge-not-awaited", "a validation is requested before all nodes have the challenge"),
    ("backups-not-pruned", "old backups are not removed"),
];

const SCHEDULES: [(&str, &str); 1] =
    [("missed-runs-not-listed", "due times without a leader leave no record")];

const MAINTENANCE: [(&str, &str); 5] = [
    ("shutdown-completes-task", "an exit with 0 on the stop signal of a reboot completes a task"),
    ("maintenance-uses-attempt", "a drain or a reboot counts as a restart attempt"),
    ("job-repeated-at-once", "a job is repeated as soon as its node is down"),
    ("returned-task-stopped", "a task is stopped when its node returns, although nothing has replaced it"),
    ("node-failures-forgotten", "the scheduler ignores the failures of a replica on a node"),
];

const ENDPOINTS: [(&str, &str); 5] = [
    ("undeclared-ports-ignored", "a new replica gets traffic before it listens like the others"),
    ("unhealthy-not-withdrawn", "an unhealthy task is stopped while nodes still route to it"),
    ("dns-answers-not-awaited", "a task is stopped while clients have its address in their caches"),
    ("unresponsive-all-stopped", "all replicas whose health checks time out are stopped at once"),
    ("overloaded-stopped-first", "an overloaded replica is stopped before its successor serves"),
];

const CAPACITY: [(&str, &str); 2] = [
    ("place-not-kept", "a waiting replica takes the reservations of one that restarts"),
    ("address-not-kept", "a waiting replica takes the address of one that restarts"),
];

const IMAGES: [(&str, &str); 4] = [
    ("tag-ordered-by-clock", "the clocks of nodes decide which build of a tag is the latest"),
    ("resolution-forgotten", "a task gets the earlier image of its node when the registry fails"),
    ("rollback-target-not-kept", "the images of previous specs and of revisions have no keepers"),
    ("image-not-awaited", "an update stops a task before any node has the new image"),
];

const RELEASES: [(&str, &str); 3] = [
    ("later-write-undone", "a queued release or an automatic rollback undoes a later command"),
    ("failed-job-retried", "a migration is retried after its release has ended"),
    ("release-without-queue", "a release stops a running migration"),
];

const BACKUPS: [(&str, &str); 5] = [
    ("retention-without-tombstone", "a late manifest is listed after the retention has freed its snapshots"),
    ("removal-without-tombstone", "a shared backup lists a volume whose snapshots are removed"),
    ("snapshots-not-checked", "a backup is listed although the target lacks its snapshots"),
    ("read-only-target-written", "a restored cluster makes backups"),
    ("target-owner-ignored", "a cluster writes to a target that another one has taken over"),
];

const WAN: [(&str, &str); 1] = [("latency-ignored", "distant nodes have the timeouts of a LAN")];

#[derive(Debug, Clone, Copy)]
pub struct Mutant {
    pub name: &'static str,
    pub description: &'static str,
    /// The model that runs its code.
    pub model: Model,
    pub workload: Workload,
}

pub fn all() -> Vec<Mutant> {
    let of = |model, workload| move |&(name, description)| Mutant { name, description, model, workload };
    let storage = consensus::simulation::MUTANTS.iter().map(of(Model::Raft, Workload::Services));
    let services = CLUSTER.iter().map(of(Model::Cluster, Workload::Services));
    let volumes = VOLUMES.iter().map(of(Model::Cluster, Workload::Volumes));
    let schedules = SCHEDULES.iter().map(of(Model::Cluster, Workload::Schedules));
    let maintenance = MAINTENANCE.iter().map(of(Model::Cluster, Workload::Maintenance));
    let wan = WAN.iter().map(of(Model::Cluster, Workload::Wan));
    let omitted = membership::CONTROLLERS
        .iter()
        .map(|controller| (controller.name, "managers do not start this controller"));
    let controllers = omitted.chain(CONTROLLERS).map(|(name, description)| Mutant {
        name,
        description,
        model: Model::Cluster,
        workload: match name {
            "releases" => Workload::Releases,
            "volume-operations" => Workload::Restores,
            _ => Workload::Controllers,
        },
    });
    storage
        .chain(services)
        .chain(volumes)
        .chain(schedules)
        .chain(maintenance)
        .chain(ENDPOINTS.iter().map(of(Model::Cluster, Workload::Endpoints)))
        .chain(CAPACITY.iter().map(of(Model::Cluster, Workload::Capacity)))
        .chain(IMAGES.iter().map(of(Model::Cluster, Workload::Images)))
        .chain(RELEASES.iter().map(of(Model::Cluster, Workload::Releases)))
        .chain(BACKUPS.iter().map(of(Model::Cluster, Workload::Backups)))
        .chain(wan)
        .chain(controllers)
        .collect()
}
