//! The names of objects, from the daemon.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{EngineClient, Route};
use futures_util::future::join_all;
use serde_json::Value;

use crate::shell_completion::kind::Kind;

/// The shell takes no input while it waits.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the names of all objects of these kinds, without the kinds that the daemon does not list in time.
pub(crate) async fn fetch(engine: &EngineClient, kinds: &[Kind]) -> BTreeSet<String> {
    let list = async |kind: &Kind| {
        let response = tokio::time::timeout(TIMEOUT, engine.get_raw(route(*kind))).await.ok()?.ok()?;
        Some(names(*kind, &serde_json::from_slice(&response).ok()?))
    };
    join_all(kinds.iter().map(list)).await.into_iter().flatten().flatten().collect()
}

fn route(kind: Kind) -> Route {
    match kind {
        Kind::Stack | Kind::Service => Route::new("/services"),
        Kind::Node => Route::new("/nodes"),
        Kind::Network => Route::new("/networks"),
        Kind::Volume => Route::new("/volumes"),
        Kind::Secret => Route::new("/secrets"),
        Kind::Config => Route::new("/configs"),
        Kind::User => Route::new("/drover/users"),
        Kind::Image => Route::new("/images/json"),
        Kind::Container => Route::new("/containers/json").with("all", "1"),
    }
}

fn names(kind: Kind, response: &Value) -> Vec<String> {
    let objects = if kind == Kind::Volume { &response["Volumes"] } else { response };
    let names = objects.as_array().into_iter().flatten().flat_map(|object| names_of(kind, object));
    names.filter(|name| is_plain_word(name)).collect()
}

fn names_of(kind: Kind, object: &Value) -> Vec<String> {
    let spec = &object["Spec"];
    let field = match kind {
        Kind::Service | Kind::Secret | Kind::Config => &spec["Name"],
        Kind::Stack => &spec["Labels"]["com.docker.stack.namespace"],
        Kind::Node => &object["Description"]["Hostname"],
        Kind::Network | Kind::Volume | Kind::User => &object["Name"],
        Kind::Image => &object["RepoTags"],
        Kind::Container => &object["Names"],
    };
    let values = field.as_array().map_or(std::slice::from_ref(field), Vec::as_slice);
    values.iter().filter_map(Value::as_str).map(|name| name.trim_start_matches('/').to_owned()).collect()
}

/// Returns `true` if a name is neither shell syntax nor a flag. Other users choose names, and bash inserts them unquoted.
fn is_plain_word(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.:/@".contains(c))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_that_a_shell_would_interpret_are_not_offered() {
        let stacks = ["shop_1.a-b", "a b", "a;b", "a$(b)", "a`b`", "a\nb", "a\x1b[2J", "--force", "a*", ""];
        let services = stacks.map(|stack| json!({"Spec": {"Labels": {"com.docker.stack.namespace": stack}}}));

        assert_eq!(names(Kind::Stack, &json!(services)), ["shop_1.a-b"]);
    }
}
