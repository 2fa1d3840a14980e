//! Moves and restores that take long, or whose outcome no command has printed.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{Timestamp, VolumeAction, VolumeOperation};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

/// The time in which a command that still waits has got the outcome of its operations.
const REPORT_TIME: Duration = Duration::from_secs(5);
/// The time from which a running operation is listed.
const RUNNING_TIME: Duration = Duration::from_secs(10);

pub(crate) fn problems(view: &View, now: Timestamp) -> Vec<Detected> {
    let (mut found, mut running, mut recent) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for operation in view.volume_operations() {
        match &operation.outcome {
            None if running.insert(operation.batch) => found.push(under_way(operation)),
            Some(outcome) if now < outcome.ended_at.plus(REPORT_TIME) => drop(recent.insert(operation.batch)),
            None | Some(_) => {}
        }
    }
    let ended =
        view.volume_operations().filter(|it| !running.contains(&it.batch) && !recent.contains(&it.batch));
    found.extend(ended.filter_map(|operation| unreported(operation)));
    found
}

fn under_way(operation: &VolumeOperation) -> Detected {
    let cause = format!("{} is under way", subject(operation));
    let remedy =
        Remedy::advice("to follow it, repeat its command. Ctrl-C then cancels what can still be undone");
    let step = Some(operation.progress.action.as_str()).filter(|action| !action.is_empty());
    detect(Kind::VolumeOperation, operation, cause, remedy).evidence(step).delay(RUNNING_TIME)
}

fn unreported(operation: &VolumeOperation) -> Option<Detected> {
    match &operation.outcome.as_ref().filter(|outcome| !outcome.is_reported)?.failure {
        Some(_) if operation.is_cancelled => None,
        Some(failure) => {
            let cause = format!("{} has failed: {}", subject(operation), failure.message);
            let remedy = Remedy::advice("repeat its command, which had lost its manager");
            Some(detect(Kind::VolumeOperationFailed, operation, cause, remedy))
        }
        None if operation.notes.is_empty() => None,
        None => {
            let cause = format!("{} has succeeded, although its command was interrupted", subject(operation));
            let remedy = Remedy::advice("check that this is what you wanted");
            Some(detect(Kind::VolumeOperation, operation, cause, remedy).evidence(&operation.notes))
        }
    }
}

fn detect(kind: Kind, operation: &VolumeOperation, cause: String, remedy: Remedy) -> Detected {
    Detected::new(kind, Severity::Warning, Object::cluster(), cause, remedy).key(operation.id)
}

fn subject(operation: &VolumeOperation) -> String {
    match &operation.action {
        VolumeAction::Move { name, .. } => format!("the move of volume {name}"),
        VolumeAction::Restore(restore) if restore.is_adoption() => {
            format!("the adoption of data by {}", name_some(operation.action.volume_names()))
        }
        VolumeAction::Restore(_) => format!("the restore of {}", name_some(operation.action.volume_names())),
        VolumeAction::RestoreImages { .. } => "the restore of the images".to_owned(),
        VolumeAction::RestoreStack { name, .. } => format!("the restore of stack {name}"),
        VolumeAction::RemoveReplacedNodes => "the removal of the lost nodes".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use model::{FailureKind, NodeId, OperationFailure, OperationOutcome, VolumeOperationId};
    use store::Change;
    use testkit::notation::{NOW, parse};

    use super::*;

    #[test]
    fn operation_is_listed_while_it_runs_and_until_a_user_has_its_outcome() {
        for (words, expected) in [
            ("", "is under way"),
            ("ended failed", "has failed: no room"),
            ("ended failed recently", ""),
            ("ended failed reported", ""),
            ("ended failed cancelled", ""),
            ("ended cancelled", "has succeeded"),
            ("ended reported", ""),
        ] {
            let (mut view, id, node) =
                (parse("node a"), VolumeOperationId::from_bits(1), NodeId::from_bits(1));
            let action = VolumeAction::Move { name: "data".into(), source: node, target: node };
            let failure = OperationFailure { kind: FailureKind::Refused, message: "no room".into() };
            let (failure, is_reported) =
                (words.contains("failed").then_some(failure), words.contains("reported"));
            let operation = VolumeOperation {
                outcome: words.contains("ended").then_some(OperationOutcome {
                    ended_at: NOW,
                    failure,
                    is_reported,
                }),
                is_cancelled: words.contains("cancelled"),
                notes: vec!["a note".into()],
                ..VolumeOperation::new(id, id, action)
            };
            view.apply_unchecked(&Change::Put(operation.into()));
            let now = if words.contains("recently") { NOW } else { NOW.plus(REPORT_TIME) };

            let causes: String = problems(&view, now).into_iter().map(|it| it.problem.cause).collect();

            assert!(
                causes.contains(expected) && causes.is_empty() == expected.is_empty(),
                "{words}: {causes}"
            );
        }
    }
}
