//! The routes for events of this host and of the cluster.

use std::sync::Arc;

use bytes::Bytes;
use engine_json as json;
use futures_util::stream::{self, BoxStream, StreamExt};
use futures_util::{FutureExt, future};
use image_reference::familiar_name;

use super::cluster_events;
use super::route_table::Routes;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult, Version};
use crate::respond;

/// Filters that name an object of their kind.
const OBJECTS: [&str; 9] =
    ["container", "network", "volume", "plugin", "daemon", "service", "node", "secret", "config"];
const FILTERS: [&str; 14] = [
    "type",
    "event",
    "scope",
    "label",
    "image",
    "container",
    "network",
    "volume",
    "plugin",
    "daemon",
    "service",
    "node",
    "secret",
    "config",
];
/// The number of changes in a response.
const ACTIVITY_MAX: usize = 1000;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Events), "/events", events).get(
        Permission::Read(Content::Shared),
        "/drover/activity",
        activity,
    )
}

async fn activity(app: App, query: Query) -> RouteResult {
    let limit = query.number("limit")?.unwrap_or(ACTIVITY_MAX);
    if limit > ACTIVITY_MAX {
        return Err(ApiError::bad_request(format!("the limit is at most {ACTIVITY_MAX}")));
    }
    let view = app.control()?.linearizable_view().await?;
    let (events, _following) =
        cluster_events::subscribe(&*app.backend, Some(json::Time::from_nanoseconds(1)));
    Ok(respond::ok(&cluster_monitoring::activity(&events, &view, limit)))
}

async fn events(app: App, query: Query, Version(version): Version) -> RouteResult {
    let filters = json::Filters::parse(query.text("filters"))?;
    // Docker ignores unknown filters of events, unlike those of lists, and clients send them.
    let warning = filters.check(&FILTERS).err().map(|error| format!("{error}: it is ignored"));
    let (since, until) = (query.time("since")?, query.time("until")?);
    let is_selected = move |event: &Arc<json::Event>| {
        let is_late = until.is_some_and(|until| event.time_nano > until.nanoseconds());
        future::ready(!is_late && matches_filters(event, &filters))
    };
    let lines = subscribe(&app, since).filter(is_selected).map(move |event| encode(event, version)).boxed();
    let lines = match until {
        Some(until) => {
            let deadline = tokio::time::Instant::now() + until.since(json::Time::now());
            // Past events come first, even if `until` is long ago.
            let next = move |mut lines: BoxStream<'static, Bytes>| async move {
                let line = tokio::time::timeout_at(deadline, lines.next()).await.ok()??;
                Some((line, lines))
            };
            stream::unfold(lines, next).boxed()
        }
        None => lines,
    };
    let mut response = respond::stream("application/json", lines);
    if let Some(warning) = warning {
        respond::add_warning(&mut response, &warning);
    }
    Ok(response)
}

/// Returns the known events of this host and of the cluster since a time, ordered by time, and then the new ones.
fn subscribe(app: &App, since: Option<json::Time>) -> BoxStream<'static, Arc<json::Event>> {
    let (mut past, cluster) = cluster_events::subscribe(&*app.backend, since);
    let mut local = app.engine.events(since).map(Arc::new).fuse();
    past.extend(std::iter::from_fn(|| local.next().now_or_never().flatten()));
    past.sort_by_key(|event| event.time_nano);
    stream::iter(past).chain(stream::select(local, cluster)).boxed()
}

fn encode(mut event: Arc<json::Event>, version: json::ApiVersion) -> Bytes {
    if version >= json::ApiVersion::new(1, 52) {
        let json::Event { status, id, from, .. } = Arc::make_mut(&mut event);
        for legacy_field in [status, id, from] {
            legacy_field.clear();
        }
    }
    let mut line = serde_json::to_vec(&*event).expect("strings and numbers are always JSON");
    line.push(b'\n');
    line.into()
}

fn matches_filters(event: &json::Event, filters: &json::Filters) -> bool {
    let name = event.actor.attributes.get("name").map_or("", String::as_str);
    let is_object = |kind: &str| {
        !filters.has(kind)
            || (event.kind == kind
                && filters.is_any(kind, |value| name.starts_with(value) || event.actor.id.starts_with(value)))
    };
    filters.is_exactly("type", &event.kind)
        && filters.is_any("event", |value| is_action(value, &event.action))
        && filters.is_exactly("scope", &event.scope)
        && filters.has_labels("label", &event.actor.attributes)
        && filters.is_any("image", |image| is_of_image(event, image))
        && OBJECTS.into_iter().all(is_object)
}

/// Matches an action, with and without the part after its colon.
fn is_action(expected: &str, action: &str) -> bool {
    expected == action || action.split_once(':').is_some_and(|(kind, _)| expected == kind)
}

/// Matches events of an image and of its containers, with and without the tag.
fn is_of_image(event: &json::Event, image: &str) -> bool {
    let key = if event.kind == "image" { "name" } else { "image" };
    let name = event.actor.attributes.get(key).map_or("", String::as_str);
    let is_match = |text: &str| text == image || familiar_name(text) == image;
    is_match(name) || (event.kind == "image" && is_match(&event.actor.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(event: &json::Event, filters: &str, expected: bool) {
        assert_eq!(matches_filters(event, &json::Filters::parse(filters).unwrap()), expected, "{filters}");
    }

    #[test]
    fn event_filtering_matches_docker() {
        let attributes = [("name", "web"), ("image", "reg:5000/nginx:1"), ("tier", "front")];
        let event = json::Event {
            kind: "container".into(),
            action: "health_status: healthy".into(),
            actor: json::Actor {
                id: "c0ffee".into(),
                attributes: attributes.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            },
            scope: "local".into(),
            ..json::Event::default()
        };

        for (filters, expected) in [
            (r#"{"type":["container"]}"#, true),
            (r#"{"type":["image","volume"]}"#, false),
            (r#"{"event":["health_status"]}"#, true),
            (r#"{"event":["health_status: healthy"]}"#, true),
            (r#"{"event":["die"]}"#, false),
            (r#"{"container":["web"]}"#, true),
            (r#"{"container":["c0f"]}"#, true),
            (r#"{"container":["db"]}"#, false),
            (r#"{"volume":["web"]}"#, false),
            (r#"{"image":["reg:5000/nginx"]}"#, true),
            (r#"{"image":["reg:5000/nginx:1"]}"#, true),
            (r#"{"image":["nginx"]}"#, false),
            (r#"{"label":["tier=front"]}"#, true),
            (r#"{"label":["tier=back"]}"#, false),
            (r#"{"scope":["swarm"]}"#, false),
            (r#"{"type":["container"],"event":["die","health_status"]}"#, true),
        ] {
            check(&event, filters, expected);
        }
    }
}
