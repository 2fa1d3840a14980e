//! What an audit record says beyond the route of its request.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use control::Rotation;
use engine_json::container::ExecBody;
use engine_json::{ClusterSettings, OneOffRequest, UserCreate, UserUpdate, decode};
use model::ClusterSpec;
use tokio::time::Instant;

use crate::ApiError;
use crate::request::{Query, read_json_body};

/// The size at which a value is cut off, so that it does not displace the following keys.
const VALUE_BYTES_MAX: usize = 128;
/// The time for which further reads of the same join token by the same user are not recorded.
const TOKEN_READ_INTERVAL: Duration = Duration::from_secs(3600);

/// The extension of a response with the details for its record.
#[derive(Debug, Clone)]
pub(crate) struct Details(pub String);

/// The extension of a response that reveals this join token of managers.
#[derive(Clone)]
pub(crate) struct RevealedToken(pub String);

/// The recorded reads of the join token, by user and token. Dashboards poll the route that has it.
#[derive(Clone, Default)]
pub(crate) struct TokenReads(Arc<Mutex<HashMap<(String, String), Instant>>>);

impl TokenReads {
    /// Notes a read, and returns `true` if it gets a record.
    pub fn admit(&self, user: String, token: &RevealedToken, now: Instant) -> bool {
        let mut reads = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        reads.retain(|_, time| now.duration_since(*time) < TOKEN_READ_INTERVAL);
        let count = reads.len();
        reads.entry((user, token.0.clone())).or_insert(now);
        reads.len() > count
    }
}

/// Names what an update of the cluster changes. Only settings have values, since their credentials are known.
pub(crate) fn of_cluster_update(from: &ClusterSpec, to: &ClusterSpec, rotate: &Rotation) -> Details {
    let Rotation { worker, manager, unlock_key, root_ca, data_path_keys } = rotate;
    let others = [
        ("WorkerToken rotated", worker.is_some()),
        ("ManagerToken rotated", manager.is_some()),
        ("UnlockKey rotated", unlock_key.is_some()),
        ("RootCA rotated", root_ca.is_some() || to.ca_force_rotate > from.ca_force_rotate),
        ("DataPathKeys rotated", *data_path_keys),
        ("LogDriver", from.log_driver != to.log_driver),
        (
            "LogEntriesForSlowFollowers",
            from.raft.entries_for_slow_followers != to.raft.entries_for_slow_followers,
        ),
    ];
    let mut changes: Vec<String> =
        others.into_iter().filter(|(_, is_changed)| *is_changed).map(|(text, _)| text.to_owned()).collect();
    for (key, value) in ClusterSettings::masked_patch(&from.into(), &to.into()).entries() {
        let text = value.to_string();
        let (start, rest) = text.split_at(text.floor_char_boundary(VALUE_BYTES_MAX));
        changes.push(format!("{key}={start}{}", if rest.is_empty() { "" } else { "…" }));
    }
    for name in from.labels.keys().chain(to.labels.keys()).collect::<BTreeSet<_>>() {
        if !ClusterSettings::has_label(name) && from.labels.get(name) != to.labels.get(name) {
            changes.push(format!("Labels.{name}"));
        }
    }
    Details(changes.join(", "))
}

/// Returns the details of a request, and the request unless its body is unreadable. They are read before the handler
/// runs, which may be on another node.
pub(crate) async fn of_request(
    pattern: &str,
    request: Request,
) -> (Option<String>, Result<Request, ApiError>) {
    let describe: fn(&[u8]) -> Option<String> = match pattern {
        "/containers/{id}/exec" => |body| program(&decode::<ExecBody>(body).ok()?.cmd?),
        "/drover/services/{id}/exec" => |body| {
            let OneOffRequest { entrypoint, cmd, .. } = decode(body).ok()?;
            entrypoint.and_then(|entrypoint| program(&[entrypoint])).or_else(|| program(&cmd))
        },
        "/drover/users/create" => |body| {
            let UserCreate { role, stacks, .. } = decode(body).ok()?;
            Some(format!("Role={role:?}, Stacks={}", serde_json::json!(stacks)))
        },
        "/drover/users/{name}/update" => |body| serde_json::to_string(&decode::<UserUpdate>(body).ok()?).ok(),
        "/containers/{id}/terminal" => {
            let query = Query::from_uri(request.uri()).unwrap_or_default();
            return (program(query.all("cmd")), Ok(request));
        }
        _ => return (None, Ok(request)),
    };
    let (parts, body) = request.into_parts();
    match read_json_body(body).await {
        Ok(bytes) => (describe(&bytes), Ok(Request::from_parts(parts, Body::from(bytes)))),
        Err(error) => (None, Err(error)),
    }
}

/// Names the program of a command. Its arguments may be credentials.
fn program(command: &[String]) -> Option<String> {
    Some(format!("Program={:?}", command.first()?.split_whitespace().next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_of_a_token_is_recorded_once_per_user_and_hour() {
        let (reads, start) = (TokenReads::default(), Instant::now());

        for (user, token, seconds, expected) in [
            ("a", "1", 0, true),
            ("a", "1", 9, false),
            ("b", "1", 9, true),
            ("a", "2", 9, true),
            ("a", "1", 3600, true),
        ] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(reads.admit(user.into(), &RevealedToken(token.into()), now), expected);
        }
    }

    #[tokio::test]
    async fn exec_has_its_program_and_a_user_its_role() {
        for (pattern, body, expected) in [
            ("/containers/{id}/exec", r#"{"Cmd":["mysql","-psecret"]}"#, r#"Program="mysql""#),
            ("/drover/users/create", r#"{"Role":"deploy","Stacks":["a"]}"#, r#"Role="deploy", Stacks=["a"]"#),
        ] {
            let (details, request) = of_request(pattern, Request::new(Body::from(body))).await;

            assert_eq!(details.as_deref(), Some(expected));
            assert_eq!(read_json_body(request.unwrap().into_body()).await.unwrap(), body);
        }
    }

    #[test]
    fn query_of_an_authentication_server_is_masked() {
        for (url, is_shown) in [("http://sso/abc", true), ("http://sso/?token=abc", false)] {
            let mut spec = ClusterSpec::default();
            spec.labels.insert("drover.options.staff.forward_auth".into(), url.into());

            let Details(text) = of_cluster_update(&ClusterSpec::default(), &spec, &Rotation::default());

            assert!(text.contains("staff"), "{text}");
            assert_eq!(text.contains("abc"), is_shown, "{text}");
        }
    }
}
