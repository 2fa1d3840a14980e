//! The commands that a remedy can have. Its text names no other command that changes anything.

use model::NodeId;

use crate::command_line;

/// A command for the user. None removes a service, data or protection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    ContainerLogs {
        container: String,
    },
    DaemonLog,
    DiskUsage,
    Info,
    NetworkDoctor,
    StartDaemon,
    Unlock,
    Unpause {
        container: String,
    },
    /// The rules that a node has written for its own firewall, for ports to which Drover admits only nodes.
    OpenClusterPorts {
        rules: Vec<String>,
    },
    /// Several nodes can have one name.
    ActivateNode(NodeId),
    AddNodeLabel {
        node: NodeId,
        label: String,
    },
    /// For a copy whose node has been removed, or whose standby can take over. `from` is that node, if the volume has several copies.
    RestoreVolume {
        name: String,
        from: Option<NodeId>,
    },
    /// Without a revision, it returns to the previous spec.
    Rollback {
        service: String,
        revision: Option<u32>,
    },
    Scale {
        service: String,
        replicas: u64,
    },
}

impl Command {
    /// Returns `true` if it changes the cluster state, and is therefore shown only after a dry run.
    pub fn needs_dry_run(&self) -> bool {
        matches!(
            self,
            Self::ActivateNode(_) | Self::AddNodeLabel { .. } | Self::Rollback { .. } | Self::Scale { .. }
        )
    }

    /// Returns it as a line for a POSIX shell.
    pub fn line(&self) -> String {
        let drover = |words: &[&str]| command_line(["drover"].iter().chain(words));
        match self {
            Self::ContainerLogs { container } => drover(&["logs", "--tail", "100", container]),
            Self::DaemonLog => "journalctl -u drover -n 50".to_owned(),
            Self::DiskUsage => drover(&["system", "df"]),
            Self::Info => drover(&["info"]),
            Self::NetworkDoctor => drover(&["network", "doctor"]),
            Self::StartDaemon => "systemctl start drover".to_owned(),
            Self::Unlock => drover(&["swarm", "unlock"]),
            Self::Unpause { container } => drover(&["unpause", container]),
            Self::OpenClusterPorts { rules } => rules.join(" && "),
            Self::ActivateNode(node) => {
                drover(&["node", "update", "--availability", "active", &node.to_string()])
            }
            Self::AddNodeLabel { node, label } => {
                drover(&["node", "update", "--label-add", label, &node.to_string()])
            }
            Self::RestoreVolume { name, from: None } => drover(&["volume", "restore", name]),
            Self::RestoreVolume { name, from: Some(node) } => {
                drover(&["volume", "restore", name, "--from", &node.to_string()])
            }
            Self::Rollback { service, revision: None } => {
                drover(&["service", "rollback", "--detach", service])
            }
            Self::Rollback { service, revision: Some(number) } => {
                drover(&["service", "rollback", "--detach", service, "--to", &number.to_string()])
            }
            Self::Scale { service, replicas } => {
                drover(&["service", "scale", &format!("{service}={replicas}")])
            }
        }
    }
}
