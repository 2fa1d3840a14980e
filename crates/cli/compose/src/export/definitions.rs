//! The top-level networks, volumes, secrets and configs of the file, and their keys.

use engine_json::{Secret, SecretSpec, Service};
use serde_json::{Value, json};

use crate::export::field::{Field, convert, convert_each, copy, labels, unless};
use crate::export::label_keys::VolumeBackups;
use crate::export::{Dialect, Objects};

const NETWORK: &[Field] = &[
    ("/Options", "driver_opts", copy),
    ("/Attachable", "attachable", |flag| unless(flag, false)),
    ("/Internal", "internal", |flag| unless(flag, false)),
    ("/Labels", "labels", labels),
    ("/IPAM/Options", "ipam.options", copy),
    ("/IPAM/Config", "ipam.config", |pools| convert_each(pools, POOL)),
];

const POOL: &[Field] = &[
    ("/Subnet", "subnet", copy),
    ("/IPRange", "ip_range", copy),
    ("/Gateway", "gateway", copy),
    ("/AuxiliaryAddresses", "aux_addresses", copy),
];

const CONFIG: &[Field] = &[("/Labels", "labels", labels), ("/Templating/Name", "template_driver", copy)];

/// The definitions so far. A kind is a top-level key, such as `networks`.
pub(crate) struct Definitions<'a> {
    pub stack: &'a str,
    pub services: &'a [Service],
    pub dialect: Dialect,
    pub backups: VolumeBackups,
    /// The definitions, by kind and key.
    sections: Value,
    /// The keys of the stack's networks and configs, by kind and name in the cluster.
    keys: Value,
    /// The name of the version whose content a config has, by the name of its first version.
    config_versions: Value,
}

impl<'a> Definitions<'a> {
    /// Defines the objects of a stack. That includes unused ones, which `--prune` would remove otherwise.
    pub(crate) fn new(objects: Objects<'a>, dialect: Dialect) -> Self {
        let mut definitions = Self {
            stack: objects.stack,
            services: objects.services,
            dialect,
            backups: VolumeBackups::new(if dialect == Dialect::Drover { objects.services } else { &[] }),
            sections: Value::Null,
            keys: Value::Null,
            config_versions: Value::Null,
        };
        for network in objects.networks {
            let mut network = network.clone();
            network.options.remove(model::NetworkSpec::VNI_OPTION);
            if let Some(options) = &mut network.ipam.options {
                options.remove(model::NetworkSpec::SERIAL_OPTION);
            }
            let key = definitions.define("networks", &network.name, convert(&json!(network), NETWORK));
            definitions.keys["networks"][&network.name] = key.into();
        }
        for secret in objects.secrets {
            definitions.key("secrets", &secret.spec.name);
        }
        for config in objects.configs {
            definitions.define_config(&config.spec, objects);
        }
        definitions
    }

    /// Defines a config with its content, if that is text and no other version is in use.
    fn define_config(&mut self, config: &SecretSpec, objects: Objects<'_>) {
        let name = first_name(config);
        let versions = objects.configs.iter().filter(|other| first_name(&other.spec) == name);
        let is_used = |version: &&Secret| {
            let containers = objects.services.iter().flat_map(|it| &it.spec.task_template.container_spec);
            containers.flat_map(|it| &it.configs).any(|it| it.config_name == version.spec.name)
        };
        let mut used = versions.clone().filter(is_used);
        let chosen =
            used.next().or(versions.max_by_key(|it| it.created_at)).filter(|_| used.next().is_none());
        match chosen.map(|chosen| (&chosen.spec.name, str::from_utf8(&chosen.spec.data.0))) {
            Some((chosen, Ok(content))) if *chosen == config.name => {
                let mut definition = convert(&json!(config), CONFIG);
                definition["content"] = content.into();
                self.keys["configs"][chosen] = self.define("configs", name, definition).into();
                self.config_versions[name] = chosen.as_str().into();
            }
            Some((_, Ok(_))) => {}
            Some((_, Err(_))) | None => drop(self.key("configs", &config.name)),
        }
    }

    /// Returns the key of an object, which becomes external unless the stack defines it.
    pub(crate) fn key(&mut self, kind: &str, name: &str) -> String {
        match self.keys[kind][name].as_str() {
            Some(key) => key.to_owned(),
            None => self.define(kind, name, json!({"external": true, "name": name})),
        }
    }

    /// Adds a definition unless it exists, and returns its key. If the key is taken, it gets a number.
    pub(crate) fn define(&mut self, kind: &str, name: &str, mut definition: Value) -> String {
        if kind == "volumes" {
            self.backups.add_key(&mut definition, name);
        }
        let is_key_character = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        // Names of volumes may have templates. A leading dot would make the key a path.
        let base = self.unscoped(name).unwrap_or(name).replace(|c| !is_key_character(c), "");
        let base = base.trim_start_matches('.');
        let (mut key, mut number) = (base.to_owned(), 1);
        loop {
            if self.unscoped(name) != Some(&key) {
                definition["name"] = name.into();
            }
            if !key.is_empty() && self.sections[kind].get(&key).is_none_or(|existing| *existing == definition)
            {
                self.sections[kind][&key] = definition;
                return key;
            }
            number += 1;
            key = format!("{base}-{number}");
        }
    }

    /// Returns a name without the prefix of the stack, if it has that prefix.
    pub(crate) fn unscoped<'n>(&self, name: &'n str) -> Option<&'n str> {
        name.strip_prefix(self.stack)?.strip_prefix('_')
    }

    /// Returns the definitions of a kind, unless they are only the implicit network.
    pub(crate) fn of_kind(&self, kind: &str) -> Option<&Value> {
        self.sections.get(kind).filter(|it| kind != "networks" || **it != json!({"default": null}))
    }

    /// Returns the version that a deployment finds for a config of the file.
    pub(crate) fn config_version<'n>(&'n self, name: &'n str) -> &'n str {
        self.config_versions[name].as_str().unwrap_or(name)
    }
}

fn first_name(config: &SecretSpec) -> &str {
    label::version_of(&config.labels).unwrap_or(&config.name)
}
