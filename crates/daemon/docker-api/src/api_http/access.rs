//! What the clients of a listener may do.

/// The access of a listener's clients to the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// All operations on this host and on the cluster.
    Full,
    /// As `Full`, and lists and names cover the containers of all nodes.
    Cluster,
    /// Requests that change nothing, without secrets in the responses.
    ReadOnly,
    /// The metrics of this node alone.
    Metrics,
    /// What the role of the connection's user allows.
    User,
    /// Requests that a manager has forwarded for a client.
    Forwarded,
}
