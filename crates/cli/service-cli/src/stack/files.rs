//! The compose files given on the command line.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::Context;
use compose::{BuildMode, HostEnvironment, LoadRequest, Problem, Project, Stack, load};
use tokio::io::AsyncReadExt as _;

/// The file name that stands for standard input.
const STDIN: &str = "-";

/// Flags that select the compose files of a stack.
#[derive(Debug, Args)]
pub(super) struct ComposeFileOptions {
    /// Path to a compose file, or `-` for standard input; later files override earlier ones. By default, the files that Compose finds
    #[arg(short = 'c', long = "compose-file", value_name = "FILE", value_delimiter = ',')]
    files: Vec<PathBuf>,
    /// A file of variables, instead of `.env` beside the first compose file
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Enable a profile
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// The folder that must contain all files that compose files refer to; by default, the Git work tree of the first
    /// compose file, or its folder
    #[arg(long, value_name = "FOLDER")]
    project_root: Option<PathBuf>,
    /// A file or folder outside of the project that compose files may refer to
    #[arg(long, value_name = "PATH")]
    allow_path: Vec<PathBuf>,
}

impl ComposeFileOptions {
    /// Returns the directory of the first file, which is empty for the current one.
    pub(super) fn directory(&self) -> Option<PathBuf> {
        Some(self.paths(&std::env::current_dir().ok()?).first()?.parent()?.to_owned())
    }

    fn paths(&self, current_dir: &Path) -> Vec<PathBuf> {
        if !self.files.is_empty() {
            return self.files.clone();
        }
        compose::default_files(current_dir, &LocalHost { input: None })
    }

    /// Loads the project, and prints its warnings.
    pub(super) async fn project(
        &self,
        context: &mut Context,
        name: Option<&str>,
        keeps_variables: bool,
        builds: BuildMode,
    ) -> Result<(Project, LocalHost)> {
        let current_dir = std::env::current_dir().context("find the current folder")?;
        let files = self.paths(&current_dir);
        if files.is_empty() {
            bail!("Specify a Compose file (with --compose-file)");
        }
        if self.files.is_empty() {
            // An override file is often meant only for development.
            let names: Vec<_> = files.iter().map(|file| file.display().to_string()).collect();
            context.console.write_error_line(&format::escape::line(&format!("Reading {}", names.join(", "))));
        }
        let mut host = LocalHost { input: None };
        if files.iter().any(|file| file == Path::new(STDIN)) {
            let mut text = Vec::new();
            context
                .console
                .reader()
                .read_to_end(&mut text)
                .await
                .context("read the compose file from input")?;
            host.input = Some((current_dir.join(STDIN), text));
        }
        let request = LoadRequest {
            files,
            dir: current_dir,
            env_files: self.env_file.clone(),
            profiles: self.profile.clone(),
            name: name.map(str::to_owned),
            root: self.project_root.clone(),
            allowed_paths: self.allow_path.clone(),
            keeps_variables,
            builds,
        };
        let project = load(&request, &host)?;
        warn(context, project.warnings());
        Ok((project, host))
    }

    /// Loads the project as the stack `name`.
    pub(super) async fn stack(&self, context: &mut Context, name: &str, builds: BuildMode) -> Result<Stack> {
        let (project, host) = self.project(context, Some(name), false, builds).await?;
        convert(context, &project, name, &host)
    }
}

/// Converts a project to the stack `name`, and prints the warnings of the conversion.
pub(super) fn convert(
    context: &mut Context,
    project: &Project,
    name: &str,
    host: &dyn HostEnvironment,
) -> Result<Stack> {
    let stack = project.stack(name, host)?;
    warn(context, &stack.warnings);
    Ok(stack)
}

pub(super) fn warn(context: &mut Context, warnings: &[Problem]) {
    for warning in warnings {
        context.console.write_error_line(&format!("warning: {warning}"));
    }
}

/// The local file system and environment, with standard input as a file.
pub(super) struct LocalHost {
    /// The path that stands for standard input, and the content read from it.
    input: Option<(PathBuf, Vec<u8>)>,
}

impl HostEnvironment for LocalHost {
    fn read(&self, path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
        if let Some((_, text)) = self.input.as_ref().filter(|(name, _)| name == path) {
            return Ok(text.clone());
        }
        let mut bytes = Vec::new();
        File::open(path)?.take(bytes_max as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        path.canonicalize()
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }
}
