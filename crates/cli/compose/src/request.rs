//! What a project is loaded from: its files, options and variables.

use std::path::PathBuf;

use crate::build::BuildMode;
use crate::env_file::Assignments;
use crate::host::HostEnvironment;

/// The variable with the name of the stack.
pub(crate) const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// The files and the options of a project to load.
#[derive(Debug, Clone, Default)]
pub struct LoadRequest {
    /// The compose files; later ones override earlier ones.
    pub files: Vec<PathBuf>,
    /// Set if the command names no files. The `.env` in `dir` then overrides that beside the first file, as in Compose.
    pub has_default_files: bool,
    /// The directory that `files` and `env_files` are relative to.
    pub dir: PathBuf,
    /// Env files, which replace the `.env` beside the first file.
    pub env_files: Vec<PathBuf>,
    /// Set if the env files that replace that `.env` are missing.
    pub lacks_env_files: bool,
    /// The stored variables of the stack. If there are any, that `.env` is not read, and `env_files` override them.
    pub stack_variables: Option<model::StackVariables>,
    /// The active profiles.
    pub profiles: Vec<String>,
    /// The name of its stack, if it is known.
    pub name: Option<String>,
    /// The directory that must contain all files that compose files refer to; by default, the Git work tree of the
    /// first file, or its directory.
    pub root: Option<PathBuf>,
    /// Files and directories outside of `root` that compose files may refer to.
    pub allowed_paths: Vec<PathBuf>,
    /// `true` if variables are not interpolated.
    pub keeps_variables: bool,
    pub builds: BuildMode,
}

/// The directory and the variables of a file.
#[derive(Debug, Clone)]
pub(crate) struct Scope {
    pub dir: PathBuf,
    /// Variables of env files, over which those of the environment take precedence.
    pub env: Assignments,
}

impl Scope {
    /// Returns a variable's value.
    pub(crate) fn variable(
        &self,
        name: &str,
        request: &LoadRequest,
        host: &dyn HostEnvironment,
    ) -> Option<String> {
        let requested_name = || (name == PROJECT_NAME).then(|| request.name.clone()).flatten();
        requested_name().or_else(|| host.variable(name)).or_else(|| self.env.get(name).cloned().flatten())
    }
}
