//! The keys of a service.

use engine_json::equivalence::{extra_hosts, is_empty};
use engine_json::{Condition, ServiceSpec};
use serde_json::{Value, json};

use crate::export::definitions::Definitions;
use crate::export::field::{
    Field, convert, convert_each, copy, duration, items, labels, set, size, text, unless,
};
use crate::export::{Dialect, label_keys, mount, short_syntax};

const CONTAINER: &[Field] = &[
    ("/Image", "image", copy),
    ("/Command", "entrypoint", copy),
    ("/Args", "command", copy),
    ("/Hostname", "hostname", copy),
    ("/Env", "environment", environment),
    ("/Dir", "working_dir", copy),
    ("/User", "user", copy),
    ("/Groups", "group_add", copy),
    ("/Privileges", "security_opt", security_options),
    ("/Init", "init", copy),
    ("/StopSignal", "stop_signal", copy),
    ("/StopGracePeriod", "stop_grace_period", duration),
    ("/TTY", "tty", copy),
    ("/OpenStdin", "stdin_open", copy),
    ("/ReadOnly", "read_only", copy),
    ("/Healthcheck/Test", "healthcheck.test", health_test),
    ("/Healthcheck/Interval", "healthcheck.interval", duration),
    ("/Healthcheck/Timeout", "healthcheck.timeout", duration),
    ("/Healthcheck/StartPeriod", "healthcheck.start_period", duration),
    ("/Healthcheck/StartInterval", "healthcheck.start_interval", duration),
    ("/Healthcheck/Retries", "healthcheck.retries", copy),
    ("/Hosts", "extra_hosts", extra_hosts),
    ("/DNSConfig/Nameservers", "dns", copy),
    ("/DNSConfig/Search", "dns_search", copy),
    ("/DNSConfig/Options", "dns_opt", copy),
    ("/Sysctls", "sysctls", copy),
    ("/CapabilityAdd", "cap_add", copy),
    ("/CapabilityDrop", "cap_drop", copy),
    ("/Ulimits", "ulimits", ulimits),
    ("/OomScoreAdj", "oom_score_adj", copy),
];

const SERVICE: &[Field] = &[
    ("/Mode/Replicated/Replicas", "deploy.replicas", copy),
    ("/Mode/Global", "deploy.mode", |_| "global".into()),
    ("/Mode/GlobalJob", "deploy.mode", |_| "global-job".into()),
    ("/Mode/ReplicatedJob", "deploy.mode", |_| "replicated-job".into()),
    ("/Mode/ReplicatedJob/TotalCompletions", "deploy.replicas", copy),
    ("/UpdateConfig", "deploy.update_config", |config| convert(config, ROLLOUT)),
    ("/RollbackConfig", "deploy.rollback_config", |config| convert(config, ROLLOUT)),
    ("/EndpointSpec/Mode", "deploy.endpoint_mode", |mode| unless(mode, "vip")),
    ("/EndpointSpec/Ports", "ports", |ports| convert_each(ports, PORT)),
    ("/TaskTemplate/LogDriver/Name", "logging.driver", copy),
    ("/TaskTemplate/LogDriver/Options", "logging.options", copy),
    ("/TaskTemplate/RestartPolicy", "deploy.restart_policy", |policy| convert(policy, RESTART)),
    ("/TaskTemplate/Placement", "deploy.placement", |placement| convert(placement, PLACEMENT)),
    ("/TaskTemplate/Placement/Platforms", "platform", platform),
    ("/TaskTemplate/Resources/Limits", "deploy.resources.limits", |it| convert(it, RESOURCES)),
    ("/TaskTemplate/Resources/Reservations", "deploy.resources.reservations", |it| convert(it, RESOURCES)),
    ("/TaskTemplate/Resources/MemorySwappiness", "mem_swappiness", copy),
    ("/TaskTemplate/Resources", "memswap_limit", memory_and_swap),
];

const ROLLOUT: &[Field] = &[
    ("/Parallelism", "parallelism", copy),
    ("/Delay", "delay", duration),
    ("/FailureAction", "failure_action", copy),
    ("/Monitor", "monitor", duration),
    ("/MaxFailureRatio", "max_failure_ratio", ratio),
    ("/Order", "order", |order| unless(order, "")),
];

const PORT: &[Field] = &[
    ("/Name", "name", copy),
    ("/TargetPort", "target", copy),
    ("/PublishedPort", "published", copy),
    ("/Protocol", "protocol", |protocol| unless(protocol, "tcp")),
    ("/PublishMode", "mode", |mode| unless(mode, "ingress")),
];

const RESTART: &[Field] = &[
    ("/Condition", "condition", copy),
    ("/Delay", "delay", duration),
    ("/MaxAttempts", "max_attempts", |attempts| unless(attempts, 0)),
    ("/Window", "window", duration),
];

const PLACEMENT: &[Field] = &[
    ("/Constraints", "constraints", copy),
    ("/Preferences", "preferences", |list| {
        convert_each(list, &[("/Spread/SpreadDescriptor", "spread", copy)])
    }),
    ("/MaxReplicas", "max_replicas_per_node", copy),
];

const RESOURCES: &[Field] = &[
    ("/NanoCPUs", "cpus", |nanos| nanos.as_f64().map(|nanos| (nanos / 1e9).to_string()).into()),
    ("/MemoryBytes", "memory", size),
    ("/Pids", "pids", copy),
    ("/GenericResources", "generic_resources", generic_resources),
];

const GENERIC_RESOURCE: &[Field] = &[
    ("/DiscreteResourceSpec/Kind", "discrete_resource_spec.kind", copy),
    ("/DiscreteResourceSpec/Value", "discrete_resource_spec.value", copy),
];

const FILE: &[Field] = &[
    ("/Name", "target", copy),
    ("/UID", "uid", |id| unless(id, "0")),
    ("/GID", "gid", |id| unless(id, "0")),
    ("/Mode", "mode", |mode| unless(mode, 0o444)),
];

/// Returns the keys of the service `key`, and defines the objects that it refers to.
pub(crate) fn service(key: &str, spec: &ServiceSpec, definitions: &mut Definitions<'_>) -> Value {
    let mut keys = keys_of_fields(key, &json!(spec), definitions);
    remove_omitted_parallelism(&mut keys, spec);
    if definitions.dialect == Dialect::Docker {
        set(&mut keys, "deploy.labels", labels(&json!(spec.labels)));
        set(&mut keys, "labels", labels(&json!(spec.task_template.container_spec)["Labels"]));
        return keys;
    }
    label_keys::add(&mut keys, spec, definitions);
    if let Some(deploy) = keys["deploy"].as_object_mut() {
        deploy.retain(|name, value| name != "replicas" || *value != 1);
    }
    if let Some(keys) = keys.as_object_mut() {
        keys.retain(|name, value| name != "deploy" || !is_empty(value));
    }
    // Without a mode, the file would make it a job.
    if spec.mode.replicated.is_some() && is_awaited_to_complete(&spec.name, definitions) {
        keys["deploy"]["mode"] = "replicated".into();
    }
    short_syntax::apply(&mut keys);
    keys
}

/// A policy that is then empty stays, since it differs from none.
fn remove_omitted_parallelism(keys: &mut Value, spec: &ServiceSpec) {
    let policies =
        [("/deploy/update_config", &spec.update_config), ("/deploy/rollback_config", &spec.rollback_config)];
    for (pointer, config) in policies {
        let is_omitted = config.as_ref().is_some_and(|config| config.default_parallelism == Some(true));
        if is_omitted && let Some(Value::Object(policy)) = keys.pointer_mut(pointer) {
            policy.remove("parallelism");
        }
    }
}

fn is_awaited_to_complete(name: &str, definitions: &Definitions<'_>) -> bool {
    let mut all = definitions.services.iter().flat_map(|it| label_keys::dependencies(&it.spec.labels));
    all.any(|it| it.service == name && it.condition == Condition::Completed)
}

fn keys_of_fields(key: &str, spec: &Value, definitions: &mut Definitions<'_>) -> Value {
    let container = &spec["TaskTemplate"]["ContainerSpec"];
    let mut keys = convert(container, CONTAINER);
    for (name, value) in convert(spec, SERVICE).as_object().into_iter().flatten() {
        keys[name] = value.clone();
    }
    set(&mut keys, "networks", networks(key, &spec["TaskTemplate"]["Networks"], definitions));
    mount::add_keys(&mut keys, &container["Mounts"], definitions);
    for (kind, list, name) in [("secrets", "Secrets", "SecretName"), ("configs", "Configs", "ConfigName")] {
        let files = items(&container[list]).iter().filter(|it| it["File"].is_object()).map(|reference| {
            let mut file = convert(&reference["File"], FILE);
            let mode = reference["File"]["Mode"].as_u64().and_then(|mode| mode.try_into().ok());
            let default =
                mode.map_or("0", |mode| crate::convert::default_uid(text(&container["User"]), mode));
            let uid = &reference["File"]["UID"];
            if default == engine_json::FileTarget::TASK_USER && text(uid) == default {
                file.as_object_mut().and_then(|keys| keys.remove("uid"));
            } else if default != "0" {
                file["uid"] = uid.clone();
            }
            file["source"] = definitions.key(kind, text(&reference[name])).into();
            file
        });
        set(&mut keys, kind, files.collect());
    }
    keys
}

fn networks(service: &str, attachments: &Value, definitions: &mut Definitions<'_>) -> Value {
    let mut networks = Value::Null;
    for attachment in items(attachments) {
        let settings = &mut networks[definitions.key("networks", text(&attachment["Target"]))];
        set(
            settings,
            "aliases",
            items(&attachment["Aliases"]).iter().filter(|alias| *alias != service).cloned().collect(),
        );
        set(settings, "driver_opts", attachment["DriverOpts"].clone());
        let has_name = items(&attachment["Aliases"]).iter().any(|alias| alias == service);
        let is_of_node = crate::convert::NODE_NETWORKS.contains(&text(&attachment["Target"]));
        if !has_name && !is_of_node && definitions.dialect == Dialect::Drover {
            settings["use_service_name_alias"] = false.into();
        }
    }
    unless(&networks, json!({"default": null}))
}

fn health_test(test: &Value) -> Value {
    match items(test) {
        [kind, command] if kind == "CMD-SHELL" => command.clone(),
        _ => test.clone(),
    }
}

fn environment(variables: &Value) -> Value {
    let mut environment = Value::Null;
    for variable in items(variables).iter().map(text) {
        match variable.split_once('=') {
            Some((name, value)) => environment[name] = value.into(),
            None => environment[variable] = Value::Null,
        }
    }
    environment
}

fn security_options(privileges: &Value) -> Value {
    let options = [
        (privileges["NoNewPrivileges"] == true, "no-new-privileges"),
        (privileges["Seccomp"]["Mode"] == "unconfined", "seccomp=unconfined"),
        (privileges["AppArmor"]["Mode"] == "disabled", "apparmor=unconfined"),
        (privileges["AppArmor"]["Mode"] == "default", "apparmor=docker-default"),
    ];
    options.into_iter().filter_map(|(is_set, option)| is_set.then_some(option)).collect()
}

fn ulimits(list: &Value) -> Value {
    let mut limits = Value::Null;
    for limit in items(list) {
        limits[text(&limit["Name"])] = convert(limit, &[("/Soft", "soft", copy), ("/Hard", "hard", copy)]);
    }
    limits
}

/// Returns a single platform, which may be a restriction. Several are those of the image.
fn platform(platforms: &Value) -> Value {
    let [platform] = items(platforms) else { return Value::Null };
    format!("{}/{}", text(&platform["OS"]), text(&platform["Architecture"])).trim_end_matches('/').into()
}

fn generic_resources(list: &Value) -> Value {
    items(list).iter().map(|resource| convert(resource, GENERIC_RESOURCE)).filter(Value::is_object).collect()
}

fn memory_and_swap(resources: &Value) -> Value {
    let memory = resources["Limits"]["MemoryBytes"].as_i64().unwrap_or_default();
    match resources["SwapBytes"].as_i64() {
        None => Value::Null,
        Some(..0) => (-1).into(),
        Some(swap) => size(&memory.saturating_add(swap).into()),
    }
}

/// Returns a ratio with the digits of its 32 bits: 0.1, not 0.10000000149.
fn ratio(ratio: &Value) -> Value {
    let ratio = ratio.as_f64().filter(|ratio| *ratio > 0.0);
    ratio.and_then(|ratio| (ratio as f32).to_string().parse::<f64>().ok()).into()
}
