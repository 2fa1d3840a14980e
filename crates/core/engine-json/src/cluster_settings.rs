//! The settings of the cluster as typed JSON. The keys and types of those that are stored as labels follow from the
//! catalogue.

use std::collections::{BTreeMap, BTreeSet};

use label::Type;
use model::{ClusterSpec, Invalid, LabelUpdate, Subnet, is_confidential_label};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{Labels, SwarmSpec};

const MASK: &str = "***";
const OPTION_SETS: &str = "OptionSets";
/// The keys of the settings that are fields of Docker's spec, and the objects and names of these.
const FIELDS: [(&str, &str, &str); 6] = [
    ("Autolock", "EncryptionConfig", "AutoLockManagers"),
    ("CertExpiry", "CAConfig", "NodeCertExpiry"),
    ("DispatcherHeartbeat", "Dispatcher", "HeartbeatPeriod"),
    ("MaxSnapshots", "Raft", "KeepOldSnapshots"),
    ("SnapshotInterval", "Raft", "SnapshotInterval"),
    ("TaskHistoryLimit", "Orchestration", "TaskHistoryRetentionLimit"),
];

/// Settings of the cluster, or a merge patch (RFC 7396) of them. `null` stands for the default.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterSettings(Map<String, Value>);

type LabelChanges = BTreeMap<String, Option<String>>;

impl ClusterSettings {
    /// Returns all settings of a spec, with masks instead of credentials.
    pub fn masked(spec: &SwarmSpec) -> Self {
        let fields = json!(spec);
        let fields = FIELDS.iter().map(|&(key, object, name)| (key.to_owned(), fields[object][name].clone()));
        let defaults = labeled_settings().map(|(name, _)| (key_of(name), Value::Null));
        let mut settings =
            Self(fields.chain(defaults).chain([(OPTION_SETS.to_owned(), json!({}))]).collect());
        for (name, text) in &spec.labels {
            settings.insert_label(name, Some(mask(name, text)));
        }
        settings
    }

    /// Returns the same, with the values in effect instead of `null`. That remains for a setting without any value.
    pub fn masked_with_defaults(spec: &ClusterSpec, data_path_port: u16) -> Self {
        let mut complete = SwarmSpec::from(spec);
        for (name, text) in default_labels(spec.tunnel_port(data_path_port)) {
            complete.labels.entry(name.to_owned()).or_insert(text);
        }
        Self::masked(&complete)
    }

    /// Returns the patch that leads from the settings of one spec to those of another.
    pub fn patch(from: &SwarmSpec, to: &SwarmSpec) -> Self {
        Self::difference(from, to, |_, text| text)
    }

    /// Returns that patch with masks instead of credentials.
    pub fn masked_patch(from: &SwarmSpec, to: &SwarmSpec) -> Self {
        Self::difference(from, to, mask)
    }

    fn difference(from: &SwarmSpec, to: &SwarmSpec, show: for<'t> fn(&str, &'t str) -> &'t str) -> Self {
        let (mut patch, old, new) = (Self::default(), json!(from), json!(to));
        for (key, object, name) in FIELDS {
            let value = &new[object][name];
            if !value.is_null() && *value != old[object][name] {
                patch.0.insert(key.to_owned(), value.clone());
            }
        }
        for name in from.labels.keys().chain(to.labels.keys()).collect::<BTreeSet<_>>() {
            let text = to.labels.get(name);
            if text != from.labels.get(name) {
                patch.insert_label(name, text.map(|text| show(name, text)));
            }
        }
        patch
    }

    /// Returns `true` if a label stores a setting that has a key.
    pub fn has_label(name: &str) -> bool {
        label::split_option_set(name).is_some() || labeled_settings().any(|(known, _)| known == name)
    }

    fn insert_label(&mut self, name: &str, text: Option<&str>) {
        if let Some((set, option)) = label::split_option_set(name) {
            self.0.entry(OPTION_SETS).or_insert(Value::Null)[set][option] = json!(text);
        } else if let Some((_, kind)) = labeled_settings().find(|(known, _)| *known == name) {
            self.0.insert(key_of(name), text.map_or(Value::Null, |text| to_value(kind, text)));
        }
    }

    /// Returns the values by their keys. That of an option is `OptionSets.NAME.OPTION`.
    pub fn entries(&self) -> BTreeMap<String, &Value> {
        let mut pending: Vec<_> = self.0.iter().map(|(key, value)| (key.clone(), value)).collect();
        let mut entries = BTreeMap::new();
        while let Some((path, value)) = pending.pop() {
            if let Value::Object(fields) = value {
                pending.extend(fields.iter().map(|(key, value)| (format!("{path}.{key}"), value)));
            } else {
                entries.insert(path, value);
            }
        }
        entries
    }

    /// Applies this patch. Unknown keys and values of other types are errors.
    pub fn apply_to(&self, mut spec: ClusterSpec) -> Result<ClusterSpec, Invalid> {
        let mut changes = LabelChanges::new();
        for (key, value) in &self.0 {
            if let Some(field) = FIELDS.iter().find(|(known, ..)| *known == key.as_str()) {
                spec = spec_with_field(*field, value)?.apply_to(spec)?;
            } else if key == OPTION_SETS {
                changes.extend(option_changes(&spec.labels, value).ok_or_else(|| {
                    invalid(key, "{\"NAME\": {\"OPTION\": \"VALUE\"}}, with names without dots")
                })?);
            } else if let Some((name, kind)) = labeled_settings().find(|(name, _)| key_of(name) == *key) {
                changes.insert(name.to_owned(), to_text(key, kind, value)?);
            } else if label::REMOVED_SETTINGS.iter().any(|name| key_of(name) == *key) {
                if *value == false {
                    return Err(invalid(key, "true, since every cluster has this protection"));
                }
            } else {
                return Err(Invalid::because(format!(
                    "unknown setting {key:?}: `drover swarm settings` lists those of this manager"
                )));
            }
        }
        spec.labels = LabelUpdate::Patch(changes).apply(&spec.labels).into();
        Ok(spec)
    }
}

fn invalid(key: &str, expected: &str) -> Invalid {
    Invalid::because(format!("invalid setting {key}: use {expected}"))
}

fn mask<'t>(name: &str, text: &'t str) -> &'t str {
    let may_have_token = name.ends_with(".forward_auth") && text.contains('?');
    if may_have_token || is_confidential_label(name) { MASK } else { text }
}

/// Returns the names and types of the labels that store one setting each.
fn labeled_settings() -> impl Iterator<Item = (&'static str, Type)> {
    label::CATALOGUE
        .iter()
        .filter(|entry| {
            entry.object == label::Object::Cluster && label::split_option_set(entry.name).is_none()
        })
        .map(|entry| (entry.name, entry.value))
        .chain([(label::HOLD_FORMAT, Type::Boolean)])
}

/// Returns the labels whose values mean the same as their absence.
fn default_labels(tunnel_port: u16) -> impl Iterator<Item = (&'static str, String)> {
    let switches = labeled_settings().filter(|(_, kind)| matches!(kind, Type::Boolean));
    let is_on = |name: &str| model::STANDBYS_BY_DEFAULT.then_some(label::STANDBYS.name) == Some(name);
    switches.map(move |(name, _)| (name, is_on(name).to_string())).chain([
        (label::ACME_DIRECTORY.name, "letsencrypt".to_owned()),
        (label::DATA_PATH_ENCRYPTION_PORT.name, tunnel_port.to_string()),
        (label::PROXY_SUBNET.name, Subnet::PROXIES.to_string()),
        (label::TRUSTED_PROXY_HEADER.name, "x-forwarded-for".to_owned()),
        (label::WEBHOOK_FORMAT.name, "json".to_owned()),
        (label::WEBHOOK_SEVERITY.name, "warning".to_owned()),
    ])
}

/// Returns the name of a label in Pascal case, without its prefix.
fn key_of(name: &str) -> String {
    let words = name.split(['.', '_', '-']).skip(1).filter_map(|word| word.split_at_checked(1));
    words.map(|(first, rest)| first.to_ascii_uppercase() + rest).collect()
}

/// Converts the text of a label. An invalid one stays a string, so that it is not taken for the default.
fn to_value(kind: Type, text: &str) -> Value {
    let typed = match kind {
        Type::Boolean => format::boolean::parse(text).ok().map(Value::from),
        Type::Port => text.trim().parse::<u16>().ok().map(Value::from),
        Type::List(_) => Some(text.split(',').map(str::trim).collect()),
        Type::Duration
        | Type::Size
        | Type::BooleanOrDuration
        | Type::Choice(_)
        | Type::Text(_)
        | Type::Credential(_) => None,
    };
    typed.unwrap_or_else(|| text.into())
}

/// Returns the text of a label, or `None` to remove it.
fn to_text(key: &str, kind: Type, value: &Value) -> Result<Option<String>, Invalid> {
    if value.is_null() {
        return Ok(None);
    }
    let text = match kind {
        Type::Boolean => value.as_bool().map(|is_set| Some(is_set.to_string())).ok_or("true or false"),
        Type::Port => value.as_u64().map(|port| Some(port.to_string())).ok_or("the number of a port"),
        Type::List(_) => {
            let items: Option<Vec<&str>> =
                value.as_array().and_then(|items| items.iter().map(Value::as_str).collect());
            items.map(|items| (!items.is_empty()).then(|| items.join(","))).ok_or("an array of strings")
        }
        Type::Credential(_) if *value == MASK => Err("the credential instead of its mask, or omit the key"),
        Type::Duration
        | Type::Size
        | Type::BooleanOrDuration
        | Type::Choice(_)
        | Type::Text(_)
        | Type::Credential(_) => value.as_str().map(|text| Some(text.to_owned())).ok_or("a string"),
    };
    text.map_err(|expected| invalid(key, expected))
}

/// Returns a spec in which only one of [`FIELDS`] is set.
fn spec_with_field((key, object, name): (&str, &str, &str), value: &Value) -> Result<SwarmSpec, Invalid> {
    let defaults = json!(SwarmSpec::from(&ClusterSpec::default()));
    let default = &defaults[object][name];
    let value = if value.is_null() { default } else { value };
    // Docker's spec takes zero for an absent value in some fields.
    let spec = serde_json::from_value::<SwarmSpec>(json!({ object: { name: value } })).ok();
    spec.filter(|spec| json!(spec)[object][name] == *value).ok_or_else(|| {
        invalid(key, if default.is_boolean() { "true or false" } else { "a positive integer" })
    })
}

fn option_changes(current: &Labels, patch: &Value) -> Option<LabelChanges> {
    let sets: Option<BTreeMap<String, Option<LabelChanges>>> = serde_json::from_value(patch.clone()).ok()?;
    let is_removed = |set: &str| sets.as_ref().is_none_or(|sets| sets.get(set).is_some_and(Option::is_none));
    let removed =
        current.keys().filter(|name| label::split_option_set(name).is_some_and(|(set, _)| is_removed(set)));
    let mut changes: LabelChanges = removed.map(|name| (name.clone(), None)).collect();
    for (set, options) in sets.into_iter().flatten() {
        if set.contains('.') {
            return None;
        }
        changes.extend(
            options.into_iter().flatten().map(|(option, text)| (label::of_option_set(&set, &option), text)),
        );
    }
    Some(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patched(spec: &ClusterSpec, patch: &Value) -> Result<ClusterSpec, Invalid> {
        ClusterSettings(patch.as_object().cloned().unwrap_or_default()).apply_to(spec.clone())
    }

    #[test]
    fn patch_changes_exactly_its_keys() {
        let mut spec = ClusterSpec::default();
        for patch in [
            json!({"Autolock": true, "HealthPort": 8099, "TrustedProxies": ["::1", "::2"], "HoldFormat": true}),
            json!({"TaskHistoryLimit": 0, "OptionSets": {"a": {"allow": "::1", "compress": "true"}}}),
            json!({"HealthPort": null, "OptionSets": {"a": {"allow": null}}}),
        ] {
            let next = patched(&spec, &patch).unwrap();

            assert_eq!(json!(ClusterSettings::patch(&(&spec).into(), &(&next).into())), patch);
            spec = next;
        }
        let reset = json!({
            "Autolock": null, "TrustedProxies": [], "HoldFormat": null, "TaskHistoryLimit": null,
            "OptionSets": {"a": null},
        });
        assert_eq!(patched(&spec, &reset), Ok(ClusterSpec::default()));
    }

    #[test]
    fn defaults_are_shown_as_the_values_that_are_in_effect() {
        let (empty, effect) = (ClusterSpec::default(), |spec: &ClusterSpec| {
            let it = spec.labels.extensions();
            let network =
                (it.encrypts_data_path, spec.tunnel_port(7789), it.proxy_subnet, &it.trusted_proxies);
            let webhook = (&it.webhook_format, it.notifies_only_critical);
            format!("{network:?} {webhook:?} {:?} {:?}", it.acme, it.release_failure_action)
        });

        let shown = ClusterSettings::masked_with_defaults(&empty, 7789);

        let explicit = shown.apply_to(empty.clone()).unwrap();
        assert_eq!(explicit.validate(), Ok(()));
        assert_eq!(effect(&explicit), effect(&empty));
        let values = ["DataPathEncryption", "WebhookFormat", "Name"].map(|key| shown.0[key].clone());
        assert_eq!(values, [json!(false), json!("json"), Value::Null]);
    }

    #[test]
    fn unknown_keys_and_other_types_are_errors() {
        for patch in [
            json!({"Unknown": null}),
            json!({"CronjobLabels": "true"}),
            json!({"RefuseRisks": false}),
            json!({"HealthPort": "8099"}),
            json!({"TrustedProxies": "::1"}),
            json!({"Autolock": 1}),
            json!({"SnapshotInterval": 0}),
            json!({"WebhookUrl": MASK}),
            json!({"OptionSets": {"a": {"allow": []}}}),
        ] {
            assert!(patched(&ClusterSpec::default(), &patch).is_err(), "{patch}");
        }
    }

    #[test]
    fn credentials_are_masked() {
        let patch = json!({"WebhookUrl": "http://a.test", "OptionSets": {"a": {"basic_auth": "a:b"}}});
        let spec = SwarmSpec::from(&patched(&ClusterSpec::default(), &patch).unwrap());

        for settings in
            [ClusterSettings::masked(&spec), ClusterSettings::masked_patch(&SwarmSpec::default(), &spec)]
        {
            assert_eq!(*settings.entries()["WebhookUrl"], MASK);
            assert_eq!(*settings.entries()["OptionSets.a.basic_auth"], MASK);
        }
    }
}
