//! The tasks that a restored cluster does not start, because the original may still run.

use model::TaskTemplate;
use store::View;

/// Returns the reason why the tasks of a spec wait for the end of a rehearsal.
pub fn rehearsal_wait(view: &View, spec: &TaskTemplate) -> Option<String> {
    let target = view.backup_target().filter(|_| view.is_rehearsal())?;
    // A later deployment names the same server, so the age of the spec does not count.
    if let Some(mount) = spec.task.container.mounts.iter().find(|it| !it.read_only && it.is_network_volume())
    {
        return Some(format!(
            "waits for `drover backup resume`: it writes to the network volume at {}",
            mount.target
        ));
    }
    let service = &view.service(spec.id.service)?.spec;
    // A restore ends the runs of scheduled jobs, so a user has asked for their tasks.
    (service.mode.is_job() && service.schedule().is_none() && spec.meta.created_at < target.set_at)
        .then(|| "waits for `drover backup resume`: the original cluster may have run this job".to_owned())
}
