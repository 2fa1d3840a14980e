//! `create`, and what `run` shares with it

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use clap::{ArgAction, Args};
use client::{Context, ExitError, Route, credentials};
use engine_json::container::{ContainerCreated, CreateBody};
use flags::container::{ClientEnvironment, CreateFlags};
use image_reference::{Digest, Reference};

use crate::progress::{self, ProgressOutput};

/// The exit code of a command that fails before the container starts, as in Docker.
pub(crate) const FAILED: u8 = 125;

/// Arguments of `create`.
#[derive(Debug, Args)]
// `run` flattens these into its own arguments, whose group has the same name.
#[group(skip)]
pub struct Arguments {
    #[command(flatten)]
    pub(crate) creation: CreateFlags,
    /// Has no effect: images are verified by their digests
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    disable_content_trust: Option<bool>,
    /// Print usage
    #[arg(long, action = ArgAction::HelpLong)]
    help: Option<bool>,
    /// Assign a name to the container
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Set the platform of the image, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<String>,
    /// Pull the image before the container is created: `always`, `missing` or `never`
    #[arg(long, value_name = "WHEN", default_value = "missing")]
    pull: String,
    /// Suppress the pull output
    #[arg(short, long)]
    quiet: bool,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let body = arguments.body().map_err(|error| command_error("create", error))?;
    // Errors of the daemon have the exit code 1, as in Docker; only `run` must tell them from that of the container.
    let id = create(context, &arguments, &body).await?;
    Ok(context.console.write_line(&id)?)
}

/// Returns the error of a command that failed before the container started, with Docker's exit code for it.
pub(crate) fn command_error(verb: &str, error: anyhow::Error) -> anyhow::Error {
    command_error_with_code(verb, FAILED, error)
}

/// Returns the error of a command, with an exit code.
pub(crate) fn command_error_with_code(verb: &str, code: u8, error: anyhow::Error) -> anyhow::Error {
    if error.is::<ExitError>() {
        return error;
    }
    let message = format!("drover: {error:#}\n\nRun 'drover {verb} --help' for more information");
    ExitError { code, message }.into()
}

impl Arguments {
    /// Builds the request body.
    pub(crate) fn body(&self) -> Result<CreateBody> {
        if !["always", "missing", "never"].contains(&self.pull.as_str()) {
            bail!(
                "invalid pull option: '{}': must be one of \"always\", \"missing\" or \"never\"",
                self.pull
            );
        }
        let directory = std::env::current_dir().unwrap_or_default();
        let variable = |name: &str| std::env::var(name).ok();
        Ok(self.creation.body(ClientEnvironment { variable: &variable, directory: &directory })?)
    }

    /// Returns the id of the image, or its name with the tag, which is `latest` by default.
    fn image(&self) -> Result<String> {
        let image = self.creation.image();
        let is_id = Digest::from_hex(image).is_some() || image.parse::<Digest>().is_ok();
        Ok(if is_id { image.to_owned() } else { image.parse::<Reference>()?.familiar() })
    }
}

/// Creates a container, after pulling its image if needed, and returns its id.
pub(crate) async fn create(
    context: &mut Context,
    arguments: &Arguments,
    body: &CreateBody,
) -> Result<String> {
    let image = arguments.image()?;
    let id_file = arguments.creation.id_file();
    if let Some(file) = id_file.filter(|file| Path::new(file).exists()) {
        bail!("container ID file found, make sure the other container isn't running or delete {file}");
    }
    let show = if arguments.quiet { ProgressOutput::Hidden } else { ProgressOutput::Stderr };
    let platform = arguments.platform.as_deref();
    if arguments.pull == "always" {
        pull(context, &image.parse()?, platform, show).await?;
    }
    let created = match post(context, arguments, body).await {
        Err(error) if error.is_not_found() && arguments.pull == "missing" => {
            if !arguments.quiet {
                context.console.write_error_line(&format!("Unable to find image '{image}' locally"));
            }
            pull(context, &image.parse()?, platform, show).await?;
            post(context, arguments, body).await
        }
        other => other,
    };
    let ContainerCreated { id, warnings } = created?;
    warnings.iter().for_each(|warning| context.console.write_error_line(&format!("WARNING: {warning}")));
    if let Some(file) = id_file {
        std::fs::write(file, &id).with_context(|| format!("failed to write the container ID to {file}"))?;
    }
    Ok(id)
}

async fn post(
    context: &Context,
    arguments: &Arguments,
    body: &CreateBody,
) -> Result<ContainerCreated, client::Error> {
    let mut route = Route::new("/containers/create");
    if let Some(name) = &arguments.name {
        route = route.with("name", name);
    }
    if let Some(platform) = &arguments.platform {
        route = route.with("platform", platform);
    }
    context.engine.post(route, body).await
}

/// Pulls an image, or all tags of a repository if the reference has neither a tag nor a digest.
pub async fn pull(
    context: &mut Context,
    reference: &Reference,
    platform: Option<&str>,
    show: ProgressOutput,
) -> Result<()> {
    let version = match reference.digest() {
        Some(digest) => digest.to_string(),
        None => reference.tag().unwrap_or_default().to_owned(),
    };
    let mut route = Route::new("/images/create").with("fromImage", reference.name()).with("tag", version);
    if let Some(platform) = platform {
        route = route.with("platform", platform);
    }
    let lines = context
        .engine
        .post_lines(route.with_registry_auth(credentials::auth_header(&reference.to_string())))
        .await?;
    progress::show_progress(&mut context.console, lines, show).await.map(drop)
}
