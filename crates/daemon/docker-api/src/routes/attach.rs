//! The routes that connect a client with a container: its process, or a port.

use engine::{AttachOptions, Framing};
use engine_json::ApiVersion;

use super::route_table::Routes;
use crate::ApiError;
use crate::hijack::Hijack;
use crate::hijack::websocket::{self, MessageKind, WebSocketRequest};
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult, Version};

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::AccessTask, "/containers/{id}/attach", attach)
        .get(Permission::AccessTask, "/containers/{id}/attach/ws", attach_websocket)
        // An extension to Docker's API.
        .post(Permission::AccessTask, "/containers/{id}/forward", forward)
}

async fn attach(app: App, Name(id): Name, query: Query, hijack: Hijack) -> RouteResult {
    Ok(hijack.into_response(app.engine.attach_container(&id, attach_options(&query)).await?))
}

async fn attach_websocket(
    app: App,
    Name(id): Name,
    query: Query,
    Version(version): Version,
    websocket: WebSocketRequest,
) -> RouteResult {
    let mut options = attach_options(&query);
    if version < ApiVersion::new(1, 42) {
        (options.stdin, options.stdout, options.stderr) = (true, true, true);
    }
    let kind = if version < ApiVersion::new(1, 28) { MessageKind::Text } else { MessageKind::Binary };
    let session = app.engine.attach_container(&id, options).await?.with_framing(Framing::Raw);
    Ok(websocket.accept(move |socket| websocket::relay(socket, session, kind)))
}

fn attach_options(query: &Query) -> AttachOptions {
    AttachOptions {
        stream: query.flag("stream"),
        stdin: query.flag("stdin"),
        stdout: query.flag("stdout"),
        stderr: query.flag("stderr"),
        logs: query.flag("logs"),
        detach_keys: query.text("detachKeys").to_owned(),
    }
}

async fn forward(app: App, Name(id): Name, query: Query, hijack: Hijack) -> RouteResult {
    let port = query.number("port")?.ok_or_else(|| ApiError::bad_request("the parameter port is missing"))?;
    hijack.into_connection(app.engine.connect_to_port(&id, port).await?)
}
