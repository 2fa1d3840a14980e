//! The objects of the store.

use super::Kind::{
    Base64, Bool, Duration, Enum, Message, Signed, Spec, Text, TextMap, Time, Unsigned, Wrapper,
};
use super::container::MOUNT;
use super::service::{ENDPOINT_SPEC, NETWORK_ATTACHMENT, PLATFORM, PORT, RESOURCES, SERVICE_SPEC};
use super::{ANNOTATIONS, DRIVER, Schema, always, ignored, inline, optional, repeated, runtime};

/// A type of object, with the numbers of its fields in a snapshot and in an action of the log.
pub struct Table {
    pub name: &'static str,
    pub snapshot_field: u64,
    pub action_field: u64,
    pub schema: Schema,
}

/// The types, in the order of the fields of [`State`](crate::swarm_state::State).
pub const TABLES: [Table; 8] = [
    Table { name: "node", snapshot_field: 1, action_field: 2, schema: NODE },
    Table { name: "service", snapshot_field: 2, action_field: 3, schema: SERVICE },
    Table { name: "task", snapshot_field: 4, action_field: 4, schema: TASK },
    Table { name: "network", snapshot_field: 3, action_field: 5, schema: NETWORK },
    Table { name: "cluster", snapshot_field: 5, action_field: 6, schema: CLUSTER },
    Table { name: "secret", snapshot_field: 6, action_field: 7, schema: SECRET },
    Table { name: "config", snapshot_field: 9, action_field: 10, schema: CONFIG },
    Table { name: "volume", snapshot_field: 10, action_field: 11, schema: VOLUME },
];

const TASK_STATES: &[(u16, &str)] = &[
    (0, "new"),
    (64, "pending"),
    (192, "assigned"),
    (256, "accepted"),
    (320, "preparing"),
    (384, "ready"),
    (448, "starting"),
    (512, "running"),
    (576, "complete"),
    (640, "shutdown"),
    (704, "failed"),
    (768, "rejected"),
    (800, "remove"),
    (832, "orphaned"),
];

const META: Schema = &[
    optional(1, "Version", Message(VERSION)),
    optional(2, "CreatedAt", Time),
    optional(3, "UpdatedAt", Time),
];

const VERSION: Schema = &[optional(1, "Index", Unsigned)];

const NODE: Schema = &[
    optional(1, "ID", Text),
    inline(2, META),
    optional(3, "Spec", Spec(NODE_SPEC)),
    optional(4, "Description", Message(NODE_DESCRIPTION)),
    optional(5, "Status", Message(NODE_STATUS)),
];

/// Field 3 says whether the node has been accepted.
const NODE_SPEC: Schema = &[
    inline(1, ANNOTATIONS),
    always(2, "Role", Enum(&[(0, "worker"), (1, "manager")])),
    ignored(3),
    always(4, "Availability", Enum(&[(0, "active"), (1, "pause"), (2, "drain")])),
];

const NODE_DESCRIPTION: Schema = &[
    optional(1, "Hostname", Text),
    optional(2, "Platform", Message(PLATFORM)),
    optional(3, "Resources", Message(RESOURCES)),
    optional(4, "Engine", Message(ENGINE)),
];

const ENGINE: Schema = &[optional(1, "EngineVersion", Text), optional(2, "Labels", TextMap)];

const NODE_STATUS: Schema = &[
    always(1, "State", Enum(&[(0, "unknown"), (1, "down"), (2, "ready"), (3, "disconnected")])),
    optional(3, "Addr", Text),
];

const SERVICE: Schema = &[
    optional(1, "ID", Text),
    inline(2, META),
    optional(3, "Spec", Spec(SERVICE_SPEC)),
    optional(4, "Endpoint", Message(ENDPOINT)),
    optional(5, "UpdateStatus", Message(UPDATE_STATUS)),
    optional(12, "JobStatus", Message(JOB_STATUS)),
];

const ENDPOINT: Schema = &[
    optional(1, "Spec", Message(ENDPOINT_SPEC)),
    repeated(2, "Ports", Message(PORT)),
    repeated(3, "VirtualIPs", Message(VIRTUAL_IP)),
];

const VIRTUAL_IP: Schema = &[optional(1, "NetworkID", Text), optional(2, "Addr", Text)];

const UPDATE_STATUS: Schema = &[
    optional(
        1,
        "State",
        Enum(&[
            (0, "unknown"),
            (1, "updating"),
            (2, "paused"),
            (3, "completed"),
            (4, "rollback_started"),
            (5, "rollback_paused"),
            (6, "rollback_completed"),
        ]),
    ),
    optional(2, "StartedAt", Time),
    optional(3, "CompletedAt", Time),
    optional(4, "Message", Text),
];

const JOB_STATUS: Schema =
    &[optional(1, "JobIteration", Message(VERSION)), optional(2, "LastExecution", Time)];

const TASK: Schema = &[
    optional(1, "ID", Text),
    inline(2, META),
    optional(3, "Spec", Message(TASK_SPEC)),
    optional(4, "ServiceID", Text),
    optional(5, "Slot", Unsigned),
    optional(6, "NodeID", Text),
    optional(9, "Status", Message(TASK_STATUS)),
    always(10, "DesiredState", Enum(TASK_STATES)),
    optional(16, "JobIteration", Message(VERSION)),
];

const TASK_SPEC: Schema = &[
    optional(
        1,
        "ContainerSpec",
        Message(&[optional(1, "Image", Text), repeated(8, "Mounts", Message(MOUNT))]),
    ),
    repeated(7, "Networks", Message(NETWORK_ATTACHMENT)),
    runtime("attachment", &optional(8, "NetworkAttachmentSpec.ContainerID", Wrapper(&Text))),
];

const TASK_STATUS: Schema = &[
    optional(1, "Timestamp", Time),
    always(2, "State", Enum(TASK_STATES)),
    optional(3, "Message", Text),
    optional(4, "Err", Text),
    optional(5, "ContainerStatus", Message(CONTAINER_STATUS)),
];

const CONTAINER_STATUS: Schema =
    &[optional(1, "ContainerID", Text), optional(2, "PID", Signed), always(3, "ExitCode", Signed)];

/// The assigned driver and subnets follow the spec, and replace the requested ones. No field 0 is ever stored.
const NETWORK: Schema = &[
    always(0, "Scope", Enum(&[(0, "swarm")])),
    optional(1, "Id", Text),
    inline(2, META),
    optional(3, "", Spec(NETWORK_SPEC)),
    inline(4, NETWORK_DRIVER),
    optional(5, "IPAM", Message(IPAM)),
];

const NETWORK_SPEC: Schema = &[
    inline(1, ANNOTATIONS),
    inline(2, NETWORK_DRIVER),
    optional(3, "EnableIPv6", Bool),
    optional(4, "Internal", Bool),
    optional(5, "IPAM", Message(IPAM)),
    optional(6, "Attachable", Bool),
    optional(7, "Ingress", Bool),
    optional(8, "ConfigFrom.Network", Text),
];

const NETWORK_DRIVER: Schema = &[optional(1, "Driver", Text), optional(2, "Options", TextMap)];

const IPAM: Schema = &[inline(1, NETWORK_DRIVER), repeated(3, "Config", Message(SUBNET))];

/// Field 1 is the address family.
const SUBNET: Schema = &[
    ignored(1),
    optional(2, "Subnet", Text),
    optional(3, "IPRange", Text),
    optional(4, "Gateway", Text),
    optional(5, "AuxiliaryAddresses", TextMap),
];

const CLUSTER: Schema = &[
    optional(1, "ID", Text),
    inline(2, META),
    optional(3, "Spec", Spec(CLUSTER_SPEC)),
    repeated(11, "DefaultAddrPool", Text),
    optional(12, "SubnetSize", Unsigned),
    optional(13, "DataPathPort", Unsigned),
];

/// The ignored fields configure the acceptance of nodes, Raft and heartbeats.
const CLUSTER_SPEC: Schema = &[
    inline(1, ANNOTATIONS),
    ignored(2),
    optional(3, "Orchestration", Message(&[always(1, "TaskHistoryRetentionLimit", Signed)])),
    ignored(4),
    ignored(5),
    optional(6, "CAConfig", Message(CA_CONFIG)),
    optional(7, "TaskDefaults", Message(&[optional(1, "LogDriver", Message(DRIVER))])),
    optional(8, "EncryptionConfig", Message(&[always(1, "AutoLockManagers", Bool)])),
];

/// The ignored fields are the signing certificate, its key, and the counter of rotations.
const CA_CONFIG: Schema = &[
    optional(1, "NodeCertExpiry", Duration),
    repeated(2, "ExternalCAs", Message(EXTERNAL_CA)),
    ignored(3),
    ignored(4),
    ignored(5),
];

/// The ignored fields are the protocol, its options, and the certificate.
const EXTERNAL_CA: Schema = &[ignored(1), optional(2, "URL", Text), ignored(3), ignored(4)];

const SECRET: Schema = &[optional(1, "ID", Text), inline(2, META), optional(3, "Spec", Spec(SECRET_SPEC))];

const SECRET_SPEC: Schema = &[
    inline(1, ANNOTATIONS),
    optional(2, "Data", Base64),
    optional(3, "Templating", Message(DRIVER)),
    optional(4, "Driver", Message(DRIVER)),
];

const CONFIG: Schema = &[optional(1, "ID", Text), inline(2, META), optional(3, "Spec", Spec(CONFIG_SPEC))];

const CONFIG_SPEC: Schema =
    &[inline(1, ANNOTATIONS), optional(2, "Data", Base64), optional(3, "Templating", Message(DRIVER))];

const VOLUME: Schema = &[optional(1, "ID", Text), inline(2, META), optional(3, "Spec", Message(VOLUME_SPEC))];

const VOLUME_SPEC: Schema =
    &[inline(1, ANNOTATIONS), optional(2, "Group", Text), optional(3, "Driver", Message(DRIVER))];
