//! The requests for output and processes that a user with restricted reads may send. `masking` withholds commands.

use axum::extract::Request;
use control::find;
use engine_json::container_id;
use model::{STACK_LABEL, Task, User};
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
        "/tasks/{id}/logs" => {
            let task = find::task(view, name)?;
            (stack_of(view, task), Some(task.id.to_string()))
        }
        "/containers/{id}/logs" | "/containers/{id}/top" => find_task(view, name)
            .map_or((None, None), |task| (stack_of(view, task), Some(container_id(task.id)))),
        _ => return Ok(request),
    };
    if !user.may_change(stack.map(String::as_str)) {
        let message = format!("the user may read this only in the stacks {}", user.stacks.join(", "));
        return Err(ApiError::new(Status::Forbidden, message));
    }
    if let Some(id) = id {
        set_path(&mut request, &route.pattern.replace("{id}", &id))?;
    }
    Ok(request)
}

fn stack_of<'a>(view: &'a View, task: &Task) -> Option<&'a String> {
    let service =
        view.template(task.template_id()).map_or(task.service, |template| template.source_service());
    view.service(service)?.spec.labels.get(STACK_LABEL)
}
