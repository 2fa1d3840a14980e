//! One build: its session, its request and its response.

use std::collections::BTreeMap;
use std::io::Cursor;

use anyhow::{Result, bail};
use client::{Context, EngineClient, ResponseStream, credentials};
use engine_json::RegistryAuth;
use futures_util::future;
use image_reference::Reference;

use crate::context::BuildContext;
use crate::display::{self, Style};
use crate::image_names;
use crate::request::Request;
use crate::session::Session;

/// Larger Dockerfiles are left to the session.
const DEFINITION_BYTES_MAX: usize = 1 << 20;

/// Executes a build, and returns the ID of its image, if it has one. The daemon cancels it when this process ends.
pub(crate) async fn run(
    context: &mut Context,
    request: &Request,
    files: BuildContext,
    style: Style,
) -> Result<Option<String>> {
    if let Some((_session, lines)) = start_with_session(&context.engine, request, &files).await? {
        return display::show(&mut context.console, lines, style).await;
    }
    let id = Session::new_id();
    let session = Session::open(&context.engine, &id, request, &files).await?;
    let route = match (&session, request.option_needing_session(&files)) {
        (Some(_), _) => request.route_with_session(&files, &id),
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

/// Sends the session, the request and the Dockerfile in one round trip. Returns `None` if they have to be sent in turn.
async fn start_with_session(
    engine: &EngineClient,
    request: &Request,
    files: &BuildContext,
) -> Result<Option<(Session, ResponseStream)>> {
    // The prompt for the passphrase of a key may take longer than the daemon waits for a session.
    let may_prompt = request.ssh.values().any(|paths| !paths.is_empty());
    if may_prompt || !request.placement.is_confirmed {
        return Ok(None);
    }
    let Some(body) = definition(files) else { return Ok(None) };
    let id = Session::new_id();
    let route = request.route_with_session(files, &id).with_flag("definition", true);
    let route = request.placement.apply(route).with_registry_config(registry_config(files, request));
    // A proxy may refuse the session. Dropping the request then cancels its build, which waits for that session.
    let session = async { Session::open(engine, &id, request, files).await.map_err(Some)?.ok_or(None) };
    let response = async {
        Ok::<_, Option<anyhow::Error>>(
            engine.post_stream(route, "application/octet-stream", Cursor::new(body)).await,
        )
    };
    match Box::pin(future::try_join(session, response)).await {
        Ok((session, lines)) => Ok(Some((session, lines?))),
        Err(Some(error)) => Err(error),
        Err(None) => Ok(None),
    }
}

/// Returns the Dockerfile and the ignored patterns of a local context, as a JSON object of texts by name.
fn definition(files: &BuildContext) -> Option<Vec<u8>> {
    files.directory()?;
    let mut texts = BTreeMap::new();
    for (name, content) in files.dockerfile_directory() {
        texts.insert(name.to_str()?.to_owned(), String::from_utf8(content).ok()?);
    }
    serde_json::to_vec(&texts).ok().filter(|json| json.len() <= DEFINITION_BYTES_MAX)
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
