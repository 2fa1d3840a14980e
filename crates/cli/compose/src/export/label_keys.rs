//! The keys that stand for `drover.*` labels. A label stays a label unless its key produces exactly its text.

use std::collections::BTreeMap;
use std::net::IpAddr;

use engine_json::{Condition, Labels, ServiceSpec, is_cdi_name};
use model::{Dependency, ServiceLabels};
use serde_json::{Value, json};

use crate::export::definitions::Definitions;
use crate::export::field::{self, set};
use crate::schema::route::ROUTE;
use crate::schema::{EXTENSION_PREFIX, FILE, Table, ValueSyntax};

/// Adds the labels of a service and of its containers to its other keys.
pub(crate) fn add(keys: &mut Value, spec: &ServiceSpec, definitions: &mut Definitions<'_>) {
    let mut labels = spec.labels.clone();
    labels.retain(|name, _| !definitions.backups.has_label(name));
    move_deploy_keys(keys, &mut labels, spec);
    move_port_options(keys, &mut labels);
    move_routes(keys, &mut labels);
    move_dependencies(keys, &mut labels, definitions);
    move_virtual_ips(keys, &mut labels, spec, definitions);
    set(keys, "deploy.labels", field::labels(&json!(labels)));

    let mut labels = spec.task_template.container_spec.clone().unwrap_or_default().labels;
    move_container_keys(keys, &mut labels);
    set(keys, "labels", field::labels(&json!(labels)));
}

fn move_deploy_keys(keys: &mut Value, labels: &mut Labels, spec: &ServiceSpec) {
    let service = FILE.find("services").and_then(|key| key.syntax.table()).expect("files have services");
    for label in label::CATALOGUE {
        let Some(path) = label.compose_key.filter(|path| path.starts_with("deploy.")) else { continue };
        // The key would give the service an update policy.
        if path.contains(".update_config.") && spec.update_config.is_none() {
            continue;
        }
        if let Some(text) = take_if(labels, label.name, |text| !flags::service::is_off(label, text)) {
            set_key(keys, service, path, &text, ",");
        }
    }
}

fn move_port_options(keys: &mut Value, labels: &mut Labels) {
    let is_one_address = |text: &str| {
        text.parse().is_ok_and(|ip: IpAddr| !ip.is_unspecified() && ip.to_canonical().to_string() == text)
    };
    let given = labels.clone();
    for port in keys.get_mut("ports").and_then(Value::as_array_mut).into_iter().flatten() {
        let target = port["target"].as_u64().and_then(|it| u16::try_from(it).ok()).unwrap_or_default();
        for (label, has_key) in [
            (&label::PORT_APP_PROTOCOL, (|text| text == "http") as fn(&str) -> bool),
            (&label::PORT_HOST_IP, is_one_address),
        ] {
            let name = label.for_port(target);
            if let Some(text) = given.get(&name).filter(|text| has_key(text)) {
                port[label.option()] = text.as_str().into();
                labels.remove(&name);
            }
        }
    }
}

/// Moves all routes or none, since a service cannot have both forms.
fn move_routes(keys: &mut Value, labels: &mut Labels) {
    let (mut rest, mut routes) = (labels.clone(), Vec::new());
    let mut name = label::ROUTE.name.to_owned();
    while let Some(url) = rest.remove(&name) {
        let mut route = json!({ "url": url });
        for option in label::Group::Route.options().map(label::Label::option) {
            if let Some(text) = rest.remove(&format!("{name}.{option}")) {
                set_key(&mut route, &ROUTE, option, &text, route::list_separator(option).unwrap_or(","));
            }
        }
        routes.push(route);
        name = format!("{}{}", label::NAMED_ROUTE_PREFIX, routes.len() + 1);
    }
    if rest.keys().all(|name| label::split_route(name).is_none()) {
        *labels = rest;
        set(keys, &format!("{EXTENSION_PREFIX}routes"), routes.into());
    }
}

fn move_dependencies(keys: &mut Value, labels: &mut Labels, definitions: &Definitions<'_>) {
    let mut conditions = BTreeMap::new();
    for Dependency { service, condition } in dependencies(labels) {
        let exists = definitions.services.iter().any(|it| it.spec.name == service);
        conditions
            .extend(definitions.unscoped(&service).filter(|_| exists).map(|key| (key.to_owned(), condition)));
    }
    let items = conditions.iter().map(|(key, it)| format!("{}_{key}:{}", definitions.stack, it.as_str()));
    let produced = Vec::from_iter(items).join(",");
    if conditions.is_empty() || take_if(labels, label::DEPENDS_ON.name, |text| text == produced).is_none() {
        return;
    }
    keys["depends_on"] = if conditions.values().all(|it| *it == Condition::Started) {
        conditions.into_keys().collect()
    } else {
        conditions.into_iter().map(|(key, it)| (key, json!({"condition": it.as_str()}))).collect()
    };
}

fn move_virtual_ips(
    keys: &mut Value,
    labels: &mut Labels,
    spec: &ServiceSpec,
    definitions: &mut Definitions<'_>,
) {
    let mut addresses = ServiceLabels::from(labels.clone()).extensions().fixed_addresses.clone();
    addresses.retain(|network, _| spec.task_template.networks.iter().any(|it| it.target == *network));
    let produced = crate::convert::virtual_ip_text(&addresses);
    if take_if(labels, label::VIRTUAL_IPS.name, |text| text == produced).is_some() {
        for (network, address) in addresses {
            keys["networks"][definitions.key("networks", &network)]["ipv4_address"] =
                address.to_string().into();
        }
    }
}

pub(crate) fn dependencies(labels: &Labels) -> Vec<Dependency> {
    ServiceLabels::from(labels.clone()).extensions().dependencies.clone()
}

fn move_container_keys(keys: &mut Value, labels: &mut Labels) {
    if take_if(labels, label::PRIVILEGED.name, |text| text == "true").is_some() {
        keys["privileged"] = true.into();
    }
    let is_complete = |device: &str| is_cdi_name(device) || device.split(':').count() == 3;
    if let Some(text) = take_if(labels, label::DEVICES.name, |text| text.split(',').all(is_complete)) {
        keys["devices"] = text.split(',').collect();
    }
}

/// The backup options that all users of a volume agree on, and that therefore belong to its definition.
pub(crate) struct VolumeBackups {
    /// The options, by the names of the volumes.
    policies: BTreeMap<String, Value>,
}

impl VolumeBackups {
    pub(crate) fn new(services: &[engine_json::Service]) -> Self {
        let mut policies = BTreeMap::<String, Value>::new();
        for (name, text) in services.iter().flat_map(|service| &service.spec.labels) {
            let Some((Some(volume), label)) = label::split_backup(name) else { continue };
            let specs = || services.iter().map(|service| &service.spec);
            let is_command = [&label::BACKUP_COMMAND, &label::BACKUP_RESTORE_COMMAND].contains(&label);
            let is_common = specs().all(|spec| spec.labels.get(name) == mounts(spec, volume).then_some(text));
            if is_common && (!is_command || specs().filter(|spec| mounts(spec, volume)).count() == 1) {
                policies.entry(volume.to_owned()).or_default()[label.option()] = text.as_str().into();
            }
        }
        Self { policies }
    }

    /// Adds the policy of a volume to its definition.
    pub(crate) fn add_key(&self, definition: &mut Value, volume: &str) {
        set(definition, &format!("{EXTENSION_PREFIX}backup"), self.policies.get(volume).cloned().into());
    }

    fn has_label(&self, name: &str) -> bool {
        let Some((Some(volume), label)) = label::split_backup(name) else { return false };
        self.policies.get(volume).is_some_and(|policy| policy.get(label.option()).is_some())
    }
}

fn mounts(spec: &ServiceSpec, volume: &str) -> bool {
    let mut mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
    mounts.any(|mount| mount.kind == "volume" && mount.source == volume)
}

fn take_if(labels: &mut Labels, name: &str, has_key: impl Fn(&str) -> bool) -> Option<String> {
    labels.get(name).filter(|text| has_key(text))?;
    labels.remove(name)
}

/// Sets the key at a path below a table to the text of a label, with the type of that key.
fn set_key(keys: &mut Value, table: &Table, path: &str, text: &str, separator: &str) {
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    let key = table.find(name).expect("the catalogue names keys of the schema");
    let value = &mut keys[key.recommended_name()];
    if let Some(table) = key.syntax.table() {
        return set_key(value, table, rest, text, separator);
    }
    *value = if matches!(key.syntax, ValueSyntax::Scalars) {
        text.split(separator).map(scalar).collect()
    } else {
        scalar(text)
    };
}

/// Returns a boolean or an integer if it is written as this text.
fn scalar(text: &str) -> Value {
    let typed = text.parse::<Value>().ok().filter(|it| it.is_boolean() || it.is_u64());
    typed.filter(|_| text.trim() == text).unwrap_or_else(|| text.into())
}
