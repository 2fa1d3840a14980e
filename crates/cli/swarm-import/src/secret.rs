//! Conversion of secrets and configs.

use std::collections::BTreeMap;

use crate::edit;
use crate::swarm_state::State;
use crate::view::View;
use engine_json::{SecretKind, SecretSpec};
use serde_json::Value;

use crate::finding::Findings;
use crate::json::import_id;
use crate::{Action, Cluster, Kind, Level, Object};

pub(crate) fn convert_all(state: &State, cluster: &Cluster) -> Vec<Object> {
    let mut objects = Vec::new();
    for (kind, secrets, existing) in
        [(Kind::Secret, &state.secrets, &cluster.secrets), (Kind::Config, &state.configs, &cluster.configs)]
    {
        let mut by_name = BTreeMap::new();
        by_name.extend(existing.iter().map(|secret| (secret.object_view().spec().name(), secret)));
        for secret in secrets {
            objects.push(convert(kind, secret, by_name.get(secret.name()).unwrap_or(&&Value::Null), cluster));
        }
    }
    objects
}

fn convert(kind: Kind, secret: &crate::swarm_state::Object, existing: &Value, cluster: &Cluster) -> Object {
    let mut findings = Findings::with_unknown_fields(kind.as_str(), secret);
    let mut body = secret.json.object_view().spec().json().clone();
    edit::Spec(&mut body).set_label(label::IMPORT_ID.name, &secret.id);
    let (id, present) = (existing.object_view().id(), existing.object_view().spec().json());
    let action = match import_id(present) {
        None if existing.is_null() => Action::Create,
        Some(source) if source == secret.id && present.spec_view().labels() == body.spec_view().labels() => {
            Action::Keep
        }
        Some(source) if source == secret.id => Action::Update,
        Some(_) if !is_used(id, cluster) => Action::Replace,
        None if body.spec_view().driver().is_object() => {
            findings.add(Level::Changed, "Driver: the secret of this name in Drover is used instead");
            body = Value::Null;
            Action::Keep
        }
        Some(_) | None => {
            findings
                .add(Level::Warning, "Drover has another one of this name, which must have the same content");
            edit::Spec(&mut body).copy_labels(present.spec_view());
            Action::Update
        }
    };
    if !body.is_null() {
        validate(kind, &body, &mut findings);
    }
    let (swarm_id, name, version) =
        (secret.id.clone(), secret.name().into(), existing.object_view().version().index());
    Object { kind, swarm_id, name, action, body, id: id.into(), version, findings }
}

fn validate(kind: Kind, body: &Value, findings: &mut Findings) -> Option<()> {
    let request: SecretSpec = findings.decode(body)?;
    let spec = findings.ok_or_refuse(model::SecretSpec::try_from(request))?;
    findings.ok_or_refuse(spec.validate(if kind == Kind::Secret {
        SecretKind::Secret
    } else {
        SecretKind::Config
    }))
}

fn is_used(id: &str, cluster: &Cluster) -> bool {
    cluster.services.iter().any(|service| {
        let container = service.object_view().spec().task_template().container_spec();
        container.secrets().iter().any(|it| it.secret_id() == Some(id))
            || container.configs().iter().any(|it| it.config_id() == Some(id))
    })
}
