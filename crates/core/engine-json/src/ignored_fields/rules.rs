//! The fields and query parameters of Docker's API that have no effect in Drover, with the reasons.
//!
//! All other fields take effect, or are refused where they are validated. `tests/request_fields` sends each.

use crate::container::{
    Config, CreateBody, ExecBody, ExecStart, NetworkConnect, NetworkDisconnect, UpdateBody, VolumeBody,
};
use crate::extension::{LoadQuery, ResponseQuery};
use crate::{
    ApiVersion, DryRunRequest, InitRequest, JoinRequest, NetworkCreate, NodeSpec, RegistryAuth,
    RegistryLoginRequest, SecretSpec, ServiceSpec, SwarmSpec, UnlockKey, UserCreate, UserRenew, UserUpdate,
};
use label::Object;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The type of a JSON body.
pub trait RequestBody: Serialize + DeserializeOwned {
    const RULES: &[&[Rule]] = &[];
    /// The field of the response for warnings.
    const WARNINGS_FIELD: Option<WarningsField> = None;

    /// Returns the warnings about `drover.*` labels that are unknown or misplaced.
    fn label_warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns all fields that were decoded.
    fn to_json(&self) -> Value {
        serde_json::to_value(self).unwrap_or_default()
    }

    /// Returns what is used of the body in an API version, if that may be less than all.
    fn for_version(&self, _version: ApiVersion) -> Option<Self> {
        None
    }
}

/// A field without effect.
#[derive(Debug)]
pub struct Rule {
    /// The end of its path. `*` stands for any key or index, and `$` for the root of the body.
    pub field: &'static str,
    pub handling: Handling,
    pub reason: &'static str,
}

/// The reaction to a field without effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handling {
    /// Clients send the field on their own, so a warning would not help their users.
    HeaderOnly,
    Warn,
    /// Without the field, the result would be another kind of object, or less isolated.
    Refuse,
}

/// The field of a response that has its warnings.
#[derive(Debug, Clone, Copy)]
pub enum WarningsField {
    /// `Warnings`, a list.
    List,
    /// `Warning`, a text.
    Text,
}

const fn header_only(field: &'static str, reason: &'static str) -> Rule {
    Rule { field, handling: Handling::HeaderOnly, reason }
}

const fn warn(field: &'static str, reason: &'static str) -> Rule {
    Rule { field, handling: Handling::Warn, reason }
}

const fn refuse(field: &'static str, reason: &'static str) -> Rule {
    Rule { field, handling: Handling::Refuse, reason }
}

const WINDOWS: &str = "it applies to Windows only";
const KERNEL_MEMORY: &str = "Linux has dropped this limit; Memory includes the memory of the kernel";
const DISK_QUOTA: &str = "the root file system of a container has no size limit";
const OUTPUT: &str = "the daemon sets it; choose addresses in IPAMConfig";
const FIXED: &str = "it cannot be changed after a container was created";
const NOT_OF_IMAGES: &str = "images do not have it";
const STEP_CONTAINERS: &str = "the containers of steps are always removed";
const NO_INTERMEDIATE_IMAGES: &str = "builds leave no intermediate images";
const CLUSTER_VOLUMES: &str = "a volume belongs to its host";
const RAFT_TIMEOUTS: &str = "managers derive their timeouts from measured round trips";

const MOUNT: &[Rule] = &[
    warn("Mounts.*.Consistency", "it applies to macOS only; mounts are always consistent"),
    warn("Mounts.*.ClusterOptions", CLUSTER_VOLUMES),
];

/// The rules for resource limits, which are in this object.
macro_rules! resources {
    ($parent:literal) => {
        &[
            warn(concat!($parent, ".CpuCount"), WINDOWS),
            warn(concat!($parent, ".CpuPercent"), WINDOWS),
            warn(concat!($parent, ".IOMaximumIOps"), WINDOWS),
            warn(concat!($parent, ".IOMaximumBandwidth"), WINDOWS),
            warn(concat!($parent, ".KernelMemory"), KERNEL_MEMORY),
            warn(concat!($parent, ".KernelMemoryTCP"), KERNEL_MEMORY),
            warn(concat!($parent, ".DiskQuota"), DISK_QUOTA),
        ]
    };
}

/// The rules for the endpoint in this object. Tools that recreate a container send back what they have inspected.
macro_rules! endpoint {
    ($parent:literal) => {
        &[
            header_only(concat!($parent, ".EndpointID"), OUTPUT),
            header_only(concat!($parent, ".Gateway"), OUTPUT),
            header_only(concat!($parent, ".IPAddress"), OUTPUT),
            header_only(concat!($parent, ".IPPrefixLen"), OUTPUT),
            header_only(concat!($parent, ".IPv6Gateway"), OUTPUT),
            header_only(concat!($parent, ".GlobalIPv6Address"), OUTPUT),
            header_only(concat!($parent, ".GlobalIPv6PrefixLen"), OUTPUT),
            header_only(concat!($parent, ".DNSNames"), "the daemon sets it; choose names in Aliases"),
            header_only(concat!($parent, ".NetworkID"), "the network is named beside the endpoint"),
        ]
    };
}

impl RequestBody for CreateBody {
    const RULES: &[&[Rule]] = &[
        &[
            header_only("$.ArgsEscaped", WINDOWS),
            header_only("$.HostConfig.ContainerIDFile", "the client writes this file"),
            refuse("$.HostConfig.Capabilities", "use CapAdd and CapDrop"),
        ],
        resources!("$.HostConfig"),
        endpoint!("$.NetworkingConfig.EndpointsConfig.*"),
        MOUNT,
    ];
    const WARNINGS_FIELD: Option<WarningsField> = Some(WarningsField::List);

    fn label_warnings(&self) -> Vec<String> {
        describe_labels(Object::StandaloneContainer, &self.config.labels)
    }
}

impl RequestBody for UpdateBody {
    const RULES: &[&[Rule]] = &[
        &[
            warn("$.CgroupParent", FIXED),
            warn("$.Devices", FIXED),
            warn("$.DeviceCgroupRules", FIXED),
            warn("$.DeviceRequests", FIXED),
            warn("$.Init", FIXED),
            warn("$.MemorySwappiness", FIXED),
            warn("$.OomKillDisable", FIXED),
            warn("$.Ulimits", FIXED),
        ],
        resources!("$"),
    ];
    const WARNINGS_FIELD: Option<WarningsField> = Some(WarningsField::List);
}

/// The body of `POST /commit`. Clients send the inspected configuration of the container.
impl RequestBody for Config {
    const RULES: &[&[Rule]] = &[&[
        header_only("$.Hostname", NOT_OF_IMAGES),
        header_only("$.Domainname", NOT_OF_IMAGES),
        header_only("$.AttachStdin", NOT_OF_IMAGES),
        header_only("$.AttachStdout", NOT_OF_IMAGES),
        header_only("$.AttachStderr", NOT_OF_IMAGES),
        header_only("$.Tty", NOT_OF_IMAGES),
        header_only("$.OpenStdin", NOT_OF_IMAGES),
        header_only("$.StdinOnce", NOT_OF_IMAGES),
        header_only("$.Image", NOT_OF_IMAGES),
        header_only("$.NetworkDisabled", NOT_OF_IMAGES),
        header_only("$.MacAddress", NOT_OF_IMAGES),
        header_only("$.StopTimeout", NOT_OF_IMAGES),
        header_only("$.ArgsEscaped", WINDOWS),
    ]];
}

impl RequestBody for ExecBody {
    const RULES: &[&[Rule]] = &[&[
        header_only("$.Container", "the path names the container"),
        header_only("$.Detach", "the request that starts the process decides it"),
    ]];
}

impl RequestBody for VolumeBody {
    const RULES: &[&[Rule]] = &[&[refuse("$.ClusterVolumeSpec", CLUSTER_VOLUMES)]];

    fn label_warnings(&self) -> Vec<String> {
        describe_labels(Object::Volume, &self.labels)
    }
}

impl RequestBody for NetworkCreate {
    const RULES: &[&[Rule]] = &[&[
        header_only("$.CheckDuplicate", "names of networks are always unique"),
        warn("$.IPAM.Options", "the default IPAM driver has no options"),
    ]];
    const WARNINGS_FIELD: Option<WarningsField> = Some(WarningsField::Text);

    fn label_warnings(&self) -> Vec<String> {
        describe_labels(Object::Network, &self.labels)
    }
}

impl RequestBody for NetworkConnect {
    const RULES: &[&[Rule]] = &[endpoint!("$.EndpointConfig")];
}

impl RequestBody for ServiceSpec {
    const RULES: &[&[Rule]] = &[
        &[
            warn("$.TaskTemplate.PluginSpec", "only services of containers can be run"),
            warn("$.TaskTemplate.NetworkAttachmentSpec", "only services of containers can be run"),
            warn("Networks.*.DriverOpts", "the endpoints of tasks have no options"),
            warn("$.TaskTemplate.Resources.Limits.GenericResources", "these can only be reserved"),
        ],
        MOUNT,
    ];
    const WARNINGS_FIELD: Option<WarningsField> = Some(WarningsField::List);

    /// Adds the legacy field for networks, which is never serialized.
    fn to_json(&self) -> Value {
        let mut json = serde_json::to_value(self).unwrap_or_default();
        json["Networks"] = serde_json::to_value(&self.networks).unwrap_or_default();
        json
    }

    fn for_version(&self, version: ApiVersion) -> Option<Self> {
        (version < ApiVersion::DEFAULT).then(|| {
            let mut spec = self.clone();
            crate::remove_newer_fields(&mut spec, version);
            spec
        })
    }

    fn label_warnings(&self) -> Vec<String> {
        ServiceSpec::label_warnings(self)
    }
}

impl RequestBody for SecretSpec {
    const RULES: &[&[Rule]] = &[&[warn("$.Templating.Options", "the driver golang has no options")]];

    fn label_warnings(&self) -> Vec<String> {
        describe_labels(Object::Secret, &self.labels)
    }
}

impl RequestBody for NodeSpec {
    fn label_warnings(&self) -> Vec<String> {
        describe_labels(Object::Node, &self.labels)
    }
}

impl RequestBody for SwarmSpec {
    fn label_warnings(&self) -> Vec<String> {
        describe_labels(Object::Cluster, &self.labels)
    }
}

impl RequestBody for InitRequest {
    const RULES: &[&[Rule]] = &[&[
        header_only("$.Spec.Raft.ElectionTick", RAFT_TIMEOUTS),
        header_only("$.Spec.Raft.HeartbeatTick", RAFT_TIMEOUTS),
    ]];

    fn label_warnings(&self) -> Vec<String> {
        describe_labels(Object::Cluster, &self.spec.labels)
    }
}

impl RequestBody for RegistryAuth {
    const RULES: &[&[Rule]] = &[&[
        header_only("$.email", "registries no longer use it"),
        header_only("$.auth", "username and password are used"),
    ]];
}

impl RequestBody for DryRunRequest {}
impl RequestBody for crate::ReleaseRequest {}
impl RequestBody for crate::NodePathsRequest {}
impl RequestBody for ExecStart {}
impl RequestBody for JoinRequest {}
impl RequestBody for LoadQuery {}
impl RequestBody for NetworkDisconnect {}
impl RequestBody for RegistryLoginRequest {}
impl RequestBody for ResponseQuery {}
impl RequestBody for UnlockKey {}
impl RequestBody for UserCreate {}
impl RequestBody for UserRenew {}
impl RequestBody for UserUpdate {}

fn describe_labels(object: Object, labels: &crate::Labels) -> Vec<String> {
    label::warnings(object, labels).map(|warning| warning.to_string()).collect()
}

/// Query parameters without effect: the end of the path, the name and the reason.
const PARAMETERS: &[(&str, &str, &str)] = &[
    ("/build", "rm", STEP_CONTAINERS),
    ("/build", "forcerm", STEP_CONTAINERS),
    ("/build/prune", "all", "every unused step is removed"),
    ("/images/json", "all", NO_INTERMEDIATE_IMAGES),
    ("/images/json", "digests", "digests are always listed"),
    ("/images/json", "identity", "signatures are not verified"),
    ("", "noprune", NO_INTERMEDIATE_IMAGES),
    (
        "/update",
        "registryAuthFrom",
        "an update keeps the credentials, and a rollback restores the previous ones",
    ),
    ("/tag", "force", "a tag is always moved"),
    ("/start", "detachKeys", "the keys are those of the request that attaches"),
    ("/start", "checkpoint-dir", "checkpoints are not supported"),
];

/// Returns why a parameter that was not read has no effect.
pub fn parameter_reason(path: &str, name: &str) -> &'static str {
    let listed = PARAMETERS.iter().find(|(end, parameter, _)| path.ends_with(end) && *parameter == name);
    listed.map_or("this request does not use it", |(_, _, reason)| reason)
}
