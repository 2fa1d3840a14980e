//! The causes for which tasks end without a request.

use model::{Task, TaskState};

/// The cause of a task's end, as far as it decides the remedy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCause {
    /// The program has exited, or was killed.
    Exit,
    OutOfMemory,
    Unhealthy,
    Image,
    Program,
    User,
    BindSource,
    HostPort,
    Fenced,
    /// The node could not create or start the container for another reason.
    Start,
}

/// A status has its cause only as text, on nodes of all format versions. Most phrases are Docker's, on which clients rely too.
const PHRASES: [(&str, FailureCause); 14] = [
    ("no such image", FailureCause::Image),
    ("invalid image", FailureCause::Image),
    ("more memory than its limit", FailureCause::OutOfMemory),
    ("unhealthy container", FailureCause::Unhealthy),
    ("bind source path does not exist", FailureCause::BindSource),
    ("unable to find user", FailureCause::User),
    ("unable to find group", FailureCause::User),
    ("exec: \"", FailureCause::Program),
    ("exit (126): ", FailureCause::Program),
    ("exit (127): ", FailureCause::Program),
    ("port is already allocated", FailureCause::HostPort),
    ("address already in use", FailureCause::HostPort),
    ("fenced: ", FailureCause::Fenced),
    ("non-zero exit", FailureCause::Exit),
];

impl FailureCause {
    /// Returns the cause for a task that has ended.
    pub fn of(task: &Task) -> Self {
        let error = task.status.err.to_ascii_lowercase();
        match PHRASES.iter().find(|(phrase, _)| error.contains(phrase)) {
            Some((_, cause)) => *cause,
            None if task.status.state == TaskState::Rejected || task.status.message == "starting" => {
                Self::Start
            }
            None => Self::Exit,
        }
    }

    /// Returns the next step for a task of this service on this node.
    pub fn advice(self, service: &str, node: &str) -> String {
        let update = |flag: &str| format!("`drover service update {flag} {service}`");
        match self {
            Self::Exit => {
                format!("fix what its output names: `drover service logs {service}` shows all of it")
            }
            Self::OutOfMemory => {
                format!("give it more memory with {}, or make it use less", update("--limit-memory SIZE"))
            }
            Self::Unhealthy => format!(
                "fix what the check reports, or correct the check with {}; a slow start needs --health-start-period",
                update("--health-cmd COMMAND")
            ),
            Self::Image => format!(
                "correct the name with {}, or make that image available to {node}; a private registry needs \
                 --with-registry-auth",
                update("--image IMAGE")
            ),
            Self::Program => {
                format!("name a program of the image with {} or --entrypoint", update("--args COMMAND"))
            }
            Self::User => {
                format!("name a user and group of the image, or numeric ids, with {}", update("--user USER"))
            }
            Self::BindSource => {
                format!("create the path on {node}, or correct it with {}", update("--mount-add MOUNT"))
            }
            Self::HostPort => {
                format!(
                    "stop the program that has the port on {node}, which `ss -lntup` shows there, or publish another port"
                )
            }
            Self::Fenced => format!("check the connection from {node} to the managers"),
            Self::Start => format!("correct the setting that the error names, in the service or on {node}"),
        }
    }
}
