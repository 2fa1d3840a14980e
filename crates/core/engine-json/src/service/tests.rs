//! Bodies as sent by the docker CLI 28.2.2, converted to the model and back.

use serde_json::{Value, json};

use super::*;
use crate::{ApiVersion, decode, remove_newer_fields};

/// `docker service create` with every flag that a Linux service can have.
const FULL: &str = include_str!("../payloads/full.json");
/// `docker service create --name web nginx`.
const WEB: &str = include_str!("../payloads/web.json");
/// Both kinds of jobs, and a global service with a restart condition.
const OTHERS: [&str; 3] = [
    include_str!("../payloads/j.json"),
    include_str!("../payloads/gj.json"),
    include_str!("../payloads/g.json"),
];

fn read(body: &str) -> ServiceSpec {
    decode(body.as_bytes()).unwrap()
}

fn round_trip(body: &str) -> Value {
    let spec = model::ServiceSpec::try_from(read(body)).unwrap();
    spec.validate().unwrap();
    serde_json::to_value(ServiceSpec::from(&spec)).unwrap()
}

#[test]
fn cli_request_is_decoded_without_loss() {
    for body in [FULL, WEB].into_iter().chain(OTHERS) {
        assert_eq!(serde_json::to_value(read(body)).unwrap(), serde_json::from_str::<Value>(body).unwrap());
    }
}

#[test]
fn service_spec_round_trips() {
    for body in [FULL, WEB].into_iter().chain(OTHERS) {
        let mut sent: Value = serde_json::from_str(body).unwrap();
        sent["TaskTemplate"]["Runtime"] = json!("container");
        if sent["Mode"]["Replicated"] == json!({}) {
            sent["Mode"]["Replicated"] = json!({"Replicas": 1});
        }

        assert_eq!(round_trip(body), sent);
    }
}

#[test]
fn update_config_keeps_what_it_omits() {
    for (sent, parallelism) in [
        (json!({"Parallelism": 1, "DefaultParallelism": true}), None),
        (json!({"Parallelism": 3, "DefaultParallelism": true}), Some(3)),
        (json!({"Parallelism": 1}), Some(1)),
        (json!({}), Some(0)),
    ] {
        let sent: crate::UpdateConfig = serde_json::from_value(sent).unwrap();

        let stored = model::UpdateConfig::try_from(sent).unwrap();

        assert_eq!(stored, model::UpdateConfig { parallelism, ..Default::default() });
        assert_eq!(model::UpdateConfig::try_from(crate::UpdateConfig::from(&stored)).unwrap(), stored);
    }
}

#[test]
fn defaults_match_swarm() {
    let mut spec = read(WEB);

    spec.insert_defaults();

    let serialized = serde_json::to_value(spec).unwrap();
    assert_eq!(
        serialized["TaskTemplate"]["RestartPolicy"],
        json!({"Condition": "any", "Delay": 5_000_000_000_i64, "MaxAttempts": 0})
    );
    assert_eq!(serialized["TaskTemplate"]["ContainerSpec"]["StopGracePeriod"], json!(10_000_000_000_i64));
}

#[test]
fn newer_fields_are_omitted_for_older_clients() {
    let mut old = read(FULL);
    remove_newer_fields(&mut old, ApiVersion::new(1, 39));
    let mut current = read(FULL);
    remove_newer_fields(&mut current, ApiVersion::CURRENT);

    assert_eq!(current, read(FULL));
    let task = old.task_template;
    let container = task.container_spec.unwrap();
    assert!(
        container.sysctls.is_empty() && container.capability_add.is_empty() && container.ulimits.is_empty()
    );
    assert_eq!(container.oom_score_adj, 0);
    assert_eq!(container.healthcheck.unwrap().start_interval, 0);
    assert_eq!(task.placement.unwrap().max_replicas, 0);
    assert_eq!(task.resources.unwrap().limits.unwrap().pids, 0);
}

#[test]
fn invalid_specs_are_refused_with_docker_messages() {
    for (change, expected) in [
        (
            json!({"TaskTemplate": {"RestartPolicy": {"Delay": -1}}}),
            "TaskSpec: restart-delay cannot be negative",
        ),
        (json!({"TaskTemplate": {"RestartPolicy": {"Condition": "x"}}}), "invalid RestartCondition: \"x\""),
        (json!({"UpdateConfig": {"Delay": -1}}), "TaskSpec: update-delay cannot be negative"),
        (json!({"UpdateConfig": {"FailureAction": "x"}}), "unrecognized update failure action x"),
        (json!({"UpdateConfig": {"Order": "x"}}), "unrecognized update order x"),
        (json!({"Mode": {"Global": {}, "Replicated": {}}}), "must specify only one service mode"),
        (json!({"EndpointSpec": {"Mode": "x"}}), "invalid resolution mode: \"x\""),
        (json!({"EndpointSpec": {"Ports": [{"TargetPort": 65536}]}}), "invalid port 65536"),
        (
            json!({"EndpointSpec": {"Ports": [{"TargetPort": 1, "Protocol": "icmp"}]}}),
            "invalid port protocol",
        ),
        (json!({"TaskTemplate": {"ContainerSpec": {"Mounts": [{"Type": "x"}]}}}), "invalid MountType: \"x\""),
        (
            json!({"TaskTemplate": {"ContainerSpec": {"Mounts": [{"Type": "tmpfs", "VolumeOptions": {}}]}}}),
            "type \"tmpfs\": field VolumeOptions must not be specified",
        ),
        (
            json!({"TaskTemplate": {"ContainerSpec": {"Healthcheck": {"Retries": -1}}}}),
            "ContainerSpec: Retries in HealthConfig",
        ),
        (
            json!({"TaskTemplate": {"ContainerSpec": {"Healthcheck": {"Interval": -1}}}}),
            "ContainerSpec: Interval in HealthConfig",
        ),
        (secrets(json!({"SecretName": "key"})), "malformed secret reference"),
        (secrets(json!({"SecretName": "key", "SecretID": "x"})), "no target provided"),
        (secrets(json!({"SecretName": "key", "SecretID": "x", "File": {}})), "secret not found: key"),
        (
            secrets(json!({"SecretName": "key", "SecretID": "0".repeat(25), "File": {"UID": "www"}})),
            "invalid uid \"www\" of secret key: it must be a number",
        ),
        (
            json!({"TaskTemplate": {"ContainerSpec": {"Configs": [{"ConfigName": "site", "Runtime": {}}]}}}),
            "config site has a Runtime target",
        ),
        (
            json!({"TaskTemplate": {"ContainerSpec": {"Privileges": {"Seccomp": {"Mode": "x"}}}}}),
            "seccomp mode",
        ),
        (json!({"TaskTemplate": {"Runtime": "plugin"}}), "unsupported runtime"),
        (json!({"TaskTemplate": {"ContainerSpec": null}}), "mismatched Runtime"),
        (json!({"TaskTemplate": {"Resources": {"Limits": {"NanoCPUs": -5}}}}), "invalid cpu value"),
        (json!({"TaskTemplate": {"Resources": {"Limits": {"MemoryBytes": -5}}}}), "invalid memory value -5"),
    ] {
        let mut body: Value = serde_json::from_str(WEB).unwrap();
        merge(&mut body, change);

        let error = model::ServiceSpec::try_from(read(&body.to_string())).unwrap_err().to_string();

        assert!(error.contains(expected), "{error}: {expected}");
    }
}

fn secrets(reference: Value) -> Value {
    json!({"TaskTemplate": {"ContainerSpec": {"Secrets": [reference]}}})
}

fn merge(target: &mut Value, change: Value) {
    match (target, change) {
        (Value::Object(target), Value::Object(change)) => {
            for (key, value) in change {
                merge(target.entry(key).or_insert(Value::Null), value);
            }
        }
        (target, change) => *target = change,
    }
}

#[test]
fn empty_service_has_every_struct_and_no_status() {
    let serialized = serde_json::to_value(Service::default()).unwrap();

    assert_eq!(
        serialized,
        json!({"ID": "", "Version": {"Index": 0}, "CreatedAt": "0001-01-01T00:00:00Z",
            "UpdatedAt": "0001-01-01T00:00:00Z", "Endpoint": {"Spec": {}},
            "Spec": {"Labels": {}, "TaskTemplate": {"ForceUpdate": 0}, "Mode": {}}})
    );
}

#[test]
fn default_endpoint_spec_is_shown() {
    let body = json!({"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "web"}}});
    let spec: ServiceSpec = serde_json::from_value(body).unwrap();

    assert_eq!(spec.normalized().unwrap().endpoint_spec.unwrap().mode, "vip");
}
