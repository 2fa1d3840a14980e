//! Conversion of revisions.

use model::{Failure, Revision, RevisionId, RevisionOutcome, RevisionState, Timestamp};

use super::task::{port_numbers, port_set};
use crate::field::{convert_enum, convert_optional, convert_required, to_optional_message};
use crate::{Error, pb};

messages! {
    RevisionId { service, number }
}

impl From<RevisionId> for pb::RevisionId {
    fn from(id: RevisionId) -> Self {
        (&id).into()
    }
}

/// Returns `None` also for a failure without details, which format 4 can store.
fn failure_message(state: &RevisionState) -> Option<pb::RevisionFailure> {
    let RevisionState::Failed(Failure { cause, message, task }) = state else { return None };
    (*state != RevisionState::from(RevisionOutcome::Failed)).then(|| pb::RevisionFailure {
        cause: pb::FailureCause::from(*cause).into(),
        message: message.clone(),
        task: task.map(Into::into),
    })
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
            state,
            spec,
            registry_auth,
            served_ports,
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
            outcome: pb::RevisionOutcome::from(state.outcome()).into(),
            is_waiting: *state == RevisionState::Waiting,
            is_cancelled: *state == RevisionState::Cancelled,
            failure: failure_message(state),
            spec: Some(spec.into()),
            registry_auth: to_optional_message(registry_auth),
            served_ports: port_numbers(served_ports),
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
            is_waiting,
            is_cancelled,
            failure,
            spec,
            registry_auth,
            served_ports,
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
            state: match failure {
                Some(pb::RevisionFailure { cause, message, task }) => RevisionState::Failed(Failure {
                    cause: convert_enum(cause, "failure.cause")?,
                    message,
                    task: task.map(Into::into),
                }),
                None if is_waiting => RevisionState::Waiting,
                None if is_cancelled => RevisionState::Cancelled,
                None => convert_enum::<RevisionOutcome>(outcome, "outcome")?.into(),
            },
            spec: convert_required(spec, "spec")?,
            registry_auth: convert_optional(registry_auth, "registry_auth")?,
            served_ports: port_set(served_ports),
        })
    }
}
