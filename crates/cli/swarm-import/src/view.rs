//! Typed views of objects of the Engine API. An absent field has its zero value, as in Go.
//!
//! A view borrows the JSON, so that a spec that is sent back keeps the fields that Drover does not know.

use std::convert::identity;

use serde_json::Value;

macro_rules! view {
    ($doc:literal, $name:ident<$life:lifetime> { $($field:ident: $kind:ty = $($key:literal)+ => $read:path,)+ }) => {
        #[doc = $doc]
        #[derive(Clone, Copy)]
        pub struct $name<$life>(&$life Value);

        impl<$life> $name<$life> {
            /// Returns the object with all its fields.
            pub fn json(self) -> &$life Value {
                self.0
            }

            $(pub fn $field(self) -> $kind {
                $read(&self.0 $([$key])+)
            })+
        }
    };
}

view! {"A service, node, secret, config, task or swarm.", Object<'a> {
    id: &'a str = "ID" => text,
    node_id: &'a str = "NodeID" => text,
    service_id: &'a str = "ServiceID" => text,
    updated_at: &'a str = "UpdatedAt" => text,
    version: Version<'a> = "Version" => Version,
    spec: Spec<'a> = "Spec" => Spec,
    description: Description<'a> = "Description" => Description,
    status: Status<'a> = "Status" => Status,
    update_status: Status<'a> = "UpdateStatus" => Status,
    service_status: ServiceStatus<'a> = "ServiceStatus" => ServiceStatus,
    endpoint: Endpoint<'a> = "Endpoint" => Endpoint,
    job_status_job_iteration: Version<'a> = "JobStatus" "JobIteration" => Version,
}}

view! {"The spec of an object.", Spec<'a> {
    name: &'a str = "Name" => text,
    labels: &'a Value = "Labels" => identity,
    role: &'a str = "Role" => text,
    availability: &'a str = "Availability" => text,
    mode: Mode<'a> = "Mode" => Mode,
    task_template: TaskTemplate<'a> = "TaskTemplate" => TaskTemplate,
    endpoint_spec: Endpoint<'a> = "EndpointSpec" => Endpoint,
    networks: &'a [Value] = "Networks" => list,
    network_attachment_spec_container_id: &'a str = "NetworkAttachmentSpec" "ContainerID" => text,
    external_cas: &'a [Value] = "CAConfig" "ExternalCAs" => list,
    driver: &'a Value = "Driver" => identity,
    templating: &'a Value = "Templating" => identity,
}}

view! {"A network, or the request that creates it.", Network<'a> {
    id: &'a str = "Id" => text,
    name: &'a str = "Name" => text,
    driver: &'a str = "Driver" => text,
    scope: &'a str = "Scope" => text,
    ingress: bool = "Ingress" => flag,
    internal: bool = "Internal" => flag,
    attachable: bool = "Attachable" => flag,
    enable_ipv6: bool = "EnableIPv6" => flag,
    config_only: bool = "ConfigOnly" => flag,
    labels: &'a Value = "Labels" => identity,
    options: &'a Value = "Options" => identity,
    config_from_network: &'a str = "ConfigFrom" "Network" => text,
    first_subnet: &'a str = "IPAM" "Config" 0 "Subnet" => text,
}}

view! {"A mount of a container.", Mount<'a> {
    kind: &'a str = "Type" => text,
    source: &'a str = "Source" => text,
    target: &'a str = "Target" => text,
    read_only: bool = "ReadOnly" => flag,
}}

view! {"A published port.", Port<'a> {
    protocol: &'a str = "Protocol" => text,
    target_port: u64 = "TargetPort" => number,
    publish_mode: &'a str = "PublishMode" => text,
    published_port: u64 = "PublishedPort" => number,
}}

view! {"The attachment to a network.", Attachment<'a> {
    target: &'a str = "Target" => text,
}}

view! {"The settings of a swarm.", Settings<'a> {
    autolock: Option<bool> = "Spec" "EncryptionConfig" "AutoLockManagers" => Value::as_bool,
    task_history_limit: Option<i64> = "Spec" "Orchestration" "TaskHistoryRetentionLimit" => Value::as_i64,
    certificate_expiry: Option<i64> = "Spec" "CAConfig" "NodeCertExpiry" => Value::as_i64,
    log_driver: Option<&'a str> = "Spec" "TaskDefaults" "LogDriver" "Name" => Value::as_str,
    address_pool: Option<Vec<&'a str>> = "DefaultAddrPool" => texts,
    subnet_size: Option<u64> = "SubnetSize" => Value::as_u64,
}}

view! {"The reference to a secret or config.", Reference<'a> {
    secret_id: Option<&'a str> = "SecretID" => Value::as_str,
    config_id: Option<&'a str> = "ConfigID" => Value::as_str,
    file_name: &'a str = "File" "Name" => text,
}}

view! {"The version of an object.", Version<'a> {
    index: u64 = "Index" => number,
}}

view! {"What a node reports about itself.", Description<'a> {
    hostname: &'a str = "Hostname" => text,
    platform_architecture: &'a str = "Platform" "Architecture" => text,
    engine_labels: &'a Value = "Engine" "Labels" => identity,
}}

view! {"The status of a node or an update.", Status<'a> {
    state: &'a str = "State" => text,
}}

view! {"The task counts of a service.", ServiceStatus<'a> {
    running_tasks: u64 = "RunningTasks" => number,
    desired_tasks: u64 = "DesiredTasks" => number,
}}

view! {"The ports of a service.", Endpoint<'a> {
    ports: &'a [Value] = "Ports" => list,
}}

view! {"The mode of a service.", Mode<'a> {
    replicated: Replicated<'a> = "Replicated" => Replicated,
    global: &'a Value = "Global" => identity,
    replicated_job: &'a Value = "ReplicatedJob" => identity,
    global_job: &'a Value = "GlobalJob" => identity,
}}

view! {"The settings of a replicated service.", Replicated<'a> {
    replicas: Option<u64> = "Replicas" => Value::as_u64,
}}

view! {"The spec of the tasks of a service.", TaskTemplate<'a> {
    container_spec: ContainerSpec<'a> = "ContainerSpec" => ContainerSpec,
    placement: Placement<'a> = "Placement" => Placement,
    restart_policy: RestartPolicy<'a> = "RestartPolicy" => RestartPolicy,
    networks: &'a [Value] = "Networks" => list,
    log_driver_name: &'a str = "LogDriver" "Name" => text,
}}

view! {"The container of a task.", ContainerSpec<'a> {
    image: &'a str = "Image" => text,
    labels: &'a Value = "Labels" => identity,
    command: &'a [Value] = "Command" => list,
    args: &'a [Value] = "Args" => list,
    env: &'a [Value] = "Env" => list,
    hosts: &'a [Value] = "Hosts" => list,
    secrets: Vec<Reference<'a>> = "Secrets" => references,
    configs: Vec<Reference<'a>> = "Configs" => references,
    mounts: &'a [Value] = "Mounts" => list,
}}

view! {"The rules that select nodes.", Placement<'a> {
    constraints: &'a [Value] = "Constraints" => list,
    preferences: &'a [Value] = "Preferences" => list,
    max_replicas: Option<u64> = "MaxReplicas" => Value::as_u64,
}}

view! {"When tasks restart.", RestartPolicy<'a> {
    condition: &'a str = "Condition" => text,
    max_attempts: u64 = "MaxAttempts" => number,
}}

/// Selects the view of a value.
pub trait View {
    fn object_view(&self) -> Object<'_>;
    fn spec_view(&self) -> Spec<'_>;
    fn network_view(&self) -> Network<'_>;
    fn mount_view(&self) -> Mount<'_>;
    fn port_view(&self) -> Port<'_>;
    fn attachment_view(&self) -> Attachment<'_>;
    fn settings_view(&self) -> Settings<'_>;
    fn reference_view(&self) -> Reference<'_>;
}

impl View for Value {
    fn object_view(&self) -> Object<'_> {
        Object(self)
    }

    fn spec_view(&self) -> Spec<'_> {
        Spec(self)
    }

    fn network_view(&self) -> Network<'_> {
        Network(self)
    }

    fn mount_view(&self) -> Mount<'_> {
        Mount(self)
    }

    fn port_view(&self) -> Port<'_> {
        Port(self)
    }

    fn attachment_view(&self) -> Attachment<'_> {
        Attachment(self)
    }

    fn settings_view(&self) -> Settings<'_> {
        Settings(self)
    }

    fn reference_view(&self) -> Reference<'_> {
        Reference(self)
    }
}

/// Returns an item of a list of strings, or the value of a label.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

fn flag(value: &Value) -> bool {
    value.as_bool().unwrap_or_default()
}

fn references(value: &Value) -> Vec<Reference<'_>> {
    list(value).iter().map(Reference).collect()
}

fn texts(value: &Value) -> Option<Vec<&str>> {
    Some(value.as_array()?.iter().map(text).collect())
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
