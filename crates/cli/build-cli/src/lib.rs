//! `build`

mod archive;
mod context;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::Args;
use client::{Context, ExitError, Route, credentials};
use dockerfile::{Dockerfile, InstructionKind};
use engine_json::{Aux, Progress, RegistryAuth};
use serde_json::json;

use container_cli::progress::{ProgressDisplay, ProgressOutput};
use context::{BuildContext, Source};

/// Arguments of `build`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The directory with the files to build from. A Dockerfile or a tar archive is read from a URL, or for `-` from
    /// standard input
    #[arg(value_name = "PATH | URL | -", allow_hyphen_values = true)]
    path: String,
    /// The name of the image
    #[arg(short, long, value_name = "NAME[:TAG]")]
    tag: Vec<String>,
    /// The Dockerfile (default: PATH/Dockerfile), or `-` for standard input
    #[arg(short, long, value_name = "FILE")]
    file: Option<String>,
    /// Set a variable for `ARG`, from the environment if it has no value
    #[arg(long, value_name = "NAME[=VALUE]")]
    build_arg: Vec<String>,
    /// Add a label to the image
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Build this stage instead of the last one
    #[arg(long, value_name = "STAGE")]
    target: Option<String>,
    /// Execute all steps, without the cache
    #[arg(long)]
    no_cache: bool,
    /// Use the steps of this image as a cache
    #[arg(long, value_name = "IMAGE", value_delimiter = ',')]
    cache_from: Vec<String>,
    /// Look for newer versions of the base images
    #[arg(long)]
    pull: bool,
    /// Print only the ID of the image
    #[arg(short, long)]
    quiet: bool,
    /// Write the ID of the image to a file
    #[arg(long, value_name = "FILE")]
    iidfile: Option<PathBuf>,
    /// The platform of the image, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<String>,
    /// The network for `RUN`: `default`, `none`, `host` or a name
    #[arg(long, value_name = "NETWORK")]
    network: Option<String>,
    /// Add a line to `/etc/hosts` for `RUN`
    #[arg(long, value_name = "HOST:ADDRESS")]
    add_host: Vec<String>,
    /// The size of `/dev/shm` for `RUN`
    #[arg(long, value_name = "BYTES", value_parser = format::size::parse)]
    shm_size: Option<i64>,
    /// The memory limit for `RUN`
    #[arg(short, long, value_name = "BYTES", value_parser = format::size::parse)]
    memory: Option<i64>,
    /// Accepted for compatibility: containers of steps are always removed
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true)]
    rm: Option<Option<bool>>,
    #[arg(long, hide = true)]
    force_rm: bool,
    /// Accepted for compatibility: the output is always plain
    #[arg(long, hide = true, value_name = "TYPE")]
    progress: Option<String>,
}

/// Builds an image.
pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut remote = None;
    let build_context = match Source::find(&arguments.path, arguments.file.as_deref())? {
        Source::Directory { path, dockerfile } => {
            let text = match dockerfile.as_deref() {
                Some("-") => Some(read_input(context).await?),
                _ => None,
            };
            BuildContext::read(path, dockerfile, text)?
        }
        Source::Input => {
            let input = context.console.reader();
            BuildContext::from_input(input, arguments.file.clone()).await.context("read standard input")?
        }
        Source::Url(url) => {
            remote = Some(url);
            BuildContext::remote(arguments.file.clone())
        }
    };
    let mut route = route(&arguments, &build_context)?;
    if let Some(url) = remote {
        route = route.with("remote", url);
    }
    let header = registry_config(build_context.dockerfile_text());
    let archive = build_context.into_archive();
    let lines =
        context.engine.post_stream(route.with_registry_config(header), "application/x-tar", archive).await?;
    let id = show(context, lines, arguments.quiet).await?;
    if let (Some(path), Some(id)) = (&arguments.iidfile, id) {
        std::fs::write(path, id).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

async fn read_input(context: &mut Context) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    tokio::io::AsyncReadExt::read_to_end(&mut context.console.reader(), &mut bytes)
        .await
        .context("read standard input")?;
    Ok(bytes)
}

/// Displays the output of the build. Returns the ID of the image.
async fn show(
    context: &mut Context,
    mut lines: client::ResponseStream,
    is_quiet: bool,
) -> Result<Option<String>> {
    let mut display = ProgressDisplay::new(ProgressOutput::Stdout);
    let mut id = None;
    while let Some(progress) = lines.next_json::<Progress>().await? {
        if let Some(error) = &progress.error_detail {
            context.console.write_error_line(&error.message);
            let code = u8::try_from(error.code).unwrap_or(u8::MAX).max(1);
            return Err(ExitError::silent(code).into());
        }
        display.update(&mut context.console, &progress)?;
        match progress.aux {
            Some(Aux::Built(built)) => id = Some(built.id),
            _ if is_quiet => id = Some(progress.stream.trim().to_owned()),
            _ => {}
        }
    }
    Ok(id)
}

fn route(arguments: &Arguments, build_context: &BuildContext) -> Result<Route> {
    let mut route = Route::new("/build").with("dockerfile", build_context.dockerfile_name());
    for tag in &arguments.tag {
        route = route.with("t", tag);
    }
    let hosts = arguments.add_host.iter().map(|host| host.replacen('=', ":", 1)).collect::<Vec<_>>();
    let texts = [
        ("target", arguments.target.clone()),
        ("platform", arguments.platform.clone()),
        ("networkmode", arguments.network.clone()),
        ("shmsize", arguments.shm_size.map(|size| size.to_string())),
        ("memory", arguments.memory.map(|size| size.to_string())),
        ("extrahosts", (!hosts.is_empty()).then(|| hosts.join(","))),
        ("cachefrom", (!arguments.cache_from.is_empty()).then(|| json!(arguments.cache_from).to_string())),
        ("labels", (!arguments.label.is_empty()).then(|| json!(pairs(&arguments.label)).to_string())),
        (
            "buildargs",
            (!arguments.build_arg.is_empty()).then(|| json!(build_args(&arguments.build_arg)).to_string()),
        ),
    ];
    for (name, text) in texts {
        if let Some(text) = text {
            route = route.with(name, text);
        }
    }
    let flags = [("nocache", arguments.no_cache), ("pull", arguments.pull), ("q", arguments.quiet)];
    Ok(flags.into_iter().fold(route, |route, (name, is_set)| route.with_flag(name, is_set)))
}

fn pairs(labels: &[String]) -> BTreeMap<&str, &str> {
    labels.iter().map(|label| label.split_once('=').unwrap_or((label, ""))).collect()
}

/// Returns the arguments by name. One without a value has that of the environment, if there is any.
fn build_args(arguments: &[String]) -> BTreeMap<&str, Option<String>> {
    arguments
        .iter()
        .map(|argument| match argument.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (argument.as_str(), std::env::var(argument).ok()),
        })
        .collect()
}

/// Returns the credentials for the registries that the Dockerfile names.
fn registry_config(dockerfile: &str) -> String {
    // The daemon reports errors of the Dockerfile.
    let Ok(file) = Dockerfile::parse(dockerfile) else { return String::new() };
    let mut images: Vec<&str> = file.stages.iter().map(|stage| stage.base.as_str()).collect();
    for instruction in file.stages.iter().flat_map(|stage| &stage.instructions) {
        if let InstructionKind::Copy(copy) = &instruction.kind {
            images.extend(copy.from.as_deref());
        }
    }
    let entry = |image: &str| {
        let auth = credentials::for_image(image);
        (!auth.is_anonymous()).then(|| (auth.serveraddress.clone(), auth))
    };
    RegistryAuth::to_header_by_registry(&images.into_iter().filter_map(entry).collect())
}

/// Returns the name of a file below a directory, or `None` if it is elsewhere.
fn relative_name(path: &Path, directory: &Path) -> Option<String> {
    let (path, directory) = (path.canonicalize().ok()?, directory.canonicalize().ok()?);
    Some(path.strip_prefix(directory).ok()?.to_str()?.to_owned())
}
