//! The classes of routes. Authorization, masking and the audit log follow from the class of the matched route.

use model::UserRole;

/// What a route does. A request without a route counts as [`Permission::Administer`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Permission {
    /// Changes nothing, and responds with this content.
    Read(Content),
    /// Changes nothing, but tries changes or contacts a registry.
    Validate,
    /// Reads the stored variables of a stack. `control` authorizes it.
    ReadVariables,
    /// Changes the cluster state. `control` authorizes each change, and the route an upload of project files.
    Write,
    /// Postpones the expiry of an object whose creation was recorded. `control` authorizes it.
    Renew,
    /// Connects to the container of a task, or copies its files.
    AccessTask,
    /// A request that accompanies such an access.
    QueryTask,
    /// Creates a process in the container of a task.
    CreateExec,
    /// Starts or inspects a process that was created.
    AccessExec,
    /// Changes a node or the cluster, or reads files or keys.
    Administer,
    /// Reads what only administrators need, without files and keys.
    Inspect,
    /// Builds, loads, tags or untags images. A user is restricted to the user's stacks.
    Build,
    /// Opens a connection of BuildKit's protocol. Its builds and prunings are recorded, instead of the request.
    ConnectBuilder,
}

/// The type of a response that every role gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    /// Data without confidential fields, or the output of programs.
    Public,
    /// Objects with the label of a stack, whose confidential fields the users of that stack see.
    Stack,
    /// Tasks and containers, which belong to the stack of their service. Their own labels may come from an image.
    Tasks,
    /// Other objects, whose confidential fields only administrators see.
    Shared,
    /// The instructions with which an image was built.
    History,
    /// A stream of events.
    Events,
    /// The output of `ps`.
    Processes,
}

impl Permission {
    /// Returns the lowest role that may use the route for some object.
    pub fn role(self) -> UserRole {
        match self {
            Self::Read(_) => UserRole::View,
            Self::Validate
            | Self::ReadVariables
            | Self::Write
            | Self::Renew
            | Self::AccessTask
            | Self::QueryTask
            | Self::CreateExec
            | Self::AccessExec
            | Self::Build
            | Self::ConnectBuilder => UserRole::Deploy,
            Self::Administer | Self::Inspect => UserRole::Admin,
        }
    }

    /// Returns `true` if the audit log has a request also when it is not refused.
    pub fn is_recorded(self) -> bool {
        match self {
            Self::ReadVariables
            | Self::Write
            | Self::AccessTask
            | Self::CreateExec
            | Self::Build
            | Self::Administer => true,
            Self::Read(_)
            | Self::Validate
            | Self::Renew
            | Self::QueryTask
            | Self::AccessExec
            | Self::Inspect
            | Self::ConnectBuilder => false,
        }
    }
}
