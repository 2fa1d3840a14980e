//! The spec of a service.

use super::Kind::{Duration, Enum, Float, Message, Signed, Text, TextMap, Unsigned, Wrapper};
use super::container::CONTAINER;
use super::{ANNOTATIONS, DRIVER, Schema, always, inline, non_zero, optional, repeated, runtime};

pub const SERVICE_SPEC: Schema = &[
    inline(1, ANNOTATIONS),
    optional(2, "TaskTemplate", Message(TASK_TEMPLATE)),
    optional(3, "Mode.Replicated", Message(REPLICATED)),
    optional(4, "Mode.Global", Message(&[])),
    optional(6, "UpdateConfig", Message(UPDATE)),
    repeated(7, "Networks", Message(NETWORK_ATTACHMENT)),
    optional(8, "EndpointSpec", Message(ENDPOINT_SPEC)),
    optional(9, "RollbackConfig", Message(UPDATE)),
    optional(10, "Mode.ReplicatedJob", Message(REPLICATED_JOB)),
    optional(11, "Mode.GlobalJob", Message(&[])),
];

const REPLICATED: Schema = &[always(1, "Replicas", Unsigned)];

const REPLICATED_JOB: Schema =
    &[always(1, "MaxConcurrent", Unsigned), always(2, "TotalCompletions", Unsigned)];

const TASK_TEMPLATE: Schema = &[
    runtime("container", &optional(1, "ContainerSpec", Message(CONTAINER))),
    optional(2, "Resources", Message(REQUIREMENTS)),
    optional(4, "RestartPolicy", Message(RESTART)),
    optional(5, "Placement", Message(PLACEMENT)),
    optional(6, "LogDriver", Message(DRIVER)),
    repeated(7, "Networks", Message(NETWORK_ATTACHMENT)),
    always(9, "ForceUpdate", Unsigned),
    optional(10, "Runtime", Wrapper(&Text)),
];

const REQUIREMENTS: Schema = &[
    optional(1, "Limits", Message(RESOURCES)),
    optional(2, "Reservations", Message(RESOURCES)),
    optional(3, "SwapBytes", Wrapper(&Signed)),
    optional(4, "MemorySwappiness", Wrapper(&Signed)),
];

pub const RESOURCES: Schema = &[
    optional(1, "NanoCPUs", Signed),
    optional(2, "MemoryBytes", Signed),
    repeated(3, "GenericResources", Message(GENERIC_RESOURCE)),
];

const GENERIC_RESOURCE: Schema = &[
    optional(1, "NamedResourceSpec", Message(&[optional(1, "Kind", Text), optional(2, "Value", Text)])),
    optional(2, "DiscreteResourceSpec", Message(&[optional(1, "Kind", Text), optional(2, "Value", Signed)])),
];

const RESTART: Schema = &[
    always(1, "Condition", Enum(&[(0, "none"), (1, "on-failure"), (2, "any")])),
    optional(2, "Delay", Duration),
    always(3, "MaxAttempts", Unsigned),
    optional(4, "Window", Duration),
];

const PLACEMENT: Schema = &[
    repeated(1, "Constraints", Text),
    repeated(2, "Preferences", Message(PREFERENCE)),
    repeated(3, "Platforms", Message(PLATFORM)),
    optional(4, "MaxReplicas", Unsigned),
];

const PREFERENCE: Schema = &[optional(1, "Spread", Message(&[optional(1, "SpreadDescriptor", Text)]))];

pub const PLATFORM: Schema = &[optional(1, "Architecture", Text), optional(2, "OS", Text)];

pub const NETWORK_ATTACHMENT: Schema =
    &[optional(1, "Target", Text), repeated(2, "Aliases", Text), optional(4, "DriverOpts", TextMap)];

const UPDATE: Schema = &[
    always(1, "Parallelism", Unsigned),
    non_zero(2, "Delay", Duration),
    always(3, "FailureAction", Enum(&[(0, "pause"), (1, "continue"), (2, "rollback")])),
    non_zero(4, "Monitor", Duration),
    always(5, "MaxFailureRatio", Float),
    always(6, "Order", Enum(&[(0, "stop-first"), (1, "start-first")])),
];

pub const ENDPOINT_SPEC: Schema =
    &[always(1, "Mode", Enum(&[(0, "vip"), (1, "dnsrr")])), repeated(2, "Ports", Message(PORT))];

pub const PORT: Schema = &[
    optional(1, "Name", Text),
    always(2, "Protocol", Enum(&[(0, "tcp"), (1, "udp"), (2, "sctp")])),
    optional(3, "TargetPort", Unsigned),
    optional(4, "PublishedPort", Unsigned),
    always(5, "PublishMode", Enum(&[(0, "ingress"), (1, "host")])),
];
