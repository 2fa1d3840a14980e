//! Conversion of releases.

use model::{
    Release, ReleaseFailure, ReleaseKind, ReleaseOperation, ReleaseStep, SpecPart, StepResult, Takeover,
};

use super::service::known_risk;
use crate::field::{
    convert_enum, convert_list, convert_optional, convert_required, to_messages, to_optional_message,
};
use crate::{Error, pb};

messages! {
    StepResult { name, action, revision }
    ReleaseFailure { service, reason, task }
}

impl From<&Release> for pb::Release {
    fn from(release: &Release) -> Self {
        let Release {
            id,
            meta,
            stack,
            sequence,
            user,
            principal,
            message,
            commit,
            kind,
            failure_action,
            is_default_action,
            skips_request_check,
            accepted_risks,
            state,
            failure,
            number,
            rollback,
            steps,
            services,
            takeovers,
            edits,
        } = release;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            stack: stack.clone(),
            sequence: *sequence,
            user: user.clone(),
            principal: principal
                .clone()
                .map(|(name, digest)| pb::ReleasePrincipal { name, certificate_digest: digest.into() }),
            message: message.clone(),
            commit: commit.clone(),
            restored_number: kind.restored_number(),
            is_automatic: matches!(kind, ReleaseKind::AutomaticRollback { .. }),
            failure_action: pb::ReleaseFailureAction::from(*failure_action).into(),
            is_default_action: *is_default_action && *failure_action == model::ReleaseFailureAction::Rollback,
            is_named_pause: !*is_default_action && *failure_action == model::ReleaseFailureAction::Pause,
            skips_request_check: *skips_request_check,
            accepted_risks: accepted_risks.iter().map(|risk| risk.as_str().to_owned()).collect(),
            state: pb::ReleaseState::from(*state).into(),
            failure: to_optional_message(failure),
            number: *number,
            rollback: rollback.map(Into::into),
            steps: to_messages(steps),
            services: to_messages(services),
            takeovers: takeovers
                .iter()
                .map(|(service, kind)| pb::ServiceTakeover {
                    service: service.clone(),
                    kind: pb::Takeover::from(*kind).into(),
                })
                .collect(),
            edits: edits.iter().map(|(service, part)| edit_message(service, part)).collect(),
        }
    }
}

impl TryFrom<pb::Release> for Release {
    type Error = Error;

    fn try_from(release: pb::Release) -> Result<Self, Error> {
        let pb::Release {
            id,
            meta,
            stack,
            sequence,
            user,
            principal,
            message,
            commit,
            restored_number,
            is_automatic,
            failure_action,
            is_default_action,
            is_named_pause,
            skips_request_check,
            accepted_risks,
            state,
            failure,
            number,
            rollback,
            steps,
            services,
            takeovers,
            edits,
        } = release;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            stack,
            sequence,
            user,
            principal: principal
                .map(|pb::ReleasePrincipal { name, certificate_digest }| (name, certificate_digest.to_vec())),
            message,
            commit,
            kind: match restored_number {
                None => ReleaseKind::Deploy,
                Some(to) if is_automatic => ReleaseKind::AutomaticRollback { to },
                Some(to) => ReleaseKind::Rollback { to },
            },
            failure_action: convert_enum(failure_action, "failure_action")?,
            is_default_action: is_default_action
                || !is_named_pause && failure_action == i32::from(pb::ReleaseFailureAction::Pause),
            skips_request_check,
            // This version finds no risk that it does not know.
            accepted_risks: accepted_risks.iter().filter_map(|name| name.parse().ok()).collect(),
            state: convert_enum(state, "state")?,
            failure: convert_optional(failure, "failure")?,
            number,
            rollback: rollback.map(Into::into),
            steps: convert_list(steps, "steps")?,
            services: convert_list(services, "services")?,
            takeovers: takeovers.into_iter().map(convert_takeover).collect::<Result<_, _>>()?,
            edits: edits.into_iter().map(convert_edit).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&ReleaseStep> for pb::ReleaseStep {
    fn from(step: &ReleaseStep) -> Self {
        let ReleaseStep { name, operation, registry_auth, keeps_replicas, awaits_migrations, risks } = step;
        let operation = match operation {
            ReleaseOperation::Put(_) => pb::ReleaseOperation::Put,
            ReleaseOperation::Remove => pb::ReleaseOperation::Remove,
            ReleaseOperation::Cancel => pb::ReleaseOperation::Cancel,
        };
        Self {
            name: name.clone(),
            operation: operation.into(),
            spec: step.spec().map(Into::into),
            registry_auth: to_optional_message(registry_auth),
            keeps_replicas: *keeps_replicas,
            awaits_migrations: *awaits_migrations,
            risks: to_messages(risks),
        }
    }
}

impl TryFrom<pb::ReleaseStep> for ReleaseStep {
    type Error = Error;

    fn try_from(step: pb::ReleaseStep) -> Result<Self, Error> {
        let pb::ReleaseStep {
            name,
            operation,
            spec,
            registry_auth,
            keeps_replicas,
            awaits_migrations,
            risks,
        } = step;
        let operation = match pb::ReleaseOperation::try_from(operation) {
            Ok(pb::ReleaseOperation::Put) => {
                ReleaseOperation::Put(Box::new(convert_required::<_, model::ServiceSpec>(spec, "spec")?))
            }
            Ok(pb::ReleaseOperation::Remove) => ReleaseOperation::Remove,
            Ok(pb::ReleaseOperation::Cancel) => ReleaseOperation::Cancel,
            Ok(pb::ReleaseOperation::Unspecified) | Err(_) => {
                return Err(Error::field("operation", format!("the value {operation} is unknown")));
            }
        };
        let registry_auth = convert_optional(registry_auth, "registry_auth")?;
        let risks = risks.into_iter().filter_map(known_risk).collect();
        Ok(Self { name, operation, registry_auth, keeps_replicas, awaits_migrations, risks })
    }
}

fn convert_takeover(
    pb::ServiceTakeover { service, kind }: pb::ServiceTakeover,
) -> Result<(String, Takeover), Error> {
    Ok((service, convert_enum(kind, "takeovers")?))
}

fn edit_message(service: &str, part: &SpecPart) -> pb::ServiceEdit {
    let (part, label) = match part {
        SpecPart::Label(name) => (pb::SpecPart::Label, name.as_str()),
        SpecPart::Placement => (pb::SpecPart::Placement, ""),
        SpecPart::UpdateConfig => (pb::SpecPart::UpdateConfig, ""),
        SpecPart::RollbackConfig => (pb::SpecPart::RollbackConfig, ""),
    };
    pb::ServiceEdit { service: service.to_owned(), part: part.into(), label: label.to_owned() }
}

fn convert_edit(
    pb::ServiceEdit { service, part, label }: pb::ServiceEdit,
) -> Result<(String, SpecPart), Error> {
    let part = match pb::SpecPart::try_from(part) {
        Ok(pb::SpecPart::Label) => SpecPart::Label(label),
        Ok(pb::SpecPart::Placement) => SpecPart::Placement,
        Ok(pb::SpecPart::UpdateConfig) => SpecPart::UpdateConfig,
        Ok(pb::SpecPart::RollbackConfig) => SpecPart::RollbackConfig,
        Ok(pb::SpecPart::Unspecified) | Err(_) => {
            return Err(Error::field("edits", format!("the value {part} is unknown")));
        }
    };
    Ok((service, part))
}
