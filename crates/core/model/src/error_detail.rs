//! The typed details of the errors of tasks.

/// What is known about the error of a task that waits or has failed, beyond its [`EndCause`](crate::EndCause).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ErrorDetail {
    /// The registry has answered that it lacks the image.
    ImageNotFound,
    /// The registry has denied access. Some registries also do so for repositories that do not exist.
    ImageUnauthorized,
    /// The registry has not answered, or only with an error of its own.
    RegistryUnreachable,
    /// The registry has answered with status 429.
    RegistryRateLimited,
    /// No registry serves the image or the project files, and neither do the nodes that had them last.
    ImageOnLostNode,
    ProgramNotFound,
    /// The program is a directory, lacks the permission, or has no executable format.
    NotExecutable,
    /// The program exists, but not the interpreter of its first line, or its dynamic loader.
    MissingInterpreter {
        /// The path, without a carriage return.
        interpreter: String,
        has_crlf: bool,
    },
    /// The architectures of the program and of the node differ. They have the names that images use, such as `arm64`.
    OtherArchitecture {
        program: String,
        node: String,
    },
    MissingBindSource {
        path: String,
        /// Whether the image is known to have a file at the target of the mount.
        is_target_file: bool,
    },
    /// The host directory at this path is not the one with the data of the replica.
    MissingDirectoryData {
        path: String,
    },
    LogCollectorUnreachable,
    /// The network of this name has no free address.
    SubnetExhausted {
        network: String,
    },
}
