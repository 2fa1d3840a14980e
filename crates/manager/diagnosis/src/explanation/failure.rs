//! The next step after the end of a task.

use model::{EndCause, KeptImageId, ProjectArchive, Service};
use store::View;

/// Like [`advice`], but knows that the unavailable image may be a project archive that no node holds.
pub(crate) fn service_advice(view: &View, cause: EndCause, service: &Service, node: &str) -> String {
    let spec = &service.spec.task;
    let is_lost_archive = |name: &str| {
        let kept = KeptImageId::of_image(name).and_then(|id| view.kept_image_by_id(id));
        ProjectArchive::parse(name).is_some()
            && !view.has_filled_volumes(spec, name)
            && kept.is_some_and(|image| !image.holders().any(|holder| view.is_node_up(holder)))
    };
    if cause == EndCause::ImageUnavailable && spec.images().any(is_lost_archive) {
        return "run `drover stack deploy` again, which uploads the missing project files".to_owned();
    }
    advice(cause, &service.spec.name, node)
}

/// Returns the next step for a task of this service that has ended on this node.
pub(crate) fn advice(cause: EndCause, service: &str, node: &str) -> String {
    let update = |flag: &str| format!("`drover service update {flag} {service}`");
    match cause {
        EndCause::Exit => {
            format!("fix what its output names: `drover service logs {service}` shows all of it")
        }
        EndCause::OutOfMemory => {
            format!("give it more memory with {}, or make it use less", update("--limit-memory SIZE"))
        }
        EndCause::Unhealthy => format!(
            "fix what the check reports, or correct the check with {}; a slow start needs --health-start-period",
            update("--health-cmd COMMAND")
        ),
        EndCause::ImageUnavailable => format!(
            "correct the name with {}, or make that image available to {node}; a private registry needs \
             `drover registry login` or --with-registry-auth",
            update("--image IMAGE")
        ),
        EndCause::CredentialsRefused => format!(
            "renew the credentials with `drover registry login`, or those of the service with {}; if they are valid, \
             check the name of the image and their access to it",
            update("--with-registry-auth")
        ),
        EndCause::NotExecutable => {
            format!("name a program of the image with {} or --entrypoint", update("--args COMMAND"))
        }
        EndCause::UnknownUser => {
            format!("name a user and group of the image, or numeric ids, with {}", update("--user USER"))
        }
        EndCause::MissingBindSource => {
            format!(
                "provide the file, socket or directory with its data on {node}, or correct the path with {}",
                update("--mount-add MOUNT")
            )
        }
        EndCause::HostPortInUse => {
            format!(
                "stop the program that has the port on {node}, which `ss -lntup` shows there, or publish another port"
            )
        }
        EndCause::Fenced => format!("check the connection from {node} to the managers"),
        EndCause::StartFailed => {
            format!("correct the setting that the error names, in the service or on {node}")
        }
        EndCause::User | EndCause::Cluster | EndCause::HostShutdown => format!(
            "find out what has stopped it on {node}: `drover events` shows commands, `last reboot` restarts"
        ),
    }
}
