//! The check of changed target ports against those on which the replicas listen; pure.

use model::{MountKind, PortSet, Service, ServiceSpec};
use store::View;

use crate::{Error, ErrorKind};

/// Refuses a spec that sends the clients of an unchanged program from a port that it has opened to one that it has not.
pub(crate) fn check(view: &View, service: &Service, spec: &ServiceSpec) -> Result<(), Error> {
    let former = &service.spec;
    let is_same_program =
        (&spec.task.container, spec.task.force_update) == (&former.task.container, former.task.force_update);
    // New tasks may read another port from a file of their host.
    let reads_host = spec.mounts().any(|mount| matches!(mount.kind, MountKind::Bind(_)));
    if !is_same_program
        || spec.target_ports() == former.target_ports()
        || reads_host && !spec.has_same_tasks(former)
    {
        return Ok(());
    }
    let tasks = view
        .tasks_of_service(service.id)
        .filter(|task| task.is_live() && task.spec_version == service.spec_version);
    let open: PortSet =
        tasks.filter_map(|task| task.status.listeners.as_ref()).flat_map(|it| it.open.iter()).collect();
    for targets in [ServiceSpec::routed_targets, ServiceSpec::published_targets] {
        let (served, wanted) = (targets(former).intersection(&open), targets(spec));
        if !served.is_empty() && !wanted.is_empty() && !wanted.intersects(&open) {
            let text = format!(
                "its replicas listen on {served}, and not on {wanted}: correct the target port, change it together \
                 with the program, or first apply it with `drover service update --force`"
            );
            return Err(Error::new(ErrorKind::FailedPrecondition, text));
        }
    }
    Ok(())
}
