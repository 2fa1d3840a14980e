//! The requests for output and processes that a user with restricted reads may send. `masking` withholds commands.

use axum::extract::Request;
use control::find;
use engine_json::container_id;
use model::{STACK_LABEL, ServiceId, Task, User};
use store::View;

use crate::forward::{find_task, set_path};
use crate::routes::MatchedRoute;
use crate::{ApiError, Status};

/// Refuses the output of other stacks. The request then has the id of the object that was checked.
pub(super) fn authorize(
    view: &View,
    user: &User,
    route: &MatchedRoute<'_>,
    mut request: Request,
) -> Result<Request, ApiError> {
    let Some(name) = route.parameters.first().filter(|_| user.has_restricted_reads) else {
        return Ok(request);
    };
    let (stack, id) = match route.pattern {
        "/drover/stacks/{name}/logs"
        | "/drover/stacks/{name}/releases"
        | "/drover/stacks/{name}/releases/{id}" => (Some(name), None),
        "/services/{id}/logs" | "/drover/services/{id}/why" => {
            let service = find::service(view, name)?;
            (service.spec.labels.get(STACK_LABEL), Some(service.id.to_string()))
        }
        "/containers/{id}/logs" | "/containers/{id}/top" => find_task(view, name)
            .map_or((None, None), |task| {
                (stack_of(view, source_service(view, task)), Some(container_id(task.id)))
            }),
        _ => return Ok(request),
    };
    check_stack(user, stack)?;
    if let Some(id) = id {
        set_path(&mut request, &route.pattern.replace("{id}", &id))?;
    }
    Ok(request)
}

/// Refuses the log of a task of another stack. Its route calls this, since only nodes know the service of a deleted task.
pub(crate) fn authorize_task_log(view: &View, user: &User, service: ServiceId) -> Result<(), ApiError> {
    if !user.has_restricted_reads {
        return Ok(());
    }
    check_stack(user, stack_of(view, service))
}

/// Returns the service of a task, or that from which a one-off task was made.
pub(crate) fn source_service(view: &View, task: &Task) -> ServiceId {
    view.template(task.template_id()).map_or(task.service, |template| template.source_service())
}

fn check_stack(user: &User, stack: Option<&String>) -> Result<(), ApiError> {
    if user.may_change(stack.map(String::as_str)) {
        return Ok(());
    }
    let message = format!(
        "the user may read this only in the stacks {}; an administrator changes that with `drover user update \
         --restrict-reads=false`",
        user.stacks.join(", ")
    );
    Err(ApiError::new(Status::Forbidden, message))
}

/// Returns the stack of a service, also after its removal.
fn stack_of(view: &View, service: ServiceId) -> Option<&String> {
    let spec = match view.service(service) {
        Some(service) => &service.spec,
        None => &view.latest_revision(service)?.spec,
    };
    spec.labels.get(STACK_LABEL)
}
