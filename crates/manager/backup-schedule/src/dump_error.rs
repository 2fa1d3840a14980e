//! The errors of dump and restore commands, which quote their standard error.

use model::TaskId;
use store::View;

/// Masks the secrets of the tasks in which the commands have run.
pub(crate) fn mask(mut error: node_client::Error, view: &View, tasks: &[TaskId]) -> node_client::Error {
    if let node_client::Error::Refused { status: _, message } = &mut error {
        for task in tasks.iter().filter_map(|id| view.task(*id)) {
            *message = view.secret_mask(task).apply(message);
        }
    }
    error
}
