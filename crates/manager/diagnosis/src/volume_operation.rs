//! Moves and restores whose failure no command has printed.

use std::time::Duration;

use model::{Timestamp, VolumeAction, VolumeOperation};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

/// The time in which a command that still waits has removed the outcome of its operations.
const REPORT_TIME: Duration = Duration::from_secs(5);

pub(crate) fn problems(view: &View, now: Timestamp) -> Vec<Detected> {
    let is_recent = |operation: &VolumeOperation| {
        operation.outcome.as_ref().is_none_or(|outcome| now < outcome.ended_at.plus(REPORT_TIME))
    };
    let mut found = Vec::new();
    for operation in view.volume_operations().filter(|operation| !operation.is_cancelled) {
        let Some(failure) = operation.failure() else { continue };
        if view.volume_operations().any(|other| other.batch == operation.batch && is_recent(other)) {
            continue;
        }
        let subject = match &operation.action {
            VolumeAction::Move { name, .. } => format!("the move of volume {name}"),
            VolumeAction::Restore(_) => {
                format!("the restore of {}", name_some(operation.action.volume_names()))
            }
            VolumeAction::RestoreImages { .. } => "the restore of the images".to_owned(),
            VolumeAction::RestoreStack { name, .. } => format!("the restore of stack {name}"),
            VolumeAction::RemoveReplacedNodes => "the removal of the lost nodes".to_owned(),
        };
        let cause = format!("{subject} has failed: {}", failure.message);
        let remedy = Remedy::advice("repeat its command, which had lost its manager");
        let detected =
            Detected::new(Kind::VolumeOperationFailed, Severity::Warning, Object::cluster(), cause, remedy);
        found.push(detected.key(operation.id));
    }
    found
}

#[cfg(test)]
mod tests {
    use model::{FailureKind, NodeId, OperationFailure, OperationOutcome, VolumeOperationId};
    use store::Change;
    use testkit::notation::{NOW, parse};

    use super::*;

    #[test]
    fn failure_is_a_problem_unless_a_command_prints_it_or_has_cancelled_it() {
        for (seconds, is_cancelled, expected) in [(1, false, 0), (60, false, 1), (60, true, 0)] {
            let (mut view, id, node) =
                (parse("node a"), VolumeOperationId::from_bits(1), NodeId::from_bits(1));
            let action = VolumeAction::Move { name: "data".into(), source: node, target: node };
            let failure = Some(OperationFailure { kind: FailureKind::Refused, message: "no room".into() });
            let outcome = Some(OperationOutcome { ended_at: NOW, failure });
            let operation = VolumeOperation { outcome, is_cancelled, ..VolumeOperation::new(id, id, action) };
            view.apply_unchecked(&Change::Put(operation.into()));

            let found = problems(&view, NOW.plus(Duration::from_secs(seconds)));

            assert_eq!(found.len(), expected, "{seconds} {is_cancelled}");
        }
    }
}
