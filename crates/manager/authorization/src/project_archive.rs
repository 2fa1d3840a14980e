//! The project archives that the role `deploy` may use. Nodes find an archive only by the name that has its stack.

use model::{Labels, ProjectArchive, STACK_LABEL, ServiceSpec};

use crate::scope::{Scope, stack_of};
use crate::{Denied, refuse};

/// Refuses the archives of a stack that is not the user's.
pub(crate) fn check_stack(scope: Scope<'_>, stack: &str) -> Result<(), Denied> {
    scope.check_labels(&Labels::from([(STACK_LABEL.to_owned(), stack.to_owned())]))
}

/// Refuses a spec that names the archive of another stack. Nodes refuse a name that results from placeholders.
pub(crate) fn check_spec(scope: Scope<'_>, spec: &ServiceSpec) -> Result<(), Denied> {
    let is_foreign = |name: &&str| {
        ProjectArchive::parse(name)
            .is_some_and(|archive| stack_of(&spec.labels).is_none_or(|stack| !archive.belongs_to(stack)))
    };
    match spec.task.images().find(is_foreign).filter(|_| scope.is_restricted()) {
        Some(name) => refuse(format!("uses {name}, the project files of another stack")),
        None => Ok(()),
    }
}
