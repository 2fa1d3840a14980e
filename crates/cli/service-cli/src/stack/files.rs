//! The compose files given on the command line.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use client::Context;
use compose::syntax::budget::FILE_BYTES_MAX;
use compose::{BuildMode, HostEnvironment, LoadRequest, Problem, Project, Stack, load};
use engine_json::ProjectOrigin;
use tokio::io::AsyncReadExt as _;

use super::{env, origin, untracked_files};

/// The file name that stands for standard input.
pub(super) const STDIN: &str = "-";
const NO_FILE: &str = "Specify a Compose file (with --compose-file)";

/// Flags that select the compose files of a stack.
#[derive(Debug, Args)]
pub(super) struct ComposeFileOptions {
    /// Path to a compose file, or `-` for standard input; later files override earlier ones. By default, those of the stack's last deployment, or else those that Compose finds
    #[arg(short = 'c', long = "compose-file", value_name = "FILE", value_delimiter = ',')]
    files: Vec<PathBuf>,
    /// A file of variables, instead of `.env` beside the first compose file; it overrides those of `stack env`. Without stored variables, the default is that of the last deployment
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
    /// Returns the request for the named files, or else for those that Compose finds.
    pub(super) async fn request(&self, context: &mut Context) -> Result<(LoadRequest, LocalHost)> {
        let current_dir = std::env::current_dir().context("find the current folder")?;
        let mut host = LocalHost::default();
        let mut env_files = self.env_file.clone();
        if env_files.is_empty() {
            let list = host.variable("COMPOSE_ENV_FILES").unwrap_or_default();
            env_files.extend(list.split(',').filter(|name| !name.is_empty()).map(PathBuf::from));
        }
        let files = if self.files.is_empty() {
            compose::default_files(&current_dir, &env_files, &host)
        } else {
            self.files.clone()
        };
        if files.iter().any(|file| file == Path::new(STDIN)) {
            let mut text = Vec::new();
            context
                .console
                .reader()
                .read_to_end(&mut text)
                .await
                .context("read the compose file from input")?;
            host.streams
                .get_mut()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(current_dir.join(STDIN), text);
        }
        let request = LoadRequest {
            files,
            dir: current_dir,
            has_default_files: self.files.is_empty(),
            env_files,
            profiles: self.profile.clone(),
            root: self.project_root.clone(),
            allowed_paths: self.allow_path.clone(),
            ..LoadRequest::default()
        };
        Ok((request, host))
    }

    /// Adds what the cluster has for a stack to a request: its variables, and the files of its last deployment.
    pub(super) async fn for_stack(
        &self,
        context: &mut Context,
        name: &str,
        mut request: LoadRequest,
        host: &LocalHost,
    ) -> Result<LoadRequest> {
        let stack_variables = env::fetch(context, name).await?;
        let record = origin::fetch(context, name).await?;
        if self.files.is_empty() && host.variable("COMPOSE_FILE").is_none_or(|list| list.is_empty()) {
            request.files = origin::default_files(name, &record, &request).await?;
        }
        if request.env_files.is_empty() && stack_variables.is_none() {
            origin::use_recorded_env_files(&record, &mut request).await?;
            if request.lacks_env_files || !request.env_files.is_empty() {
                let verb = if request.lacks_env_files { "This project lacks" } else { "Reading" };
                let line =
                    format!("{verb} {}, the --env-file of the last deployment", record.env_files.join(", "));
                context.console.write_error_line(&format::escape::line(&line));
            }
        }
        Ok(LoadRequest { name: Some(name.to_owned()), stack_variables, ..request })
    }

    /// Loads the project.
    pub(super) fn project(
        &self,
        context: &mut Context,
        request: &LoadRequest,
        host: &LocalHost,
    ) -> Result<Project> {
        ensure!(!request.files.is_empty(), NO_FILE);
        if self.files.is_empty() && request.files != [Path::new("compose.yaml")] {
            // An override file is often meant only for development.
            let names: Vec<_> = request.files.iter().map(|file| file.display().to_string()).collect();
            context.console.write_error_line(&format::escape::line(&format!("Reading {}", names.join(", "))));
        }
        Ok(load(request, host)?)
    }

    /// Loads the project as the stack `name`, or as the one that the project names.
    pub(super) async fn stack(
        &self,
        context: &mut Context,
        name: Option<&str>,
        builds: BuildMode,
    ) -> Result<(Stack, Option<ProjectOrigin>)> {
        let (request, host) = self.request(context).await?;
        let name = match name {
            Some(name) => name.to_owned(),
            None => own_name(&request, &host)?,
        };
        let request = self.for_stack(context, &name, LoadRequest { builds, ..request }, &host).await?;
        let project = self.project(context, &request, &host)?;
        let mut stack = convert(context, &project, &name, &host)?;
        env::omit_local_file(&mut stack).await?;
        stack.variables.named_env_files = origin::named_env_files(&request).await?;
        let explicit =
            if self.env_file.is_empty() { Vec::new() } else { stack.variables.named_env_files.clone() };
        untracked_files::describe(&mut stack, &explicit).await?;
        let origin = origin::describe(&request, &stack).await?;
        Ok((stack, origin))
    }
}

/// Unlike with Compose, the directory does not name a stack: checkouts differ in that name, and projects share it.
fn own_name(request: &LoadRequest, host: &LocalHost) -> Result<String> {
    ensure!(!request.files.is_empty(), NO_FILE);
    if let Some(name) = compose::stack_name(request, host)? {
        return Ok(name);
    }
    // An error in a file may hide its name.
    load(request, host)?;
    bail!("the stack needs a name: add it to the command, or as `name:` to the compose file")
}

/// Converts a project to the stack `name`, which gets all warnings. They are printed only if they may explain an error.
pub(super) fn convert(
    context: &mut Context,
    project: &Project,
    name: &str,
    host: &dyn HostEnvironment,
) -> Result<Stack> {
    let mut stack = project.stack(name, host).inspect_err(|_| warn(context, project.warnings()))?;
    stack.warnings.splice(0..0, project.warnings().iter().cloned());
    Ok(stack)
}

pub(super) fn warn(context: &mut Context, warnings: &[Problem]) {
    for warning in warnings {
        context.console.write_error_line(&warning_line(warning));
    }
}

pub(super) fn warning_line(warning: &Problem) -> String {
    format!("warning: {warning}")
}

/// The local file system and environment, with standard input as a file.
#[derive(Default)]
pub(super) struct LocalHost {
    /// The content of standard input and of pipes. They can be read only once, and a file is read several times.
    streams: Mutex<BTreeMap<PathBuf, Vec<u8>>>,
}

impl HostEnvironment for LocalHost {
    fn read(&self, path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
        let mut streams = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(bytes) = streams.get(path) {
            return Ok(bytes.clone());
        }
        let file = File::open(path)?;
        let is_pipe = file.metadata()?.file_type().is_fifo();
        let limit = if is_pipe { bytes_max.max(FILE_BYTES_MAX + 1) } else { bytes_max };
        let mut bytes = Vec::new();
        file.take(limit as u64).read_to_end(&mut bytes)?;
        if is_pipe {
            streams.insert(path.to_owned(), bytes.clone());
        }
        Ok(bytes)
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        path.canonicalize()
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::fd::AsRawFd as _;

    use super::*;

    #[test]
    fn pipe_keeps_its_content_for_each_reading() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"A=1").unwrap();
        drop(writer);
        let (host, path) = (LocalHost::default(), PathBuf::from(format!("/dev/fd/{}", reader.as_raw_fd())));

        host.read(&path, 0).unwrap();

        assert_eq!(host.read(&path, 100).unwrap(), b"A=1");
    }

    #[test]
    fn directory_named_like_the_env_file_is_skipped() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(".env")).unwrap();
        std::fs::write(dir.path().join("compose.yaml"), "services: {a: {image: x}}").unwrap();
        let request = LoadRequest {
            files: vec!["compose.yaml".into()],
            dir: dir.path().to_owned(),
            ..LoadRequest::default()
        };

        load(&request, &LocalHost::default()).unwrap();
    }
}
