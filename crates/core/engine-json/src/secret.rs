//! Secrets and configs, and references to them in the specs of containers. Both kinds have the same fields.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::{Invalid, SecretData, SecretKind};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::omitempty::empty;
use crate::{Driver, Labels, ObjectVersion, Time};

/// The only supported template driver.
const GO_TEMPLATE_DRIVER: &str = "golang";

/// A secret or a config.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Secret {
    #[serde(rename = "ID")]
    pub id: String,
    pub version: ObjectVersion,
    pub created_at: Time,
    pub updated_at: Time,
    pub spec: SecretSpec,
}

/// The spec of a secret or a config.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SecretSpec {
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    pub labels: Labels,
    /// The content in base64; absent in responses for secrets.
    #[serde(skip_serializing_if = "empty", serialize_with = "encoded", deserialize_with = "decoded")]
    pub data: SecretData,
    /// The external store of a secret's content.
    pub driver: Option<Driver>,
    /// The template driver, which expands placeholders for each task.
    pub templating: Option<Driver>,
}

/// The response to a request to create a secret or a config.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SecretCreated {
    #[serde(rename = "ID")]
    pub id: String,
}

impl Secret {
    /// Converts a secret or a config. The content of a secret is omitted.
    pub fn new(secret: &model::Secret) -> Self {
        let model::Secret { id, meta, kind, spec } = secret;
        let model::SecretSpec { name, labels, data: content, is_template } = spec;
        let data = match kind {
            SecretKind::Secret => SecretData::default(),
            SecretKind::Config => content.clone(),
        };
        let templating =
            is_template.then(|| Driver { name: GO_TEMPLATE_DRIVER.into(), options: Labels::new() });
        Self {
            id: id.to_string(),
            version: meta.version.into(),
            created_at: meta.created_at.into(),
            updated_at: meta.updated_at.into(),
            spec: SecretSpec { name: name.clone(), labels: labels.clone(), data, driver: None, templating },
        }
    }
}

impl TryFrom<SecretSpec> for model::SecretSpec {
    type Error = Invalid;

    fn try_from(spec: SecretSpec) -> Result<Self, Invalid> {
        let SecretSpec { name, labels, data, driver, templating } = spec;
        if let Some(driver) = driver {
            return Err(Invalid::because(format!(
                "secret driver {:?} is not supported: the cluster holds the content of secrets itself",
                driver.name
            )));
        }
        if let Some(other) = templating.iter().find(|driver| driver.name != GO_TEMPLATE_DRIVER) {
            return Err(Invalid::because(format!(
                "template driver {:?} is not supported: use {GO_TEMPLATE_DRIVER}",
                other.name
            )));
        }
        Ok(Self { name, labels, data, is_template: templating.is_some() })
    }
}

fn encoded<S: Serializer>(content: &SecretData, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&STANDARD.encode(&content.0))
}

fn decoded<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SecretData, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?.unwrap_or_default();
    // The error of the decoder would quote a part of the secret.
    STANDARD.decode(text).map(SecretData).map_err(|_| serde::de::Error::custom("illegal base64 data"))
}

/// A reference to a secret in the spec of a container.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SecretReference {
    pub file: Option<FileTarget>,
    #[serde(rename = "SecretID")]
    pub secret_id: String,
    pub secret_name: String,
}

/// A reference to a config in the spec of a container.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ConfigReference {
    pub file: Option<FileTarget>,
    /// Set if the config is not a file, but a Windows credential spec.
    pub runtime: Option<Value>,
    #[serde(rename = "ConfigID")]
    pub config_id: String,
    pub config_name: String,
}

/// The file of a secret or a config in a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FileTarget {
    pub name: String,
    /// The numeric id of its owner, or [`Self::TASK_USER`].
    #[serde(rename = "UID")]
    pub uid: String,
    /// The numeric id of its group.
    #[serde(rename = "GID")]
    pub gid: String,
    pub mode: u32,
}

impl FileTarget {
    /// The `uid` that stands for the user of the task; an extension to Docker's API.
    pub const TASK_USER: &str = "user";
}

impl TryFrom<SecretReference> for model::SecretMount {
    type Error = Invalid;

    fn try_from(reference: SecretReference) -> Result<Self, Invalid> {
        let SecretReference { file, secret_id, secret_name } = reference;
        parse_reference(SecretKind::Secret, file, &secret_id, secret_name)
    }
}

impl TryFrom<ConfigReference> for model::SecretMount {
    type Error = Invalid;

    fn try_from(reference: ConfigReference) -> Result<Self, Invalid> {
        let ConfigReference { file, runtime, config_id, config_name } = reference;
        if runtime.is_some() {
            return Err(Invalid::because(format!(
                "config {config_name} has a Runtime target, which is for credential specs of Windows: use a File target"
            )));
        }
        parse_reference(SecretKind::Config, file, &config_id, config_name)
    }
}

fn parse_reference(
    kind: SecretKind,
    file: Option<FileTarget>,
    id: &str,
    name: String,
) -> Result<model::SecretMount, Invalid> {
    if id.is_empty() || name.is_empty() {
        return Err(Invalid::because(format!("malformed {kind} reference")));
    }
    let Some(FileTarget { name: target, uid, gid, mode }) = file else {
        return Err(Invalid::because(format!("malformed {kind} reference, no target provided")));
    };
    let Ok(id) = id.parse() else {
        return Err(Invalid::because(format!("{kind} not found: {name}")));
    };
    let number = |text: &str, field: &str| match text {
        "" => Ok(0),
        text => text.parse().map_err(|_| {
            Invalid::because(format!("invalid {field} {text:?} of {kind} {name}: it must be a number"))
        }),
    };
    let uid = if uid == FileTarget::TASK_USER { model::SecretMount::TASK_USER } else { number(&uid, "uid")? };
    let gid = number(&gid, "gid")?;
    Ok(model::SecretMount { kind, id, name, target, uid, gid, mode })
}

/// Splits references into those to secrets and those to configs, each in the given order.
pub(crate) fn split_references(
    mounts: Vec<model::SecretMount>,
) -> (Vec<SecretReference>, Vec<ConfigReference>) {
    let (mut secrets, mut configs) = (Vec::new(), Vec::new());
    for model::SecretMount { kind, id, name, target, uid, gid, mode } in mounts {
        let uid = if uid == model::SecretMount::TASK_USER {
            FileTarget::TASK_USER.to_owned()
        } else {
            uid.to_string()
        };
        let file = Some(FileTarget { name: target, uid, gid: gid.to_string(), mode });
        let id = id.to_string();
        match kind {
            SecretKind::Secret => secrets.push(SecretReference { file, secret_id: id, secret_name: name }),
            SecretKind::Config => {
                configs.push(ConfigReference { file, runtime: None, config_id: id, config_name: name });
            }
        }
    }
    (secrets, configs)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::decode;

    fn read(body: &str) -> Result<model::SecretSpec, String> {
        let spec: SecretSpec = decode(body.as_bytes()).map_err(|error| error.to_string())?;
        model::SecretSpec::try_from(spec).map_err(|error| error.to_string())
    }

    #[test]
    fn docker_client_request_is_decoded() {
        let spec =
            read(r#"{"Name":"key","Labels":{"a":"b"},"Data":"aHVudGVyMg==","Templating":{"Name":"golang"}}"#)
                .unwrap();

        assert_eq!((spec.name.as_str(), spec.data.0.as_slice()), ("key", b"hunter2".as_slice()));
        assert!(spec.is_template && !format!("{spec:?}").contains("hunter2"));
        assert_eq!(read(r#"{"Name":"key","Labels":null,"Data":null}"#).unwrap().data, SecretData::default());
        for (body, expected) in [
            (r#"{"Data":"hunter2!"}"#, "invalid JSON: Data: illegal base64 data"),
            (r#"{"Driver":{"Name":"vault"}}"#, "secret driver \"vault\" is not supported"),
            (r#"{"Templating":{"Name":"jinja"}}"#, "template driver \"jinja\" is not supported: use golang"),
        ] {
            let error = read(body).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn config_data_is_shown_and_secret_data_is_hidden() {
        let spec = read(r#"{"Name":"key","Data":"aHVudGVyMg=="}"#).unwrap();
        let to_json = |kind| {
            let (id, meta) = (model::SecretId::from_bits(1), model::Meta::default());
            let secret = model::Secret { id, meta, kind, spec: spec.clone() };
            serde_json::to_value(Secret::new(&secret)).unwrap()
        };

        assert_eq!(
            to_json(SecretKind::Secret),
            json!({"ID": "0000000000000000000000001", "Version": {"Index": 0},
                "CreatedAt": "0001-01-01T00:00:00Z", "UpdatedAt": "0001-01-01T00:00:00Z",
                "Spec": {"Name": "key", "Labels": {}}})
        );
        assert_eq!(
            to_json(SecretKind::Config)["Spec"],
            json!({"Name": "key", "Labels": {}, "Data": "aHVudGVyMg=="})
        );
    }
}
