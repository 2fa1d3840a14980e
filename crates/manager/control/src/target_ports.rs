//! The check of changed ports of routes against those on which the replicas listen; pure.

use model::{PortSet, Service, ServiceSpec};
use store::View;

use crate::{Error, ErrorKind};

/// Refuses a spec that moves all routes from an open port to a closed one, and replaces no task. No update would notice that.
pub(crate) fn check(view: &View, service: &Service, spec: &ServiceSpec) -> Result<(), Error> {
    let (former, wanted) = (service.spec.routed_targets(), spec.routed_targets());
    if wanted == former || wanted.is_empty() || !spec.has_same_tasks(&service.spec) {
        return Ok(());
    }
    let tasks = view
        .tasks_of_service(service.id)
        .filter(|task| task.is_live() && task.spec_version == service.spec_version);
    let open: PortSet =
        tasks.filter_map(|task| task.status.listeners.as_ref()).flat_map(|it| it.open.iter()).collect();
    let served = former.intersection(&open);
    if served.is_empty() || wanted.intersects(&open) {
        return Ok(());
    }
    let text = format!(
        "its replicas listen on {served}, and not on {wanted}: correct the port of the route, change it together with \
         the program, or first apply it with `drover service update --force`"
    );
    Err(Error::new(ErrorKind::FailedPrecondition, text))
}
