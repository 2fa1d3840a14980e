//! Dependencies that are scaled to 0.

use std::time::Duration;

use model::Service;
use problem::{Command, Detected, Kind, Object, Remedy, Severity};
use store::View;

use crate::network::route::is_stopped;
use crate::replicas::has_writable_mount;

/// The time in which a user stops or starts several services.
const DELAY: Duration = problem::latency::checked_delay(Duration::from_secs(8));

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    view.services().filter_map(|service| problem(view, service)).collect()
}

/// Returns a warning for the user who has created or updated a service with such a dependency.
pub fn stopped_dependency_warning(view: &View, service: &Service) -> Option<String> {
    Some(format!("service {}: {}", service.spec.name, problem(view, service)?.problem.cause))
}

fn problem(view: &View, service: &Service) -> Option<Detected> {
    if is_stopped(service) || service.spec.mode.is_job() {
        return None;
    }
    let dependencies = service.spec.labels.extensions().dependencies.iter();
    let stopped =
        dependencies.filter_map(|it| view.service_by_name(&it.service)).find(|it| is_stopped(it))?;
    let name = &stopped.spec.name;
    let mut remedy = Remedy::advice(format!("scale {name} up, or remove it from the dependencies"));
    // Without an earlier number of replicas, it may never have run.
    let mut earlier = view.revisions_of_service(stopped.id).rev().filter_map(|it| it.spec.replicas());
    if let Some(replicas) = earlier.find(|count| *count > 0) {
        remedy = remedy.command(Command::Scale { service: name.clone(), replicas });
    }
    remedy.risk = has_writable_mount(stopped)
        .then(|| format!("{name} writes to its data: finish a move or restore first"));
    let cause = format!("it depends on {name}, which is scaled to 0");
    Some(
        Detected::new(Kind::DependencyStopped, Severity::Warning, Object::service(service), cause, remedy)
            .delay(DELAY),
    )
}
