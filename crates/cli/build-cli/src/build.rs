//! One build: its session, its request and its response.

use anyhow::{Result, bail};
use client::{Context, credentials};
use engine_json::RegistryAuth;
use image_reference::Reference;

use crate::context::BuildContext;
use crate::display::{self, Style};
use crate::image_names;
use crate::request::Request;
use crate::session::Session;

/// Executes a build, and returns the ID of its image, if it has one. The daemon cancels it when this process ends.
pub(crate) async fn run(
    context: &mut Context,
    request: &Request,
    files: BuildContext,
    style: Style,
) -> Result<Option<String>> {
    let session = Session::open(&context.engine, request, &files).await?;
    let route = match (&session, request.option_needing_session(&files)) {
        (Some(session), _) => request.route_with_session(&files, &session.id),
        (None, None) => request.route(&files),
        (None, Some(option)) => {
            bail!("this daemon does not support {option}: upgrade it to the version of this client")
        }
    };
    let route = request.placement.apply(route).with_registry_config(registry_config(&files, request));
    let lines = if session.is_some() && files.directory().is_some() {
        context.engine.post_lines(route).await?
    } else {
        context.engine.post_stream(route, "application/x-tar", files.into_archive()).await?
    };
    display::show(&mut context.console, lines, style).await
}

/// Returns the credentials for the registries that the Dockerfile names.
fn registry_config(files: &BuildContext, request: &Request) -> String {
    let entry = |name: String| {
        let image: Reference = name.parse().ok()?;
        let auth = credentials::for_registry(image.registry());
        (!auth.is_anonymous()).then(|| (auth.serveraddress.clone(), auth))
    };
    let names = files
        .parse()
        .into_iter()
        .flat_map(|file| image_names::find(&file, request.target.as_deref(), &request.build_args));
    RegistryAuth::to_header_by_registry(&names.filter_map(entry).collect())
}
