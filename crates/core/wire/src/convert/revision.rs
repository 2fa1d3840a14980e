//! Conversion of revisions.

use model::{Revision, RevisionId, Timestamp};

use crate::field::{convert_enum, convert_optional, convert_required, to_optional_message};
use crate::{Error, pb};

impl From<RevisionId> for pb::RevisionId {
    fn from(RevisionId { service, number }: RevisionId) -> Self {
        Self { service: Some(service.into()), number }
    }
}

impl TryFrom<pb::RevisionId> for RevisionId {
    type Error = Error;

    fn try_from(pb::RevisionId { service, number }: pb::RevisionId) -> Result<Self, Error> {
        Ok(Self { service: convert_required(service, "service")?, number })
    }
}

impl From<&Revision> for pb::Revision {
    fn from(revision: &Revision) -> Self {
        let Revision {
            id,
            meta,
            stack_number,
            at,
            user,
            deployment,
            action,
            restored_stack_number,
            outcome,
            spec,
            registry_auth,
        } = revision;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            stack_number: *stack_number,
            at: at.0,
            user: user.clone(),
            deployment: deployment.clone(),
            action: pb::RevisionAction::from(*action).into(),
            restored_stack_number: *restored_stack_number,
            outcome: pb::RevisionOutcome::from(*outcome).into(),
            spec: Some(spec.into()),
            registry_auth: to_optional_message(registry_auth),
        }
    }
}

impl TryFrom<pb::Revision> for Revision {
    type Error = Error;

    fn try_from(revision: pb::Revision) -> Result<Self, Error> {
        let pb::Revision {
            id,
            meta,
            stack_number,
            at,
            user,
            deployment,
            action,
            restored_stack_number,
            outcome,
            spec,
            registry_auth,
        } = revision;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            stack_number,
            at: Timestamp(at),
            user,
            deployment,
            action: convert_enum(action, "action")?,
            restored_stack_number,
            outcome: convert_enum(outcome, "outcome")?,
            spec: convert_required(spec, "spec")?,
            registry_auth: convert_optional(registry_auth, "registry_auth")?,
        })
    }
}
